#!/usr/bin/env bats
# vlock history: which events a lock keeps, and how they are shown. oracle.bats has random orders.
# also on: valkey cluster sentinel old-redis dragonfly

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/releases

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# history_json_has FILTER: the jq FILTER is true of `vlock history --json $K`.
history_json_has() {
    gives 0 history --json "$K"
    jq -e --arg user "$(id -un)" --arg host "$HOSTNAME" "$1" <<<"$output"
}

# events_are EVENT:NOTE...: the history of $K is exactly these events, newest first, and every grant has an event.
events_are() {
    history_json_has '[.unseen, .events[].unseen] | add == 0'
    [ "$(jq -r '[.events[] | "\(.event):\(.note)"] | join(" ")' <<<"$output")" = "$*" ]
}

# bats test_tags=asan
@test "history shows the host, user, note, fence and result of each run and acquire, but no token" {
    gives 3 run --note one "$K" -c 'printenv VLOCK_FENCE; exit 3'
    fence=$output
    take --note two -t 1h "$K"
    gives 75 run -n "$K" -- true
    gives 0 release --token "$TOKEN" "$K"
    gives 0 run --note three --once 1h "$K" -- true
    gives 0 run --once 1h "$K" -- true
    events_are run:three acquire:two run:one
    history_json_has "all(.events[]; .user == \$user and .host == \$host and .duration_ms >= 0 and .started) and
        (.events[2] | .fence == $fence and .status == 3)"
    hides "${TOKEN:4:8}"
    gives 0 history "$K"
    [[ ${lines[3]} == *" run "*" $HOSTNAME "*" exit 3 "*"$fence  one" ]]
    [ -z "$stderr" ]
}

@test "history shows who deployed, stopped, rolled back and resumed during an incident" {
    enter A --note deploy --pause-on-failure 1h "$K"
    gives 0 stop --yes --note bad "$K"
    goes 79 A
    gives 0 run --during-pause --note rollback "$K" -- true
    gives 0 resume --note mended "$K"
    gives 0 pause --for 1h --note window "$K"
    gives 0 break --yes --note early "$K"
    enter B --note again --shared "$K"
    gives 0 break --yes --note hung "$K"
    goes 79 B
    events_are break:hung run:again break:early pause:window resume:mended run:rollback 'pause:lost, exit 79 of deploy' \
        stop:bad run:deploy
    # shellcheck disable=SC2016 # variables of jq
    history_json_has 'all(.events[]; .user == $user and .host == $host)'
}

@test "release --pause records a failed acquire and a pause in the history" {
    take --note build -t 1h "$K"
    gives 0 release --pause 1h --token "$TOKEN" "$K"
    gives 0 history "$K"
    [[ ${lines[2]} == *' acquire '*' failed '* ]]
    gives 0 pause --for 2h --note longer "$K"
    events_are pause:longer pause:build acquire:build
}

@test "a lock that its keeper has released reads 'released at exit', which is no failure" {
    for ending in released exited signalled shared failed; do
        background sleep 1000
        owner=$!
        form=()
        [ $ending != shared ] || form=(--shared)
        gives 0 acquire "${form[@]}" --keep-alive=$owner --note $ending --token-file token "$K"
        case $ending in
        released) gives 0 release --token-file token "$K" ;;
        signalled) kill -INT "$(keepers_of $owner)" && await_keepers ;;
        failed) gives 2 run --token-file token "$K" -c 'exit 2' ;;
        esac
        kill $owner
        await_keepers
    done
    events_are acquire:{failed,shared,signalled,exited,released}
    history_json_has '[.events[].released_at_exit] == [true, true, true, true, false] and all(.events[]; .outcome == null)'
    gives 0 history "$K"
    [[ ${lines[1]} == *' released, step exit 2 '* && ${lines[5]} != *' at exit '* ]]
    for row in 2 3 4; do [[ ${lines[row]} == *' released at exit '* ]]; done
    gives 0 history --failed --json "$K"
    jq -e '[.events[].note] == ["failed"]' <<<"$output"
}

@test "history has one 'died' event for a dead holder, before and after the next grant" {
    for form in --slots=1 --shared; do
        take $form --note gone -t 1h "$K"
        gives 0 extend --replace --token "$TOKEN" "$K" 1ms
        until_true 30 shows "$K" .died
        events_are died:gone
        gives 0 run --note next "$K" -- true
        events_are run:next died:gone
        gives 0 forget --yes "$K"
        events_are
    done
}

# acquire_shares NOTE...: acquires one share of $K for each NOTE, with the token file ./NOTE.
acquire_shares() { for note; do gives 0 acquire --shared --note "$note" -t 1h --token-file "$note" "$K"; done; }

# expire_shares NOTE...: makes these shares expire at about the same time, and waits until $K is free.
expire_shares() {
    for note; do gives 0 extend --replace --token-file "$note" "$K" 2s; done
    until_true 30 gives 1 locked "$K"
    [ "$STORE" != valkey ] || until_true 30 has_no_key
}
has_no_key() { [ "$(cli exists "$K")" = 0 ]; }

# bats test_tags=asan
@test "when all shares of a lock expire together, each holder gets its own 'died' event" {
    local long
    long=$(printf 'c%.0s' {1..60})
    acquire_shares a b "$long" d
    gives 0 release --token-file b "$K"
    expire_shares a "$long" d
    events_are died:{d,"$long",a} acquire:b
    history_json_has 'all(.events[]; .fence)'
    gives 0 run --note next "$K" -- true
    events_are run:next died:{d,"$long",a} acquire:b
}

@test "of more than 20 dead sharers, the last 20 are shown" {
    acquire_shares {1..23}
    expire_shares {1..23}
    history_json_has '[.events[] | select(.event == "died").note | tonumber] | unique | length == 20'
    gives 0 run "$K" -- true
    history_json_has '[.events[].event] == ["run"] + [range(19) | "died"]'
}

# bats test_tags=same,server
@test "the death of a shared holder is recorded even if over 20 --hold-for shares have later leases" {
    [ "$STORE" = valkey ] || skip "a directory keeps the table of a group"
    gives 0 run --shared --hold-for 30m "$K" -- true
    acquire_shares a b
    for _ in {1..21}; do gives 0 run --shared --hold-for 2h "$K" -- true; done
    cli pexpire "$K" 1
    until_true 30 has_no_key
    history_json_has '[.events[:3][] | .event] == ["died", "died", "run"]'
    gives 0 run "$K" -- true
    history_json_has '[.events[] | select(.event == "died").note] == ["b", "a"] and ([.events[].unseen] | add == 0)'
}

@test "the last failure outlasts 20 successes, and status points to it" {
    gives 1 run --note first "$K" -- false
    gives 0 status "$K"
    hides 'vlock history'
    gives 1 run --note second "$K" -- false
    for n in {1..43}; do "$VLOCK_BIN" run --note "$n" "$K" -- true; done
    events_are run:{43..24} run:second run:first
    history_json_has '.dropped == 23'
    gives 0 status "$K"
    [[ $output == *"failed "*"see 'vlock history $K'"* ]]
    gives 1 run --note third "$K" -- false
    events_are run:third run:{43..25} run:second run:first
}

# bats test_tags=asan
@test "the last ten failures outlast any number of successes, and the table marks the gaps between them" {
    for n in {1..12}; do
        gives "$n" run --note "bad$n" "$K" -c "exit $n"
        ((n % 3)) || "$VLOCK_BIN" run --note good "$K" -- true
    done
    for n in {1..24}; do "$VLOCK_BIN" run --note "$n" "$K" -- true; done
    events_are run:{24..5} run:bad{12..3}
    history_json_has '.dropped == 5 and [.events[19:][].dropped] == [5, 0, 0, 1, 0, 0, 1, 0, 0, 1, 0]'
    gives 0 history "$K"
    [ "${lines[21]}" = '  (5 more, which the store has dropped, since the last failure)' ]
    [ "${lines[25]}" = '  (1 more, which the store has dropped)' ]
    gives 0 history --failed "$K"
    ((${#lines[@]} == 12))
    [[ ${lines[1]} == *' exit 12 '* && ${lines[10]} == *' exit 3 '* ]]
    [ "${lines[11]}" = '  (the store keeps no older failures of this lock)' ]
    gives 0 history --since 1h "$K"
    [ "${lines[-1]}" = '  (the store keeps no older events of this lock)' ]
    gives 1 run --note newest "$K" -- false
    events_are run:newest run:{24..6} run:bad{12..4}
    gives 0 forget --yes "$K"
    for n in {1..21}; do "$VLOCK_BIN" run --note "$n" "$K" -- true; done
    events_are run:{21..2}
}

# bats test_tags=same,server
@test "ten failures are kept even if each event has the longest note" {
    note=$(printf '漢%.0s' {1..42})
    for _ in {1..10}; do gives 1 run --note "$note" "$K" -- false; done
    for _ in {1..21}; do "$VLOCK_BIN" run --note "$note" "$K" -- true; done
    history_json_has "[.events[].status] == [range(30) | if . < 20 then 0 else 1 end] and all(.events[]; .note == \"$note\")"
}

@test "runs that --preempt has replaced read 'superseded', and push no failure out of the history" {
    enter stopped --preempt --note stopped "$K"
    gives 0 stop --yes "$K"
    goes 79 stopped
    for n in {1..10}; do enter "$n" --preempt "$K"; done
    gives 0 run --preempt "$K" -- true
    goes 79 {1..10}
    history_json_has ".events[2] | [.event, .user, .outcome, .status, .superseded] == [\"run\", \$user, \"lost\", null, true]"
    gives 0 history "$K"
    [[ ${lines[3]} == *' superseded '* ]]
    for _ in {1..20}; do "$VLOCK_BIN" run "$K" -- true; done
    gives 0 history --failed --json "$K"
    jq -e '[.events[] | .note, .outcome, .superseded] == ["stopped", "lost", false]' <<<"$output"
}

# failures_are JSON: the failures of $K are these [event, note, outcome, status], for its name and in a search.
failures_are() {
    local name
    for name in "$K" "--match=$K"; do
        gives 0 history --failed --json "$name"
        [ -z "$stderr" ] || says 'held or paused now'
        jq -e --argjson all "$1" '[.events[] | [.event, .note, .outcome, .status]] == $all and
            all(.events[]; .superseded | not)' <<<"$output"
    done
}

# preempt_after_timeout: the run `old` has exceeded --max-runtime, and still cleans up when `new` stops it.
preempt_after_timeout() {
    enter old --preempt --note old -t 1h --max-runtime 1ms --signal WINCH --kill-after 10m "$K"
    until_true 30 grep -q max-runtime err.old
    line_up new --preempt "$K"
    rm hold.old
    goes 79 old
    leave new
}

# preempt_dead_run: the host of the run `old` crashes, and `new` stops that run before its lock expires.
preempt_dead_run() {
    local ttl=10m
    on_server || ttl=2s # a local lease does not end while its holder lives
    enter old --preempt --note old -t $ttl "$K"
    stop_them old
    line_up new --preempt "$K"
}

expire_dead_run() {
    simulate_host_crash "${WAITER[old]}"
    rm hold.old
    ! on_server || cli pexpire "$K" 1
}

@test "a run that --preempt stops after its --max-runtime is a failure" {
    preempt_after_timeout
    failures_are '[["run", "old", "stopped", 124]]'
    for _ in {1..20}; do "$VLOCK_BIN" run "$K" -- true; done
    failures_are '[["run", "old", "stopped", 124]]'
}

@test "a run that --preempt stops has died if its lock then expires" {
    preempt_dead_run
    failures_are '[]'
    expire_dead_run
    gets_in new
    failures_are '[["died", "old", null, null]]'
    leave new
    history_json_has "[.events[].event] == [\"run\", \"stop\", \"died\"] and .events[2].user == \$user"
    for _ in {1..20}; do "$VLOCK_BIN" run "$K" -- true; done
    failures_are '[["died", "old", null, null]]'
}

# bats test_tags=same,server
@test "the metrics have that death, even if the last release has taken the lock since" {
    use_release "$LAST"
    preempt_dead_run
    kill "${WAITER[new]}"
    goes 143 new
    expire_dead_run
    old gives 0 run -w 10m "$K" -- true
    gives 0 list --runs --openmetrics "$K"
    grep -q '^vlock_last_failure_timestamp_seconds{' <<<"$output"
}

@test "that death shows, and uses a try, even if the newer run has given up" {
    preempt_dead_run
    kill "${WAITER[new]}"
    goes 143 new
    expire_dead_run
    until_true 30 is_free "$K"
    failures_are '[["died", "old", null, null]]'
    gives 0 list --runs --openmetrics "$K"
    [[ $output == *'vlock_last_failure_timestamp_seconds{'* ]]
    gives 75 run --tries 1 --once 1d "$K" -- true
    for _ in {1..21}; do "$VLOCK_BIN" run "$K" -- true; done
    failures_are '[["died", "old", null, null]]'
}

@test "a superseded run that releases its lock is no failure, even if the newer run has given up" {
    STUBBORN=1 enter old --preempt -t 1h --kill-after 10m "$K"
    line_up new --preempt "$K"
    kill "${WAITER[new]}"
    goes 143 new
    rm hold.old
    goes 79 old
    failures_are '[]'
    gives 0 run --preempt "$K" -- true
    failures_are '[]'
}

@test "the last release and this one read each other's history without a warning" {
    use_release "$LAST"
    preempt_after_timeout
    rm served
    preempt_dead_run
    expire_dead_run
    gets_in new
    leave new
    rm served
    PROGRAM=$OLD STUBBORN=1 enter old --preempt -t 1h --kill-after 10m "$K"
    line_up new --preempt "$K"
    kill "${WAITER[new]}"
    goes 143 new
    rm hold.old
    goes 79 old
    gives 127 run --tries 3 --once 1d "$K" -- ./missing
    for _ in {1..10}; do for program in "$OLD" "$VLOCK_BIN"; do "$program" run --preempt "$K" -- true; done; done
    for program in "$OLD" "$VLOCK_BIN"; do
        VLOCK_BIN=$program failures_are "[[\"run\", \"$(id -un): missing\", \"not-started\", 127],
            [\"died\", \"old\", null, null], [\"run\", \"old\", \"stopped\", 124]]"
        for view in history status 'list --runs' 'list --openmetrics'; do
            # shellcheck disable=SC2086 # a command and its option
            VLOCK_BIN=$program gives 0 $view "$K"
            [ -z "$stderr" ]
        done
    done
}

@test "a search of all locks finds no failure while the last result is that of a superseded run" {
    for label in old new; do enter $label --preempt "$K"; done
    goes 79 old
    gives 0 history --failed --match "$K"
    prints ''
    gives 0 list --runs --openmetrics "$K"
    hides 'vlock_last_failure_timestamp_seconds{'
    leave new
}

@test "the death of a holder is kept as the last failure after more than 20 successes" {
    for form in --slots=1 --shared; do
        take $form --note gone -t 1h "$K"
        gives 0 extend --replace --token "$TOKEN" "$K" 1ms
        until_true 30 shows "$K" .died
        for n in {1..21}; do "$VLOCK_BIN" run --note "$n" "$K" -- true; done
        events_are run:{21..2} died:gone
        gives 0 forget --yes "$K"
    done
}

@test "forget removes a history that has no run" {
    take -t 1h "$K"
    gives 0 release --token "$TOKEN" "$K"
    gives 0 forget --yes "$K"
    events_are
}

@test "waiters that --once skips after the hand-off add no event" {
    enter A --once 1h --note job "$K"
    line_up B --once 1h "$K"
    line_up C --once 1h "$K"
    leave A B C
    events_are run:job
}

@test "acquisitions by a session appear in the history only as a count" {
    gives 0 run --note before "$K" -- true
    for _ in 1 2; do gives 0 session <<<"1 acquire -n $K"$'\n'"2 release $K"; done
    history_json_has '.unseen == 2 and (.events | length) == 1'
    gives 0 run "$K" -- true
    history_json_has '[.unseen, .events[].unseen] == [0, 2, 0]'
    gives 0 history "$K"
    [[ ${lines[2]} == *'2 grants without an event'* ]]
}

# bats test_tags=asan,same
@test "history escapes control characters in a note, and its table fits terminals of 40 to 120 columns" {
    # --note would replace the escape with a space, but a token of another client can have it.
    take -t 1h --token vl1:0123456789abcdeffedcba9876543210:1700000000000:7:host:%1B%5B2J "$K"
    gives 0 release --token "$TOKEN" "$K"
    gives 1 run --note "漢字 $(printf 'long %.0s' {1..20})" "$K" -- false
    history_json_has '.events[1].note == "\u001b[2J"'
    gives 0 history "$K"
    hides $'\e'
    [[ ${lines[2]} == *'\x1b[2J' ]]
    for columns in 40 60 80 120; do
        NO_COLOR=1 python3 "$TESTS/tools/screen.py" $columns "$VLOCK_BIN" history "$K" >screen
        (($(wc -L <screen) <= columns && $(wc -l <screen) == 3))
        has screen 'exit 1'
    done
}

@test "a damaged history does not fail a run, and the next event is recorded again" {
    [ "$STORE" = valkey ] || skip 'it writes to one server'
    gives 0 run "$K" -- true
    for state in nonsense '3 9 0' '99999999999999999999 1 1' '5 1 99999999'; do
        cli hset "$(beside "$K" fence)" events "$state" B1 'run x' C1 $'\e \e'
        gives 0 history "$K"
        gives 0 run --note "$state" "$K" -- true
        [ -z "$stderr" ]
        history_json_has ".events[0].note == \"$state\""
    done
}
