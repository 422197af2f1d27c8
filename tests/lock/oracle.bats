#!/usr/bin/env bats
# Random steps through store.h on the real stores, each compared with an oracle (tools/oracle.py).
# A failure prints its requests. ORACLE_SEED chooses other steps.
# bats file_tags=cpu

load ../lib/helpers

export BATS_TEST_TIMEOUT=3600 # all rounds take minutes of a processor, which the other suites share

setup_file() { start_server valkey; }

# on_both_stores STEPS [jobs|pauses]: both agree with the oracle, and so have taken the same steps.
on_both_stores() {
    local asker=${VLOCK_BIN%/*}/tests/unit/asker seed=${ORACLE_SEED:-1}
    export VLOCK_TEST_SOCKET=$SOCK
    mkdir -m 0700 locks
    python "$TESTS/tools/oracle.py" "$asker" "local:$PWD/locks" "$seed" "$@" >local.json 3>&-
    python "$TESTS/tools/oracle.py" "$asker" "unix://$SOCK" "$seed" "$@" >server.json 3>&-
    cat local.json
    cmp local.json server.json
}

# happened WHAT...: the steps have had each of these several times.
happened() { jq -e '[.[$ARGS.positional[]] >= 5] | all' local.json --args "$@"; }

# bats test_tags=quick
@test "random steps with mixed limits: none is broken, no waiter overtaken or left waiting" {
    on_both_stores "$(rounds 4000 50000)"
    happened shares 'plain grants' 'lost replies' withdraw death expiry foreign break \
        'steps with a group and a queue'
}

@test "random steps with results, skips, --once, --latest, --serial, --preempt, stops and forget" {
    on_both_stores "$(rounds 4000 30000)" jobs
    happened shares 'already done' superseded outranked preempted stop 'end stop' 'lost replies' \
        'stops of shares' 'stops of what is only kept' died forget 'equal serials' unused \
        unseen 'old failures'
}

@test "random steps with pauses, runs during them, resumes, and --pause-unless-done" {
    on_both_stores "$(rounds 3000 30000)" pauses
    happened pause during resume 'pause after stop' 'releases into a pause' 'died during a pause' \
        'pauses that end too soon' 'resumes beside a run' 'lost replies' 'armed releases' \
        'armed leases that end' 'armed stops' 'two pauses beneath a run'
}

@test "random commands that pause and resume several locks, by name and with --match" {
    for url in "local:$PWD/locks" "unix://$SOCK"; do
        VLOCK_URL=$url python "$TESTS/tools/oracle_pauses.py" "$VLOCK_BIN" "${ORACLE_SEED:-1}" "$(rounds 120 2000)" \
            >local.json 3>&-
        happened paused replaced spared refused resumed during released
    done
}
