#!/usr/bin/env bats
# vlock pause and resume: a pause blocks new holders, does not interrupt the current one, and keeps the last result.
# also on: valkey cluster sentinel old-redis dragonfly quorum

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# printed_nothing: the last command printed nothing, except perhaps the warning that the server has no persistence.
printed_nothing() { [[ -z $output && ( -z $stderr || $stderr == "vlock: $K: a crash of the server "*' in docs/server.md' ) ]]; }

await_waiters() { until_true 30 shows "$K" ".waiting == $1" || is_so "$K" false; }

# start_pause ARG...: starts `vlock pause ARG... $K` in the background, and sets PAUSE_PID.
start_pause() {
    background "$VLOCK_BIN" pause "$@" "$K"
    PAUSE_PID=$!
}

# bats test_tags=quick
@test "a paused lock cannot be acquired, and commands show who paused it, why and until when" {
    gives 0 run "$K" -- true
    gives 0 pause --for 8h --note 'disk "swap"' --log log "$K"
    printed_nothing
    phrase="paused by $(id -un) on $HOSTNAME until *(disk \"swap\")"
    for asks in "run -n $K true" "acquire -t 60 -n $K" "wait -n $K" "status $K" "list $K" "list --runs $K"; do
        # shellcheck disable=SC2086 # split into words on purpose
        vlock $asks
        [[ $output$stderr == *$phrase* ]]
        [[ $status == 75 || $asks == status* || $asks == list* ]]
    done
    gives 0 locked "$K"
    is_so "$K" ".held and .paused and .holder.pid == null and .ttl_ms > 28000000 and (.pause | .cause == \"manual\"
        and .user == \"$(id -un)\" and .host == \"$HOSTNAME\" and .note == \"disk \\\"swap\\\"\" and .until != null)"
    gives 0 list --openmetrics "$K"
    [[ $output == *"vlock_paused{name=\"$K\"} 1"* ]]
    [[ $output == *"_seconds{name=\"$K\",cause=\"manual\",user=\"$(id -un)\",host=\"$HOSTNAME\",note=\"disk \\\"swap\\\"\"} "* ]]
    gives 0 run -n -E 0 "$K" -- echo ran
    [ -z "$output$stderr" ]
    gives 0 resume --log log "$K"
    jq -se 'map([.event, .status]) == [["pause", 0], ["resume", 0]]' log
    is_so "$K" '(.held or .paused | not) and .pause == null'
}

@test "a waiter reports the pause at once, and after resume the waiters acquire in order" {
    gives 0 pause --for 1h "$K"
    arrive A -w 1s "$K"
    until_true 30 is_over "${WAITER[A]}"
    has err.A 'waiting' || not has err.A 'paused by' # an ordinary wait prints nothing for 2 s
    arrive B "$K"
    await_waiters 1
    arrive C "$K"
    await_waiters 2
    until_true 30 has err.C 'paused by'
    gives 0 resume "$K"
    says 'resumed, 2 waiting'
    gets_in B
    leave B C
    served_are B C
}

# bats test_tags=quick
@test "a pause waits for the holder, and goes ahead of the waiters" {
    enter H "$K"
    arrive A "$K"
    await_waiters 1
    arrive B "$K"
    await_waiters 2
    gives 75 pause -n --for 1h "$K"
    waits_out 75 pause --for 1h "$K"
    start_pause --for 1h
    await_waiters 3
    if on_quorum; then leave H A B; else leave H; fi
    ends 0 "$PAUSE_PID"
    is_so "$K" .paused
    on_quorum || served_are H
    on_quorum || await_waiters 2
    gives 0 resume "$K"
    on_quorum || leave A B
    served_are H A B
}

# The server orders equal tickets by their random request IDs, so the order alone would show a tie only by chance.
# bats test_tags=same,server
@test "a waiting pause gets a lower ticket than the first waiter" {
    on_server || skip 'reads the tickets from a server'
    ! on_quorum || skip 'on a quorum, a pause waits for its turn'
    enter H "$K"
    line_up A "$K"
    queue=$(beside "$K" queue) job=$(line_of "$K")
    start_pause --for 1h
    await_waiters 2
    [ "$(cli zrank "$queue" "$job")" = 1 ]
    [ "$(cli zcount "$queue" -inf "($(cli zscore "$queue" "$job")")" = 1 ]
    leave H
    ends 0 "$PAUSE_PID"
    gives 0 resume "$K"
    leave A
}

@test "a pause of a semaphore waits for all holders, and lets no further one in" {
    ! on_quorum || skip 'a quorum has no slots'
    enter A --slots 2 "$K"
    enter B --slots 2 "$K"
    line_up C --slots 2 "$K"
    start_pause --for 1h
    await_waiters 2
    leave A
    is_so "$K" '.holding == 1 and .waiting == 2'
    leave B
    ends 0 "$PAUSE_PID"
    gives 75 run -n --slots 2 "$K" -- true
    says 'paused by'
    served_are A B
    gives 0 resume "$K"
    leave C
}

@test "a second pause replaces the duration and note of the first, even if both had to wait" {
    enter H "$K"
    start_pause --for 2h
    first=$PAUSE_PID
    await_waiters 1
    start_pause --for 2h
    await_waiters 2
    leave H
    ends 0 "$first"
    ends 0 "$PAUSE_PID"
    arrive A "$K"
    await_waiters 1
    gives 0 pause -n --for 10m --note shorter "$K"
    says 'this replaces a pause'
    is_so "$K" '.pause.note == "shorter" and .ttl_ms <= 600000 and .waiting == 1'
    gives 0 pause --for 100ms "$K"
    gets_in A
    leave A
}

@test "several concurrent pause -n commands on one lock all succeed" {
    for _ in {1..5}; do
        pids=()
        for _ in 1 2 3; do
            background "$VLOCK_BIN" pause -n --for 1h "$K"
            pids+=($!)
        done
        for pid in "${pids[@]}"; do ends 0 "$pid"; done
        is_so "$K" .paused
        gives 0 resume "$K"
    done
}

@test "resume says if the store has never seen the name" {
    gives 0 resume "$K"
    says 'there is no pause' 'never seen' 'check the name'
    gives 0 resume -q "$K"
    [ -z "$stderr" ]
    gives 0 run "$K" -- true
    gives 0 pause --for 10m "$K-paused"
    gives 0 resume "$K-paused"
    for name in "$K" "$K-paused"; do
        gives 0 resume "$name"
        [[ $stderr == *'it is free' ]]
    done
}

@test "resume never takes the lock from a job, whatever its note" {
    gives 0 resume "$K"
    says 'there is no pause'
    enter H --note "paused by $(id -un): really" "$K"
    is_so "$K" '.paused | not'
    gives 0 resume "$K"
    says 'there is no pause' 'held by'
    leave H
}

@test "a pause leaves the last result unchanged, whether it is resumed, broken or expires" {
    last_result_json() { "$VLOCK_BIN" status --json "$K" | jq -c '[.last_run, .last_success, .died, .dead_holder, .skips]'; }
    check_pause_keeps_result() {
        local before end
        before=$(last_result_json)
        for end in "resume" "break --yes" "pause --for 1ms"; do
            gives 0 pause --for 1h "$K"
            [ "$(last_result_json)" = "$before" ]
            # shellcheck disable=SC2086 # split into words on purpose
            gives 0 $end "$K"
            gives 0 wait "$K"
            [ "$(last_result_json)" = "$before" ]
        done
    }
    gives 3 run "$K" -- sh -c 'exit 3'
    check_pause_keeps_result
    take -t 10m "$K"
    gives 0 release --token "$TOKEN" "$K"
    is_so "$K" '.last_run.stale and (.died | not)'
    check_pause_keeps_result
    take -t 10m "$K"
    gives 0 extend --replace --token "$TOKEN" "$K" 1ms
    gives 0 wait "$K"
    is_so "$K" .died
    check_pause_keeps_result
}

@test "stop leaves a pause alone" {
    ! on_quorum || skip 'a quorum has no stop'
    gives 0 pause --for 1h "$K"
    gives 0 stop --yes "$K"
    says 'nothing to stop' 'vlock resume'
    is_so "$K" '.paused and (.stopping | not)'
}

@test "list --late shows that an overdue job is paused, and still exits with 1" {
    gives 1 run --once '0 0 1 1 *' "$K" -- false
    gives 0 pause --for 1h --note why "$K"
    gives 1 list --late 1ms "$K"
    [[ ${lines[1]} == "$K  paused "*'paused by'*'(why)' ]]
}

@test "pause requires --for, warns about an unknown lock, and refuses to wait for its own caller" {
    refused 'add --for DUR' pause "$K"
    refused "'none'" pause --for none "$K"
    gives 0 pause -q --for 1h "$K"
    says 'has never seen this lock'
    gives 0 resume "$K"
    gives 75 run "$K" -- "$VLOCK_BIN" pause --for 1h "$K"
    says 'pause it afterwards' --pause-on-failure
    ! on_quorum || return 0
    enter H -s "$K"
    gives 75 run -s -t 1h "$K" -- "$VLOCK_BIN" pause --for 1h "$K"
    says 'pause it afterwards' 'a second lock'
    leave H
    for option in --slots=5 --slots=1 "--lock=$K-other"; do
        gives 75 run "$option" "$K" -- "$VLOCK_BIN" pause --for 1h "$K"
        says 'a second lock'
        hides --pause-on-failure
    done
}

@test "a waiting pause that gets SIGTERM leaves the queue and pauses nothing" {
    enter H "$K"
    start_pause --for 1h
    await_waiters 1
    kill "$PAUSE_PID"
    ends 143 "$PAUSE_PID"
    has err 'nothing is paused'
    leave H
    is_so "$K" '(.held | not) and .waiting == 0'
}

# ---- a second pause ----

fail_job() { gives 1 run --pause-on-failure 1d "${1-$K}" -- false; }

@test "only one's own pause can be shortened: a failure's pause stays, with a warning even with -q" {
    fail_job
    gives 75 pause -q --no-replace --for 1h "$K"
    says 'already paused' 'after a failure'
    for yes in -q --yes; do
        gives 0 pause $yes --for 1h "$K"
        says 'stays paused' 'after a failure' 'which ends later'
        is_so "$K" '.pause.cause == "failure" and .ttl_ms > 3600000'
    done
    gives 0 resume "$K"
    gives 0 pause --for 1h "$K"
    gives 0 pause -q --for 10m "$K"
    [ -z "$stderr" ]
    is_so "$K" '.ttl_ms <= 600000'
}

@test "behind sudo, a colleague cannot shorten a pause, but its author and the account itself can" {
    gives 0 run "$K" -- true
    SUDO_USER=alice gives 0 pause --for 8h "$K"
    SUDO_USER=bob gives 0 pause --for 1s "$K"
    says 'which ends later'
    is_so "$K" '.ttl_ms > 25200000'
    SUDO_USER=alice gives 0 pause --for 2h "$K"
    is_so "$K" '.ttl_ms <= 7200000'
    unset SUDO_USER
    gives 0 pause --for 1h "$K"
    is_so "$K" '.ttl_ms <= 3600000'
}

@test "--no-replace advises resume for a pause that one cannot shorten" {
    fail_job
    gives 75 pause --no-replace --for 1h "$K"
    says "vlock resume"
    gives 75 pause --no-replace --for 2d "$K"
    says 'leave out --no-replace'
}

@test "a pattern as NAME gets a warning if only a pause has used that name" {
    gives 0 acquire -t 1h --token-file token "$K-*"
    gives 0 release --pause 1h --token-file token "$K-*"
    gives 0 pause -q --for 2h "$K-*"
    says 'no job has run' --match
    gives 0 resume "$K-*"
    gives 0 run "$K-*" -- true
    gives 0 pause -q --for 2h "$K-*"
    [ -z "$stderr" ]
}

@test "--match exits with 75 if a pause that it keeps ends too soon, and still pauses the other locks" {
    gives 0 run "$K-other" -- true
    gives 0 pause --for 1h "$K-short"
    gives 75 pause -q --for 2h --match "$K-*"
    says 'which ends sooner' 'pause it by name'
    is_so "$K-other" .paused
    gives 0 pause --for 3h "$K-short"
    gives 0 pause --for 2h --match "$K-*"
    gives 0 pause --no-replace --for 2h --match "$K-short"
}

@test "a kept pause that has run down during the wait for another lock gives 75" {
    take -t 1h "$K-busy"
    gives 0 pause --for 2h "$K-kept"
    background "$VLOCK_BIN" pause --for 7197s --match "$K-*"
    local pauser=$!
    until_true 30 has err 'which ends'
    until_true 30 is_so "$K-kept" '.ttl_ms < 7196000'
    gives 0 release --token "$TOKEN" "$K-busy"
    ends 75 $pauser
    has err 'which ends sooner'
}

@test "a pause that was waiting when the job failed does not shorten the job's longer --pause-on-failure" {
    enter H --pause-on-failure 1d "$K"
    start_pause --for 1h
    await_waiters 1
    echo 1 >exit.H
    rm hold.H
    goes 1 H
    ends 0 "$PAUSE_PID"
    is_so "$K" '.pause.cause == "failure" and .ttl_ms > 3600000'
}

# ---- --hold-for ----

@test "a pause does not wait for --hold-for, and neither it nor resume shortens the hold" {
    hold='.ttl_ms > 71000000 and .ttl_ms < 73000000'
    gives 0 run --hold-for 20h "$K" -- true
    gives 0 pause -n --for 1ms "$K"
    is_so "$K" ".paused and $hold"
    for _ in 1 2; do
        gives 0 pause -n --for 3d "$K"
        is_so "$K" '.paused and .ttl_ms > 250000000'
        gives 0 resume "$K"
        says '--hold-for keeps the lock'
        is_so "$K" "(.paused | not) and $hold and .last_run.status == 0"
    done
    gives 75 run -n "$K" -- true
    says 'kept by'
}

@test "a pause waits for the command of a --hold-for run, but not for the rest of the hold" {
    gives 0 run "$K" -- true
    enter H --hold-for 20h "$K"
    gives 75 pause -n --for 3d "$K"
    start_pause --for 3d
    await_waiters 1
    leave H
    ends 0 "$PAUSE_PID"
    is_so "$K" .paused
}

@test "resume frees the lock if the hold has ended during the pause" {
    gives 0 run --hold-for 500ms "$K" -- true
    gives 0 pause --for 1h "$K"
    until_true 30 shows "$K" '.ttl_ms < 3599400'
    gives 0 resume "$K"
    gives 1 locked "$K"
}

# ---- many locks ----

@test "pause with several names pauses the free locks at once, and each busy lock when it is released" {
    enter A "$K-a"
    enter B "$K-b"
    gives 75 pause -n --for 1h "$K"-{a,b,d}
    says "$K-a: not paused" "$K-d: paused by" 'locks paused: 1 of 3'
    background "$VLOCK_BIN" pause --for 1h "$K"-{a,b,c}
    pauser=$!
    until_true 30 shows "$K-c" .paused
    for name in "$K"-{a,b}; do until_true 30 shows "$name" '.waiting == 1'; done
    leave B
    until_true 30 shows "$K-b" .paused
    kill "$pauser"
    ends 143 "$pauser"
    has err "$K-a: interrupted: not paused"
    [ "$(grep -c "$K-a: waiting: held by" err)" = 1 ]
    gives 0 resume "$K"-{a,b,c,d}
    says 'locks resumed: 3 of 4'
    leave A
    for name in "$K"-{a,b,c,d}; do gives 1 locked "$name"; done
}

@test "pause --match and resume --match leave manual pauses and pauses after a failure unchanged" {
    for name in "$K-job" "other-$K"; do gives 0 run "$name" -- true; done
    fail_job "$K-failed"
    gives 0 pause --for 1h --note --match "$K-broken"
    gives 75 pause -q --for 2h --match "$K-*"
    says "$K-broken: stays paused" 'ends sooner'
    hides "$K-failed" "$K-job"
    gives 75 pause --for 3d --match "$K-*"
    is_so "$K-job" '.paused and .ttl_ms > 250000000'
    gives 1 locked "other-$K"
    gives 0 resume -q --match "$K-*"
    says "$K-broken: still paused" "$K-failed: still paused"
    gives 1 locked "$K-job"
    is_so "$K-broken" '.paused and .ttl_ms <= 3600000'
    is_so "$K-failed" '.pause.cause == "failure"'
}

@test "--match pauses and resumes 70 locks under a prefix, which is more than one batch" {
    export VLOCK_PREFIX=$K:
    gives 0 pause --for 1h job{1..70}
    gives 0 resume job{1..70}
    gives 0 pause --for 1h --match '*'
    gives 0 list --json
    jq -e '[.locks[] | select(.paused)] | length == 70' <<<"$output"
    gives 0 resume --match '*'
    says 'locks resumed: 70 of 70'
}

@test "--match fails if nothing matches, or if the list is incomplete" {
    gives 78 pause --for 1h --match "$K*"
    says 'no lock matches'
    gives 78 resume --match "$K*"
    [ "$STORE" = local ] || return 0
    mkdir -m 700 own
    export VLOCK_URL=local:$PWD/own
    gives 0 run damaged -- true
    echo rubbish >"$(grep -rl damaged own)"
    gives 0 run good -- true
    gives 76 pause --for 1h --match '*'
    is_so good .paused
}

@test "pause and resume refuse or warn about a NAME that looks like a duration or a pattern" {
    refused 'use --for' pause "$K" 2h
    refused 'write 5min' pause --for 5 min "$K"
    refused 'named twice' pause --for 1h "$K" "$K"
    refused 'in quotes' pause --for 1h --match a "$K"
    refused 'no NAME:' resume
    gives 0 pause --for 1h "$K-?"
    says --match
    gives 0 resume "$K-?"
    says --match
    gives 0 resume -q "$K-?"
    hides --match
}

@test "during a --during-pause run, resume exits with 75 and names the run, and pause waits for it" {
    ! on_quorum || skip 'a quorum has no --during-pause'
    gives 0 pause --for 1h "$K" "$K-other"
    enter R --during-pause --note rollback "$K"
    gives 75 resume "$K" "$K-other"
    says 'not resumed' rollback
    gives 1 locked "$K-other"
    start_pause --for 2h
    await_waiters 1
    leave R
    ends 0 "$PAUSE_PID"
    is_so "$K" '.paused and .ttl_ms > 3600000'
}

@test "resume --match exits with 75 for a --during-pause run only if pause --match made that pause" {
    ! on_quorum || skip 'a quorum has no --during-pause'
    fail_job "$K-failed"
    gives 0 run "$K-job" -- true
    gives 0 pause --for 1h --match "$K-*"
    enter R --during-pause "$K-failed"
    gives 0 resume -q --match "$K-*"
    says "$K-failed: still held during a pause"
    gives 1 locked "$K-job"
    gives 0 pause --for 1h --match "$K-job"
    enter S --during-pause "$K-job"
    gives 75 resume --match "$K-*"
    says "$K-job: not resumed"
    leave R S
    is_so "$K-failed" '.pause.cause == "failure"'
}

@test "the remaining --hold-for time survives a pause with a --during-pause run in it" {
    ! on_quorum || skip 'a quorum has no --during-pause'
    gives 0 run --hold-for 20h "$K" -- true
    gives 0 pause --for 3d --match "$K"
    gives 0 run --during-pause "$K" -- true
    gives 0 resume --match "$K"
    is_so "$K" '(.paused | not) and .ttl_ms > 71000000 and .ttl_ms < 73000000'
    gives 0 pause -n --for 3d "$K"
}

# ---- release --pause ----

@test "release --pause lets no waiter in, and removes the token file" {
    for ttl in 10m none; do
        [ $ttl != none ] || ! on_quorum || continue
        gives 0 acquire -t $ttl --note 'build 7' --token-file token "$K"
        arrive $ttl "$K"
        await_waiters 1
        gives 0 release --pause 1d --token-file token "$K"
        printed_nothing
        [ ! -e token ]
        gives 0 release --if-held --pause 1m --token-file token "$K"
        is_so "$K" '.pause.cause == "failure" and .pause.note == "build 7" and .ttl_ms > 80000000 and .waiting == 1'
        gives 0 resume "$K"
        leave $ttl
    done
}

@test "release --pause reports a lock that is no longer held, and is refused for a share" {
    gives 79 release --pause 1d --token gone "$K"
    gives 0 release -q --if-held --pause 1d --token gone "$K"
    says 'is not paused'
    gives 1 locked "$K"
    ! on_quorum || return 0
    gives 0 acquire -s -t 10m --token-file token "$K"
    gives 64 release --pause 1d --token-file token "$K"
    is_so "$K" '.ttl_ms <= 600000'
    gives 0 release --token-file token "$K"
}

@test "release --pause ends the steps and the keeper, and the pause stays" {
    gives 0 acquire --keep-alive $$ --token-file token "$K"
    VLOCK_TOKEN_FILE=$PWD/token enter S --reenter "$K"
    gives 0 release --pause 1d --token-file token "$K"
    until_true 30 is_over "${WAITER[S]}"
    await_keepers
    [ ! -e token.log ]
    is_so "$K" '.paused and .ttl_ms > 80000000'
}

@test "release --pause inside a run leaves a pause that outlasts the run, and the run keeps its exit status" {
    gives 3 run "$K" -- sh -c '"$0" release --pause 1d "$VLOCK_NAME"; exit 3' "$VLOCK_BIN"
    printed_nothing
    is_so "$K" '.paused and .ttl_ms > 80000000'
}

@test "release --pause on a lock that is being stopped still pauses it" {
    ! on_quorum || skip 'a quorum has no stop'
    take -t 10m "$K"
    background "$VLOCK_BIN" stop --yes "$K"
    until_true 30 shows "$K" .stopping
    gives 0 release --if-held --pause 1d --token "$TOKEN" "$K"
    is_so "$K" '.pause.cause == "failure"'
}

@test "--preempt does not end a pause that an earlier --preempt run left with release --pause" {
    [[ $STORE != quorum* ]] || skip 'a quorum has no --preempt'
    observe "$VLOCK_BIN" run --preempt "$K" -- "$VLOCK_BIN" release --pause 1h "$K"
    gives_in_time 75 run --preempt -w 50ms "$K" -- true
    is_so "$K" .paused
}

@test "pause does not wait for --hold-for, even after forget has removed the run's result" {
    [[ $STORE != quorum* ]] || skip 'only the result tells a quorum that the command has ended'
    gives 0 run --hold-for 1h "$K" -- true
    gives 0 forget --yes "$K"
    gives 0 pause -w 1m --for 2h "$K"
    is_so "$K" .paused
}

# ---- renewing pauses during a long wait ----

# await_pause_3s_old NAME: waits until the one-hour pause of NAME is three seconds old.
await_pause_3s_old() { until_true 30 shows "$1" '.paused and .ttl_ms < 3597000'; }
pause_lasts_hour_from() { is_so "$1" ".paused and (.pause.until | sub(\"[.].*\"; \"Z\") | fromdate) >= $2 + 3598"; }

# pause_behind_job ARG...: starts the run S on $K-slow, and then `vlock pause ARG...`, which has to wait for it.
# Sets PAUSE_PID.
pause_behind_job() {
    enter S "$K-slow"
    background "$VLOCK_BIN" pause "$@"
    PAUSE_PID=$!
    until_true 30 shows "$K-slow" '.waiting == 1'
}

@test "after waiting for a slow job, pause renews its other locks to the full --for, without a second event" {
    gives 0 run "$K-free" -- true
    gives 0 run --hold-for 30m "$K-kept" -- true
    gives 0 pause --for 2h "$K-spared"
    pause_behind_job --for 1h --log log --match "$K-*"
    await_pause_3s_old "$K-free"
    await_pause_3s_old "$K-kept"
    ended=$(date +%s)
    leave S
    ends 0 "$PAUSE_PID"
    has err 'locks paused: 4 of 4'
    for name in "$K"-{free,kept,slow}; do pause_lasts_hour_from "$name" "$ended"; done
    is_so "$K-spared" '.ttl_ms > 3600000 and .ttl_ms < 7197000'
    [ "$(wc -l <log)" = 4 ]
    gives 0 history --json "$K-free"
    on_quorum || jq -e '[.events[].event] == ["pause", "run"]' <<<"$output"
    gives 0 resume --match "$K-*"
    gives 1 locked "$K-free"
    is_so "$K-kept" '(.paused | not) and .ttl_ms > 1500000 and .ttl_ms < 1797000'
}

@test "while pause waits for a slow job, a lock that was resumed is paused again, and a replaced pause is kept" {
    pause_behind_job --for 1h "$K"-{ended,replaced,slow}
    await_pause_3s_old "$K-ended"
    await_pause_3s_old "$K-replaced"
    gives 0 resume "$K-ended"
    enter J "$K-ended"
    gives 0 pause --for 10m --note other "$K-replaced"
    leave S
    until_true 30 shows "$K-ended" '.waiting == 1'
    await_pause_3s_old "$K-slow"
    ended=$(date +%s)
    leave J
    ends 75 "$PAUSE_PID"
    has err "$K-ended: its pause ended during the wait"
    has err "$K-replaced: stays paused"
    for name in "$K"-{ended,slow}; do pause_lasts_hour_from "$name" "$ended"; done
    is_so "$K-replaced" '.pause.note == "other" and .ttl_ms <= 600000'
}

@test "if two locks keep losing their pauses, pause waits for each twice, and then exits with 75" {
    enter A0 "$K-A"
    enter B0 "$K-B"
    background "$VLOCK_BIN" pause --for 1h "$K"-{A,B}
    PAUSE_PID=$!
    until_true 30 shows "$K-A" '.waiting == 1'
    leave A0
    for turn in A1:B0 B1:A1 A2:B1; do # the job that gets in, and the one that pause waits for meanwhile
        until_true 30 shows "$K-${turn:3:1}" '.waiting == 1'
        await_pause_3s_old "$K-${turn:0:1}"
        gives 0 resume "$K-${turn:0:1}"
        enter "${turn%:*}" "$K-${turn:0:1}"
        leave "${turn#*:}"
    done
    ends 75 "$PAUSE_PID"
    grep "$K-A: not paused: .*longer --for" err
    is_so "$K-B" .paused
    leave A2
}

@test "a pause that gives up on one lock still renews the others" {
    enter S "$K-slow"
    began=$(date +%s)
    gives 75 pause -w 4s --for 1h "$K"-{free,slow}
    says 'locks paused: 1 of 2'
    pause_lasts_hour_from "$K-free" $((began + 5))
    leave S
}

@test "pause waits for a --during-pause run to finish before it renews that lock's pause" {
    ! on_quorum || skip 'a quorum has no --during-pause'
    pause_behind_job --for 1h "$K"-{free,slow}
    await_pause_3s_old "$K-free"
    enter R --during-pause "$K-free"
    leave S
    until_true 30 shows "$K-free" '.waiting == 1'
    ended=$(date +%s)
    leave R
    ends 0 "$PAUSE_PID"
    pause_lasts_hour_from "$K-free" "$ended"
}

# ---- messages ----

@test "each JSON busy error has the fields paused, pause and during_pause_until" {
    # busy_error_has FILTER COMMAND...: each COMMAND exits with 75, and the jq FILTER is true of its JSON error.
    busy_error_has() {
        for command in "${@:2}"; do
            # shellcheck disable=SC2086 # split into words on purpose
            gives 75 --json $command
            jq -se "last | .error == \"busy\" and .holder and has(\"pause\") and has(\"during_pause_until\") and $1" <<<"$stderr"
        done
    }
    asks=("run -n $K true" "acquire -t 60 -n $K" "wait -n $K" "pause --no-replace -n --for 1h $K")
    enter A "$K"
    busy_error_has '.paused == false and .pause == null and .during_pause_until == null' "${asks[@]}"
    leave A
    gives 0 pause --for 1h "$K"
    busy_error_has '.paused and .pause.cause == "manual" and .during_pause_until == null' "${asks[@]}"
    ! on_quorum || return 0
    enter R --during-pause "$K"
    busy_error_has '.paused == false and .during_pause_until' "${asks[@]}" "resume $K"
    leave R
}

@test "pause, resume, break and stop warn when they truncate --note, but run does not" {
    local user room long
    user=$(id -un) room=$((116 - ${#user})) long=$(printf 'x%.0s' {1..129})
    gives 0 run -q --note "$long" "$K" -- true
    [ -z "$stderr" ]
    gives 0 pause -q --for 1h --note "${long:0:room}" "$K"
    hides 'is cut'
    is_so "$K" ".pause.note | length == $room"
    gives 0 pause -q --for 1h --note "${long:0:room+1}" "$K"
    says '--note is cut' "only $room are kept"
    VLOCK_NOTE=$long gives 0 pause -q --for 1h "$K"
    hides 'is cut'
    for command in resume 'break --yes' 'stop --yes'; do
        [[ $command != stop* ]] || ! on_quorum || continue
        # shellcheck disable=SC2086 # split into words on purpose
        gives 0 $command -q --note "$long" "$K"
        says '--note is cut' 'only 128 are kept'
        # shellcheck disable=SC2086 # split into words on purpose
        gives 0 $command -q --note "${long:1}" "$K"
        hides 'is cut'
    done
}
