#!/usr/bin/env bats
# vlock doctor on Sentinels, clusters and hosted servers, each set up badly on purpose.

load ../lib/helpers
load ../lib/doctor

PER_SERVER_CHECKS=(server role acl eviction memory persistence replicas clients idle clock)

# --- Sentinel --------------------------------------------------------------------------------

@test "sentinel: a healthy set passes; a short TTL, an unlisted or a dead Sentinel warns; a lost majority fails" {
    fit sentinel --password
    read -r s1 s2 s3 <<<"$(rig sentinels | xargs)"
    examine
    fits '' 0
    unchecked
    for port in "$s1" "$s2" "$s3"; do found sentinel ok "$port names 127.0.0.1:$PORT"; done
    findings_name_servers eviction ok "$PORT"
    [ "$(cli dbsize)" = 0 ]
    hides "$RIG_PASSWORD" "$SENTINEL_PASSWORD"
    VLOCK_TTL=50s examine
    fits sentinel 1
    found sentinel warn 'use -t 53s'
    examine -t 53s
    fits '' 0
    examine -t 53s --kill-after 20s
    found sentinel warn 'use -t 76s'
    examine -u "valkey+sentinel://127.0.0.1:$s1/$SERVICE"
    fits sentinel 1
    found sentinel warn 'lists 1 of 3'
    rig kill "$s2"
    examine
    fits sentinel 1
    found sentinel warn "$s2"
    rig kill "$s3"
    examine
    fits sentinel 69
    found sentinel fail 'only 1 of 3'
    unchecked reach push lock 'round trip' restart stale formats "${PER_SERVER_CHECKS[@]}"
}

# bats test_tags=all
@test "sentinel: doctor reports wrong URLs, refused logins, missing permissions, and a dissenting or frozen Sentinel" {
    start_server valkey
    other=$PORT
    fit sentinel --password
    read -r s1 s2 s3 <<<"$(rig sentinels | xargs)"
    examine -u "${RIG_URL%/*}/other"
    [ "$status" -eq 78 ]
    found sentinel fail "use $RIG_URL"
    VLOCK_PASSWORD=$SENTINEL_PASSWORD examine -u "valkey://127.0.0.1:$s1"
    fits role 78
    found role fail "valkey+sentinel://127.0.0.1:$s1/"
    VLOCK_SENTINEL_PASSWORD=wrong examine
    fits sentinel 77
    found sentinel fail --sentinel-password-file
    for port in "$s1" "$s2" "$s3"; do rig on "$port" acl setuser finder on ">$SENTINEL_PASSWORD"; done
    examine --sentinel-user finder
    fits sentinel 77
    read_remedy sentinel
    for port in "$s1" "$s2" "$s3"; do [ "$(rig on "$port" "${REMEDY[@]}")" = OK ]; done
    examine --sentinel-user finder
    fits '' 0
    examine -u "${RIG_URL//127.0.0.1/0.0.0.0}"
    found plaintext warn "the Sentinels' password"
    rig on "$s1" acl setuser default nopass
    (
        unset VLOCK_SENTINEL_PASSWORD
        examine -u "valkey+sentinel://0.0.0.0:$s1/$SERVICE"
        found open warn 'a Sentinel answers without a login'
    )
    rig on "$s3" sentinel remove "$SERVICE"
    rig on "$s3" sentinel monitor "$SERVICE" 127.0.0.1 "$other" 3
    examine
    found sentinel warn "$s3 names 127.0.0.1:$other, but no majority does"
    found lock ok
    rig freeze "$s3"
    vlock doctor --json
    found sentinel warn "$s3 did not answer in time"
}

# --- Cluster ---------------------------------------------------------------------------------

@test "cluster: with a cluster URL or a plain one, doctor examines every primary and leaves no key behind" {
    fit cluster
    read -r p1 p2 p3 <<<"$(rig primaries | xargs)"
    examine
    fits '' 0
    unchecked
    found cluster ok '3 primaries'
    for check in reach "${PER_SERVER_CHECKS[@]}"; do findings_name_servers "$check" ok "$p1" "$p2" "$p3"; done
    for port in "$p2" "$p3"; do
        rig on "$port" config set maxmemory 1gb maxmemory-policy allkeys-lru
    done
    examine -u "$(rig plain-url "$(rig replicas)")" --prefix 'a}'
    fits eviction 1
    findings_name_servers eviction warn "$p2" "$p3"
    doctor --prefix '{locks}:'
    [ "$(grep -c '^warn  eviction' <<<"$output")" = 1 ]
    grep -qE "^ +on: 127.0.0.1:($p2|$p3), 127.0.0.1:($p2|$p3)\$" <<<"$output"
    [ "$(cli dbsize)" = 0 ]
    rig patience 3600000
    rig kill "$p2"
    examine
    [ "$status" -eq 69 ]
    findings_name_servers reach fail "$p2"
    findings_name_servers eviction warn "$p3"
    jq -e '.unchecked_checks | index("eviction")' <<<"$output"
}

# bats test_tags=all
@test "cluster: the advised ACL rule lets vlock work, and a permission that one primary lacks is reported for it" {
    fit cluster --password
    read -r p1 p2 p3 <<<"$(rig primaries | xargs)"
    rig each acl setuser ci on '>pw'
    export VLOCK_USER=ci VLOCK_PASSWORD=pw VLOCK_PREFIX=ci: VLOCK_MIN_REPLICAS=1
    examine
    [ "$status" -eq 77 ]
    read_remedy acl
    for permission in +asking '+cluster|slots' +wait; do [[ " ${REMEDY[*]} " == *" $permission "* ]]; done
    rig each "${REMEDY[@]}"
    examine
    findings_name_servers acl ok "$p1" "$p2" "$p3"
    found lock ok
    found cluster skip '+cluster|info'
    gives 0 run "$K" -- "$VLOCK_BIN" list
    rig on "$p3" acl setuser ci -asking
    examine
    findings_name_servers acl warn "$p3"
    found acl warn 'while its slot migrates'
    rig each acl setuser ci +asking '-cluster|slots'
    for prefix in 'ci:{a}' 'ci:{b}' 'ci:{c}'; do # one on each primary
        rig each acl setuser ci '~*'
        examine --prefix "$prefix"
        found lock ok
        found push ok
        jq -e '.unchecked_checks | index("eviction")' <<<"$output"
    done
}

# bats test_tags=all
@test "cluster: doctor fails for a URL that does not fit the server, and for slots without a primary" {
    fit cluster --password
    examine -u "valkey://localhost:$PORT"
    [ "$status" -eq 78 ]
    found reach fail "valkey+cluster://localhost:$PORT"
    examine -u "valkey://127.0.0.1:$PORT/1"
    fits role 78
    unset VLOCK_PASSWORD
    start_server valkey --cluster-enabled yes
    examine -u "valkey://127.0.0.1:$PORT"
    [ "$status" -eq 69 ]
    found cluster fail '16384 of 16384 slots'
    start_server valkey
    examine -u "valkey+cluster://127.0.0.1:$PORT"
    fits role 78
    found role fail "valkey://127.0.0.1:$PORT"
}

# bats test_tags=all
@test "cluster: with eight primaries, the report has a finding for each of them" {
    start_cluster --shards 8 --replicas 0
    examine -u "$RIG_URL"
    # shellcheck disable=SC2046 # ports
    findings_name_servers persistence warn $(rig primaries)
    found stale ok
}

# bats test_tags=all
@test "with TLS, the certificate of each primary is checked" {
    for topology in cluster sentinel; do
        fit "$topology" --tls --password
        examine
        fits tls 1
        # shellcheck disable=SC2046 # ports
        findings_name_servers tls warn $(rig primaries)
        [ "$topology" = cluster ] || continue
        other=$(rig primaries | tail -1)
        rig on "$other" config set tls-cert-file "$CERTS/elsewhere.crt" \
            tls-key-file "$CERTS/elsewhere.key"
        examine -u "$(rig plain-url "$(rig replicas)")"
        [ "$status" -eq 78 ]
        findings_name_servers reach fail "$other"
        found reach fail valkeys+cluster://
        stop_rig
    done
}

# --- replicas --------------------------------------------------------------------------------

# bats test_tags=all
@test "replicas: --min-replicas below the number of replicas gives a warning, and above it an error" {
    start_replicated --conf 'appendonly yes'
    use_rig
    examine --min-replicas 2
    fits '' 0
    found replicas ok 'cannot see a replica that is down'
    examine --min-replicas 1
    fits replicas 1
    found replicas warn '--min-replicas 2, which counts all'
    examine_for replicas --min-replicas 3
    [ "$status" -eq 69 ]
    found replicas fail 'is 3, but 2 replicas are connected'
    not found lock ok
}

# --- hosted servers --------------------------------------------------------------------------

@test "server: doctor names each command that a hosted server denies to scripts, and the consequence" {
    start_dialect_store serverless
    examine -u "$STORE_URL"
    [ "$status" -eq 1 ]
    found server ok 'no script may run TIME'
    found server warn 'after a restart a waiter may'
    found restart warn 'cannot reclaim'
    found push warn 'the first waiter polls'
    found lock ok
    start_dialect_store dragonfly
    examine -u "$STORE_URL/2"
    [ "$status" -eq 1 ]
    found server warn "'#!lua'"
    found server warn run_id
    found restart warn 'cannot reclaim'
    not found server warn SHARDNUMSUB
    found lock ok
    start_dialect old-dragonfly
    examine -u "$DIALECT_URL/2"
    found server ok 'no script may select'
    found restart warn 'cannot reclaim'
    found lock ok
    [ "$(cli info keyspace | grep -c ^db)" = 0 ]
}

@test "restart: the check passes only if scripts can read the server's run id and uptime" {
    export VLOCK_RESTART_GRACE=1h
    start_server valkey --appendonly yes
    start_dialect enterprise
    examine -u "$DIALECT_URL"
    found restart warn 'cannot reclaim'
    not found restart ok
    start_dialect no-hello
    examine -u "$DIALECT_URL"
    found restart ok 'keep their locks'
    start_dialect no-uptime
    examine -u "$DIALECT_URL"
    fits '' 0
    unchecked restart
    not found restart ok
}

@test "server: a Redict server is reported as Redict, with its own version" {
    start_server redis
    start_dialect redict
    examine -u "$DIALECT_URL"
    found server ok 'Redict 7.3.6'
}

@test "restart: a cluster or a Sentinel primary that is still in its restart grace passes" {
    for topology in sentinel cluster; do
        fit "$topology"
        examine --restart-grace 1h
        found lock ok
        found restart ok 'keep their locks'
    done
}

@test "acl: a user without TIME gets a warning, and one who also lacks PEXPIRETIME gets an error" {
    start_server valkey --appendonly yes
    export VLOCK_URL=valkey://127.0.0.1:$PORT VLOCK_USER=ci VLOCK_PASSWORD=pw
    cli acl setuser ci on '>pw' '~*' '&*' +@all -time
    examine
    fits acl 1
    found acl warn 'read the clock from keys'
    found lock ok
    cli acl setuser ci -pexpiretime
    examine
    fits acl 77
    found acl fail 'lacks: time'
}

@test "acl: a user who is confined to one database passes there, and fails on another database" {
    start_newest valkey --appendonly yes
    [ "$(cli acl setuser ci on '>pw' '~*' '&*' +@all db=3)" = OK ]
    export VLOCK_USER=ci VLOCK_PASSWORD=pw
    examine -u "valkey://127.0.0.1:$PORT/3"
    fits '' 0
    unchecked
    examine -u "valkey://127.0.0.1:$PORT/2"
    [ "$status" -eq 77 ]
    found acl fail 'add 2 to db='
    [ "$(cli acl setuser ci db=2,3)" = OK ]
    examine -u "valkey://127.0.0.1:$PORT/2"
    fits '' 0
}
