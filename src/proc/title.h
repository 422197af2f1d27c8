/* title.h - the name and the command line that ps, pidof and pgrep show for a process.
 *
 * `kill $(pidof vlock)` and `pkill -f "vlock run NAME"` must only find the main process, not
 * vlock's helper processes. These tools read the command line from the memory of the process
 * itself. So vlock copies the words of its command line, and a helper overwrites the originals. */
#ifndef VLOCK_PROC_TITLE_H
#define VLOCK_PROC_TITLE_H

#include <stdbool.h>
#include <stddef.h>

struct title {
    char *at; /* where the kernel finds the command line */
    size_t bytes;
    char **argv; /* copies of the words, in their order, then NULL */
};

/* Records where the kernel has stored the arguments, and makes `argv` point to copies of them.
 * Returns false if out of memory: `argv` is unchanged then, and title->argv is NULL. */
bool title_init(struct title *title, char **argv);

/* Frees the copies. Do not use argv any more. */
void title_free(struct title *title);

/* Overwrites the password of every URL, `scheme://user:PASSWORD@host`, in the command line that ps
 * shows. The copies keep it. (The original was readable for a moment.) */
void title_hide_passwords(const struct title *title);

/* In a forked process: sets its name to `name` (/proc/PID/comm, cut to 15 bytes) and its command
 * line to `line`, cut to the length of the old one. */
void title_set(const struct title *title, const char *name, const char *line);

#endif
