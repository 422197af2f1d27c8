# clock.bash - programs and servers with another wall clock or boot clock.
# shellcheck shell=bash

# shifted SECONDS CMD...: runs CMD and its children with the wall clock SECONDS ahead.
shifted() {
    local library=$BATS_FILE_TMPDIR/shift.so
    [ -e "$library" ] || gcc -shared -fPIC -o "$library" -xc - <<'C'
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>
static long shift;
__attribute__((constructor)) static void begin(void) { shift = atol(getenv("SHIFT")); }
int clock_gettime(clockid_t id, struct timespec *now) {
    int result = (int)syscall(SYS_clock_gettime, id, now);
    now->tv_sec += id == CLOCK_REALTIME ? shift : 0;
    return result;
}
int gettimeofday(struct timeval *now, void *zone) {
    int result = (int)syscall(SYS_gettimeofday, now, zone);
    now->tv_sec += shift;
    return result;
}
C
    SHIFT=$1 LD_PRELOAD=$library ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 "${@:2}"
}

# build_suspendable_clock: compiles the library of with_suspendable_clock. Call it in setup_file.
build_suspendable_clock() {
    gcc -shared -fPIC -o "$BATS_FILE_TMPDIR/suspend.so" -xc - -ldl <<'C'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <time.h>
#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
static int timer_clock;
static time_t slept(int clock) {
    struct stat file;
    return clock == CLOCK_BOOTTIME && stat(getenv("SLEPT"), &file) == 0 ? file.st_size * 60 : 0;
}
int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = REAL(clock_gettime)(clock, now);
    now->tv_sec += slept(clock);
    return result;
}
int timerfd_create(int clock, int flags) { return REAL(timerfd_create)(timer_clock = clock, flags); }
int timerfd_settime(int fd, int flags, const struct itimerspec *to, struct itimerspec *old) {
    struct itimerspec at = *to;
    if (flags & TFD_TIMER_ABSTIME)
        at.it_value.tv_sec -= slept(timer_clock);
    if (at.it_value.tv_sec < 0)
        at.it_value = (struct timespec){.tv_nsec = 1};
    return REAL(timerfd_settime)(fd, flags, &at, old);
}
C
}

# with_suspendable_clock CMD...: runs CMD with the preloaded clock that suspend_for advances.
with_suspendable_clock() {
    SLEPT=$PWD/slept LD_PRELOAD=$BATS_FILE_TMPDIR/suspend.so \
        ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 "$@"
}

# suspend_for MINUTES: simulates a suspend by appending one byte per minute to ./slept. Unlike a real suspend, it
# does not fire pending timers.
suspend_for() { printf "%$1s" '' >>slept; }
