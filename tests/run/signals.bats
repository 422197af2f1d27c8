#!/usr/bin/env bats
# vlock run: a signal reaches CMD whichever way it was sent: to the process group, where CMD may have
# one of its own, and to vlock's processes one by one, as pidof(1) and service managers do. Twice at
# worst, never zero times.
# also on: valkey

# bats file_tags=same

load ../lib/helpers
load ../lib/queues
load ../lib/trees
load ../lib/terminal

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }
teardown() {
    close_terminal || :
    fell
    end_processes
}

came() { got_more "$1" 0; }

# lead [CMD...]: vlock run over ./cmd (terminal.bash), under CMD, as leader of a process group.
lead() {
    write_starters
    cat >leader.py <<'PY'
import os, sys
os.setpgid(0, 0)
os.execvp(sys.argv[1], sys.argv[1:])
PY
    supervised "$PYTHON" leader.py "$VLOCK_BIN" run -t 10m "$K" -- "$@"
    until_true 30 test -e id
}

# has_ear: from now on a signal to the group is told from one to vlock alone
has_ear() { EAR=$(pgrep -P "$MAIN" -x lock-ear); }

# reached SIGNO: CMD got it once or twice, and vlock ends as CMD does
reached() {
    until_true 30 came "$1"
    touch end
    ends 5 "$MAIN"
    [ "$(times_got "$1")" -le 2 ] || { echo "CMD got: $(<got)" && return 1; }
    is_free "$K"
}

# bats test_tags=asan
@test "a signal to the group reaches a CMD that has a group, or a session, of its own" {
    for own in 'os.setpgid(0, 0)' 'os.setsid()'; do
        for signo in 1 2 15; do
            lead ./cmd "$own"
            until_true 30 has_ear
            kill "-$signo" -- "-$MAIN"
            reached $signo
        done
    done
}

@test "a signal to the group reaches a CMD in a group of its own while there is no ear yet" {
    lead ./cmd 'group = os.getpgrp()' 'os.setpgid(0, 0)' 'os.killpg(group, 12)'
    reached 12
}

@test "timeout(1) around vlock and in it: the command ends, and the lock is free" {
    supervised timeout 1 "$VLOCK_BIN" run -t 10m "$K" -- timeout 300 sleep 300
    ends 124 "$MAIN"
    until_true 30 nothing_left
    is_free "$K"
}

@test "Ctrl-C at a terminal reaches a CMD in a group of its own" {
    open_terminal
    enter "./locked timeout 300 sleep 300"
    until_true 30 test -s front
    until_true 30 is_guarded "$(<front)"
    until_true 30 pgrep -s "$(ps -o sid= -p "$(<front)" | tr -d ' ')" -x sleep
    press key C
    prompt_is 124 || prompt_is 130
    is_free "$K"
}

# As system(3) does, the command ignores the signal, and leaves it to the child that it waits for.
WAITS_FOR_CHILD='import os, sys; os.setpgid(0, 0); sys.exit(os.system(": >child; exec sleep 3000") & 127)'

@test "Ctrl-C reaches the whole group that CMD has made for itself" {
    open_terminal
    enter "./locked $PYTHON -c '$WAITS_FOR_CHILD'"
    until_true 30 test -e child
    press key C
    prompt_is 2
    is_free "$K"
}

@test "a signal to vlock's group reaches CMD's whole group, one to vlock alone only CMD" {
    for ear in CONT STOP; do # also if the ear is late
        lead ./cmd 'os.setpgid(0, 0)' 'import subprocess; child = subprocess.Popen(["sleep", "3000"])' \
            'import threading; threading.Thread(target=lambda: got.append(100 - child.wait())).start()'
        until_true 30 has_ear
        kill -$ear "$EAR"
        kill -USR1 "$MAIN"
        until_true 30 came 10
        kill -USR2 -- "-$MAIN"
        until_true 30 came 112 # the child died of the second signal, not of the first
        reached 12
    done
}

# all_of PID: as start-stop-daemon --exec and killall find them, by their executable
all_of() {
    local pid
    for pid in "$1" $(pgrep -P "$1"); do
        [ ! "/proc/$pid/exe" -ef "/proc/$1/exe" ] || echo "$pid"
    done
}

# bats test_tags=asan
@test "a signal to each of vlock's processes reaches CMD, in whatever order they get it" {
    for signo in 1 2 15 28; do
        for order in 'sort -n' 'sort -rn'; do
            lead ./cmd
            until_true 30 has_ear
            mapfile -t pids < <(all_of "$MAIN" | $order)
            [ ${#pids[@]} -eq 3 ]
            kill "-$signo" "${pids[@]}"
            reached $signo
        done
    done
}

@test "a signal to the guard first, and to vlock behind it, is not swallowed" {
    for turn in {1..10}; do
        lead ./cmd
        [ $((turn % 2)) = 0 ] || until_true 30 has_ear
        kill -TERM "$(guard_of "$MAIN")" "$MAIN"
        reached 15
    done
}

@test "two signals one after the other, to the group and to vlock alone, are two" {
    lead ./cmd
    echo "$MAIN" >front
    until_true 30 has_ear
    reaches_once 1 kill -HUP -- "-$MAIN"
    wanted=$(($(times_got 1) + 1))
    reaches 1 kill -HUP "$MAIN"
    reaches 12 kill -USR2 "$MAIN" # behind it: once this has come, the first has come as often as it will
    touch end
    ends 5 "$MAIN"
    [ "$(times_got 1)" -eq "$wanted" ]
}

@test "vlock's helpers do not answer to its name and arguments" {
    K=$K.$$ # of this run alone
    lead ./cmd
    until_true 30 has_ear
    until_true 30 eval '[ "$(own_pgrep -f -- "run -t 10m $K")" = "$MAIN" ]'
    for helper in "$EAR" "$(guard_of "$MAIN")"; do
        tr '\0' ' ' <"/proc/$helper/cmdline" | not grep -e vlock -e "$K"
        not grep vlock "/proc/$helper/comm"
    done
    touch end
    ends 5 "$MAIN"
}

# bats test_tags=asan
@test "a stream of signals to vlock alone ends it as one signal does, and its lease is renewed" {
    cat >stream.py <<'PY'
import os, signal, subprocess, sys, time
vlock = subprocess.Popen(sys.argv[1:])
while not os.path.exists("there"):
    time.sleep(0.01)
end = time.time() + 200
while vlock.poll() is None and time.time() < end:
    vlock.send_signal(signal.SIGTERM)
print(vlock.poll())
PY
    find_python
    for _ in 1 2 3; do
        rm -f there
        observe "$PYTHON" stream.py "$VLOCK_BIN" run -t 10s "$K" -- sh -c ': >there; exec sleep 300'
        prints -15
        is_free "$K"
    done
}
