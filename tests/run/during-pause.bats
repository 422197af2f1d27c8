#!/usr/bin/env bats
# run --during-pause: it is alone, and the pause is back afterwards, however it ends.
# also on: valkey cluster sentinel old-redis dragonfly
# shellcheck disable=SC2016 # of the shell inside

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX ALONE=yes

setup_file() { start_store "$(store_of_this_file)"; }

# paused [NOTE]: $K is paused for an hour.
paused() {
    gives 0 pause --for 1h --note "${1-disk swap}" "$K"
    "$VLOCK_BIN" status --json "$K" >before
}

# is_back: with the same author and note, and with no more time.
is_back() {
    until_true 30 shows "$K" .paused || is_so "$K" false
    is_so "$K" "$(<before)"' as $was | (.pause | del(.until)) == ($was.pause | del(.until)) and
        .ttl_ms <= $was.ttl_ms + 2 and .ttl_ms > 1800000'
    [ ! -e overlaps ]
}

# dies LABEL: as with its host. Its lease is then cut short.
dies() {
    lose_host "${WAITER[$1]}"
    rm "hold.$1"
    flock alone true
    gives 0 extend --replace --token "$(variable "$1" VLOCK_TOKEN)" "$K" 1ms
}

# bats test_tags=asan
@test "it starts at once with a new fence, records its result, and the waiters keep their order" {
    paused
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
    is_back
    is_so "$K" '.last_run.status == 3 and (.died or .last_run.stale | not) and .waiting == 2'
    gives 0 resume "$K"
    leave A B
    served_are R A B
    is_free "$K"
}

# bats test_tags=asan
@test "the longest note comes back whole" {
    paused "$(printf 'ü %.0s' {1..60})"
    gives 0 run --during-pause "$K" -- true
    is_back
}

@test "without a pause it is an ordinary run, which enters a pause that begins while it waits" {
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

@test "a pause that waits for a plain run begins when that is stopped, ahead of the waiters" {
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

@test "two of them take turns" {
    paused
    line_up A "$K"
    enter R --during-pause "$K"
    line_up S --during-pause "$K"
    leave R S
    is_back
    gives 0 resume "$K"
    leave A
    served_are R S A
}

@test "the pause is back after a kill, a stop, a break, a release, and a command that cannot start" {
    paused
    line_up A "$K"
    for end in front guard stop break release; do
        enter $end --during-pause "$K"
        case $end in
        front) kill -KILL "${WAITER[$end]}" ;;
        guard) kill -KILL "$(guard_of_run $end)" ;;
        release) gives 0 release --token "$(variable $end VLOCK_TOKEN)" "$K" && rm hold.$end ;;
        *) gives 0 $end --yes "$K" ;;
        esac
        until_true 30 is_over "${WAITER[$end]}"
        is_back
    done
    gives 127 run --during-pause "$K" -- ./missing
    is_back
    not was_served A
    gives 0 resume "$K"
    leave A
}

@test "a break stops it also during the pause of a failure, and resume names it" {
    gives 1 run --pause-on-failure 1h "$K" -- false
    enter R --during-pause --note rollback "$K"
    gives 75 resume "$K"
    says rollback
    gives 0 break --yes "$K"
    goes 79 R
    is_so "$K" '.pause.cause == "failure"'
}

@test "after the death of its host, the pause is back when its lease ends" {
    paused
    enter R --during-pause -t 2h "$K"
    dies R
    is_back
    is_so "$K" .died
    line_up A "$K"
    enter S --during-pause "$K"
    dies S
    is_back
    gives 0 resume "$K"
    gets_in A
    is_so "$K" .died
    leave A
}

@test "a pause that runs out leaves the lock to the run" {
    gives 0 pause --for 2s "$K"
    enter R --during-pause -t 1h "$K"
    line_up A "$K"
    until_true 30 shows "$K" '.during_pause_until == null'
    is_so "$K" '.ttl_ms > 1800000 and .waiting == 1'
    leave R A
    [ ! -e overlaps ]
    is_free "$K"
}

@test "with --pause-on-failure, the later end wins" {
    paused
    gives 1 run --during-pause --pause-on-failure 10m "$K" -- false
    says 'to end the pause'
    is_back
    gives 1 run --during-pause --pause-on-failure 5h "$K" -- false
    is_so "$K" '.pause.cause == "failure" and .ttl_ms > 3600000'
}

# bats test_tags=asan
@test "its failure outlasts the end of a window, and keeps a hold" {
    gives 0 run --hold-for 1h "$K" -- true
    gives 0 pause --for 3h --match "$K"
    gives 1 run --during-pause --pause-on-failure 2h "$K" -- false
    gives 0 resume --match "$K"
    is_so "$K" '.pause.cause == "failure" and .ttl_ms > 7200000'
    gives 1 run --during-pause --pause-on-failure 365d "$K" -- false
    gives 0 resume "$K"
    is_so "$K" '(.paused | not) and .ttl_ms > 1800000 and .ttl_ms < 3700000'
}

@test "under it, a script locks itself, and the lease can be extended and renewed" {
    paused
    echo 'eval "$("$VLOCK_BIN" script -n "$K") exit 1"
        "$VLOCK_BIN" extend "$K" 2h && "$VLOCK_BIN" reacquire -t 5h "$K" && "$VLOCK_BIN" status --json "$K"' >script
    gives 0 run --during-pause "$K" -- sh script
    jq -e '.ttl_ms > 14400000 and .during_pause_until != null' <<<"$output"
    is_back
}

@test "a lost reply to any of its requests leaves one run, and the pause" {
    [ "$STORE" = valkey ] || skip 'it needs a proxy in front of one server'
    start_proxy
    paused
    gives 0 run --during-pause "$K" -- true # the server learns the scripts
    for scene in 'during= 0' 'result= 0' 'pause= 3'; do
        rule "cut ${scene% *} rst"
        gives "${scene#* }" run -u "$PROXY_URL" --during-pause --pause-on-failure 1m "$K" -c "echo ran; exit ${scene#* }"
        prints ran
        has "$PROXY/log" fired
        is_back
    done
}

@test "a failed run that has missed the reply to its pause keeps its status, although a rollback has begun" {
    [ "$STORE" = valkey ] || skip 'it needs a proxy in front of one server'
    start_proxy
    gives 1 run --pause-on-failure 1h "$K-first" -- false # the server learns the scripts
    rule 'hold pause='
    background "$VLOCK_BIN" run -u "$PROXY_URL" -t 1h --pause-on-failure 1h "$K" -c 'exit 3' 2>said
    failed=$!
    until_true 30 shows "$K" .paused
    enter R --during-pause "$K"
    ends 3 $failed
    not has said 'not paused'
    leave R
}
