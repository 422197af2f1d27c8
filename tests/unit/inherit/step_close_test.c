/* step_close_test.c - a run closes all that it has opened for a role that it does not take. */
#include "inherit/steps.h"

#include <fcntl.h>
#include <unistd.h>

#include "check.h"

static int open_any(void) {
    return open("/", O_RDONLY | O_CLOEXEC);
}

int main(void) {
    struct step step = STEP_CLOSED;
    bool is_closed = true;
    int fds[ROSTER_FILES + 2], later;

    for (unsigned i = 0; i < ROSTER_FILES; i++)
        fds[i] = step.roster.files[i] = open_any();
    fds[ROSTER_FILES] = step.guard = open_any();
    fds[ROSTER_FILES + 1] = step.guard_file = open_any();
    step_close(&step);
    for (unsigned i = 0; i < ROSTER_FILES + 2; i++)
        is_closed = is_closed && fds[i] >= 0 && fcntl(fds[i], F_GETFD) < 0;
    check(is_closed, "the roster's files and those of the outer run are closed");
    later = open_any();
    step_close(&step);
    check(close(later) == 0, "a second call closes no file that has got one of their numbers");
    return check_done();
}
