# dialects.bash - servers that differ from Debian's: the newest ones, and imitations of those that
# cannot be installed (tools/dialect.py). Part of helpers.bash.
# shellcheck shell=bash

# start_newest valkey|redis [ARG...]: like start_server, with the newest version from conda-forge
# (tests/fetch/get-newest-servers.sh). Skips the test if that is not installed.
start_newest() {
    local programs=$TESTS/../build/newest/$1/bin
    [ -x "$programs/$1-server" ] || skip "there is no newest $1 here"
    VLOCK_TEST_SERVER='' PATH=$programs:$PATH start_server "$@"
}

# start_dialect DIALECT: puts tools/dialect.py in front of the server last started. Exports DIALECT
# (its folder, with a log) and DIALECT_URL. cli still talks to the server itself.
start_dialect() {
    export DIALECT DIALECT_URL
    DIALECT=$(mktemp -d "${BATS_TEST_TMPDIR:-$BATS_FILE_TMPDIR}/dialect-XXXX")
    find_python
    setpriv --pdeathsig KILL "$PYTHON" "$TESTS/tools/dialect.py" "$DIALECT" "$1" "$PORT" \
        2>"$DIALECT/err" 3>&- &
    until_true 30 test -e "$DIALECT/port"
    DIALECT_URL=redis://127.0.0.1:$(<"$DIALECT/port")
}

is_cluster_up() { cli cluster info | grep -q cluster_state:ok; }

# start_dialect_store STORE: the part of start_store for these stores. ElastiCache Serverless shows
# itself as a cluster of one node.
# shellcheck disable=SC2034 # STORE_URL is for setup()
start_dialect_store() {
    case $1 in
    newest-valkey | newest-redis)
        start_newest "${1#newest-}"
        STORE_URL=redis://127.0.0.1:$PORT
        ;;
    serverless)
        start_server valkey --cluster-enabled yes --cluster-announce-ip 127.0.0.1
        start_dialect serverless
        cli config set cluster-announce-port "${DIALECT_URL##*:}" >/dev/null
        cli cluster addslotsrange 0 16383 >/dev/null
        until_true 30 is_cluster_up
        STORE_URL=$DIALECT_URL
        ;;
    *)
        start_server valkey
        start_dialect "$1"
        STORE_URL=$DIALECT_URL
        ;;
    esac
}
