# nameserver.bash - a name server for tests that replace /etc/resolv.conf in a mount namespace.
# shellcheck shell=bash

# start_nameserver: starts tools/nameserver.py with the zone ns/zone, on a loopback address, which it stores in NS.
start_nameserver() {
    local _
    find_python
    for _ in 1 2 3 4 5; do
        NS=127.53.$((RANDOM % 256)).$((1 + RANDOM % 254))
        setpriv --pdeathsig KILL "$PYTHON" "$TESTS/tools/nameserver.py" "$NS" ns 2>ns/err 3>&- &
        NS_PID=$!
        until_true 10 listens_or_ended && [ -e ns/ready ] && return
    done
    cat ns/err
    return 1
}

listens_or_ended() { [ -e ns/ready ] || ! kill -0 "$NS_PID" 2>/dev/null; }

# Prints the program, and the static one if it was built.
programs() { ls "$VLOCK_BIN" "${VLOCK_BIN%/*}/static/vlock" 2>/dev/null; }
