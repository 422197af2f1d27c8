/* freeze.c - keeps processes stopped while a signal goes to one after another.
 *
 * Otherwise the writer of `dump | load` could die first, and the reader would see the end of its
 * input and commit it. A frozen process handles the signal as soon as it is continued. */
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "base/clock.h"
#include "proc/tree/internal.h"

enum { CHECK_MS = 1 }; /* time between two looks at the processes */

int64_t tree_freeze_ends_ms(int64_t deadline_ms) {
    int64_t now_ms = clock_now_ms();

    return now_ms + clock_earlier(TREE_FREEZE_MS, (deadline_ms - now_ms) / 4);
}

static bool send_if_alive(struct tree *tree, struct tree_member *member, int signo) {
    struct proc_stat info;
    int dir;
    bool reached = tree_walk_open_if_alive(tree, member, &dir, &info) &&
                   tree_walk_send_signal(member, dir, signo);

    if (dir >= 0)
        close(dir);
    return reached;
}

/* Lets the processes run for a moment, and updates the list. Returns false if the time is over. */
static bool wait_and_walk(struct tree *tree, int64_t ends_ms) {
    if (clock_now_ms() >= ends_ms)
        return false;
    poll(NULL, 0, CHECK_MS);
    tree_walk(tree, 0);
    return true;
}

/* A process that ignores the signal is meant to finish its work. SIGSTOP could make its system call
 * fail with EINTR. */
static bool is_asked_to_end(const struct tree_member *member, uint32_t signals) {
    return (signals | member->ending) & ~member->ignored;
}

bool tree_needs_freeze(const struct tree *tree, uint32_t signals) {
    unsigned count = 0;

    for (unsigned i = 0; i < tree->count; i++)
        count +=
            tree_member_is_living(&tree->members[i]) && is_asked_to_end(&tree->members[i], signals);
    return count > 1;
}

/* A parent must not see its child stop: su would stop itself, and a shell with job control would
 * start its next command. Returns true if the process has yet to stop. */
static bool freeze_member(struct tree *tree, struct tree_member *member, uint32_t signals) {
    const struct tree_member *parent = tree_list_find_parent(tree, member);

    if (member->state != TREE_MEMBER || member->stopped || member->freeze == TREE_THAWED ||
        !is_asked_to_end(member, signals) || (parent && !parent->stopped))
        return false;
    member->freeze = TREE_FROZEN;
    return send_if_alive(tree, member, SIGSTOP);
}

void tree_freeze(struct tree *tree, uint32_t signals, int64_t ends_ms) {
    bool is_freezing;

    do {
        is_freezing = false;
        for (unsigned i = 0; i < tree->count; i++)
            is_freezing |= freeze_member(tree, &tree->members[i], signals);
    } while (is_freezing && wait_and_walk(tree, ends_ms));
}

static void thaw_member(struct tree *tree, struct tree_member *member) {
    if (member->freeze != TREE_FROZEN)
        return;
    member->freeze = TREE_THAWED;
    send_if_alive(tree, member, SIGCONT);
}

/* The end of a pipeline goes first, because an earlier parent may be the writer. One that catches
 * the signal holds up the earlier ones only once: it may kill its child at once, as timeout(1)
 * does, or live on. */
bool tree_thaw_parents(struct tree *tree, int64_t ends_ms) {
    bool has_parent = false;

    for (unsigned i = tree->count; i-- > 0;) {
        const struct tree_member *member = &tree->members[i];
        struct tree_member *parent = tree_list_find_parent(tree, member);

        if (!tree_member_is_living(member) || !parent || !parent->has_own_input ||
            !is_asked_to_end(parent, 0))
            continue;
        has_parent = true;
        if (parent->freeze == TREE_FROZEN || !(parent->ending & parent->caught)) {
            thaw_member(tree, parent);
            break;
        }
    }
    return has_parent && wait_and_walk(tree, ends_ms);
}

/* Children come first, so that no parent finds its child stopped. Also, the kernel sends SIGHUP to
 * a stopped process group whose parent dies. */
void tree_thaw(struct tree *tree) {
    for (unsigned i = tree->count; i-- > 0;)
        thaw_member(tree, &tree->members[i]);
}
