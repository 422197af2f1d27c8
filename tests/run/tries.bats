#!/usr/bin/env bats
# vlock run --once --tries N: a job starts only while it has failed fewer than N times in the period.
# also on: valkey quorum! cluster sentinel
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/clock
load ../lib/releases

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

FAILS='echo >>starts; exit 3'

needs_history() { ! on_quorum || skip "a quorum keeps no failures"; }
starts_are() { [ "$(wc -l <starts)" = "$1" ] || { wc -l starts && false; }; }
events_are() { "$VLOCK_BIN" history --json "$K" | jq -e ".events | length == $1"; }

# at SECONDS CMD...: runs CMD with a wall clock that is this far after noon (UTC) of a day near today.
at() {
    NOON=${NOON-$((43200 - EPOCHSECONDS % 86400))}
    TZ=UTC shifted $((NOON + $1)) "${@:2}"
}

# dies ARG...: starts a run, and lets its host crash.
dies() {
    local ttl=1s # a local lease does not end while its holder lives
    [ "$STORE" = local ] || ttl=10m
    enter dead -t $ttl "$@"
    simulate_host_crash "${WAITER[dead]}"
    rm hold.dead served
    [ "$STORE" = local ] || cli pexpire "$K" 1 >/dev/null
    until_true 20 is_free "$K"
}

@test "--tries is refused without --once, with --overlap and on a quorum, and --retry names it" {
    gives 64 run --tries 3 "$K" -- true
    says 'add --once'
    gives 64 run --tries 3 --once day --overlap "$K" -- true
    says '--tries and --overlap'
    for command in run script; do
        gives 64 $command --retry 3 "$K"
        says 'never repeats a command' '--tries N'
    done
    on_quorum || return 0
    gives 64 run --tries 3 --once day "$K" -- true
    says 'a quorum' --tries
}

@test "after N failures a run ends as if the lock were busy, and a run without --tries starts the job" {
    needs_history
    job=(--once 1d "$K" -c "$FAILS")
    for _ in 1 2; do gives 3 run --tries 2 "${job[@]}" && [ -z "$stderr" ]; done
    gives 75 run --tries 2 --log log "${job[@]}"
    says 'failed 2 times' 'a run without --tries starts it anyway'
    jq -e '.outcome == "busy" and .status == 75' log
    gives 9 run --json -E 9 --tries 2 "${job[@]}"
    jq -e '.status == 9' <<<"$stderr"
    gives 0 run -E 0 -t none --tries 2 "${job[@]}"
    [ -z "$output$stderr" ]
    starts_are 2
    events_are 2
    is_so "$K" '(.held | not) and .last_run.status == 3'
    gives 3 run -t none --tries 3 "${job[@]}"
    gives 0 run --once 1d "$K" -- echo mended
    prints mended
    gives 0 run --tries 1 "${job[@]}"
    starts_are 3
}

@test "thirty hosts that start together make exactly N runs, also with a common lock" {
    needs_history
    for other in '' "-l$K.a"; do
        pids=()
        for _ in {1..30}; do
            "$VLOCK_BIN" run -E 0 --tries 3 --once 1d ${other:+"$other"} "$K${other:+.b}" -c "$FAILS" 2>>err 3>&- &
            pids+=($!)
        done
        for pid in "${pids[@]}"; do wait "$pid" || [ $? = 3 ]; done
        starts_are 3
        rm starts
    done
    events_are 3
}

@test "a dead holder counts, and status still shows its death after a run without a try left" {
    needs_history
    dies --tries 1 --once 1d "$K"
    for _ in 1 2; do gives 75 run --tries 1 --once 1d "$K" -c "$FAILS"; done
    says 'failed 1 time in'
    is_so "$K" .died
    events_are 1
    gives 3 run --tries 2 --once 1d "$K" -c "$FAILS"
    gives 75 run --tries 2 --once 1d "$K" -c "$FAILS"
}

@test "ten failures count however many other events follow, until forget" {
    needs_history
    for _ in {1..9}; do gives 3 run "$K" -c "$FAILS"; done
    gives 124 run --max-runtime 1ms "$K" -- sleep 300
    for _ in {1..21}; do "$VLOCK_BIN" run "$K" -- true; done
    gives 75 run --tries 10 --once 1d "$K" -- true
    says 'failed 10 times'
    gives 0 forget --yes "$K"
    gives 3 run --tries 1 --once 1d "$K" -c "$FAILS"
}

@test "a command that cannot start is a failure that uses no try, but a shell that cannot find it uses one" {
    needs_history
    touch not-executable
    printf '#!/missing/shell\n' | install /dev/stdin no-shell
    gives 127 run --tries 1 --once 1d "$K" -- ./missing
    gives 126 run --tries 1 --once 1d "$K" -- ./not-executable
    gives 127 run --latest --tries 1 --once 1d "$K" -- ./missing
    gives 127 run --once 1d "$K" -- ./missing
    vlock run --tries 1 --once 1d -l "$K.other" "$K" -- ./no-shell
    ((status == 126 || status == 127))
    "$VLOCK_BIN" history --failed --json "$K" | jq -e '[.events[].outcome] == [range(5) | "not-started"]'
    gives 127 run --tries 1 --once 1d "$K" -c ./missing
    gives 75 run --tries 1 --once 1d "$K" -- true
    says 'failed 1 time in'
}

@test "with -E 0, a run without a try left says so on a terminal, unless it has -q" {
    needs_history
    gives 3 run --once 1d "$K" -c "$FAILS"
    line='"$VLOCK_BIN" run -E 0 --tries 1 --once 1d'
    observe script -qec "$line $K -- touch ran" /dev/null </dev/null
    [[ $status == 0 && $output == *'failed 1 time in'* ]]
    observe script -qec "$line -q $K -- touch ran" /dev/null </dev/null
    [[ $status == 0 && -z $output && ! -e ran ]]
}

@test "each period has new tries, and list --late reports the job that has used them up" {
    needs_history
    job=(run --tries 1 --once '0 11 * * *' "$K" -c "$FAILS")
    at 0 gives 3 "${job[@]}"
    at 0 gives 75 "${job[@]}"
    at 0 gives 1 list --late 1m "$K"
    [ "$STORE" = local ] || return 0 # a server's clock does not follow
    at $((22 * 3600)) gives 75 "${job[@]}"
    at $((24 * 3600)) gives 3 "${job[@]}"
    at $((24 * 3600)) gives 75 "${job[@]}"
}

@test "with --once DUR a failure counts for nine tenths of DUR" {
    needs_history
    gives 3 run --tries 1 --once 10h "$K" -c "$FAILS"
    gives 75 run --tries 1 --once 10h "$K" -c "$FAILS"
    gives 3 run --tries 1 --once 1ms "$K" -c "$FAILS"
    [ "$STORE" = local ] || return 0 # a server's clock does not follow
    shifted $((8 * 3600)) gives 75 run --tries 1 --once 10h "$K" -c "$FAILS"
    shifted $((9 * 3600)) gives 3 run --tries 1 --once 10h "$K" -c "$FAILS"
}

@test "hosts whose clocks differ from each other and from the server's share the tries of a period" {
    needs_history
    [ "$STORE" != local ] || skip "a directory has the clock of its host"
    job=(run --tries 2 --once '0 12 * * *' "$K" -c "$FAILS")
    at 87000 gives 3 run --token no-time --once '0 12 * * *' "$K" -c "$FAILS"
    at 87000 gives 75 run --tries 1 --once '0 12 * * *' "$K" -c "$FAILS"
    gives 0 forget --yes "$K"
    rm starts
    for _ in 1 2; do at 600 gives 3 "${job[@]}"; done
    unset NOON
    at -1 gives 75 "${job[@]}" # by this clock, both have failed before noon
    starts_are 2
}

@test "a run without a try left neither waits for a holder nor preempts it, and a preempted run is no failure" {
    needs_history
    enter A --preempt --tries 1 --once 1d "$K"
    gives 3 run --preempt --tries 1 --once 1d "$K" -c "$FAILS"
    goes 79 A
    enter B --preempt "$K"
    gives 75 run --preempt --tries 1 --once 1d "$K" -c "$FAILS"
    says 'failed 1 time'
    leave B
}

@test "with -l only the job's own lock counts, and a run without a try left does not wait for the other" {
    needs_history
    gives 3 run "$K.a" -c "$FAILS"
    gives 3 run --tries 1 --once 1d -l "$K.a" "$K.b" -c "$FAILS"
    gives 3 run "$K" -c "$FAILS"
    take -t 10m "$K.a"
    for name in "$K" "$K.b"; do # one sorts before the other lock, and one after it
        gives 0 run -E 0 --tries 1 --once 1d -l "$K.a" "$name" -c "$FAILS"
        [ -z "$stderr" ]
        is_free "$name"
    done
    starts_are 3
}

@test "a run that gets TERM while it waits for its other lock uses up no try" {
    needs_history
    take -t 10m "$K.z"
    AT=$K.z line_up A --tries 1 --once 1d -l "$K.z" "$K"
    kill -TERM "${WAITER[A]}"
    goes 143 A
    gives 3 run --tries 1 --once 1d "$K" -c "$FAILS"
}

@test "vlock script takes --tries" {
    needs_history
    printf '%s\n' 'eval "$("$VLOCK_BIN" script --tries 1 --once 1d "$1") exit 1"' "$FAILS" >job
    for wanted in 3 75; do
        observe sh ./job "$K"
        [ "$status" = $wanted ]
    done
    starts_are 1
}

@test "a history that has lost a failure of this period stops the job loudly, but only in this period" {
    [[ $STORE == local || $STORE == valkey ]] || skip "one server is enough"
    gives 3 run --tries 3 --once 1d "$K" -c "$FAILS"
    if [ "$STORE" = local ]; then
        echo damage >"$(grep -ls "$("$VLOCK_BIN" status --json "$K" | jq .last_run.fence)" "${VLOCK_URL#local:}"/.events-*)"
    else
        cli hset "$(beside "$K" fence)" B1 damage
    fi
    for _ in 1 2; do gives 76 run -E 0 --tries 3 --once 1d "$K" -c "$FAILS"; done
    says 'cannot count'
    is_so "$K" '(.held | not) and .last_run.status == 3'
    gives 3 run --tries 3 --once 1ms "$K" -c "$FAILS"
}

@test "--tries costs no further request, whether or not the job has failed" {
    [ "$STORE" = valkey ] || skip "needs one server"
    gives 3 run --once 1d "$K" -c "$FAILS"
    for tries in '' --tries=10; do
        cli config resetstat
        gives 3 run $tries --once 1d "$K" -c "$FAILS"
        questions >"requests$tries"
    done
    diff requests requests--tries=10
}

@test "a crowd with kills beside the last release never starts more than N runs with --tries" {
    needs_history
    use_release "$LAST"
    RANDOM=1
    for round in $(seq "$(rounds 2 40)"); do
        pids=() tries=$((RANDOM % 4 + 2))
        : >starts
        for host in {1..12}; do
            program=("$VLOCK_BIN" run --tries "$tries")
            ((host % 4)) || program=("$OLD" run)
            setsid "${program[@]}" -t 2s --once 1d "$K.$round" -c "echo ${#program[@]} >>starts; exit 3" 2>>err 3>&- &
            pids+=($!)
            ((RANDOM % 3)) || kill -KILL -- "-${pids[RANDOM % host]}" 2>/dev/null || :
        done
        wait "${pids[@]}" || :
        # Every start is a failure, so none with --tries comes after the first N.
        not grep -x 4 <(tail -n +$((tries + 1)) starts)
        gives 75 run --tries 1 --once 1d "$K.$round" -- true
    done
}
