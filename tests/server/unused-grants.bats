#!/usr/bin/env bats
# A primary hands a lock to a waiter, and is replaced before a replica has that grant. The queue goes on.
# also on: cluster!
# shellcheck disable=SC2016 # eval expands the variables
# bats file_tags=long

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/crowds
load ../lib/session

TOPOLOGY=$(store_of_this_file)
TOPOLOGY=${TOPOLOGY/local/sentinel}
export BATS_TEST_NAME_PREFIX="$TOPOLOGY: "

# Starts a topology, and acquires $K as $TOKEN. Sets PRIMARY and REPLICA to the ports of the nodes that have $K.
hold_lock() {
    local shards=1
    [ "$TOPOLOGY" != cluster ] || shards=3
    export STORE=$TOPOLOGY
    start_rig "$TOPOLOGY" --replicas 1 --shards $shards --relay
    use_rig
    PRIMARY=$(rig primary "$K")
    REPLICA=$(rig replicas "$K")
    rig on "$PRIMARY" set "{$K}-filler" 1
    until_true 30 eval 'rig on "$PRIMARY" info replication | grep -q "state=online,offset=[1-9]"'
    take -w 10m -t 1h "$K"
}

has_more_waits_than() { (($(calls_on "$PRIMARY" wait) > $1)); }

# Releases $K, and promotes the replica while the first waiter waits for it to acknowledge the hand-off. That loses the
# release too, so it is sent again, as a run would do behind Sentinels.
fail_over_during_hand_off() {
    local waits
    rig synced "$K"
    waits=$(calls_on "$PRIMARY" wait)
    rig lag 600 "$REPLICA"
    gives 0 release --min-replicas 0 --token "$TOKEN" "$K"
    until_true 30 has_more_waits_than "$waits"
    rig promote "$REPLICA"
    rig lag 0 "$REPLICA"
    until_true 60 eval '[ -n "$(rig on "$REPLICA" hget "$(beside "$K" fence)" boot)" ]'
    gives 0 release -w 10m --token "$TOKEN" "$K"
}

@test "queued runs go on, one at a time, after a failover has lost a grant that none of them has used" {
    hold_lock
    for label in A B; do ALONE=1 line_up $label -t 1h "$K"; done
    fail_over_during_hand_off
    until_true 60 test -s served
    rm hold.A hold.B
    served_somehow A B
    [ ! -e overlaps ]
}

@test "so does a session, which then keeps the next waiter out" {
    hold_lock
    session -t 1h
    tell first acquire -w 10m "$K"
    until_true 30 waits_in_line "$K" 1
    fail_over_during_hand_off
    hear first
    [ "$status $word" = '0 acquired' ]
    line_up B -t 1h "$K"
    asks 0 released release "$K"
    gets_in B
    leave B
    hangs_up 0
}
