#!/usr/bin/env bats
# The end of a job that has left pipelines, keepers, locked scripts, servers or daemons.
# also on: valkey
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/trees

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() {
    start_store "$(store_of_this_file)"
    mkdir "$BATS_FILE_TMPDIR/bin"
    export PATH=$BATS_FILE_TMPDIR/bin:$PATH
    ln -s "$VLOCK_BIN" "$BATS_FILE_TMPDIR/bin/vlock"
    # work NAME: writes its PID to NAME.pid, runs until ./end exists, and then creates NAME.done.
    install /dev/stdin "$BATS_FILE_TMPDIR/bin/work" <<'SH'
#!/bin/sh
echo $$ >"$1.pid"
until [ -e end ]; do sleep 0.1; done
: >"$1.done"
SH
    # server NAME SOCKET...: listens on these Unix sockets, writes its PID to NAME.pid, and runs until ./end exists.
    # ./@NAME is an abstract socket.
    find_python
    install /dev/stdin "$BATS_FILE_TMPDIR/bin/server" <<PY
#!$(command -v "$PYTHON")
import os, socket, sys, time
sockets = [socket.create_server(path.replace('./@', chr(0)), family=socket.AF_UNIX) for path in sys.argv[2:]]
print(os.getpid(), file=open(sys.argv[1] + '.pid', 'w'), flush=True)
while not os.path.exists('end'):
    time.sleep(0.1)
PY
}

is_alive() { not is_no_more "$(<"$1.pid")"; }
has_ended() { is_no_more "$(<"$1.pid")"; }
finish() { touch end && until_true 30 nothing_lives; }

# lasts SECONDS CMD...: CMD stays true for this long.
lasts() {
    local until=$((${EPOCHREALTIME/./} + $1 * 1000000))
    while ((${EPOCHREALTIME/./} < until)); do
        "${@:2}" || return
        pause 0.1
    done
}

# bats test_tags=same,slow
@test "a long wait for a background process polls less and less often" {
    supervised "$VLOCK_BIN" run -v -t 1h "$K" -- sh -c 'work child &'
    until_true 30 has err 'the command exited: waiting for'
    guard=$(guard_of "$MAIN") before=0 after=0
    lasts 4 is_alive child
    read_proc_status_field "$guard" voluntary_ctxt_switches before || { finish && skip '/proc counts no wakeups here'; }
    lasts 3 is_alive child
    read_proc_status_field "$guard" voluntary_ctxt_switches after
    ((after - before < 25)) # an interval of 50 ms gives 60
    finish
    ends 0 "$MAIN"
}

# bats test_tags=same
@test "a cancel stops all of 20 tools that have a session each" {
    echo 'exec 3<&0; for i in $(seq 20); do setsid -w sh -c "echo \$\$ >$i.pid; exec sleep 1000" <&3 & done; wait' >job
    supervised sh -c 'exec vlock run "$K" -- sh job <job'
    for i in {1..20}; do until_true 30 test -s "$i.pid"; done
    await_monitoring "$MAIN"
    lasts 1 is_alive 20 # a younger process may count as a rollback
    kill "$MAIN"
    ends 143 "$MAIN"
    for i in {1..20}; do has_ended "$i"; done
}

# The names are those of PowerShell 7.6 on .NET, OpenJDK 25 and Python 3.14 and 3.9.
# bats test_tags=same
@test "the private socket of a runtime makes no server, but another socket beside it does" {
    declare -A mains
    mkdir pymp-jlg8rene
    for socket in dotnet-diagnostic-11466-65316-socket CoreFxPipe_PSHost.DD9DAB21.11466.None.pwsh \
        .java_pid11467.tmp pymp-jlg8rene/sock-20db1e9bc3f0 "@listener-$$-0"; do
        name=${socket//[^a-z]/}
        ALIVE=$name.alive supervised "$VLOCK_BIN" run "$K-$name" -- \
            sh -c 'server "$0" "./$1" >log 2>&1 & until [ -s "$0.pid" ]; do sleep 0.05; done' "$name" "$socket"
        mains[$name]=$MAIN
        until_true 30 test -s "$name.pid"
    done
    supervised "$VLOCK_BIN" run "$K" -- \
        sh -c 'server real ./.java_pid1.tmp ./app >log 2>&1 & until [ -s real.pid ]; do sleep 0.05; done'
    ends 0 "$MAIN"
    [ ! -s err ]
    ALIVE=like.alive supervised "$VLOCK_BIN" run "$K" -- \
        sh -c 'server like "./@listener-$$-0-app" >log 2>&1 & until [ -s like.pid ]; do sleep 0.05; done'
    ends 0 "$MAIN"
    [ ! -s err ]
    lasts 1 is_alive real
    for name in "${!mains[@]}"; do gives 0 locked "$K-$name"; done
    finish
    for main in "${mains[@]}"; do ends 0 "$main"; done
}

# bats test_tags=same
@test "a rollback's server lives although the run itself is under nohup" {
    echo 'trap "sleep 0.5; nohup server old ./socket & until [ -s old.pid ]; do sleep 0.05; done; exit 1" TERM
        : >began; while :; do sleep 0.05; done' >deploy
    supervised nohup "$VLOCK_BIN" run "$K" -- sh deploy
    until_true 30 test -e began
    kill "$MAIN"
    ends 1 "$MAIN"
    is_alive old
    finish
}

# write_script WRAPPER LAST: ./deploy locks itself, starts a copy of itself through WRAPPER, and then runs LAST.
write_script() {
    without end first.pid copy.pid copy.done
    cat >deploy <<SH
eval "\$(vlock script $K) exit 1"
[ -z "\$1" ] || exec work copy
$1 sh deploy copy </dev/null >log 2>&1 &
until [ -s copy.pid ]; do sleep 0.02; done
echo \$\$ >first.pid
$2
SH
}

@test "a locked script that has started itself again under setsid or nohup finishes under the lock after HUP" {
    for wrapper in setsid nohup; do
        last=
        [ $wrapper = nohup ] || last='wait'
        write_script $wrapper "$last"
        supervised setsid sh deploy
        until_true 30 test -s first.pid
        await_monitoring "$MAIN"
        [ $wrapper = setsid ] || until_true 30 has_ended first
        lasts 1 is_alive copy # a younger process may count as a rollback
        kill -HUP -- "-$MAIN"
        until_true 30 has err 'script'
        has err 'waiting for a script under this lock'
        gives 75 run -n "$K" -- true
        finish
        wait "$MAIN" || :
        [ -e copy.done ]
    done
}

# bats test_tags=same,once
@test "a detached script is still awaited beside a killed daemon that cannot end" {
    need_attach
    write_script setsid 'setsid -f work daemon </dev/null >/dev/null 2>&1; until [ -e go ]; do sleep 0.05; done'
    supervised sh deploy
    until_true 30 test -s daemon.pid
    hold_at_exit "$(<daemon.pid)"
    kill -KILL "$(<daemon.pid)"
    touch go
    until_true 30 has err 'script'
    has err 'waiting for a script under this lock'
    kill "$TRACER"
    finish
    ends 0 "$MAIN"
    [ -e copy.done ]
}

@test "--max-runtime ends the wait for a detached script, and the run is no success" {
    write_script setsid 'kill -KILL $$'
    sed -i 1d deploy
    sed -i '1s/exec work/exec vlock run --reenter "$K" -- work/' deploy
    supervised "$VLOCK_BIN" run --max-runtime 5s "$K" -- sh deploy
    ends 124 "$MAIN"
    has_ended copy
    gives 0 status --json "$K"
    jq -e '.last_success == null' <<<"$output"
    finish
}

# Between the writer and the reader stand many processes, so that the reader has time to see the writer's end.
# bats test_tags=same
@test "a loader is killed before it can see the end of its input, after --max-runtime or KILL to vlock" {
    cat >import <<'SH'
trap '' TERM
sleep 1000 >rows &
for i in $(seq 40); do sleep 1000 & done
{ : >began; read -r row; : >committed; } <rows &
wait
SH
    mkfifo rows
    for _ in 1 2 3; do
        supervised "$VLOCK_BIN" run --max-runtime 1s --kill-after 1ms "$K" -- sh import
        ends 124 "$MAIN"
        without began
        supervised "$VLOCK_BIN" run "$K" -- sh import
        until_true 30 test -e began
        kill -KILL "$MAIN"
        ends 137 "$MAIN"
        until_true 30 nothing_lives
        [ ! -e committed ]
    done
}

@test "a run that has to kill a script lets the script's keeper release its lock, and not before" {
    cat >migrate <<'SH'
vlock acquire -t 10m --keep-alive=$$ "$K-inner" >/dev/null || exit
trap ': >trapped; while :; do sleep 0.05; done' TERM INT
: >began
while :; do sleep 0.05; done
SH
    for signal in TERM INT; do
        without began trapped
        supervised "$VLOCK_BIN" run -t 10m --signal $signal --kill-after 3s "$K" -- sh migrate
        until_true 30 test -e began
        gives 0 break --yes "$K"
        until_true 30 test -e trapped
        is_held "$K-inner" || has err killed
        ends 79 "$MAIN"
        is_free "$K-inner"
    done
}

# Starts three daemons in different ways, a keeper, and a tool for which it waits.
write_restart() {
    without ./*.pid
    cat >restart <<'SH'
setsid -f sh -c 'work forked &' </dev/null >log 2>&1
setsid work leader </dev/null >log 2>&1 &
nohup work nohup >log 2>&1 &
vlock acquire -t 10m --keep-alive=$$ "$K-inner" >/dev/null
until [ -s forked.pid ] && [ -s leader.pid ] && [ -s nohup.pid ]; do sleep 0.02; done
sleep 0.02 # a process that starts in the clock tick of a signal counts as a trap's
work tool
SH
}

@test "plain orphans do not push a daemon out of the stop's warning" {
    supervised "$VLOCK_BIN" run "$K" -- sh -c 'for i in 1 2 3 4; do (sleep 1000 &); done
        setsid -f work daemon </dev/null >log 2>&1; work tool'
    until_true 30 test -s daemon.pid -a -s tool.pid
    pause 0.02 # lets the daemon's clock tick pass
    gives 0 stop --yes "$K"
    ends 79 "$MAIN"
    has err "the stop has also ended work (pid $(<daemon.pid))"
}

@test "a stop, a lost lock and --max-runtime name the daemons that they end, and no other process" {
    for way in stop break kill max-runtime; do
        write_restart
        case $way in
        kill) options=(--signal KILL) ;;
        max-runtime) options=(--max-runtime 5s) ;;
        *) options=() ;;
        esac
        supervised "$VLOCK_BIN" run "${options[@]}" "$K" -- sh restart
        until_true 30 test -s tool.pid
        [ $way = max-runtime ] || gives 0 "${way/kill/stop}" --yes "$K"
        if [ $way = max-runtime ]; then ends 124 "$MAIN"; else ends 79 "$MAIN"; fi
        grep 'the stop has also ended' err >warning
        for daemon in forked leader nohup; do
            has warning "work (pid $(<$daemon.pid))"
            has_ended $daemon
        done
        not has warning more
        await_keepers
    done
    gives 124 run --max-runtime 1s "$K" -- sh -c 'work one | work two; :'
    hides 'also ended'
}

# bats test_tags=same
@test "timeout(1) in place of --max-runtime spares a daemon" {
    supervised "$VLOCK_BIN" run "$K" -- timeout 1h sh -c 'echo $PPID >timeout.pid; setsid -f work daemon >log 2>&1; work tool'
    until_true 30 test -s daemon.pid -a -s tool.pid
    expire_timeout "$(<timeout.pid)"
    ends 124 "$MAIN"
    is_alive daemon
    finish
}
