#!/usr/bin/env bats
# Recipes that depend on how another program behaves. Each test takes the commands from the page, runs them under that
# program, and includes the failure. cron-busybox.bats has the crontabs, and publish.bats the download.
# bats file_tags=once
# shellcheck disable=SC2016 # backticks of Markdown, and code for an inner shell

load ../lib/helpers
load ../lib/queues
load ../lib/recipes

DOCS=$TESTS/../docs

setup_file() { start_store local; }

# --- Python ----------------------------------------------------------------------------------

# make_guide_certificates [SED]: makes ./locks as setup.md does, for localhost, after editing the commands with SED.
make_guide_certificates() {
    recipe 'Create the certificates and passwords' | sed "s/locks\.example/localhost/g; ${1-}" | sh -e
}

# start_guide_server: a server with those certificates, and with the user of setup.md and programs.md.
start_guide_server() {
    start_server valkey --tls
    cli config set tls-cert-file "$PWD/locks/server.crt" tls-key-file "$PWD/locks/server.key" | grep -x OK
    # shellcheck disable=SC2046 # each rule is a word
    cli acl setuser vlock on ">$(<locks/password)" '~*' $(recipe 'Configure the server' | grep -oE ' [+&][a-z|:]+') \
        "$(grep -om1 '+script|load' "$DOCS/programs.md")" | grep -x OK
    export VLOCK_URL=valkeys://vlock@localhost:$TLS_PORT VLOCK_CACERT=$PWD/locks/ca.crt VLOCK_PASSWORD_FILE=$PWD/locks/password
}

# hold_in_python MODULE: runs the program of programs.md with the page's arguments for that server. While the program
# has the lock, it prints the status of a vlock that tries to take it. Python before 3.13 gets the check of that version.
hold_in_python() {
    local arguments
    arguments=$(grep '^give `redis.Redis` the arguments' "$DOCS/programs.md" | grep -oE '[a-z_]+=[^`]+' | paste -sd ,)
    cat >program.py <<'PY'
import os, ssl, subprocess, sys
def strict(*args, create=ssl.create_default_context, **more):
    context = create(*args, **more)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context
if sys.version_info < (3, 13):
    ssl.create_default_context = strict
PY
    recipe Python | sed -n '1,/print(/p' | sed "s/\bredis\b/$1/
        s|\"locks.example\"|\"localhost\", $TLS_PORT, ${arguments/\/etc\/vlock/locks}, password=\"$(<locks/password)\"|
        s/print(.*/print(subprocess.call([os.environ['VLOCK_BIN'], 'run', '-qn', 'deploy', '--', 'true']))/" >>program.py
    find_python
    observe "$PYTHON" program.py
}

# shares_lock_with MODULE: that program excludes vlock, and releases the lock.
shares_lock_with() {
    hold_in_python "$1"
    [ "$status/$output" = 0/75 ]
    gives 0 run -n deploy -- true
}

@test "redis-py shares a lock with vlock under the certificates of setup.md, with the checks of Python 3.13" {
    make_guide_certificates
    start_guide_server
    shares_lock_with redis
    stop_server
}

# bats test_tags=all
@test "so does valkey-py" {
    python -c 'import valkey' || sh "$TESTS/fetch/get-lock-tests.sh" valkey ||
        skip 'not fetched: the source of python-valkey'
    make_guide_certificates
    start_guide_server
    PYTHONPATH=$TESTS/../build/python-valkey${PYTHONPATH:+:$PYTHONPATH} shares_lock_with valkey
    stop_server
}

@test "Python refuses a CA without keyUsage, which is why setup.md adds it" {
    make_guide_certificates 's/-addext keyUsage=[^ ]*//'
    start_guide_server
    hold_in_python redis
    says CERTIFICATE_VERIFY_FAILED 'key usage'
    stop_server
}

# --- psql and pipes --------------------------------------------------------------------------

# start_postgres: starts a database ($POSTGRES) on a unix socket, and tells psql of it.
start_postgres() {
    local bin user=()
    for bin in /usr/lib/postgresql/*/bin; do PATH=$PATH:$bin; done
    command -v initdb || skip 'there is no PostgreSQL here'
    unset "${!PG@}"
    PGHOST=$(mktemp -d)
    export PGHOST PGUSER=shop PGDATABASE=postgres
    if ((EUID == 0)); then # which PostgreSQL refuses
        user=(--reuid 65534 --regid 65534 --clear-groups)
        chown 65534 "$PGHOST"
    fi
    setpriv "${user[@]}" env -C / initdb --no-sync -A trust -U shop -D "$PGHOST/data"
    setpriv "${user[@]}" --pdeathsig KILL env -C / postgres -D "$PGHOST/data" -k "$PGHOST" -h '' -F >postgres.log 2>&1 3>&- &
    POSTGRES=$!
    until_true 30 psql -c ''
}

# bats test_tags=all
@test "with the psql line of limits.md, a job that is rolled back is a failure, and the next try does the work" {
    start_postgres
    read -ra psql < <(grep -om1 '`psql [^`]*FILE`' "$DOCS/limits.md" | tr -d '`' | sed 's/FILE/job.sql/')
    psql -c 'create table invoices (id int unique deferrable initially deferred)'
    for mistake in 'select * from missing' 'insert into invoices values (1)'; do # the second fails only at the commit
        printf '%s;\n' 'insert into invoices values (1)' "$mistake" >job.sql
        gives 3 run -n -E 0 --once 1h "$K" -- "${psql[@]}"
        [ "$(psql -Atc 'select count(*) from invoices')" = 0 ]
    done
    sed -i 2d job.sql
    for _ in 1 2; do gives 0 run -n -E 0 --once 1h "$K" -- "${psql[@]}"; done
    [ "$(psql -Atc 'select count(*) from invoices')" = 1 ]
    kill "$POSTGRES"
    ends 0 "$POSTGRES"
    rm -r "$PGHOST"
}

@test "in cron.md's form for a pipe, a failure before the pipe fails the job" {
    form=$(inline_code docs/cron.md 'A command with a pipe or a redirection' '^-- bash ')
    mkdir bin
    witness bin/pg_dump
    printf '#!/bin/sh\ncat\n' | install /dev/stdin bin/gpg
    touch fail-shop
    for wanted in 3 0 0; do
        PATH=$PWD/bin:$PATH observe sh -c "\"\$VLOCK_BIN\" run -n -E 0 --once 1h $K $form"
        [ "$status" -eq $wanted ]
        rm -f fail-shop
    done
    logged "pg_dump shop under $K"{,}
}

@test "without bash, BusyBox's sh takes its place in that form" {
    form=$(inline_code docs/cron.md 'A command with a pipe or a redirection' '^-- bash ')
    form=${form/bash/sh}
    link_busybox
    printf '#!/bin/sh\ncat\n' | install /dev/stdin busybox/gpg
    for wanted in 3 0; do
        printf '#!/bin/sh\nexit %s\n' $wanted | install /dev/stdin busybox/pg_dump
        observe env PATH="$PWD/busybox" sh -c "\"\$VLOCK_BIN\" run -n -E 0 --once 1h $K $form"
        [ "$status" -eq $wanted ]
    done
}

# --- wrappers --------------------------------------------------------------------------------

# bats test_tags=all
@test "cronic mails a skip or hides a failure, as limits.md says, and chronic in front of vlock does neither" {
    command -v cronic && command -v chronic || skip 'there is no cronic or no chronic here'
    read -ra wrapper < <(inline_code docs/limits.md cronic ^chronic)
    nightly=(run -n -E 0 --once 1h)
    gives 0 "${nightly[@]}" "$K-cronic" -- cronic false
    observe cronic "$VLOCK_BIN" "${nightly[@]}" "$K-cronic" -- true
    [[ $output == *"not run, but a '>'"* ]]

    wrapped=("${wrapper[@]}" "$VLOCK_BIN" "${nightly[@]}")
    observe "${wrapped[@]}" "$K" -- sh -c 'echo failed; exit 3'
    [ "$status/$output" = 3/failed ]
    observe "${wrapper[@]}" sh -c 'kill -KILL $$'
    bare=$status
    [ "$bare" -ne 0 ]
    observe "${wrapped[@]}" "$K" -- sh -c 'kill -KILL $$'
    [ "$status" -eq "$bare" ]
    says 'killed by signal 9'
    for _ in success skip; do
        observe "${wrapped[@]}" "$K" -- sh -c 'echo ran | tee -a log'
        [ "$status/$output$stderr" = 0/ ]
    done
    logged ran
    take -t 3s "$K-busy"
    observe "${wrapper[@]}" "$VLOCK_BIN" run -q -w 10m "$K-busy" -- echo waited
    [ "$status/$output$stderr" = 0/ ]
    observe "${wrapped[@]}" "$K-warning" -- sh -c 'echo warning >&2'
    [ "$status" -eq 2 ]
    says warning

    observe "${wrapped[@]}" --kill-after 10s "$K-stop" -- sh -c 'trap "echo cleaning; echo cleaned; exit 1" TERM
        echo working; "$VLOCK_BIN" -q break --yes "$VLOCK_NAME" >/dev/null; while :; do sleep 0.05; done'
    [ "$status/${lines[*]}" = '79/working cleaning cleaned' ]
}

# bats test_tags=all
@test "behind sudo, -n -E 0 skips a run inside its own lock in silence, unless sudo keeps the token as scripts.md says" {
    [ "$(id -u)" = 0 ] && sudo -n true || skip 'this needs root and sudo'
    read -ra keeping < <(inline_code docs/scripts.md 'A lock inside the same lock' ^sudo)
    inner=("$VLOCK_BIN" -u "$STORE_URL" run -n -E 0 "$K" -- touch ran)
    gives 0 run "$K" -- sudo "${inner[@]}"
    [ -z "$output$stderr" ]
    gives 75 run "$K" -- "${keeping[@]}" "${inner[@]}"
    [ ! -e ran ]
}

# --- sqlite3 ---------------------------------------------------------------------------------

# at_home COMMAND...: runs COMMAND with this folder as the home in /etc/passwd, because sqlite3 ignores HOME.
at_home() {
    echo "root:x:0:0::$PWD:/bin/sh" >passwd
    unshare -rm sh -c 'mount --bind passwd /etc/passwd && exec "$@"' - "$@"
}

@test "the sqlite3 recipe reports only a later holder, whatever ~/.sqliterc sets" {
    command -v sqlite3 || skip 'there is no sqlite3 here'
    at_home true || skip 'no namespaces can be made here'
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    recipe 'A database that refuses a late writer' >script
    for setting in '.headers on' '.mode json' '.mode line'; do
        echo "$setting" >.sqliterc
        [ "$(at_home sqlite3 :memory: 'SELECT 1')" != 1 ]
        PATH=$PWD/bin:$PATH at_home sh -e script
    done
    sqlite3 report.db 'UPDATE report SET fence = 9007199254740991'
    PATH=$PWD/bin:$PATH run -79 at_home sh -e script
}

# --- the server ------------------------------------------------------------------------------

persistence_has() { cli info persistence | tr -d '\r' | grep -qx "$1"; }

# may_restart: the server shows all that server.md says to wait for.
may_restart() {
    local field
    for field in "${FIELDS[@]}"; do persistence_has "$field" || return; done
}

@test "a server that turns on appendonly during a snapshot keeps its data, if its restart waits as server.md says" {
    section=$(sed -n '/^## Persistence/,/^## /p' "$DOCS/server.md")
    mapfile -t FIELDS < <(grep -oE 'aof_[a-z_]+:[a-z0-9]+' <<<"$section")
    read -ra turn_on < <(sed -n 's/.*`valkey-cli \(CONFIG SET [^`]*\)`.*/\1/p' <<<"$section")
    start_server valkey
    export VLOCK_URL=unix://$SOCK
    cli set application data
    gives 0 pause --for 1d deploy
    not may_restart
    cli config set rdb-key-save-delay 2000000000 # in microseconds, so that a child writes until it is killed
    cli bgsave
    cli "${turn_on[@]}"
    persistence_has aof_rewrite_scheduled:1
    not may_restart
    pkill -USR1 -P "$SERVER_PID" # ends the snapshot without an error
    until_true 30 persistence_has aof_rewrite_in_progress:1
    not may_restart
    pkill -KILL -P "$SERVER_PID"
    until_true 30 persistence_has aof_last_bgrewrite_status:err
    not may_restart
    cli config set rdb-key-save-delay 0
    pkill -KILL -P "$SERVER_PID" || : # the server may have tried again, still with the delay
    until_true 30 may_restart
    kill "$SERVER_PID"
    ends 0 "$SERVER_PID"
    recipe Persistence >server.conf
    start_again --include "$PWD/server.conf"
    [ "$(cli get application)" = data ]
    gives 75 run -n deploy -- true
    says paused
    stop_server
}

# --- tar -------------------------------------------------------------------------------------

@test "each tar command of install.md installs the file that the page downloads, and fails without it" {
    link_busybox
    top=vlock-static-1.0-linux-$(uname -m)
    install -D /dev/stdin "$top/bin/vlock" <<<static
    tar -czf "$top.tar.gz" "$top"
    variables=$(sed -n 's/^    version=.*/version=1.0/p; s/^    file=/file=/p' "$DOCS/install.md")
    for row in "with GNU tar:$PATH" "without GNU tar:$PWD/busybox"; do
        line=$(sed -n "s/^|[^|]* ${row%%:*}[^|]*| \`sudo \([^\`]*\)\`.*/\1/p" "$DOCS/install.md")
        mkdir -p local/bin
        PATH=${row#*:} not sh -c "${variables/1.0/1.1}; ${line/\/usr\/local/local}"
        PATH=${row#*:} sh -c "$variables; ${line/\/usr\/local/local}"
        cmp local/bin/vlock "$top/bin/vlock"
        rm -r local
    done
}

@test "BusyBox's tar installs the program as install.md says, also over one that is running, and changes no folder" {
    link_busybox
    line=$(sed -n 's/^| without GNU tar.*`sudo \([^`]*\)`.*/\1/p' "$DOCS/install.md")
    mkdir -p local/bin
    chmod 2775 local/bin
    for top in vlock-static-1.0-linux-x86_64 vlock-1.1-linux-x86_64; do
        install -D "$(command -v sleep)" $top/bin/vlock
        echo $top | tee $top/LICENSE >>$top/bin/vlock
        SOURCE_DATE_EPOCH=1 cmake -DCPACK_GENERATOR=TGZ "-DCPACK_TEMPORARY_DIRECTORY=$PWD/$top" \
            "-DCPACK_PACKAGE_FILES=$PWD/$top.tar.gz" -P "$TESTS/../cmake/package_sort.cmake"
        file=$top.tar.gz PATH=$PWD/busybox sh -c "umask 077 && ${line/\/usr\/local/local}"
        cmp local/bin/vlock $top/bin/vlock
        [ "$(find local -mindepth 1 -printf '%P %m\n' | xargs)" = 'bin 2775 bin/vlock 755' ]
        [ -z "${running-}" ] || break
        background bash -c 'exec -a sleep local/bin/vlock 3600'
        running=$!
        until_true 30 test /proc/$running/exe -ef local/bin/vlock
    done
    kill "$running"
    ends 143 "$running"
    file=missing.tar.gz PATH=$PWD/busybox not sh -c "${line/\/usr\/local/local}"
    cmp local/bin/vlock "$top/bin/vlock"
}
