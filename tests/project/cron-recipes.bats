#!/usr/bin/env bats
# The crontabs of the README, and the first recipes of docs/cron.md, when a job fails or hangs or the server restarts.
# Each host is a shell with cron's variables. job-life.bats has a real cron.
# shellcheck disable=SC2016 # the scripts expand their own variables
# bats file_tags=once

load ../lib/helpers
load ../lib/clock
load ../lib/queues
load ../lib/holders
load ../lib/recipes
load ../lib/transcripts

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey
}

# with_programs: empties the store, and puts vlock and the jobs into PATH. A job logs its start, waits for the file
# ./go, and fails if BROKEN is set.
with_programs() {
    local job
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    for job in sync-orders import-orders backup.sh send-invoices certbot; do
        install /dev/stdin bin/$job <<'SH'
#!/bin/sh
echo "$VLOCK_NAME${BROKEN:+ broken}" >>log
until [ -e go ]; do sleep 0.05; done
[ -z "$BROKEN" ] || exit 3
SH
    done
    export PATH=$PWD/bin:$PATH
    as_under_cron
    at_half_past_noon
    next_night
}

# next_night: forgets the runs so far.
next_night() {
    rm -f log go
    : >mail
    cli flushall >/dev/null
}

# cron_starts LINE: starts LINE in the background, and adds its output to ./mail. vlock's PID is in $!.
cron_starts() { background sh -c "exec >>mail 2>&1; exec $1"; }

# cron_runs STATUS LINE: waits for LINE, which must end with STATUS.
cron_runs() {
    cron_starts "$2"
    ends "$1" $!
}

# first_host_starts LINE: starts LINE as $FIRST, and waits until its job runs.
first_host_starts() {
    rm -f log
    cron_starts "$1"
    FIRST=$!
    until_true 30 test -s log
}

# hangs_until_its_limit LINE: with a short --max-runtime, vlock stops the job, and cron has a message to mail.
hangs_until_its_limit() {
    rm -f go
    cron_runs 124 "$(sed -E 's/--max-runtime [^ ]+/--max-runtime 200ms/' <<<"$1")"
    has mail --max-runtime
    : >mail
}

@test "One host: without a server, a run is skipped in silence beside the last one, and a job that hangs blocks no later run" {
    with_programs
    unset VLOCK_URL
    { readme_recipe 'Guard a cron job' 1 && recipe 'One host'; } | cron_commands | sed "s|-u local:|&$PWD/locks|" >lines
    [ "$(wc -l <lines)" -eq 2 ]
    while read -ru 7 line; do
        next_night
        first_host_starts "$line"
        cron_runs 0 "$line"
        touch go
        ends 0 "$FIRST"
        [ "$(wc -l <log)" -eq 1 ]
        BROKEN=1 cron_runs 3 "$line"
        not grep . mail
        hangs_until_its_limit "$line"
        touch go
        rm log
        cron_runs 0 "$line"
        [ -s log ]
    done 7<lines
}

# nightly_line: the command of the README's nightly job. Fails unless cron.md has the same line.
nightly_line() {
    local line
    line=$(readme_recipe 'Guard a cron job' 2 | grep backup) || return
    [ "$line" = "$(recipe 'A nightly job on many hosts')" ] || return
    cron_commands <<<"$line"
}

# others_wait LINE: starts LINE on two more hosts, as ${OTHERS[@]}, and waits until both are in the queue.
others_wait() {
    OTHERS=()
    for _ in 1 2; do
        cron_starts "$1"
        OTHERS+=($!)
    done
    until_true 30 shows backup '.waiting == 2'
}

@test "A nightly job on many hosts: one host makes the backup, and the others skip it in silence, also if it is slow" {
    with_programs
    line=$(nightly_line)
    first_host_starts "$line"
    others_wait "$line"
    for wait in 1s 10s 100s; do # a longer one if the server was late
        cron_starts "${line/-w 10m/-w $wait}"
        ends 0 $! && break
        ((status == 69))
        : >mail
    done
    touch go
    for host in "$FIRST" "${OTHERS[@]}"; do ends 0 "$host"; done
    cron_runs 0 "$line" # as with a clock that is behind
    logged backup
    not grep . mail
    shifted 86400 cron_runs 0 "$line"
    logged backup backup
}

@test "A nightly job on many hosts: if the job fails on the first host, or vlock is killed there, one other host takes over" {
    with_programs
    line=$(nightly_line)
    for wanted in 3 137; do
        next_night
        BROKEN=1 first_host_starts "$line"
        others_wait "$line"
        if ((wanted == 137)); then kill -KILL "$FIRST" && until_true 30 grep -qx backup log; fi
        touch go
        ends $wanted "$FIRST"
        for host in "${OTHERS[@]}"; do ends 0 "$host"; done
        logged 'backup broken' backup
        ((wanted == 137)) || not grep . mail
    done
}

@test "A nightly job on many hosts: the backup runs once although the server restarts at the scheduled time, unlike with -n" {
    start_server valkey
    export VLOCK_URL=valkey://127.0.0.1:$PORT
    unset VLOCK_RESTART_GRACE
    with_programs
    line=$(nightly_line)
    touch go
    stop_server
    hosts=()
    for _ in 1 2 3; do
        cron_starts "$line"
        hosts+=($!)
        until_true 30 eval "sits_waiting $! || is_over $!"
    done
    observe sh -c "${line/-w 10m/-n}"
    [ "$status" -eq 69 ]
    start_again
    for host in "${hosts[@]}"; do ends 0 "$host"; done
    logged backup
    not grep . mail
    stop_server
}

@test "A nightly job on many hosts: a backup that hangs is stopped, and the README's alert mails until it has succeeded" {
    with_programs
    line=$(nightly_line)
    alert=$(readme_recipe 'Guard a cron job' 2 | cron_commands | grep -vF "$line")
    hangs_until_its_limit "$line"
    cron_runs 1 "$alert"
    grep '^backup .* exit 124' mail
    : >mail
    touch go
    cron_runs 0 "$line"
    cron_runs 0 "$alert"
    not grep . mail
}

@test "See why a job has failed: the history shows the end of the log" {
    with_programs
    install /dev/stdin bin/backup.sh <<<$'#!/bin/sh\necho "Fatal: wrong password or no key found" >&2; exit 1'
    transcript docs/cron.md 'See why a job has failed' | replay --no-terminal
}

@test "Every 15 minutes, on many hosts: if the first host is broken, the others have skipped the job" {
    with_programs
    line=$(tick 'Every 15 minutes, on many hosts')
    BROKEN=1 first_host_starts "$line"
    cron_runs 0 "$line"
    touch go
    ends 3 "$FIRST"
    logged 'sync broken'
    not grep . mail
}

@test "A job that must not run twice: after a success, a failure or a kill, no host runs it again until the next night" {
    with_programs
    line=$(tick 'A job that must not run twice')
    for wanted in 0 3 137; do
        next_night
        BROKEN=${wanted#0} first_host_starts "$line"
        cron_runs 0 "$line"
        not grep . mail
        if ((wanted == 137)); then kill -KILL "$FIRST"; else touch go; fi
        ends $wanted "$FIRST"
        until_true 30 is_free invoices
        touch go
        : >mail
        cron_runs 0 "$line"
        not grep . mail
        [ "$(wc -l <log)" -eq 1 ]
        gives $((wanted != 0)) list --late 0
        cron_runs 0 "${line/ $(inline_code docs/cron.md 'A job that must not run twice' ^--tries)/}"
        [ "$(wc -l <log)" -eq $((1 + (wanted != 0))) ]
    done
}

@test "A nightly job on many hosts: a job that always fails runs on three of five hosts" {
    with_programs
    line=$(nightly_line)
    BROKEN=1 first_host_starts "$line"
    hosts=("$FIRST")
    for _ in 1 2 3 4; do
        BROKEN=1 cron_starts "$line"
        hosts+=($!)
    done
    until_true 30 shows backup '.waiting == 4'
    touch go
    for host in "${hosts[@]}"; do wait "$host" || :; done
    logged 'backup broken'{,,}
    not grep . mail
}

@test "A status that is no failure: rsync's 24 counts as a success, and any other status stays" {
    with_programs
    line=$(tick 'A status that is no failure')
    install /dev/stdin bin/rsync <<<$'#!/bin/sh\necho $STATUS >>log; exit $STATUS'
    for good in 24 0; do
        next_night
        STATUS=23 cron_runs 23 "$line"
        for _ in 1 2; do STATUS=$good cron_runs 0 "$line"; done
        logged 23 $good
        not grep . mail
    done
}

@test "A job that must run while the server is down: it runs once in an outage, and otherwise only under the lock" {
    with_programs
    line=$(recipe 'A job that must run while the server is down')
    touch go
    BROKEN=1 sh -c "$line"
    for _ in 1 2; do sh -c "$line"; done
    VLOCK_URL=unix://$PWD/down sh -c "${line/-w 10m/-w 200ms}"
    logged 'backup broken' backup ''
}

@test "Send failures to a chat: three hosts post each failure once, also after the chat was down" {
    command -v curl || skip 'there is no curl here'
    with_programs
    recipe 'Send failures to a chat' | install /dev/stdin post
    background python3 -c 'import http.server, os
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if not os.path.exists("down"):
            with open("posts", "ab") as posts:
                posts.write(body + b"\n")
        self.send_response(503 if os.path.exists("down") else 200)
        self.end_headers()
server = http.server.HTTPServer(("127.0.0.1", 0), Hook)
with open("port", "w") as port:
    print(server.server_port, file=port)
server.serve_forever()'
    chat=$!
    until_true 30 test -s port
    inline_code docs/cron.md 'Send failures to a chat' ^url | sed "s|https://chat.example|http://127.0.0.1:$(<port)|" >~/chat.conf
    export no_proxy=127.0.0.1
    gives 1 run backup -- false
    gives 0 run good -- true
    touch down
    not ./post
    rm down
    gives 1 run 'a "b" \c' -- false
    hosts=()
    for _ in 1 2 3; do
        cron_starts ./post
        hosts+=($!)
    done
    for host in "${hosts[@]}"; do ends 0 "$host"; done
    cron_runs 0 ./post
    not grep . mail
    jq -r .text posts | LC_ALL=C sort | diff - <(printf "%s has failed on $(hostname)\n" 'a "b" \c' backup)
    kill $chat
}

# on_host NAME STATUS LINE: runs LINE on a host with that name.
on_host() { cron_runs "$2" "unshare -ru sh -c 'hostname $1 && exec sh -c \"\$0\"' ${3@Q}"; }

@test "A job that each host needs: each host runs it once, and the alert names the host on which it has failed" {
    unshare -ru true || skip 'no namespaces can be made here'
    with_programs
    line=$(tick 'A job that each host needs')
    [ "$line" = "$(readme_recipe 'Guard a cron job' 3 | cron_commands)" ]
    touch go
    for _ in 1 2; do on_host web1 0 "$line"; done
    BROKEN=1 on_host web2 3 "$line"
    on_host web3 0 "$line"
    logged certbot-{web1,'web2 broken',web3}
    not grep . mail
    observe sh -c "$(tick 'One alert for all jobs, by mail') --names"
    prints certbot-web2
    gives 0 run another -- true
    observe sh -c "$(inline_code docs/cron.md 'A job that each host needs' '^vlock history') --json"
    [ "$(jq -r '.events[].host' <<<"$output" | xargs)" = 'web3 web2 web1' ]
}

@test "A job that each host needs: with the advised options it runs while the server is down, and its own locks stay there" {
    with_programs
    options=$(inline_code docs/cron.md 'A job that each host needs' '^-u ')
    line=$(tick 'A job that each host needs' | sed "s|vlock run|& ${options/local:/local:$PWD/locks}|; s/-\$(hostname)//")
    install -Dm 600 /dev/stdin .config/vlock/vlock.conf <<<"url = unix://$PWD/down"
    unset VLOCK_URL
    printf '#!/bin/sh\nvlock locked other 2>/dev/null; echo "$VLOCK_NAME $?" >>log\n' >bin/certbot
    cron_runs 0 "$line"
    logged 'certbot 69'
}
