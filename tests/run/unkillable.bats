#!/usr/bin/env bats
# vlock releases a lock only if nothing of the command is left, also after one of its own processes was killed.
# bats file_tags=quick

load ../lib/helpers

setup_file() { start_store valkey; }

# Writes ./rooted, with which the user of "${nobody[@]}" becomes root.
install_setuid_program() {
    [ "$(id -u)" -eq 0 ] || skip 'only root can start what another cannot kill'
    nobody=(setpriv --reuid 65534 --clear-groups)
    install -m 4755 "$(command -v setpriv)" rooted
    chmod 777 .
    "${nobody[@]}" ./rooted --reuid 0 true || skip 'no setuid programs here'
}

@test "if the guard is killed, a process that vlock cannot kill keeps the lock held" {
    install_setuid_program
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h "$K" -- sh -c '
        ./rooted --reuid 0 sh -c "echo \$\$; exec sleep 600" &
        wait'
    main=$!
    until_true 30 test -s out
    kill -KILL "$(pgrep -P "$main" -x lock-guard)"
    ends 137 "$main"
    has err 'part of the command could not be killed'
    is_held "$K"
    kill -KILL "$(<out)"
}

# Starts a run whose command becomes root's, and prints its PID.
start_unkillable_command() {
    install_setuid_program
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h --kill-after 1ms "$K" -- \
        ./rooted --reuid 0 sh -c 'echo $$; exec sleep 600'
    main=$!
    until_true 30 test -s out
}

# bats test_tags=slow,asan
@test "if vlock is killed and the command itself cannot be, the lock stays held" {
    start_unkillable_command
    guard=$(pgrep -P "$main" -x lock-guard)
    kill -KILL "$main"
    ends 137 "$main"
    until_true 30 is_no_more "$guard"
    has err 'not released: part of the command is still running'
    is_held "$K"
    kill -KILL "$(<out)"
}

# bats test_tags=slow,asan
@test "if the lock is lost and the command itself cannot be killed, vlock says so and exits with 79" {
    start_unkillable_command
    gives 0 break --yes "$K"
    ends 79 "$main"
    has err 'these processes could not be stopped'
    kill -KILL "$(<out)"
}

# bats test_tags=slow
@test "after --max-runtime, a tool that vlock cannot kill keeps the lock until it has ended" {
    install_setuid_program
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h --max-runtime 3s --kill-after 1ms "$K" -- \
        sh -c './rooted --reuid 0 sh -c "echo \$\$; exec sleep 600"; :'
    main=$!
    until_true 30 has err 'keeping the lock until it has ended'
    not is_over "$main"
    is_held "$K"
    kill -KILL "$(<out)"
    ends 124 "$main"
    is_free "$K"
}

# bats test_tags=slow,long
@test "after --max-runtime, a rollback's process that vlock cannot kill does not keep the run for good" {
    install_setuid_program
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h --max-runtime 3s --kill-after 3s "$K" -- sh -c '
        trap "sleep 0.1; ./rooted --reuid 0 sh -c \"echo \\\$\\\$; exec sleep 600\" & until [ -s out ]; do sleep 0.02; done; exit" TERM
        while :; do sleep 0.05; done'
    ends 124 $!
    [ ! -s out ] || kill -KILL "$(<out)"
}

# bats test_tags=slow
@test "after --max-runtime, the next tool of a script that goes on keeps the lock, too" {
    install_setuid_program
    echo 'trap : TERM; sleep 600 & wait; sleep 0.1; ./rooted --reuid 0 sh -c "echo \$\$; exec sleep 600"; :' >script
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h --max-runtime 3s --kill-after 3s "$K" -- sh script
    main=$!
    has_warned_or_ended() { has err 'keeping the lock' || is_over "$main"; }
    until_true 30 has_warned_or_ended
    [ -s out ] || skip 'the machine took longer than --kill-after to start the tool'
    has err 'keeping the lock until it has ended'
    kill -KILL "$(<out)"
    ends 124 "$main"
}

# The scenes run side by side, so that the test waits only once.
# bats test_tags=slow,long
@test "after --max-runtime or TERM, a server that the job had left as root is named, and the lock released" {
    install_setuid_program
    declare -A mains
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    echo './rooted --reuid 0 sh -c "sleep 600 >/dev/null 2>&1 & echo \$! >$1.pid"; : >"$1.ready"; exec sleep 600' >deploy
    for scene in 124 143; do
        limit=(--max-runtime 5s)
        [ $scene = 124 ] || limit=()
        background sh -c 'exec "$@" 2>"$0"' "err.$scene" \
            "${nobody[@]}" "$VLOCK_BIN" run -t 1h "${limit[@]}" --kill-after 1s "$K-$scene" -- sh deploy $scene
        mains[$scene]=$!
        until_true 30 test -e $scene.ready
    done
    kill "${mains[143]}"
    for scene in 124 143; do
        ends $scene "${mains[$scene]}"
        has "err.$scene" "sleep (pid $(<$scene.pid))"
        has "err.$scene" 'goes on without the lock'
        is_free "$K-$scene"
        kill "$(<$scene.pid)"
    done
}

# bats test_tags=slow
@test "a keeper gets no time to release its lock beside a process that the run cannot kill" {
    install_setuid_program
    cat >migrate <<'SH'
"$VLOCK_BIN" acquire -t 1h --keep-alive=$$ --token-file token "$K-inner" || exit
trap '' TERM
./rooted --reuid 0 sh -c 'echo $$; exec sleep 600'
SH
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h --kill-after 100ms "$K" -- sh migrate
    main=$!
    until_true 30 test -s out
    gives 0 break --yes "$K"
    ends 79 "$main"
    is_held "$K-inner"
    kill -KILL "$(<out)"
}

# Like runuser and sudo, the parent stops itself when its child stops.
# bats test_tags=slow
@test "the child of a process that the run cannot signal is not frozen, and starts no next command in a kill" {
    need_processes 250
    install_setuid_program
    find_python
    cat >parent <<'PY'
import os
child = os.fork()
if not child:
    os.setuid(65534)
    os.execlp("sh", "sh", "-c", "trap '' TERM; for i in $(seq 200); do sleep 600 & done; : >began; sleep 600; : >next")
if os.WIFSTOPPED(os.waitpid(child, os.WUNTRACED)[1]):
    open("stopped", "w").close()
PY
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h --kill-after 1ms "$K" -- ./rooted --reuid 0 "$(command -v "$PYTHON")" parent
    main=$!
    until_true 30 test -e began
    gives 0 break --yes "$K"
    ends 79 "$main"
    [ ! -e stopped ]
    [ ! -e next ]
}

# Between the writer and the reader stand many processes, so that the reader has time to see the writer's end.
# bats test_tags=slow
@test "a loader that cannot be frozen is still killed before its writer" {
    need_processes 150
    install_setuid_program
    mkfifo -m 666 rows
    cat >import <<'SH'
trap '' TERM
setpriv --reuid 65534 sleep 600 >rows &
for i in $(seq 100); do setpriv --reuid 65534 sleep 600 & done
setpriv --reuid 65534 sh -c ': >began; read -r row; : >committed' <rows &
wait
SH
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h --kill-after 1ms "$K" -- ./rooted --reuid 0 sh import
    main=$!
    until_true 30 test -e began
    gives 0 break --yes "$K"
    ends 79 "$main"
    [ ! -e committed ]
}
