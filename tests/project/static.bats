#!/usr/bin/env bats
# The static program (cmake/static.cmake) does the main job where there is nothing else, and takes nothing
# from its host but the files of names and of CAs. VLOCK_TEST_STATIC names another one than that of the
# build, and VLOCK_TEST_EMULATOR the static emulator that runs it.

load ../lib/helpers

setup_file() {
    export STATIC=${VLOCK_TEST_STATIC:-${VLOCK_BIN%/*}/static/vlock}
    start_server valkey --tls
}

# make_root: ./root has the program, a static shell, and the address of localhost.
make_root() {
    [ -x "$STATIC" ] || skip 'this build has no static program'
    { [ "$(id -u)" = 0 ] && unshare -m true 2>/dev/null; } || skip 'only root can make a root'
    not ldd "$(command -v busybox)" || skip 'the busybox here is not static'
    unset SSL_CERT_FILE SSL_CERT_DIR
    mkdir -p root/{bin,etc,proc}
    cp "$STATIC" root/bin/vlock
    cp "$(command -v busybox)" root/bin/sh
    [ -z "${VLOCK_TEST_EMULATOR-}" ] || cp "$VLOCK_TEST_EMULATOR" root/bin/emulator
    echo '127.0.0.1 localhost' >root/etc/hosts
}

# inside STATUS ARG...: vlock in that root, with TLS to a name, ends with STATUS.
inside() {
    # shellcheck disable=SC2016 # of the shell inside
    observe "${AROUND[@]}" unshare -m sh -ec 'mount -t proc proc root/proc; exec chroot root "$@"' sh \
        ${VLOCK_TEST_EMULATOR:+/bin/emulator} /bin/vlock -u "valkeys://localhost:$TLS_PORT" "${@:2}"
    [ "$status" -eq "$1" ]
}

@test "in an empty root it runs a command under a lock, over TLS to a host name" {
    make_root
    cp "$CERTS/ca.crt" root
    # shellcheck disable=SC2016 # of the shell inside
    inside 5 --cacert /ca.crt run "$K" -- /bin/sh -c 'echo "$VLOCK_FENCE"; exit 5'
    prints "$(cli hget "{$K}:vlock:fence" fence)"
    is_free "$K"
    cli set "$K" other px 600000
    inside 75 --cacert /ca.crt run -n "$K" -- /bin/sh -c :
    inside 77 --cacert /ca.crt --sni elsewhere.test locked "$K"
}

@test "it finds the CAs of Debian, RHEL, Alpine and SUSE" {
    make_root
    inside 78 locked "$K"
    says "the system's CA store" --cacert
    for bundle in etc/ssl/certs/ca-certificates.crt etc/pki/tls/certs/ca-bundle.crt etc/ssl/cert.pem \
        etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem etc/ssl/ca-bundle.pem; do
        install -D "$CERTS/ca.crt" "root/$bundle"
        inside 1 locked "$K"
        cp "$CERTS/client.crt" "root/$bundle"
        inside 77 locked "$K"
        rm "root/$bundle"
    done
}

@test "it loads no library, and not the configuration of the host's OpenSSL" {
    strace -o /dev/null true || skip 'nothing can be traced here'
    make_root
    install -D "$CERTS/ca.crt" root/etc/ssl/cert.pem
    echo 'hosts: resolve myhostname mdns4 files' >root/etc/nsswitch.conf
    printf '%s\n' 'openssl_conf = c' '[c]' 'providers = p' '[p]' 'fips = f' '[f]' 'activate = 1' >fips.cnf
    for place in etc/ssl usr/lib/ssl; do install -D fips.cnf "root/$place/openssl.cnf"; done
    AROUND=(env OPENSSL_CONF=/etc/ssl/openssl.cnf strace -f -o trace -e trace=%file)
    inside 0 run "$K" -- /bin/sh -c :
    sed -n '/chroot("root")/,$p' trace >opened
    grep /etc/hosts opened
    not grep -E '\.so[."]|openssl\.cnf' opened
}
