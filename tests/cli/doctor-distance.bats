#!/usr/bin/env bats
# vlock doctor has time for all its checks if the servers are far away.
# bats file_tags=long

load ../lib/helpers
load ../lib/doctor

# move_away MS: from now on, each round trip to a server takes this much longer.
move_away() {
    # shellcheck disable=SC2046 # one port in each word
    start_balancer "$1" $(rig nodes)
    export VLOCK_URL=${VLOCK_URL//localhost/127.0.0.3} VLOCK_MAP_ADDRESS=127.0.0.1=127.0.0.3 VLOCK_SNI=localhost
}

deny_hset() { rig on "$1" acl setuser default -hset; }

# examine_in_full: runs doctor --json. On a busy machine, one of three tries must have time for each check.
examine_in_full() {
    for _ in 1 2 3; do
        vlock doctor --json
        [[ $output == *@('in time'|'no time left')* ]] || return 0
    done
    return 1
}

@test "doctor finds a missing permission on a server that is 90 ms away" {
    start_replicated --tls --replicas 0
    use_rig
    deny_hset "$PORT"
    move_away 90
    examine_in_full
    [ "$status" -eq 77 ]
    found acl fail hset
}

@test "doctor finds a missing permission on each primary of a cluster that is 30 ms away" {
    start_cluster --tls --replicas 0
    use_rig
    mapfile -t primaries < <(rig primaries)
    for port in "${primaries[@]}"; do deny_hset "$port"; done
    move_away 30
    examine_in_full
    [ "$status" -eq 77 ]
    findings_name_servers acl fail "${primaries[@]}"
}

@test "doctor finds a missing permission on a replica that is 90 ms away" {
    start_cluster --tls --shards 1
    use_rig
    deny_hset "$(rig replicas)"
    gives 0 run "$K" -- true # a replica is listed only after the first write
    is_listed() { [[ $(rig on "$PORT" cluster slots) == *"$(rig on "$(rig replicas)" cluster myid)"* ]]; }
    until_true 30 is_listed
    move_away 90
    examine_in_full
    found acl warn hset
    found lock ok
}

# The limit is 20 s. Without one, doctor would allow this server 80 s.
@test "doctor does not wait longer for a server that is slower still, and then stalls" {
    start_server valkey
    start_balancer 500 "$PORT"
    began_s=$SECONDS
    background "$VLOCK_BIN" doctor -vv -u "valkey://127.0.0.3:$PORT"
    has_measured() { [ "$(grep -c '< peek' err)" -ge 2 ] || is_over $!; }
    until_true 30 has_measured
    freeze "$SERVER_PID"
    until_true 30 is_over $!
    ((SECONDS - began_s < 60))
    kill -CONT "$SERVER_PID"
}
