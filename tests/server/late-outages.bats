#!/usr/bin/env bats
# A late run (see run/late-runs.bats) that cannot reach its store, or may not renew its lock.
# bats file_tags=asan

load ../lib/helpers
load ../lib/clock
load ../lib/queues
load ../lib/holders

setup_file() {
    start_store valkey
    build_suspendable_clock
}

PERSISTENCE=(--appendonly yes --appendfsync always)

# finish_step [OPTION...]: acquires the lock with these options and the token file f, and runs a step. Writes ./late,
# which runs its arguments in that step's environment, and ./locked, a script that passes its arguments to `vlock
# script`, and exits with 5 once ./held is removed.
finish_step() {
    local kind=()
    [ "${1-}" != --shared ] || kind=(--shared)
    gives 0 acquire -t 2h --token-file f "$@" "$K"
    gives 0 run "${kind[@]}" --token-file f "$K" -- sh -c 'echo "#!/bin/sh"; export -p | grep "^export VLOCK_"'
    printf '%s\n' "$output" 'exec "$@"' | install /dev/stdin late
    install /dev/stdin locked <<'SH'
#!/bin/sh
eval "$("$VLOCK_BIN" script "$@") exit 1"
echo started
while [ -e held ]; do sleep 0.05; done
exit 5
SH
}

# start_late CMD...: starts CMD as late work, and sets LATE to its PID.
start_late() {
    touch held
    with_suspendable_clock background ./late "$@"
    LATE=$!
    until_true 30 has out started
}

@test "a late script that ends during an outage keeps its status, and warns" {
    own_server
    finish_step
    start_late ./locked -t 2h "$K"
    stop_server
    rm held
    ends 5 "$LATE"
    has err 'the lease could not be checked'
}

@test "a late script with --any that ends during an outage keeps its status, and does not call the lock lost" {
    own_server
    finish_step
    start_late ./locked --any "$K-other,$K"
    stop_server
    rm held
    ends 5 "$LATE"
    has err 'cannot tell whether the lock is still held'
    not has err 'released or lost'
}

@test "a release stops a late script with stop-if-taken that has tolerated an outage" {
    own_server "${PERSISTENCE[@]}"
    finish_step
    start_late ./locked -t 2h --on-lost stop-if-taken "$K"
    stop_server
    suspend_for 120
    until_true 30 has err 'goes on without it'
    start_again "${PERSISTENCE[@]}"
    gives 0 release --token-file f "$K"
    ends 79 "$LATE"
    has err 'its script is giving it up: stopping the command'
    is_free "$K"
}

@test "a late script reclaims its lock after a restart, with its fence, its kind and the rest of its lease" {
    own_server
    for option in -q --shared --pause-unless-done=1d; do
        finish_step $option
        gives 0 extend --replace --token-file f "$K" 50m
        before=$("$VLOCK_BIN" status --json "$K" | jq -c '[.fence, .shared, .holders[]?.fence]')
        start_late ./locked --shared -t 2h "$K"
        stop_server
        start_again
        until_true 30 gives 0 owned --token-file f "$K"
        rm held
        ends 5 "$LATE"
        gives 0 status --json "$K"
        jq -e "[.fence, .shared, .holders[]?.fence] == $before and .ttl_ms > 1200000 and .ttl_ms <= 3000000" <<<"$output"
        [[ $option != --pause* ]] || (($(cli pttl "$K") > 86400000))
        gives 0 release --token-file f "$K"
    done
}

@test "a late script tells a stop from a vanished key, as a step does" {
    finish_step
    start_late ./locked -t 2h --on-lost stop-if-taken "$K"
    cli del "$K"
    until_true 30 has err 'goes on without it'
    rm held f
    ends 79 "$LATE"
    for url in "$STORE_URL" "local:$PWD/locks"; do
        VLOCK_URL=$url finish_step
        start_late ./locked -t 2h --on-lost stop-if-taken "$K"
        vlock -u "$url" stop --yes -w 0 --note urgent "$K"
        ends 79 "$LATE"
        has err urgent
        rm f
    done
}

@test "a late script that has read its loss is stopped, even if the server then falls silent" {
    own_server
    start_proxy
    finish_step
    start_late ./locked -vv -t 2h -u "$PROXY_URL" --reply-timeout 2 "$K"
    until_true 30 has "$PROXY/log" HGET
    cli script flush
    gives 0 locked "$K" # loads peek.lua, so that only the renewal that asks for the cause needs EVAL
    rule late =EVAL
    gives 0 break --yes "$K"
    until_true 30 has "$PROXY/log" fired
    freeze "$SERVER_PID"
    ends 79 "$LATE"
    kill -CONT "$SERVER_PID"
}

@test "a late script that may not write is stopped if a restart has lost its lock" {
    reader=(--user reader on '>password' '~*' '&*' +@all -@write)
    own_server "${reader[@]}"
    for replicas in 0 1; do # the user may not write, and then nobody may
        finish_step
        start_late ./locked -t 2h -u "valkey://reader:password@127.0.0.1:$PORT" "$K"
        stop_server
        start_again "${reader[@]}" --min-replicas-to-write $replicas
        ends 79 "$LATE"
        rm f
    done
}

# has_recovered COUNT: so many failed renewals were followed by a confirmation of the lease.
has_recovered() { (($(grep renewed err | grep -A1 'could not be renewed yet' | grep -c ': renewed') >= $1)); }

# outlasts_lease: lets more than a third of the lease pass three times. Each time, the late script fails to renew it.
# The keeper's timer does not notice that time, so `reacquire` renews in its place.
outlasts_lease() {
    local third
    for third in 1 2 3; do
        suspend_for 41
        until_true 30 has_recovered $third
        with_suspendable_clock gives 0 reacquire --token-file f "$K"
    done
    rm held
    ends 5 "$LATE"
    end_keepers
}

@test "a late script of a user who may only read the server outlasts its lease while a keeper holds the lock" {
    cli acl setuser reader on '>password' '~*' '&*' +@all -@write
    finish_step --keep-alive $$
    start_late ./locked -v -t 2h -u "valkey://reader:password@127.0.0.1:$PORT" "$K"
    outlasts_lease
}

@test "a late script of a user who may only read the directory outlasts its lease while a keeper holds the lock" {
    ((EUID == 0)) || skip 'only root can change its user'
    cd "$(mktemp -d)"
    cp "$BATS_FILE_TMPDIR/suspend.so" .
    export VLOCK_URL=local:$PWD/locks
    finish_step --keep-alive $$
    chmod -R go=rX .
    start_late env HOME=/ LD_PRELOAD="$PWD/suspend.so" setpriv --reuid 65534 --regid 65534 --clear-groups \
        ./locked -v -t 2h "$K"
    outlasts_lease
    rm -r "$PWD"
}
