#!/usr/bin/env bats
# The file in which the local store keeps a lock's history. lock/history.bats and lock/oracle.bats test the events
# themselves.

load ../lib/helpers

setup() {
    trace_less
    clean_environment
    cd "$BATS_TEST_TMPDIR" || return 1
    export K=name VLOCK_URL=local:$PWD/locks
    EVENTS=locks/.events-$K
    run_with_note first
}

run_with_note() {
    gives 0 run --note "$1" "$K" -- true
    [ -z "$stderr" ]
}

# Rows without a user are ignored: they are the last result, which `history` shows if there are no events.
history_notes_are() {
    gives 0 history --json "$K"
    [ "$(jq -r '[.events[] | select(.user).note] | join(" ")' <<<"$output")" = "$*" ]
}

run_other_locks() { for n in {1..20}; do "$VLOCK_BIN" run "other$n" -- true; done; }

# bats test_tags=asan
@test "a damaged events file reads as an empty history, and the next event starts a new one" {
    for damage in 'truncate -s 70' 'truncate -s 0' 'sed -i s/first/wrong/' 'shred -n 1 -s 100K'; do
        $damage "$EVENTS"
        history_notes_are
        run_with_note first
        history_notes_are first
    done
}

@test "a link, FIFO or directory in place of the events file is not written to, and the run succeeds" {
    echo precious >precious
    for other in 'ln -s ../precious' 'ln -s ../absent' 'ln precious' mkfifo mkdir; do
        rm "$EVENTS"
        $other "$EVENTS"
        run_with_note next
        history_notes_are
    done
    [ "$(cat precious)" = precious ]
    [ ! -e absent ]
}

@test "an event that does not fit with the output of its run is stored without it" {
    (
        ulimit -f 8
        for n in {1..19}; do
            "$VLOCK_BIN" run --keep-output --note "$n" "$K" -c 'printf %300s | tr " " %; false' >log 2>&1 || [ $? = 1 ]
        done
    )
    history_notes_are {19..1} first
    jq -e '.events[-2].output == null' <<<"$output"
}

@test "when the events file reaches ulimit -f, the earlier events are kept" {
    note=$(printf '漢%.0s' {1..40})
    (
        ulimit -f 8
        for n in {1..20}; do run_with_note "$note"; done
    )
    gives 0 history --json "$K"
    jq -e '.unseen > 0 and .unseen + (.events | length) == 21 and .events[-1].note == "first"' <<<"$output"
}

@test "a release that fails with a write error records no event" {
    strace -o /dev/null true || skip 'nothing can be traced here'
    take --note second -t 1h "$K"
    export ASAN_OPTIONS=${ASAN_OPTIONS-}:detect_leaks=0 # the leak check does not work under strace
    observe strace -o trace -e inject=pwrite64:error=EIO:when=1 "$VLOCK_BIN" release --token "$TOKEN" "$K"
    [ "$status" -eq 73 ]
    history_notes_are first
}

@test "deleting a lock's file also discards its events" {
    rm "locks/$K"
    history_notes_are
    run_with_note second
    history_notes_are second
    rm "locks/$K"
    run_other_locks
    [ ! -e "$EVENTS" ]
}

@test "cleanup keeps the file of a lock with events but no result, until the events are old" {
    K=acquired
    take --note only -t 1h "$K"
    gives 0 release --token "$TOKEN" "$K"
    run_other_locks
    history_notes_are only
    touch -d '40 days ago' "locks/.events-$K"
    rm locks/other*
    run_other_locks
    [ ! -e "locks/$K" ]
    [ ! -e "locks/.events-$K" ]
}

@test "forget erases the notes from the events file" {
    gives 0 forget --yes "$K"
    not grep -q first "$EVENTS"
}
