#!/usr/bin/env bats
# --min-replicas: a lock counts only when so many replicas have it. Each primary here has two replicas.
# also on: cluster sentinel cluster-newest-valkey sentinel-newest-redis
# shellcheck disable=SC2016 # the commands of `run` expand their own variables
# bats file_tags=quick

load ../lib/helpers
load ../lib/queues
load ../lib/crowds

TOPOLOGY=$(store_of_this_file)
TOPOLOGY=${TOPOLOGY/local/replicated}
export BATS_TEST_NAME_PREFIX="$TOPOLOGY: "
TOPOLOGY=${TOPOLOGY%-newest-*}

# Starts a topology for this test. Sets PRIMARY and REPLICAS to the ports of the nodes that have $K.
use_topology() {
    export STORE=$TOPOLOGY
    start_rig "$TOPOLOGY" --replicas 2
    use_rig
    PRIMARY=$(rig primary "$K")
    mapfile -t REPLICAS < <(rig replicas "$K")
}

# promote PORT: without Sentinels or a cluster, the operator changes the URL as well.
promote() {
    rig promote "$1"
    VLOCK_URL=$(rig url)
}

# This causes no failover, because replicas do not vote on one.
freeze_replicas() { rig freeze "${REPLICAS[@]}"; }

# await_two_more_wait_calls: waits until the primary has received two more WAIT commands.
await_two_more_wait_calls() { until_true 30 has_wait_calls $(($(calls_on "$PRIMARY" wait) + 2)); }
has_wait_calls() { (($(calls_on "$PRIMARY" wait) >= $1)); }

# succeeds_with_retries ARG...: as `gives 0`. A replica has a second to answer, so a busy machine may need
# another try.
succeeds_with_retries() { gives_in_time 0 "$@"; }

@test "with --min-replicas 1 of 2, a failover can lose a lock" {
    use_topology
    rig detach "${REPLICAS[1]}"
    succeeds_with_retries acquire -n --min-replicas 1 --token first -t 10m "$K"
    promote "${REPLICAS[1]}"
    gives 0 acquire -n --token second -t 10m "$K"
}

@test "a reclaim counts only when the replicas have acknowledged it" {
    [ "$TOPOLOGY" = replicated ] || skip 'this restarts a primary that nobody replaces'
    use_topology
    background "$VLOCK_BIN" run -v --min-replicas 2 -w 10m -t 1h "$K" -- sh -c ': >began; until [ -e end ]; do sleep 0.05; done'
    holder=$!
    until_true 30 test -e began
    freeze_replicas
    rig kill "$PRIMARY"
    rig revive "$PRIMARY"
    until_true 30 has err "reclaimed $K"
    await_two_more_wait_calls
    sed -n '/reclaimed/,$p' err | not grep 'renewed, '
    rig revive "${REPLICAS[@]}"
    until_true 30 eval "sed -n '/reclaimed/,\$p' err | grep -q 'renewed, '"
    touch end
    ends 0 $holder
}

@test "with --min-replicas 2 of 2, no lock is granted that a failover could lose" {
    use_topology
    export VLOCK_MIN_REPLICAS=2
    succeeds_with_retries acquire -n --token first -t 10m "$K"
    rig detach "${REPLICAS[1]}"
    late=$K-late
    [ "$TOPOLOGY" != cluster ] || late=$(rig name-on "$PRIMARY" "$late")
    gives 69 acquire -n -t 10m "$late"
    says 'of 2 replicas acknowledged'
    prints ''
    is_free "$late"
    promote "${REPLICAS[1]}"
    held_by "$K" first
    gives 75 acquire -t 60 -n "$K"
}

# bats test_tags=all,long
@test "with 2 of 2 replicas, a planned failover under a stream of acquires loses none" {
    use_topology
    start_bulk_session -t 1h --min-replicas 2
    for ((n = 1; ; n++)); do
        [ ! -e enough ] || break
        echo "$n acquire -w 2s {$K}-$n"
        pause 0.01
    done >&"$TO" 3>&- &
    stream=$!
    await_replies 50 acquired
    rig replace "$PRIMARY"
    rig heal
    : >enough
    wait $stream
    kill -KILL "$SESSION"
    awk '$3 == "acquired" { print $6 }' heard | sort >granted
    cli keys "{$K}-*" | sort >kept
    [ -z "$(comm -23 granted kept)" ]
}

# bats test_tags=long
@test "with frozen replicas, the command is stopped before the last replicated lease ends" {
    use_topology
    find_python
    background "$VLOCK_BIN" run -w 10m --min-replicas 2 -t 12s "$K" -- \
        "$PYTHON" "$TESTS/tools/heartbeat.py" beat deaf
    holder=$!
    until_true 30 test -s beat
    await_renewal
    rig synced "$K"
    freeze_replicas
    lease_ends=$(cli pexpiretime "$K")
    ends 79 $holder
    has err 'replicas acknowledged'
    # Allow for the longest gap between two heartbeats, which is how long this machine may stall a process.
    for file in beat beat.deaf; do awk -v end="$lease_ends" '{ exit $1 >= end + $2 }' $file; done
}

@test "with frozen replicas, a lock that was handed off is not acquired until they are back" {
    use_topology
    take -t 10m "$K"
    stand A --min-replicas 2
    freeze_replicas
    gives 0 release --min-replicas 2 --token "$TOKEN" "$K"
    await_two_more_wait_calls
    not was_served A
    rig heal
    all_served A
}

@test "with frozen replicas, an acquire that is sent again on a new connection does not succeed" {
    use_topology
    freeze_replicas
    serve_later A -w 10m --min-replicas 2
    until_true 30 is_held "$K"
    rig cut
    await_two_more_wait_calls
    not was_served A
    rig heal
    all_served A
    is_free "$K"
}

@test "with a frozen replica, commands that lengthen a lease exit with 69, and the others work" {
    use_topology
    gives 0 acquire -t 10m --token-file token "$K"
    export VLOCK_MIN_REPLICAS=2
    rig freeze "${REPLICAS[0]}"
    gives 69 extend --token-file token "$K" 1m
    says 'of 2 replicas acknowledged'
    gives 69 reacquire --token-file token "$K"
    gives 0 owned --token-file token "$K"
    gives 0 status "$K"
    gives 0 list
    gives 75 acquire -t 60 -n "$K"
    cli del "$K"
    gives 69 reacquire --recover --token-file token "$K"
    gives 0 break --yes "$K"
    gives 69 run -n -t none "$K" -- touch ran
    [ ! -e ran ]
    is_free "$K"
}

# bats test_tags=all
@test "a waiter that is ended while the replicas are frozen leaves no lock behind" {
    use_topology
    freeze_replicas
    serve_later A -w 10m --min-replicas 2 -t 1h
    await_two_more_wait_calls
    kill -TERM "${WAITER[A]}"
    ends 143 "${WAITER[A]}"
    until_true 10 is_free "$K"
}

# bats test_tags=all
@test "a holder and a keeper go on through a short loss of a replica" {
    use_topology
    start_holder -w 10m --min-replicas 2
    K=$K-kept start_keeper --min-replicas 2 -t 10m -w 100s
    rig freeze "${REPLICAS[0]}"
    cli pexpire "$K" 400000
    await_two_more_wait_calls
    rig heal
    holder_restores_lease
    K=$K-kept holder_restores_lease
    finish_holder
    all_served H
    kill "$OWNER"
    await_keepers
    is_free "$K-kept"
}

@test "a keeper sends WAIT at each renewal" {
    use_topology
    start_keeper --min-replicas 2 -t 9s -w 100s
    await_two_more_wait_calls
    kill "$OWNER"
    await_keepers
}

# Only a renewal that the replicas have acknowledged counts, and five take longer than one lease.
# bats test_tags=all,long
@test "a session with --min-replicas keeps its locks beyond their first lease" {
    use_topology
    start_bulk_session -t 90s --min-replicas 2 --reply-timeout 5m # also limits the releases at exit
    send_numbered 50 "a& acquire $K-&"
    await_replies 50 acquired
    for _ in 1 2 3 4 5; do K=$K-50 await_renewal; done
    not has heard lost
    [ "$(held_count)" = 50 ]
    end_bulk_session
    [ "$(held_count)" = 0 ]
}

# long_lease_count_is PORT MS COUNT: exactly COUNT locks of the session have a TTL above MS on that node. The
# pattern excludes the tombstones of retried acquires.
long_lease_count_is() {
    local count='local n = 0
        for _, key in ipairs(redis.call("keys", ARGV[1])) do
            if key:find("}%-%d+$") and redis.call("pttl", key) > tonumber(ARGV[2]) then n = n + 1 end
        end
        return n'
    [ "$(rig on "$1" eval "$count" 0 "{$K}-*" "$2")" = "$3" ]
}

# A new connection renews every lock at once, so no lease has to be short.
# bats test_tags=all
@test "a session renews 10,000 locks at once after a reconnect, and waits for the replicas" {
    use_topology
    start_bulk_session -t 2h --min-replicas 2 --reply-timeout 5m
    send_numbered 10000 "a& acquire {$K}-&"
    await_replies 10000 acquired
    until_true 30 long_lease_count_is "$PRIMARY" 3600000 10000
    seq 10000 | sed "s/.*/pexpire {$K}-& 3600000/" | valkey-cli -p "$PRIMARY" >/dev/null
    before=$(calls_on "$PRIMARY" wait)
    valkey-cli -p "$PRIMARY" client kill type normal
    until_true 30 long_lease_count_is "$PRIMARY" 3600000 10000
    until_true 30 has_wait_calls $((before + 1))
    not has heard lost
    end_bulk_session
    long_lease_count_is "$PRIMARY" 0 0 || { valkey-cli -p "$PRIMARY" keys "{$K}-*[0-9]" | head && cat err && false; }
}

# bats test_tags=all
@test "the command inherits --min-replicas, and with 0 vlock sends no WAIT" {
    use_topology
    before=$(calls_on "$PRIMARY" wait)
    gives 0 run --min-replicas 0 "$K" -- sh -c '"$VLOCK_BIN" extend "$VLOCK_NAME" 1m'
    [ "$(calls_on "$PRIMARY" wait)" = "$before" ]
    gives 0 run -w 10m --min-replicas 2 "$K" -- sh -c 'echo "$VLOCK_MIN_REPLICAS"'
    prints 2
    echo 'min-replicas = 3' >vlock.conf
    VLOCK_CONFIG=$PWD/vlock.conf gives 69 run -n "$K" true
    says 'of 3 replicas acknowledged' 'only for a replica that is gone for good'
}

@test "--min-replicas does not shorten the TTL of a yearly job's record" {
    use_topology
    succeeds_with_retries run --min-replicas 2 --once "$(date -d '-10 days' '+0 0 1 %-m *')" "$K" -- true
    [ "$(valkey-cli -p "$PRIMARY" ttl "{$K}:vlock:fence")" -gt $((350 * 86400)) ]
    succeeds_with_retries run --min-replicas 2 "$K" -- true
    [ "$(valkey-cli -p "$PRIMARY" ttl "{$K}:vlock:fence")" -gt $((350 * 86400)) ]
}

# bats test_tags=all
@test "a user without WAIT gets no lock, and is told what it lacks" {
    use_topology
    rig each acl setuser default -wait
    gives 77 acquire -t 60 -n --min-replicas 2 "$K"
    [[ ${stderr,,} == *wait* ]]
    is_free "$K"
}

# The instant between the script and WAIT is too short to hit with a real failover.
@test "a run retries if the primary is demoted just before WAIT" {
    [ "$TOPOLOGY" = replicated ] || skip 'the proxy stands before one server'
    use_topology
    start_proxy
    rule 'instead =WAIT ERR WAIT cannot be used with replica instances. Please also note that'
    gives 0 -u "$PROXY_URL" run -w 100s --min-replicas 2 "$K" true
    has "$PROXY/log" fired
}

# bats test_tags=all
@test "--min-replicas works in a database other than 0, and writes to no other database" {
    [ "$TOPOLOGY" != cluster ] || skip 'a cluster has one database'
    use_topology
    VLOCK_URL+=/3
    succeeds_with_retries acquire -n --min-replicas 2 -t 10m "$K"
    for port in "${REPLICAS[@]}"; do [ "$(rig on "$port" info keyspace | grep -o '^db[0-9]*')" = db3 ]; done
    freeze_replicas
    gives 69 acquire -t 60 -n --min-replicas 2 "$K-2"
}

# bats test_tags=all
@test "doctor reports a --min-replicas that differs from the number of replicas" {
    use_topology
    min_replicas_findings() { jq -c '[.checks[] | select(.result != "ok" and (tostring | test("min-replicas")))]' <<<"$output"; }
    vlock doctor --json --min-replicas 2
    [ "$(min_replicas_findings)" = '[]' ]
    for count in 1 3; do
        vlock doctor --json --min-replicas $count
        [ "$(min_replicas_findings)" != '[]' ]
    done
}

# bats test_tags=all
@test "redis-py's Sentinel client and vlock share locks, both ways, also after a failover" {
    [ "$TOPOLOGY" = sentinel ] || skip 'there are no Sentinels'
    use_topology
    CLIENT="redis.Sentinel([('127.0.0.1', port) for port in [$(rig sentinels | paste -sd,)]])"
    CLIENT+=".master_for('$SERVICE')"
    check_redis_py_interop
    rig failover kill
    rig heal # On a busy machine a second failover may follow, which would lose redis-py's lock.
    check_redis_py_interop
}
