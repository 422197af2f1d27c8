/* conflicts.h - options that exclude each other.
 *
 * Each pair of options does what both say, is refused here, or gets a warning
 * (cli/acquire/option_deps.h). A pair that a release has accepted is never refused.
 * tests/run/pairs.bats has a verdict on every pair.
 */
#ifndef VLOCK_CONF_CONFLICTS_H
#define VLOCK_CONF_CONFLICTS_H

#include "conf/options.h"

/* FAILED/64 if two options of the command line do not go together. */
enum outcome conflicts_check(const struct options *options, struct error *why);

/* Returns true if `advised` goes with these options. A message must not advise it otherwise. */
bool conflicts_allow(const struct options *options, enum option advised);

#endif
