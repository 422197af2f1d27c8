/* env.h - looks up a variable of the environment. */
#ifndef VLOCK_BASE_ENV_H
#define VLOCK_BASE_ENV_H

/* Returns the value of the variable `name`; NULL if it is not set. `name` must not be empty.
 * Use it instead of getenv(3). It does not replace secure_getenv(3).
 *
 * A run looks up some 70 variables, and musl's getenv(3) calls a function for each entry of the
 * environment each time. With 50 entries that was 40 % of vlock's instructions, and 1 % of a run.
 */
const char *env_get(const char *name);

#endif
