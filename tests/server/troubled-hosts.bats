#!/usr/bin/env bats
# The first host of a cluster URL redirects requests, but refuses CLUSTER SLOTS. The other shards are healthy.

load ../lib/helpers

# start_hosts [OPTION...]: starts a cluster, and sets FIRST to the port of the host that vlock tries first. $K is a
# lock of another shard, which the token `first` holds.
start_hosts() {
    start_cluster "$@"
    use_rig
    mapfile -t primaries < <(rig primaries | sort)
    K=$(rig name-on "${primaries[2]}" "$K")
    FIRST=${primaries[0]}
    gives 0 acquire -w 10m -t 1h --token first "$K"
}
refuses_slots() { valkey-cli -p "$FIRST" cluster slots 2>&1 | grep -q "$1"; }

commands_go_on() {
    gives 0 owned --token first "$K"
    gives 0 release --token first "$K"
    gives 0 run -n "$K" -- true
    [ -z "$stderr" ]
}

@test "commands go on to the next host if the first is busy with a script" {
    start_hosts --replicas 0 --conf 'busy-reply-threshold 1'
    background valkey-cli -p "$FIRST" eval 'while true do end' 0
    until_true 30 refuses_slots BUSY
    commands_go_on
}

@test "commands and list go on to the next host if the first is a replica of Redis 7.0 that loads its data" {
    [[ $(redis-server --version) == *' v=7.0.'* ]] || skip 'later servers answer CLUSTER SLOTS while they load'
    start_hosts --program redis-server --conf 'loading-process-events-interval-bytes 1024'
    filled=$(rig name-on "$FIRST" filler)
    rig on "$FIRST" eval "for i = 1, 3000 do redis.call('set', KEYS[1] .. i, redis.sha1hex(i)) end" 1 "{$filled}"
    rig synced "$filled"
    others=$(rig primaries)
    FIRST=$(rig replicas "$filled")
    rig on "$FIRST" config set key-load-delay 40000
    background valkey-cli -p "$FIRST" debug reload
    until_true 30 refuses_slots LOADING
    # The hosts are tried in the order of their names.
    export VLOCK_URL=valkey+cluster://127.0.0.1:$FIRST,localhost:${others%%$'\n'*}
    gives 0 list
    [[ $output == *"$K"* ]]
    commands_go_on
    refuses_slots LOADING
}

@test "list goes on to the next host if the first is a replica that is busy with a script" {
    start_hosts --conf 'busy-reply-threshold 1'
    FIRST=$(rig replicas "$K")
    export VLOCK_URL=valkey+cluster://127.0.0.1:$FIRST,localhost:${primaries[0]}
    background valkey-cli -p "$FIRST" eval 'while true do end' 0
    until_true 30 refuses_slots BUSY
    gives 0 list
    [[ $output == *"$K"* ]]
}
