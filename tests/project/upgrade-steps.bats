#!/usr/bin/env bats
# The upgrade steps of CHANGELOG.md and docs/upgrading.md work as printed. Each test also shows what happens without its step.
# shellcheck disable=SC2016 # the scripts expand their own variables
# bats file_tags=once

load ../lib/helpers
load ../lib/clock
load ../lib/queues
load ../lib/holders
load ../lib/recipes
load ../lib/releases

setup_file() { start_store valkey; }

# entry VERSION: prints that version's section of the changelog.
entry() { sed -n "/^## $1\( - \|\$\)/,/^## /p" "$TESTS/../CHANGELOG.md"; }

# step VERSION N: prints the text of that upgrade step.
step() {
    { entry "$1" && sed -n "/^## To $1\$/,/^## /p" "$TESTS/../docs/upgrading.md"; } |
        awk -v number="$2." '!/^ / { is_wanted = $1 == number } is_wanted'
}

# code REGEX: prints the one text in backquotes on stdin that matches, with $K as the lock's name.
code() {
    local found
    found=$(grep -o '`[^`]*`' | tr -d '`' | grep -E -e "$1") || return
    [[ $found != *$'\n'* ]] || return
    echo "${found//NAME/$K}"
}

# with_programs: puts vlock and a mock make (recipes.bash) into PATH. $file is the scripts' token file.
with_programs() {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    witness bin/make
    export PATH=$PWD/bin:$PATH file=$PWD/token
}

# start_replica: starts a primary, and its replica on the port $REPLICA.
start_replica() {
    start_replicated --replicas 1
    use_rig
    REPLICA=$(rig replicas)
    rig on "$PORT" set filler 1
    until_true 30 eval 'rig on "$PORT" info replication | grep -q "state=online,offset=[1-9]"'
    gives 0 run -w 10m "$K" -- true
}

# --- 4.3.0 -----------------------------------------------------------------------------------

@test "4.3.0: the setting stores the output of a job in a pipe, and the advised variable keeps it out" {
    with_programs
    echo 'keep-output = yes' >conf
    job="vlock run --config conf $K -c 'echo s3cret; false' 2>&1 | cat"
    observe sh -c "$(step 4.3.0 2 | code '^VLOCK_KEEP_OUTPUT=') $job"
    gives 0 history --failed "$K"
    hides s3cret
    observe sh -c "$job"
    gives 0 history --failed "$K"
    [[ $output == *'| s3cret'* ]]
}

@test "4.3.0: status has no line 'no death', and the advised test tells a release from a death" {
    with_programs
    advised=$(step 4.3.0 3 | code '^vlock status --json')
    gives 0 run "$K" -- true
    take -t 1h "$K"
    VLOCK_TOKEN=$TOKEN gives 0 release "$K"
    gives 0 status "$K"
    hides 'no death'
    sh -c "$advised"
    take -t 1h "$K"
    cli pexpire "$K" 1
    until_true 30 is_free "$K"
    not sh -c "$advised"
}

# --- 4.2.0 -----------------------------------------------------------------------------------

# change N: prints that item of the list of changed results.
change() { entry 4.2.0 | sed -n '/^### Changed/,/^### /p' | grep '^- ' | sed -n "$1p"; }

@test "4.2.0: a second script line after an unlock exits with 79, and the advised run takes the lock again" {
    with_programs
    line="eval \"\$(vlock script $K) exit 1\""
    unlock='printenv VLOCK_TOKEN | vlock release --token-file - "$K"'
    printf '%s\n' "$line" "$unlock" "$line" 'echo went on' >script
    observe sh script
    [ "$status/$output" = 79/ ]
    advised=$(change 1 | code '^vlock run')
    printf '%s\n' "$line" "$unlock" "${advised/CMD/vlock owned $K} && echo went on" >script
    observe sh script
    [ "$status/$output/$stderr" = '0/went on/' ]
}

@test "4.2.0: a replaced run is no failure, and the advised command shows it with the advised word" {
    with_programs
    for label in old new; do enter $label --preempt "$K"; done
    goes 79 old
    leave new
    gives 0 history --failed "$K"
    prints ''
    observe sh -c "$(change 2 | code '^vlock history') $K"
    [[ $output == *" $(change 2 | code '^[a-z]+$') "* ]]
}

@test "4.2.0: history refuses a pattern as the name, and the advised option finds its locks" {
    with_programs
    gives 1 run shop-a -- false
    refused=$(change 3 | code '^vlock history')
    observe sh -c "$refused"
    [ "$status" = 64 ]
    observe sh -c "vlock history $(change 3 | code '^--')"
    [[ $status/$output == 0/*shop-a* ]]
}

# --- 4.1.0 -----------------------------------------------------------------------------------

# only_step: prints the text at the top of the entry, which has its one upgrade step.
only_step() { entry 4.1.0 | sed '/^### /q'; }

@test "4.1.0: a script with its own store exits with 78 under a run, and each advised option chooses one store" {
    with_programs
    team=$VLOCK_URL own=local:$PWD/locks
    unset VLOCK_URL
    printf '%s\n' "url = $team" '[profile own]' "url = $own" | install -Dm 600 /dev/stdin .config/vlock/vlock.conf
    install -m 600 /dev/stdin own.conf <<<"url = $own"
    hide=$(only_step | code ^--hide)
    name_store=$(only_step | code '^-u ')
    for choice in "vlock $(only_step | code '^--config') own.conf" "$(only_step | code _CONFIG)=own.conf vlock" \
        "$(only_step | code _PROFILE)=own vlock"; do
        echo "$choice run -n $K -- sh -c 'for url; do vlock -u \$url locked $K && echo \$url; done; :' - $team $own" >script
        observe sh script
        prints "$own"
        gives 78 run outer -- sh script
        prints ''
        gives 78 run "$hide" outer -- vlock run middle -- sh script
        gives 0 run "$hide" outer -- vlock run "$hide" middle -- sh script
        prints "$own"
        gives 0 run "${name_store% URL}" "$team" outer -- sh script
        prints "$team"
    done
}

# --- 4.0.0 -----------------------------------------------------------------------------------

@test "4.0.0, step 1: the release that the step names and this program exclude each other" {
    use_release 07ec9492
    version=$(step 4.0.0 1 | sed -n 's/.*Upgrade every host to \([0-9.]*\) first.*/\1/p' | grep .)
    observe "$OLD" version
    [[ ${lines[0]} == "vlock $version"* ]]
    gives 75 run "$K" -- env -i "$OLD" -u "$VLOCK_URL" run -n "$K" -- true
    old gives 75 run "$K" -- env -i "$VLOCK_BIN" -u "$VLOCK_URL" run -n "$K" -- true
    gives 0 run -n "$K" -- true
}

# start_first_step LINE: runs LINE in a shell that lives on as $FIRST, and waits until it has the lock.
start_first_step() {
    background sh -ec "$1; : >acquired; exec sleep 600"
    FIRST=$!
    until_true 30 rm acquired
}

@test "4.0.0, step 2: a step that asks owned first can release the job's lock, and break frees it after a refusal" {
    with_programs
    line=$(step 4.0.0 2 | code '^vlock owned')
    release='vlock release --token-file "$file" "$K"'
    start_first_step "$line"
    not grep . err
    observe sh -ec "$line; $release; :"
    [ "$status/$stderr" = 0/ ]
    is_free "$K"
    kill $FIRST

    start_first_step "$line"
    file=$PWD/of-another-job observe sh -c "$line"
    [ "$status" -eq 75 ]
    observe sh -ec "${line#*|| } || ${line% ||*}; $release; :"
    [ "$status" -eq 66 ]
    is_held "$K"
    observe sh -c "$(step 4.0.0 2 | code '^vlock break') --yes"
    is_free "$K"
    kill $FIRST
}

@test "4.0.0, step 3: the advised limit ends a detached locked script that would keep its run waiting" {
    with_programs
    option=$(step 4.0.0 3 | code ^--max-runtime)
    printf '%s\n' 'eval "$(vlock script "$K") exit 1"' 'echo $$ >pid' 'exec sleep 600' >endless
    job='setsid -f sh endless </dev/null >/dev/null 2>&1; until [ -s pid ]; do sleep 0.05; done; : >ended'
    for limit in 2s 20s 200s; do # a longer one if the machine has stalled
        gives 124 run "${option% *}" $limit "$K" -- sh -c "$job"
        [ ! -e ended ] || break
    done
    is_over "$(<pid)"
    is_free "$K"
}

# The caller lacks the capability to signal another user's process, and the mock sudo changes nothing but the user.
@test "4.0.0, step 3: a stop ends the work that a job has left under another user only if vlock may signal it" {
    ((EUID == 0)) || skip 'only root can start what another cannot kill'
    with_programs
    chmod 777 .
    job='setpriv --reuid 65534 sh -c "sleep 600 >/dev/null 2>&1 & echo \$! >work"; echo $$ >job; exec sleep 600'
    background setpriv --inh-caps -kill --bounding-set -kill vlock run "$K" -- sh -c "$job"
    run=$!
    until_true 30 test -s job
    gives 75 stop -w 0 --yes "$K"
    until_true 30 is_over "$(<job)"
    kill "$(<work)"
    ends 79 $run

    rm job
    install /dev/stdin bin/sudo <<<$'#!/bin/sh\nexec "$@"'
    read -ra advised < <(step 4.0.0 3 | code ^sudo)
    background "${advised[@]}" "$K" -- sh -c "$job"
    until_true 30 test -s job
    gives 0 stop --yes "$K"
    is_over "$(<work)"
    ends 79 $!
}

@test "4.0.0, step 3: with the advised option, a service with only its runtime's socket causes no wait" {
    find_python
    cat >service.py <<'PY'
import multiprocessing, os, time
if __name__ == "__main__":
    with multiprocessing.get_context("forkserver").Pool(1):
        open("began", "w").close()
        while os.path.exists("began"):
            time.sleep(0.05)
    open("ended", "w").close()
PY
    job='"$PYTHON" service.py >service.log 2>&1 3>&- & until [ -e began ]; do sleep 0.05; done; : >failed; exit 3'
    gives 3 run "$(step 4.0.0 3 | code '^--.*-children')" "$K" -- sh -c "$job"
    [ -z "$stderr" ]
    is_free "$K"
    rm began failed
    until_true 30 rm ended

    background "$VLOCK_BIN" run "$K" -- sh -c "$job"
    until_true 30 test -e failed
    pause 3 # longer than the wait for a server
    rm began
    gives 0 run "$K" -- test -e ended
    ends 3 $!
}

@test "4.0.0, step 4: a job outlives both flushes that the step names, and the advised stop ends it" {
    start_store valkey
    export VLOCK_URL=$STORE_URL
    with_programs
    enter A "$K"
    for flush in ALL DB; do
        cli "$(step 4.0.0 4 | code "^FLUSH$flush")"
        until_true 30 is_held "$K"
    done
    observe sh -c "$(step 4.0.0 4 | code '^vlock stop')"
    [ "$status" -eq 0 ]
    goes 79 A
    stop_server
}

@test "4.0.0, step 4: the advised stop refuses several holders, and ends each of them with the advised option" {
    with_programs
    stop=$(step 4.0.0 4 | code '^vlock stop')
    option=$(step 4.0.0 4 | code '^--fence N')
    for label in A B; do enter $label --slots 2 "$K"; done
    observe sh -c "$stop"
    [ "$status" -ne 0 ]
    is_so "$K" '.holders | length == 2'
    for label in A B; do
        sh -c "$stop ${option% N} $(variable $label VLOCK_FENCE)"
        goes 79 $label
    done
}

@test "4.0.0, step 4: the advised stop waits for the lock of a plain acquire, which the advised break frees" {
    with_programs
    take -t 1h "$K"
    observe sh -c "$(step 4.0.0 4 | code '^vlock stop') -w 0"
    [ "$status" -eq 75 ]
    gives 0 locked "$K"
    sh -c "$(step 4.0.0 4 | code '^vlock break') --yes $K"
    gives 1 locked "$K"
}

@test "4.0.0, step 4: behind a proxy that hangs up at WAIT, a job runs only with the advised setting" {
    start_replica
    start_dialect hangs-up-at-wait
    gives 69 -u "$DIALECT_URL" run -n "$K" -- touch ran
    [ ! -e ran ]
    step 4.0.0 4 | code '^min-replicas =' | install -Dm 600 /dev/stdin .config/vlock/vlock.conf
    gives 0 -u "$DIALECT_URL" run -w 10m "$K" -- touch ran
    [ -e ran ]
    stop_rig
}

@test "4.0.0, step 4: with min-replicas-to-write, the advised TTL outlasts a stall that stops a job with a short one" {
    start_replica
    rig on "$PORT" config set "$(step 4.0.0 4 | code ^min-replicas-to)" 1
    read -ra ttl < <(step 4.0.0 4 | code '^-t ')
    enter long -w 10m "${ttl[@]}" "$K"
    enter short -w 10m -t 6s "$K-short"
    rig freeze "$REPLICA"
    goes 79 short
    rig revive "$REPLICA"
    leave long
    stop_rig
}

# --- 3.0.0 -----------------------------------------------------------------------------------

# cancel_python_job CALL: cancels a job that waits for the process of this call of Popen. Its PID is in ./tool.
cancel_python_job() {
    rm -f tool
    find_python
    cat >job.py <<PY
from subprocess import DEVNULL, Popen
command, log = ["sh", "-c", "echo \$\$ >tool; exec sleep 600"], open("tool.log", "w")
$1.wait()
PY
    background sh -c 'exec "$@" <job.py' - "$VLOCK_BIN" run "$K" -- "$PYTHON" job.py
    until_true 30 test -s tool
    kill $!
    ends 143 $!
}

@test "3.0.0, step 3: a process with its own input and output outlives a cancel, and the run does not wait for it" {
    cancel_python_job 'Popen(command, start_new_session=True)'
    is_over "$(<tool)"
    cancel_python_job "$(step 3.0.0 3 | code ^Popen)"
    not grep . err # after a wait, vlock would name the process
    is_free "$K"
    kill "$(<tool)"
}

# runs_again_after MINUTES OPTIONS: succeeds if a job with these options runs again that long after its success.
runs_again_after() {
    local run
    read -ra run <<<"run $2 job -- echo ran"
    run=(-u "local:$(mktemp -d "$PWD/XXXX")" "${run[@]}")
    gives 0 "${run[@]}" || exit
    shifted $(($1 * 60)) gives 0 "${run[@]}" || exit
    [ "$output" = ran ]
}

@test "3.0.0, step 4: the longer duration keeps a strict limit, and vlock-jobs(7) gives the same one" {
    loose=$(step 3.0.0 4 | code '^--once 1h')
    strict=$(step 3.0.0 4 | code '^--once [0-9]+m')
    runs_again_after 59 "$loose"
    not runs_again_after 0 "$strict"
    not runs_again_after 59 "$strict"
    runs_again_after 61 "$strict"
    grep -x ".Ql $strict" "$TESTS/../man/vlock-jobs.7"
}

# deploy SHELL LINE...: runs a script that has these lines between its acquire and its release. The token is in $file.
deploy() {
    printf '%s\n' 'set -e' 'vlock acquire --pause-unless-done 1d -t 1h --token-file "$file" "$K"' "${@:2}" \
        'vlock release --token-file "$file" "$K"' >script
    observe "$1" script
}

@test "3.0.0, step 7: after a tolerated failure, the further step lets the release free the lock" {
    with_programs
    touch fail-notify
    tolerated='vlock run --token-file "$file" "$K" -- make notify || true'
    deploy sh "$tolerated"
    is_so "$K" .paused
    gives 0 resume "$K"
    deploy sh "$tolerated" "$(step 3.0.0 7 | code 'run --token-file')"
    [ "$status/$stderr" = 0/ ]
    is_free "$K"
    observe sh -ec "export VLOCK_TOKEN; VLOCK_TOKEN=\$(vlock acquire --pause-unless-done 1d -t 1h $K)
        vlock run --owned $K -- make notify || true; $(step 3.0.0 7 | code 'run --owned'); vlock release $K"
    [ "$status/$stderr" = 0/ ]
    is_free "$K"
}

@test "3.0.0, step 7: a background step that is ended as advised leaves no pause, however slowly it ends" {
    with_programs
    echo 'trap "sleep 1; exit 1" TERM; : >began; while :; do sleep 0.05; done' >tunnel
    start='rm -f began; vlock run --token-file "$file" "$K" -- sh tunnel & pid=$!
        until [ -e began ]; do sleep 0.05; done'
    end=$(step 3.0.0 7 | code kill)
    last=$(step 3.0.0 7 | code 'run --token-file')
    deploy sh "$start" "$last"
    is_so "$K" .paused
    gives 0 resume "$K"
    for shell in sh bash; do
        deploy $shell "$start" "$end" "$last"
        [ "$status" -eq 0 ]
        is_free "$K"
        deploy $shell 'vlock run --token-file "$file" "$K" -- true & pid=$!; wait' "$end" "$last"
        [ "$status" -eq 0 ]
        is_free "$K"
    done
}

# go_on_after_stop STATUS LINE: stops a script that then runs LINE, and acquires its lock again.
go_on_after_stop() {
    local script
    printf '%s\n' 'set -e' 'export VLOCK_TOKEN_FILE="$file"' 'vlock acquire --keep-alive=$$ "$K"' \
        'vlock run --owned "$K" -- sh -c ": >began; exec sleep 600" || [ $? = 79 ]' "$2" \
        'vlock acquire -n --keep-alive=$$ --token-file second "$K"' 'vlock release --token-file second "$K"' >script
    rm -f began "$file"
    background sh script
    script=$!
    until_true 30 test -e began
    gives 0 stop --yes "$K"
    ends "$1" $script
    await_keepers
}

@test "3.0.0, step 8: after the advised release, a stopped script with set -e gets its lock again" {
    with_programs
    go_on_after_stop 75 :
    go_on_after_stop 79 'vlock release "$K"'
    go_on_after_stop 0 "vlock $(step 3.0.0 8 | code ^release) $K"
}

@test "3.0.0: a replica protects a plain URL with the two commands that the entry names, and not without either" {
    needed=$(entry 3.0.0 | grep 'until the replicas have each lock' | grep -o '`[A-Z]*`' | tr -d '`' | xargs)
    [ "$needed" = 'INFO WAIT' ]
    start_replica
    for command in $needed; do
        rig on "$PORT" acl setuser "no-$command" on '>pw' '~*' '&*' +@all "-$command"
    done
    rig freeze "$REPLICA"
    background "$VLOCK_BIN" -v run "$K" -- touch ran
    until_true 30 has err 'for a replica'
    for command in $needed; do
        VLOCK_USER=no-$command VLOCK_PASSWORD=pw gives 0 -v run "$K-$command" -- true
        hides 'for a replica'
    done
    rig revive "$REPLICA"
    ends 0 $!
    stop_rig
}

# --- earlier releases ------------------------------------------------------------------------

@test "each commit that upgrading.md names has the version beside it" {
    page_section docs/upgrading.md 'Get an earlier release' | sed -n 's/^| \([0-9.]*\) | `\(.*\)` |$/\1 \2/p' >releases
    [ "$(wc -l <releases)" -ge 3 ]
    history cat-file -e "$LAST^{commit}" || skip 'there is no history of the releases here'
    while read -r version commit; do
        history show "$commit:CMakeLists.txt" | grep -F "project(vlock VERSION $version "
    done <releases
}
