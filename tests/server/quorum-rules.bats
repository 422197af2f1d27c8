#!/usr/bin/env bats
# Validates the quorum simulation (unit/store/quorum): its model members behave like real ones, and it fails if a
# protocol rule is removed.
# also on: redis old-redis newest-valkey newest-redis dragonfly
# bats file_tags=quick

load ../lib/helpers

BATS_TEST_NAME_PREFIX="${VLOCK_TEST_STORE:-valkey}: "
export BATS_TEST_NAME_PREFIX

# The second test compiles and runs the simulation some fifty times, so only the limit of the whole
# run bounds it.
# shellcheck disable=SC2034 # bats reads it
BATS_TEST_TIMEOUT=14400

setup_file() { start_store "${VLOCK_TEST_STORE:-valkey}"; }

@test "the simulated member gives the same replies as the real Lua scripts" {
    run "${VLOCK_BIN%/*}/tests/unit/members" "$STORE_URL" 1 "$(rounds 2400 24000)"
    echo "$output"
    [ "$status" -eq 0 ]
    [[ $output != *' 0 '* ]]
}

# bats test_tags=search,once,same,long,cpu
@test "the simulation fails when any one protocol rule is removed" {
    [ "${VLOCK_TEST_STORE:-valkey}" = valkey ] || skip 'the store has no part in it'
    python "$TESTS/tools/without_rules.py" "$PWD" 3>&-
}
