#!/bin/sh
# measure.sh [VLOCK [ROUNDS]]: prints tables for docs/performance.md. The first has what it costs to run a
# program that does nothing under a free lock: with flock(1), vlock (default: build/release/vlock), the
# static/vlock beside it, redis-py's Lock, etcdctl lock and consul lock. Every round runs each of them once,
# in a new order (rounds.c). The second has the time of a hand-off.
#
# The servers belong to this script: they listen on the loopback device, write to no disk, and end
# with it. A tool that is not here is left out, and a line says so.
# Needs gcc, openssl, and valkey-server or redis-server. The others are in Debian's packages python3-redis,
# etcd-server and etcd-client, and consul (Debian 11 only).
set -eu
export LC_ALL=C # for the decimal point
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../packaging/lib.sh"
. "$here/../lib/machine.sh"
vlock=$(readlink -f "${1:-$here/../../build/release/vlock}")
static=${vlock%/*}/static/vlock
rounds=${2:-200}
export OPENSSL_CONF=/dev/null # OpenSSL's defaults, whatever this host's policy is
[ -x "$vlock" ] || die "there is no vlock at $vlock: build it, or name another"
server=$(command -v valkey-server || command -v redis-server) ||
    die "there is no valkey-server and no redis-server here"

# etcd syncs its data to files; keep them in memory, for a fair comparison
parent=$(TMPDIR=/dev/shm find_temporary_parent)
[ "$parent" = /dev/shm ] || say "programs cannot run in /dev/shm, so etcd keeps its data in $parent" >&2
work=$(mktemp -d "$parent/vlock-bench.XXXXXX")
pids=
clean_up() {
    # shellcheck disable=SC2086 # a list of pids
    [ -z "$pids" ] || kill $pids 2>/dev/null || :
    wait
    rm -rf "$work"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# next_port: sets `port` to the next one that is free.
port=$((20000 + $$ % 10000))
next_port() {
    port=$((port + 1))
    while grep -q "$(printf ':%04X ' $port)" /proc/net/tcp; do port=$((port + 1)); done
}

start_server() {
    "$@" >>"$work/log" 2>&1 &
    pids="$pids $!"
}

# retry COMMAND...: repeats COMMAND for up to 15 s, until its server has started and it succeeds.
retry() {
    last=$(($(date +%s) + 15))
    until timeout 5 "$@" >>"$work/log" 2>&1; do
        [ "$(date +%s)" -lt $last ] || return 1
        sleep 0.1
    done
}

start_valkey() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$work/key" \
        -out "$work/cert" -days 1 -subj /CN=bench -addext subjectAltName=IP:127.0.0.1 2>>"$work/log"
    next_port
    valkey=$port tcp=valkey://127.0.0.1:$port
    next_port
    tls=valkeys://127.0.0.1:$port
    start_server "$server" --port $valkey --bind 127.0.0.1 --unixsocket "$work/socket" --dir "$work" \
        --save '' --appendonly no --tls-port $port --tls-auth-clients no \
        --tls-cert-file "$work/cert" --tls-key-file "$work/key"
    retry "$vlock" -u "$tcp" run lock true
}

# find_redis_py: sets `python`; another python3 may come before Debian's in PATH.
find_redis_py() {
    for python in /usr/bin/python3 python3; do
        ! "$python" -c 'import redis' 2>/dev/null || return 0
    done
    return 1
}

start_etcd() {
    have etcd && have etcdctl || return
    next_port
    etcd=http://127.0.0.1:$port
    next_port
    start_server etcd --data-dir "$work/etcd" --initial-cluster "default=http://127.0.0.1:$port" \
        --listen-peer-urls "http://127.0.0.1:$port" \
        --initial-advertise-peer-urls "http://127.0.0.1:$port" \
        --listen-client-urls "$etcd" --advertise-client-urls "$etcd"
    retry etcdctl --endpoints "$etcd" lock lock true
}

start_consul() {
    have consul || return
    next_port
    consul=$port
    next_port
    set -- -server-port $port
    next_port
    start_server consul agent -dev -bind 127.0.0.1 -client 127.0.0.1 -http-port $consul "$@" \
        -serf-lan-port $port -serf-wan-port -1 -dns-port -1 -grpc-port -1
    retry consul lock -http-addr "127.0.0.1:$consul" lock true
}

# time_hand_offs FILE LOCKER...: ten commands queue behind a holder. Appends to FILE the microseconds from each
# of them to the next.
time_hand_offs() (
    file=$work/$1
    shift
    "$@" sleep 0.6 &
    sleep 0.1
    {
        for _ in 1 2 3 4 5 6 7 8 9 10; do "$@" "$work/stamp" & done
        wait
    } | sort -n | awk 'NR > 1 { print $1 - last } { last = $1 }' >>"$file"
    wait
)

median() { sort -n "$work/$1" | awk '{ value[NR] = $1 } END { print value[int((NR + 1) / 2)] }'; }

mkdir "$work/locks"
gcc -O2 -static -x c -o "$work/nothing" - <<'C'
int main(void) { return 0; }
C
gcc -O2 -static -x c -o "$work/stamp" - <<'C'
#include <stdio.h>
#include <time.h>
int main(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return printf("%lld\n", now.tv_sec * 1000000LL + now.tv_nsec / 1000) < 0;
}
C
gcc -O2 -static -D_GNU_SOURCE -o "$work/rounds" "$here/rounds.c"
cat >"$work/lock.py" <<'PY'
import subprocess
import sys

import redis

with redis.Redis(port=int(sys.argv[1])).lock("redis-py", timeout=60):
    status = subprocess.call(sys.argv[2:])
sys.exit(status)
PY

start_valkey || die "$server does not start: $(tail -n 3 "$work/log")"
versions="$("$vlock" --version), $(flock --version), $("$server" --version | cut -d ' ' -f 1-3)"
job=$work/nothing
set -- -- 'flock(1)' flock "$work/file" "$job"
for program in "$vlock" "$static"; do
    [ -x "$program" ] || { say "left out: $program, which is not built"; continue; }
    [ "$program" = "$vlock" ] && name=vlock || name='static vlock'
    set -- "$@" -- "$name, local" "$program" -u "local:$work/locks" run lock "$job" \
        -- "$name, unix socket" "$program" -u "unix://$work/socket" run lock "$job" \
        -- "$name, TCP" "$program" -u "$tcp" run lock "$job" \
        -- "$name, TCP by name" "$program" -u "valkey://localhost:$valkey" run lock "$job" \
        -- "$name, TLS" "$program" -u "$tls" --cacert "$work/cert" run lock "$job"
done
for store in "local:$work/locks" "$tcp"; do
    [ "$store" = "$tcp" ] && name=TCP || name=local
    for take in 1 2 8; do
        set -- "$@" -- "vlock, $name, $take of 8 slots" "$vlock" -u "$store" run --slots 8 --take $take pool "$job"
    done
done
if find_redis_py; then
    set -- "$@" -- "redis-py's Lock" "$python" "$work/lock.py" "$valkey" "$job"
    versions="$versions, redis-py $("$python" -c 'import redis; print(redis.__version__)')"
else
    say "left out: redis-py, which no python3 here can import"
fi
if start_etcd; then
    set -- "$@" -- 'etcdctl lock' etcdctl --endpoints "$etcd" lock lock "$job"
    versions="$versions, $(etcdctl version | head -n 1)"
else
    say "left out: etcdctl lock, as etcd or etcdctl is missing or does not start"
fi
if start_consul; then
    set -- "$@" -- 'consul lock' consul lock -http-addr "127.0.0.1:$consul" -shell=false lock "$job"
    versions="$versions, $(consul version | head -n 1)"
else
    say "left out: consul lock, as consul is missing or does not start"
fi

"$work/rounds" "$rounds" "$@" >"$work/result" || die "some runs failed: $(cut -f 1-3 "$work/result")"
say '| one run | median | 90th percentile | times flock | peak memory |'
say '| --- | --: | --: | --: | --: |'
awk -F '\t' 'NR > 1 {
    printf "| %s | %.1f ms | %.1f ms | %.1f | %.1f MiB |\n", $1, $4 / 1000, $6 / 1000, $9, $8 / 1024
}' "$work/result"

for _ in $(seq $(((rounds + 9) / 10))); do
    time_hand_offs 'flock(1)' flock "$work/file"
    time_hand_offs 'vlock, local' "$vlock" -q -u "local:$work/locks" run lock
    time_hand_offs 'vlock, TCP' "$vlock" -q -u "$tcp" run lock
done
say ''
say '| one hand-off | median | times flock |'
say '| --- | --: | --: |'
for name in 'flock(1)' 'vlock, local' 'vlock, TCP'; do
    awk -v name="$name" -v us="$(median "$name")" -v flock="$(median 'flock(1)')" \
        'BEGIN { printf "| %s | %.2f ms | %.1f |\n", name, us / 1000, us / flock }'
done
say ''
say "$rounds rounds; $versions"
