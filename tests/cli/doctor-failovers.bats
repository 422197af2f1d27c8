#!/usr/bin/env bats
# What vlock doctor advises about replicas, migrations and the TTL, and that the advice works.

load ../lib/helpers
load ../lib/doctor

# has_connected_replicas PORT COUNT: succeeds if COUNT replicas are connected to the primary at PORT.
has_connected_replicas() { rig on "$1" info replication | grep -q "^connected_slaves:$2"; }

@test "a server that is still loading is reported as that, and not as one without persistence" {
    start_server valkey --appendonly yes --enable-debug-command yes
    cli debug populate 50000
    cli config set appendonly no
    cli config set appendonly yes # writes the keys
    until_true 30 eval 'cli info persistence | grep -c "^aof_rewrite_\(in_progress\|scheduled\):0" | grep -x 2'
    stop_server
    background "$SERVER_KIND-server" --port 0 --unixsocket "$SOCK" --dir "${SOCK%/*}" --appendonly yes \
        --key-load-delay 2000 --loading-process-events-interval-bytes 1024
    until_true 60 eval 'cli_raw get a | grep LOADING'
    examine -u "unix://$SOCK"
    fits server 69
    found server fail 'still loading'
    not found server ok ''
    found persistence ok appendonly
}

@test "cluster: doctor warns of a migrating slot, of a TTL too short for a failover, and of a replica that is down" {
    fit cluster --shards 2
    K=$(rig name-on "$PORT" "$K")
    target=$(rig begin-move "$K")
    examine
    fits cluster 1
    found cluster warn "slot $(rig slot "$K") is open"
    findings_name_servers cluster warn "$PORT" "$target"
    rig end-move "$K"
    examine -t 60s
    fits cluster 1
    found cluster warn 'use -t 76s or more, or lower cluster-node-timeout'
    examine -t 76s
    fits '' 0
    found replicas ok 'min-replicas-to-write stops all locking while one server is down'
    rig each config set min-replicas-to-write 0
    rig kill "$(rig replicas "$K")"
    until_true 30 has_connected_replicas "$target" 0
    examine
    found replicas warn '0 of 1 replica is connected'
    examine_for replicas --min-replicas 1 --prefix "{$(rig name-on "$PORT" other)}"
    findings_name_servers replicas fail "$target"
    hides 'use --min-replicas 0' 'lower --min-replicas'
}

@test "sentinel: doctor warns if --min-replicas leaves out a replica, even one that is down or is never promoted" {
    fit sentinel
    never_promoted=$(rig replicas | tail -1)
    rig on "$never_promoted" config set replica-priority 0
    examine --min-replicas 1
    fits replicas 1
    found replicas warn '--min-replicas 2, which counts all replicas'
    examine --min-replicas 2
    fits '' 0
    found sentinel ok 'until the dead server is back'
    rig kill "$never_promoted"
    until_true 30 has_connected_replicas "$PORT" 1
    examine --min-replicas 1
    fits replicas 1
    found replicas warn 'there are 2 replicas, 1 of them connected'
    found replicas warn 'SENTINEL RESET'
    for port in $(rig sentinels); do rig on "$port" sentinel reset "$SERVICE"; done
    until_true 60 eval 'examine --min-replicas 1 && found replicas ok'
}

# bats test_tags=all
@test "cluster: doctor warns of shards with unequal or no replicas, and skips what the user may not read" {
    fit cluster --shards 2 --replicas 2
    rig each config set min-replicas-to-write 0
    dead_replica=$(rig replicas | tail -1)
    id=$(rig on "$dead_replica" cluster myid)
    rig kill "$dead_replica"
    until_true 30 has_connected_replicas "$PORT" 1
    examine --min-replicas 1
    found replicas warn 'CLUSTER FORGET'
    rig each cluster forget "$id"
    examine --min-replicas 1
    findings_name_servers replicas ok "$PORT"
    found replicas warn '--min-replicas 2, which counts all replicas'
    examine_for replicas --min-replicas 2
    found replicas fail 'give each shard 2 replicas'
    rig each acl setuser default '-cluster|nodes' '-config'
    examine --min-replicas 1
    found cluster skip '+cluster|nodes'
    found cluster skip 'cluster-node-timeout is not known'
    found replicas ok 'cannot see a replica that is down'
    stop_rig
    start_cluster --shards 1 --replicas 0
    examine -u "$RIG_URL"
    found replicas warn 'no replica is connected'
}
