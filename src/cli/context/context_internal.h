/* context_internal.h - private declarations of this folder. Each file calls only those above it:
 *
 *     context.c           finds the lock and the store, and the inherited tokens that fit them
 *     context_token.c     finds the token, and sends requests with it
 *     context_messages.c  prints a command's final messages */
#ifndef VLOCK_CLI_CONTEXT_CONTEXT_INTERNAL_H
#define VLOCK_CLI_CONTEXT_CONTEXT_INTERNAL_H

#include "cli/context/context.h"

/* Sets ctx->prefix to `prefix`, and ctx->key to the prefix followed by the lock's name. Returns
 * FAILED with the exit status `status` if the prefix has a control character or the key is too
 * long. */
enum outcome context_make_key(struct context *ctx, const char *prefix, enum exit_status status,
                              struct error *why);

#endif
