#!/usr/bin/env bats
# vlock doctor reports a failure under the check that its cause belongs to, with advice for that cause.

load ../lib/helpers
load ../lib/doctor

setup_file() { start_store local; }

serve() {
    start_server valkey "$@"
    cli config set appendonly yes >/dev/null
    export VLOCK_URL=valkey://127.0.0.1:$PORT
}

# fails STATUS CHECK...: doctor has exited with STATUS, and has one error for each CHECK, in this order.
fails() {
    [ "$status" -eq "$1" ]
    [ "$(jq -r '.checks[] | select(.result == "fail").check' <<<"$output" | xargs)" = "${*:2}" ]
}

# advises CHECK TEXT: the advice for the error of CHECK contains TEXT.
advises() {
    jq -e --arg check "$1" --arg text "$2" \
        'any(.checks[]; .check == $check and .result == "fail" and (.remedy | contains($text)))' <<<"$output"
}

@test "a missing password, a missing user and a wrong user each get their own advice" {
    serve
    cli acl setuser ci on '>pw' '~*' '&*' +@all >/dev/null
    cli config set requirepass other >/dev/null
    examine
    fails 77 acl
    advises acl --password-file
    VLOCK_PASSWORD=pw examine
    fails 77 acl
    advises acl --user
    VLOCK_PASSWORD=pw examine --user nobody
    fails 77 acl
    advises acl 'ACL LIST'
    VLOCK_PASSWORD=pw examine --user ci
    fails 0
}

@test "an unknown CA, a missing client certificate and a plain URL each get their own advice" {
    serve --tls
    examine -u "valkeys://localhost:$TLS_PORT"
    fails 77 tls
    advises tls --cacert
    not advises tls --key
    examine -u "valkey://localhost:$TLS_PORT"
    fails 69 reach
    advises reach valkeys://
    cli config set tls-auth-clients yes >/dev/null
    examine -u "valkeys://localhost:$TLS_PORT" --cacert "$CERTS/ca.crt"
    fails 77 tls
    advises tls 'client certificate'
}

@test "a certificate for another name, a frozen TLS port and a full server each get their own advice" {
    serve --tls
    tls=(-u "valkeys://localhost:$TLS_PORT" --cacert "$CERTS/ca.crt")
    examine "${tls[@]}" --sni elsewhere.test
    advises tls 'connect by a name'
    freeze "$SERVER_PID"
    vlock doctor --json "${tls[@]}"
    kill -CONT "$SERVER_PID"
    advises reach 'not frozen'
    exec {only_client}<>"/dev/tcp/127.0.0.1/$PORT"
    printf 'config set maxclients 1\r\n' >&"$only_client"
    read -ru "$only_client"
    examine
    advises reach 'set a higher maxclients'
    examine "${tls[@]}"
    advises reach 'compare connected_clients'
}

@test "words in the name of a socket or a file do not change the advice" {
    examine -u "unix://$PWD/maxclients"
    advises reach 'check the URL'
    serve --tls
    cp "$CERTS/client.crt" subjectAltName
    examine -u "valkeys://localhost:$TLS_PORT" --cacert subjectAltName
    advises tls 'the certificate of the CA'
}

@test "a refused test lock is explained once, under the check of its cause" {
    serve
    examine -u "$VLOCK_URL/99"
    fails 78 config lock
    advises config database
    advises lock "'config'"
    found 'round trip' skip
    not found stale skip 'name a server'
    cli config set maxmemory 1 >/dev/null
    examine
    fails 77 memory lock
    advises memory maxmemory
    cli config set maxmemory 0 min-replicas-to-write 1 >/dev/null
    examine_for lock
    fails 69 replicas lock
    advises replicas min-replicas-to-write
    not found replicas ok
    cli config set min-replicas-to-write 0 >/dev/null
    primary=$PORT
    serve --replicaof 127.0.0.1 "$primary"
    examine
    fails 77 role lock
    advises role "valkey://127.0.0.1:$primary"
}

@test "a prefix that is too long is no fault of the directory" {
    mkdir locks
    examine -u "local:$PWD/locks" --prefix "$(printf %01010d 1)"
    fails 78 config
}

@test "a read-only directory fails directory, and a /proc without /proc/sys fails kernel" {
    mkdir locks
    unshare -m mount -t proc -o subset=pid proc locks 2>/dev/null || skip 'this user cannot mount /proc'
    # shellcheck disable=SC2016 # of the shell inside
    observe unshare -m sh -c 'mount -t tmpfs -o ro none locks && exec "$VLOCK_BIN" doctor --json -u "local:$PWD/locks"'
    fails 73 directory lock
    advises directory 'can create files'
    # shellcheck disable=SC2016 # of the shell inside
    observe unshare -m sh -c 'mount -t proc -o subset=pid proc /proc &&
        exec "$VLOCK_BIN" doctor --json -u "local:$PWD/locks"'
    fails 71 kernel
    advises kernel ProcSubset=all
    not found kernel ok
}
