#!/usr/bin/env bats
# A keeper without a token file reports to a syslog daemon, which may have stalled.

load ../lib/helpers

setup_file() { start_store valkey; }

# start_keeper KIND [stalled]: starts tools/syslog.py, which writes to ./syslog, and a keeper that has it as /dev/log.
# The keeper keeps the lock for the process $SCRIPT, by default for that daemon.
start_keeper() {
    { [ "$(id -u)" = 0 ] && unshare -m true; } || skip 'only root can stand in for /dev/log'
    mkdir "$1" "$1/dev"
    cd "$1" || return
    find_python
    setpriv --pdeathsig KILL "$PYTHON" "$TESTS/tools/syslog.py" dev/log "$@" >syslog 3>&- &
    DAEMON=$!
    until_true 30 test -e ready
    # shellcheck disable=SC2016 # for the inner shell
    observe unshare -m sh -ec 'for name in null urandom; do touch dev/$name && mount --bind /dev/$name dev/$name; done
        mount --rbind dev /dev
        exec "$VLOCK_BIN" acquire -t 1h --keep-alive="$0" "$K"' "${SCRIPT-$DAEMON}"
    [ "$status" -eq 0 ]
}

# Shortens the lease, which makes the keeper renew it at once.
shorten_lease() { cli pexpire "$K" 600000; }

@test "a keeper goes on renewing although a syslog daemon takes no report of a failed renewal" {
    for kind in datagram stream; do
        start_keeper $kind stalled
        cli acl log reset
        cli acl setuser default -evalsha -eval
        shorten_lease
        was_refused() { [ -n "$(cli acl log)" ]; }
        until_true 30 was_refused
        cli acl setuser default +@all
        until_true 6 ttl_between "$K" 601000 3600000
        # The report of the loss is the keeper's last act, so it may wait.
        gives 0 break --yes "$K"
        touch go
        until_true 30 has syslog 'broken or deleted'
        await_keepers
        kill "$DAEMON"
    done
}

@test "a stalled syslog daemon does not keep a keeper from freeing a stopped lock when its script ends" {
    background sleep 1000
    SCRIPT=$!
    start_keeper datagram stalled
    calls() { cli info commandstats | sed -n 's/^cmdstat_evalsha:calls=\([0-9]*\).*/\1/p'; }
    gives 75 stop -w 0 --yes "$K"
    before=$(calls)
    has_polled_marker() { (($(calls) >= before + 3)); }
    until_true 6 has_polled_marker
    kill $SCRIPT
    await_keepers
    is_free "$K"
}

@test "a report has the form of syslog(3), on a datagram socket and on a stream" {
    for kind in datagram stream; do
        start_keeper $kind
        gives 0 break --yes "$K"
        await_keepers
        until_true 30 test -s syslog
        grep -E "^<12>[A-Z][a-z]{2} [ 0-9]{2} [0-9:]{8} vlock\[[0-9]+\]: $K: .*broken or deleted" syslog
        if [ $kind = stream ]; then grep '<NUL>$' syslog; else not has syslog '<NUL>'; fi
        kill "$DAEMON"
    done
}
