/* queue_table.h - the waiters of a lock as `vlock queue` shows them, and the names by which an
 * operator chooses one.
 *
 * A waiter's name is HOST:PID. That is not enough if several waiters have the same, as all runs of
 * a GitHub workflow do, or if a token from --token has none. The long name then adds the first
 * digits of the id of the acquire: HOST:PID/1a2b3c4d or unknown/1a2b3c4d. */
#ifndef VLOCK_CLI_VIEW_QUEUE_TABLE_H
#define VLOCK_CLI_VIEW_QUEUE_TABLE_H

#include <stdio.h>

#include "store/store.h"

enum { QUEUE_NAME_BYTES = 320 };

/* Writes and returns the name of the process that has `token`, safe for a terminal. With an `id`
 * other than NULL, that is the long name. */
const char *queue_name(char name[QUEUE_NAME_BYTES], const char *token, const char *id);

/* Returns true if both entries are one waiter: the same entry, or two slots of one --take. */
bool queue_is_same_waiter(const struct waiter *a, const struct waiter *b);

/* Prints the first `count` of the `waiting` waiters. Returns false if out of memory. */
bool queue_print_table(FILE *to, const struct waiter *waiters, unsigned count, unsigned waiting);

#endif
