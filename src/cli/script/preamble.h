/* preamble.h - analyses the part of a script above its eval line. The result is used only for what
 * cannot be learned from /proc or from the shell. */
#ifndef VLOCK_CLI_SCRIPT_PREAMBLE_H
#define VLOCK_CLI_SCRIPT_PREAMBLE_H

#include <stdbool.h>

/* What the lines of a script above `eval "$(vlock script ...)"` do. */
struct preamble {
    bool has_interpreter; /* the file begins with #! */
    /* The `vlock script` line was found, and nothing above it can change the arguments or the
     * directory, or give a variable a different value when it runs again. */
    bool is_repeatable;
    unsigned cd_count; /* number of cd, pushd and popd commands before `vlock script` */
    bool may_hide_cd;  /* a sourced file or a loop may change the directory more often */
    /* A cd is in braces that close above the `vlock script` line, as in a function, so it may run
     * several times. */
    bool may_repeat_cd;
};

/* Reads the script at `path`, and returns what its lines above the `vlock script` line do. */
struct preamble preamble_analyze_lines_before_vlock_call(const char *path);

#endif
