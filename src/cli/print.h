/* print.h - collects a command's output in memory, then writes all of it to stdout or reports an
 * error.
 *
 *     struct print print;
 *     print_open_buffer(&print);
 *     fputs("...", print.to);      (print.to is NULL if out of memory; the flush reports that)
 *     print_flush_to_stdout(&print, found, &why)
 *
 * If stdout is a pipe that its reader has closed (`vlock help | head -1`), vlock silently dies of
 * SIGPIPE, as cat(1) does. If vlock was started with SIGPIPE ignored, it prints an error and exits
 * with 73 instead. */
#ifndef VLOCK_CLI_PRINT_H
#define VLOCK_CLI_PRINT_H

#include <stdio.h>

#include "base/memory.h"
#include "base/outcome.h"
#include "proc/child/child.h"

struct print {
    FILE *to;
    struct memory_text memory;
};

/* Opens print->to, a stream in memory that collects the output. */
void print_open_buffer(struct print *print);

/* Writes what was printed to stdout, and frees it. Returns FAILED/73 if stdout is closed, full, or
 * has no reader; FAILED/71 if there is no memory. */
enum outcome print_flush_to_stdout(struct print *print, const struct startup_state *found,
                                   struct error *why);

/* Prints the shell code `(exit STATUS)` for a failed `acquire --format shell`, so that the caller's
 * `eval` fails with the same status. */
void print_shell_exit_command(int status);

#endif
