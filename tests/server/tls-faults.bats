#!/usr/bin/env bats
# TLS fails for a while: a CA file or a certificate is wrong, or a load balancer closes a handshake.
# also on: cluster! sentinel! quorum!
# bats file_tags=long

load ../lib/helpers
load ../lib/recipes

STORE=${VLOCK_TEST_STORE:-valkey}
BATS_TEST_NAME_PREFIX="$STORE: "
export BATS_TEST_NAME_PREFIX

# start_tls_store: starts the suite's kind of store with TLS. ${PORTS[@]} has the ports of its servers and Sentinels.
# vlock reads its CA and its own certificate from ./files, and ./other/certs has those of another CA.
start_tls_store() {
    local options=(--tls --replicas 0 --conf 'tls-auth-clients yes')
    case $STORE in
    valkey) start_rig replicated "${options[@]}" ;;
    quorum) start_rig quorum --tls --members 3 --conf 'tls-auth-clients yes' ;;
    *) start_rig "$STORE" "${options[@]}" ;;
    esac
    use_rig
    mapfile -t PORTS < <(rig nodes && if [ "$STORE" = sentinel ]; then rig sentinels; fi)
    mkdir files other
    (BATS_FILE_TMPDIR=$PWD/other make_certificates)
    use_ca "$CERTS"
    use_certificate "$CERTS"
    export VLOCK_CACERT=$PWD/files/ca.crt VLOCK_CERT=$PWD/files/client.pem
}
use_ca() { cat "$1/ca.crt" >new && mv new files/ca.crt; }
use_certificate() { cat "$1"/client.{crt,key} >new && mv new files/client.pem; }

close_connections() {
    local port
    for port in "${PORTS[@]}"; do rig on "$port" client kill user default; done
}

# connections LOG: prints how often a vlock with -vv has begun to connect.
connections() { grep -c ': connect to ' "$1" || :; }
# has_retried_or_ended PID LOG COUNT: since it had made COUNT connections, that vlock has tried each port twice and more.
has_retried_or_ended() { is_over "$1" || (($(connections "$2") > $3 + 2 * ${#PORTS[@]})); }

# start_holder OPTION...: sets HOLDER to a run that lasts until ./held is removed.
start_holder() {
    background "$VLOCK_BIN" run -vv "$@" "$K" -- sh -c ': >held; while [ -e held ]; do sleep 0.05; done'
    HOLDER=$!
    until_true 30 test -e held
}

# A quorum has no queue, so only the output shows that a client waits there.
start_waiter() {
    setpriv --pdeathsig KILL "$VLOCK_BIN" run -vv "$K" -- touch served >waiter.err 2>&1 3>&- &
    WAITER=$!
    until_true 30 has waiter.err 'held by'
}

# bats test_tags=asan
@test "a waiter outlasts a wrong CA file and a wrong certificate of its own, and a new command fails at once" {
    not on_quorum || skip 'on a quorum, the refusal of a majority is final'
    start_tls_store
    for use in use_ca use_certificate; do
        take -t 1h "$K"
        start_waiter
        before=$(connections waiter.err)
        $use other/certs
        close_connections
        until_true 30 has_retried_or_ended "$WAITER" waiter.err "$before"
        gives 77 -vv run -w 10m "$K" -- true
        (($(connections <(echo "$stderr")) <= 2 * ${#PORTS[@]}))
        $use "$CERTS"
        gives 0 release --token "$TOKEN" "$K"
        ends 0 "$WAITER"
        rm served waiter.err
    done
}

@test "the release at the end of a run retries until the CA file is right again" {
    not on_quorum || skip 'on a quorum, the refusal of a majority is final'
    start_tls_store
    start_holder -t 1h --connect-timeout 10m
    await_monitoring "$HOLDER" # or vlock would write the lines that are counted here only at its end
    guard=$(pgrep -P "$HOLDER" -x lock-guard)
    freeze "$guard"
    rm held
    until_true 30 state_is "$(pgrep -P "$guard" -x sh)" Z
    before=$(connections err)
    use_ca other/certs
    close_connections
    kill -CONT "$guard"
    until_true 30 has_retried_or_ended "$HOLDER" err "$before"
    use_ca "$CERTS"
    ends 0 "$HOLDER"
    gives 1 locked "$K"
}

@test "if a certificate stays wrong after an outage, the holder is stopped and the waiter gives up, and both name it" {
    start_tls_store
    start_holder -t 60s
    start_waiter
    before=$(connections err)
    # shellcheck disable=SC2046 # one port in each word
    rig kill $(rig nodes)
    until_true 30 has_retried_or_ended "$HOLDER" err "$before"
    use_ca other/certs
    # shellcheck disable=SC2046
    rig revive $(rig nodes)
    ends 79 "$HOLDER"
    grep 'could not be renewed:.*does not hold the certificate of its CA' err
    ends 77 "$WAITER"
    tail -n 1 waiter.err | grep 'does not hold the certificate of its CA'
}

# The waiter is stopped during the restart, so the certificate is the only outage that it sees.
@test "a waiter that a certificate has kept from a restarted server does not take the lock that the server has lost" {
    [ "$STORE" = valkey ] || skip 'one server shows it'
    start_tls_store
    take -t 1h "$K"
    start_waiter
    until_true 30 has_waiter "$K"
    guard=$(pgrep -P "$WAITER" -x lock-guard)
    freeze "$guard"
    rig kill "$PORT"
    rig revive "$PORT"
    before=$(connections waiter.err)
    use_ca other/certs
    kill -CONT "$guard"
    until_true 3 has_retried_or_ended "$WAITER" waiter.err "$before"
    use_ca "$CERTS"
    is_back_or_over() { has_waiter "$K" || is_over "$WAITER"; }
    until_true 3 is_back_or_over
    [ ! -e served ]
    kill "$WAITER"
    ends 143 "$WAITER"
}

@test "a handshake that a load balancer closes is tried once more" {
    start_tls_store
    start_balancer 0 "${PORTS[@]}"
    export VLOCK_URL=${VLOCK_URL//localhost/127.0.0.3} VLOCK_MAP_ADDRESS=127.0.0.1=127.0.0.3 VLOCK_SNI=localhost
    for n in 1 2 3 4 5 6; do # in a cluster, these locks are on several nodes
        for port in "${PORTS[@]}"; do echo 1 >"balancer/close-$port"; done
        gives 0 run -n "$K-$n" -- true
        [ -z "$stderr" ]
    done
    for port in "${PORTS[@]}"; do echo 1000 >"balancer/close-$port"; done
    gives 69 run -n "$K" -- true
    says 'closed the connection before TLS was set up'
    [ "$STORE" != valkey ] || [ "$(<"balancer/close-$PORT")" -eq 998 ]
}
