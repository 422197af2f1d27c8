#!/usr/bin/env bats
# An administrator follows vlock's advice on real servers. Each test types the printed commands, restarts the
# servers where that matters, and then checks the protection itself. Doctor takes 0.0.0.0 for another host.
# bats file_tags=once

load ../lib/helpers
load ../lib/doctor
load ../lib/recipes

KIND=${VLOCK_TEST_SERVER:-valkey}

# configure NAME LINE...: prepares the server NAME in that directory, with a configuration file and a port.
configure() {
    local port
    mkdir "$1"
    claim_port port "$PWD/$1"
    echo "$port" >"$1/port"
    printf '%s\n' "port $port" 'bind 127.0.0.1' "unixsocket \"$PWD/$1/sock\"" "dir \"$PWD/$1\"" 'logfile log' \
        'repl-diskless-sync-delay 0' "${@:2}" >"$1/conf"
}

# launch NAME ARG...: starts the server NAME with these arguments.
launch() {
    background "$KIND-server" "${@:2}"
    echo $! >"$1/pid"
    until_true 30 replies "$1"
}
replies() { [[ $(on "$1" ping 2>&1) == @(PONG|NOAUTH*) ]]; }

start() {
    if grep -q '^sentinel monitor' "$1/conf"; then
        launch "$1" "$PWD/$1/conf" --sentinel
    else
        launch "$1" "$PWD/$1/conf"
    fi
}

serve() {
    configure "$@"
    start "$1"
}

crash() {
    kill -KILL "$(<"$1/pid")"
    wait "$(<"$1/pid")" || :
}

restart() {
    crash "$1"
    start "$1"
}

# on NAME WORD...: sends a command as the administrator, whose password is $ADMIN if that is set.
on() { "$KIND-cli" -s "$PWD/$1/sock" ${ADMIN:+--no-auth-warning -a "$ADMIN"} "${@:2}"; }
shows() { [[ $(on "$1" info) == *"$2"* ]]; }

# advice_of CHECK [OPTION...]: runs doctor, and writes the findings of CHECK with their advice to ./advice.
advice_of() {
    doctor "${@:2}"
    awk -v check="$1" '/^[a-z0-9]/ { chosen = $2 == check } chosen' <<<"$output" | tee advice
    [ -s advice ]
}

# follow NAME PATTERN: types the commands in ./advice that match PATTERN, with the password `secret`.
follow() {
    grep -oE "$2" advice | uniq | sed 's/PASSWORD/secret/' >commands
    [ "$(on "$1" <commands | sort -u)" = OK ]
}

# named_section: prints the title of the section of the manual that ./advice names.
named_section() { grep -oP "'\K[A-Z][^']*(?=' in docs/)" advice | head -n 1 | grep .; }

# await_first_file NAME: waits for the values of INFO that the section in ./advice lists.
await_first_file() {
    sed -n "/^## $(named_section)\$/,/^## /p" "$TESTS/../docs/server.md" | grep -oE 'aof_[a-z_]+:[a-z0-9]+' >values
    [ "$(wc -l <values)" -ge 3 ]
    until_true 30 has_all_values "$1"
}
has_all_values() { not grep -vxFf <(on "$1" info persistence | tr -d '\r') values; }

# hold_snapshot NAME: starts a snapshot that lasts until end_snapshot. The first append-only file has to wait for it.
hold_snapshot() {
    printf '%s\n' 'CONFIG SET rdb-key-save-delay 2000000000' BGSAVE 'CONFIG SET rdb-key-save-delay 0' | on "$1"
    shows "$1" rdb_bgsave_in_progress:1
}
end_snapshot() { pkill -USR1 -P "$(<"$1/pid")"; }

@test "each section of the manual that a message names exists" {
    grep -rhoP "'[A-Z][^']*' in docs/[a-z]+\.md" "$TESTS/../src" | sort -u >named
    [ -s named ]
    while IFS="'" read -r _ title page; do grep -x "## $title" "$TESTS/../${page# in }"; done <named
}

# --- permissions -----------------------------------------------------------------------------

@test "in a cluster, the advised permissions keep the administrator's password from the jobs' user" {
    start_cluster --shards 1 --replicas 0
    rig each config set requirepass of-the-administrator
    rig each acl setuser vlock on '>pw' '~*' '&*' +@all -@admin '-cluster|info' '-cluster|nodes'
    export VLOCK_URL=$RIG_URL
    VLOCK_PASSWORD=pw advice_of cluster --user vlock
    grep 'cluster-node-timeout is not known' advice
    mapfile -t permissions < <(grep -oE '\+[a-z|@-]+' <<<"$output")
    rig each acl setuser vlock "${permissions[@]}"
    [[ $(REDISCLI_AUTH=pw "$KIND-cli" -p "$PORT" --user vlock config get requirepass) == NOPERM* ]]
    grep 'run vlock doctor as the administrator' advice
    VLOCK_PASSWORD=of-the-administrator examine -t 10m
    found cluster ok 'a TTL of 10m is enough'
}

@test "a confined user whose host lacks the prefix hears of it before the rule, and stays confined" {
    serve main 'user vlock on >pw ~locks:* ~{locks:*}:vlock:* ~{*}:vlock3:locks:* &vlock:* +@all -@admin'
    on main set application secret
    export VLOCK_URL=unix://$PWD/main/sock VLOCK_USER=vlock VLOCK_PASSWORD=pw
    take --prefix locks: -t 1h deploy
    for commands in +@all -@all; do # a refused command hides that its key is refused too
        on main acl setuser vlock "$commands" -@admin
        advice_of acl
        [ "$status" -eq 77 ]
        [[ $(<advice) == *'set that prefix'*'other keys'*'overlap'*'do: ACL SETUSER vlock ~* '* ]]
        hides 'allow the user +scan'
    done
    export VLOCK_PREFIX=locks:
    advice_of acl
    follow main 'ACL SETUSER .*'
    gives 75 run -n deploy -- true
    [[ $(REDISCLI_AUTH=pw on main --user vlock get application) == NOPERM* ]]
}

@test "a client without a login hears before the rule that it would be everybody's" {
    serve main 'user default on nopass -@all +hello +ping' 'user admin on >pw ~* &* +@all'
    advice_of acl -u "unix://$PWD/main/sock"
    [ "$status" -eq 77 ]
    [ "$(named_section)" = 'A user for vlock' ]
    [[ $(<advice) == *'every client without a login'*'do: ACL SETUSER default '* ]]
}

# --- passwords -------------------------------------------------------------------------------

# run_recipe TITLE: runs the commands of that section of the manual. The server NAME stands for NAME.example.
run_recipe() {
    recipe "$1" | grep -v '^[a-z-]* = ' |
        sed -E "s|valkey-cli -h ([a-z\$0-9]+)\.example( -p 26379)?|$KIND-cli -s \"$PWD/\1/sock\"|" >section
    observe bash -e section
    [ "$status" -eq 0 ]
    [ "$(sort -u <<<"$output")" = OK ]
}

# serve_behind_sentinels: starts node1, its replicas node2 and node3, and sentinel1 to sentinel3.
serve_behind_sentinels() {
    local name
    serve node1
    for name in node2 node3; do serve $name "replicaof 127.0.0.1 $(<node1/port)"; done
    for name in node2 node3; do until_true 30 shows $name master_link_status:up; done
    for name in sentinel{1..3}; do
        serve "$name" "sentinel monitor locks 127.0.0.1 $(<node1/port) 2" \
            'sentinel down-after-milliseconds locks 600000' 'sentinel failover-timeout locks 6000'
    done
    for name in sentinel{1..3}; do until_true 30 knows_all "$name"; done
    VLOCK_URL=valkey+sentinel://$(sed 's/^/0.0.0.0:/' sentinel?/port | paste -sd ,)/locks
    export VLOCK_URL
}
knows_all() { [[ $(on "$1" sentinel master locks | xargs) == *'num-slaves 2 num-other-sentinels 2'* ]]; }

# fails_over: kills node1, and waits until the Sentinels have elected a leader and replaced it.
fails_over() {
    local name
    for name in sentinel{1..3}; do until_true 30 reaches_replicas "$name"; done
    crash node1
    for name in sentinel{1..3}; do on "$name" sentinel set locks down-after-milliseconds 3000; done
    until_true 30 has_new_primary
    for name in sentinel{1..3}; do on "$name" sentinel set locks down-after-milliseconds 600000; done
}
reaches_replicas() { [ "$(on "$1" sentinel replicas locks | grep -A1 -x master-link-status | grep -cx ok)" = 2 ]; }
has_new_primary() { [ "$(on sentinel1 sentinel get-master-addr-by-name locks | tail -n 1)" != "$(<node1/port)" ]; }

@test "the advised password holds after a restart, also if the file has it without effect, or there is an ACL file" {
    : >users.acl
    serve rewritten
    on rewritten config rewrite
    echo 'requirepass secret' >>rewritten/conf
    restart rewritten
    serve with-acl "aclfile \"$PWD/users.acl\""
    for name in rewritten with-acl; do
        VLOCK_URL=valkey://0.0.0.0:$(<$name/port)
        export VLOCK_URL
        advice_of open
        grep 'masterauth.*auth-pass' advice
        follow $name "ACL SETUSER default '>PASSWORD'"
        ADMIN=secret follow $name "$([ $name = rewritten ] && echo CONFIG REWRITE || echo ACL SAVE)"
        restart $name
        gives 77 run -n job -- true
        VLOCK_PASSWORD=secret gives 0 run -n job -- true
    done
}

# bats test_tags=all
@test "after the manual's steps for a password and a restart, replicas follow and a failover works" {
    serve_behind_sentinels
    advice_of open -u "valkey://0.0.0.0:$(<node1/port)"
    [ "$(named_section)" = 'A password' ]
    run_recipe 'A password'
    for name in node{1..3} sentinel{1..3}; do restart "$name"; done
    for name in node2 node3; do ADMIN=$(<admin-password) until_true 30 shows $name master_link_status:up; done
    for name in node{1..3}; do [[ $(on "$name" ping) == NOAUTH* ]]; done
    fails_over
    VLOCK_PASSWORD_FILE=admin-password gives 0 run -w 10m job -- true
}

# bats test_tags=all
@test "after the advised password for the Sentinels and their restart, a failover works" {
    serve_behind_sentinels
    advice_of open
    for name in sentinel{1..3}; do
        follow "$name" "SENTINEL CONFIG SET [a-z-]+ PASSWORD|ACL SETUSER default '>PASSWORD'|SENTINEL FLUSHCONFIG"
    done
    for name in sentinel{1..3}; do restart "$name"; done
    for name in sentinel{1..3}; do [[ $(on "$name" ping) == NOAUTH* ]]; done
    ADMIN=secret fails_over
    VLOCK_SENTINEL_PASSWORD=secret gives 0 run -w 10m job -- true
}

# bats test_tags=all
@test "with the manual's steps for the Sentinels' password, vlock's user works throughout, and so does a failover" {
    serve_behind_sentinels
    advice_of open
    [ "$(named_section)" = 'A password for the Sentinels' ]
    run_recipe Sentinel
    export VLOCK_SENTINEL_USER=vlock VLOCK_SENTINEL_PASSWORD_FILE=sentinel-password
    gives 0 run -w 10m job -- true
    run_recipe 'A password for the Sentinels'
    for name in sentinel{1..3}; do restart "$name"; done
    for name in sentinel{1..3}; do [[ $(on "$name" ping) == NOAUTH* ]]; done
    ADMIN=$(<sentinel-admin-password) fails_over
    gives 0 run -w 10m job -- true
}

# --- persistence -----------------------------------------------------------------------------

# keeps_data_after_advice: turns persistence on as the section in ./advice says, while a snapshot delays the first
# append-only file. A crash at each step must leave the application's key.
keeps_data_after_advice() {
    [ "$(named_section)" = Persistence ]
    hold_snapshot main
    recipe Persistence | sed 's/^/CONFIG SET /' >settings
    on main <settings
    shows main aof_rewrite_scheduled:1
    end_snapshot main
    await_first_file main
    gives 0 pause --for 1h later
    recipe Persistence >>main/conf
    restart main
    [ "$(on main get application)" = data ]
    gives 0 locked later
}

serve_with_data() {
    serve main "$@"
    on main set application data
    on main save
    export VLOCK_URL=unix://$PWD/main/sock
}

@test "doctor's advice for a server with only snapshots keeps its data" {
    serve_with_data
    advice_of persistence
    keeps_data_after_advice
}

@test "doctor's advice for a user who may not read appendonly keeps the server's data" {
    serve_with_data 'user jobs on >pw ~* &* +@all -@dangerous'
    VLOCK_PASSWORD=pw advice_of persistence --user jobs
    keeps_data_after_advice
}

@test "the advice of a pause that a crash can lose keeps the server's data" {
    serve_with_data
    gives 0 pause --for 1h deploy
    echo "$stderr" >advice
    keeps_data_after_advice
    gives 0 locked deploy
}

@test "on a server without a configuration file, the advised command line keeps a setting and a user" {
    mkdir main
    arguments=(--port 0 --unixsocket "$PWD/main/sock" --dir "$PWD/main")
    launch main "${arguments[@]}"
    export VLOCK_URL=unix://$PWD/main/sock
    advice_of persistence
    follow main 'CONFIG SET [a-z]+ [a-z]+'
    await_first_file main
    [[ $(on main config rewrite) == ERR* ]]
    grep 'then: .*command line' advice
    read -ra settings < <(sed 's/CONFIG SET /--/' commands | xargs)

    on main acl setuser jobs on '>pw'
    export VLOCK_USER=jobs VLOCK_PASSWORD=pw
    advice_of acl
    follow main 'ACL SETUSER .*'
    [ "$(named_section)" = 'Save a change' ]
    not grep 'command line' advice # a user that a file declares too would keep the server from starting
    read -ra user < <(on main acl list | sed -n 's/^user jobs/--&/p')

    gives 0 pause --for 1h deploy
    crash main
    launch main "${arguments[@]}" "${settings[@]}" "${user[@]}"
    gives 75 run -n deploy -- true
    gives 0 run -n other -- true
}

@test "a first append-only file that is pending is not ok, and leaves the status as it is" {
    serve_with_data 'appendfsync always'
    hold_snapshot main
    on main config set appendonly yes
    examine
    fits '' 0
    found persistence skip 'not written yet'
    not found persistence ok
    on main config set appendfsync no
    examine
    fits persistence 1
    on main config set appendfsync always
    advice_of persistence
    end_snapshot main
    await_first_file main
    examine
    found persistence ok
    not found persistence skip
}

@test "a first append-only file that cannot be written is warned of" {
    serve_with_data 'appendfsync always'
    prlimit --pid "$(<main/pid)" --core=0 --fsize=1000000
    on main config set rdbcompression no
    on main setrange large 2000000 x
    on main config set appendonly yes
    until_true 30 shows main aof_last_bgrewrite_status:err
    examine
    fits persistence 1
    found persistence warn 'could not be written'
    not found persistence ok
}

@test "a failed rewrite of an existing append-only file is not called the first file" {
    serve main 'appendonly yes' 'appendfsync always' 'rdb-key-save-delay 2000000000'
    on main set application data
    export VLOCK_URL=unix://$PWD/main/sock
    on main bgrewriteaof
    pkill -KILL -P "$(<main/pid)"
    until_true 30 shows main aof_last_bgrewrite_status:err
    on main bgrewriteaof
    examine
    fits persistence 1
    found persistence warn 'could not be written'
    not found persistence warn 'the first append-only file'
    end_snapshot main
}

@test "an ordinary rewrite of the append-only file is ok, while it is scheduled and while it runs" {
    serve main 'appendonly yes' 'appendfsync always'
    on main set application data
    export VLOCK_URL=unix://$PWD/main/sock
    hold_snapshot main
    on main config set rdb-key-save-delay 2000000000
    on main bgrewriteaof
    for state in scheduled in_progress; do
        until_true 30 shows main aof_rewrite_$state:1
        examine
        fits '' 0
        found persistence ok
        not found persistence skip
        end_snapshot main
    done
}

# --- replicas --------------------------------------------------------------------------------

@test "the advised check of a cluster runs" {
    start_cluster --shards 1 --replicas 2
    rig each acl setuser jobs on '>pw' '~*' '&*' +@all '-cluster|info' '-cluster|nodes'
    export VLOCK_URL=$RIG_URL VLOCK_USER=jobs VLOCK_PASSWORD=pw
    advice_of cluster
    grep -oE -e '--cluster .*' advice | sed "s/HOST:PORT/127.0.0.1:$PORT/" >commands
    [ "$(wc -l <commands)" = 2 ]
    while read -ra words; do "$KIND-cli" "${words[@]}" </dev/null | grep 'All 16384 slots covered'; done <commands
}

@test "Sentinels that know no replica are warned of, unless the user may not ask them" {
    serve primary 'appendonly yes' 'min-replicas-to-write 1' 'min-replicas-max-lag 600'
    serve replica "replicaof 127.0.0.1 $(<primary/port)" 'replica-announce-ip localhost'
    until_true 30 shows primary state=online
    serve sentinel "sentinel monitor locks 127.0.0.1 $(<primary/port) 1" 'user jobs on >pw &* +@all -sentinel|replicas'
    VLOCK_URL=valkey+sentinel://127.0.0.1:$(<sentinel/port)/locks
    export VLOCK_URL
    until_true 30 grep -q 'Failed to resolve' sentinel/log
    [[ $(on sentinel sentinel failover locks) == NOGOODSLAVE* ]]
    examine
    found replicas warn 'the Sentinels know no replica'
    not found replicas ok
    VLOCK_SENTINEL_PASSWORD=pw examine --sentinel-user jobs
    not found replicas warn 'know no replica'

    on replica config set replica-announce-ip '' replica-announced no # such a replica is known, but not listed
    on primary client kill type replica
    until_true 30 eval 'on sentinel sentinel master locks | xargs | grep "num-slaves 1"'
    until_true 30 eval '[ -z "$(on sentinel sentinel replicas locks)" ]'
    examine
    not found replicas warn 'know no replica'
}

@test "Sentinels that know only dead replicas are warned of, until they know the connected one" {
    serve primary 'appendonly yes' 'min-replicas-to-write 1' 'min-replicas-max-lag 600'
    serve replica "replicaof 127.0.0.1 $(<primary/port)" 'replica-announce-ip localhost'
    until_true 30 shows primary state=online
    configure dead
    configure dead2
    serve sentinel "sentinel monitor locks 127.0.0.1 $(<primary/port) 2" 'sentinel down-after-milliseconds locks 3000' \
        "sentinel known-replica locks 127.0.0.1 $(<dead/port)" "sentinel known-replica locks 127.0.0.1 $(<dead2/port)"
    VLOCK_URL=valkey+sentinel://127.0.0.1:$(<sentinel/port)/locks
    export VLOCK_URL
    until_true 30 eval 'on sentinel sentinel replicas locks | grep -c ^s_down | grep -x 2'
    examine
    found replicas warn 'the Sentinels know no replica that is up'
    not found replicas ok

    on sentinel sentinel set locks down-after-milliseconds 600000
    on replica config set replica-announce-ip ''
    on primary client kill type replica
    until_true 30 eval 'on sentinel sentinel replicas locks | grep -A1 -x master-link-status | grep -x ok'
    examine
    not found replicas warn 'know no replica'
}

@test "with the advised new replica, a failover keeps the settings, and the old primary becomes a replica" {
    export ADMIN=secret VLOCK_PASSWORD=secret VLOCK_SENTINEL_PASSWORD=secret
    settings=('requirepass secret' 'appendonly yes')
    serve primary "${settings[@]}"
    serve sentinel 'requirepass secret' "sentinel monitor locks 127.0.0.1 $(<primary/port) 1" 'sentinel auth-pass locks secret' \
        'sentinel down-after-milliseconds locks 600000'
    advice_of replicas -u "valkey+sentinel://127.0.0.1:$(<sentinel/port)/locks"
    grep "the primary's settings and users.*replicaof.*save masterauth on both servers" advice
    printf 'CONFIG %s\n' 'SET masterauth secret' REWRITE | on primary
    serve replica "${settings[@]}" "replicaof 127.0.0.1 $(<primary/port)" 'masterauth secret'
    until_true 30 eval '[ "$(on sentinel sentinel failover locks)" = OK ]'
    until_true 30 shows replica role:master
    restart primary
    until_true 30 shows primary master_link_status:up
    shows replica aof_enabled:1
}

@test "with the setting that is advised for a plain URL, a primary that is cut off grants no lock, also after a restart" {
    serve primary 'appendonly yes'
    serve replica "replicaof 127.0.0.1 $(<primary/port)"
    until_true 30 eval 'on primary info replication | grep "state=online,offset=[1-9]" || ! on primary set filler 1'
    VLOCK_URL=valkey://127.0.0.1:$(<primary/port)
    export VLOCK_URL
    advice_of replicas
    [ "$status" -eq 0 ]
    sed -n "/^## $(named_section)\$/,/^## /p" "$TESTS/../docs/hosted.md" | grep '^min-replicas-' >settings
    { sed 's/^/CONFIG SET /' settings && echo CONFIG REWRITE; } >commands
    [ "$(on primary <commands | sort -u)" = OK ]
    examine
    not found replicas ok 'set min-replicas-to-write'
    gives 0 run -w 10m "$K" -- true

    crash replica
    restart primary
    gives 69 run -n "$K" -- touch ran
    says NOREPLICAS
    [ ! -e ran ]
}

@test "after the advised SENTINEL RESET, Sentinels that were replaced no longer count, also after a restart" {
    serve primary 'appendonly yes'
    serve replica "replicaof 127.0.0.1 $(<primary/port)"
    until_true 30 shows primary state=online
    configure dead
    configure dead2
    serve sentinel "sentinel monitor locks 127.0.0.1 $(<primary/port) 1" \
        "sentinel known-sentinel locks 127.0.0.1 $(<dead/port) $(printf %040d 1)" \
        "sentinel known-sentinel locks 127.0.0.1 $(<dead2/port) $(printf %040d 2)"
    VLOCK_URL=valkey+sentinel://127.0.0.1:$(<sentinel/port)/locks
    export VLOCK_URL
    until_true 30 eval 'examine && found sentinel warn "2 of 3 known Sentinels do not answer"'
    not found sentinel warn 'list all of them'
    advice_of sentinel
    read -ra words < <(grep -o 'SENTINEL RESET' advice)
    [ "$(on sentinel "${words[@]}" locks)" = 1 ]
    until_true 30 not grep -q known-sentinel sentinel/conf # it saves its state when it finds the replica again
    restart sentinel
    examine
    not found sentinel warn 'do not answer'
    found sentinel warn 'only one Sentinel'
    gives 0 run -w 10m "$K" -- true
}
