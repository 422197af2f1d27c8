/* steps_test.c - whom a release asks to stop and waits for, and what a step learns of that. Each
 * roster here has its own open file, so it stands for a process of its own. */
#include "inherit/steps.h"

#include <limits.h>

#include "check.h"
#include "proc/guard/guard.h"

#define MUTEX   ROSTER_RUNS /* the byte by which releases take turns */
#define LAST_ID (STEP_ID_LIMIT - 1)

static char path[PATH_MAX];
static struct loop loop;

static struct roster new_roster(void) {
    return roster_on_file(open(path, O_RDONLY | O_CLOEXEC));
}

static struct step new_step(void) {
    struct step step = STEP_CLOSED;

    step.roster = new_roster();
    return step;
}

/* Forks. The parent gets the child's exit status, and the child gets -1. */
static int fork_and_wait(void) {
    int status = 0;
    pid_t pid = fork();

    if (pid == 0)
        return -1;
    waitpid(pid, &status, 0);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 99;
}

static void test_other_steps(void) {
    struct step own = new_step();
    bool has_begun = step_register_running(&own);
    /* Two of them are next to the id that is spared. */
    const off_t ids[] = {1, own.id > 1 ? own.id - 1 : 2, own.id % LAST_ID + 1, LAST_ID};

    check(has_begun && own.id, "a step begins if nobody releases the lock");
    for (size_t i = 0; i < sizeof ids / sizeof *ids; i++) {
        struct roster other = new_roster(), release = new_roster();

        roster_lock(&other, ROSTER_RUNS + ids[i], 1);
        check(steps_begin_release(&release, &loop) == PENDING &&
                  roster_is_locked(&other, ROSTER_ENDS + ids[i], 1) &&
                  !step_poll(&own, false).is_asked,
              "a release asks step %zu to stop, but not its own", i);
        check(!roster_is_locked(&other, MUTEX, 1), "the next release need not wait for its turn");
        check(steps_any_running(&own.roster) && !steps_has_caller(&own.roster) &&
                  steps_has_caller(&other),
              "only its own step counts as its caller");
        roster_close(&other);
        check(steps_begin_release(&release, &loop) == DONE, "it does not wait for its own step");
        roster_close(&release);
    }
    step_close(&own);
}

static void test_requests(void) {
    struct step step = new_step();
    struct roster release = new_roster(), trap = new_roster();

    roster_lock(&trap, MUTEX, 1);
    check(!steps_any_running(&release), "another release is no step");
    roster_unlock(&trap, MUTEX, 1);
    check(steps_begin_release(&release, &loop) == DONE, "without steps, a release goes on at once");
    check(steps_begin_release(&trap, &loop) == DONE, "so does a second one");
    roster_unlock(&trap, ROSTER_ENDS, STEP_ID_LIMIT);
    check(!step_poll(&step, false).is_asked, "a run that has not registered is not asked to stop");
    check(!step_register_running(&step), "a step does not begin during a release");
    check(steps_begin_release(&trap, &loop) == HELD &&
              !roster_is_locked(&release, ROSTER_ENDS, STEP_ID_LIMIT),
          "a release inside a step that is being stopped gives way, and asks nobody");
    roster_unlock(&release, ROSTER_ENDS + step.id, 1);
    check(steps_begin_release(&trap, &loop) == DONE, "it goes on if only other steps are asked");
    step_unregister(&step);
    check(!steps_any_running(&release), "a step that has unregistered is not running");
    step_close(&step);
    roster_close(&release);
    roster_close(&trap);
}

/* Returns 0 if a release under several nested steps neither asks nor awaits any of them. */
static int release_under_nested_steps(void) {
    struct step steps[8];
    struct roster release;
    int status;

    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        steps[i] = new_step();
        step_register_running(&steps[i]);
        if ((status = fork_and_wait()) >= 0)
            return status;
    }
    release = new_roster();
    status = steps_begin_release(&release, &loop) != DONE;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++)
        status |= step_poll(&steps[i], false).is_asked;
    return status;
}

/* Another process, which acts when the release sleeps: that is when the loop reads a signal. */
struct rival {
    struct roster roster;
    bool interrupts;   /* it ends the wait; otherwise it unlocks its bytes */
    bool has_acted;    /* the release has slept */
    bool saw_any_lock; /* the release had a lock at that time */
};

static bool act_as_rival(void *arg, const struct signalfd_siginfo *info) {
    struct rival *rival = arg;

    if (info->ssi_signo != SIGUSR1)
        return false;
    rival->has_acted = true;
    rival->saw_any_lock = roster_is_locked(&rival->roster, ROSTER_RUNS, 2 * STEP_ID_LIMIT);
    if (!rival->interrupts)
        roster_unlock(&rival->roster, ROSTER_RUNS, STEP_ID_LIMIT);
    return rival->interrupts;
}

static void begin_rival(struct rival *rival, off_t byte, bool interrupts) {
    *rival = (struct rival){.roster = rival->roster, .interrupts = interrupts};
    roster_lock(&rival->roster, byte, 1);
    loop_catch_signals(&loop, act_as_rival, rival, NULL);
    kill(getpid(), SIGUSR1);
}

static void test_waits(void) {
    static struct rival rival;
    struct roster release = new_roster();

    rival.roster = new_roster();
    begin_rival(&rival, MUTEX, false);
    check(steps_begin_release(&release, &loop) == DONE && rival.has_acted && !rival.saw_any_lock,
          "a release waits for its turn, and locks nothing meanwhile");
    begin_rival(&rival, ROSTER_RUNS + 1, true);
    check(!steps_stop_nested_runs_and_wait(&release, &loop, NULL),
          "a signal interrupts the wait for a step");
    begin_rival(&rival, ROSTER_RUNS + 1, false);
    check(steps_stop_nested_runs_and_wait(&release, &loop, NULL) && rival.has_acted,
          "otherwise the wait lasts until the step has ended");
    roster_close(&release);
    roster_close(&rival.roster);
}

/* Returns what a run learns whose parent is a step. The release asks these two to stop or not. */
static bool can_outer_step_stop(struct step *outer, bool asks_outer, bool asks_inner) {
    int status = fork_and_wait();
    struct step inner;
    struct roster release;

    if (status >= 0)
        return status == 1;
    inner = new_step();
    release = new_roster();
    step_watch_outer_run(&inner, getppid());
    step_register_running(&inner);
    if (asks_outer)
        roster_lock(&release, ROSTER_ENDS + outer->id, 1);
    if (asks_inner)
        roster_lock(&release, ROSTER_ENDS + inner.id, 1);
    _exit(step_poll(&inner, false).can_outer_stop);
}

/* This process acts as the guard of a run. */
static void test_outer_run(void) {
    unsigned runs = step_count_outer_runs();
    struct step outer = new_step(), script = new_step();
    struct roster own = roster_of_own_run(), release = new_roster();
    int status;

    prctl(PR_SET_NAME, GUARD_NAME);
    check(step_count_outer_runs() == runs, "a run is not around itself");
    if ((status = fork_and_wait()) < 0)
        _exit((int)step_count_outer_runs());
    check(status == (int)runs + 1, "it is around its child");
    step_register_running(&outer);
    check(can_outer_step_stop(&outer, false, false), "an outer step can stop an inner run");
    check(can_outer_step_stop(&outer, true, true), "also if a release waits for both");
    check(!can_outer_step_stop(&outer, false, true), "but not if it waits only for the inner run");
    step_close(&outer);
    step_register_running(&script);
    step_watch_outer_run(&script, getpid());
    step_use_file_of_outer_run(&script);
    check(step_register_running(&script) && steps_any_running(&own) && !steps_any_running(&release),
          "a script that registers with a run leaves the roster of its token");
    step_close(&script);
    steps_request_stop_and_check_if_any_left(&own);
    check(!can_outer_step_stop(&outer, false, false),
          "a run that has begun to release its lock stops nothing for an inner run");
    roster_close(&own);
    roster_close(&release);
}

int main(void) {
    int status;

    snprintf(path, sizeof path, "%s/steps.XXXXXX", check_tmpdir());
    if (close(mkstemp(path)) != 0)
        return 2;
    loop_init(&loop);
    loop.catches_ignored = true;
    test_other_steps();
    test_requests();
    if ((status = fork_and_wait()) < 0)
        _exit(release_under_nested_steps());
    check(status == 0, "a release spares all steps around it");
    test_outer_run();
    test_waits();
    unlink(path);
    return check_done();
}
