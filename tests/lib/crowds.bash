# crowds.bash - for the suites that put holders, waiters and sessions through the faults of a
# topology. It needs queues.bash.
# shellcheck shell=bash

# hold [OPTION...]: a `vlock run` that has $K until let_go. Its label is H.
hold() {
    : >hold.H
    serve_later H -t 10m "$@"
    until_true 30 holds_or_ended
    was_served H || { cat err.H && return 1; }
}
holds_or_ended() { was_served H || is_over "${WAITER[H]}"; }
# shellcheck disable=SC2034 # for one_was_late
let_go() { FREED_MS=$((${EPOCHREALTIME/./} / 1000)) && rm hold.H; }

# is_renewed: the holder of $K, whose TTL is 10m, restores its lease at the present primary.
is_renewed() {
    [ "$(cli pexpire "$K" 400000)" = 1 ]
    until_true 30 lease_exceeds 400000 || { cat err* && return 1; }
}
lease_exceeds() { (($(pttl_of "$K") > $1)); }

# sees_renewal: waits until the lease of $K ends later than it does now.
sees_renewal() { until_true 10 ends_after "$(cli pexpiretime "$K")" || { cat err* && return 1; }; }
ends_after() { (($(cli pexpiretime "$K") > $1)); }

# keep_alive [OPTION...]: a keeper has $K for the process $OWNER, with the token file `token`.
keep_alive() {
    background sleep 1000
    OWNER=$!
    gives 0 acquire --keep-alive="$OWNER" --token-file token "$@" "$K"
}

# crowd ARG...: starts a session whose answers go to the file `heard`. Sets SESSION and TO.
crowd() {
    mkfifo to
    setpriv --pdeathsig KILL "$VLOCK_BIN" session "$@" <to >heard 2>err 3>&- &
    SESSION=$!
    exec {TO}>to
}

# for_each COUNT REQUEST: sends it for each number from 1, which stands for & in it.
for_each() { seq "$1" | sed "s/.*/$2/" >&"$TO"; }

# has_heard COUNT WORD: so many answers have this word.
has_heard() { (($(grep -c "^[^ ]* [0-9]* $2 " heard) >= $1)); }
hears() { until_true 30 has_heard "$@" || { cut -d' ' -f2,3 heard | sort | uniq -c && head err && return 1; }; }

disperse() {
    exec {TO}>&-
    ends 0 "$SESSION"
}

# held_count: how many locks have a name that begins with $K-.
held_count() { cli keys "$K-*" | grep -c . || true; }

# calls_on PORT COMMAND: how often that node has run it.
calls_on() {
    rig on "$1" info commandstats | sed -n "s/^cmdstat_$2:calls=\([0-9]*\).*/\1/p" | grep . || echo 0
}

json_has() { jq -e "$@" <<<"$output" >/dev/null; }

# redis_py CODE [ARG]: runs it with `lock`, redis-py's Lock for $K on the client that $CLIENT makes.
redis_py() {
    python -c "import sys, redis
lock = $CLIENT.lock(sys.argv[1], timeout=600)
$1" "$K" "${@:2}"
}

# Each excludes the other, and a waiter of vlock hears of redis-py's release.
shares_with_redis_py() {
    local token
    rm -f served
    token=$(redis_py 'assert lock.acquire(blocking=False); print(lock.local.token.decode())')
    gives 75 acquire -n "$K"
    gives 0 extend --token "$token" "$K" 1m
    : >hold.H
    stand H -t 10m
    redis_py 'lock.local.token = sys.argv[2].encode(); lock.release()' "$token"
    until_true 30 was_served H
    redis_py 'assert lock.locked() and not lock.acquire(blocking=False)'
    let_go
    all_served H
    is_free "$K"
}
