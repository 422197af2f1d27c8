#!/usr/bin/env bats
# vlock doctor reports a failure under the check that its cause belongs to, with advice for that cause.

load ../lib/helpers
load ../lib/doctor

setup_file() { start_store local; }

start_persistent_server() {
    start_server valkey "$@"
    turn_on_persistence
    export VLOCK_URL=valkey://127.0.0.1:$PORT
}

# assert_errors STATUS CHECK...: doctor has exited with STATUS, and has one error for each CHECK, in this order.
assert_errors() {
    [ "$status" -eq "$1" ]
    [ "$(jq -r '.checks[] | select(.result == "fail").check' <<<"$output" | xargs)" = "${*:2}" ]
}

# assert_advice CHECK TEXT: the advice for the error of CHECK contains TEXT.
assert_advice() {
    jq -e --arg check "$1" --arg text "$2" \
        'any(.checks[]; .check == $check and .result == "fail" and (.remedy | contains($text)))' <<<"$output"
}

@test "a missing password, a missing user and a wrong user each get their own advice" {
    start_persistent_server
    cli acl setuser ci on '>pw' '~*' '&*' +@all >/dev/null
    cli config set requirepass other >/dev/null
    examine
    assert_errors 77 acl
    assert_advice acl --password-file
    VLOCK_PASSWORD=pw examine
    assert_errors 77 acl
    assert_advice acl --user
    VLOCK_PASSWORD=pw examine --user nobody
    assert_errors 77 acl
    assert_advice acl 'ACL LIST'
    VLOCK_PASSWORD=pw examine --user ci
    assert_errors 0
}

@test "for a password file that the user may not read, the advice names the access to it" {
    start_persistent_server
    echo pw >password
    chmod 0 password
    as_user=()
    ((EUID != 0)) || as_user=(setpriv --bounding-set '-dac_override,-dac_read_search')
    observe "${as_user[@]}" "$VLOCK_BIN" doctor --json --password-file password
    assert_errors 78 config
    found config fail 'Permission denied'
    assert_advice config 'access to its file'
}

# shellcheck disable=SC2016 # an inner shell expands the quoted code
@test "protected mode gets the server's first sentence, and advice that lets the client in" {
    unshare -rn ip link set lo up 2>/dev/null || skip 'this user cannot create a network namespace'
    # The server refuses all addresses but those of loopback, so it gets a network of its own.
    start_protected_server() {
        without sock
        background unshare -rn sh -ec 'ip link set lo up; ip address add 192.0.2.7/32 dev lo
            exec "$0-server" "$PWD/conf"' "${VLOCK_TEST_SERVER:-valkey}"
        server=$!
        until_true 30 test -S sock
    }
    printf '%s\n' 'protected-mode yes' 'save ""' 'unixsocket sock' >conf
    start_protected_server
    "${VLOCK_TEST_SERVER:-valkey}-cli" -s sock config rewrite # from now on, requirepass in the file has no effect
    in_its_network() {
        observe nsenter -t "$server" -U -n --preserve-credentials "$VLOCK_BIN" -u valkey://192.0.2.7 "$@"
    }
    has_reached_server() { in_its_network doctor --json && [ "$status" -ne 69 ]; }
    until_true 30 has_reached_server
    [ "$status" -eq 77 ]
    jq -e '.checks[] | select(.result == "fail") | (.finding | test("protected mode") and length < 200) and
        (.remedy | contains("ACL SETUSER default"))' <<<"$output"
    in_its_network run "$K" -- true
    [ "$status" -eq 77 ]
    says 'protected mode' 'ACL SETUSER default' 'ACL SAVE' docs/topologies.md
    hides 'protected-mode no'
    grep -oE "ACL SETUSER default '>PASSWORD'|CONFIG REWRITE" <<<"$stderr" | sed s/PASSWORD/pw/ |
        "${VLOCK_TEST_SERVER:-valkey}-cli" -s sock
    kill -KILL "$server"
    wait "$server" || :
    start_protected_server
    until_true 30 has_reached_server
    found acl fail NOAUTH
    VLOCK_PASSWORD=pw in_its_network run "$K" -- true
    [ "$status" -eq 0 ]
    kill -KILL "$server"
    wait "$server" || :
}

@test "an unknown CA, a missing client certificate and a plain URL each get their own advice" {
    start_persistent_server --tls
    examine -u "valkeys://localhost:$TLS_PORT"
    assert_errors 77 tls
    assert_advice tls --cacert
    not assert_advice tls --key
    examine -u "valkey://localhost:$TLS_PORT"
    assert_errors 69 reach
    assert_advice reach valkeys://
    cli config set tls-auth-clients yes >/dev/null
    examine -u "valkeys://localhost:$TLS_PORT" --cacert "$CERTS/ca.crt"
    assert_errors 77 tls
    assert_advice tls 'client certificate'
}

@test "a certificate for another name, a frozen TLS port and a full server each get their own advice" {
    start_persistent_server --tls
    tls=(-u "valkeys://localhost:$TLS_PORT" --cacert "$CERTS/ca.crt")
    examine "${tls[@]}" --sni elsewhere.test
    assert_advice tls 'connect by a name'
    freeze "$SERVER_PID"
    vlock doctor --json "${tls[@]}"
    kill -CONT "$SERVER_PID"
    assert_advice reach 'not frozen'
    exec {only_client}<>"/dev/tcp/127.0.0.1/$PORT"
    printf 'config set maxclients 1\r\n' >&"$only_client"
    read -ru "$only_client"
    examine
    assert_advice reach 'raise maxclients in its configuration'
    examine "${tls[@]}"
    assert_advice reach 'compare connected_clients'
}

@test "words in the name of a socket or a file do not change the advice" {
    examine -u "unix://$PWD/maxclients"
    assert_advice reach 'check the URL'
    start_persistent_server --tls
    cp "$CERTS/client.crt" subjectAltName
    examine -u "valkeys://localhost:$TLS_PORT" --cacert subjectAltName
    assert_advice tls 'the certificate of the CA'
}

@test "a refused test lock is explained once, under the check of its cause" {
    start_persistent_server
    examine -u "$VLOCK_URL/99"
    assert_errors 78 config lock
    assert_advice config database
    assert_advice lock "'config'"
    found 'round trip' skip
    not found stale skip 'name a server'
    cli config set maxmemory 1 >/dev/null
    examine
    assert_errors 77 memory lock
    assert_advice memory maxmemory
    cli config set maxmemory 0 min-replicas-to-write 1 >/dev/null
    examine_for lock
    assert_errors 69 replicas lock
    assert_advice replicas 'connect its replicas again'
    not found replicas ok
    cli config set min-replicas-to-write 0 >/dev/null
    primary=$PORT
    start_persistent_server --replicaof 127.0.0.1 "$primary"
    examine
    assert_errors 77 role lock
    assert_advice role "valkey://127.0.0.1:$primary"
}

@test "a prefix that is too long fails the check config, not the check directory" {
    mkdir locks
    examine -u "local:$PWD/locks" --prefix "$(printf %01010d 1)"
    assert_errors 78 config
}

@test "a read-only directory fails the check directory, and a hidden /proc/sys fails the check kernel" {
    mkdir locks
    unshare -m mount -t proc -o subset=pid proc locks 2>/dev/null || skip 'this user cannot mount /proc'
    # shellcheck disable=SC2016 # the inner shell expands the variables
    observe unshare -m sh -c 'mount -t tmpfs -o ro none locks && exec "$VLOCK_BIN" doctor --json -u "local:$PWD/locks"'
    assert_errors 73 directory lock
    assert_advice directory 'can create files'
    # shellcheck disable=SC2016 # the inner shell expands the variables
    observe unshare -m sh -c 'mount -t proc -o subset=pid proc /proc &&
        exec "$VLOCK_BIN" doctor --json -u "local:$PWD/locks"'
    assert_errors 71 kernel
    assert_advice kernel ProcSubset=all
    not found kernel ok
}
