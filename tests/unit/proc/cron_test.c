/* cron_test.c - which callers count as cron. */
#include "proc/cron.h"

#include <string.h>
#include <sys/socket.h>

#include "check.h"
#include "proc/ancestors.h"
#include "proc/process.h"

enum stream { PIPE, SOCKET, TERMINAL };
enum { NOT_CRON, CRON, CHANGED, NO_STREAM };

static const struct caller {
    const char *name, *parent, *variables[2];
    enum stream errors;
    int result;
} callers[] = {
    {"cron's environment", "sh", {"LOGNAME"}, PIPE, CRON},
    {"a container", "sh", {NULL}, PIPE, NOT_CRON},
    {"a user's pipeline", "sh", {"LOGNAME", "TERM"}, PIPE, NOT_CRON},
    {"a command behind ssh", "sh", {"LOGNAME", "SSH_CONNECTION"}, PIPE, NOT_CRON},
    {"a service", "sh", {"LOGNAME"}, SOCKET, NOT_CRON},
    {"sudo under cron", "cron", {"LOGNAME", "TERM"}, PIPE, CRON},
    {"BusyBox's cron", "crond", {"TERM"}, PIPE, CRON},
    {"a program with a similar name", "cronic", {"TERM"}, PIPE, NOT_CRON},
    {"a terminal that cron has started", "cron", {"LOGNAME"}, TERMINAL, NOT_CRON},
    {"most CI services", "cron", {"LOGNAME", "CI"}, PIPE, NOT_CRON},
    {"Jenkins", "cron", {"LOGNAME", "BUILD_NUMBER"}, PIPE, NOT_CRON},
    {"Azure Pipelines", "cron", {"LOGNAME", "TF_BUILD"}, PIPE, NOT_CRON},
};

static int ask_as(const struct caller *caller) {
    int ends[2] = {-1, -1};
    bool is_cron;

    if (caller->errors == TERMINAL)
        ends[1] = posix_openpt(O_RDWR | O_NOCTTY);
    else if (caller->errors == PIPE ? pipe(ends) : socketpair(AF_UNIX, SOCK_STREAM, 0, ends))
        return NO_STREAM;
    if (dup2(ends[1], STDERR_FILENO) < 0)
        return NO_STREAM;
    clearenv();
    for (int i = 0; i < 2 && caller->variables[i]; i++)
        setenv(caller->variables[i], "1", 1);
    is_cron = cron_is_caller();
    setenv("CI", "1", 1);
    return cron_is_caller() == is_cron ? is_cron : CHANGED;
}

static bool runs_under_cron(void) {
    struct ancestor all[ANCESTORS_MAX];
    char name[32];

    for (unsigned i = ancestors_list(all, ANCESTORS_MAX); i-- > 0;)
        if (process_read(all[i].pid, "comm", name, sizeof name) > 0 && strstr(name, "cron") == name)
            return true;
    return false;
}

int main(void) {
    if (runs_under_cron()) {
        check_skip("callers are told from cron", "the test itself runs under cron");
        return check_done();
    }
    for (size_t i = 0; i < sizeof callers / sizeof *callers; i++) {
        int status = -1;
        pid_t pid;

        prctl(PR_SET_NAME, callers[i].parent);
        if ((pid = fork()) == 0) {
            prctl(PR_SET_NAME, "vlock");
            _exit(ask_as(&callers[i]));
        }
        waitpid(pid, &status, 0);
        if (WEXITSTATUS(status) == NO_STREAM)
            check_skip(callers[i].name, "its stderr cannot be opened");
        else
            check(WIFEXITED(status) && WEXITSTATUS(status) == callers[i].result, "%s %s as cron",
                  callers[i].name, callers[i].result ? "counts" : "does not count");
    }
    return check_done();
}
