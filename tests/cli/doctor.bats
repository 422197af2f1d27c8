#!/usr/bin/env bats
# vlock doctor: every check fails once on purpose, on a real server or machine that is set up badly.

load ../lib/helpers
load ../lib/doctor

setup_file() { start_store local; }

# serve [ARG...]: a server that keeps its data, so that nothing is wrong with it but what ARG says.
serve() {
    start_server valkey "$@"
    turn_on_persistence
    export VLOCK_URL=valkey://127.0.0.1:$PORT
}

@test "a good server is fit, and nothing is left on it" {
    serve
    doctor
    [ "$status" -eq 0 ]
    [[ ${lines[0]} == "vlock doctor: valkey://127.0.0.1:$PORT "*"(VLOCK_URL)" ]]
    grep -qE '^ok    server +Valkey [0-9.]+, primary, up ' <<<"$output"
    grep -qE '^ok    round trip ' <<<"$output"
    [ "${lines[-1]}" = '0 warnings, 0 errors' ]
    [ "$(grep -c '^ok' <<<"$output")" = 3 ]
    doctor -v
    [ "$status" -eq 0 ]
    for check in program config reach server role acl push lock eviction memory persistence replicas \
        restart clients idle clock stale kernel 'round trip'; do
        grep -qE "^ok    $check +" <<<"$output"
    done
    [ "$(cli dbsize)" = 0 ]
    examine --prefix 'a{b}c}'
    [ "$status" -eq 0 ]
    [ "$(cli dbsize)" = 0 ]
}

@test "this machine is fit, and nothing is left in the directory" {
    locks=$(mktemp -d /tmp/vlock-doctor.XXXXXX)
    examine -u "local:$locks"
    left=$(find "$locks" -type f ! -name '.*')
    rm -r "$locks"
    fits directory 1 # it is in /tmp
    found directory warn 'a place for temporary files'
    found lock ok 'handed over'
    [ -z "$left" ]
}

@test "eviction, memory, persistence, idle: the settings of the server" {
    serve
    cli config set maxmemory 1gb >/dev/null
    cli config set maxmemory-policy volatile-lru >/dev/null
    examine
    fits eviction 1
    found eviction warn 'maxmemory-policy is volatile-lru'
    doctor
    [ "$status" -eq 1 ]
    grep -qE '^warn  eviction ' <<<"$output"
    grep -q '^ *do: if a cache uses this server, .*; otherwise CONFIG SET maxmemory-policy noeviction' <<<"$output"
    grep -q '^ *then: CONFIG REWRITE' <<<"$output"
    cli config set maxmemory-policy noeviction >/dev/null
    cli config set maxmemory 1 >/dev/null
    examine
    [ "$status" -ge 69 ]
    found memory warn 'of maxmemory is used'
    found lock fail
    cli config set maxmemory 0 >/dev/null
    cli config set timeout 60 >/dev/null
    examine
    fits '' 0
    found idle ok 'closes a connection that is idle for 60 s'
    for ttl in 5m none; do
        examine -t "$ttl"
        fits idle 1
        found idle warn 'a holder is idle for longer'
    done
    cli config set timeout 0 >/dev/null
    cli config set appendonly no >/dev/null
    examine
    fits persistence 1
}

@test "role, replicas: a replica is refused, and its primary is warned of if locks do not wait for it" {
    serve
    primary=$PORT
    start_server valkey --replicaof 127.0.0.1 "$primary"
    until_true 20 eval 'cli info replication | grep -q master_link_status:up'
    VLOCK_URL=valkey://127.0.0.1:$PORT examine
    [ "$status" -eq 77 ]
    found role fail "valkey://127.0.0.1:$primary"
    examine
    fits '' 0
    examine --min-replicas 0
    fits replicas 1
}

@test "acl: what the user lacks is named, with the line to paste; a login that is refused" {
    serve
    cli acl setuser ci on '>pw' resetkeys resetchannels -@all '~*' '&vlock:*' +eval +evalsha +get \
        +set +del +pttl +pexpire +persist +time +hget +hmget +hset +hdel +zadd +zpopmin +zrange +zrank \
        +zrem +info +spublish +ssubscribe '+pubsub|shardnumsub' '+client|tracking' '+client|caching'
    export VLOCK_USER=ci VLOCK_PASSWORD=pw
    examine
    [ "$status" -eq 0 ]
    found idle skip 'not permitted'
    found acl ok 'all commands of vlock but list'
    cli acl setuser ci -ssubscribe -client resetchannels
    examine
    [ "$status" -eq 1 ]
    found acl warn ssubscribe
    cli acl setuser ci -hset '-zadd' resetkeys '~other:*'
    examine --prefix p:
    [ "$status" -eq 77 ]
    found acl fail 'user ci lacks: use of these keys'
    remedy=$(jq -r '.checks[] | select(.check == "acl").remedy' <<<"$output")
    [[ $remedy == 'ACL SETUSER ci ~p:* ~{p:*}:vlock:* '* ]]
    # The line does what it promises.
    # shellcheck disable=SC2086 # words
    (set -f && cli $remedy)
    examine --prefix p:
    found acl ok
    found lock ok
    VLOCK_PASSWORD=wrong examine
    [ "$status" -eq 77 ]
    found acl fail WRONGPASS
    hides wrong pw
}

# behind [OPTION...] SOCKET...: a proxy in front of these servers (tools/shards.py) is the store.
behind() {
    local socket=$PWD/proxy$((++proxies))
    find_python
    background "$PYTHON" "$TESTS/tools/shards.py" "$socket" "$@"
    until_true 10 test -S "$socket"
    export VLOCK_URL=unix://$socket
}

# follow_remedy: types what the check of the permissions advises.
follow_remedy() {
    local words
    read -ra words < <(jq -r '.checks[] | select(.check == "acl").remedy' <<<"$output")
    [ "$(cli "${words[@]}")" = OK ]
}

# uses_every_command: no command of vlock fails, and nothing that it sends is refused.
uses_every_command() {
    local name waiter session
    cli acl log reset >/dev/null
    for name in job 'a{tag}b' 'a}b'; do
        take -t 10m "$name"
        gives 0 extend --token "$TOKEN" "$name" 1m
        gives 0 reacquire --token "$TOKEN" -t 20m "$name"
        gives 0 owned --token "$TOKEN" "$name"
        gives 0 locked "$name"
        background "$VLOCK_BIN" run -w 10m "$name" -- sleep 0.2 # it has its key tracked
        waiter=$!
        until_true 20 eval '[ "$("$VLOCK_BIN" status --json "$name" | jq .waiting)" = 1 ]'
        gives 0 list --json
        jq -e '.complete and .locks[0].waiting == 1' <<<"$output"
        gives 0 list --foreign '*'
        gives 0 queue --promote "$(uname -n):$waiter" "$name"
        background "$VLOCK_BIN" run "$name" -- true
        until_true 20 eval '[ "$("$VLOCK_BIN" queue --json "$name" | jq .waiting)" = 2 ]'
        gives 0 queue --remove "$(uname -n):$!" "$name"
        ends 75 $!
        waits_out 75 wait "$name"
        gives 0 release --token "$TOKEN" "$name"
        gives 0 wait -w 10m "$name"
        ends 0 "$waiter"
        take -t none "$name"
        waits_out 75 stop --yes "$name"
        gives 0 break --yes "$name"
        gives 0 pause --for 1h "$name"
        gives 0 resume "$name"
        gives 1 run --pause-on-failure 1h --any "$name,$name-2" -- false
        says 'to end the pause'
        gives 0 resume "$name-2"
        gives 0 history "$name"
        take -t 10m "$name"
        VLOCK_TOKEN=$TOKEN gives 2 run --owned "$name" -c 'exit 2'
        gives 0 release --token "$TOKEN" "$name"
        gives 0 history --failed --json
        jq -e '.complete and .events[0].step_status == 2' <<<"$output"
        gives 0 forget --yes "$name"
        says forgotten
    done
    coproc SESSION { exec "$VLOCK_BIN" session; }
    session=$!
    for request in 'acquire job' 'status job' 'extend job 1m' 'release job' 'wait job'; do
        echo "1 $request" >&"${SESSION[1]}"
        until read -r -t 200 reply <&"${SESSION[0]}" || return; [[ $reply == '1 '* ]]; do :; done
        [[ $reply != '1 error'* ]]
    done
    echo '1 quit' >&"${SESSION[1]}"
    ends 0 "$session"
    gives 0 config
    # A refused SUBSCRIBE does no harm: see 'Permissions' in docs/server.md. Nor does a refused
    # PUBSUB on Redis 6, where a new waiter claims a bell until it hears that the server has none.
    # Later servers log that command with its subcommand, so there it still fails the test.
    cli acl log 200 | grep -A1 -x object | not grep -vx 'object\|subscribe\|pubsub\|--'
}

@test "acl: a user with just the rule that doctor advises can run every command of vlock" {
    # repair needs a quorum, crontab contacts no store, and script asks what run asks. The helpers
    # examine and take call doctor and acquire.
    for command in $(commands_on_locks | grep -vx 'repair\|crontab\|script\|doctor\|acquire'); do
        declare -f uses_every_command | grep -E "((gives|waits_out) [0-9]+|VLOCK_BIN\") $command\b" ||
            { echo "uses_every_command does not call $command" && false; }
    done
    export VLOCK_USER=ci VLOCK_PASSWORD=pw
    for setup in 'valkey 2 ci:' 'redis 0' 'old-redis 1 ci:'; do
        read -r server database prefix <<<"$setup"
        start_server "$server"
        export VLOCK_URL=valkey://127.0.0.1:$PORT/$database
        if [ -n "$prefix" ]; then export VLOCK_PREFIX=$prefix; else unset VLOCK_PREFIX; fi
        cli acl setuser ci on '>pw' >/dev/null
        examine
        [ "$status" -eq 77 ]
        follow_remedy
        examine
        found acl ok 'may do all that vlock needs'
        uses_every_command
    done
}

@test "acl: the advice fits a user that has all keys and channels, and names what is lost" {
    serve
    export VLOCK_USER=keymaster VLOCK_PASSWORD=pw VLOCK_PREFIX=p:
    cli acl setuser keymaster on '>pw' '~*' '&*' +@all -zrank -scan >/dev/null
    examine
    found acl fail 'lacks: zrank, scan (vlock list needs scan)'
    follow_remedy
    cli acl setuser keymaster -scan >/dev/null
    doctor
    [ "$status" -eq 0 ]
    grep -q '^ok    acl .* but list$' <<<"$output"
    grep -qx '2 not checked: stale, formats' <<<"$output"
    cli acl setuser keymaster +scan resetkeys '~p:*' '~{p:*}:vlock:*' >/dev/null
    examine
    found acl warn 'NAME has a }'
    follow_remedy
    cli acl setuser keymaster resetchannels '&vlock:bell:*' >/dev/null
    examine
    found acl warn 'use of the channels'
    follow_remedy
    examine
    [ "$status" -eq 0 ]
}

@test "acl: a rule that fits doctor's lock by chance is warned of, and advice adds nothing needless" {
    serve
    export VLOCK_USER=ci VLOCK_PASSWORD=pw
    cli acl setuser ci on '>pw' '~*vlock*' '&*' +@all >/dev/null
    examine
    fits acl 1
    found acl warn 'only some names'
    cli acl setuser ci resetkeys '~*' -del -scan >/dev/null
    examine
    [ "$(jq -r '.checks[] | select(.check == "acl").remedy' <<<"$output")" = \
        'ACL SETUSER ci +del +scan' ]
    found stale skip 'first correct'
    cli acl setuser ci +del >/dev/null
    examine
    found stale skip 'allow the user +scan'
}

@test "lock: a trial that is refused is an error, although each single command is permitted" {
    serve
    cli acl setuser ci on '>pw' '~*:vlock:[fqw]*' '~*:vlock3:*' '~vlock-*' '&*' +@all >/dev/null
    VLOCK_USER=ci VLOCK_PASSWORD=pw examine
    [ "$status" -eq 77 ]
    found lock fail "'Permissions' in docs/server.md"
    not found acl ok
}

@test "what was not checked is counted and named without -v" {
    serve
    cli acl setuser ci on '>pw' '~*' '&*' +@all -config >/dev/null
    export VLOCK_USER=ci VLOCK_PASSWORD=pw
    doctor
    [ "$status" -eq 0 ]
    grep -q '^skip  persistence .*appendfsync is not known: CONFIG GET is not permitted' <<<"$output"
    [ "${lines[-2]}" = '2 not checked: idle, persistence' ]
    [ "${lines[-1]}" = '0 warnings, 0 errors' ]
    cli acl setuser ci -info >/dev/null
    examine
    unchecked server eviction memory persistence replicas clients idle
    examine -u "unix://$PWD/nobody"
    unchecked server role acl push lock 'round trip' eviction memory persistence replicas clients \
        restart idle clock stale formats
    mkdir locks
    examine -u "local:$PWD/locks"
    unchecked
    echo nonsense >locks/damaged
    examine -u "local:$PWD/locks"
    not found stale ok
}

@test "a field that INFO lacks is asked for with CONFIG GET, or else is not known" {
    serve --maxmemory 1gb --maxmemory-policy volatile-lru
    behind --hide 'maxmemory|aof_enabled|maxclients' "$SOCK"
    examine
    found eviction warn 'throws away locks'
    found acl ok
    unchecked
    behind --hide 'maxmemory:' --only PING,INFO,EVAL,EVALSHA,DEL "$SOCK"
    examine
    found eviction warn 'if the server has a limit'
    found idle skip 'CONFIG GET is not known there'
    found acl ok
    behind --hide '[a-z]' --only PING,INFO,EVAL,EVALSHA,DEL "$SOCK"
    examine
    unchecked server role eviction memory persistence replicas clients idle clock
    found lock ok
}

@test "eviction: every policy but noeviction is warned of" {
    serve --maxmemory 1gb
    for policy in {volatile,allkeys}-{lru,lfu,random} volatile-ttl; do
        cli config set maxmemory-policy "$policy" >/dev/null
        examine
        fits eviction 1
    done
    cli config set maxmemory-policy noeviction >/dev/null
    examine
    [ "$status" -eq 0 ]
}

@test "persistence: snapshots and a file that is not flushed are warned of" {
    serve --appendfsync no
    examine
    found persistence warn 'appendfsync is no'
    cli config set appendfsync always no-appendfsync-on-rewrite yes >/dev/null
    examine
    found persistence warn no-appendfsync-on-rewrite
    cli config set appendonly no save '60 1' timeout 300 >/dev/null
    examine
    found persistence warn 'only snapshots'
    found persistence warn 'successes of --once'
    found idle ok 'for 300 s'
    start_server valkey --save '60 1' --rename-command config ''
    examine -u "unix://$SOCK"
    found persistence warn 'snapshots at most'
}

@test "persistence: a server that is in use keeps its pauses and locks when the advice is followed" {
    printf 'save 60 1\n' >server.conf
    start() {
        setpriv --pdeathsig KILL "${VLOCK_TEST_SERVER:-valkey}-server" "$PWD/server.conf" --port 0 \
            --unixsocket "$SOCK" --dir "$PWD" >>server.log 2>&1 3>&- &
        export SERVER_PID=$!
        until_true 30 eval 'cli ping | grep -x PONG'
    }
    start_server valkey
    stop_server
    start
    export VLOCK_URL=unix://$SOCK
    take -t 1h "$K"
    gives 0 pause --for 1h "$K-paused"
    examine
    found persistence warn pauses
    doctor
    grep -oE 'CONFIG (SET append[a-z]+ [a-z]+|REWRITE)' <<<"$output" | uniq >advice
    [ "$(cli <advice | xargs)" = 'OK OK OK' ]
    until_true 30 eval 'cli info persistence | grep -c "^aof_rewrite_\(in_progress\|scheduled\):0" | grep -x 2'
    stop_server
    start
    gives 0 owned --token "$TOKEN" "$K"
    gives 0 locked "$K-paused"
    examine
    found persistence ok 'appendfsync is always'
    stop_server
}

@test "restart: the note on the grace follows the persistence that doctor has found" {
    serve --appendfsync always
    unset VLOCK_RESTART_GRACE
    examine
    found restart ok 'keep their locks'
    not found restart ok snapshot
    cli config set appendonly no
    examine
    found restart ok 'a slow load of a snapshot needs a longer restart-grace'
}

@test "restart: says that jobs keep their locks, and what the grace does not cover" {
    serve
    unset VLOCK_RESTART_GRACE
    doctor
    [ "$status" -eq 0 ]
    grep -qx 'ok    restart     running jobs keep their locks: new clients wait 1s for them' <<<"$output"
    examine --restart-grace 0
    fits '' 0
    found restart ok 'a new client may take a lock'
    not found restart ok 'keep their locks'
    examine -t none
    fits '' 0
    found restart ok 'only locks with a TTL'
    not found restart ok 'keep their locks'
    mkdir locks
    examine -u "local:$PWD/locks"
    not found restart ok
}

@test "restart: doctor's trial does not wait for a server that has just started" {
    serve
    export VLOCK_RESTART_GRACE=1h
    gives 75 run -n "$K" -- true
    examine --connect-timeout 10m
    fits '' 0
    unchecked
    found lock ok
    found restart ok 'the server has just started'
    [ "$(cli dbsize)" = 0 ]
}

@test "restart: without INFO no job keeps its lock" {
    serve
    cli acl setuser ci on '>pw' '~*' '&*' +@all -info >/dev/null
    VLOCK_USER=ci VLOCK_PASSWORD=pw examine --restart-grace 1s
    fits $'acl\nrestart' 1
    found restart warn 'cannot reclaim'
    not found restart ok
    start_server valkey --appendonly yes --rename-command info ''
    examine -u "unix://$SOCK" --restart-grace 1s
    fits $'restart\nserver' 1
    not found restart ok
}

@test "server: a command that was renamed is named" {
    serve --rename-command zrank '' --rename-command info ''
    examine
    [ "$status" -eq 76 ]
    found server fail 'lacks the commands: zrank, info'
    found server skip 'INFO is not known there'
}

@test "role: behind a proxy for shards, doctor does not speak for all of them" {
    serve
    first=$SOCK
    serve
    behind "$first" "$SOCK"
    examine
    found role warn 'several servers'
    found stale skip
    examine --prefix '{locks}:'
    found role ok
}

@test "a proxy for shards that hangs up at an unknown command is fit, and nothing is left" {
    serve
    first=$SOCK
    serve
    behind --close --only PING,EVAL,EVALSHA,GET,SET,DEL "$first" "$SOCK"
    examine
    [ "$status" -eq 1 ]
    found acl ok
    found lock ok
    found role warn 'several servers'
    found server skip 'INFO is not known there'
    [ "$(cli dbsize)" = 0 ]
    [ "$(SOCK=$first cli dbsize)" = 0 ]
}

@test "a user who may write but not remove: nothing stays for ever" {
    serve
    for lacks in -@keyspace '-del -zrem -zpopmin' -pexpire '-hdel'; do
        # shellcheck disable=SC2086 # words
        cli acl setuser ann reset on '>secret' '~*' '&*' +@all $lacks >/dev/null
        examine --user ann --password-file <(echo secret)
        [ "$status" -eq 77 ]
        found acl fail
    done
    for key in $(cli keys '*'); do
        [ "$(cli pttl "$key")" -gt 0 ] || { echo "$key has no end"; return 1; }
    done
}

@test "another database: nothing is left there, and a user who may not select it is told" {
    serve
    VLOCK_URL=$VLOCK_URL/2
    examine
    [ "$status" -eq 0 ]
    [ "$(cli info keyspace | grep -c ^db)" = 0 ]
    cli acl setuser ann on '>secret' '~*' '&*' +@all -select >/dev/null
    examine --user ann --password-file <(echo secret)
    [ "$status" -eq 77 ]
    found acl fail select
    found acl fail 'ACL SETUSER ann +select'
    [ "$(cli info keyspace | grep -c ^db)" = 0 ]
}

@test "the permissions that doctor tries are those of the manual" {
    sed -n '/^} needs/,/^};/p' "$TESTS/../src/cli/doctor/permissions.c" | tr -d ' \n' |
        grep -o '},"[a-z|]*"' | tr -d '},"' | grep -vx 'select\|hello' | sort -u >tried
    load ../lib/recipes
    { documented_permissions && sed -n '/^| for | add |/,/^$/p' "$TESTS/../docs/server.md" | tr -d '\\' | grep -o '+[a-z][a-z|]*'; } |
        tr -d + | grep -vxE 'hello|subscribe|select|role|script\|load|cluster\|(nodes|info)' | sort -u >manual
    [ "$(wc -l <manual)" -ge 20 ]
    diff tried manual
}

has_keys() { [ "$(cli dbsize)" -gt 0 ]; }

# interrupt_trial SIGNAL: signals a doctor that has just been given its lock, and waits for its end. The
# request is known by the note in its token. `caught` is empty if the doctor had no time for its trial.
interrupt_trial() {
    local doctor
    caught=
    rm -f "$PROXY/go"
    rule hold vlock%20doctor
    VLOCK_URL=$PROXY_URL background "$VLOCK_BIN" doctor
    doctor=$!
    until_true 20 eval 'grep -q fired "$PROXY/log" || is_over "$doctor"'
    if has_keys && kill "-$1" "$doctor"; then caught=yes; fi
    touch "$PROXY/go"
    status=0
    wait "$doctor" || status=$?
}

@test "a doctor that is interrupted leaves nothing behind" {
    serve
    start_proxy
    gives 0 run "$K" -- true # now the server knows the script, and the first acquire succeeds
    for signal in TERM INT; do
        for try in {1..40}; do
            cli flushall >/dev/null
            begun=${EPOCHREALTIME/./}
            interrupt_trial $signal
            # It has a second to tidy up, which a busy machine may not give it.
            if [ -n "$caught" ] && ((${EPOCHREALTIME/./} - begun < 1000000)); then break; fi
            if [ -n "$caught" ] && ((status > 128)) && ! has_keys; then break; fi
            ((try < 40)) || skip 'the machine is too busy for the 5 s of a doctor'
        done
        [ "$status" -eq $((128 + $(kill -l $signal))) ]
        not has_keys
    done
}

@test "a lock with a dangerous name is not in a command to copy" {
    serve
    gives 0 acquire -q -t none 'x; rm -r /'
    cli hset '{x; rm -r /}:vlock:fence' fence $((($(date +%s) - 200000) * 1000000)) >/dev/null
    examine
    found stale warn 'vlock status NAME'
}

@test "open, plaintext: 0.0.0.0 leads to this machine, and is no loopback address" {
    serve --protected-mode no
    export VLOCK_URL=valkey://0.0.0.0:$PORT
    examine
    fits open 1
    cli config set requirepass pw >/dev/null
    VLOCK_PASSWORD=pw examine
    fits plaintext 1
}

@test "tls: a certificate that ends tomorrow, one that nobody knows, and --insecure" {
    serve --tls
    export VLOCK_URL=valkeys://localhost:$TLS_PORT
    VLOCK_CACERT=$CERTS/ca.crt examine
    fits tls 1
    found tls warn 'certificate ends in '
    examine
    [ "$status" -eq 77 ]
    found tls fail 'name that CA'
    examine --insecure
    fits tls 1
    found tls warn 'not verified'
}

@test "server, push: an old server cannot call waiters" {
    start_server old-redis --appendonly yes
    VLOCK_URL=redis://127.0.0.1:$PORT examine
    [ "$status" -eq 1 ]
    found server warn 'is old'
    found push warn 'do not arrive'
}

@test "round trip: a slow proxy" {
    serve
    start_proxy
    rule delay 120
    VLOCK_URL=$PROXY_URL examine_for 'round trip' # some checks may have no time
    found 'round trip' warn 'use a longer -t'
}

@test "clients: nearly as many as the server allows" {
    serve --maxclients 100 # doctor itself needs some
    for _ in {1..92}; do
        exec {link}<>"/dev/tcp/127.0.0.1/$PORT"
    done
    examine
    found clients warn 'of 100 clients'
}

@test "clock: the server's is an hour ahead" {
    cat >ahead.c <<'C'
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>
int gettimeofday(struct timeval *now, void *zone) {
    int result = (int)syscall(SYS_gettimeofday, now, zone);
    now->tv_sec += 3600;
    return result;
}
C
    gcc -shared -fPIC -o ahead.so ahead.c
    LD_PRELOAD=$PWD/ahead.so serve
    examine
    fits clock 1
    found clock warn 's fast'
}

@test "stale: with more records than it has time for, it has not finished, and does not blame the store" {
    serve
    gives 0 run "$K" -- true
    cli eval 'for i = 1, 20000 do redis.call("HSET", "{order-" .. i .. "}:vlock:fence", "fence", "1") end' 0
    start_proxy
    rule delay 1 # so no machine reads them in less than 20 s
    VLOCK_URL=$PROXY_URL examine_for stale
    found stale skip 'not finished'
}

@test "stale: a lock that never expires, since the day before yesterday" {
    serve
    gives 0 acquire -q -t none "$K"
    cli hset "{$K}:vlock:fence" fence $((($(date +%s) - 200000) * 1000000)) >/dev/null
    examine
    fits stale 1
    found stale warn "vlock status $K"
    gives 0 break --yes "$K"
    coproc SESSION { exec "$VLOCK_BIN" session -q; }
    for n in {0..1001}; do echo "$n acquire --as $n $K"; done >&"${SESSION[1]}"
    until_true 60 eval '[ "$("$VLOCK_BIN" status --json "$K" | jq .waiting)" = 1001 ]'
    examine
    fits stale 1
    found stale warn "1001 clients wait for $K"
    exec {SESSION[1]}>&-
}

@test "reach, config: nobody answers; a file that is wrong; a variable that is misspelt" {
    serve
    stop_server
    examine
    unset VLOCK_URL
    [ "$status" -eq 69 ]
    found reach fail 'Connection refused'
    echo 'tll = 3' >conf
    examine --config conf
    [ "$status" -eq 78 ]
    found config fail "conf:1: unknown key 'tll'"
    VLOCK_TLL=3 examine -u local:
    found config warn 'did you mean VLOCK_TTL'
    examine -u "local:$PWD/none/none"
    [ "$status" -eq 73 ]
    found directory fail "none/none"
}

@test "kernel, directory: few descriptors, little room, file systems that process 1 does not have" {
    ulimit -Sn 200
    examine
    found kernel warn 'only 200 open files'
    for limit in instances watches; do
        # shellcheck disable=SC2016 # of the shell inside
        observe unshare --user --map-root-user sh -c 'echo 0 >/proc/sys/user/max_inotify_$0 || exit 99
            exec "$VLOCK_BIN" doctor --json' $limit
        [ "$status" -ne 99 ] || continue # no such namespaces here
        # Behind sudo, the user's own shell expands the remedy, and on Debian its PATH has no sysctl.
        remedy=$(jq -r '.checks[] | select(.check == "kernel").remedy' <<<"$output")
        [ "$(PATH=/usr/bin:/bin sh -c "echo $remedy")" = \
            "sysctl fs.inotify.max_user_$limit=$((2 * $(<"/proc/sys/fs/inotify/max_user_$limit")))" ]
    done
    [ "$(id -u)" = 0 ] && unshare -m true 2>/dev/null || skip 'only root can mount'
    mkdir small
    # shellcheck disable=SC2016 # of the shell inside
    observe unshare -m sh -c 'mount -t tmpfs -o size=64k none small &&
        exec "$VLOCK_BIN" doctor --json -u "local:$PWD/small"'
    found directory warn 'has room for'
    found directory warn 'for process 1, '
}

@test "server, kernel: a server without scripts fails, a kernel without pidfds does not" {
    start_server valkey --rename-command evalsha '' --rename-command eval ''
    VLOCK_URL=valkey://127.0.0.1:$PORT examine
    [ "$status" -ne 0 ]
    found server fail 'runs no scripts'
    strace -o /dev/null true || skip 'nothing can be traced here'
    observe strace -f -qq -o trace -e inject=pidfd_open:error=ENOSYS "$VLOCK_BIN" doctor --json -u local:
    found kernel ok
}

@test "a server that says nothing, or nonsense, is told, and soon" {
    start_scripted NEVER
    VLOCK_URL=valkey://127.0.0.1:$SCRIPTED_PORT vlock doctor --json
    [ "$status" -eq 69 ]
    found reach fail
    start_scripted 'SEND nonsense\r\n' NEVER
    VLOCK_URL=valkey://127.0.0.1:$SCRIPTED_PORT examine
    [ "$status" -eq 76 ]
}
