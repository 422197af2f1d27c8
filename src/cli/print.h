/* print.h - an answer of many lines on stdout: all of it, or an error.
 *
 *     struct print print;
 *     print_begin(&print);
 *     fputs("...", print.to);      (print.to is NULL if there is no memory: print_end() tells)
 *     print_end(&print, found, &why)
 *
 * If the reader of stdout has gone (`vlock help | head -1`), vlock dies of SIGPIPE without a word,
 * as cat(1) and head(1) do. If vlock was started with SIGPIPE ignored, it prints an error, as they
 * do, and exits with 73. */
#ifndef VLOCK_CLI_PRINT_H
#define VLOCK_CLI_PRINT_H

#include <stdio.h>

#include "base/memory.h"
#include "base/outcome.h"
#include "proc/child.h"

struct print {
    FILE *to;
    struct memory_text memory;
};

void print_begin(struct print *print);

/* Writes what was printed to stdout, and frees it. Returns FAILED/73 if stdout is closed, full, or
 * has no reader; FAILED/71 if there is no memory. */
enum outcome print_end(struct print *print, const struct child_found *found, struct error *why);

/* Writes the answer of an `acquire --format shell` that failed with the exit status `status`: the
 * eval around it fails, too. */
void print_shell_failure(int status);

#endif
