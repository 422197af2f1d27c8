/* abridge.h - shortens a cell of a table, but keeps what tells it from the other rows.
 *
 *     https://ci.example/shop/runs/4711   becomes   https://ci…4711
 *     worker-eu-west-17.example.com       becomes   worker-eu…17…   beside worker-eu-west-23 */
#ifndef VLOCK_CLI_VIEW_ABRIDGE_H
#define VLOCK_CLI_VIEW_ABRIDGE_H

#include <stdio.h>

enum { ABRIDGE_BYTES = 1024 }; /* of a text, with its NUL */

/* Writes at most `columns` columns of `text`, which is safe to show, and returns how many it has
 * written. It keeps first the words in which `text` begins to differ from each of the `others`, and
 * the last word of a URL. The beginning of the text gets the remaining room. */
unsigned abridge_print(FILE *to, const char *text, unsigned columns, const char *const others[],
                       unsigned count);

#endif
