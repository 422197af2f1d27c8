/* workflow.h - recognises what a CI runner would take for a workflow command.
 *
 * A runner reads the stdout and the stderr of a step, and obeys certain marks in them: it shows an
 * error, hides a text, or sets a variable. vlock cannot tell whether a runner reads its output,
 * because the runner's variables do not reach into a container or through sudo. */
#ifndef VLOCK_BASE_WORKFLOW_H
#define VLOCK_BASE_WORKFLOW_H

#include <stdbool.h>

/* Returns true if `s` begins with a mark that counts anywhere in a line: "##[" (GitHub), or "##",
 * letters and "[" (Azure's "##vso["). */
bool workflow_is_marker(const char *s);

/* Returns the "::" that `line` begins with, behind any white space; NULL if there is none. */
const char *workflow_line_mark(const char *line);

#endif
