/* username_test.c - the user's name, from the real /etc/passwd. */
#include "base/username.h"

#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"

enum { NOBODY_HAS_IT = 1987654321 };

/* What a process of that user is told, as an exit status: 0 if it is `wanted`. */
static int ask_as(uid_t uid, bool found, const char *wanted) {
    pid_t pid = fork();
    int status = -1;

    if (pid == 0) {
        char name[USERNAME_BYTES];

        if (setresuid(uid, uid, uid) != 0)
            _exit(2);
        _exit(user_account(name, sizeof name) != found || strcmp(name, wanted) != 0);
    }
    waitpid(pid, &status, 0);
    return status;
}

int main(void) {
    const struct passwd *user = getpwuid(geteuid());
    char name[USERNAME_BYTES], small[3], number[USERNAME_BYTES];

    snprintf(number, sizeof number, "uid %lu", (unsigned long)geteuid());
    if (user)
        check(user_account(name, sizeof name) && strcmp(name, user->pw_name) == 0,
              "the user has a name");
    else
        check(!user_account(name, sizeof name) && strcmp(name, number) == 0,
              "the user has a number");
    check(!user_account(small, sizeof small) && strcmp(small, "ui") == 0,
          "what does not fit is cut");
    if (geteuid() != 0) {
        check_skip("another user has another name", "needs root");
        return check_done();
    }
    user = getpwnam("nobody");
    check(!user || ask_as(user->pw_uid, true, "nobody") == 0, "another user has another name");
    snprintf(number, sizeof number, "uid %d", NOBODY_HAS_IT);
    check(ask_as(NOBODY_HAS_IT, false, number) == 0, "a user without an entry has a number");
    return check_done();
}
