#!/usr/bin/env bats
# run --pause-on-failure: which ends of a run leave a pause, and that no waiter slips in.
# also on: valkey cluster sentinel old-redis quorum

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

PAUSES=(--pause-on-failure 1h)

# paused_after OUTCOME STATUS: the lock is paused for an hour, and has that result.
paused_after() {
    until_true 30 shows "$K" .paused || is_so "$K" false
    is_so "$K" ".pause.cause == \"failure\" and .ttl_ms > 3000000 and .ttl_ms <= 3600000 and (.died | not) and
        (.last_run | .outcome == \"$1\" and .status == $2 and (.stale | not)) and (.pause.note | test(\"exit $2\"))"
}
waits() { until_true 30 shows "$K" ".waiting == $1" || is_so "$K" false; }

@test "a failure leaves a pause that no waiter passes, and the run says how to end it" {
    enter A -q "${PAUSES[@]}" --note 'build 7' "$K"
    arrive B "$K"
    waits 1
    echo 3 >exit.A
    rm hold.A
    goes 3 A
    has err.A "after a failure, until"
    if on_quorum; then # it has no --during-pause
        has err.A "(exit 3 of build 7): to end the pause, run 'vlock resume $K'"
    else
        has err.A "(exit 3 of build 7): repair or roll back with 'vlock run --during-pause $K -- CMD'"
    fi
    paused_after 'done' 3
    waits 1
    served_are A
    gives 0 resume "$K"
    gets_in B
    leave B
}

@test "the pause counts from the failure, not from the start of the run" {
    enter A --pause-on-failure 1h "$K"
    until_true 30 shows "$K" 'now - (.last_acquired | sub("[.].*"; "Z") | fromdate) > 3'
    echo 1 >exit.A
    failed=$(date +%s)
    rm hold.A
    goes 1 A
    is_so "$K" "(.pause.until | sub(\"[.].*\"; \"Z\") | fromdate) >= $failed + 3599"
}

@test "a success releases the lock, and so does a command that cannot start" {
    gives 0 run "${PAUSES[@]}" "$K" -- true
    [ -z "$stderr" ]
    gives 127 run -n "${PAUSES[@]}" "$K" -- ./missing
    hides pause
    is_so "$K" '(.held | not) and .last_run.status == 127'
}

@test "--max-runtime and a signal count as a failure" {
    gives 124 run "${PAUSES[@]}" --max-runtime 50ms "$K" -- sleep 600
    paused_after stopped 124
    gives 0 resume "$K"
    enter A "${PAUSES[@]}" "$K"
    kill "${WAITER[A]}"
    goes 143 A
    paused_after stopped 143
}

@test "kill -9 of vlock, or of its guard, counts as a failure" {
    enter A "${PAUSES[@]}" "$K"
    kill -KILL "${WAITER[A]}"
    goes 137 A
    paused_after stopped 137
    gives 0 resume "$K"
    enter B "${PAUSES[@]}" "$K"
    kill -KILL "$(guard_of_run B)"
    goes 137 B
    has err.B 'to end the pause'
    paused_after stopped 137
}

@test "a run that is killed or gives up while it waits leaves no pause" {
    enter H "$K"
    gives 75 run -n "${PAUSES[@]}" "$K" -- false
    arrive A "${PAUSES[@]}" "$K"
    waits 1
    kill -KILL "$(guard_of_run A)"
    goes 137 A
    not has err.A pause
    leave H
    is_so "$K" '.held | not'
}

@test "a run that is skipped behind such a pause warns, also with -q and -E 0" {
    gives 1 run "${PAUSES[@]}" "$K" -- false
    gives 0 run -q -n -E 0 "$K" -- echo ran
    prints ''
    says 'after a failure' 'vlock resume'
    gives 0 pause --for 1h "$K" # now somebody has chosen it
    gives 0 run -n -E 0 "$K" -- echo ran
    [ -z "$output$stderr" ]
}

@test "the pause ends by itself, even if it is shorter than the lease, and is no death" {
    enter A -t 1h --pause-on-failure 100ms "$K"
    arrive B "$K"
    waits 1
    echo 3 >exit.A
    rm hold.A
    goes 3 A
    gets_in B
    is_so "$K" '.last_run.status == 3 and (.died or .last_run.stale | not)'
    leave B
}

@test "no pause follows a lock that was lost or released, and the run says so" {
    enter A "${PAUSES[@]}" "$K"
    gives 0 break --yes "$K"
    goes 79 A
    has err.A 'the lock is not paused'
    gives 3 run -n "${PAUSES[@]}" "$K" -- sh -c '"$0" release "$VLOCK_NAME"; exit 3' "$VLOCK_BIN"
    says 'the lock is not paused'
    is_so "$K" '.held | not'
}

@test "a quorum refuses --during-pause" {
    on_quorum || skip 'the other stores have during-pause.bats'
    refused 'does not support --during-pause' run --during-pause "$K" -- true
}

@test "stop leaves the pause, and says so, but --preempt does not" {
    ! on_quorum || skip 'a quorum refuses stop'
    enter A "${PAUSES[@]}" "$K"
    line_up B "$K"
    gives 0 stop --yes --note 'bad migration' "$K"
    says 'after a failure' 'vlock resume'
    goes 79 A
    has err.A 'to end the pause'
    is_so "$K" '.pause.cause == "failure" and .ttl_ms > 3000000 and .waiting == 1 and (.died | not) and
        (.last_run | .outcome == "lost" and (.stale | not))'
    gives 0 resume "$K"
    leave B
    enter C "${PAUSES[@]}" --preempt "$K"
    gives 0 run --preempt -w 10m "$K" -- true
    goes 79 C
}

@test "so it does if the guard is killed during the stop" {
    ! on_quorum || skip 'a quorum refuses stop'
    STUBBORN=yes enter A "${PAUSES[@]}" -t 1h --kill-after 10m "$K"
    gives 75 stop -w 0 --yes "$K"
    until_true 30 has err.A 'stopped by'
    kill -KILL "$(guard_of_run A)"
    until_true 30 is_over "${WAITER[A]}"
    is_so "$K" .paused
}

@test "it goes with --serial, --preempt and -t none" {
    ! on_quorum || skip 'a quorum has none of these'
    gives 1 run "${PAUSES[@]}" --preempt --serial 5 -t none "$K" -- false
    paused_after 'done' 1
    line_up A --preempt --serial 6 "$K"
    line_up B --preempt --serial 6 "$K"
    paused_after 'done' 1
    gives 0 resume "$K"
    leave A B
    gives 75 run --serial 4 "$K" -- true
}

@test "combinations that have no single lock to pause are refused" {
    for other in '--once day' '--hold-for 1m' --reenter '-l other' -s '--slots 2'; do
        # shellcheck disable=SC2086 # words
        refused 'do not go together' run "${PAUSES[@]}" $other "$K" -- true
    done
}

@test "a lost reply leaves one pause, and a store that is out of reach a warning" {
    [ "$STORE" = valkey ] || skip 'it needs a proxy in front of one server'
    start_proxy
    gives 1 run "${PAUSES[@]}" "$K" -- false # the server learns the script
    gives 0 resume "$K"
    rule 'cut pause= rst'
    gives 3 run -u "$PROXY_URL" "${PAUSES[@]}" "$K" -- sh -c 'exit 3'
    has "$PROXY/log" fired
    says 'to end the pause'
    paused_after 'done' 3
    gives 0 resume "$K"
    enter A -u "$PROXY_URL" --connect-timeout 1s "${PAUSES[@]}" "$K"
    kill "$PROXY_PID"
    until_true 30 is_over "$PROXY_PID"
    echo 3 >exit.A
    rm hold.A
    until_true 30 has err.A 'not confirmed the pause yet'
    kill "${WAITER[A]}"
    goes 3 A
    has err.A "vlock pause --for DUR $K"
}
