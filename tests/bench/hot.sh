#!/bin/sh
# hot.sh VLOCK: writes cmake/hot.txt, the functions that a run calls if it need not wait. VLOCK is the
# static program, with its symbols: build/release/vlock. cmake/hot.cmake says what the list is for.
# Needs valgrind, and valkey-server or redis-server.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
vlock=$(readlink -f "${1:?the vlock to watch}")
# shellcheck source=server.sh
. "$here/server.sh"

# watch URL [OPTION...]: runs vlock under callgrind, which writes a file for each process. A run
# that lasts calls more, so this repeats it until one was short. The first run also makes the lock's
# file, or loads the scripts.
watch() {
    set -- "$vlock" -q -u "$@" run -t 30s lock -- true
    "$@"
    for _ in $(seq 50); do
        rm -f "$work"/calls.*
        valgrind --tool=callgrind --show-below-main=yes --dump-before=execve \
            --log-file="$work/valgrind" --callgrind-out-file="$work/calls.%p" "$@"
        grep -qw guard_listen "$work"/calls.* || return 0
    done
    echo 'hot.sh: no run was short: try again when the machine is idle' >&2
    exit 1
}

# Lists the functions of that run under all their names, without suffixes such as .constprop.0.
# callgrind numbers them in the order of their first calls in each process.
called() {
    sed -nE "s/^c?fn=\(([0-9]+)\) ([^']+)$/\1 \2/p" "$work"/calls.* | sort -n | awk '
        NR == FNR { address[$3] = $1; sub(/\..*/, "", $3); names[$1] = names[$1] $3 "\n"; next }
        { printf "%s", names[address[$2]] }' "$work/symbols" -
}

nm "$vlock" | grep ' [tTW] ' >"$work/symbols"
{
    echo '# Written by tests/bench/hot.sh: see hot.cmake.'
    echo '# With the local store'
    watch "local:$work/locks"
    called
    echo '# Only with --log'
    watch "local:$work/locks" --log "$work/events"
    called
    echo '# Only with a server'
    watch "valkey://localhost:$port"
    called
} >"$work/hot"
awk '!seen[$0]++' "$work/hot" >"$here/../../cmake/hot.txt"
