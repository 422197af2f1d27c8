#!/usr/bin/env bats
# vlock pause and resume: nobody gets the lock, nobody loses it, and the history stays as it is.
# also on: valkey cluster sentinel old-redis dragonfly quorum

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# is_quiet: the command has said nothing, except that the tests' server has no persistence.
is_quiet() { [[ -z $output && ( -z $stderr || $stderr == "vlock: $K: a crash of the server "*' into its file' ) ]]; }

waits() { until_true 30 shows "$K" ".waiting == $1" || is_so "$K" false; }

# pause_later ARG...: a pause that has to wait. Its id is in $PAUSER.
pause_later() {
    background "$VLOCK_BIN" pause "$@" "$K"
    PAUSER=$!
}

# bats test_tags=quick
@test "a pause keeps everybody out, and says by whom, why and until when" {
    gives 0 run "$K" -- true
    gives 0 pause --for 8h --note 'disk "swap"' --log log "$K"
    is_quiet
    phrase="paused by $(id -un) on $HOSTNAME until *(disk \"swap\")"
    for asks in "run -n $K true" "acquire -n $K" "wait -n $K" "status $K" "list $K" "list --runs $K"; do
        # shellcheck disable=SC2086 # words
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

@test "a waiter hears of the pause with its first answer, and resume lets the waiters in, in order" {
    gives 0 pause --for 1h "$K"
    arrive A -w 1s "$K"
    until_true 30 is_over "${WAITER[A]}"
    has err.A 'waiting' || not has err.A 'paused by' # another wait says nothing for 2 s
    arrive B "$K"
    waits 1
    arrive C "$K"
    waits 2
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
    waits 1
    arrive B "$K"
    waits 2
    gives 75 pause -n --for 1h "$K"
    waits_out 75 pause --for 1h "$K"
    pause_later --for 1h
    waits 3
    if on_quorum; then leave H A B; else leave H; fi
    ends 0 "$PAUSER"
    is_so "$K" .paused
    on_quorum || { served_are H && waits 2; }
    gives 0 resume "$K"
    on_quorum || leave A B
    served_are H A B
}

@test "a pause of a semaphore waits for all holders, and lets no further one in" {
    ! on_quorum || skip 'a quorum has no slots'
    enter A --slots 2 "$K"
    enter B --slots 2 "$K"
    line_up C --slots 2 "$K"
    pause_later --for 1h
    waits 2
    leave A
    is_so "$K" '.holding == 1 and .waiting == 2'
    leave B
    ends 0 "$PAUSER"
    gives 75 run -n --slots 2 "$K" -- true
    says 'paused by'
    served_are A B
    gives 0 resume "$K"
    leave C
}

@test "a second pause changes the time and the note, also if both have waited" {
    enter H "$K"
    pause_later --for 2h
    first=$PAUSER
    waits 1
    pause_later --for 2h
    waits 2
    leave H
    ends 0 "$first"
    ends 0 "$PAUSER"
    arrive A "$K"
    waits 1
    gives 0 pause -n --for 10m --note shorter "$K"
    says 'this replaces a pause'
    is_so "$K" '.pause.note == "shorter" and .ttl_ms <= 600000 and .waiting == 1'
    gives 0 pause --for 100ms "$K"
    gets_in A
    leave A
}

@test "of several pauses that come together and do not wait, none fails" {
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

@test "resume never takes the lock from a job, whatever its note" {
    gives 0 resume "$K"
    says 'there is no pause'
    enter H --note "paused by $(id -un): really" "$K"
    is_so "$K" '.paused | not'
    gives 0 resume "$K"
    says 'there is no pause' 'held by'
    leave H
}

@test "neither a pause, nor its end in any way, changes the history" {
    history_now() { "$VLOCK_BIN" status --json "$K" | jq -c '[.last_run, .last_success, .died, .dead_holder, .skips]'; }
    leaves_history() {
        local before end
        before=$(history_now)
        for end in "resume" "break --yes" "pause --for 1ms"; do
            gives 0 pause --for 1h "$K"
            [ "$(history_now)" = "$before" ]
            # shellcheck disable=SC2086 # words
            gives 0 $end "$K"
            gives 0 wait "$K"
            [ "$(history_now)" = "$before" ]
        done
    }
    gives 3 run "$K" -- sh -c 'exit 3'
    leaves_history
    take -t 10m "$K"
    gives 0 release --token "$TOKEN" "$K"
    is_so "$K" '.last_run.stale and (.died | not)'
    leaves_history
    take -t 10m "$K"
    gives 0 extend --replace --token "$TOKEN" "$K" 1ms
    gives 0 wait "$K"
    is_so "$K" .died
    leaves_history
}

@test "stop leaves a pause alone" {
    ! on_quorum || skip 'a quorum has no stop'
    gives 0 pause --for 1h "$K"
    gives 0 stop --yes "$K"
    says 'nothing to stop' 'vlock resume'
    is_so "$K" '.paused and (.stopping | not)'
}

@test "list --late says that an overdue job is paused, and keeps its status" {
    gives 1 run --once '0 0 1 1 *' "$K" -- false
    gives 0 pause --for 1h --note why "$K"
    gives 1 list --late 1ms "$K"
    [[ ${lines[1]} == "$K  paused "*'paused by'*'(why)' ]]
}

@test "a pause needs an end, warns of a name that is new, and does not wait for its own caller" {
    refused 'add --for DUR' pause "$K"
    refused "'none'" pause --for none "$K"
    gives 0 pause -q --for 1h "$K"
    says 'has never seen this lock'
    gives 0 resume "$K"
    gives 75 run "$K" -- "$VLOCK_BIN" pause --for 1h "$K"
    says 'pause it afterwards'
    ! on_quorum || return 0
    enter H -s "$K"
    gives 75 run -s -t 1h "$K" -- "$VLOCK_BIN" pause --for 1h "$K"
    says 'pause it afterwards'
    leave H
}

@test "a pause that is given up leaves no place in the queue" {
    enter H "$K"
    pause_later --for 1h
    waits 1
    kill "$PAUSER"
    ends 143 "$PAUSER"
    has err 'nothing is paused'
    leave H
    is_so "$K" '(.held | not) and .waiting == 0'
}

@test "both commands warn if no store is named" {
    [ "$STORE" = local ] || skip 'no store is used'
    unset VLOCK_URL
    gives 0 pause --for 1m "$K"
    says 'no server is set'
    gives 0 resume "$K"
    says 'no server is set' resumed
}

# ---- a second pause ----

fail_job() { gives 1 run --pause-on-failure 1d "${1-$K}" -- false; }

@test "a pause that shortens a failure's warns even with -q, and --no-replace refuses" {
    fail_job
    gives 75 pause -q --no-replace --for 1h "$K"
    says 'already paused' 'after a failure'
    is_so "$K" '.pause.cause == "failure"'
    gives 0 pause -q --for 1h "$K"
    says 'this shortens a pause' 'after a failure'
    gives 0 pause -q --for 10m "$K"
    [ -z "$stderr" ]
    is_so "$K" '.ttl_ms <= 600000'
}

@test "at a terminal, a pause shortens a failure's with a warning and without a question" {
    for yes in '' --yes; do
        fail_job
        observe env SHELL=/bin/sh script -qec "'$VLOCK_BIN' pause $yes --for 1h $K" /dev/null <<<n
        [[ $status == 0 && $output == *'this shortens a pause'* && $output != *'[y/N]'* ]]
        is_so "$K" '.pause.cause == "manual" and .ttl_ms <= 3600000'
        gives 0 resume "$K"
    done
}

@test "a pause that waits while the job fails leaves the longer pause of that failure" {
    enter H --pause-on-failure 1d "$K"
    pause_later --for 1h
    waits 1
    echo 1 >exit.H
    rm hold.H
    goes 1 H
    ends 0 "$PAUSER"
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

@test "a pause waits for the command under --hold-for, and no longer" {
    gives 0 run "$K" -- true
    enter H --hold-for 20h "$K"
    gives 75 pause -n --for 3d "$K"
    pause_later --for 3d
    waits 1
    leave H
    ends 0 "$PAUSER"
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

@test "of several locks the free ones are paused at once, and the busy ones in any order" {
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
    gives 0 resume "$K"-{a,b,c,d}
    says 'locks resumed: 3 of 4'
    leave A
    for name in "$K"-{a,b,c,d}; do gives 1 locked "$name"; done
}

@test "a window of --match neither replaces nor ends any other pause" {
    for name in "$K-job" "other-$K"; do gives 0 run "$name" -- true; done
    fail_job "$K-failed"
    gives 0 pause --for 1h --note --match "$K-broken"
    gives 0 pause -q --for 2h --match "$K-*"
    says "$K-broken: stays paused" 'ends sooner'
    hides "$K-failed" "$K-job"
    gives 0 pause --for 3d --match "$K-*"
    is_so "$K-job" '.paused and .ttl_ms > 250000000'
    gives 1 locked "other-$K"
    gives 0 resume -q --match "$K-*"
    says "$K-broken: still paused" "$K-failed: still paused"
    gives 1 locked "$K-job"
    is_so "$K-broken" '.paused and .ttl_ms <= 3600000'
    is_so "$K-failed" '.pause.cause == "failure"'
}

@test "--match covers more locks than are asked about at a time, under a prefix" {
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

@test "words that were hardly meant as names are refused, or get a note" {
    refused 'use --for' pause "$K" 2h
    refused 'write 5min' pause --for 5 min "$K"
    refused 'named twice' pause --for 1h "$K" "$K"
    refused 'in quotes' pause --for 1h --match a "$K"
    refused 'no NAME:' resume
    for _ in 1 2; do
        gives 0 pause --for 1h "$K-*"
        says --match
        gives 0 resume "$K-*"
        says --match
    done
    gives 0 resume -q "$K-*"
    hides --match
}

@test "under a run with --during-pause, resume names that run, and pause waits for it" {
    ! on_quorum || skip 'a quorum has no --during-pause'
    gives 0 pause --for 1h "$K" "$K-other"
    enter R --during-pause --note rollback "$K"
    gives 75 resume "$K" "$K-other"
    says 'not resumed' rollback
    gives 1 locked "$K-other"
    pause_later --for 2h
    waits 1
    leave R
    ends 0 "$PAUSER"
    is_so "$K" '.paused and .ttl_ms > 3600000'
}

@test "resume --match fails for a run during a pause only if it would end that pause" {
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

@test "a hold outlasts a run with --during-pause" {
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
        waits 1
        gives 0 release --pause 1d --token-file token "$K"
        is_quiet
        [ ! -e token ]
        gives 0 release --if-held --pause 1m --token-file token "$K"
        is_so "$K" '.pause.cause == "failure" and .pause.note == "build 7" and .ttl_ms > 80000000 and .waiting == 1'
        gives 0 resume "$K"
        leave $ttl
    done
}

@test "release --pause says so if the lock is gone, and leaves a share as it is" {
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

@test "the pause of a release inside a run outlasts that run, which keeps its status" {
    gives 3 run "$K" -- sh -c '"$0" release --pause 1d "$VLOCK_NAME"; exit 3' "$VLOCK_BIN"
    is_quiet
    is_so "$K" '.paused and .ttl_ms > 80000000'
}

@test "release --pause turns the stop of its lock into the pause" {
    ! on_quorum || skip 'a quorum has no stop'
    take -t 10m "$K"
    background "$VLOCK_BIN" stop --yes "$K"
    until_true 30 shows "$K" .stopping
    gives 0 release --if-held --pause 1d --token "$TOKEN" "$K"
    is_so "$K" '.pause.cause == "failure"'
}

@test "--preempt does not stop the pause that a run with that option has left by release --pause" {
    [[ $STORE != quorum* ]] || skip 'a quorum has no --preempt'
    observe "$VLOCK_BIN" run --preempt "$K" -- "$VLOCK_BIN" release --pause 1h "$K"
    gives_in_time 75 run --preempt -w 50ms "$K" -- true
    is_so "$K" .paused
}

@test "pause does not wait for a hold whose result is forgotten" {
    [[ $STORE != quorum* ]] || skip 'only the result tells a quorum that the command has ended'
    gives 0 run --hold-for 1h "$K" -- true
    gives 0 forget --yes "$K"
    gives 0 pause -w 1m --for 2h "$K"
    is_so "$K" .paused
}

# ---- the window lasts ----

# ages NAME: its pause of an hour is three seconds old.
ages() { until_true 30 shows "$1" '.paused and .ttl_ms < 3597000'; }
is_renewed() { is_so "$1" ".paused and (.pause.until | sub(\"[.].*\"; \"Z\") | fromdate) >= $2 + 3598"; }

# pause_behind_job ARG...: pauses locks, of which $K-slow is held by the run S. The id is in $PAUSER.
pause_behind_job() {
    enter S "$K-slow"
    background "$VLOCK_BIN" pause "$@"
    PAUSER=$!
    until_true 30 shows "$K-slow" '.waiting == 1'
}

@test "after a slow job, each pause lasts for the whole of --for, and is one event" {
    gives 0 run "$K-free" -- true
    gives 0 run --hold-for 30m "$K-kept" -- true
    gives 0 pause --for 1h "$K-spared"
    pause_behind_job --for 1h --log log --match "$K-*"
    ages "$K-free"
    ages "$K-kept"
    ended=$(date +%s)
    leave S
    ends 0 "$PAUSER"
    has err 'locks paused: 4 of 4'
    for name in "$K"-{free,kept,slow}; do is_renewed "$name" "$ended"; done
    is_so "$K-spared" '.ttl_ms < 3597000'
    [ "$(wc -l <log)" = 4 ]
    gives 0 history --json "$K-free"
    on_quorum || jq -e '[.events[].event] == ["pause", "run"]' <<<"$output"
    gives 0 resume --match "$K-*"
    gives 1 locked "$K-free"
    is_so "$K-kept" '(.paused | not) and .ttl_ms > 1500000 and .ttl_ms < 1797000'
}

@test "a pause that has ended meanwhile is made again after the job that got in, and another's stays" {
    pause_behind_job --for 1h "$K"-{ended,replaced,slow}
    ages "$K-ended"
    ages "$K-replaced"
    gives 0 resume "$K-ended"
    enter J "$K-ended"
    gives 0 pause --for 10m --note other "$K-replaced"
    leave S
    until_true 30 shows "$K-ended" '.waiting == 1'
    ages "$K-slow"
    ended=$(date +%s)
    leave J
    ends 0 "$PAUSER"
    has err "$K-ended: its pause ended during the wait"
    has err "$K-replaced: stays paused"
    for name in "$K"-{ended,slow}; do is_renewed "$name" "$ended"; done
    is_so "$K-replaced" '.pause.note == "other" and .ttl_ms <= 600000'
}

@test "if two locks keep losing their pauses, pause waits for each twice, and then exits with 75" {
    enter A0 "$K-A"
    enter B0 "$K-B"
    background "$VLOCK_BIN" pause --for 1h "$K"-{A,B}
    PAUSER=$!
    until_true 30 shows "$K-A" '.waiting == 1'
    leave A0
    for turn in A1:B0 B1:A1 A2:B1; do # the job that gets in, and the one that pause waits for meanwhile
        until_true 30 shows "$K-${turn:3:1}" '.waiting == 1'
        ages "$K-${turn:0:1}"
        gives 0 resume "$K-${turn:0:1}"
        enter "${turn%:*}" "$K-${turn:0:1}"
        leave "${turn#*:}"
    done
    ends 75 "$PAUSER"
    grep "$K-A: not paused: .*longer --for" err
    is_so "$K-B" .paused
    leave A2
}

@test "a pause that gives up on one lock still renews the others" {
    enter S "$K-slow"
    began=$(date +%s)
    gives 75 pause -w 4s --for 1h "$K"-{free,slow}
    says 'locks paused: 1 of 2'
    is_renewed "$K-free" $((began + 5))
    leave S
}

@test "a pause is renewed after a run during it" {
    ! on_quorum || skip 'a quorum has no --during-pause'
    pause_behind_job --for 1h "$K"-{free,slow}
    ages "$K-free"
    enter R --during-pause "$K-free"
    leave S
    until_true 30 shows "$K-free" '.waiting == 1'
    ended=$(date +%s)
    leave R
    ends 0 "$PAUSER"
    is_renewed "$K-free" "$ended"
}

# ---- what is said ----

@test "each busy error says whether the lock is paused, and until when beneath a run" {
    # busy_is FILTER COMMAND...
    busy_is() {
        for command in "${@:2}"; do
            # shellcheck disable=SC2086 # words
            gives 75 --json $command
            jq -se "last | .error == \"busy\" and .holder and has(\"pause\") and has(\"during_pause_until\") and $1" <<<"$stderr"
        done
    }
    asks=("run -n $K true" "acquire -n $K" "wait -n $K" "pause --no-replace -n --for 1h $K")
    enter A "$K"
    busy_is '.paused == false and .pause == null and .during_pause_until == null' "${asks[@]}"
    leave A
    gives 0 pause --for 1h "$K"
    busy_is '.paused and .pause.cause == "manual" and .during_pause_until == null' "${asks[@]}"
    ! on_quorum || return 0
    enter R --during-pause "$K"
    busy_is '.paused == false and .during_pause_until' "${asks[@]}" "resume $K"
    leave R
}

@test "an operator's command says when it cuts --note, and a job's command does not" {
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
        # shellcheck disable=SC2086 # words
        gives 0 $command -q --note "$long" "$K"
        says '--note is cut' 'only 128 are kept'
        # shellcheck disable=SC2086 # words
        gives 0 $command -q --note "${long:1}" "$K"
        hides 'is cut'
    done
}
