/* abridge.h - shortens a table cell, but keeps the part that differs from the other rows.
 *
 *     https://ci.example/shop/runs/4711   becomes   https://ci…4711
 *     worker-eu-west-17.example.com       becomes   worker-eu…17…   beside worker-eu-west-23 */
#ifndef VLOCK_CLI_VIEW_ABRIDGE_H
#define VLOCK_CLI_VIEW_ABRIDGE_H

#include <stdio.h>

enum { ABRIDGE_BYTES = 1024 }; /* maximum size of a text, including its NUL */

/* Prints `text`, shortened to at most `columns` columns, and returns the width printed. `text` must
 * already be safe for a terminal. Priority goes to the words at which `text` first differs from
 * each of the `count` texts in `texts_to_differ_from`, and to the last word of a URL. The remaining
 * room is filled from the start of the text. */
unsigned abridge_print_keeping_differences(FILE *to, const char *text, unsigned columns,
                                           const char *const texts_to_differ_from[],
                                           unsigned count);

#endif
