#!/usr/bin/env bats
# What each kind of holder does after `vlock stop`, and a job that vlock cuts short.
# also on: valkey! cluster sentinel
# shellcheck disable=SC2016,SC2317 # an inner shell expands the quoted code; for_exclusive_and_slot calls scenario

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/session

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# begin_stop FENCE: stops that holder of $K, and does not wait for its end.
begin_stop() { gives 75 stop -w 0 --fence "$1" "$K"; }

# for_exclusive_and_slot FUNCTION: calls it with $LIMIT as --slots=1, and then as --slots=2 with the other slot
# taken.
for_exclusive_and_slot() {
    for LIMIT in --slots=1 --slots=2; do
        K=$K+
        [ $LIMIT = --slots=1 ] || take $LIMIT -t 1h "$K"
        "$1"
    done
}
has_no_free_slot() { gives 75 acquire -t 60 -n "$LIMIT" "$K"; }
has_free_slot() { "$VLOCK_BIN" run -q -n "$LIMIT" "$K" true; }

@test "a run -l that is stopped while it waits for its second lock exits with 79, and releases the first" {
    scenario() {
        take -t 1h "$K-b"
        AT=$K-b line_up R "$LIMIT" -t none -l "$K" -l "$K-b"
        gives 0 stop --fence "$("$VLOCK_BIN" status --json "$K" | jq '[.holders[].fence] | max')" "$K"
        goes 79 R
        has err.R 'stopped by'
        not was_served R
        has_free_slot
    }
    for_exclusive_and_slot scenario
}

@test "a stopped run keeps its slot until its command has ended" {
    LIMIT=--slots=2
    take $LIMIT -t 10m "$K"
    for options in '-t none' '--hold-for 1h'; do
        without served
        # shellcheck disable=SC2086 # split into words on purpose
        STUBBORN=1 enter R $LIMIT -t 1h $options --kill-after 10m "$K"
        begin_stop "$(variable R VLOCK_FENCE)"
        until_true 20 has err.R 'stopping the command'
        has_no_free_slot
        rm hold.R
        goes 79 R
        has_free_slot
    done
}

@test "a stopped keeper frees the lock when its owning process exits" {
    scenario() {
        background sleep 1000
        script=$!
        gives 0 acquire "$LIMIT" -t none --keep-alive="$script" --token-file "token$LIMIT" "$K"
        begin_stop "$(sed -n 's/^fence=//p' "token$LIMIT")"
        until_true 20 has "token$LIMIT.log" 'stopped by'
        has_no_free_slot
        kill "$script"
        await_keepers
        has_free_slot
    }
    for_exclusive_and_slot scenario
}

@test "release of a stopped lock with a TTL exits with 79, and frees the lock" {
    gives 0 acquire -t 1h --token-file token "$K"
    gives 75 stop -w 0 --yes "$K"
    gives 79 release --token-file token "$K"
    is_free "$K"
}

@test "release of a stopped lock with -t none exits with 79, frees the lock and ends the keeper" {
    scenario() {
        gives 0 acquire "$LIMIT" -t none --keep-alive=$$ --token-file token "$K"
        begin_stop "$(sed -n 's/^fence=//p' token)"
        has_no_free_slot
        gives 79 release --token-file token "$K"
        has_free_slot
        [ "$LIMIT" = --slots=1 ] || gives 0 release --token "$TOKEN" "$K"
        await_keepers
    }
    for_exclusive_and_slot scenario
}

@test "a release by the command of a stopped run does not free the lock before the command exits" {
    background "$VLOCK_BIN" run -t 1h --kill-after 10m "$K" -- sh -c '
        trap "\"\$0\" release --token \"\$VLOCK_TOKEN\" \"\$1\"; touch released" TERM
        touch began
        until [ -e end ]; do sleep 0.05; done' "$VLOCK_BIN" "$K"
    until_true 20 test -e began
    gives 75 stop -w 0 --yes "$K"
    until_true 20 test -e released
    is_held "$K"
    touch end
    ends 79 $!
    is_free "$K"
}

@test "a session's stopped lock stays held until the session releases it" {
    session -t none
    scenario() {
        asks 0 acquired acquire "$LIMIT" "$K"
        # shellcheck disable=SC2154 # set by asks
        begin_stop "$fence"
        hear '!lost'
        has_no_free_slot
        asks 79 lost release "$K"
        has_free_slot
    }
    for_exclusive_and_slot scenario
    hangs_up 0
}

# bats test_tags=same
@test "a command stopped because vlock was killed is not recorded as a success, even if it exits with 0" {
    [ "$(id -u)" = 0 ] || skip 'only root can start the processes of two users'
    shared=$(mktemp -d)
    chmod 777 "$shared"
    cp "$VLOCK_BIN" "$shared"
    # vlock cannot kill the process of the second user, so it sends SIGTERM first.
    run_as_nobody=(setpriv --reuid 65534 --inh-caps +setuid --ambient-caps +setuid env -C "$shared" HOME="$shared"
        ./vlock -u "local:$shared/locks" run --once 1h --log log "$K" --)
    background "${run_as_nobody[@]}" sh -c 'trap "exit 0" TERM
        setpriv --reuid 65533 sh -c ": >began; until [ -e end ]; do sleep 0.05; done" & wait'
    until_true 20 test -e "$shared/began"
    command=$(pgrep -P "$(pgrep -P $! -x lock-guard)" -x sh)
    kill -KILL $!
    until_true 20 is_no_more "$command"
    touch "$shared/end"
    observe "${run_as_nobody[@]}" echo again
    first=$(head -1 "$shared/log")
    rm -r "$shared"
    prints again
    jq -e '.outcome == "stopped"' <<<"$first"
}

# bats test_tags=same
@test "with --once, --stop-children still names the processes that it stops" {
    gives 0 run --stop-children --once 1h "$K" -- sh -c 'sleep 1000 &'
    says 'left sleep'
}
