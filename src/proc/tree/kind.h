/* kind.h - tells the work of a job from what the job has started in order to outlive it.
 *
 * facts.c reads the facts of a process, kind_of() turns them into a kind, and
 * supervise/treatment.h says what each kind gets. kind_of() makes no system call.
 *
 * Some processes cannot be told apart, such as a leader's worker and a deployed server with the
 * same streams. A further fact that helps one of them usually harms the other. */
#ifndef VLOCK_PROC_TREE_KIND_H
#define VLOCK_PROC_TREE_KIND_H

#include <stdbool.h>

/* "Background processes" in docs/limits.md has the same names.
 * A set of kinds has bit N for kind N. */
enum kind {
    KIND_WORKER,     /* `work &`: it has the run's input or output */
    KIND_REDIRECTED, /* `work >log 2>&1 &` */
    KIND_FILTER,     /* `dump > >(xz >f)`: it reads a pipe that has no writer any more */
    KIND_LOGGER,     /* `server | logger &`: it reads a pipe that still has a writer */
    KIND_NOHUP,      /* `nohup work &` */
    KIND_SERVER,     /* `server >log 2>&1 &`: it is no worker, and listens on a socket */
    KIND_DETACHED,   /* `su -c 'work &'`: it is in another session, but no daemon */
    KIND_DAEMON,     /* `setsid server &` */
    KINDS
};

enum { ALL_KINDS = (1 << KINDS) - 1, ALL_BUT_DAEMONS = ALL_KINDS & ~(1 << KIND_DAEMON) };

enum process_session {
    SESSION_OF_JOB, /* the one in which the command was started */
    /* Another one, for whose leader the job was waiting when a signal came, as under su(1). */
    SESSION_AWAITED,
    SESSION_MAYBE_AWAITED, /* the signal may have ended the leader's parent before we could look */
    SESSION_OTHER
};

enum process_input {
    INPUT_OTHER,
    INPUT_OURS, /* inherited from the run; all other values mean that it is not */
    INPUT_NULL,
    INPUT_PIPE,
    INPUT_UNKNOWN /* or closed */
};

/* Whether a process has inherited a standard stream from the run. */
enum sharing {
    SHARING_NO,
    SHARING_YES,
    SHARING_UNKNOWN,
    /* Unknown even to root, as in a container for a process that su(1) has started. */
    SHARING_HIDDEN
};

struct process_facts {
    enum process_session session;
    enum process_input input;
    enum sharing output; /* stdout or stderr */
    bool has_leader;     /* the leader of its session lives */
    bool has_writer;     /* INPUT_PIPE: the pipe is still open for writing */
    bool ignores_hup;    /* it ignores HUP and the run does not, as under nohup(1) */
    bool listens;        /* on a socket; or a descendant does, as under npm */
    bool is_guard;       /* of a nested run */
    bool may_be_nohup;   /* it belongs to a rollback, and the run itself ignores HUP */
    /* We may not signal it, and it had lost its parent before the job's first signal. */
    bool is_left_by_sudo;
};

enum kind kind_of(const struct process_facts *facts);

#endif
