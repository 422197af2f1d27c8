#!/usr/bin/env bats
# The recipes of the README run as they stand. Those for GitHub and GitLab are in integrations.bats.
# bats file_tags=once

load helpers
load recipes

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey
}

# In a recipe valkey://locks.example is our server, local: is this directory, and the jobs are
# programs that write what they were told to ./log.
with_programs() {
    mkdir bin locks
    cat >bin/vlock <<SH
#!/bin/bash
for a; do
    case \$a in valkey://locks.example) a=$VLOCK_URL ;; local:) a=local:$PWD/locks ;; esac
    set -- "\$@" "\$a"
    shift
done
[ "\$VLOCK_URL" != valkey://locks.example ] || VLOCK_URL=$VLOCK_URL
exec "$VLOCK_BIN" "\$@"
SH
    for job in import-orders send-report make migrate-database deploy.sh backup; do
        printf '#!/bin/sh\necho "${0##*/}${1:+ $*}${VLOCK_NAME:+ under $VLOCK_NAME}" >>"%s/log"\n' \
            "$PWD" >"bin/$job"
    done
    chmod +x bin/*
    cp bin/deploy.sh .
    export PATH=$PWD/bin:$PATH
    cli flushall >/dev/null # the recipes choose the names
}

# logged LINE...: the jobs have written these lines, and no others.
logged() { diff log <(printf '%s\n' "$@"); }

# runs CODE: with status 0, and without a word on stderr
runs() {
    observe sh -c "$1"
    [ "$status" -eq 0 ]
    [ -z "$stderr" ]
}

# tick TITLE: the command of a line for cron, whose first five words say when
tick() { recipe "$1" | sed -En 's/^([^ =]+ ){5} *//p'; }

@test "Cron" {
    with_programs
    runs "$(tick Cron)"
    logged 'import-orders under import'
    bin/vlock -u local: acquire -t 10m import >token
    runs "$(tick Cron)"
    [ -z "$output" ]
    logged 'import-orders under import'
}

@test "Cron on many hosts" {
    with_programs
    for host in 1 2 3; do runs "$(tick 'Cron on many hosts')"; done
    logged 'send-report under mail'
}

@test "Several steps under one lock" {
    with_programs
    recipe 'Several steps under one lock' >script
    observe sh script
    [ "$status" -eq 0 ]
    logged 'make build' 'make deploy'
    not compgen -G 'deploy.*.lock'
    gives 1 locked deploy
    # If somebody breaks the lock during the first step, the second one does not begin.
    cat >bin/make <<'SH'
#!/bin/sh
echo "$1" >>log
vlock break --yes deploy
until grep -qs 'broken' deploy.*.lock.log; do sleep 0.1; done # the keeper has seen it
SH
    rm log
    observe sh script
    [ "$status" -eq 79 ]
    [[ $output == *'the lock was broken or deleted'* ]]
    logged build
}

@test "A lock inside the same lock" {
    with_programs
    observe sh -c "$(recipe 'A lock inside the same lock')"
    [ "$status" -eq 0 ]
    logged 'make build under deploy' 'make migrate under deploy'
}

@test "Python" {
    with_programs
    recipe Python | sed "s/\"locks.example\"/'127.0.0.1', $PORT/" >program.py
    find_python
    background "$VLOCK_BIN" run deploy -- sh -c 'echo held; until [ -e end ]; do sleep 0.1; done; echo ended'
    holder=$!
    until_true 20 has out held
    "$PYTHON" -u program.py >>out 3>&- &
    program=$!
    touch end
    ends 0 "$holder"
    ends 0 "$program"
    diff out <(printf '%s\n' held ended 'no vlock holds it now')
}

@test "Many locks from one program" {
    with_programs
    runs "$(recipe 'Many locks from one program')"
    for id in 1 2 3; do grep -q "^$id 0 " <<<"$output"; done
    gives 1 locked web2
}

@test "A database that refuses a late writer" {
    with_programs
    command -v sqlite3 || skip 'there is no sqlite3 here'
    runs "$(recipe 'A database that refuses a late writer')"
    [ -z "$output" ]
    [ "$(sqlite3 report.db 'SELECT body, fence > 0 FROM report')" = 'new|1' ]
    sqlite3 report.db "UPDATE report SET body = 'newer', fence = 9007199254740991"
    runs "$(recipe 'A database that refuses a late writer')"
    prints 'a later holder has written already'
    [ "$(sqlite3 report.db 'SELECT body FROM report')" = newer ]
}

@test "systemd: the file is the one that the unit describes" {
    sed -n 's/^#     \([A-Z_]*=\)/\1/p' "$TESTS/../packaging/systemd/vlock@.service" |
        diff - <(recipe systemd) # examples.bats runs that
}

@test "Kubernetes" {
    with_programs
    recipe Kubernetes | read_yaml '.command[]' >words
    mapfile -t words <words
    observe "${words[@]}"
    [ "$status" -eq 0 ]
    logged 'send-report under report'
}

@test "Jenkins" {
    with_programs
    runs "$(recipe Jenkins | sed -n "s/^ *sh '\(.*\)'\$/\1/p")"
    logged 'deploy.sh under deploy'
}

@test "Ansible" {
    with_programs
    recipe Ansible | read_yaml '.[0].environment | to_entries[] | "\(.key)=\(.value)"' >variables
    # shellcheck disable=SC2046 # words
    observe env $(cat variables) $(recipe Ansible | read_yaml '.[0]."ansible.builtin.command"')
    [ "$status" -eq 0 ]
    logged 'migrate-database under migrate'
}

@test "Buildkite" {
    with_programs
    export BUILDKITE_JOB_ID=$BATS_TEST_NUMBER-$$
    hook() { recipe Buildkite | sed -n "\|hooks/$1\$|,/^# /{/^#/d; p}"; }
    bash -c "$(hook pre-command); true"
    gives 0 locked deploy
    bash -c "$(hook pre-exit); true"
    gives 1 locked deploy
    await_keepers
}

@test "every recipe is run" {
    sed -n '/^## Recipes/,/^## W/s/^### //p' "$TESTS/../README.md" >titles
    [ "$(wc -l <titles)" -ge 12 ]
    while read -r title; do
        grep -qE "(recipe|tick) '?$title'?( |\)|\$)" "$TESTS"/{readme,integrations}.bats
    done <titles
}
