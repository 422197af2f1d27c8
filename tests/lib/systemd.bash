# systemd.bash - runs the installed systemd as a private user manager for one test.
#
# The manager has its own cgroup, and its own mount, PID and network namespaces. It reads only the units in ./units.
# Inside, the test's directory is /run/test, ./bin is /usr/local/sbin, and ./vlock.conf points the units to the
# server locks.example. The test reaches the same server through $VLOCK_URL.
# shellcheck shell=bash

SYSTEMD=/lib/systemd/systemd
NAMESPACES=(--mount --net --pid --cgroup)

# start_systemd [SERVER_OPTION...]: starts the manager and the server, or skips the test.
start_systemd() {
    local group target server=${VLOCK_TEST_SERVER:-valkey}
    [ -x $SYSTEMD ] || skip 'there is no systemd here'
    command -v ip >/dev/null || skip 'there is no ip(8) here'
    unshare "${NAMESPACES[@]}" --fork --mount-proc true 2>/dev/null || skip 'this user cannot make namespaces'
    group=$(findmnt -nt cgroup2 -o TARGET | head -1)
    [ -n "$group" ] || skip 'there is no cgroup2 here'
    GROUP=$(mktemp -d "$group$(sed -n 's/^0:://p' /proc/self/cgroup)/vlock-test-XXXXXX" 2>/dev/null) ||
        skip 'no control group can be made here'
    chmod 755 . "$GROUP"
    mkdir -p bin none units/service.d
    cp "$VLOCK_BIN" bin/vlock
    echo '127.0.0.1 localhost locks.example' >hosts
    for target in default basic shutdown network network-online; do echo '[Unit]' >units/$target.target; done
    printf '%s\n' '[Service]' WorkingDirectory=/run/test StandardOutput=append:/run/test/journal \
        Environment=VLOCK_CONFIG=/run/test/vlock.conf >units/service.d/test.conf
    echo 'url = valkey://locks.example' | install -m 644 /dev/stdin vlock.conf
    cat >boot <<'SH'
mount -t tmpfs tmpfs /run
mount --make-shared /run # credentials are mounted below it, from another namespace
mkdir -p /run/systemd/system /run/user /run/test
mount --bind . /run/test
mount --bind bin /usr/local/sbin
mount --bind hosts /etc/hosts
mount -t tmpfs tmpfs /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
ip link set lo up
: >booted
env -i HOME=/run/test XDG_RUNTIME_DIR=/run/user SYSTEMD_UNIT_PATH=/run/test/units \
    SYSTEMD_GENERATOR_PATH=/run/test/none SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/run/test/none \
    "$1" --user --log-target=console &
shift
"$@" &
wait
SH
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    setpriv --pdeathsig KILL sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$GROUP" \
        unshare "${NAMESPACES[@]}" --fork --mount-proc --kill-child sh -e boot $SYSTEMD \
        "$server-server" --bind 127.0.0.1 --save '' --logfile server.log --unixsocket "$PWD/sock" "$@" >boot.log 2>&1 3>&- &
    HOST=$!
    until_true 30 eval "[ -e booted ] || is_over $HOST"
    [ -e booted ] || skip "systemd cannot have a place of its own here: $(tail -1 boot.log)"
    INIT=$(pgrep -P $HOST)
    export VLOCK_URL=unix://$PWD/sock SOCK=$PWD/sock SERVER_KIND=$server
    until_true 30 test -S sock
    until_true 30 user_systemctl is-active -q default.target 2>/dev/null
}

# Ends the manager and all that it has started. A teardown() begins with this.
end_systemd() {
    [ -n "${BATS_TEST_COMPLETED-}" ] || tail -n 30 boot.log journal 2>/dev/null || :
    if [ -n "${HOST-}" ]; then
        kill -KILL "${INIT:-$HOST}" 2>/dev/null || :
        wait "$HOST" 2>/dev/null || :
    fi
    [ -z "${GROUP-}" ] || until_true 30 find "$GROUP" -depth -type d -exec rmdir {} + 2>/dev/null
}

# in_systemd_namespaces COMMAND...: runs COMMAND in the namespaces of the test's systemd.
in_systemd_namespaces() { nsenter -t "${INIT:?}" "${NAMESPACES[@]}" env -u DBUS_SESSION_BUS_ADDRESS XDG_RUNTIME_DIR=/run/user "$@"; }
user_systemctl() { in_systemd_namespaces systemctl --user "$@"; }

# while_frozen COMMAND...: runs COMMAND while systemd and all its units are frozen. SIGKILL still ends frozen
# processes.
while_frozen() {
    [ -e "$GROUP/cgroup.freeze" ] || skip 'this kernel cannot freeze a control group'
    echo 1 >"$GROUP/cgroup.freeze"
    until_true 30 has "$GROUP/cgroup.events" 'frozen 1'
    "$@"
    echo 0 >"$GROUP/cgroup.freeze"
}

# unit_property UNIT NAME...: prints the values on one line, in this order.
unit_property() {
    local all name values=()
    all=$'\n'$(user_systemctl show "$1" "${@/#/--property=}")
    for name in "${@:2}"; do
        [[ $all =~ $'\n'$name=([^$'\n']*) ]] && values+=("${BASH_REMATCH[1]}")
    done
    echo "${values[*]}"
}
unit_has_ended() { [[ $(unit_property "$1" ActiveState) == @(inactive|failed) ]]; }
