/* cron.c - recognizes a job of cron by its environment and its ancestors. */
#include "proc/cron.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "proc/ancestors.h"
#include "proc/process.h"

/* Most services set CI. The others are for Jenkins and TeamCity, and for Azure Pipelines. */
static bool is_ci_job(void) {
    return getenv("CI") || getenv("BUILD_NUMBER") || getenv("TF_BUILD");
}

static bool has_environment_of_cron(void) {
    struct stat errors;

    return getenv("LOGNAME") && !getenv("TERM") && !getenv("SSH_CONNECTION") &&
           fstat(STDERR_FILENO, &errors) == 0 && !S_ISSOCK(errors.st_mode);
}

static bool has_cron_as_ancestor(void) {
    struct ancestor all[ANCESTORS_MAX];
    unsigned count = ancestors_list(all, ANCESTORS_MAX);
    char name[32];

    for (unsigned i = 1; i < count; i++)
        if (process_read(all[i].pid, "comm", name, sizeof name) > 0 &&
            (strcmp(name, "cron\n") == 0 || strcmp(name, "crond\n") == 0))
            return true;
    return false;
}

bool cron_is_caller(void) {
    static bool is_known, is_caller;

    if (!is_known)
        is_caller = !isatty(STDERR_FILENO) && !is_ci_job() &&
                    (has_environment_of_cron() || has_cron_as_ancestor());
    is_known = true;
    return is_caller;
}
