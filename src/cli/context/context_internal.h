/* context_internal.h - private declarations of the files in this folder:
 *
 *     context.c           finds the lock and the store
 *     context_token.c     finds the token, and sends requests with it
 *     context_messages.c  prints a command's final messages */
#ifndef VLOCK_CLI_CONTEXT_CONTEXT_INTERNAL_H
#define VLOCK_CLI_CONTEXT_CONTEXT_INTERNAL_H

#include "cli/context/context.h"

/* Joins prefix and NAME, once the prefix is known. Returns FAILED with `status` for a bad key. */
enum outcome context_make_key(struct context *ctx, const char *prefix, enum exit_status status,
                              struct error *why);

#endif
