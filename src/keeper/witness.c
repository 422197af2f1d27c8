/* witness.c - starts and stops the witness: a helper process that withdraws acquire's requests if
 * acquire is killed. */
#include "keeper/witness.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "supervise/cleanup.h"

#define WITNESS_NAME "lock-witness"

enum { IDS_BYTES = SET_MEMBERS_MAX * (REQUEST_ID_BYTES + 1) };

/* Waits until acquire's end of the socket closes, and then withdraws acquire's requests. stdout and
 * stderr stay open, so that a caller who reads them to EOF continues only once the lock is free. */
_Noreturn static void witness_main(int socket, const struct lock_set *locks,
                                   const struct keeper *keeper, const struct messages *messages) {
    struct pollfd end = {.fd = socket, .events = POLLIN};
    struct loop *loop = keeper->loop;
    struct error why;

    setsid(); /* survive a kill of acquire's process group */
    title_set(keeper->title, WITNESS_NAME, WITNESS_NAME);
    close(keeper->acquire_fd); /* so that acquire and the keeper see each other's exit */
    close(keeper->keeper_fd);
    loop_after_fork(loop);
    loop_stop_on_process_exit(loop, -1);
    loop_catch_signals(loop, NULL, NULL, &why);
    while (loop_wait(loop, &end, 1, CLOCK_NEVER) != WAKE_READY)
        continue;
    for (unsigned i = 0; i < locks->count; i++) {
        const struct lock *lock = &locks->members[i].lock;

        if (cleanup_withdraw_acquire(lock, lock->id_copy, loop,
                                     connect_deadline_ms(keeper->connect), &why) != DONE)
            cleanup_warn_not_withdrawn(messages, lock, &why);
    }
    _exit(EXIT_DONE);
}

void witness_fork_cleanup_helper(struct witness *witness, struct lock_set *locks,
                                 const struct keeper *keeper, const struct messages *messages) {
    char *id = mmap(NULL, IDS_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    int ends[2];
    pid_t pid;

    if (id == MAP_FAILED || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return;
    for (size_t i = 0; i < locks->count; i++)
        locks->members[i].lock.id_copy = id + i * (REQUEST_ID_BYTES + 1);
    pid = fork();
    if (pid == 0) {
        close(ends[0]);
        witness_main(ends[1], locks, keeper, messages);
    }
    close(ends[1]);
    if (pid < 0)
        close(ends[0]);
    else
        *witness = (struct witness){.pid = pid, .socket = ends[0], .id = id};
}

/* Clears the shared request ids before killing the helper process. If the kill fails, the helper
 * wakes when the socket closes, and then finds no request to withdraw. */
void witness_kill_cleanup_helper(struct witness *witness) {
    if (!witness->pid)
        return;
    memset(witness->id, 0, IDS_BYTES);
    if (kill(witness->pid, SIGKILL) == 0)
        while (waitpid(witness->pid, NULL, 0) < 0 && errno == EINTR)
            continue;
    close(witness->socket);
    witness->pid = 0;
}
