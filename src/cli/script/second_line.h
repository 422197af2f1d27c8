/* second_line.h - an eval line that a script reaches when it has been locked already. */
#ifndef VLOCK_CLI_SCRIPT_SECOND_LINE_H
#define VLOCK_CLI_SCRIPT_SECOND_LINE_H

#include "base/outcome.h"
#include "cli/script/shell.h"
#include "conf/options/options.h"
#include "proc/child/child.h"

/* Returns LOST/79 if the script has released a lock of `options`, which its first line has taken,
 * or if that lock is gone and the script's run does not know why, as under a caller's acquire.
 * What the run knows to be a loss is left to its --on-lost, so that neither `warn` nor a trap's
 * clean-up is cut short. */
enum outcome second_line_check(const struct options *options, const struct shell *shell,
                               const struct startup_state *found, struct error *why);

#endif
