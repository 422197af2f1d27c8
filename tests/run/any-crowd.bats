#!/usr/bin/env bats
# A crowd with --any and mixed lists, beside plain runs, kills and pauses (tools/pickers.py).
# also on: valkey cluster quorum

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# crowd PROGRAM ROUNDS [OPTION...]
crowd() { python "$TESTS/tools/pickers.py" "$1" "$K" "${@:2}" 3>&-; }

# faulty LINE: makes ./faulty, a vlock that first does LINE with each word of its arguments.
faulty() {
    [ "$STORE" = local ] || skip 'the judge is the same on each store'
    printf '%s\n' '#!/bin/sh' "for word; do shift; $1; set -- \"\$@\" \"\$word\"; done" \
        "exec '$VLOCK_BIN' \"\$@\"" >faulty
    chmod +x faulty
}

@test "no lock has two users, and none is idle while a run waits for it" {
    crowd "$VLOCK_BIN" "$(rounds 30 400)"
}

# Each has a prefix of its own. Under a common one, a pause that no resume reaches could be found first.
@test "the judge finds runs that ignore the others" {
    faulty '[ "$word" != --any ] || export VLOCK_PREFIX=other$$:'
    run crowd ./faulty 10000
    echo "$output"
    [[ $status == 1 && $output == *'overlap in'* ]]
}

@test "the judge finds runs that wait for only one lock of their list" {
    faulty 'word=${word%%,*}'
    run crowd ./faulty 10000 --patience 2
    [[ $status == 1 && $output =~ 'is idle while'|'does not end'|'waits for a pause' ]]
}

# bats test_tags=all
@test "the same holds with distance and jitter" {
    [ "$STORE" != local ] || skip 'a directory has no distance'
    crowd "$VLOCK_BIN" 30 --far "${STORE/valkey/server}"
}
