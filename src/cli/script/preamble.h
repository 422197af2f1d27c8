/* preamble.h - what the text of a script has above its line. It decides only what /proc and the
 * shell cannot tell. */
#ifndef VLOCK_CLI_SCRIPT_PREAMBLE_H
#define VLOCK_CLI_SCRIPT_PREAMBLE_H

#include <stdbool.h>

struct preamble {
    bool has_interpreter; /* the file begins with #! */
    bool is_repeatable;   /* the line was found, with nothing above it that can change the arguments
                        or   the directory, or give a variable another value the second time */
    unsigned cd_count;    /* how often cd, pushd and popd stand there */
    bool may_hide_cd;     /* a sourced file or a loop may add to those */
    bool may_repeat_cd;   /* one of them is in braces that end above the line, as in a function */
};

struct preamble preamble_read(const char *path);

#endif
