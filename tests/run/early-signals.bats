#!/usr/bin/env bats
# Signals in the short intervals before a run's command starts. Preloaded libraries make sure that they arrive there.
# bats file_tags=asan

load ../lib/helpers

setup_file() { start_store local; }

# run_with_library ARG...: compiles the C source on stdin, and starts `vlock run ARG...` with it, in a new session.
run_with_library() {
    gcc -shared -fPIC -o library.so -xc -
    background setsid env LD_PRELOAD="$PWD/library.so" ASAN_OPTIONS="${ASAN_OPTIONS-}:verify_asan_link_order=0" \
        "$VLOCK_BIN" run "$@"
}

@test "a signal to the process group just before the fork still reaches the command" {
    run_with_library -t 1h "$K" -- sleep 1000 <<'C'
#include <signal.h>
#include <unistd.h>
pid_t vfork(void) {
    kill(0, SIGTERM);
    return fork();
}
C
    ends 143 $!
    is_free "$K"
}

# vlock does not relay a signal from the terminal, because a running command gets that by itself.
@test "Ctrl-C just before the fork still reaches the command" {
    run_with_library -t 1h "$K" -- sleep 1000 <<'C'
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>
static int keyboard;
__attribute__((constructor)) static void open_controlling_terminal(void) {
    unsetenv("LD_PRELOAD");
    keyboard = posix_openpt(O_RDWR);
    unlockpt(keyboard);
    open(ptsname(keyboard), O_RDWR);
}
pid_t vfork(void) {
    sigset_t pending;
    write(keyboard, "\3", 1);
    while (sigpending(&pending) == 0 && !sigismember(&pending, SIGINT))
        usleep(1000);
    return fork();
}
C
    ends 130 $!
    is_free "$K"
}

# All clocks stand still, one second before a midnight.
@test "a signal ends the wait for a period to begin, and the command does not run" {
    TZ=UTC run_with_library -v --once day "$K" -- touch ran <<'C'
#include <time.h>
int clock_gettime(clockid_t clock, struct timespec *now) {
    *now = (struct timespec){.tv_sec = 20000 * 86400 - 1};
    return 0;
}
C
    until_true 30 has err 'for the period to begin'
    kill -TERM $!
    ends 143 $!
    [ ! -e ran ]
    is_free "$K"
}

# The wall clock stands still, so that in a directory all slots begin and end in one millisecond.
@test "a run with --take that gets a signal just before the fork has one history row" {
    start_server valkey
    for url in "$VLOCK_URL" "valkey://127.0.0.1:$PORT"; do
        run_with_library -u "$url" -t 1h --slots 3 --take 3 "$K" -- sleep 1000 <<'C'
#include <signal.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now) {
    static struct timespec first;
    if (clock != CLOCK_REALTIME)
        return syscall(SYS_clock_gettime, clock, now);
    if (!first.tv_sec)
        syscall(SYS_clock_gettime, clock, &first);
    *now = (struct timespec){.tv_sec = first.tv_sec + 1};
    return 0;
}
pid_t vfork(void) {
    kill(0, SIGTERM);
    return fork();
}
C
        ends 143 $!
        gives 0 -u "$url" history --json "$K"
        jq -e '[.events[].status] == [143]' <<<"$output"
    done
}
