/* hints.h - advice about an unknown option or a line of another tool: what it is called here, or
 * what was probably meant. Only called when parsing has failed. */
#ifndef VLOCK_CONF_HINTS_H
#define VLOCK_CONF_HINTS_H

#include "base/outcome.h"
#include "conf/options.h"

/* Call it when options_parse() has set options->unknown. Replaces the message in `why` by one that
 * says what to do. `command` is the bit of the command on the command line, 0 if there is none.
 * Always FAILED/64. */
enum outcome hint_option(const struct options *options, unsigned command, struct error *why);

/* Call it when a command line is refused and names no command of vlock. If the line is one of
 * flock(1), replaces the message in `why` by one that points to docs/flock.md. */
void hint_flock(const struct options *options, struct error *why);

/* Returns the hint for an option of other tools: `length` bytes at `name`, without dashes. NULL if
 * there is none for any of `commands`. */
const char *hint_lookup(const char *name, size_t length, unsigned commands);

#endif
