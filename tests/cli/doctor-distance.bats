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
# A try does not count if its first connection was late, because doctor has not measured the distance by then.
examine_in_full() {
    for _ in 1 2 3; do
        for _ in {1..40}; do
            vlock doctor --json
            jq -e '.checks[-1] | .check == "reach" and (.finding | contains("in time"))' <<<"$output" || break
        done
        [[ $output =~ 'in time'|'no time left' ]] || return 0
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

# doctor ends after about 20 s. Without a limit on the added time, it would allow this server more than 41 s.
@test "doctor adds at most 15 s for a server that is slower still, and then stalls" {
    start_server valkey
    start_balancer 250 "$PORT"
    # doctor first sends HSET when it tries the permissions, which it does after it has measured the round trip.
    has_measured() { [[ $(cli info commandstats) == *cmdstat_hset:* ]]; }
    has_measured_or_ended() { has_measured || is_over $!; }
    for _ in {1..20}; do # on a busy machine, doctor can run out of time before it has measured
        began_s=$SECONDS
        background "$VLOCK_BIN" doctor -u "valkey://127.0.0.3:$PORT"
        until_true 30 has_measured_or_ended
        ! has_measured || break
    done
    has_measured
    freeze "$SERVER_PID"
    until_true 30 is_over $!
    kill -CONT "$SERVER_PID"
    ((SECONDS - began_s < 36))
}
