/* process_test.c - which names are those of shells. */
#include "proc/process.h"

#include "check.h"

int main(void) {
    static const char *const known_shells[] = {"/bin/sh", "rbash", "ksh93", "bash-static",
                                               "busybox.nosuid"};
    static const char *const possible_shells[] = {"/opt/mysh", "jsh-2", "ssh",
                                                  "mosh",      "flush", "publish"};
    static const char *const non_shells[] = {"", "sshd", "shim", "/opt/sh/python3", "qemu-x86_64"};

    for (size_t i = 0; i < sizeof known_shells / sizeof *known_shells; i++)
        check(process_is_shell(known_shells[i], false) && process_is_shell(known_shells[i], true),
              "%s is a shell", known_shells[i]);
    for (size_t i = 0; i < sizeof possible_shells / sizeof *possible_shells; i++)
        check(!process_is_shell(possible_shells[i], false) &&
                  process_is_shell(possible_shells[i], true),
              "%s is a shell only if it acts as one", possible_shells[i]);
    for (size_t i = 0; i < sizeof non_shells / sizeof *non_shells; i++)
        check(!process_is_shell(non_shells[i], false) && !process_is_shell(non_shells[i], true),
              "'%s' is no shell", non_shells[i]);
    return check_done();
}
