#!/usr/bin/env bats
# run --pause-on-failure: which outcomes pause the lock. No waiter may get the lock between the failure and the
# pause.
# also on: valkey cluster sentinel old-redis quorum

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

PAUSE_OPTION=(--pause-on-failure 1h)

# paused_after OUTCOME STATUS: the lock is paused for an hour, and has that result.
paused_after() {
    until_true 30 shows "$K" .paused || is_so "$K" false
    is_so "$K" ".pause.cause == \"failure\" and .ttl_ms > 3000000 and .ttl_ms <= 3600000 and (.died | not) and
        (.last_run | .outcome == \"$1\" and .status == $2 and (.stale | not)) and (.pause.note | test(\"exit $2\"))"
}
await_waiters() { until_true 30 shows "$K" ".waiting == $1" || is_so "$K" false; }

@test "a failed run pauses the lock before any waiter gets it, and says how to resume" {
    enter A -q "${PAUSE_OPTION[@]}" --note 'build 7' "$K"
    arrive B "$K"
    await_waiters 1
    echo 3 >exit.A
    rm hold.A
    goes 3 A
    has err.A "after a failure, until"
    if on_quorum; then # a quorum has no --during-pause
        has err.A "(exit 3 of build 7): to end the pause, run 'vlock resume $K'"
    else
        has err.A "(exit 3 of build 7): repair or roll back with 'vlock run --during-pause $K -- CMD'"
    fi
    paused_after 'done' 3
    await_waiters 1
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
    gives 0 run "${PAUSE_OPTION[@]}" "$K" -- true
    [ -z "$stderr" ]
    gives 127 run -n "${PAUSE_OPTION[@]}" "$K" -- ./missing
    hides pause
    is_so "$K" '(.held | not) and .last_run.status == 127'
}

@test "--max-runtime and a signal count as a failure" {
    gives 124 run "${PAUSE_OPTION[@]}" --max-runtime 50ms "$K" -- sleep 600
    paused_after stopped 124
    gives 0 resume "$K"
    enter A "${PAUSE_OPTION[@]}" "$K"
    kill "${WAITER[A]}"
    goes 143 A
    paused_after stopped 143
}

@test "kill -9 of vlock, or of its guard, counts as a failure" {
    enter A "${PAUSE_OPTION[@]}" "$K"
    kill -KILL "${WAITER[A]}"
    goes 137 A
    paused_after stopped 137
    gives 0 resume "$K"
    enter B "${PAUSE_OPTION[@]}" "$K"
    kill -KILL "$(guard_of_run B)"
    goes 137 B
    has err.B 'to end the pause'
    paused_after stopped 137
}

@test "a run that is killed or gives up while it waits leaves no pause" {
    enter H "$K"
    gives 75 run -n "${PAUSE_OPTION[@]}" "$K" -- false
    arrive A "${PAUSE_OPTION[@]}" "$K"
    await_waiters 1
    kill -KILL "$(guard_of_run A)"
    goes 137 A
    not has err.A pause
    leave H
    is_so "$K" '.held | not'
}

@test "a run that is skipped because of a failure's pause warns, even with -q and -E 0" {
    gives 1 run "${PAUSE_OPTION[@]}" "$K" -- false
    gives 0 run -q -n -E 0 "$K" -- echo ran
    prints ''
    says 'after a failure' 'vlock resume'
    gives 0 pause --for 1h "$K" # a manual pause causes no warning
    gives 0 run -n -E 0 "$K" -- echo ran
    [ -z "$output$stderr" ]
}

@test "a pause shorter than the lease expires on time, and is not recorded as a death" {
    enter A -t 1h --pause-on-failure 100ms "$K"
    arrive B "$K"
    await_waiters 1
    echo 3 >exit.A
    rm hold.A
    goes 3 A
    gets_in B
    is_so "$K" '.last_run.status == 3 and (.died or .last_run.stale | not)'
    leave B
}

@test "a run that has lost or released its lock does not pause it, and says so" {
    enter A "${PAUSE_OPTION[@]}" "$K"
    gives 0 break --yes "$K"
    goes 79 A
    has err.A 'the lock is not paused'
    gives 3 run -n "${PAUSE_OPTION[@]}" "$K" -- sh -c '"$0" release --token "$VLOCK_TOKEN" "$VLOCK_NAME"; exit 3' "$VLOCK_BIN"
    says 'the lock is not paused'
    is_so "$K" '.held | not'
}

@test "a quorum refuses --during-pause" {
    on_quorum || skip 'the other stores have during-pause.bats'
    refused 'does not support --during-pause' run --during-pause "$K" -- true
}

@test "a run ended by vlock stop pauses the lock, but one ended by --preempt does not" {
    ! on_quorum || skip 'a quorum refuses stop'
    enter A "${PAUSE_OPTION[@]}" "$K"
    line_up B "$K"
    gives 0 stop --yes --note 'bad migration' "$K"
    says 'after a failure' 'vlock resume'
    goes 79 A
    has err.A 'to end the pause'
    is_so "$K" '.pause.cause == "failure" and .ttl_ms > 3000000 and .waiting == 1 and (.died | not) and
        (.last_run | .outcome == "lost" and (.stale | not))'
    gives 0 resume "$K"
    leave B
    enter C "${PAUSE_OPTION[@]}" --preempt "$K"
    gives 0 run --preempt -w 10m "$K" -- true
    goes 79 C
}

@test "a stopped run pauses the lock even if its guard is killed during the stop" {
    ! on_quorum || skip 'a quorum refuses stop'
    STUBBORN=yes enter A "${PAUSE_OPTION[@]}" -t 1h --kill-after 10m "$K"
    gives 75 stop -w 0 --yes "$K"
    until_true 30 has err.A 'stopped by'
    kill -KILL "$(guard_of_run A)"
    until_true 30 is_over "${WAITER[A]}"
    is_so "$K" .paused
}

@test "--pause-on-failure works with --serial, --preempt and -t none" {
    ! on_quorum || skip 'a quorum has none of these'
    gives 1 run "${PAUSE_OPTION[@]}" --preempt --serial 5 -t none "$K" -- false
    paused_after 'done' 1
    line_up A --preempt --serial 6 "$K"
    line_up B --preempt --serial 6 "$K"
    paused_after 'done' 1
    gives 0 resume "$K"
    leave A B
    gives 75 run --serial 4 "$K" -- true
}

@test "--pause-on-failure is refused with --once, --hold-for, --reenter, -l, -s and --slots" {
    for other in '--once day' '--hold-for 1m' --reenter '-l other' -s '--slots 2'; do
        # shellcheck disable=SC2086 # split into words on purpose
        refused 'do not go together' run "${PAUSE_OPTION[@]}" $other "$K" -- true
    done
}

@test "the lock is paused despite a lost reply, and the run warns if the store is unreachable" {
    [ "$STORE" = valkey ] || skip 'it needs a proxy in front of one server'
    start_proxy
    gives 1 run "${PAUSE_OPTION[@]}" "$K" -- false # loads the Lua script into the server's cache
    gives 0 resume "$K"
    rule 'cut pause= rst'
    gives 3 run -u "$PROXY_URL" "${PAUSE_OPTION[@]}" "$K" -- sh -c 'exit 3'
    has "$PROXY/log" fired
    says 'to end the pause'
    paused_after 'done' 3
    gives 0 resume "$K"
    enter A -u "$PROXY_URL" --connect-timeout 1s "${PAUSE_OPTION[@]}" "$K"
    kill "$PROXY_PID"
    until_true 30 is_over "$PROXY_PID"
    echo 3 >exit.A
    rm hold.A
    until_true 30 has err.A 'not confirmed the pause yet'
    kill "${WAITER[A]}"
    goes 3 A
    has err.A "vlock pause --for DUR $K"
}
