/* kernel.c - tries the system calls whose results vlock does not check later. */
#include "proc/kernel.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { NO_FD = -1, MAX_ERRNO = 4095 };

/* Returns true if a probe call has failed with another errno than `expected`, which Linux gives for
 * its arguments. */
static bool is_syscall_refused(long result, int expected) {
    return result < 0 && errno != expected;
}

/* Returns true, and sets errno, if `id` is really an error code. For calls that "always succeed",
 * such as getpid(), the C library returns the kernel's -errno unchanged. */
static bool is_negative_errno(int id) {
    if (id >= 0 || id < -MAX_ERRNO)
        return false;
    errno = -id;
    return true;
}

/* find_refused_lock_syscall() and find_refused_run_syscall() return the name of a system call that
 * is refused, with errno set; or NULL if all work. */

static const char *find_refused_lock_syscall(void) {
    struct timespec now;
    char byte;

    if (clock_gettime(CLOCK_BOOTTIME, &now) != 0 || clock_gettime(CLOCK_REALTIME, &now) != 0)
        return "clock_gettime";
    if (is_syscall_refused(poll(NULL, 0, 0), EINTR))
        return "poll";
    if (is_syscall_refused(read(NO_FD, &byte, 1), EBADF))
        return "read";
    if (is_negative_errno((int)geteuid())) /* the uid selects the directory of local locks */
        return "geteuid";
    return NULL;
}

static const char *find_refused_run_syscall(void) {
    pid_t self = getpid();
    struct sigaction action;
    struct stat file;
    siginfo_t info;
    char room[64]; /* a real buffer: QEMU checks it before the descriptor */

    if (is_negative_errno(self))
        return "getpid";
    if (is_negative_errno(getppid()))
        return "getppid";
    if (sigaction(SIGCHLD, NULL, &action) != 0)
        return "rt_sigaction";
    if (kill(self, 0) != 0)
        return "kill";
    if (is_syscall_refused(waitpid(self, NULL, WNOHANG), ECHILD))
        return "wait4";
    if (is_syscall_refused(waitid(P_PID, (id_t)self, &info, WEXITED | WNOHANG), ECHILD))
        return "waitid";
    /* The calls with which tree.h reads /proc. */
    if (is_syscall_refused(close(NO_FD), EBADF))
        return "close";
    if (is_syscall_refused(fstatat(NO_FD, ".", &file, 0), EBADF))
        return "fstatat";
    if (is_syscall_refused(pread(NO_FD, room, sizeof room, 0), EBADF))
        return "pread";
    if (is_syscall_refused(syscall(SYS_getdents64, NO_FD, room, sizeof room), EBADF))
        return "getdents64";
    return NULL;
}

enum outcome kernel_check(enum kernel_need need, struct error *why) {
    const char *call = find_refused_lock_syscall();

    if (!call && need == KERNEL_FOR_RUN)
        call = find_refused_run_syscall();
    return call ? kernel_refusal_error(call, why) : DONE;
}

enum outcome kernel_refusal_error(const char *call, struct error *why) {
    return error_set(why, FAILED, EXIT_SYSTEM,
                     "the kernel refuses %s: %s: use a sandbox or container that allows this call",
                     call, strerror(errno));
}

/* An older gVisor does not put its name into uname, but always reports the same build date. */
bool kernel_is_gvisor(void) {
    struct utsname name;

    return uname(&name) == 0 &&
           (strstr(name.release, "gvisor") || strstr(name.version, "Sun Jan 10 15:06:54 PST 2016"));
}
