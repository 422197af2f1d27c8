/* many_crowd_test.c - some processes with several locks each contend for a few keys: no lock has
 * two holders, also when they are of one process, and each is served. */
#include "store/local/members.h"

#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/prctl.h>

enum { PROCESSES = 4, KEYS = 3, MEMBERS = 12 };

static char directory[256];

/* What all processes see of a key. */
struct witness {
    _Atomic int holder; /* the number of an acquire; 0: none */
    _Atomic int count;
};

static struct witness *witnesses;

/* How often each member acquires its lock. */
static int times(void) {
    return (int)rounds(20, 200);
}

struct actor {
    struct member member;
    struct witness *witness;
    int number, left;
    bool holds;
};

/* Numbers of one process differ from those of the others. */
static void acquire(struct actor *actor) {
    actor->number += PROCESSES * MEMBERS;
    be_number(&actor->member, actor->number);
    ask_for(&actor->member, REQ_ACQUIRE);
}

/* Goes on as its last answer says. False: something is wrong. */
static bool act(struct actor *actor) {
    struct member *member = &actor->member;

    if (member->outcome == HELD && random() % 50 == 0)
        ask_for(member, REQ_WITHDRAW);
    if (member->outcome == HELD || member->outcome == UNSURE)
        return true;
    if (member->outcome != DONE)
        return false;
    if (member->request.kind != REQ_ACQUIRE) {
        member->outcome = UNSURE;
        actor->left -= member->request.kind == REQ_RELEASE;
        if (actor->left > 0)
            acquire(actor);
        return true;
    }
    if (!actor->holds) { /* until its next turn */
        actor->holds = true;
        return atomic_exchange(&actor->witness->holder, actor->number) == 0;
    }
    actor->holds = false;

    atomic_fetch_add(&actor->witness->count, 1);
    if (atomic_exchange(&actor->witness->holder, 0) != actor->number)
        return false;
    ask_for(member, REQ_RELEASE);
    return true;
}

static int contend(int process) {
    struct actor actors[MEMBERS];
    struct local local;
    int64_t until_ms = clock_now_ms() + 20 * LONG_MS;
    int left = 1;

    srandom((unsigned)process);
    if (local_open(&local, directory) != DONE)
        return 1;
    for (int i = 0; i < MEMBERS; i++) {
        char key[24];

        snprintf(key, sizeof key, "key %d", i % KEYS);
        actors[i] = (struct actor){.witness = &witnesses[i % KEYS],
                                   .number = 1 + process * MEMBERS + i,
                                   .left = times()};
        member_init(&actors[i].member, &local, key, 0, true);
        acquire(&actors[i]);
    }
    while (left > 0 && clock_now_ms() < until_ms) {
        bool holding = false;

        while (take_event(&local))
            ;
        left = 0;
        for (int i = 0; i < MEMBERS; i++) {
            if (!act(&actors[i]))
                return 2;
            left += actors[i].left;
            holding = holding || actors[i].holds;
        }
        if (left > 0)
            lock_poll_sleep(local.store, &local.loop, holding ? 0 : until_ms);
    }
    local_close(&local);
    return left == 0 ? 0 : 3;
}

int main(void) {
    pid_t children[PROCESSES];
    int wrong = 0, most = times() * PROCESSES * MEMBERS / KEYS;

    signal(SIGPIPE, SIG_IGN);
    local_make(directory);
    witnesses = mmap(NULL, KEYS * sizeof *witnesses, PROT_READ | PROT_WRITE,
                     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (witnesses == MAP_FAILED)
        return 2;
    for (int i = 0; i < PROCESSES; i++) {
        children[i] = fork();
        if (children[i] == 0) {
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            _exit(contend(i));
        }
    }
    for (int i = 0; i < PROCESSES; i++) {
        int status = local_reap(children[i]);

        if (status != 0)
            printf("# process %d: %d\n", i, status);
        wrong += status != 0;
    }
    check(wrong == 0, "of %d locks in %d processes, one at a time holds a key", PROCESSES * MEMBERS,
          PROCESSES);
    for (int i = 0; i < KEYS; i++)
        wrong += witnesses[i].count != most;
    check(wrong == 0 && count_bells(directory) == 0, "each is served as often as it asked");
    local_remove(directory);
    return check_done();
}
