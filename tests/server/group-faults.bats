#!/usr/bin/env bats
# What groups cost a server, and what lost replies, restarts, permissions and redis-py do to them.
# also on: redis
# shellcheck disable=SC2016 # a $ of the protocol

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/session

setup_file() { start_store "$(server_of_this_file)"; }

share() { gives 0 -q acquire -n -t 10m --token "$1" "${@:2}" "$K"; }
calls_of() { cli info commandstats | sed -n "s/^cmdstat_$1:calls=\([0-9]*\),.*/\1/p" | grep . || echo 0; }

# declared ARG...: how many keys each script of this call declares, once the server has the scripts.
declared() {
    "$VLOCK_BIN" "$@"
    rm -f pushes
    listen_in
    "$VLOCK_BIN" "$@"
    handed_on >/dev/null
    kill $!
    sed -n 's/.*"EVALSHA" "[0-9a-f]*" "\([0-9]*\)".*/\1/p' pushes | xargs
}

@test "a plain run sends two scripts with five keys, and a sharer two with seven" {
    [ "$(declared run -t 1h "$K" true)" = '5 5' ]
    [ "$(declared run -t 1h --once 1ms "$K" sleep 0.01)" = '5 5' ]
    [ "$(declared run -t 1h --slots 3 "$K" true)" = '7 7' ]
    share A --shared
    [ "$(declared run -t 1h --shared "$K" true)" = '7 7' ]
}

@test "the renewals of 100 sharers write the marker seldom" {
    own_server
    session
    for n in {1..100}; do asks 0 acquired acquire -n -t 1h --shared --as "h$n" "$K"; done
    cli config resetstat
    for n in {1..100}; do asks 0 extended extend --replace "h$n" 61m; done
    (($(calls_of zadd) >= 100))
    (($(calls_of set) == 0))
    (($(calls_of pexpire) == 0))
    hangs_up 0
    is_free "$K"
}

@test "a reply that is lost gives no second share, adds no time twice, and ends no other share" {
    start_proxy
    share A --slots 3
    gives 0 extend --token A "$K" 1s # the server has the twin
    export VLOCK_URL=$PROXY_URL
    rule 'cut :vlock:sharers rst'
    share B --slots 3
    has "$PROXY/log" fired
    is_so "$K" '.holding == 2'
    rule 'cut :vlock:sharers rst'
    gives 0 extend --token B "$K" 10h
    has "$PROXY/log" fired
    is_so "$K" '.holders[1].ttl_ms | . > 36000000 and . <= 36600000'
    share C --slots 3
    gives 0 release --token C "$K"
    rule 'cut :vlock:sharers rst'
    gives 0 release --token B "$K"
    has "$PROXY/log" fired
    is_so "$K" '.holding == 1'
    gives 0 owned --token A "$K"
}

@test "the page's rule for a user is enough for groups, results and stops" {
    local rule
    read -rd '' -a rule < <(sed -n '/^ACL SETUSER vlock/,/^\.Ed/{/^ /p}' "$TESTS/../man/vlock-protocol.7") || :
    own_server
    cli acl setuser u on '>pw' resetchannels -@all "${rule[@]}" +subscribe '&vlock:guard'
    VLOCK_URL=redis://u:pw@127.0.0.1:$PORT
    gives 0 -q acquire -t none --slots 2 --token A "$K"
    enter B --slots 2 "$K"
    line_up C --slots 2 "$K"
    gives 75 run -n "$K" true
    gives 0 status --json "$K"
    gives 0 release --token A "$K"
    gets_in C
    gives 0 break --yes --fence "$(variable B VLOCK_FENCE)" "$K"
    goes 79 B
    leave C
    enter D --preempt "$K"
    gives 0 run --preempt --once 1h "$K" true
    goes 79 D
    is_so "$K" '.last_run.status == 0 and .skips == 1'
    [ -z "$(cli acl log)" ]
}

@test "a waiter that may not be told is not given a share, and lets itself in" {
    own_server
    cli acl setuser mute on '>pw' '~*' '&*' +@all -spublish
    share A --slots 2
    share B --slots 2
    line_up C --slots 2 "$K"
    gives 0 -u "redis://mute:pw@127.0.0.1:$PORT" release --token B "$K"
    gets_in C
    leave C
}

@test "after a restart that may have lost a share, no client is let in for the longest lease" {
    own_server
    share A --slots 2
    cli save
    share B --slots 2
    line_up C -vv --slots 2 "$K"
    stop_server
    start_again
    until_true 30 has_pause
    is_so "$K" '.holding == 1'
    (($(cli hget "$(beside "$K" fence)" pause) > $(date +%s%3N) + 300000))
    gives 0 release --token A "$K"
    gives 75 acquire -n --slots 2 "$K"
    not was_served C
}
has_pause() { [ -n "$(cli hget "$(beside "$K" fence)" pause)" ]; }

@test "redis-py waits for a group, and a sharer for redis-py" {
    share A --shared
    python - "$SOCK" "$K" <<'PY'
import sys, redis
lock = redis.Redis(unix_socket_path=sys.argv[1]).lock(sys.argv[2], timeout=600)
assert not lock.acquire(blocking=False)
lock.local.token = b"A"
assert not lock.owned()
PY
    gives 0 release --token A "$K"
    set_key "$K" foreign 600000
    line_up B --shared "$K"
    line_up C --shared "$K"
    cli del "$K"
    gets_in B
    gets_in C
    leave B C
}

@test "an acquire that ends while the server is frozen leaves no share, also with the longest name" {
    own_server
    K=$(printf '%512s' "$K" | tr ' ' n)
    share A --shared
    freeze "$SERVER_PID"
    gives 69 -u "unix://$SOCK" --reply-timeout 500ms acquire -t 1h --shared "$K"
    kill -CONT "$SERVER_PID"
    server_settles
    is_so "$K" '.holding == 1'
}

@test "facts that no script can have told are 76" {
    local fact answer='*6\r\n:1\r\n$1\r\n1\r\n:1000\r\n$1\r\nt\r\n:8\r\n'
    for fact in ':1' '*1\r\n$5\r\ngroup' '*2\r\n$5\r\ngroup\r\n:1' '*2\r\n$5\r\ngroup\r\n$7\r\n0 2 1 0' \
        '*2\r\n$5\r\nshare\r\n$13\r\n1 1 70000 1 t' '*2\r\n$5\r\nshare\r\n$3\r\n1 1' \
        '*2\r\n$7\r\nholders\r\n*0' '*2\r\n$6\r\nlimits\r\n$1\r\n2'; do
        start_scripted 'ON HELLO %1\r\n$4\r\nrole\r\n$6\r\nmaster\r\n' 'ON * +OK\r\n' \
            "ON EVALSHA $answer$fact\r\n" SERVE
        gives 76 -u "redis://127.0.0.1:$SCRIPTED_PORT" locked "$K"
        says 'unexpected reply'
    done
    start_scripted 'ON HELLO %1\r\n$4\r\nrole\r\n$6\r\nmaster\r\n' 'ON * +OK\r\n' \
        "ON EVALSHA $answer"'*2\r\n$5\r\nlater\r\n$1\r\nx\r\n' SERVE
    gives 0 -u "redis://127.0.0.1:$SCRIPTED_PORT" locked "$K"
}
