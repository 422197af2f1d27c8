# shellcheck shell=sh
# server.sh, to be sourced: makes the folder $work, and starts a server on $port and $work/socket.
# Both go when the script ends.
server=$(command -v valkey-server || command -v redis-server) || {
    echo "${0##*/}: no valkey-server and no redis-server here" >&2
    exit 1
}

work=$(mktemp -d /tmp/vlock-bench.XXXXXX)
pid=
trap '[ -z "$pid" ] || kill "$pid" 2>/dev/null; rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
mkdir "$work/locks"

# A port that is taken ends the server at once; then the next.
port=$((20000 + $$ % 10000))
until [ -S "$work/socket" ]; do
    if [ -z "$pid" ] || ! kill -0 "$pid" 2>/dev/null; then
        port=$((port + 1))
        "$server" --port $port --bind 127.0.0.1 --unixsocket "$work/socket" --dir "$work" \
            --save '' --appendonly no >"$work/log" 2>&1 &
        pid=$!
    fi
    sleep 0.1
done
