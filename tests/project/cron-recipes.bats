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
    for job in sync-orders import-orders backup.sh fetch-statements send-invoices certbot; do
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

# five_hosts_fail NAME LINE: five hosts start LINE together, and its job fails.
five_hosts_fail() {
    local hosts host
    BROKEN=1 first_host_starts "$2"
    hosts=("$FIRST")
    for _ in 1 2 3 4; do
        BROKEN=1 cron_starts "$2"
        hosts+=($!)
    done
    until_true 30 shows "$1" '.waiting == 4'
    touch go
    for host in "${hosts[@]}"; do wait "$host" || :; done
}

@test "A nightly job on many hosts: after the job has failed on each of five hosts, the next try makes the backup" {
    with_programs
    line=$(nightly_line)
    five_hosts_fail backup "$line"
    for _ in 1 2; do cron_runs 0 "$line"; done
    logged 'backup broken'{,,,,} backup
    not grep . mail
}

@test "A nightly job on many hosts: a job that is stopped starts again, unless the advised pause comes first" {
    with_programs
    line=$(nightly_line)
    stop="$(inline_code docs/cron.md 'A nightly job on many hosts' '^vlock stop') --yes"
    first_host_starts "$line"
    others_wait "$line"
    sh -c "$stop"
    ends 79 "$FIRST"
    until_true 30 logged backup backup
    background sh -c "exec $(inline_code docs/cron.md 'A nightly job on many hosts' '^vlock pause')"
    pauser=$!
    until_true 30 shows backup '.waiting == 2'
    sh -c "$stop"
    ends 0 $pauser
    touch go
    : >mail
    cron_runs 0 "${line/-w 10m/-n}"
    shows backup '.waiting == 1'
    ttl_between backup $((2 * 3600000 + 600000)) $((3 * 3600000)) # beyond the wait of the last try
    logged backup backup
    not grep . mail
    gives 0 queue --clear --yes backup
    for host in "${OTHERS[@]}"; do wait "$host" || :; done
}

@test "A job whose failures cost something: three of five hosts use up the tries at once, and a later try is skipped" {
    with_programs
    line=$(tick 'A job whose failures cost something')
    five_hosts_fail statements "$line"
    cron_runs 0 "$line"
    logged 'statements broken'{,,}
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

@test "A job that must run while the server is down: it runs without the lock only in an outage, and every failure shows" {
    start_server valkey
    export VLOCK_URL=valkey://127.0.0.1:$PORT
    with_programs
    tick 'A job that must run while the server is down' >script
    touch go
    cli config set maxmemory 1
    cron_runs 77 'sh script'
    has mail OOM
    cli config set maxmemory 0
    BROKEN=1 cron_runs 3 'sh script'
    for _ in 1 2; do cron_runs 0 'sh script'; done
    logged 'backup broken' backup
    stop_server
    sed -i 's/-w 10m/-w 200ms/' script
    BROKEN=1 cron_runs 3 'sh script'
    cron_runs 0 'sh script'
    logged 'backup broken' backup ' broken' ''
}

# start_webhook TITLE FILE: starts a web server, and writes its URL to FILE as that section says. The server answers with
# the status in ./answer, and adds a line to ./posts for each request that it accepts.
start_webhook() {
    command -v curl || skip 'there is no curl here'
    echo 200 >answer
    : >posts
    background python3 -c 'import http.server, pathlib
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status = int(pathlib.Path("answer").read_text())
        if status == 200:
            with open("posts", "ab") as posts:
                posts.write(body.replace(b"\n", b"") + b"\n")
        self.send_response(status)
        self.send_header("Location", "/moved")
        self.end_headers()
    do_GET = do_POST
server = http.server.HTTPServer(("127.0.0.1", 0), Hook)
with open("port", "w") as port:
    print(server.server_port, file=port)
server.serve_forever()'
    WEBHOOK=$!
    until_true 30 test -s port
    inline_code docs/cron.md "$1" ^url | sed "s|https://[a-z]*.example|http://127.0.0.1:$(<port)|" >"$2"
    export no_proxy=127.0.0.1
}

# chat_hears [TEXT]: two runs of ./post are silent. Together they post one message, which matches the pattern TEXT, or none.
chat_hears() {
    : >posts
    : >mail
    for _ in 1 2; do cron_runs 0 ./post; done
    not grep . mail
    [ "$(wc -l <posts)" -eq $# ]
    # shellcheck disable=SC2053 # a pattern
    [[ $(jq -r .text posts) == ${1-} ]]
}

@test "One alert for all jobs, in a chat: a bad night, an outage and each recovery give one message, and a rescued job none" {
    with_programs
    start_webhook 'One alert for all jobs, in a chat' ~/chat.conf
    recipe 'One alert for all jobs, in a chat' | install /dev/stdin post
    line=$(nightly_line)
    touch go
    chat_hears '*no job with a schedule*'
    BROKEN=1 cron_runs 3 "${line/backup --/rescued --}"
    cron_runs 0 "${line/backup --/rescued --}"
    chat_hears 'Overdue jobs: none'
    for _ in 1 2 3; do
        BROKEN=1 cron_runs 3 "$line"
        gives 1 run --once '30 2 * * *' 'a "b"' -- false
    done
    chat_hears $'Overdue jobs: a "b"\nbackup'
    VLOCK_URL=unix://$PWD/down chat_hears '*cannot connect*'
    gives 0 forget --yes 'a "b"'
    chat_hears 'Overdue jobs: backup'
    cron_runs 0 "$line"
    chat_hears 'Overdue jobs: none'
    gives 0 list --runs --names
    [ "${lines[*]}" = 'a "b" backup rescued' ]
    kill "$WEBHOOK"
}

@test "One alert for all jobs, in a chat: after an error or a redirect of the chat, or without jq, a later run posts the message" {
    with_programs
    start_webhook 'One alert for all jobs, in a chat' ~/chat.conf
    recipe 'One alert for all jobs, in a chat' | install /dev/stdin post
    touch go
    cron_runs 0 "$(nightly_line)"
    chat_hears
    gives 1 run --once '30 2 * * *' report -- false
    for answer in 503 404 301 307; do
        echo $answer >answer
        observe ./post
        [ "$status" -ne 0 ]
        says curl
    done
    echo 200 >answer
    install -D /dev/stdin without/jq <<<$'#!/bin/sh\nexit 127'
    PATH=$PWD/without:$PATH cron_runs 127 ./post
    [ ! -s posts ]
    chat_hears 'Overdue jobs: report'
    kill "$WEBHOOK"
}

@test "A monitor such as Healthchecks: only a success sends a ping, and a ping that fails repeats no backup" {
    with_programs
    start_webhook 'A monitor such as Healthchecks' ~/ping.conf
    line=$(tick 'A monitor such as Healthchecks')
    BROKEN=1 first_host_starts "$line"
    cron_runs 0 "${line/-w 10m/-n}"
    touch go
    ends 3 "$FIRST"
    VLOCK_URL=unix://$PWD/down cron_runs 69 "${line/-w 10m/-n}"
    [ ! -s posts ]
    for _ in 1 2; do cron_runs 0 "$line"; done
    logged 'backup broken' backup
    [ "$(wc -l <posts)" -eq 1 ]

    next_night
    touch go
    echo 503 >answer
    for _ in 1 2; do cron_runs 0 "$line"; done
    logged backup
    has mail 503
    kill "$WEBHOOK"
}

# on_host NAME STATUS LINE: runs LINE on a host with that name.
on_host() { cron_runs "$2" "unshare -ru sh -c 'hostname $1 && exec sh -c \"\$0\"' ${3@Q}"; }

@test "A job that each host needs: each host runs it once, and the alert names the host on which it has failed" {
    unshare -ru true || skip 'no namespaces can be made here'
    with_programs
    line=$(tick 'A job that each host needs')
    [[ $line == *" $(inline_code README.md 'Guard a cron job' hostname) -- "* ]]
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
