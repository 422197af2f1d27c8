#!/usr/bin/env bats
# vlock doctor just after a restart or a failover: it names a server that is loading, is syncing or is changing its
# role, and blames neither its address nor the cluster.
# shellcheck disable=SC2016 # eval expands the variables

load ../lib/helpers
load ../lib/doctor

# launch PORT [ARG...]: starts a server that the rig has killed, with further settings. Sets LAUNCHED to its PID.
launch() {
    background "$SERVER_KIND-server" "$RIG/$1/conf" "${@:2}"
    LAUNCHED=$!
    until_true 30 rig on "$1" hello 2 >/dev/null 2>&1
}

# save_large_snapshot PORT: saves a snapshot with keys so large that a server can answer clients after loading each.
save_large_snapshot() {
    rig on "$1" config set rdbcompression no
    rig on "$1" debug populate 20000 filler 1024
    rig on "$1" save
}

# launch_loading PORT: starts the server, which loads that snapshot until finish_loading, for at most ten minutes.
launch_loading() {
    launch "$1" --appendonly no --key-load-delay 30000 --loading-process-events-interval-bytes 1024
    until_true 30 info_has "$1" $'\nloading:1'
}
finish_loading() {
    rig on "$1" config set key-load-delay 0
    rig patience 25000
}

# restart_loading PORT: restarts that replica, which the others do not take for dead until finish_loading.
restart_loading() {
    rig patience 3600000
    save_large_snapshot "$1"
    rig kill "$1"
    launch_loading "$1"
}

# restart_syncing PORT: restarts a replica, whose full sync then waits for finish_syncing.
restart_syncing() {
    rig on "$PORT" config set repl-diskless-sync yes repl-diskless-sync-delay 3600
    rig kill "$1"
    rig revive "$1"
    until_true 30 info_has "$PORT" "port=$1,state=wait_bgsave"
}
finish_syncing() { rig on "$PORT" config set repl-diskless-sync-delay 0; }

info_has() { [[ $(rig on "$1" info) == *"$2"* ]]; }
info_value() { rig on "$1" info | tr -d '\r' | sed -n "s/^$2://p"; }

# sentinels_list PORT RUN_ID: every Sentinel lists that replica as up, with this run id.
sentinels_list() {
    local sentinel
    for sentinel in $(rig sentinels); do
        [[ $(rig on "$sentinel" sentinel replicas "$SERVICE" | tr '\n' ' ') == *" port $1 runid ${2:+$2 }"?( )'flags slave '* ]] || return
    done
}

# await_listed PORT REPLICA: waits until the node at PORT lists that replica, which needs a write to replicate.
await_listed() {
    rig cli set "$(rig name-on "$PORT" written)" x
    until_true 60 lists_replica "$@"
}
lists_replica() { rig on "$1" cluster slots | grep -qx "$2"; }

# warned_only CHECK TEXT: doctor has no error, has this warning with the advice to wait, and names no false cause.
warned_only() {
    [ "$status" -eq 1 ]
    found "$1" warn "$2 that is normal just after a start or a failover run vlock doctor again later"
    hides 'another server' --map-address 'cluster is down' 'allow the user'
}

passes_later() { until_true 60 eval 'examine && [ "$status" -eq 0 ]'; }

# --- loading ---------------------------------------------------------------------------------

# Redis 7.0 refuses CLUSTER INFO and CLUSTER SLOTS while it is loading, and Valkey 8 answers them.
@test "cluster: a replica that is loading gets a warning, also as the first host of the URL" {
    for server in "${VLOCK_TEST_SERVER:-valkey}" redis; do
        VLOCK_TEST_SERVER=$server fit cluster --shards 1 --replicas 2
        read -r replica other < <(rig replicas | sort -n | xargs)
        await_listed "$other" "$replica"
        restart_loading "$replica"
        examine -u "$(rig cluster-url "$other")"
        warned_only replicas "the replica 127.0.0.1:$replica is loading its data"
        examine -u "$(rig cluster-url "$replica" "$other")"
        warned_only cluster "(node 127.0.0.1:$replica) is loading its data"
        found cluster ok 'the state is ok'
        found lock ok
        unchecked
        finish_loading "$replica"
        passes_later
        stop_rig
    done
}

@test "cluster: an old primary that is loading is not asked for the slots, and is an error only as the URL's only host" {
    fit cluster --shards 1 --replicas 2
    old=$PORT
    save_large_snapshot "$old"
    new=$(rig replicas | head -n 1)
    rig kill "$old"
    rig promote "$new"
    until_true 60 info_has "$new" state=online
    launch_loading "$old"
    examine -u "valkey+cluster://127.0.0.1:$old,localhost:$new" # vlock sorts the hosts
    warned_only cluster "(node 127.0.0.1:$old) is loading its data"
    findings_name_servers role ok "$new"
    for url in "$(rig cluster-url "$old")" "$(rig plain-url "$old")"; do
        gives 69 run -n -u "$url" "$K" -- true
        examine -u "$url"
        [ "$status" -eq 69 ]
        found server fail 'still loading'
        hides 'cluster is down' 'allow the user'
    done
}

@test "cluster: a replica that loads a full sync gets a warning, also as the URL's only host" {
    fit cluster --shards 1 --replicas 2
    replica=$(rig replicas | head -n 1)
    save_large_snapshot "$PORT"
    restart_syncing "$replica"
    until_true 30 eval 'rig on "$replica" cluster info | grep cluster_state:ok'
    rig on "$replica" config set key-load-delay 30000 loading-process-events-interval-bytes 1024
    finish_syncing
    until_true 30 info_has "$replica" $'\nloading:1'
    until_true 60 not lists_replica "$PORT" "$replica"
    examine
    warned_only replicas "the replica 127.0.0.1:$replica is loading its data"
    for rule in + -; do
        rig each acl setuser default "${rule}cluster|info"
        examine -u "$(rig cluster-url "$replica")"
        warned_only cluster 'is loading its data'
        found lock ok
    done
}

@test "cluster: a cluster that is down gives 69, although the first host of the URL is loading" {
    fit cluster --shards 2
    replica=$(rig replicas)
    other=$(rig primaries | grep -vx "$PORT")
    restart_loading "$replica"
    rig on "$other" cluster delslots 16383
    until_true 30 eval 'rig on "$other" cluster info | grep cluster_state:fail'
    examine_for reach -u "valkey+cluster://127.0.0.1:$replica,localhost:$other"
    [ "$status" -eq 69 ]
    found cluster warn 'is loading its data'
    found cluster fail 'the cluster is down'
}

@test "sentinel: a replica that is loading gets a warning, before and after the Sentinels know its new run id" {
    fit sentinel
    replica=$(rig replicas | head -n 1)
    restart_loading "$replica"
    for _ in before after; do
        examine
        warned_only replicas "the replica 127.0.0.1:$replica is loading its data"
        until_true 30 sentinels_list "$replica" "$(info_value "$replica" run_id)"
    done
    finish_loading "$replica"
    passes_later
}

# examine_rejoining PORT: restarts that primary and runs doctor. Fails unless doctor has come in the two seconds in
# which the primary calls the cluster down, and has had time for its checks.
examine_rejoining() {
    [ -z "${LAUNCHED-}" ] || { kill -KILL "$LAUNCHED" && wait "$LAUNCHED"; } || :
    launch "$1" || exit
    vlock doctor --json -u "$(rig cluster-url "$1")"
    ! found cluster ok 'the state is ok' && [[ $output != *'in time'* ]]
}

@test "cluster: a primary that has just started gets a warning, and the cluster does not count as down" {
    fit cluster --shards 2
    rig patience 3600000
    rig kill "$PORT"
    until_true 120 examine_rejoining "$PORT"
    found cluster warn 'has just started, and serves no client yet'
    hides 'start the missing nodes'
}

# --- syncing ---------------------------------------------------------------------------------

@test "sentinel: a replica in a full sync gets a warning, before and after the Sentinels know its new run id" {
    fit sentinel
    replica=$(rig replicas | head -n 1)
    restart_syncing "$replica"
    for _ in before after; do
        examine
        warned_only replicas "the replica 127.0.0.1:$replica is not in sync with its primary"
        until_true 30 sentinels_list "$replica" "$(info_value "$replica" run_id)"
    done
    finish_syncing
    passes_later
}

@test "cluster: a replica in a full sync gets a warning although the cluster does not list it, and a backup gets none" {
    fit cluster --shards 1 --replicas 2
    replica=$(rig replicas | head -n 1)
    restart_syncing "$replica"
    until_true 60 not lists_replica "$PORT" "$replica"
    until_true 60 eval 'rig on "$PORT" cluster nodes | grep ":$replica@.* slave .* connected"'
    examine
    warned_only replicas "the replica 127.0.0.1:$replica is not in sync with its primary"
    rig each acl setuser default '-cluster|nodes'
    examine
    fits replicas 1
    found replicas warn 'a connected replica is not in sync with its primary'
    rig each acl setuser default '+cluster|nodes'
    finish_syncing
    passes_later

    rig on "$PORT" config set repl-diskless-sync-delay 3600
    background "$SERVER_KIND-cli" -s "$SOCK" --rdb backup
    until_true 30 info_has "$PORT" state=wait_bgsave
    examine
    fits '' 0
}

@test "cluster: a replica is not tried at its IP address if the cluster announces host names" {
    fit cluster --shards 1 --replicas 2 --conf 'cluster-announce-hostname localhost' --conf 'cluster-preferred-endpoint-type hostname'
    replica=$(rig replicas | head -n 1)
    restart_syncing "$replica"
    until_true 60 not lists_replica "$PORT" "$replica"
    examine --map-address "127.0.0.1:$replica=127.0.0.2" # the URL has the primary's IP address
    warned_only replicas 'a connected replica is not in sync with its primary'
    finish_syncing
    await_listed "$PORT" "$replica"
    passes_later
    examine --map-address "127.0.0.1:$replica=127.0.0.2"
    fits '' 0
}

# --- a primary that is listed as a replica ---------------------------------------------------

# The Sentinels cannot turn a server into a replica while it has these settings.
STAYS_PRIMARY=(--rename-command slaveof held-slaveof --rename-command replicaof held-replicaof)

@test "sentinel: the old primary gets a warning after its return, until it is a replica" {
    fit sentinel
    old=$PORT
    new=$(rig failover kill)
    until_true 60 info_has "$new" state=online
    launch "$old" "${STAYS_PRIMARY[@]}"
    until_true 30 sentinels_list "$old" "$(info_value "$old" run_id)"
    examine
    warned_only replicas "the replica 127.0.0.1:$old is a primary at the moment"
    rig on "$old" held-replicaof 127.0.0.1 "$new"
    passes_later
}

@test "sentinel: a new primary whose run id the Sentinels lack gets a warning, and the network is not blamed" {
    fit sentinel
    new=$(rig failover kill)
    rig on "$new" acl setuser rig -info # the Sentinels' user
    for port in $(rig sentinels); do rig on "$port" sentinel reset "$SERVICE"; done
    examine
    [ "$status" -eq 1 ]
    found sentinel warn 'a failover has just ended'
    hides 'in time' 'the network'
    jq -e '.unchecked_checks | index("lock")' <<<"$output"
}

@test "sentinel: a test lock that is late during a failover gets a warning, and the network is not blamed" {
    fit sentinel
    rig patience 3600000
    first=$(rig sentinels | head -n 1)
    rig on "$first" sentinel set "$SERVICE" failover-timeout 3600000
    for port in $(rig replicas); do rig on "$port" acl setuser rig -slaveof -replicaof; done # so it never ends
    until_true 60 eval '[ "$(rig on "$first" sentinel failover "$SERVICE")" = OK ]'
    until_true 60 eval 'examine && found lock ok acquired'
    rig on "$PORT" client pause 3600000 write # the switch itself cannot be timed
    examine_for sentinel
    [ "$status" -eq 1 ]
    found sentinel warn "is replacing 127.0.0.1:$PORT"
    [[ $output == *'not checked: the Sentinels are replacing the primary'* ]]
    hides 'in time' 'the network'
    jq -e '.unchecked_checks | index("lock")' <<<"$output"
}

# examine_after_start PORT: restarts that server and runs doctor. Fails if the server no longer counts as just started.
examine_after_start() {
    [ -z "${LAUNCHED-}" ] || { kill -KILL "$LAUNCHED" && wait "$LAUNCHED"; } || :
    launch "$1" || exit
    until_true 30 sentinels_list "$1" '' || exit
    examine || exit
    [ "$("$SERVER_KIND-cli" -p "$1" info | tr -d '\r' | sed -n 's/^uptime_in_seconds://p')" -le 12 ]
}

@test "sentinel: the old primary also gets that warning before the Sentinels have its run id" {
    fit sentinel
    old=$PORT
    new=$(rig failover kill)
    until_true 60 info_has "$new" state=online
    sed -i '/^user rig /s/$/ -info/' "$RIG/$old/conf" # the Sentinels' user
    until_true 60 examine_after_start "$old"
    warned_only replicas "the replica 127.0.0.1:$old is a primary at the moment"
}

@test "cluster: a promoted replica gets a warning while the host of the URL has not heard of that" {
    fit cluster --shards 1 --replicas 2
    read -r promoted other < <(rig replicas | xargs)
    await_listed "$PORT" "$promoted"
    rig patience 3600000
    # The replica sends no PING without its cron, and the others drop each PONG, which is type 1.
    rig on "$promoted" debug pause-cron 1
    for port in "$PORT" "$other"; do rig on "$port" debug drop-cluster-packet-filter 1; done
    rig on "$promoted" cluster failover takeover
    examine
    warned_only replicas "the replica 127.0.0.1:$promoted is a primary at the moment"
}

# --- addresses that are really wrong ---------------------------------------------------------

@test "sentinel: a primary that has just started at a replica's address is another server, and so is its replica" {
    fit sentinel
    replica=$(rig replicas | head -n 1)
    until_true 30 sentinels_list "$replica" "$(info_value "$replica" run_id)"
    start_server "$SERVER_KIND" --repl-diskless-sync-delay 0
    stranger=$PORT
    start_server "$SERVER_KIND" --replicaof 127.0.0.1 "$stranger"
    until_true 30 eval '"$SERVER_KIND-cli" -p "$PORT" info | grep master_link_status:up'
    for port in "$stranger" "$PORT"; do
        examine --map-address "127.0.0.1:$replica=127.0.0.1:$port"
        fits replicas 1
        found replicas warn 'another server than the one that is announced'
    done
}

@test "sentinel: without the list of replicas, doctor tells a full sync from the replica of a dead stranger" {
    fit sentinel
    replica=$(rig replicas | head -n 1)
    for port in $(rig sentinels); do rig on "$port" acl setuser default '-sentinel|replicas'; done
    restart_syncing "$replica"
    examine
    warned_only replicas "the replica 127.0.0.1:$replica is not in sync with its primary"
    finish_syncing
    passes_later
    local dead
    claim_port dead "$PWD"
    start_server "$SERVER_KIND" --replicaof 127.0.0.1 "$dead"
    examine --map-address "127.0.0.1:$replica=127.0.0.1:$PORT"
    found replicas warn 'another server than the one that is announced'
}

@test "cluster: a node that is loading at another replica's address is another server" {
    [ "${VLOCK_TEST_SERVER:-valkey}" = valkey ] || skip 'Redis 7.0 does not give its node id while it is loading'
    fit cluster --shards 1 --replicas 2
    read -r replica other < <(rig replicas | xargs)
    await_listed "$PORT" "$other"
    restart_loading "$replica"
    examine --map-address "127.0.0.1:$other=127.0.0.1:$replica"
    found replicas warn "(mapped to 127.0.0.1:$replica) is another server than the one that is announced"
}
