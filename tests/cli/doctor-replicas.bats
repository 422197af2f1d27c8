#!/usr/bin/env bats
# How vlock doctor counts replicas, and what it says about the wait for them.
# shellcheck disable=SC2016 # eval expands the variables

load ../lib/helpers
load ../lib/doctor

info_has() { [[ $(rig on "$1" info replication) == *"$2"* ]]; }

@test "a backup and a reader of the replication stream are no replicas" {
    start_replicated --conf 'appendonly yes'
    use_rig
    background "$SERVER_KIND-cli" -s "$SOCK" --replica >/dev/null 2>&1
    until_true 30 info_has "$PORT" port=0,state=online
    rig on "$PORT" config set repl-diskless-sync yes repl-diskless-sync-delay 3600
    background "$SERVER_KIND-cli" -s "$SOCK" --rdb backup
    until_true 30 info_has "$PORT" connected_slaves:4
    examine --min-replicas 2
    fits '' 0
    found replicas ok '2 connected'
}

@test "a replica that syncs on two channels counts once" {
    start_server "${VLOCK_TEST_SERVER:-valkey}" --repl-diskless-sync-delay 0 --rdb-key-save-delay 1000000
    [ "$(cli config set dual-channel-replication-enabled yes)" = OK ] || skip 'this server syncs on one channel'
    cli eval 'for i = 1, 600 do redis.call("set", i, i) end' 0
    primary=$SOCK
    start_server valkey --dual-channel-replication-enabled yes --replicaof 127.0.0.1 "$PORT"
    until_true 30 eval 'valkey-cli -s "$primary" info | grep connected_slaves:2'
    examine_for replicas -u "unix://$primary" --min-replicas 2
    found replicas fail 'is 2, but 1 replica is connected'
    valkey-cli -s "$primary" shutdown nosave now
}

# bats test_tags=all
@test "cluster: a slot migration is no replica" {
    VLOCK_TEST_STORE=cluster-newest-redis fit cluster --shards 2
    other=$(rig primaries | grep -vx "$PORT")
    key=$(rig name-on "$PORT" filler)
    rig on "$PORT" eval 'for i = 1, 600 do redis.call("set", "{" .. KEYS[1] .. "}" .. i, i) end' 1 "$key"
    rig on "$PORT" config set rdb-key-save-delay 1000000
    rig on "$other" cluster migration import "$(rig slot "$key")" "$(rig slot "$key")"
    until_true 30 info_has "$PORT" connected_slaves:3
    examine --min-replicas 1
    findings_name_servers replicas ok "$PORT" "$other"
    rig on "$other" cluster migration cancel all
    pkill -KILL -P "$(rig pid "$PORT")" || : # the child that sends the slot
}

@test "Sentinels and a cluster need no setting for their replicas, unless the wait is turned off" {
    for topology in sentinel 'cluster --shards 1 --replicas 2'; do
        # shellcheck disable=SC2086 # words
        fit $topology
        rig each config set min-replicas-to-write 0
        examine
        fits '' 0
        found replicas ok '2, and locks wait for those that are in sync'
        examine --min-replicas 0
        fits replicas 1
        found replicas warn 'remove the setting min-replicas'
        stop_rig
    done
}

@test "sentinel: a user without WAIT gets a warning, whose rule mends it" {
    fit sentinel
    rig each acl setuser ci on '>pw' '~*' '&*' +@all -wait
    export VLOCK_USER=ci VLOCK_PASSWORD=pw
    examine
    fits acl 1
    found acl warn 'a failover can lose a lock'
    found lock ok
    not found replicas ok 'locks wait for'
    read_remedy acl
    rig each "${REMEDY[@]}"
    examine
    fits '' 0
}

@test "cluster: a primary without replicas needs no WAIT" {
    start_cluster --shards 1 --replicas 0
    rig each acl setuser ci on '>pw' '~*' '&*' +@all -wait
    VLOCK_PASSWORD=pw examine -u "$RIG_URL" --user ci
    found acl ok
    not found acl warn
}

@test "one server: doctor says whether locks wait for its replica" {
    fit replicated --replicas 1
    examine
    fits '' 0
    found replicas ok '1, and locks wait for those that are in sync'
    start_dialect kvrocks-replicas
    examine -u "$DIALECT_URL"
    found replicas ok 'locks wait for those that are in sync'
    for row in "dragonfly-replicas|replicas warn|replicas' offsets, so locks wait for no replica" \
        'enterprise|replicas warn|no script can read INFO replication, so locks wait for no replica' \
        'no-info|replicas skip|locks do not wait for them' 'no-wait|server warn|a failover can lose a lock'; do
        IFS='|' read -r dialect finding text <<<"$row"
        start_dialect "$dialect"
        examine -u "$DIALECT_URL"
        found "${finding% *}" "${finding#* }" "$text"
        not found replicas ok
    done
    rig each acl setuser ci on '>pw' '~*' '&*' +@all -@dangerous
    VLOCK_USER=ci VLOCK_PASSWORD=pw examine
    found acl warn 'waits for no replica'
}

@test "sentinel: doctor warns of unequal priorities, but not of a replica that is never promoted" {
    fit sentinel
    replica=$(rig replicas | tail -1)
    for port in $(rig sentinels); do rig on "$port" sentinel debug info-period 200; done
    rig on "$replica" config set replica-priority 10
    until_true 60 eval 'examine && found replicas warn "different priorities"'
    fits replicas 1
    rig on "$replica" config set replica-priority 0
    until_true 60 eval 'examine && not found replicas warn'
}

@test "sentinel: a backup that the Sentinels list is no missing replica" {
    fit sentinel
    rig on "$PORT" config set repl-diskless-sync yes repl-diskless-sync-delay 3600
    background "$SERVER_KIND-cli" -p "$PORT" --rdb backup
    for port in $(rig sentinels); do
        rig on "$port" sentinel debug info-period 200
        until_true 60 eval 'rig on "$port" sentinel replicas "$SERVICE" | grep -q ":0$"'
    done
    examine
    fits '' 0
    found replicas ok '2, and locks wait'
}

@test "doctor says that a user without PERSIST only lacks -t none" {
    fit replicated --replicas 0 --conf 'user ci on >pw ~* &* +@all -persist'
    rig each config set min-replicas-to-write 0
    export VLOCK_USER=ci VLOCK_PASSWORD=pw
    examine
    fits acl 1
    found acl warn '-t none is refused'
    found lock ok
    gives 0 run -w 10m "$K" -- true
    gives 77 acquire -t none "$K"
}
