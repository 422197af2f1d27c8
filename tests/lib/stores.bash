# stores.bash - the stores of the tests: real servers, a directory, proxies that fail. Part of
# helpers.bash.
# shellcheck shell=bash

# shellcheck source=topologies.bash
. "$TESTS/lib/topologies.bash"
# shellcheck source=dialects.bash
. "$TESTS/lib/dialects.bash"

OLD_REDIS=$TESTS/../build/old-redis/redis-server

# --- servers ---------------------------------------------------------------------------------

# claim_port VARIABLE DIR: sets it to a port below those that the kernel hands out. No other suite of the
# run chooses it as long as DIR exists, so a killed server finds it free again. tools/rig.py does the same.
claim_port() {
    local claim
    while :; do
        printf -v "$1" %d $((10000 + (RANDOM * 32768 + RANDOM) % 22000))
        [ -n "${VLOCK_TEST_TEMPORARY-}" ] || return 0 # a suite that runs alone
        claim=$VLOCK_TEST_TEMPORARY/port-${!1}
        [ -e "$claim" ] || break
    done
    ln -sfn "$2" "$claim" 2>/dev/null || true # an old claim of another user cannot be replaced
}

# start_server valkey|redis|old-redis [ARG...]: a private server on a unix socket and a loopback
# port, with nothing on disk. Exports SERVER_PID, SERVER (which of the three), SERVER_KIND (the same, or
# redis for the old one), SOCK, PORT (and `cli` talks to it).
# With `--tls` as first ARG it has a TLS port too, TLS_PORT, with the certificates in $CERTS. The old
# one is Redis 6.0 (packaging/get-old-redis.sh): where there is none, the tests are left out.
start_server() {
    [ "$1" != valkey ] || set -- "${VLOCK_TEST_SERVER:-valkey}" "${@:2}"
    local dir try tls=() program=$1-server bind=(127.0.0.1 -::1)
    export SERVER=$1 SERVER_KIND=${1#old-} SOCK PORT TLS_PORT SERVER_PID RIG_PORT=
    if [ "$1" = old-redis ]; then
        program=$OLD_REDIS bind=(127.0.0.1)
        [ -x "$program" ] || skip 'there is no Redis 6.0 here'
    fi
    shift
    dir=$(mktemp -d "${BATS_TEST_TMPDIR:-$BATS_FILE_TMPDIR}/server-XXXX")
    SOCK=$dir/sock
    for try in 1 2 3 4 5; do
        claim_port PORT "$dir"
        if [ "${1-}" = --tls ]; then
            [ "$try" -gt 1 ] || make_certificates
            claim_port TLS_PORT "$dir"
            tls=(--tls-port "$TLS_PORT" --tls-ca-cert-file "$CERTS/ca.crt"
                --tls-cert-file "$CERTS/server.crt" --tls-key-file "$CERTS/server.key")
            [ "${2-}" = --tls-auth-clients ] || tls+=(--tls-auth-clients no)
        fi
        # shellcheck disable=SC2034 # start_again takes it
        SERVER_TLS=("${tls[@]}")
        setpriv --pdeathsig KILL "$program" --bind "${bind[@]}" --port "$PORT" \
            --unixsocket "$SOCK" --save '' --appendonly no --dir "$dir" --daemonize no \
            "${tls[@]}" "${@:$((${#tls[@]} ? 2 : 1))}" >"$dir/log" 2>&1 3>&- &
        SERVER_PID=$!
        until_true 10 server_up_or_ended && ! is_over "$SERVER_PID" && return
        kill -KILL "$SERVER_PID" 2>/dev/null || true
    done
    cat "$dir/log"
    return 1
}

server_up_or_ended() {
    is_over "$SERVER_PID" || [[ -S $SOCK && $(cli_raw ping 2>&1) == *@(PONG|NOAUTH|LOADING)* ]]
}

stop_server() {
    kill -KILL "$SERVER_PID"
    wait "$SERVER_PID" || true
}

cli_raw() { "$SERVER_KIND-cli" -s "$SOCK" "$@"; }

# cli ARG...: one command to the server or topology last started, with AUTH from $SERVER_PASSWORD if set.
cli() {
    if on_rig && [[ ${1--} != -* ]]; then
        rig cli "$@"
    elif on_rig; then # options, or commands on stdin
        "$SERVER_KIND-cli" -p "$PORT" -c "$@"
    else
        cli_raw ${SERVER_PASSWORD:+--no-auth-warning -a "$SERVER_PASSWORD"} "$@"
    fi
}

# reply_to WORD...: as cli, for an answer that is a number or a word, without a process of its own:
# what is waited for is asked again and again.
reply_to() {
    local LC_ALL=C link line word
    if [ -n "${SERVER_PASSWORD-}" ] || on_rig; then
        cli "$@"
        return
    fi
    exec {link}<>"/dev/tcp/127.0.0.1/$PORT"
    {
        printf '*%d\r\n' $#
        for word; do printf '$%d\r\n%s\r\n' ${#word} "$word"; done
    } >&"$link"
    IFS= read -r line <&"$link"
    exec {link}>&-
    line=${line%$'\r'}
    echo "${line#[:+]}"
}

# make_certificates: a CA, a server's certificate for localhost and 127.0.0.1 and one for
# elsewhere.test, a client's certificate; once per file. Sets CERTS.
make_certificates() {
    export CERTS=$BATS_FILE_TMPDIR/certs
    [ ! -d "$CERTS" ] || return 0
    mkdir "$CERTS"
    (
        cd "$CERTS" || exit 1
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 \
            -keyout ca.key -out ca.crt -subj '/CN=vlock tests CA' \
            -addext basicConstraints=critical,CA:TRUE
        for who in server elsewhere client; do
            case $who in
            server) names=DNS:localhost,IP:127.0.0.1,IP:::1 ;;
            elsewhere) names=DNS:elsewhere.test ;;
            client) names=DNS:client ;;
            esac
            openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $who.key \
                -out $who.csr -subj "/CN=$who"
            openssl x509 -req -in $who.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 2 \
                -out $who.crt -extfile <(echo "subjectAltName=$names")
        done
    ) >"$CERTS/log" 2>&1
}

# --- stores ----------------------------------------------------------------------------------

# lacks_program STORE: it needs a server that is not Debian's, and that could not be fetched.
lacks_program() {
    case $1 in
    old-redis) [ ! -x "$OLD_REDIS" ] ;;
    *newest-*) [ ! -x "$TESTS/../build/newest/${1##*-}/bin/${1##*-}-server" ] ;;
    *) false ;;
    esac
}

# start_store STORE: exports STORE and STORE_URL, which setup() hands to vlock.
start_store() {
    export STORE=$1 STORE_URL STORE_CACERT='' STORE_MISSING=''
    if lacks_program "$1"; then # bats 1.8 cannot skip in setup_file, so setup() does
        STORE_MISSING=$1
        [ -z "${BATS_TEST_NAME-}" ] || skip "there is no server for $1 here"
        return 0
    fi
    case $STORE in
    local)
        mkdir -m 0700 "$BATS_FILE_TMPDIR/locks"
        STORE_URL=local:$BATS_FILE_TMPDIR/locks
        ;;
    valkey-tls)
        start_server valkey --tls
        STORE_URL=valkeys://localhost:$TLS_PORT STORE_CACERT=$CERTS/ca.crt
        ;;
    valkey-unix)
        start_server valkey
        STORE_URL=unix://$SOCK
        ;;
    valkey | redis | old-redis)
        start_server "$STORE"
        STORE_URL=$SERVER_KIND://127.0.0.1:$PORT
        ;;
    cluster* | sentinel* | quorum*) start_topology "$STORE" ;;
    newest-* | *dragonfly | serverless | enterprise) start_dialect_store "$STORE" ;;
    *) return 1 ;;
    esac
}

# store_of_this_file: the store that this suite is to run on (../CMakeLists.txt).
store_of_this_file() { echo "${VLOCK_TEST_STORE:-local}"; }

on_server() { [ "$STORE" != local ]; }
on_quorum() { [[ $STORE == quorum* ]]; }

# --- facts about a key -----------------------------------------------------------------------

value_of() { cli get "$1"; }
pttl_of() { reply_to pttl "$1"; }

# set_key KEY VALUE [MS]: what a foreign client writes; the local store has no such thing.
set_key() {
    on_server || skip 'no foreign client on the local store'
    if [ -n "${3-}" ]; then
        cli set "$1" "$2" nx px "$3" >/dev/null
    else
        cli set "$1" "$2" nx >/dev/null
    fi
}

is_free() {
    if on_server; then [ "$(reply_to exists "$1")" = 0 ]; else ! "$VLOCK_BIN" -q locked -- "$1"; fi
}

is_held() { ! is_free "$1"; }

# held_by KEY TOKEN: the key holds exactly TOKEN.
held_by() {
    if on_server; then
        [ "$(value_of "$1")" = "$2" ] || { echo "key $1 holds $(value_of "$1")"; return 1; }
    else
        "$VLOCK_BIN" -q owned --token "$2" -- "$1"
    fi
}

# ttl_between KEY LOW HIGH: what is left, in ms, as the store itself says.
ttl_between() {
    local left
    left=$(ttl_left "$1")
    ((left >= $2 && left <= $3)) || { echo "TTL left of $1: $left, wanted $2 to $3"; return 1; }
}

# ttl_left KEY: milliseconds; -1 for a lock that never expires, -2 for a free one.
ttl_left() {
    if on_server; then
        pttl_of "$1"
    else
        "$VLOCK_BIN" status --json -- "$1" |
            jq 'if .held | not then -2 elif .ttl_ms == null then -1 else .ttl_ms end'
    fi
}

# --- faults ----------------------------------------------------------------------------------

# start_proxy [unix]: a proxy (tools/proxy.py) in front of the server last started. Exports PROXY
# (its folder: log, rule), PROXY_URL and PROXY_PID.
start_proxy() {
    export PROXY PROXY_URL PROXY_PID
    PROXY=$(mktemp -d "${BATS_TEST_TMPDIR:-$BATS_FILE_TMPDIR}/proxy-XXXX")
    local listen=127.0.0.1:0
    [ "${1-}" != unix ] || listen=unix:$PROXY/sock
    find_python
    setpriv --pdeathsig KILL "$PYTHON" -S "$TESTS/tools/proxy.py" "$listen" "127.0.0.1:$PORT" \
        "$PROXY" 2>"$PROXY/err" 3>&- &
    PROXY_PID=$!
    until_true 10 test -e "$PROXY/port"
    PROXY_URL=redis://127.0.0.1:$(<"$PROXY/port")
    [ "${1-}" != unix ] || PROXY_URL=unix://$PROXY/sock
}

# rule TEXT: arms the proxy (`cut 2 rst`) and empties its log.
rule() {
    : >"$PROXY/log"
    printf '%s' "$*" >"$PROXY/rule.new"
    mv "$PROXY/rule.new" "$PROXY/rule"
}

# proxy_settles: waits until the proxy's clients have gone, and it has passed on all that they sent.
# vlock ends without the answer to a withdrawal, so a slow proxy may not even have read that yet.
proxy_settles() {
    local link ended=0
    exec {link}<>"/dev/tcp/127.0.0.1/$(<"$PROXY/control")"
    read -rt 300 -u "$link" || ended=$?
    exec {link}>&-
    ((ended == 1)) || { echo 'the proxy still has a client' && return 1; }
}

# server_settles: the same for a server without a proxy. Only the connection that asks is left.
server_settles() { until_true 10 has_one_client; }
has_one_client() { [[ $(cli info clients) == *$'\nconnected_clients:1\r'* ]]; }

# start_scripted STEP...: a scripted server (tools/scripted.py); exports SCRIPTED, SCRIPTED_PORT.
start_scripted() {
    export SCRIPTED SCRIPTED_PORT
    SCRIPTED=$(mktemp -d "$BATS_TEST_TMPDIR/scripted-XXXX")
    find_python
    setpriv --pdeathsig KILL "$PYTHON" -S "$TESTS/tools/scripted.py" "$SCRIPTED" "$@" \
        2>"$SCRIPTED/err" 3>&- &
    until_true 10 test -e "$SCRIPTED/port"
    SCRIPTED_PORT=$(<"$SCRIPTED/port")
}
