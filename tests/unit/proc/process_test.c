/* process_test.c - which names are those of shells. */
#include "proc/process.h"

#include "check.h"

int main(void) {
    static const char *const known[] = {"/bin/sh", "rbash", "ksh93", "bash-static",
                                        "busybox.nosuid"};
    static const char *const possible[] = {"/opt/mysh", "jsh-2", "ssh", "mosh", "flush", "publish"};
    static const char *const others[] = {"", "sshd", "shim", "/opt/sh/python3", "qemu-x86_64"};

    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        check(process_is_shell(known[i], false) && process_is_shell(known[i], true),
              "%s is a shell", known[i]);
    for (size_t i = 0; i < sizeof possible / sizeof *possible; i++)
        check(!process_is_shell(possible[i], false) && process_is_shell(possible[i], true),
              "%s is a shell only if it acts as one", possible[i]);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        check(!process_is_shell(others[i], false) && !process_is_shell(others[i], true),
              "'%s' is no shell", others[i]);
    return check_done();
}
