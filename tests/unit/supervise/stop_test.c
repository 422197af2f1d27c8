/* stop_test.c - the deadlines of a stop, for each state of the lease and each stage. */
#include "machine.h"

/* Times are ms since the start. A lease of 60 s ends at 59398, so its command must be killed at
 * 59148, and the main process does that in the guard's place at 59273. */
enum { NEVER = -1, KILL_AT = 59148, OVERDUE_AT = 59273, EXPIRED = 70000 };

struct state {
    const char *run; /* with "gone", the store has said that the lock is not ours */
    enum lease_state lease;
    enum stage stage;
    int now_ms, kill_at_ms; /* in STAGE_KILLING, the second is when the 5 s for that are over */
};

struct row {
    const char *sentence;
    struct state state;
    int wanted_ms;
};

/* clang-format off */
static const struct row watchdog[] = {
    {"the watchdog guards a lease", {"owner", LEASE_KEPT, STAGE_RUNNING, 0, 0}, OVERDUE_AT},
    {"also one that has just expired", {"owner",
     LEASE_KEPT, STAGE_RUNNING, EXPIRED, 0}, OVERDUE_AT},
    {"but not the lease of an outer run", {"bound", LEASE_NONE, STAGE_RUNNING, 0, 0}, NEVER},
    {"nor one that is left to it", {"late", LEASE_DEFERRED, STAGE_RUNNING, 0, 0}, NEVER},
    {"nor with --on-lost warn", {"warn", LEASE_KEPT, STAGE_RUNNING, 0, 0}, NEVER},
    {"a lease that is running out keeps its deadline",
     {"owner", LEASE_LOST, STAGE_RUNNING, 55000, 0}, OVERDUE_AT},
    {"after its end, the guard has a second to begin the stop",
     {"owner", LEASE_LOST, STAGE_RUNNING, EXPIRED, 0}, EXPIRED + 1000},
    {"also if the lock was taken", {"gone", LEASE_LOST, STAGE_RUNNING, 0, 0}, 1000},
    {"with the lock held, a late KILL does no harm",
     {"owner", LEASE_KEPT, STAGE_STOPPING, 0, 5000}, OVERDUE_AT},
    {"without it, KILL may be 100 ms late", {"gone", LEASE_LOST, STAGE_STOPPING, 0, 5000}, 5100},
    {"from now, if its time is over", {"gone", LEASE_LOST, STAGE_STOPPING, 6000, 5000}, 6100},
    {"but never beyond the lease", {"owner", LEASE_LOST, STAGE_STOPPING, 55000, 65000}, OVERDUE_AT},
    {"killing may take 10 s", {"owner", LEASE_KEPT, STAGE_KILLING, 0, 5000}, 10000},
    {"or the rest of the lease", {"owner", LEASE_KEPT, STAGE_KILLING, 55000, 60000}, OVERDUE_AT},
    {"but at least 100 ms", {"owner", LEASE_LOST, STAGE_KILLING, 59250, 64000}, 59350},
    {"an expired lease does not shorten it",
     {"owner", LEASE_KEPT, STAGE_KILLING, EXPIRED, 75000}, EXPIRED + 10000},
    {"nor does any lease with --on-lost warn",
     {"warn", LEASE_KEPT, STAGE_KILLING, 55000, 60000}, 65000},
    {"a lock that is kept for a stuck process is guarded",
     {"owner", LEASE_KEPT, STAGE_STUCK, 0, 0}, OVERDUE_AT},
    {"a lost one is not", {"gone", LEASE_LOST, STAGE_STUCK, 0, 0}, NEVER},
};

static const struct row actions[] = {
    {"nothing is due before a stop", {"owner", LEASE_KEPT, STAGE_RUNNING, 0, 5000}, NEVER},
    {"then KILL is", {"owner", LEASE_KEPT, STAGE_STOPPING, 0, 5000}, 5000},
    {"it is repeated after 5 ms", {"owner", LEASE_KEPT, STAGE_KILLING, 1000, 5000}, 1005},
    {"until its 5 s are over", {"owner", LEASE_KEPT, STAGE_KILLING, 4998, 5000}, 5000},
    {"or until halfway to the watchdog's deadline",
     {"owner", LEASE_LOST, STAGE_KILLING, 59208, 64000}, 59210},
    {"which an expired lease does not have",
     {"owner", LEASE_LOST, STAGE_KILLING, EXPIRED, 75000}, EXPIRED + 5},
    {"nor a local lock", {"local", LEASE_KEPT, STAGE_KILLING, 59208, 64000}, 59213},
    {"nothing is due afterwards", {"owner", LEASE_KEPT, STAGE_STUCK, 0, 5000}, NEVER},
};

static const struct row kills[] = {
    {"after a loss, the command has --kill-after",
     {"step gone", LEASE_KEPT, STAGE_RUNNING, 57000, 0}, 62000},
    {"also in an inner run that still has its lock",
     {"late", LEASE_KEPT, STAGE_RUNNING, 57000, 0}, 62000},
    {"or has enough of its lease left", {"late gone", LEASE_DEFERRED, STAGE_RUNNING, 0, 0}, 5000},
    {"otherwise, it has the rest of the lease",
     {"late gone", LEASE_DEFERRED, STAGE_RUNNING, 57000, 0}, KILL_AT},
    {"after the lease, it still gets time",
     {"late gone", LEASE_DEFERRED, STAGE_RUNNING, EXPIRED, 0}, EXPIRED + 5000},
};
/* clang-format on */

static int64_t read_watchdog(const struct supervised *s) {
    watchdog_update(s);
    return machine.shared.due_ms;
}

static void check_rows(const struct row rows[], size_t count,
                       int64_t (*deadline_ms)(const struct supervised *)) {
    struct supervised *s = &machine.supervised;

    for (const struct row *row = rows; row < rows + count; row++) {
        int64_t at_ms = START_MS + row->state.kill_at_ms;

        set_up(row->state.run);
        if (has(row->state.run, "gone")) {
            machine.members->state = MEMBER_FREE;
            machine.members->lock.fsm.state = FSM_LOST;
        }
        machine.now_ms += row->state.now_ms;
        s->lease = row->state.lease;
        s->stop =
            (struct stop){.stage = row->state.stage, .kill_at_ms = at_ms, .give_up_at_ms = at_ms};
        at_ms = deadline_ms(s);
        at_ms = at_ms == CLOCK_NEVER ? NEVER : at_ms - START_MS;
        if (!check(at_ms == row->wanted_ms, "%s", row->sentence))
            printf("# got %lld\n", (long long)at_ms);
    }
}

int main(void) {
    check_rows(watchdog, sizeof watchdog / sizeof *watchdog, read_watchdog);
    check_rows(actions, sizeof actions / sizeof *actions, stop_next_action_at_ms);
    check_rows(kills, sizeof kills / sizeof *kills, loss_kill_at_ms);
    return check_done();
}
