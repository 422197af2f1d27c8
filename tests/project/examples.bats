#!/usr/bin/env bats
# The examples in packaging/ work as they stand: the programs that read such files find no fault in
# them, and their command lines run.
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes

EXAMPLES=$TESTS/../packaging

# example FILE: what an administrator makes of it: our server, and this directory for /etc/vlock.
example() {
    sed "s|valkeys://locks.example|valkeys://localhost:$TLS_PORT|; s|-u local:|&$PWD/locks|
        s|/etc/vlock|$PWD|g; s|/usr/local/bin/|$PWD/bin/|" "$EXAMPLES/$1"
}

# with_jobs JOB...: starts a server with TLS and a password, and puts the jobs into ./bin, beside
# vlock. A job writes a line to ./log, with its lock. Then, if there is a pipe ./gate, it runs until
# somebody writes to that.
with_jobs() {
    local job
    export SERVER_PASSWORD=sesame
    # A zone in which it is half past noon, so that no hour or day ends during the test.
    local ahead=$((750 - $(date -u '+%-H * 60 + %-M')))
    printf -v TZ 'XXX%s%d:%02d' "$( ((ahead > 0)) && echo -)" $((${ahead#-} / 60)) $((${ahead#-} % 60))
    export TZ
    start_server valkey --tls --requirepass sesame
    cp "$CERTS/ca.crt" .
    mkdir bin locks
    ln -s "$VLOCK_BIN" bin/vlock
    for job; do
        cat >"bin/$job" <<'SH'
#!/bin/sh
echo "$VLOCK_NAME: ${0##*/} $*" >>log
[ ! -p gate ] || read -r _ <gate
SH
        chmod +x "bin/$job"
    done
    (umask 077 && echo sesame >password)
}

@test "systemd finds no fault in the units" {
    command -v systemd-analyze || skip 'there is no systemd here'
    cp "$EXAMPLES"/systemd/* .
    observe systemd-analyze verify --man=no ./vlock@.service ./vlock@.timer
    [ "$status" -eq 0 ]
    [ -z "$output$stderr" ]
}

# read_crontab: what cron makes of the example: its variables in $variables, the command lines of its simple jobs in
# $commands, that of its dump in $dump, and that of its alert in $alert. The store is named as its comment says.
read_crontab() {
    example cron/vlock | sed "s|/backup|$PWD|" >./crontab
    sed -n 's/^#     //p' ./crontab | install -m 600 /dev/stdin vlock.conf
    python - crontab >words <<'PY'
import pwd, sys, crontab
table = crontab.CronTab(tabfile=sys.argv[1], user=False)
assert all(job.is_valid() and pwd.getpwnam(job.user) for job in table)
assert not any("%" in job.command for job in table)  # cron would end the line there
print(*[f"{name}={value}" for name, value in table.env.items()], "", *[job.command for job in table], sep="\n")
PY
    mapfile -t variables < <(sed '/^$/,$d' words)
    variables+=("PATH=$PWD/bin:$PATH" "VLOCK_CONFIG=$PWD/vlock.conf") # stands for the file in /etc
    mapfile -t commands < <(sed '1,/^$/d' words)
    [ "${#commands[@]}" -eq 4 ]
    dump=${commands[2]} alert=${commands[3]}
    unset 'commands[2]' 'commands[3]'
}

@test "a cron job that runs already is left out, and nothing is said that cron would mail" {
    with_jobs sync-orders backup.sh
    read_crontab
    mkfifo gate
    for command in "${commands[@]}"; do
        rm -f log
        background env "${variables[@]}" sh -c "$command"
        job=$!
        until_true 10 test -s log
        # The nightly line gives up after its wait. In the environment of cron, vlock does not report that wait.
        observe env -i LOGNAME=root "TZ=$TZ" "TEST_MARK=$TEST_MARK" "${variables[@]}" sh -c "${command/-w 10m/-w 15s}"
        [ "$status" -eq 0 ]
        [ -z "$output$stderr" ]
        [ "$(wc -l <log)" -eq 1 ]
        echo >gate
        ends 0 "$job"
        [ ! -s out ]
        [ ! -s err ]
    done
}

@test "of many hosts with the cron job for them one does the work" {
    with_jobs sync-orders backup.sh pg_dump
    read_crontab
    for command in "${commands[@]}" "$dump" "${commands[@]}" "$dump"; do
        observe env "${variables[@]}" sh -c "$command"
        [ "$status" -eq 0 ]
    done
    logged 'sync: sync-orders ' 'backup: backup.sh ' 'dump: pg_dump shop'
    observe env "${variables[@]}" sh -c "$alert"
    [ "$status" -eq 0 ]
    [ -z "$output$stderr" ]
}

@test "no example names a server without TLS" {
    not grep -rE '(valkey|redis)://locks' "$EXAMPLES"/{cron,kubernetes}
}

@test "the CronJob of Kubernetes names volumes that it has, and its container's command runs" {
    with_jobs send-report
    example kubernetes/cronjob.yaml | sed "s|/vlock/vlock|$PWD/bin/vlock|" >cronjob.yaml
    python - cronjob.yaml >words <<'PY'
import os, sys, yaml
pod = yaml.safe_load(open(sys.argv[1]))["spec"]["jobTemplate"]["spec"]["template"]["spec"]
volumes = {volume["name"] for volume in pod["volumes"]}
for container in pod["initContainers"] + pod["containers"]:
    assert {mount["name"] for mount in container["volumeMounts"]} <= volumes, container["name"]
(job,) = pod["containers"]
for entry in job["env"]:
    if entry["value"].startswith("/"):  # the comment's kubectl must put this file into the Secret
        assert f"--from-file={os.path.basename(entry['value'])}" in open(sys.argv[1]).read(), entry
print(*[f"{entry['name']}={entry['value']}" for entry in job["env"]], *job["command"], sep="\n")
PY
    mapfile -t words <words
    for _ in one two; do # clusters
        observe env PATH="$PWD/bin:$PATH" "${words[@]}"
        [ "$status" -eq 0 ]
    done
    logged 'report: send-report '
}

# pod_words: prints the variables and the command of the job's container in the CronJob on stdin.
pod_words() {
    read_yaml '.spec.jobTemplate.spec.template.spec.containers[0] | (.env[] | "\(.name)=\(.value)"), .command[]'
}

@test "a retried pod skips the work under -n -E 0, but does it once with the CronJob's command for retries" {
    with_jobs send-report
    example kubernetes/cronjob.yaml | sed "s|/vlock/vlock|$PWD/bin/vlock|" >cronjob.yaml
    mapfile -t plain < <(pod_words <cronjob.yaml)
    mapfile -t retrying < <(sed "s|command: .* -n, .*|$(sed -n 's/^ *#     \(command: \)/\1/p' cronjob.yaml)|" cronjob.yaml | pod_words)
    export PATH=$PWD/bin:$PATH VLOCK_URL=valkey://127.0.0.1:$PORT VLOCK_PASSWORD=sesame VLOCK_TTL=1h
    mkfifo gate
    background env "${plain[@]}"
    until_true 30 test -s log
    simulate_host_crash $!
    rm gate log
    env "${plain[@]}"
    [ ! -e log ]
    second_copy report env "${retrying[@]}"
    gives 0 extend --replace --token "$(cli get report)" report 1ms # instead of waiting for the lease
    ends 0 "$SECOND"
    env "${retrying[@]}"
    logged 'report: send-report '
}

@test "with the stop signal that the examples and services.md name, a pod's job cleans up and frees its lock" {
    unshare -rpf --mount-proc true || skip 'no namespaces can be made here'
    with_jobs
    install /dev/stdin bin/send-report <<<$'#!/bin/bash\ntrap ": >cleaned; exit 1" TERM\n: >started; sleep 600 & wait'
    for file in docker/Dockerfile kubernetes/cronjob.yaml ../docs/services.md; do
        grep -o 'STOPSIGNAL SIG[A-Z]*' "$EXAMPLES/$file" >>named
    done
    signal=$(sort -u named | cut -d' ' -f2)
    mapfile -t words < <(example kubernetes/cronjob.yaml | sed "s|/vlock/vlock|$PWD/bin/vlock|" | pod_words)
    background unshare -rpf --kill-child --mount-proc env PATH="$PWD/bin:$PATH" "${words[@]}"
    pod=$!
    until_true 30 test -e started
    kill -s "$signal" "$(pgrep -P $pod)"
    ends 1 $pod
    [ -e cleaned ]
    [ "$(cli exists report)" = 0 ]
}

@test "the CronJob's password can be read by the user of any image, and by no other" {
    [ "$(id -u)" = 0 ] || skip 'only root can become another user'
    with_jobs
    pod=.spec.jobTemplate.spec.template.spec
    group=$(read_yaml "$pod.securityContext.fsGroup // 0" <"$EXAMPLES/kubernetes/cronjob.yaml")
    mode=$(read_yaml "$pod.volumes[].secret.defaultMode // empty" <"$EXAMPLES/kubernetes/cronjob.yaml")
    chgrp "$group" password
    chmod "$(printf %o "$mode")" password
    chmod go+x .
    cp "$VLOCK_BIN" vlock
    as_user() {
        observe setpriv --reuid 54321 --regid 54321 "$@" env HOME=/nonexistent \
            ./vlock -u "valkey://127.0.0.1:$PORT" --password-file password run report -- true
    }
    ((group != 0))
    as_user --groups "$group"
    [ "$status" -eq 0 ]
    as_user --clear-groups
    [ "$status" -eq 78 ]
}

@test "under the name valkey-lock, the examples that are installed never call the console locker" {
    cmake -S "$TESTS/.." -B build -DVLOCK_INSTALL_NAME=valkey-lock >cmake.log
    EXAMPLES=$PWD/build/examples
    with_jobs sync-orders backup.sh
    mv bin/vlock bin/valkey-lock
    printf '#!/bin/sh\nexit 1\n' | install /dev/stdin bin/vlock
    grep -q "^[^#]*' valkey-lock run " "$EXAMPLES/systemd/vlock@.service"
    not grep -E '^[^#]*[ "]vlock[ ";)]' "$EXAMPLES/systemd/vlock@.service"
    read_crontab
    for command in "${commands[@]}"; do env "${variables[@]}" sh -c "$command"; done
    logged 'sync: sync-orders ' 'backup: backup.sh '
    python "$TESTS/tools/gitlab.py" "$EXAMPLES/gitlab/vlock.yml" .vlock true -- \
        VLOCK_NAME=deploy "VLOCK_URL=local:$PWD/locks"
    printf '#!/bin/sh\ntouch "%s/locked"\n' "$PWD" >bin/vlock
    for stage in script after_script; do PATH=$PWD/bin:$PATH bash <$stage; done
    [ ! -e locked ]
    not grep -E '^[^#]*vlock (acquire|owned|release|status)' "$EXAMPLES/gitlab/vlock.yml"
    for program in "$EXAMPLES"/session/deploy.{sh,py,mjs}; do grep -qE 'valkey-lock[", []+session' "$program"; done
    await_keepers
}

# docker_steps PATTERN: does in ./image what the stage `build` copies, and what it runs that matches.
docker_steps() {
    mkdir -p image/build
    [ ! -e "$TESTS/../build/hiredis" ] || ln -s "$(realpath "$TESTS/../build/hiredis")" image/build
    awk '/^FROM / { stage = $NF } stage == "build"' "$EXAMPLES/docker/Dockerfile" >stage
    while read -r _ from to; do
        cp -r "$TESTS/../$from" "image/$to"
    done < <(grep '^COPY [^-]' stage)
    (cd image && sh -exc "$(sed -n "s/^RUN \($1.*\)/\1/p" ../stage)")
}

@test "the Dockerfile copies all that CMake asks for" {
    docker_steps 'cmake -S'
    [ -e image/build/image/Makefile ]
}

# bats test_tags=all
@test "the Dockerfile builds a static program, with its licences" {
    docker_steps '[^a]'
    [[ $(readelf -lW image/root/usr/bin/vlock) != *INTERP* ]]
    image/root/usr/bin/vlock version -v | grep 'OpenSSL .* built in'
    ls image/root/usr/share/doc/valkey-lock/{copyright,licenses/{LGPL-2.1,Apache-2.0}}
}

@test "the form for issues is YAML, and asks for what a report needs" {
    python - "$TESTS/../.github/ISSUE_TEMPLATE/fault.yml" <<'PY'
import sys, yaml
form = yaml.safe_load(open(sys.argv[1]))
assert form["name"] and form["description"]
fields = [field for field in form["body"] if field["type"] != "markdown"]
assert len({field["id"] for field in fields}) == len(fields)
labels = [field["attributes"]["label"] for field in fields]
assert "`vlock version -v`" in labels and "`vlock doctor --json`" in labels
PY
}

# bats test_tags=all
@test "docker: the Dockerfile has no fault that its parser finds" {
    command -v npm >/dev/null || skip 'there is no npm here'
    npm install --silent --no-audit --no-fund --prefix "$PWD" dockerfile-utils 2>npm.log ||
        skip 'not fetched: the parser of Dockerfiles'
    cat >check.js <<'JS'
const { readFileSync } = require('fs')
const { validate } = require('dockerfile-utils')
const faults = validate(readFileSync(process.argv[2], 'utf8'))
for (const { range, message } of faults) console.log(`${range.start.line + 1}: ${message}`)
process.exit(faults.length)
JS
    node check.js "$EXAMPLES/docker/Dockerfile"
    sed 's/^ENTRYPOINT/ENTRY/' "$EXAMPLES/docker/Dockerfile" >broken
    observe node check.js broken
    [ "$status" -eq 1 ]
}
