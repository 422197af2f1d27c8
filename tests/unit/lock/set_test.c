/* set_test.c - the order in which a set of locks is acquired, and which of their leases expires
 * first. */
#include "check.h"
#include "lock/set.h"

enum { LOCKS = 3 };

/* Each order in which a user can name three locks. */
static const unsigned orders[][LOCKS] = {{0, 1, 2}, {0, 2, 1}, {1, 0, 2},
                                         {1, 2, 0}, {2, 0, 1}, {2, 1, 0}};

int main(void) {
    struct store_lock store_locks[LOCKS] = {{.key = "a"}, {.key = "b"}, {.key = "c"}};
    bool follows_key_order = true, finds_first_expiry = true, ignores_free_locks = true;

    for (unsigned n = 0; n < sizeof orders / sizeof *orders; n++) {
        struct set_member members[LOCKS] = {0}, *sorted[LOCKS];
        const struct lock_set set = {.members = members, .count = LOCKS};

        for (unsigned i = 0; i < LOCKS; i++) {
            sorted[i] = &members[orders[n][i]];
            sorted[i]->lock.at = &store_locks[i];
            sorted[i]->lock.fsm.lease.ends_ms = 1000 + i;
        }
        for (unsigned i = 0; i < LOCKS; i++) {
            follows_key_order =
                follows_key_order && set_next_lock_to_acquire(&set) == &sorted[i]->lock;
            sorted[i]->state = MEMBER_HELD;
        }
        finds_first_expiry =
            finds_first_expiry && set_first_lock_to_expire(&set) == &sorted[0]->lock;
        sorted[0]->state = MEMBER_FREE;
        ignores_free_locks =
            ignores_free_locks && set_first_lock_to_expire(&set) == &sorted[1]->lock;
    }
    check(follows_key_order,
          "locks are acquired in the order of their keys, however they are named");
    check(finds_first_expiry, "the lease that ends first counts for the whole set");
    check(ignores_free_locks, "the lease of a lock that is not held does not count");
    return check_done();
}
