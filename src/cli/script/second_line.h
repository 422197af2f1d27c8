/* second_line.h - an eval line that a script reaches when it has been locked already. */
#ifndef VLOCK_CLI_SCRIPT_SECOND_LINE_H
#define VLOCK_CLI_SCRIPT_SECOND_LINE_H

#include "base/outcome.h"
#include "cli/script/shell.h"
#include "conf/options/options.h"
#include "proc/child/child.h"

/* Checks that the script still holds the locks of `options`, which its first line has taken.
 * LOST/79 if it has released or lost one. If the store does not answer, the run around the script
 * decides, so an outage that the run survives does not end the script. */
enum outcome second_line_check(const struct options *options, const struct shell *shell,
                               const struct startup_state *found, struct error *why);

#endif
