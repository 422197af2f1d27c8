/* workflow.h - recognises what a CI runner would take for a workflow command.
 *
 * A runner reads the stdout and the stderr of a step, and executes commands that begin with
 * certain markers, to show an error, mask a text or set a variable. vlock cannot tell whether a
 * runner reads its output, because the runner's variables do not reach into a container or
 * through sudo. */
#ifndef VLOCK_BASE_WORKFLOW_H
#define VLOCK_BASE_WORKFLOW_H

#include <stdbool.h>

/* Returns true if `s` begins with a marker that runners recognize anywhere in a line: "##["
 * (GitHub), or "##", letters and "[" (Azure's "##vso["). */
bool workflow_is_marker(const char *s);

/* If `line` begins with "::" after any white space, returns a pointer to the "::", else NULL. */
const char *workflow_find_line_marker(const char *line);

#endif
