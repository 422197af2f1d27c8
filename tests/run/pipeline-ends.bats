#!/usr/bin/env bats
# However vlock ends `dump | load`, the loader gets its signal before it sees the end of its input, and nothing stays stopped.
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/trees

# slow.so turns the race into a certainty. It makes vlock wait after each signal that can end a process. So that a busy
# machine cannot use up the time for the freeze, the clock stands still from the first SIGSTOP until the event loop sleeps.
setup_file() {
    start_store valkey
    gcc -shared -fPIC -o "$BATS_FILE_TMPDIR/slow.so" -xc - -ldl <<'C'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <time.h>
#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
static struct timespec frozen_at;
int clock_gettime(clockid_t id, struct timespec *now) {
    int result = NEXT(clock_gettime)(id, now);
    if (id == CLOCK_BOOTTIME && now->tv_sec < frozen_at.tv_sec + 10 && frozen_at.tv_sec)
        *now = frozen_at;
    return result;
}
int poll(void *fds, unsigned long count, int timeout_ms) {
    frozen_at.tv_sec *= !count || !timeout_ms;
    return NEXT(poll)(fds, count, timeout_ms);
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
    if (signo == SIGSTOP && !frozen_at.tv_sec)
        clock_gettime(CLOCK_BOOTTIME, &frozen_at);
    if (signo == SIGTERM || signo == SIGINT || signo == SIGKILL)
        nanosleep(&(struct timespec){.tv_nsec = 100000000}, NULL);
    return result;
}
C
}

# slowly CMD...: starts CMD, a vlock, with slow.so.
slowly() {
    cp "$BATS_FILE_TMPDIR/slow.so" .
    supervised env LD_PRELOAD=./slow.so ASAN_OPTIONS="${ASAN_OPTIONS-}:verify_asan_link_order=0" "$@"
}

# start_import TEXT [OPTION...]: starts `sh -c TEXT` under the lock. The loader commits when its input ends.
start_import() {
    without began committed rolled-back
    echo 'echo row; exec sleep 1000' >dump
    echo 'trap ": >rolled-back; exit 1" TERM INT; while read -r _; do : >began; done; : >committed' >load
    echo 'sh dump; :' >dump.sh
    echo 'sh load; :' >load.sh
    slowly "$VLOCK_BIN" run "${@:2}" "$K" -- sh -c "$1"
}

# importing TEXT [OPTION...]: the same, and waits until the loader has half its input.
importing() {
    start_import "$@"
    until_true 30 test -e began
    await_monitoring "$MAIN"
    pause 0.02 # a process that starts in the clock tick of a signal counts as a trap's
}

# A process that stayed stopped would run no trap, and would be killed with a warning.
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
