/* internal.h - what the copier (process.c) shares with the two processes of its run (copier.c).
 *
 * They have one mapping and one socket pair, the link. A request on the link is one byte, and its
 * answer is the same byte. For COPIER_END, each side shuts the link down instead, so the death of
 * the run's processes counts as that request. */
#ifndef VLOCK_PROC_COPIER_INTERNAL_H
#define VLOCK_PROC_COPIER_INTERNAL_H

#include "proc/copier/copier.h"
#include "proc/tail.h"

struct copier_shared {
    _Atomic int64_t stalled_since_ms; /* see copier_stalled_since_ms(); 0 while nobody waits */
    _Atomic bool is_behind;           /* see copier_is_behind() */
    _Atomic bool has_exited;
    char tail[TAIL_BYTES + 1];
};

/* The copier's main function, which passes the input `from` on to stderr. The caller has blocked
 * all signals. */
_Noreturn void copier_process_main(int from, int link, struct copier_shared *shared);

#endif
