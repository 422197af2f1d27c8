#!/usr/bin/env bats
# The ACL rules of the docs and of doctor's advice, on the oldest and the newest
# servers that the manual names. Those from conda-forge are left out where they were not installed.
# bats file_tags=once

load ../lib/helpers
load ../lib/doctor
load ../lib/recipes

BUILD=$TESTS/../build

# for_each_server FUNCTION PROGRAM...: calls FUNCTION with $PROGRAM set to the system's server, each given server
# and the newest ones, if installed.
for_each_server() {
    for PROGRAM in "$(command -v "${VLOCK_TEST_SERVER:-valkey}-server")" "${@:2}" \
        "$BUILD"/newest/{valkey/bin/valkey,redis/bin/redis}-server; do
        echo "--- $PROGRAM"
        [ ! -x "$PROGRAM" ] || "$1"
    done
}

admin_cli() { "${VLOCK_TEST_SERVER:-valkey}-cli" -s "$PWD/sock" "$@"; }
server_replies() { admin_cli ping >/dev/null 2>&1; }
server_accepts() { [ "$(admin_cli "$@")" = OK ]; }

# write_server_conf LINE...: writes ./server.conf with a unix socket and these lines.
write_server_conf() { printf '%s\n' "unixsocket \"$PWD/sock\"" "$@" >server.conf; }
start_configured_server() {
    background "$PROGRAM" "$PWD/server.conf" "$@" >/dev/null
    server=$!
    until_true 30 server_replies
}
stop_configured_server() {
    kill "$server"
    wait "$server"
}

# run_section TITLE: runs the commands of that section of the docs against the server, skipping its vlock.conf
# lines.
run_section() {
    export -f admin_cli
    recipe "$1" | grep -v '^[a-z-]* = ' | sed 's/valkey-cli -h [^ ]*\( -p 26379\)\?/admin_cli/' | bash -e
}

# apply_doctors_remedy CHECK OPTION...: runs the ACL SETUSER command that doctor suggests for CHECK, and checks that
# a run then works.
apply_doctors_remedy() {
    examine "${@:2}"
    read_remedy "$1"
    [ "${REMEDY[*]:0:2}" = 'ACL SETUSER' ]
    server_accepts "${REMEDY[@]}"
    gives 0 run -n "${@:2}" job -- true
}

check_server() {
    local line
    export VLOCK_URL=unix://$PWD/sock VLOCK_USER=vlock VLOCK_PASSWORD_FILE=password
    for line in "aclfile \"$PWD/users.acl\"" ''; do
        : >users.acl
        write_server_conf 'port 0' 'save ""' "$line"
        start_configured_server
        run_section 'A user for vlock'
        stop_configured_server
        start_configured_server
        gives 0 run job -- "$VLOCK_BIN" list
        [ -z "$line" ] || stop_configured_server
    done
    examine
    found acl ok 'may do all'
    [ "$(run_section 'A cluster' | sort -u)" = OK ]

    server_accepts acl setuser vlock reset on ">$(<password)"
    apply_doctors_remedy acl
    stop_configured_server
}

check_sentinel() {
    local port lacks
    port=$(python -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
    export VLOCK_URL=valkey+sentinel://127.0.0.1:$port/locks VLOCK_SENTINEL_USER=vlock \
        VLOCK_SENTINEL_PASSWORD_FILE=sentinel-password
    write_server_conf 'bind 127.0.0.1' "port $port" 'acl-pubsub-default allchannels' \
        "sentinel monitor locks 127.0.0.1 $PORT 1"
    start_configured_server --sentinel
    [ "$(run_section Sentinel | sort -u)" = OK ]
    stop_configured_server
    start_configured_server --sentinel
    gives 0 run -n job -- true
    examine
    hides 'ACL SETUSER' NOPERM

    for lacks in -@all -sentinel resetchannels; do
        server_accepts acl setuser vlock allchannels +@all "$lacks"
        apply_doctors_remedy sentinel
    done
    server_accepts acl setuser vlock -@all '+sentinel|master' +subscribe
    examine
    found sentinel ok 'ACL SETUSER vlock +sentinel|info-cache'
    server_accepts acl setuser vlock '+sentinel|info-cache'
    stop_configured_server
}

@test "the documented ACL rules work on each server version, and survive a restart with or without an ACL file" {
    for_each_server check_server "$OLD_REDIS"
}

# check_further_server: the recipe keeps the password of the first server, and leaves the user no foreign channel.
check_further_server() {
    write_server_conf 'port 0' 'save ""'
    start_configured_server
    run_section 'A user for vlock'
    [ -e first-password ] || cp -p password first-password
    cmp password first-password
    gives 0 run -u "unix://$PWD/sock" --user vlock --password-file first-password job -- true
    if [ "$PROGRAM" != "$OLD_REDIS" ]; then # which cannot limit channels
        admin_cli acl list | grep '^user vlock ' >rule
        not grep -e ' &\*' -e allchannels rule
        [[ $(REDISCLI_AUTH=$(<password) admin_cli --user vlock subscribe application </dev/null) == NOPERM* ]]
    fi
    stop_configured_server
}

@test "the recipe for the user gives several servers one password, and from Redis 6.2 on no channel of an application" {
    for_each_server check_further_server "$OLD_REDIS" "$BUILD/newest/redis-6.2/bin/redis-server"
}

@test "the documented Sentinel ACL user survives a restart, and doctor's ACL advice for it works" {
    start_server valkey
    for_each_server check_sentinel "$BUILD/newest/redis-6.2/bin/redis-server"
}
