#!/usr/bin/env bats
# Host names, in mount namespaces with files and a name server of our own.

load ../lib/helpers
load ../lib/nameserver

setup_file() { start_server valkey; }

setup() {
    clean_environment
    cd "$BATS_TEST_TMPDIR" || return 1
    export TEST_MARK=${TEST_MARK:-$BATS_SUITE_TMPDIR}.$BATS_TEST_NUMBER K=test-$BATS_TEST_NUMBER
    { [ "$(id -u)" = 0 ] && unshare -m true 2>/dev/null; } || skip 'only root can stand in for /etc'
    mkdir etc ns
    printf 'one.test 127.0.0.1\ntwo.test 127.0.0.1 127.0.0.9\nboth.test 127.0.0.1 ::1\n' >ns/zone
    printf 'slow.test silence\nfails.test servfail\nsolo 127.0.0.1\n' >>ns/zone
    start_nameserver
    echo 'hosts: files dns' >etc/nsswitch.conf
    printf '127.0.0.1 localhost db\n127.0.0.9 two\n127.0.0.1 two\n' >etc/hosts
    echo "nameserver $NS" >etc/resolv.conf
}

# asks PROGRAM HOST ARG...: observes it with the server at that host, where the files of ./etc stand in
# /etc and this machine is called `vm`.
asks() {
    local program=$1 host=$2
    shift 2
    # shellcheck disable=SC2016 # of the shell inside
    observe unshare -mu sh -ec 'hostname vm
        for file in nsswitch.conf hosts resolv.conf; do mount --bind "etc/$file" "/etc/$file"; done
        exec "$@"' sh "$program" -u "valkey://$host:$PORT" "$@"
}

# finds PROGRAM HOST: it finds the server under that name.
finds() {
    asks "$1" "$2" run "$K" -- echo found
    [ "$status" -eq 0 ]
    prints found
}

@test "a name of /etc/hosts is found without a name server" {
    for program in $(programs); do
        for host in localhost db two; do finds "$program" $host; done
    done
    [ ! -s ns/asked ]
}

@test "a name of the name server is found, with one address or several, and in the search list" {
    printf 'search test\n' >>etc/resolv.conf
    for program in $(programs); do
        for host in one.test two.test both.test one; do finds "$program" $host; done
    done
}

@test "the system's name services count, except for the static program, which loads none" {
    echo 'hosts: dns' >etc/nsswitch.conf
    asks "$VLOCK_BIN" db run "$K" -- true
    [ "$status" -eq 69 ]
    [ -x "${VLOCK_BIN%/*}/static/vlock" ] || skip 'this build has no static program'
    echo 'hosts: resolve myhostname' >etc/nsswitch.conf
    finds "${VLOCK_BIN%/*}/static/vlock" db
    finds "${VLOCK_BIN%/*}/static/vlock" one.test
}

@test "a name server that does not answer is named, and --connect-timeout bounds it" {
    for program in $(programs); do
        asks "$program" slow.test --connect-timeout 300ms run "$K" -- true
        [ "$status" -eq 69 ]
        says "cannot connect to valkey://slow.test:$PORT" \
            "the name server does not answer for 'slow.test': check /etc/resolv.conf"
    done
}

@test "with TLS, a host with a final dot is asked for and verified without it" {
    start_server valkey --tls
    echo '127.0.0.1 localhost.' >>etc/hosts
    observe unshare -m sh -ec 'mount --bind etc/hosts /etc/hosts; exec "$@"' sh \
        env ASAN_OPTIONS="${ASAN_OPTIONS-}:detect_leaks=0" strace -o sent -s 4096 -e trace=write,sendto \
        "$VLOCK_BIN" -u "valkeys://localhost.:$TLS_PORT" --cacert "$CERTS/ca.crt" locked "$K"
    [ "$status/$stderr" = 1/ ]
    has sent '\0\tlocalhost' # the server name of the handshake, after its length of 9
}

@test "with TLS, a host with a leading dot does not fit the certificate of a name below it" {
    start_server valkey --tls
    cli config set tls-cert-file "$CERTS/elsewhere.crt" tls-key-file "$CERTS/elsewhere.key"
    echo '127.0.0.1 .test' >>etc/hosts
    observe unshare -m sh -ec 'mount --bind etc/hosts /etc/hosts; exec "$@"' sh \
        "$VLOCK_BIN" -u "valkeys://.test:$TLS_PORT" --cacert "$CERTS/ca.crt" locked "$K"
    [ "$status" -eq 77 ]
    says "as '.test'" mismatch
}

@test "a name that does not exist is named" {
    for program in $(programs); do
        asks "$program" absent.test run "$K" -- true
        [ "$status" -eq 69 ]
        says "there is no host 'absent.test': check the name"
    done
}

@test "a signal ends the wait for a name server" {
    for program in $(programs); do
        : >ns/asked
        # shellcheck disable=SC2016 # of the shell inside
        background unshare -m sh -ec 'mount --bind etc/resolv.conf /etc/resolv.conf
            exec "$@"' sh "$program" -u "valkey://slow.test:$PORT" --connect-timeout 5m \
            run "$K" -- true
        until_true 30 has ns/asked slow.test
        kill "$!"
        ends 143 "$!"
    done
}

# killed_and_asked: the server ends its connections, and the name server was asked once more.
killed_and_asked() {
    cli client kill type normal >/dev/null
    [ "$(grep -cx 'one.test 1' ns/asked)" -gt 1 ]
}

@test "a later connection looks the name up again" {
    # shellcheck disable=SC2016 # of the shell inside
    background unshare -mu sh -ec 'hostname vm
        for file in nsswitch.conf hosts resolv.conf; do mount --bind "etc/$file" "/etc/$file"; done
        exec "$@"' sh "$VLOCK_BIN" -q -u "valkey://one.test:$PORT" run -t 10m "$K" -- \
        sh -c ': >ready; until [ -e end ]; do sleep 0.02; done'
    until_true 30 test -e ready
    until_true 30 killed_and_asked
    : >end
    ends 0 "$!"
}
