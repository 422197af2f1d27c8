#!/bin/sh
# measure.sh VLOCK [ROUNDS]: what `vlock run` costs beside flock(1): lock, run nothing, unlock,
# with nobody waiting, over TCP by address and by host name, over a unix socket, and on the local
# store. Ratios matter, times drift.
# Needs gcc, flock and valkey-server or redis-server; the server is its own and ends with it.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
vlock=$(readlink -f "${1:?the vlock to measure}")
rounds=${2:-200}
# shellcheck source=server.sh
. "$here/server.sh"

gcc -O2 -static -D_GNU_SOURCE -o "$work/rounds" "$here/rounds.c"
printf 'int main(void) { return 0; }\n' >"$work/nothing.c"
gcc -O2 -static -o "$work/nothing" "$work/nothing.c"

"$work/rounds" "$rounds" \
    -- flock flock "$work/file" "$work/nothing" \
    -- 'vlock tcp' "$vlock" -q -u "valkey://127.0.0.1:$port" run -t 30s lock "$work/nothing" \
    -- 'vlock name' "$vlock" -q -u "valkey://localhost:$port" run -t 30s lock "$work/nothing" \
    -- 'vlock unix' "$vlock" -q -u "unix://$work/socket" run -t 30s lock "$work/nothing" \
    -- 'vlock local' "$vlock" -q -u "local:$work/locks" run -t 30s lock "$work/nothing"
