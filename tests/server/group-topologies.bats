#!/usr/bin/env bats
# A shared lock (a group) during a slot migration, during a failover, and with --min-replicas.
# bats file_tags=all

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/session

use_topology() {
    export STORE=$1
    start_rig "$@"
    use_rig
}

acquire_share() { gives_in_time 0 -q acquire -n -t 10m --token "$1" "${@:2}" "$K"; }
move_keys() {
    local what
    for what; do
        if [ "$what" = lock ]; then rig move-key "$K"; else rig move-key "$(beside "$K" "$what")"; fi
    done
}

@test "while its slot moves, a share is extended, shown and released on the node that has its keys" {
    use_topology cluster --replicas 0
    for token in A B C; do acquire_share $token --slots 3; done
    line_up W "$K"
    rig begin-move "$K"
    gives 0 extend --token A "$K" 1m
    gives 0 release --token A "$K"
    move_keys lock shares
    gives 69 release --token B "$K"
    move_keys fence sharers
    is_so "$K" '.holding == 2'
    gives 0 extend --token B "$K" 1m
    gives 0 release --token B "$K"
    gives 0 release --token C "$K"
    rig end-move "$K"
    gets_in W
    leave W
}

@test "during a slot migration, a shared run renews its lease and notices a break" {
    use_topology cluster --replicas 0
    enter A -vv -t 1h --shared "$K"
    enter B -t 1h --shared "$K"
    rig begin-move "$K"
    move_keys sharers shares fence lock
    until_true 30 has err.A 'renew: verdict 1'
    leave A
    gives 0 break --yes "$K"
    goes 79 B
    rig end-move "$K"
    is_free "$K"
}

# check_failover TOPOLOGY: a failover keeps the holders, the limit and the waiter.
check_failover() {
    use_topology "$1"
    export VLOCK_MIN_REPLICAS=1
    enter A -w 10m -t 5m --slots 2 "$K"
    gives_in_time 0 acquire -t none --slots 2 --format json --token B "$K"
    jq -e '.slot == 2 and .limit == 2' <<<"$output"
    line_up C --slots 2 "$K"
    unset VLOCK_MIN_REPLICAS
    rig failover planned "$K"
    gives_in_time 75 acquire -t 60 -n --slots 2 "$K"
    not was_served C
    leave A
    gets_in C
    [ "$(variable C VLOCK_SLOT)" = 1 ]
    gives 0 owned --token B "$K"
    leave C
}

@test "a semaphore keeps its holders and waiter through a cluster failover, with --min-replicas" { check_failover cluster; }
@test "a semaphore keeps its holders and waiter through a Sentinel failover, with --min-replicas" { check_failover sentinel; }

@test "a semaphore is not blocked after a planned cluster failover if its holders release before the waiter is back" {
    use_topology cluster
    enter A -w 10m -t 1h --slots 2 "$K"
    session -t 1h
    asks 0 acquired acquire -w 10m --slots 2 "$K"
    line_up W --slots 2 "$K"
    stop_them W
    rig failover planned "$K"
    # The first release pauses the queue, so that W can come back. Make that pause last for the second release.
    leave A
    cli hset "$(beside "$K" fence)" pause $((($(date +%s) + 3600) * 1000))
    asks 0 released release "$K"
    cli hdel "$(beside "$K" fence)" pause
    go_on W
    gets_in W
    leave W
}
