/* treatment_test.c - what each kind of process gets, with the program that needs it.
 * background-kinds.bats runs real programs through each cell of the table in docs/limits.md. */
#include "supervise/treatment.h"

#include "check.h"

enum {
    BRIEF = TREAT_WAIT_BRIEFLY,
    WAIT = TREAT_WAIT,
    STOP = TREAT_STOP,
    THEN_STOP = TREAT_STOP_AFTER_WAIT,
    WITH_WORKER = TREAT_STOP_WITH_WORKER
};

static const struct {
    const char *need;
    enum kind kind;
    enum ending ending;
    unsigned treatments;
} rows[] = {
    {"`upload &` finishes under the lock", KIND_WORKER, ENDING_SUCCESS, WAIT},
    {"a failed leader's worker ends before the standby", KIND_WORKER, ENDING_FAILURE,
     WAIT | THEN_STOP},
    {"a trap's `sleep 99 &` keeps no lock", KIND_WORKER, ENDING_ROLLBACK, STOP},
    {"a failed job's worker with a log ends too", KIND_REDIRECTED, ENDING_FAILURE,
     WAIT | THEN_STOP},
    {"a restored server has time to open its socket", KIND_REDIRECTED, ENDING_ROLLBACK,
     WAIT | THEN_STOP},
    {"xz finishes the archive", KIND_FILTER, ENDING_SUCCESS, WAIT},
    {"`aws s3 cp -` publishes no cut archive", KIND_FILTER, ENDING_FAILURE, WAIT | WITH_WORKER},
    {"ssh -W does not delay a run", KIND_LOGGER, ENDING_SUCCESS, BRIEF},
    {"`dump | upload &` ends as a whole", KIND_LOGGER, ENDING_FAILURE, BRIEF | WITH_WORKER},
    {"a bot that an ERR trap restores lives", KIND_NOHUP, ENDING_FAILURE, WAIT},
    {"a bot that a TERM trap restores lives", KIND_NOHUP, ENDING_ROLLBACK, WAIT},
    {"a cancelled job's `nohup work &` ends", KIND_NOHUP, ENDING_CANCEL, STOP},
    {"git's credential cache does not delay a run", KIND_SERVER, ENDING_SUCCESS, BRIEF},
    {"a server that an ERR trap restores lives", KIND_SERVER, ENDING_FAILURE, BRIEF},
    {"a server that a TERM trap restores lives", KIND_SERVER, ENDING_ROLLBACK, BRIEF},
    {"xz under su finishes the archive", KIND_DETACHED, ENDING_SUCCESS, WAIT},
    {"Popen(start_new_session=True) with a log outlives a cancel", KIND_DETACHED, ENDING_CANCEL,
     WAIT},
    {"work under su does not outlive a lost lock", KIND_DETACHED, ENDING_LATE_STOP, STOP},
    {"an init script's daemon outlives a cancel", KIND_DAEMON, ENDING_CANCEL, TREAT_LEAVE},
    {"a deployed daemon outlives a loss in the wait", KIND_DAEMON, ENDING_LATE_STOP, TREAT_LEAVE},
    {"a daemon that a rollback starts lives", KIND_DAEMON, ENDING_ROLLBACK, TREAT_LEAVE},
};

static unsigned cell(enum kind kind, enum ending ending) {
    unsigned treatments = 0;

    for (unsigned treatment = 1; treatment <= WITH_WORKER; treatment <<= 1)
        if (treatment_kinds(ending, treatment) >> kind & 1)
            treatments |= treatment;
    return treatments;
}

int main(void) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(cell(rows[i].kind, rows[i].ending) == rows[i].treatments, "%s", rows[i].need);
    check(treatment_kinds(ENDING_STOP, STOP) == ALL_KINDS, "a stop spares nothing");
    check(!treatment_kinds(ENDING_SUCCESS, STOP | THEN_STOP | WITH_WORKER),
          "a success stops nothing");
    return check_done();
}
