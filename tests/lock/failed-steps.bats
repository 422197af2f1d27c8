#!/usr/bin/env bats
# A command that fails under the lock of an acquire shows in history, status and list --runs, and changes nothing else.
# also on: valkey cluster sentinel quorum old-redis dragonfly

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

skip_on_quorum() { ! on_quorum || skip "a quorum has no $1"; }

# begin FILE [OPTION...]: acquires $K with this token file, which is also the note.
begin() { gives 0 acquire -t 1h --note "$1" --token-file "$1" "${@:2}" "$K"; }

# step FILE STATUS [OPTION...]: runs a step that exits with STATUS, and prints nothing.
step() {
    gives "$2" run --token-file "$1" "${@:3}" "$K" -c "exit $2"
    [ -z "$output$stderr" ]
}

finish() { gives 0 release --token-file "$1" "$K"; }

# steps_are NOTE:STEP_STATUS...: these are the holders in the history, the newest first.
steps_are() {
    gives 0 history --json "$K"
    [ "$(jq -r '[.events[] | select(.event | IN("acquire", "died", "run")) | "\(.note):\(.step_status)"] | join(" ")' \
        <<<"$output")" = "$*" ]
}

# all_say TEXT: history, status and list --runs have TEXT.
all_say() {
    local words
    for words in history status 'list --runs'; do
        # shellcheck disable=SC2086 # words
        gives 0 $words "$K"
        [[ $output == *" $1"* ]]
    done
}

# bats test_tags=asan
@test "the last failed step shows after the release, even if a rollback has succeeded" {
    gives 0 run --note earlier "$K" -- true
    begin deploy
    step deploy 1
    step deploy 2
    step deploy 0
    gives 0 status "$K"
    [[ $output == *"failed step   $HOSTNAME, "*'ago), step exit 2 (deploy)'* ]]
    finish deploy
    [ -z "$stderr" ]
    all_say 'released, step exit 2'
    [[ ${lines[1]} == *" $HOSTNAME "*' deploy' ]]
    steps_are deploy:2 earlier:null
    jq -e '.events[0] | [.event, .outcome, .status] == ["acquire", null, null]' <<<"$output"
    is_so "$K" '.step_status == 2 and (.held or .paused or .died | not) and .last_run.status == 0'
    gives 0 history --failed --since 1h --json --match "$K"
    jq -e '[.events[].step_status] == [2]' <<<"$output"
    gives 0 forget --yes "$K"
    steps_are
    is_so "$K" '.step_status == null'
}

@test "status shows a failed step until the next holder has ended, and history keeps it as a failure" {
    begin bad
    step bad 2
    finish bad
    begin good
    step good 0
    all_say 'released, step exit 2'
    finish good
    is_so "$K" '.step_status == null'
    gives 0 list --runs "$K"
    hides step
    on_quorum && return
    steps_are good:null bad:2
    for _ in {1..20}; do "$VLOCK_BIN" run "$K" -- true; done
    gives 0 history --failed "$K"
    [[ ${#lines[@]} == 2 && ${lines[1]} == *'released, step exit 2'* ]]
}

@test "a step counts if its command cannot start, or runs out of time" {
    begin token
    gives 127 run --token-file token "$K" -- ./missing
    is_so "$K" '.step_status == 127'
    gives 124 run --token-file token --max-runtime 10ms "$K" -- sleep 600
    is_so "$K" '.step_status == 124'
}

@test "a step counts if a release has stopped it" {
    begin token
    enter A --token-file token "$K"
    finish token
    goes 79 A
    steps_are token:79
}

@test "a failed step shows if the holder then dies, is broken, or pauses the lock" {
    begin dead
    step dead 3
    gives 0 extend --replace --token-file dead "$K" 1ms
    until_true 30 shows "$K" .died
    steps_are dead:3
    gives 0 list --runs "$K"
    [[ $output == *' died, step exit 3 '* ]]
    begin broken
    step broken 4
    gives 0 break --yes "$K"
    gives 0 history "$K"
    [[ $output == *', step exit 4 '* ]]
    gives 0 list --runs "$K"
    [[ $output == *' taken away, step exit 4 '* ]]
    on_quorum && return
    begin paused
    step paused 5
    gives 0 release --pause 1h --token-file paused "$K"
    steps_are paused:5 broken:4 dead:3
    is_so "$K" '.step_status == 5'
}

@test "a failed step shows under a keeper, and under a lock that never expires" {
    begin kept --keep-alive $$
    step kept 6
    finish kept
    steps_are kept:6
    on_quorum && return
    begin endless -t none
    step endless 7
    is_so "$K" '.held and .ttl_ms == null'
    finish endless
    steps_are endless:7 kept:6
}

@test "with --pause-unless-done, a step that succeeds still prevents the pause, and the failed one shows" {
    skip_on_quorum --pause-unless-done
    begin token --pause-unless-done 1h
    step token 2
    step token 0
    finish token
    is_so "$K" '.held | not'
    all_say 'released, step exit 2'
}

# bats test_tags=asan
@test "each share has its own failed step" {
    skip_on_quorum shares
    for name in a b c d; do begin $name --shared; done
    step a 1 --shared
    step b 2 --shared
    step d 4 --shared
    step a 3 --shared
    step c 0 --shared
    gives 0 extend --replace --token-file d "$K" 1ms
    until_true 30 shows "$K" '.holding == 3'
    for name in a b c; do finish $name; done
    steps_are c:null b:2 a:3 d:4
}

@test "a run's own result counts, not that of a command under it" {
    # shellcheck disable=SC2016 # the inner shell expands it
    gives 0 run --note inner "$K" -c '"$VLOCK_BIN" run --reenter "$K" -- false; true'
    steps_are inner:null
    enter A --note outer "$K"
    VLOCK_TOKEN=$(variable A VLOCK_TOKEN) gives 1 run --owned "$K" -- false
    leave A
    is_so "$K" '.step_status == null'
    gives 0 history --failed "$K"
    [ -z "$output" ]
}

# bats test_tags=same,server
@test "a step that succeeds sends no further request, and one that fails sends one" {
    [ "$STORE" = valkey ] || skip 'it counts on one server'
    begin token
    step token 1 # loads the scripts
    for status_and_requests in '0 3' '1 4'; do
        cli config resetstat
        step token "${status_and_requests% *}"
        [ "$(questions)" = "${status_and_requests#* }" ]
    done
}

# bats test_tags=same,server
@test "a damaged record of a failed step fails no command, and stays text" {
    [ "$STORE" = valkey ] || skip 'it writes to one server'
    for text in nonsense '1 x 1:999' '1 - 99999999999999999999:1' $'1 1:2:\e[2J:%1B 5:5' '99 - 5:5'; do
        begin token
        cli hset "$(beside "$K" fence)" steps1 "$text" grants 1
        for words in status 'list --runs' history; do
            # shellcheck disable=SC2086 # words
            gives 0 $words "$K"
            hides $'\e'
        done
        step token 1
        is_so "$K" '.step_status == 1'
        finish token
    done
}
