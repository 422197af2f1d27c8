#!/usr/bin/env bats
# Random steps through store.h on the real stores, each compared with an oracle (tools/oracle.py).
# A failure prints its requests. ORACLE_SEED chooses other steps.
# bats file_tags=cpu

load ../lib/helpers

export BATS_TEST_TIMEOUT=3600 # the full run needs minutes of CPU, shared with other suites

setup_file() { start_server valkey; }

# check_both_stores_against_oracle STEPS [jobs|pauses]: runs STEPS random operations on the local store and on a
# server. Both must match the oracle and each other.
check_both_stores_against_oracle() {
    local asker=${VLOCK_BIN%/*}/tests/unit/asker seed=${ORACLE_SEED:-1}
    export VLOCK_TEST_SOCKET=$SOCK
    mkdir -m 0700 locks
    python "$TESTS/tools/oracle.py" "$asker" "local:$PWD/locks" "$seed" "$@" >local.json 3>&-
    python "$TESTS/tools/oracle.py" "$asker" "unix://$SOCK" "$seed" "$@" >server.json 3>&-
    cat local.json
    cmp local.json server.json
}

# cases_were_covered CASE...: each CASE occurred at least five times in the random run.
cases_were_covered() { jq -e '[.[$ARGS.positional[]] >= 5] | all' local.json --args "$@"; }

# bats test_tags=quick
@test "random operations with mixed slot limits never exceed a limit, overtake a waiter or leave one waiting" {
    check_both_stores_against_oracle "$(rounds 4000 50000)"
    cases_were_covered shares 'plain grants' 'lost replies' withdraw death expiry foreign break \
        'steps with a group and a queue'
}

@test "random operations with results, --once, --latest, --serial, --preempt, stop and forget match the oracle" {
    check_both_stores_against_oracle "$(rounds 4000 30000)" jobs
    cases_were_covered shares 'already done' superseded outranked preempted stop 'end stop' 'lost replies' \
        'stops of shares' 'stops of what is only kept' died forget 'equal serials' unused \
        unseen 'old failures' 'end of step' 'promote: done' 'remove: done' 'clear: done' \
        'first tries' 'further tries' 'no try left' 'not started' 'preempted after a timeout' 'preempted and dead'
}

@test "random operations with pause, --during-pause, resume and --pause-unless-done match the oracle" {
    check_both_stores_against_oracle "$(rounds 3000 30000)" pauses
    cases_were_covered pause during resume 'pause after stop' 'releases into a pause' 'died during a pause' \
        'pauses that end too soon' 'resumes beside a run' 'lost replies' 'armed releases' \
        'armed leases that end' 'armed stops' 'two pauses beneath a run' 'promotions behind a pause'
}

@test "random pause and resume commands on several locks, by name and with --match, match the oracle" {
    for url in "local:$PWD/locks" "unix://$SOCK"; do
        VLOCK_URL=$url python "$TESTS/tools/oracle_pauses.py" "$VLOCK_BIN" "${ORACLE_SEED:-1}" "$(rounds 120 2000)" \
            >local.json 3>&-
        cases_were_covered paused replaced spared refused resumed during released
    done
}
