#!/usr/bin/env bats
# Work in another session, a job's own signals, and helpers: the cases beside the table of background-kinds.bats.
# also on: valkey
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/queues
load ../lib/trees
load ../lib/terminal

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

teardown() {
    close_terminal
    fell
    end_processes
}

write_tool() { echo 'echo $$ >tool.pid; exec sleep 1000' >tool; }

# Sets SU to the beginning of a command that runs a text as another user.
need_su() {
    SU='su -s /bin/sh nobody -c'
    $SU true </dev/null 2>/dev/null || skip 'only root can use su without a password'
    chmod 777 .
}

# cancel_ends_tool TEXT: after TERM to vlock or its group, the tool of this script has ended with the run.
cancel_ends_tool() {
    write_tool
    for group in '' -; do
        without tool.pid
        supervised setsid "$VLOCK_BIN" run "$K" -- sh -c "$1; echo more"
        until_true 30 test -s tool.pid
        await_monitoring "$MAIN"
        sleep 0.3 # a younger process may count as a rollback
        kill -TERM -- "$group$MAIN"
        ends 143 "$MAIN"
        is_no_more "$(<tool.pid)"
    done
}

@test "a cancel stops the tool that the job waits for in a session of its own" {
    cancel_ends_tool 'setsid -w sh tool'
    cancel_ends_tool "python3 -c 'import subprocess; subprocess.run([\"sh\", \"tool\"], start_new_session=True)'"
}

@test "a cancel stops the tool that the job waits for under su" {
    need_su
    cancel_ends_tool "$SU 'sh tool | cat; :'"
}

# catches PID SIGNAL: the process has a handler for this signal number.
catches() { (((0x$(sed -n 's/^SigCgt:\t//p' "/proc/$1/status") >> ($2 - 1)) & 1)); }

# Starts a job that runs a pipeline under timeout(1) and su. Sets LEADER to the shell that su has started.
start_dump_under_su() {
    need_su
    echo 'echo $PPID >leader; until [ -e end ]; do sleep 0.05; done; echo data' >dump
    supervised "$VLOCK_BIN" run -v "$K" -- sh -c 'timeout 1000 $0 "sh dump | cat >archive" & echo $! >timeout.pid; wait' "$SU"
    until_true 30 test -s leader -a -s timeout.pid -a -e archive
    LEADER=$(<leader)
    until_true 30 catches "$(pgrep -P "$(<timeout.pid)")" 15 # before that, su would die without ending its shell
}

time_out_and_expect_wait() {
    expire_timeout "$(<timeout.pid)"
    until_true 30 eval 'has err "the command exited: waiting for" || is_over "$MAIN"'
    is_held "$K"
}

next_holder_gets_whole_dump() {
    touch end
    gives 0 run -q "$K" -- cat archive
    prints data
    ends 0 "$MAIN"
}

@test "a pipeline that timeout(1) has left under su ends before the next holder begins" {
    start_dump_under_su
    time_out_and_expect_wait
    next_holder_gets_whole_dump
}

# A tracer holds the shell at its exit, as a busy machine does by chance.
@test "so it does if the shell that su has killed is still there when the command ends" {
    need_attach
    start_dump_under_su
    hold_at_exit "$LEADER"
    time_out_and_expect_wait
    kill "$TRACER"
    until_true 30 is_no_more "$LEADER"
    is_held "$K"
    next_holder_gets_whole_dump
}

@test "work under su is awaited even if root may not see its streams, as in a container" {
    need_su
    setpriv --bounding-set -sys_ptrace true || skip 'no capability can be dropped here'
    observe setpriv --bounding-set -sys_ptrace --inh-caps -all "$VLOCK_BIN" run "$K" -- \
        sh -c '$0 "{ sleep 1; : >result; } &" >log 2>&1' "$SU"
    [ "$status" -eq 0 ]
    [ -e result ]
}

@test "git's credential cache gets no warning, and does not make --max-runtime fail a job" {
    command -v git >/dev/null || skip 'there is no git here'
    sockets=$(mktemp -d)
    gives 0 run --once 1d --max-runtime 25s "$K" -- git -c "credential.helper=cache --socket $sockets/s" credential approve \
        <<<$'url=https://git.invalid\nusername=u\npassword=p'
    git credential-cache --socket "$sockets/s" exit
    [ -z "$stderr" ]
    gives 0 run --once 1d "$K" -- false
}

@test "a wrapper whose child listens is a server, unless that child is a daemon" {
    find_python
    echo 'import os, socket, time; s = socket.create_server(("127.0.0.1", 0))
print(os.getpid(), file=open("server.pid", "w"), flush=True); time.sleep(1000)' >server.py
    job='sh -c "$1 $0 server.py; :" >log 2>&1 & until [ -s server.pid ]; do sleep 0.05; done'
    gives 0 run "$K" -- sh -c "$job" "$PYTHON" env
    [ -z "$stderr" ]
    kill "$(<server.pid)"
    without server.pid
    supervised "$VLOCK_BIN" run -v "$K" -- sh -c "$job" "$PYTHON" 'setsid -w'
    until_true 30 has err 'the command exited: waiting for'
    sleep 2 # longer than the wait for a server
    kill "$MAIN"
    ends 143 "$MAIN"
}

@test "a job that ends its helpers with kill 0 is a success, however short it is" {
    for work in : 'sleep 0.3'; do
        observe setsid -w "$VLOCK_BIN" run --once 1d "$K-${#work}" -- \
            bash -c "trap exit INT TERM; trap 'kill 0' EXIT; sleep 1000 & $work"
        [ "$status" -eq 0 ]
        gives 0 run --once 1d "$K-${#work}" -- false
    done
}

@test "a signal that the job sends to vlock alone is a cancel, however early it comes" {
    for work in : 'sleep 0.3'; do
        gives 0 run --once 1d "$K" -- sh -c "trap 'exit 0' TERM; $work
            read -r _ _ _ main _ </proc/\$PPID/stat; kill \$main; while sleep 0.02; do :; done"
        gives 1 run --once 1d "$K" -- false
    done
}

@test "a helper that a trap starts at once does not keep the lock for good" {
    supervised setsid "$VLOCK_BIN" run "$K" -- sh -c 'trap "sleep 1000 & exit 143" TERM; : >began; sleep 1000 & wait'
    until_true 30 test -e began
    await_monitoring "$MAIN"
    kill -TERM -- "-$MAIN"
    until_true 60 is_over "$MAIN"
    ends 143 "$MAIN"
    nothing_lives
}

@test "--max-runtime spares what the rollback has detached" {
    write_tool
    for start in 'setsid -f sh tool' 'nohup sh tool'; do
        without tool.pid began
        supervised "$VLOCK_BIN" run -v -t 10m --kill-after 2m --max-runtime 2s "$K" -- sh -c "
            trap 'sleep 0.1; $start & until [ -s tool.pid ]; do sleep 0.02; done; exit 1' TERM
            : >began; while :; do sleep 0.05; done"
        until_true 30 has err 'max-runtime'
        [ -e began ] || skip 'the machine took longer than --max-runtime to start a shell'
        until_true 30 has err 'the command exited: waiting for'
        kill -INT "$MAIN" 2>/dev/null || : # ends the wait for nohup
        ends 124 "$MAIN"
        kill "$(<tool.pid)"
    done
}

@test "--kill-after does not cut the wait for a rollback's process short" {
    echo 'echo $$ >tool.pid; sleep 3; : >finished' >tool
    supervised "$VLOCK_BIN" run -t 10m --kill-after 2s "$K" -- sh -c '
        trap "sleep 0.1; sh tool >log 2>&1 & until [ -s tool.pid ]; do sleep 0.02; done; exit 1" TERM
        sleep 1000 & sleep 0.1; : >began; wait'
    until_true 30 test -e began
    kill "$MAIN"
    ends 1 "$MAIN"
    has err 'left sleep'
    [ -e finished ]
}

@test "a script that outlives its stop is killed with its next tool, even if that is in another session" {
    write_tool
    echo 'trap "sleep 0.1; setsid -w sh tool >log 2>&1" TERM; : >began; while :; do sleep 0.05; done' >script
    supervised "$VLOCK_BIN" run -t 10m --kill-after 3s "$K" -- sh -c 'sh script; :'
    until_true 30 test -e began
    gives 0 stop --yes "$K"
    ends 79 "$MAIN"
    has err 'still running'
    [ ! -s tool.pid ] || is_no_more "$(<tool.pid)"
}

@test "a stop after a cancel also ends the work under su that the cancel has spared" {
    need_su
    write_tool
    echo 'trap ": >cleaning" TERM; : >began; while :; do sleep 0.05; done' >worker
    supervised "$VLOCK_BIN" run -v -t 10m --kill-after 1s "$K" -- sh -c '$0 "sh tool &"; sh worker; :' "$SU"
    until_true 30 test -e began -a -s tool.pid
    sleep 0.1 # a younger process may count as a rollback
    kill "$MAIN"
    until_true 30 test -e cleaning
    gives 0 stop --yes "$K"
    ends 79 "$MAIN"
    is_no_more "$(<tool.pid)"
}

@test "what a reload has started is no rollback, so a later crash stops it" {
    write_tool
    supervised "$VLOCK_BIN" run "$K" -- sh -c 'trap "sleep 0.1; nohup sh tool >log 2>&1 &" HUP
        echo $$ >job.pid; while :; do sleep 0.05; done'
    until_true 30 test -s job.pid
    kill -HUP "$MAIN"
    until_true 30 test -s tool.pid
    kill -KILL "$(<job.pid)"
    ends 137 "$MAIN"
    is_no_more "$(<tool.pid)"
}

@test "a rollback's server lives if its trap for HUP ends by raising TERM" {
    write_tool
    supervised "$VLOCK_BIN" run -v "$K" -- sh -c 'trap "sleep 0.1; nohup sh tool >log 2>&1 &
        until [ -s tool.pid ]; do sleep 0.02; done; sleep 0.1; kill \$\$" HUP; : >began; while :; do sleep 0.05; done'
    until_true 30 test -e began
    await_monitoring "$MAIN"
    kill -HUP "$MAIN"
    until_true 30 has err 'the command exited: waiting for'
    kill -INT "$MAIN" 2>/dev/null || : # ends the wait
    ends 143 "$MAIN"
    not is_no_more "$(<tool.pid)"
}

@test "KILL to the process group in the wait is no success" {
    write_tool
    for _ in 1 2 3; do
        supervised setsid "$VLOCK_BIN" run -v --once 1d "$K" -- sh -c 'sh tool &'
        until_true 30 has err 'the command exited: waiting for'
        kill -KILL -- "-$MAIN"
        ends 137 "$MAIN"
        gives 1 run -q --once 1d "$K" -- false
    done
}

# bats test_tags=same,server
@test "a guard that is killed after the wait leaves the command's result, even while it checks several locks" {
    own_server
    supervised "$VLOCK_BIN" run -v -t 1h --reply-timeout 10m -l "$K" -l "$K-2" -- sh -c 'sleep 1000 & echo $! >tool.pid'
    until_true 30 has err 'the command exited: waiting for'
    freeze "$SERVER_PID"
    kill -INT "$MAIN" # ends the wait
    until_true 30 has err 'goes on without the lock'
    kill -KILL "$(guard_of "$MAIN")"
    kill -CONT "$SERVER_PID"
    ends 0 "$MAIN"
    not is_no_more "$(<tool.pid)"
}

@test "KILL to vlock ends the wait for a rollback, also after vlock has killed the job's other processes" {
    write_tool
    supervised "$VLOCK_BIN" run -t 10m --kill-after 1ms "$K" -- sh -c '(trap "" TERM; : >began; sleep 1000) &
        trap "sleep 0.1; nohup sh tool >log 2>&1 & until [ -s tool.pid ]; do sleep 0.02; done; exit 1" TERM
        : >trapped; wait'
    until_true 30 test -e began -a -e trapped
    kill "$MAIN"
    until_true 30 has err 'still running'
    kill -KILL "$MAIN"
    ends 137 "$MAIN"
    gives 0 run -q "$K" -- true
    is_no_more "$(<tool.pid)"
}

@test "a release waits for a cleanup that ignores further signals, but not for a helper that ignores the first" {
    echo 'trap "trap \"\" TERM; : >cleaning; sleep 3; : >cleaned; exit" TERM; : >began; while :; do sleep 0.05; done' >worker
    "$VLOCK_BIN" acquire -t 12s --token-file token "$K"
    SHELL=/bin/sh supervised "$VLOCK_BIN" run --token-file token "$K" -c '(trap "" TERM; : >deaf; sleep 1000) &
        trap "until [ -e cleaning ]; do sleep 0.02; done; exit 1" TERM; sh worker & : >trapped; wait'
    until_true 30 test -e began -a -e deaf -a -e trapped
    gives 0 release -q --token-file token "$K"
    [ -e cleaned ]
    ends 79 "$MAIN"
    nothing_lives
}

@test "--stop-children gives a filter a second" {
    began=${EPOCHREALTIME/./}
    gives 0 run --stop-children -q "$K" -- bash -c 'echo data > >(echo $BASHPID >filter.pid; exec sleep 1000)
        until [ -s filter.pid ]; do sleep 0.02; done'
    ((${EPOCHREALTIME/./} - began >= 1000000))
    [ -z "$stderr" ]
    is_no_more "$(<filter.pid)"
}

@test "a step passes TERM on while a release waits for its tool" {
    echo 'trap "trap \"exit 1\" TERM; : >stopping" TERM; echo $$ >tool.pid; while :; do sleep 0.05; done' >tool
    "$VLOCK_BIN" acquire -t 10m --token-file token "$K"
    supervised "$VLOCK_BIN" run -v --token-file token "$K" -- sh -c 'sh tool; echo more'
    until_true 30 test -s tool.pid
    "$VLOCK_BIN" release -q --token-file token "$K" 3>&- &
    until_true 30 test -e stopping
    until_true 30 has err 'the command exited: waiting for'
    kill -TERM "$MAIN"
    ends 79 "$MAIN"
    ends 0 $!
    is_free "$K"
}

@test "a release that is process 1 of a step's container does not wait for that step for good" {
    unshare -pf --mount-proc true 2>/dev/null || skip 'no namespaces can be made here'
    "$VLOCK_BIN" acquire -t 10m --token-file token "$K"
    # The release exits between the step's TERM and CONT. The leak check would stop it with SIGSTOP, which CONT cancels.
    supervised "$VLOCK_BIN" run --token-file token "$K" -- env ASAN_OPTIONS="${ASAN_OPTIONS-}:detect_leaks=0" \
        unshare -pf --kill-child --mount-proc "$VLOCK_BIN" release --token-file token "$K"
    ends 79 "$MAIN"
}

# bats test_tags=same
@test "Ctrl-C in the wait is no success if a process takes it for a clean exit" {
    find_python
    echo 'import os, signal, time; signal.signal(signal.SIGINT, lambda *_: exit(0))
print(os.getpid(), file=open("bot.pid", "w"), flush=True); time.sleep(1000)' >bot.py
    echo "nohup $PYTHON bot.py >log 2>&1 & until [ -s bot.pid ]; do sleep 0.05; done" >job
    open_terminal
    enter "$VLOCK_BIN run --once 1d $K -- sh job"
    shows 'the command exited: waiting up to 30s for'
    press key C
    prompt_is 130
    gives 1 run --once 1d "$K" -- false
}

# bats test_tags=same,server
@test "after TERM, a run does not wait out its timeout for a server that does not answer the release" {
    own_server
    gives 0 run "$K" -- true # loads the script of a release, which the server can then carry out late
    for command in 'exec sleep 1000' 'until [ -e end ]; do sleep 0.05; done'; do
        without began end
        supervised "$VLOCK_BIN" run -t 1h --reply-timeout 10m "$K" -- sh -c ": >began; echo \$\$ >job.pid; $command"
        until_true 30 test -s job.pid -a -e began
        freeze "$SERVER_PID"
        touch end
        [[ $command == exec* ]] || until_true 30 test ! -e "/proc/$(<job.pid)"
        kill -TERM "$MAIN"
        until_true 30 is_over "$MAIN"
        kill -CONT "$SERVER_PID"
        wait "$MAIN" || :
        has err 'the lock could not be released'
        until_true 30 is_free "$K"
    done
}
