/* env_test.c - env_get() finds what getenv(3) finds, however odd the environment is. */
#include "base/env.h"

#include <stdlib.h>
#include <unistd.h>

#include "check.h"

int main(void) {
    static char entries[][12] = {"", "=x", "A", "ABC=long", "AB=first", "AB=second", "B=", "C==c"};
    static const char *const names[] = {"A", "AB", "ABC", "ABCD", "AC", "B", "C", "D", "ab"};
    char *odd[sizeof entries / sizeof *entries + 1] = {0}, **found = environ;

    for (size_t i = 0; i < sizeof entries / sizeof *entries; i++)
        odd[i] = entries[i];
    environ = odd;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        check(env_get(names[i]) == getenv(names[i]), "%s is what the C library finds", names[i]);
    environ = NULL;
    check(!env_get("A"), "nothing is set after clearenv(3)");
    environ = found;
    return check_done();
}
