#!/usr/bin/env bats
# With default settings, a failover or a flush gives no second holder. tools/failovers.py has the faults and the witness.
# also on: cluster! cluster-newest-valkey cluster-newest-redis sentinel-newest-valkey sentinel-newest-redis
# bats file_tags=once,long

load ../lib/helpers
load ../lib/releases

TOPOLOGY=$(store_of_this_file)
TOPOLOGY=${TOPOLOGY/local/sentinel}
export BATS_TEST_NAME_PREFIX="$TOPOLOGY: "

# try_fault FAULT [KIND]: aims runs and scripts at the fault, and checks that no lock had two jobs at once. If
# $OTHER is set, every other client is that program.
try_fault() {
    local namespaces=(unshare -rnpf --kill-child --mount-proc) server=${VLOCK_TEST_SERVER:-valkey}-server
    "${namespaces[@]}" nft add table ip t || skip 'this needs namespaces, and nft'
    if [[ $TOPOLOGY == *-newest-* ]]; then
        server=$TESTS/../build/newest/${TOPOLOGY##*-}/bin/${TOPOLOGY##*-}-server
        [ -x "$server" ] || skip 'there is no such server here'
    fi
    find_python
    output=$("${namespaces[@]}" "$PYTHON" "$TESTS/tools/failovers.py" "$VLOCK_BIN${OTHER:+,$OTHER}" \
        "${2:-${TOPOLOGY%%-*}}" "$1" 4 "$server" 3>&-)
    echo "$output"
    [[ $output == 'runs: 0 of '@(6', scripts: 0 of '|16', ')* ]]
}
stopped_no_job() { [[ $output == *'stopped: 0' ]]; }

@test "kill -9 of the primary gives no second holder, and stops no job" {
    try_fault kill
    stopped_no_job
}

@test "a planned failover gives no second holder, and stops no job" {
    try_fault planned
    stopped_no_job
}

@test "a planned failover among queued runs gives no second holder, and stops no job" {
    try_fault queued
    stopped_no_job
}

@test "a flush among queued runs gives no second holder, and stops no job" {
    try_fault flush
    stopped_no_job
}

@test "with the last release as every other client, no fault gives a second holder" {
    use_release "$LAST"
    for fault in kill planned queued cut flush; do
        OTHER=$OLD try_fault $fault
        [[ $output == *'stopped: 0 + 0' ]]
    done
    OTHER=$OLD try_fault partition
}

@test "a primary that dies after its replicas were cut off gives no second holder, and stops no job" {
    try_fault cut
    stopped_no_job
}

@test "runs reclaim their locks at a promoted replica that never had them, before the waiting clients get them" {
    try_fault reset
    stopped_no_job
}

@test "in a partition, the jobs at the old primary are stopped before those at the new one start" {
    try_fault partition
}

@test "a primary that dies while its replicas lag by 1.5 s gives no second holder, and stops no job" {
    try_fault lag
    stopped_no_job
}

@test "a partition gives no second holder if the URL lists only the Sentinel beside the old primary" {
    [[ $TOPOLOGY == sentinel* ]] || skip 'there are no Sentinels'
    try_fault partition listed
}

@test "a failover behind one address gives no second holder, and stops no job" {
    [[ $TOPOLOGY == sentinel* ]] || skip 'the suite of the Sentinels has these servers'
    for fault in cut lag; do
        try_fault $fault plain
        stopped_no_job
    done
}

# bats test_tags=all
@test "a client that waits out the 35 s at a primary that is cut off gets no lock" {
    try_fault split
}
