/* conflicts.h - mutually exclusive options.
 *
 * Any two options either both take effect, or are rejected here. Only a pair that cannot change who
 * holds the lock may get a warning instead (cli/acquire/option_deps.h).
 * tests/run/pairs.bats lists the expected result for every pair. */
#ifndef VLOCK_CONF_OPTIONS_CONFLICTS_H
#define VLOCK_CONF_OPTIONS_CONFLICTS_H

#include "conf/options/options.h"

/* Returns FAILED with exit status 64 if two options on the command line conflict. */
enum outcome conflicts_check(const struct options *options, struct error *why);

/* Returns true if `advised` could be added to `options` without a conflict. Check this before a
 * message suggests that option. */
bool conflicts_allow_option(const struct options *options, enum option advised);

#endif
