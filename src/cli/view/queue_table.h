/* queue_table.h - the waiters of a lock as `vlock queue` shows them. */
#ifndef VLOCK_CLI_VIEW_QUEUE_TABLE_H
#define VLOCK_CLI_VIEW_QUEUE_TABLE_H

#include <stdio.h>

#include "store/store.h"

/* Returns true if both entries are one waiter: the same entry, or two slots of one --take. */
bool queue_is_same_waiter(const struct waiter *a, const struct waiter *b);

/* Prints the first `count` of the `waiting` waiters. Returns false if out of memory. */
bool queue_print_table(FILE *to, const struct waiter *waiters, unsigned count, unsigned waiting);

#endif
