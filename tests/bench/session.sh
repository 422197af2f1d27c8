#!/bin/sh
# session.sh VLOCK [ROUNDS [LOCKS]]: what many locks cost through `vlock session`, beside a program that
# sends the same scripts by hiredis (pipelined.c). VLOCK must stand in the folder it was built in.
# Needs gcc, valkey-server and valkey-cli; the server is its own and ends with it.
set -eu
export LC_ALL=C # for the decimal point
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib/machine.sh"
vlock=$(readlink -f "${1:?the vlock to measure}")
shift
parent=$(find_temporary_parent)
work=$(mktemp -d "$parent/vlock-bench.XXXXXX")
pid=
trap '[ -z "$pid" ] || kill "$pid" 2>/dev/null; rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
compile() { gcc -O2 -D_GNU_SOURCE -o "$work/pipelined" "$here/pipelined.c" "$@"; }
if [ -e "${vlock%/*}/libvlock_hiredis.a" ]; then
    compile -I "$here/../../build/hiredis" "${vlock%/*}/libvlock_hiredis.a"
else
    # shellcheck disable=SC2046 # options
    compile $(pkg-config --cflags --libs hiredis)
fi
valkey-server --port 0 --unixsocket "$work/socket" --dir "$work" --save '' --appendonly no \
    >"$work/log" 2>&1 &
pid=$!
until [ -S "$work/socket" ]; do sleep 0.1; done
"$vlock" -q -u "unix://$work/socket" run first -- true # waits out the restart grace

# The hashes of the scripts, as a session sends them.
valkey-cli -s "$work/socket" monitor >"$work/seen" &
monitor=$!
until [ -s "$work/seen" ]; do sleep 0.1; done
printf '1 acquire a\n2 release a\n3 acquire a\n4 release a\n' |
    "$vlock" -q -u "unix://$work/socket" session >/dev/null
until [ "$(grep -c '"a" "{a}' "$work/seen")" -ge 4 ]; do sleep 0.1; done
kill $monitor
# shellcheck disable=SC2046 # two hashes
"$work/pipelined" "$work/socket" \
    $(sed -n 's/.*"EVALSHA" "\([0-9a-f]*\)" "5" "a".*/\1/p' "$work/seen" | awk '!seen[$0]++') \
    "$vlock" "$@"
