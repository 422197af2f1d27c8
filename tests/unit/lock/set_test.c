/* set_test.c - which lock of a set is asked for next, and whose lease bounds the command. */
#include "check.h"
#include "lock/set.h"

enum { LOCKS = 3 };

/* Each order in which a user can name three locks. */
static const unsigned orders[][LOCKS] = {{0, 1, 2}, {0, 2, 1}, {1, 0, 2},
                                         {1, 2, 0}, {2, 0, 1}, {2, 1, 0}};

int main(void) {
    struct store_lock places[LOCKS] = {{.key = "a"}, {.key = "b"}, {.key = "c"}};
    bool by_key = true, earliest = true, only_held = true;

    for (unsigned n = 0; n < sizeof orders / sizeof *orders; n++) {
        struct set_member members[LOCKS] = {0}, *of[LOCKS];
        const struct lock_set set = {.members = members, .count = LOCKS};

        for (unsigned i = 0; i < LOCKS; i++) {
            of[i] = &members[orders[n][i]];
            of[i]->lock.at = &places[i];
            of[i]->lock.fsm.lease.ends_ms = 1000 + i;
        }
        for (unsigned i = 0; i < LOCKS; i++) {
            by_key = by_key && set_next_lock_to_acquire(&set) == &of[i]->lock;
            of[i]->state = MEMBER_HELD;
        }
        earliest = earliest && set_first_lock_to_expire(&set) == &of[0]->lock;
        of[0]->state = MEMBER_FREE;
        only_held = only_held && set_first_lock_to_expire(&set) == &of[1]->lock;
    }
    check(by_key, "locks are acquired in the order of their keys, however they are named");
    check(earliest, "the lease that ends first counts for the whole set");
    check(only_held, "the lease of a lock that is not held does not count");
    return check_done();
}
