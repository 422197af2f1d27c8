#!/usr/bin/env bats
# run --during-pause holds a paused lock exclusively. However the run ends, the pause is restored.
# also on: valkey cluster sentinel old-redis dragonfly
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX ALONE=yes

setup_file() { start_store "$(store_of_this_file)"; }

# pause_for_an_hour [NOTE]: pauses $K, and saves its status in ./before.
pause_for_an_hour() {
    gives 0 pause --for 1h --note "${1-disk swap}" "$K"
    "$VLOCK_BIN" status --json "$K" >before
}

# pause_is_restored: $K is paused again with the same user and note, and the pause was not extended.
pause_is_restored() {
    until_true 30 shows "$K" .paused || is_so "$K" false
    is_so "$K" "$(<before)"' as $was | (.pause | del(.until)) == ($was.pause | del(.until)) and
        .ttl_ms <= $was.ttl_ms + 2 and .ttl_ms > 1800000'
    [ ! -e overlaps ]
}

# crash_and_expire LABEL: kills the run as if its host had crashed, and makes its lease expire.
crash_and_expire() {
    simulate_host_crash "${WAITER[$1]}"
    rm "hold.$1"
    flock alone true
    gives 0 extend --replace --token "$(variable "$1" VLOCK_TOKEN)" "$K" 1ms
}

# bats test_tags=asan
@test "a --during-pause run starts at once with a new fence and records its result, and the waiters keep their order" {
    pause_for_an_hour
    line_up A "$K"
    line_up B "$K"
    enter R --during-pause -n "$K"
    (($(variable R VLOCK_FENCE) > $(jq .fence before)))
    is_so "$K" '(.paused | not) and .during_pause_until != null and .ttl_ms <= 60000 and .waiting == 2'
    gives 75 run -n "$K" -- true
    says 'held during a pause by'
    echo 3 >exit.R
    rm hold.R
    goes 3 R
    [ ! -s err.R ]
    pause_is_restored
    is_so "$K" '.last_run.status == 3 and (.died or .last_run.stale | not) and .waiting == 2'
    gives 0 resume "$K"
    leave A B
    served_are R A B
    is_free "$K"
}

# bats test_tags=asan
@test "a pause note of maximum length is restored intact after the run" {
    pause_for_an_hour "$(printf 'ü %.0s' {1..60})"
    gives 0 run --during-pause "$K" -- true
    pause_is_restored
}

@test "--during-pause waits normally for a held lock, and starts if a pause begins meanwhile" {
    gives 0 run --during-pause "$K" -- true
    is_free "$K"
    enter A --pause-on-failure 1h "$K"
    gives 75 run --during-pause -n "$K" -- true
    line_up B "$K"
    line_up R --during-pause "$K"
    echo 1 >exit.A
    rm hold.A
    gets_in R
    leave R
    is_so "$K" '.pause.cause == "failure" and .waiting == 1'
    gives 0 resume "$K"
    leave B
    served_are A R B
}

@test "a waiting pause begins when the holder is stopped, and a --during-pause run goes ahead of the waiters" {
    enter D "$K"
    line_up A "$K"
    background "$VLOCK_BIN" pause --for 1d "$K"
    pausing=$!
    until_true 30 shows "$K" '.waiting == 2'
    observe "$VLOCK_BIN" stop --yes -w 0 "$K"
    ((status == 0 || status == 75))
    rm hold.D
    ends 0 $pausing
    enter R --during-pause "$K"
    leave R
    gives 0 resume "$K"
    leave A
    served_are D R A
}

@test "two --during-pause runs run one after the other" {
    pause_for_an_hour
    line_up A "$K"
    enter R --during-pause "$K"
    line_up S --during-pause "$K"
    leave R S
    pause_is_restored
    gives 0 resume "$K"
    leave A
    served_are R S A
}

@test "the pause is restored after a --during-pause run is killed, stopped, broken, released or fails to start" {
    pause_for_an_hour
    line_up A "$K"
    for end in main guard stop break release; do
        enter $end --during-pause "$K"
        case $end in
        main) kill -KILL "${WAITER[$end]}" ;;
        guard) kill -KILL "$(guard_of_run $end)" ;;
        release) gives 0 release --token "$(variable $end VLOCK_TOKEN)" "$K"; rm hold.$end ;;
        *) gives 0 $end --yes "$K" ;;
        esac
        until_true 30 is_over "${WAITER[$end]}"
        pause_is_restored
    done
    gives 127 run --during-pause "$K" -- ./missing
    pause_is_restored
    not was_served A
    gives 0 resume "$K"
    leave A
}

@test "a --during-pause run after a failure blocks resume, and a break stops the run but keeps the pause" {
    gives 1 run --pause-on-failure 1h "$K" -- false
    enter R --during-pause --note rollback "$K"
    gives 75 resume "$K"
    says rollback
    gives 0 break --yes "$K"
    goes 79 R
    is_so "$K" '.pause.cause == "failure"'
}

@test "if the host of a --during-pause run dies, the pause is restored when the run's lease expires" {
    pause_for_an_hour
    enter R --during-pause -t 2h "$K"
    crash_and_expire R
    pause_is_restored
    is_so "$K" .died
    line_up A "$K"
    enter S --during-pause "$K"
    crash_and_expire S
    pause_is_restored
    gives 0 resume "$K"
    gets_in A
    is_so "$K" .died
    leave A
}

@test "a --during-pause run keeps the lock when the pause expires" {
    gives 0 pause --for 2s "$K"
    enter R --during-pause -t 1h "$K"
    line_up A "$K"
    until_true 30 shows "$K" '.during_pause_until == null'
    is_so "$K" '.ttl_ms > 1800000 and .waiting == 1'
    leave R A
    [ ! -e overlaps ]
    is_free "$K"
}

@test "when a --during-pause run fails with --pause-on-failure, the pause that ends later is kept" {
    pause_for_an_hour
    gives 1 run --during-pause --pause-on-failure 10m "$K" -- false
    says 'to end the pause'
    pause_is_restored
    gives 1 run --during-pause --pause-on-failure 5h "$K" -- false
    is_so "$K" '.pause.cause == "failure" and .ttl_ms > 3600000'
}

# bats test_tags=asan
@test "the pause left by a failed --during-pause run survives resume --match, and keeps the --hold-for time" {
    gives 0 run --hold-for 1h "$K" -- true
    gives 0 pause --for 3h --match "$K"
    gives 1 run --during-pause --pause-on-failure 2h "$K" -- false
    gives 0 resume --match "$K"
    is_so "$K" '.pause.cause == "failure" and .ttl_ms > 7200000'
    gives 1 run --during-pause --pause-on-failure 365d "$K" -- false
    gives 0 resume "$K"
    is_so "$K" '(.paused | not) and .ttl_ms > 1800000 and .ttl_ms < 3700000'
}

@test "vlock script, extend and reacquire work inside a --during-pause run" {
    pause_for_an_hour
    echo 'eval "$("$VLOCK_BIN" script -n "$K") exit 1"
        "$VLOCK_BIN" extend "$K" 2h && "$VLOCK_BIN" reacquire -t 5h "$K" && "$VLOCK_BIN" status --json "$K"' >script
    gives 0 run --during-pause "$K" -- sh script
    jq -e '.ttl_ms > 14400000 and .during_pause_until != null' <<<"$output"
    pause_is_restored
}

@test "if a reply to a --during-pause run is lost, the command runs once and the pause is restored" {
    [ "$STORE" = valkey ] || skip 'it needs a proxy in front of one server'
    start_proxy
    pause_for_an_hour
    gives 0 run --during-pause "$K" -- true # loads the Lua scripts into the server's cache
    for scene in 'during= 0' 'result= 0' 'pause= 3'; do
        rule "cut ${scene% *} rst"
        gives "${scene#* }" run -u "$PROXY_URL" --during-pause --pause-on-failure 1m "$K" -c "echo ran; exit ${scene#* }"
        prints ran
        has "$PROXY/log" fired
        pause_is_restored
    done
}

@test "a failed run whose pause reply is lost keeps its exit status, even if a --during-pause run has started" {
    [ "$STORE" = valkey ] || skip 'it needs a proxy in front of one server'
    start_proxy
    gives 1 run --pause-on-failure 1h "$K-first" -- false # caches the Lua scripts on the server
    rule 'hold pause='
    background "$VLOCK_BIN" run -u "$PROXY_URL" -t 1h --pause-on-failure 1h "$K" -c 'exit 3' 2>said
    failed=$!
    until_true 30 shows "$K" .paused
    enter R --during-pause "$K"
    ends 3 $failed
    not has said 'not paused'
    leave R
}
