#!/usr/bin/env bats
# vlock doctor when a server announces a wrong address, or a host in the URL is not part of the cluster.

load ../lib/helpers
load ../lib/doctor

# start_unrelated_server [ARG...]: starts a server that is not part of the topology, and sets $UNRELATED to its address.
start_unrelated_server() {
    local saved=("$PORT" "$SOCK" "$RIG_PORT")
    start_server valkey "$@"
    UNRELATED=127.0.0.1:$PORT UNRELATED_SOCK=$SOCK
    PORT=${saved[0]} SOCK=${saved[1]} RIG_PORT=${saved[2]}
}

unrelated_cli() { "$SERVER_KIND-cli" -s "$UNRELATED_SOCK" "$@"; }

# assert_not_examined PORT: fails unless the server announced at PORT has only a failed check `reach`, and doctor has
# sent the unrelated server no write and no CONFIG.
assert_not_examined() {
    [ "$(jq -r --arg at "127.0.0.1:$1" '.checks[] | select(.server == $at).check' <<<"$output")" = reach ]
    found reach fail --map-address
    unrelated_cli info commandstats | not grep -q 'cmdstat_\(set\|hset\|del\|config\)'
}

@test "sentinel: an unrelated server at the primary's address fails reach and is not examined; a correct map passes" {
    fit sentinel
    start_unrelated_server --maxmemory-policy allkeys-lru
    examine --map-address "127.0.0.1:$PORT=$UNRELATED"
    fits reach 69
    found reach fail 'not the server that the Sentinels monitor'
    assert_not_examined "$PORT"
    examine --map-address 127.0.0.1=localhost
    fits '' 0
    found reach ok "mapped to localhost:$PORT"
    found sentinel ok 'run id'
    rig each acl setuser default -info
    examine
    found sentinel skip 'cannot check that this is the primary: INFO is not permitted'
    rig kill "$PORT"
    examine
    found reach fail "--map-address 127.0.0.1:$PORT=HOST:PORT"
}

@test "cluster: a server outside the cluster fails reach, and a URL host that knows no slots is skipped with a warning" {
    fit cluster --shards 2
    other=$(rig primaries | tail -1)
    here="{$(rig name-on "$PORT" here)}" there="{$(rig name-on "$other" there)}"
    start_unrelated_server
    examine -u "$(rig cluster-url "$PORT")" --prefix "$here" --map-address "127.0.0.1:$other=$UNRELATED"
    [ "$status" -eq 78 ]
    found reach fail 'a server that is in no cluster'
    found lock ok
    assert_not_examined "$other"
    start_unrelated_server --cluster-enabled yes
    # The hosts are tried in the order of their names.
    examine -u "valkey+cluster://$UNRELATED,localhost:$PORT"
    fits reach 1
    found reach warn 'knows no node that has a slot'
    found lock ok
    unrelated_cli cluster addslotsrange 0 16383
    unrelated_cli config resetstat
    examine -u "$(rig plain-url "$PORT")" --prefix "$there" --map-address "127.0.0.1:$other=$UNRELATED"
    [ "$status" -eq 78 ]
    found reach fail 'not a node of this cluster'
    jq -e 'all(.checks[]; .check != "lock")' <<<"$output"
    rig each acl setuser default '-cluster|slots'
    examine -u "$(rig plain-url "$PORT")" --prefix "$there"
    found cluster skip 'cannot check that this node is of the cluster'
}

# bats test_tags=all
@test "cluster: a frozen URL host gives a warning, and unreachable announced addresses fail until they are mapped" {
    fit cluster --shards 2
    start_unrelated_server --cluster-enabled yes
    kill -STOP "$SERVER_PID"
    until_true 120 eval 'vlock doctor --json -u "valkey+cluster://$UNRELATED,localhost:$PORT" && found lock ok'
    found reach warn 'in time'
    found cluster ok '2 primaries'
    kill -CONT "$SERVER_PID"
    rig each config set cluster-announce-hostname 127.0.0.2 cluster-preferred-endpoint-type hostname
    until_true 60 eval '[ "$(rig each cluster nodes | grep -c ",127.0.0.2")" = 16 ]'
    examine -u "$(rig cluster-url "$PORT")"
    [ "$status" -eq 69 ]
    found reach fail "--map-address 127.0.0.2:$PORT=HOST:PORT"
    examine -u "$(rig cluster-url "$PORT")" --map-address 127.0.0.2=127.0.0.1
    found lock ok
    not found reach fail
}

# bats test_tags=all
@test "cluster: a single primary that announces a wrong address is examined at the address in the URL" {
    start_server valkey --cluster-enabled yes --cluster-announce-ip 127.0.0.2
    cli cluster addslotsrange 0 16383
    until_true 30 eval 'cli cluster info | grep -q state:ok'
    examine -u "valkey+cluster://127.0.0.1:$PORT"
    findings_name_servers reach ok "$PORT"
    found lock ok
}

# bats test_tags=all
@test "sentinel: a Sentinel that still names a dead primary gets a warning, and the other two pass" {
    fit sentinel
    start_unrelated_server
    read -r s1 s2 s3 <<<"$(rig sentinels | xargs)"
    rig kill "$s3"
    kill -KILL "$SERVER_PID"
    sed -i '/^sentinel \(monitor\|known-\|down-after\|config-epoch\|current-epoch\)/d' "$RIG/$s3/conf"
    sed -i "1i sentinel monitor $SERVICE ${UNRELATED/:/ } 2" "$RIG/$s3/conf"
    printf 'sentinel %s\n' "down-after-milliseconds $SERVICE 100" "config-epoch $SERVICE 7" >>"$RIG/$s3/conf"
    # Keep this Sentinel from learning the real primary from the other two.
    sed -i 's/^\(sentinel sentinel-pass\) .*/\1 other/; s/^user rig on .*/user rig on nopass ~* \&* +@all -publish/' "$RIG/$s3/conf"
    rig revive "$s3"
    until_true 30 eval 'rig on "$s3" sentinel master "$SERVICE" | grep -q s_down'
    examine
    fits sentinel 1
    found sentinel warn "$s3 names $UNRELATED, but it is down"
    for port in "$s1" "$s2"; do found sentinel ok "$port names 127.0.0.1:$PORT"; done
    found lock ok
    rig on "$s3" sentinel remove "$SERVICE"
    rig on "$s3" sentinel monitor "$SERVICE" 127.0.0.1 "$PORT" 2
    examine
    found sentinel ok "$s3 names 127.0.0.1:$PORT"
}

# bats test_tags=all
@test "sentinel: after a failover, the new primary passes the check reach" {
    fit sentinel
    rig failover planned
    until_true 60 eval 'examine && found sentinel ok names && not found sentinel warn'
    findings_name_servers reach ok "$(rig primary)"
}

# bats test_tags=all
@test "cluster: if a host name's first address is a node without slots or is frozen, doctor warns and uses the next" {
    { [ "$(id -u)" = 0 ] && unshare -m true 2>/dev/null; } || skip 'only root can stand in for /etc'
    start_cluster --shards 1 --replicas 0
    start_node_without_slots 127.0.0.2
    empty=$!
    printf '127.0.0.2 nodes\n127.0.0.1 nodes\n' >hosts
    echo 'precedence ::ffff:127.0.0.2/128 200' >gai.conf
    doctor_locks_by_host_name() {
        # shellcheck disable=SC2016 # for that shell
        observe unshare -m sh -c 'mount --bind hosts /etc/hosts && mount --bind gai.conf /etc/gai.conf && exec "$@"' \
            sh "$VLOCK_BIN" doctor --json -u "valkey+cluster://nodes:$PORT"
        found lock ok
    }
    until_true 60 doctor_locks_by_host_name
    found reach warn 'knows no node that has a slot'
    kill -STOP "$empty"
    until_true 120 doctor_locks_by_host_name
    found reach warn 'in time'
    kill -CONT "$empty"
}
