/* ancestors_test.c - finds a process of a given name between us and an ancestor. */
#include "proc/ancestors.h"

#include "check.h"

/* Returns in a child with this name. The parent exits with its result. */
static void continue_in_child(const char *name) {
    int status = -1;
    pid_t pid = fork();

    if (pid != 0)
        _exit(waitpid(pid, &status, 0) != pid || status != 0);
    prctl(PR_SET_NAME, name);
}

int main(void) {
    pid_t top = getpid(), middle;

    continue_in_child("middle-one");
    middle = getpid();
    continue_in_child("bottom");
    check(ancestors_has_between(top, "middle"), "the beginning of a name is found");
    check(!ancestors_has_between(top, "other"), "another name is not");
    check(!ancestors_has_between(middle, "middle"), "the ancestor itself does not count");
    check(!ancestors_has_between(INT32_MAX, "middle"), "nothing is between us and a stranger");
    check(!ancestors_has_between(INT32_MAX, "no such name"), "the search ends at the last one");
    return check_done();
}
