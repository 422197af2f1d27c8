#!/usr/bin/env bats
# However vlock ends `dump | load`, the loader gets its signal before it sees the end of its input, and each program can clean up.
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/recipes
load ../lib/trees

# slow.so turns the race into a certainty. It makes vlock wait after each signal that can end a process. So that a busy
# machine cannot use up the pipe helper's time, the wait for it is longer, and its clock is $SLOWER times slower.
setup_file() {
    start_store valkey
    gcc -shared -fPIC -o "$BATS_FILE_TMPDIR/slow.so" -xc - -ldl <<'C'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
static int awaits_helper, is_helper;
int clock_gettime(clockid_t id, struct timespec *now) {
    int result = NEXT(clock_gettime)(id, now);
    long long ns = (now->tv_sec * 1000000000LL + now->tv_nsec) / (is_helper ? atoi(getenv("SLOWER")) : 1);
    *now = (struct timespec){ns / 1000000000, ns % 1000000000};
    return result;
}
int poll(void *fds, unsigned long count, int timeout_ms) {
    int is_longer = awaits_helper && count == 1;
    awaits_helper = 0;
    return NEXT(poll)(fds, count, is_longer ? 10000 : timeout_ms);
}
long syscall(long number, ...) {
    long a[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++)
        a[i] = va_arg(list, long);
    va_end(list);
    long result = NEXT(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
    int signo = number == SYS_pidfd_send_signal && result == 0 ? (int)a[1] : 0;
    awaits_helper |= number == SYS_clone && result > 0;
    is_helper |= number == SYS_clone && result == 0;
    if (signo == SIGTERM || signo == SIGINT || signo == SIGHUP || signo == SIGQUIT || signo == SIGKILL)
        nanosleep(&(struct timespec){.tv_nsec = 100000000}, NULL);
    return result;
}
C
}

# slowly CMD...: starts CMD, a vlock, with slow.so.
slowly() {
    cp "$BATS_FILE_TMPDIR/slow.so" .
    supervised env LD_PRELOAD=./slow.so SLOWER="${SLOWER:-10}" ASAN_OPTIONS="${ASAN_OPTIONS-}:verify_asan_link_order=0" "$@"
}

# The loader commits when its input ends.
write_import() {
    without began committed rolled-back
    echo 'echo row; exec sleep 1000' >dump
    echo 'trap ": >rolled-back; exit 1" TERM INT HUP QUIT; while read -r _; do : >began; done; : >committed' >load
    echo 'sh dump; :' >dump.sh
    echo 'sh load; :' >load.sh
}

# start_import TEXT [OPTION...]: starts `sh -c TEXT` under the lock.
start_import() {
    write_import
    slowly "$VLOCK_BIN" run "${@:2}" "$K" -- sh -c "$1"
}

await_beginning() {
    until_true 30 test -e began
    await_monitoring "$MAIN"
    pause 0.02 # a process that starts in the clock tick of a signal counts as a trap's
}

# importing TEXT [OPTION...]: the same, and waits until the loader has half its input.
importing() {
    start_import "$@"
    await_beginning
}

has_rolled_back() {
    [ ! -e committed ]
    [ -e rolled-back ]
    not has err killed
    nothing_lives
}

@test "vlock stop commits no half of an import" {
    importing 'sh dump | sh load' -t 1h
    gives 0 stop --yes "$K"
    ends 79 "$MAIN"
    has_rolled_back
}

@test "--max-runtime commits no half of an import" {
    for limit in 500ms 5s 30s; do # until the import has begun in time
        start_import 'sh dump | sh load' --max-runtime "$limit"
        ends 124 "$MAIN"
        [ ! -e began ] || break
    done
    has_rolled_back
}

@test "a lost lock commits no half of an import" {
    importing 'sh dump | sh load.sh' -t 1h
    gives 0 break --yes "$K"
    ends 79 "$MAIN"
    has_rolled_back
}

@test "a release that ends a step commits no half of an import" {
    gives 0 acquire -t 1h --token-file token "$K"
    importing 'sh dump | sh load' --token-file token
    vlock release --token-file token "$K"
    ends 79 "$MAIN"
    has_rolled_back
}

@test "the leftovers of a command that a hang-up has ended commit no half of an import" {
    importing 'sh dump | sh load & wait'
    kill -HUP "$MAIN"
    ends 129 "$MAIN"
    has_rolled_back
}

@test "TERM to vlock commits no half of an import, also if the writer or the loader is inside a script" {
    for job in 'sh dump | sh load' 'sh dump | sh load.sh' 'sh dump.sh | sh load.sh' 'sh dump | sh -c "sh load.sh; :"'; do
        echo "$job"
        importing "$job"
        kill -TERM "$MAIN"
        ends 143 "$MAIN"
        has_rolled_back
    done
}

@test "TERM to vlock commits no half of an import whose writer has a child" {
    echo 'sleep 1000 >/dev/null & echo row; wait' >dump-with-helper
    : >query
    for job in 'sh dump-with-helper | sh load.sh' 'timeout 1000 sh dump | sh load.sh' \
        'timeout 1000 sh dump <query | sh load.sh' 'sh dump | timeout 1000 cat | sh load.sh' \
        'sh dump-with-helper <query | timeout 1000 sh load'; do
        echo "$job"
        importing "$job"
        kill -TERM "$MAIN"
        ends 143 "$MAIN"
        has_rolled_back
    done
}

@test "TERM to vlock commits no half of an import whose output goes to a script with a trap" {
    echo 'trap "exit 1" TERM; cat >log; :' >log.sh
    importing 'sh dump | sh load.sh | sh log.sh'
    kill -TERM "$MAIN"
    ends 143 "$MAIN"
    has_rolled_back
}

@test "INT to vlock commits no half of an import" {
    importing 'sh dump | sh load'
    kill -INT "$MAIN"
    ends 130 "$MAIN"
    has_rolled_back
}

@test "TERM to vlock commits no half of an import that goes through a named pipe" {
    echo 'exec >fifo; echo row; exec sleep 1000' >dump-to-fifo
    mkfifo fifo
    importing 'sh load <fifo & sh dump-to-fifo'
    kill -TERM "$MAIN"
    ends 143 "$MAIN"
    has_rolled_back
}

@test "HUP and QUIT to vlock commit no half of an import" {
    ulimit -c 0
    for signal in HUP QUIT; do
        write_import
        slowly "$VLOCK_BIN" run "$K" -c 'sh dump | sh load'
        await_beginning
        kill -"$signal" "$MAIN"
        wait "$MAIN" || : # the status after QUIT depends on the shell
        has_rolled_back
    done
}

@test "vlock stop commits no half of an import below an interactive shell" {
    write_import
    echo 'sh dump | sh load' >typed
    slowly setsid "$VLOCK_BIN" run -t 1h "$K" -- sh -c 'HISTFILE= exec bash --norc -i <typed'
    await_beginning
    gives 0 stop --yes "$K"
    ends 79 "$MAIN"
    has_rolled_back
}

@test "as limits.md advises, a cat between two sudos keeps a user's import from committing half" {
    [ "$(id -u)" -eq 0 ] || skip 'only root can give rights to another user'
    [ -u "$(command -v sudo)" ] || skip 'there is no sudo here'
    grep -q '^NoNewPrivs:.0' /proc/self/status || skip 'no setuid programs here'
    printf '%s\n' 'Defaults !env_reset, !fqdn, !syslog, !pam_acct_mgmt, !pam_session' 'nobody ALL=(ALL) NOPASSWD: ALL' >sudoers
    chmod 644 sudoers
    chmod 777 .
    as_nobody=(unshare --mount sh -ec 'mount --bind sudoers /etc/sudoers
        exec setpriv --reuid 65534 --regid 65534 --clear-groups "$@"' sh)
    "${as_nobody[@]}" true || skip 'no file can be mounted here'
    need_view_of_others "${as_nobody[@]}"
    write_import
    echo 'echo $$ >load.pid; while read -r _; do : >began; done; : >committed' >load
    job=$(inline_code docs/limits.md 'A stopped job commits half of its input' '^sudo dump')
    slowly "${as_nobody[@]}" "$VLOCK_BIN" run -t 1h --kill-after 10m "$K" -- sh -c "${job//sudo/sudo sh}"
    await_beginning
    gives 0 stop --yes "$K"
    ends 79 "$MAIN"
    [ ! -e committed ]
    nothing_lives
}

need_copies_of_sockets() {
    grep -q '^Seccomp:.0' /proc/self/status || skip 'vlock copies no socket under a seccomp filter'
    find_python
    "$PYTHON" -c 'import ctypes, os; assert ctypes.CDLL(None).syscall(438, os.pidfd_open(os.getpid()), 1, 0) >= 0' ||
        skip 'no pidfd_getfd(2) here'
}

# The pair is half closed, as under ksh93, and the loader gets its signal only when its script has died.
@test "TERM to vlock commits no half of an import that goes through a socket pair" {
    need_copies_of_sockets
    cat >join.py <<'P'
import socket, subprocess
near, far = socket.socketpair()
far.shutdown(socket.SHUT_WR)
dump, load = subprocess.Popen(["sh", "dump"], stdout=near), subprocess.Popen(["sh", "load.sh"], stdin=far)
near.close(), far.close(), load.wait()
P
    importing "exec $PYTHON join.py"
    kill -TERM "$MAIN"
    ends 143 "$MAIN"
    has_rolled_back
}

@test "a clean-up's first message to a worker that has died fails, if no program has a socket as its stdin" {
    need_copies_of_sockets
    cat >join.py <<'P'
import multiprocessing, os, signal, time
near, far = multiprocessing.Pipe()
if not os.fork():
    near.close(), time.sleep(1000)
far.close(), signal.signal(signal.SIGTERM, signal.SIG_IGN), open("began", "w")
os.wait()
try:
    near.send("row")
except BrokenPipeError:
    open("rolled-back", "w")
P
    SLOWER=60 importing "exec $PYTHON join.py" -t 1h --kill-after 10s
    gives 0 stop --yes "$K"
    ends 79 "$MAIN"
    has_rolled_back
}

# The helper's 200 ms last longer than the grace here.
@test "a writer that outlives its signal learns that its socket pair has no reader" {
    need_copies_of_sockets
    cat >join.py <<'P'
import os, signal, socket, time
near, far = socket.socketpair()
if os.fork():
    near.close(), time.sleep(1000)
far.close(), os.dup2(near.fileno(), 0), signal.signal(signal.SIGTERM, signal.SIG_IGN), open("began", "w")
try:
    while near.send(b"row"):
        time.sleep(0.02)
except OSError:
    open("rolled-back", "w")
P
    SLOWER=60 importing "exec $PYTHON join.py" -t 1h --kill-after 10s
    gives 0 stop --yes "$K"
    ends 79 "$MAIN"
    has_rolled_back
}

@test "a reader that ignores the signal is no leftover while its pipe is kept open" {
    echo 'trap "" TERM; read -r _; : >began; read -r _; : >finished' >pack
    SLOWER=3 importing 'sh dump | sh pack'
    kill -TERM "$MAIN"
    ends 143 "$MAIN"
    [ -e finished ]
    [ ! -s err ]
}

# With a writer on its pipe, the filter would look like a daemon.
@test "after INT, vlock waits for a filter in another session whose input has ended" {
    echo 'cat; : >began; until [ -e ended ]; do sleep 0.01; done; sleep 0.3; : >finished' >pack
    echo 'trap ": >ended; trap - INT; kill -INT $$" INT; while :; do sleep 0.01; done' >tool
    importing 'setsid -w bash -c ": > >(sh pack)" >/dev/null 2>&1; sh tool; :'
    kill -INT "$MAIN"
    ends 130 "$MAIN"
    [ -e finished ]
}

@test "a Python job with threads handles its TERM" {
    find_python
    cat >job.py <<'P'
import concurrent.futures, signal, sys, threading, time
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
pool, barrier = concurrent.futures.ThreadPoolExecutor(8), threading.Barrier(8)
try:
    list(pool.map(barrier.wait, [None] * 8))
    open("began", "w").close()
    time.sleep(1000)
finally:
    open("rolled-back", "w").close()
P
    for _ in 1 2 3 4; do # a thread that takes the signal wakes nobody, but that is a race
        importing "$PYTHON job.py | cat"
        kill -TERM "$MAIN"
        until_true 3 test -e rolled-back
        ends 143 "$MAIN"
    done
}

@test "a program that waits for TERM in sigwaitinfo or epoll_wait gets no EINTR" {
    gcc -o waiter -xc - <<'C'
#include <signal.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
int main(int count, char **words) {
    struct epoll_event event = {.events = EPOLLIN};
    int poller = epoll_create1(0);
    sigset_t term;
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    sigprocmask(SIG_BLOCK, &term, NULL);
    epoll_ctl(poller, EPOLL_CTL_ADD, signalfd(-1, &term, 0), &event);
    fopen("began", "w");
    if ((*words[1] == 'e' ? epoll_wait(poller, &event, 1, -1) : sigwaitinfo(&term, NULL)) > 0)
        fopen("rolled-back", "w");
}
C
    for call in sigwaitinfo epoll_wait; do
        importing "./waiter $call | cat"
        kill -TERM "$MAIN"
        ends 143 "$MAIN"
        has_rolled_back
    done
}

@test "a trap can print its first line into a tee that has died" {
    ldd "$VLOCK_BIN" | grep -q libc || skip 'slow.so cannot stretch the 10 ms of a static program'
    echo 'trap "flock tee.lock true; echo rolling back; : >rolled-back; exit 1" TERM
        while flock -n tee.lock true; do sleep 0.01; done
        sleep 1000 & : >began; wait' >job
    SLOWER=1000 importing 'sh job | flock -F tee.lock tee log'
    kill -TERM "$MAIN"
    ends 143 "$MAIN"
    has_rolled_back
}

# The wrapper's exit orphans its process group. If a member is stopped then, the kernel sends SIGHUP to all.
@test "a job cleans up although its wrapper sends TERM to vlock and exits" {
    find_python
    cat >wrapper.py <<'P'
import os, pathlib, subprocess, sys, time
os.setpgid(0, 0)
run = subprocess.Popen(sys.argv[1:], close_fds=False)
while not os.path.exists("cancel"):
    time.sleep(0.01)
stat = pathlib.Path("/proc", pathlib.Path("job.pid").read_text().strip(), "stat")
run.terminate()
while not os.path.exists("cleaning") and " T " not in stat.read_text():
    time.sleep(0.001)
P
    echo 'trap ": >cleaning; until [ -e go ]; do sleep 0.01; done; : >rolled-back; exit 1" TERM
        sleep 1000 & echo $$ >job.pid; wait' >job
    slowly "$PYTHON" wrapper.py "$VLOCK_BIN" run "$K" -- sh -c 'sh job | cat'
    until_true 30 test -s job.pid
    pause 0.02
    : >cancel
    ends 0 "$MAIN"
    : >go
    until_true 30 nothing_lives
    [ -e rolled-back ]
}

# As under `sudo runuser`, root's shell stands between vlock and the deploy. The deploy is therefore not frozen, and dies first.
@test "a kill leaves no server of a rollback frozen, although the death of its parent makes it a daemon" {
    [ "$(id -u)" -eq 0 ] || skip 'only root can start what another user cannot signal'
    nobody=(setpriv --reuid 65534 --clear-groups)
    install -m 4755 "$(command -v setpriv)" rooted
    chmod 777 .
    "${nobody[@]}" ./rooted --reuid 0 true || skip 'no setuid programs here'
    need_view_of_others "${nobody[@]}"
    echo 'echo $$ >server.pid; exec sleep 1000' >server
    echo 'trap "setsid sh server </dev/null >/dev/null 2>&1 & sleep 1000" TERM; sleep 1000 & wait' >deploy
    for limit in 1s 5s 15s; do # until the server has started in time
        slowly "${nobody[@]}" "$VLOCK_BIN" run --max-runtime "$limit" --kill-after "$limit" "$K" -- \
            sh -c './rooted --reuid 0 sh -c "setpriv --reuid 65534 sh deploy; :"; :'
        ends 124 "$MAIN"
        [ ! -s server.pid ] || break
    done
    [ -s server.pid ]
    not state_is "$(<server.pid)" T
}
