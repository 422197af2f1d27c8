#!/usr/bin/env bats
# Stress test: many runs with --any and different lists, mixed with ordinary runs, kills and pauses
# (tools/pickers.py).
# also on: valkey cluster quorum

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# stress_any PROGRAM ROUNDS [OPTION...]: runs the stress test with PROGRAM as vlock.
stress_any() { python "$TESTS/tools/pickers.py" "$1" "$K" "${@:2}" 3>&-; }

# write_faulty_vlock LINE: writes ./faulty, a wrapper of vlock that first runs the shell code LINE on each argument
# ($word).
write_faulty_vlock() {
    [ "$STORE" = local ] || skip 'the judge is the same on each store'
    printf '%s\n' '#!/bin/sh' "for word; do shift; $1; set -- \"\$@\" \"\$word\"; done" \
        "exec '$VLOCK_BIN' \"\$@\"" >faulty
    chmod +x faulty
}

@test "under many --any runs, no lock has two holders, and none is idle while a run waits for it" {
    stress_any "$VLOCK_BIN" "$(rounds 30 400)"
}

# Each faulty run gets its own prefix. With a common prefix, the test could fail on a stuck pause before it sees an
# overlap.
@test "the stress test detects a faulty vlock whose runs overlap" {
    write_faulty_vlock '[ "$word" != --any ] || export VLOCK_PREFIX=other$$:'
    run stress_any ./faulty 10000
    echo "$output"
    [[ $status == 1 && $output == *'overlap in'* ]]
}

@test "the stress test detects a faulty vlock that waits for only the first lock of its list" {
    write_faulty_vlock 'word=${word%%,*}'
    run stress_any ./faulty 10000 --patience 2
    [[ $status == 1 && $output =~ 'is idle while'|'does not end'|'waits for a pause' ]]
}

# bats test_tags=all
@test "the --any stress test also passes with network latency and jitter" {
    [ "$STORE" != local ] || skip 'a directory has no distance'
    stress_any "$VLOCK_BIN" 30 --far "${STORE/valkey/server}"
}
