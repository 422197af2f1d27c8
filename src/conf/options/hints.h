/* hints.h - suggestions for an unknown option, or for a command line written for another tool:
 * vlock's equivalent, or the option that was probably meant. */
#ifndef VLOCK_CONF_OPTIONS_HINTS_H
#define VLOCK_CONF_OPTIONS_HINTS_H

#include "base/outcome.h"
#include "conf/options/options.h"

#define HINT_NO_NAME "if NAME is missing, write vlock run NAME -- CMD"
#define HINT_NO_HOST "'-h' prints the help, and takes no host: use -u valkey://HOST, or --help"

/* Call it when options_parse() has set options->unknown. Replaces the message in `why` by one that
 * says what to do. `command` is the bit of the command on the command line, 0 if there is none.
 * Always returns FAILED with exit status 64. */
enum outcome hint_unknown_option(const struct options *options, option_uses command,
                                 struct error *why);

/* Call it when a command line is rejected and names no vlock command. If the line looks like one of
 * flock(1) or redis-cli, replaces the message in `why` with advice for its users. */
void hint_foreign_syntax(const struct options *options, struct error *why);

/* Returns the hint for another tool's option, whose name without dashes is the `length` bytes at
 * `name`. Returns NULL if no hint applies to any of `commands`. */
const char *hint_lookup(const char *name, size_t length, option_uses commands);

/* Returns true if NAME could be run as a command, so that the real NAME may be missing. */
bool hint_name_is_program(const struct options *options);

/* Returns true for a program such as sudo. No option may follow such a NAME, because
 * `run sudo --user bob -- CMD` would otherwise run CMD as the caller. */
bool hint_is_user_switch(const char *name);

#endif
