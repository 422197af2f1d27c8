/* pause_token_test.c - the token of a pause: what it says, whose it is, and that none is made
 * without random bits. */
#include "lock/pause.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/exits.h"
#include "check.h"

static char token[TOKEN_MAX_BYTES + 1];
static bool has_random_bits = true;

/* Replaces the C library's function. */
ssize_t getrandom(void *buffer, size_t length, unsigned flags) {
    if (has_random_bits)
        return syscall(SYS_getrandom, buffer, length, flags);
    errno = EIO;
    return -1;
}

static void test_contents(void) {
    char long_reason[2 * NOTE_MAX_BYTES] = "";
    struct pause pause;
    struct error why;

    check(pause_make_token(token, PAUSE_CHOSEN, "upgrade", &why) == DONE &&
              pause_read(token, &pause) == PAUSE_CHOSEN && strcmp(pause.reason, "upgrade") == 0,
          "a token has the cause and the reason");
    check(pause_make_token(token, PAUSE_FAILURE, "", &why) == DONE &&
              pause_read(token, &pause) == PAUSE_FAILURE && !*pause.reason && *pause.user,
          "without a reason, it still names the user");
    check(!pause_is_own(token), "the pause after a failure belongs to nobody");
    memset(long_reason, 'x', sizeof long_reason - 1);
    check(pause_make_token(token, PAUSE_CHOSEN, long_reason, &why) == DONE &&
              pause_read(token, &pause) == PAUSE_CHOSEN && *pause.reason == 'x' &&
              strlen(pause.reason) <= pause_max_reason_bytes(),
          "a long reason is cut");
}

static void test_sudo(void) {
    struct error why;

    setenv("SUDO_USER", "ann", 1);
    check(pause_make_token(token, PAUSE_CHOSEN, "", &why) == DONE && pause_is_own(token),
          "a pause behind sudo belongs to the user who has called sudo");
    setenv("SUDO_USER", "bob", 1);
    check(!pause_is_own(token), "and not to a colleague");
    setenv("SUDO_USER", "", 1);
    check(pause_is_own(token), "an empty SUDO_USER counts as none");
    unsetenv("SUDO_USER");
    check(pause_is_own(token), "without sudo, each pause of the account is one's own");
    check(token_make(token, PAUSE_CHOSEN, "paused by another-account", &why) == DONE &&
              pause_read(token, NULL) == PAUSE_CHOSEN && !pause_is_own(token),
          "but not that of another account");
}

static void test_no_random_bits(void) {
    struct error why = {0};

    has_random_bits = false;
    *token = '\0';
    check(pause_make_token(token, PAUSE_CHOSEN, "", &why) == FAILED && why.status == EXIT_SYSTEM &&
              !*token,
          "without random bits, there is no token, and the status is 71");
}

int main(void) {
    unsetenv("SUDO_USER");
    test_contents();
    test_sudo();
    test_no_random_bits();
    return check_done();
}
