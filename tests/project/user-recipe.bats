#!/usr/bin/env bats
# The ACL rules of the docs, of vlock-protocol(7) and of doctor's advice, on the oldest and the newest
# servers that the manual names. Those from conda-forge are left out where they were not installed.
# bats file_tags=once

load ../lib/helpers
load ../lib/doctor
load ../lib/recipes

BUILD=$TESTS/../build

# each FUNCTION PROGRAM...: calls the function for this system's server, and for each of these that is there.
each() {
    for PROGRAM in "$(command -v "${VLOCK_TEST_SERVER:-valkey}-server")" "${@:2}" \
        "$BUILD"/newest/{valkey/bin/valkey,redis/bin/redis}-server; do
        echo "--- $PROGRAM"
        [ ! -x "$PROGRAM" ] || "$1"
    done
}

admin() { "${VLOCK_TEST_SERVER:-valkey}-cli" -s "$PWD/sock" "$@"; }
answers() { admin ping >/dev/null 2>&1; }
accepts() { [ "$(admin "$@")" = OK ]; }

# configure LINE...; serve [OPTION]; stop
configure() { printf '%s\n' "unixsocket \"$PWD/sock\"" "$@" >server.conf; }
serve() {
    background "$PROGRAM" "$PWD/server.conf" "$@" >/dev/null
    server=$!
    until_true 30 answers
}
stop() {
    kill "$server"
    wait "$server"
}

# follow TITLE: runs the section's commands against the server. The other lines are settings.
follow() {
    export -f admin
    recipe "$1" | grep -v '^[a-z-]* = ' | sed 's/valkey-cli -h [^ ]*\( -p 26379\)\?/admin/' | bash -e
}

# take_advice CHECK OPTION...: one remedy of doctor is enough.
take_advice() {
    examine "${@:2}"
    remedy_of "$1"
    [ "${REMEDY[*]:0:2}" = 'ACL SETUSER' ]
    accepts "${REMEDY[@]}"
    gives 0 run -n "${@:2}" job -- true
}

check_server() {
    local line rule
    export VLOCK_URL=unix://$PWD/sock VLOCK_USER=vlock VLOCK_PASSWORD_FILE=password
    for line in "aclfile \"$PWD/users.acl\"" ''; do
        : >users.acl
        configure 'port 0' 'save ""' "$line"
        serve
        follow 'A user for vlock'
        stop
        serve
        gives 0 run job -- "$VLOCK_BIN" list
        [ -z "$line" ] || stop
    done
    examine
    found acl ok 'may do all'
    [ "$({ follow 'A cluster' && follow 'Acknowledged replicas'; } | sort -u)" = OK ]

    rule=$(sed -n '/^ACL SETUSER vlock on/,/^\.Ed/{/^\.Ed/q; p}' "$TESTS/../man/vlock-protocol.7" | tr '\n' ' ')
    if admin info server | grep -q ^redis_version:6; then # as the page says
        rule="$(sed -E 's/resetchannels|&vlock:\*|\+(spublish|ssubscribe|pubsub\|shardnumsub)//g' <<<"$rule") +hello"
    fi
    read -ra rule <<<"${rule/PASSWORD/$(<password)}"
    accepts "${rule[@]}"
    gives 0 run job -- true

    accepts acl setuser vlock reset on ">$(<password)"
    take_advice acl
    stop
}

check_sentinel() {
    local port lacks
    port=$(python -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
    export VLOCK_URL=valkey+sentinel://127.0.0.1:$port/locks VLOCK_SENTINEL_USER=vlock \
        VLOCK_SENTINEL_PASSWORD_FILE=sentinel-password
    configure 'bind 127.0.0.1' "port $port" 'acl-pubsub-default allchannels' \
        "sentinel monitor locks 127.0.0.1 $PORT 1"
    serve --sentinel
    [ "$(follow Sentinel | sort -u)" = OK ]
    stop
    serve --sentinel
    gives 0 run -n job -- true
    examine
    hides 'ACL SETUSER' NOPERM

    for lacks in -@all -sentinel resetchannels; do
        accepts acl setuser vlock allchannels +@all "$lacks"
        take_advice sentinel
    done
    accepts acl setuser vlock -@all '+sentinel|master' +subscribe
    examine
    found sentinel ok 'ACL SETUSER vlock +sentinel|info-cache'
    accepts acl setuser vlock '+sentinel|info-cache'
    stop
}

@test "A user for vlock works after a restart, with and without an ACL file, and so do the other rules" {
    each check_server "$OLD_REDIS"
}

@test "the user of the Sentinels works after a restart, and so does doctor's advice for it" {
    start_server valkey
    each check_sentinel "$BUILD/newest/redis-6.2/bin/redis-server"
}
