/* repair.h - compares the members of a quorum lock by lock, and copies what one of them lacks.
 *
 *     struct repair repair = {.address = ..., .writes = true, ...};
 *     outcome = repair_run(&repair, &why);
 *
 * store/quorum/copy.h decides about each lock, and says why that is safe. Here each member first
 * lists its locks. Then all locks are checked, a few dozen at a time. A lock with a write that may
 * be in flight is checked again a moment later. After a pass that has written anything, or in which
 * a member has restarted, all locks are checked again. So the last pass writes nothing, and the
 * result is what the members themselves have reported.
 *
 * A member that fails once is excluded from then on. So a hung member costs only one timeout. */
#ifndef VLOCK_STORE_QUORUM_REPAIR_H
#define VLOCK_STORE_QUORUM_REPAIR_H

#include "base/loop.h"
#include "conf/connect.h"
#include "store/quorum/copy.h"

/* A count of locks, and the name of one of them as an example. */
struct tally {
    unsigned count;
    char name[KEY_MAX_BYTES + 1];
};

struct repaired_member {
    struct error failure; /* why the member was excluded; or empty */
    unsigned copied, lacking;
    struct tally blocked[OBSTACLES]; /* the `lacking` locks, split by enum obstacle */
    struct tally unreadable;
};

struct repair {
    /* set by the caller, who zeroes all other fields */
    const struct address *address; /* a quorum */
    const struct connect_options *connect;
    struct loop *loop;
    const char *prefix;
    bool writes;       /* false: only count */
    unsigned left_out; /* mask of the members to exclude; members that fail are added */
    /* Called a few times a second. Returns false to stop. */
    bool (*progress)(void *arg, const struct repair *repair);
    void *arg;

    /* the progress */
    unsigned pass; /* 0 while the members list their locks */
    /* how many locks this pass has checked so far, and how many it has to check */
    unsigned done, total;

    /* the result */
    unsigned locks, copied;
    unsigned outside;     /* locks without the prefix: the highest count on any member */
    unsigned unreadable;  /* locks that are unreadable on some member */
    struct tally foreign; /* locks whose last grant was not made through the register */
    struct repaired_member members[ADDRESS_MEMBERS];
};

/* Runs the repair and fills in the result, even if it ends early. Returns DONE even if members have
 * failed or still lack locks. STOPPED: the loop or `progress` asked to stop. FAILED/78: two members
 * are the same server. FAILED/71: out of memory. */
enum outcome repair_run(struct repair *repair, struct error *why);

/* Returns true if a majority was read. Otherwise a lock may exist only on the excluded members. */
static inline bool repair_has_majority(const struct repair *repair) {
    return (unsigned)__builtin_popcount(repair->left_out) <= repair->address->member_count / 2;
}

enum { UNCOVERED_BYTES = 2 * KEY_MAX_BYTES + 256 };

/* Writes, for people, which locks the result does not cover. */
void repair_describe_unchecked(const struct repair *repair, char text[UNCOVERED_BYTES]);

#endif
