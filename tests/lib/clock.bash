# clock.bash - programs and servers with another wall clock.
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
