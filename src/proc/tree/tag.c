/* tag.c - makes this process a child subreaper or, where the kernel refuses that, tags the
 * processes that it starts, so that they can be recognized once they have lost their parents.
 *
 * The tag is a number that no other run has. A process inherits it in two places, because either
 * may get lost:
 *
 * - The soft limit of file locks (RLIMIT_LOCKS), which Linux has not enforced since 2.4. The limit
 *   survives `env -i` and a change of the process title, and every user can read it. But a nested
 *   vlock replaces it, and some sandboxes do not show it.
 * - An environment variable, LOCK_GUARD_n=1, where n is the tag. A nested vlock keeps this variable
 *   and adds one of its own.
 *
 * The lock's token cannot serve as the tag, as processes outside the command may have it. Nor can
 * the process group or the session, which the command shares with the script that has started
 * vlock. */
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/procfile.h"
#include "base/text.h"
#include "proc/tree/internal.h"

#define VARIABLE "LOCK_GUARD_"

enum { PID_BITS = 22, VARIABLE_BYTES = sizeof VARIABLE + TEXT_DECIMAL_BYTES, EXEC_MS = 500 };

static void format_variable_name(const struct tree *tree, char name[VARIABLE_BYTES]) {
    memcpy(name, VARIABLE, sizeof VARIABLE);
    text_format_decimal(name + strlen(VARIABLE), tree->tag.number);
}

/* Makes this process a child subreaper. If the kernel refuses, chooses a number (the tag) that all
 * descendants will inherit, so that they can still be recognized. */
bool tree_become_subreaper(struct tree *tree) {
    const uint64_t max = LONG_MAX / 2, highest = max / 2 + 1;
    int64_t now_us;

    if (tree->tag.number)
        return false;
    if (prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0)
        return true;
    now_us = clock_now_us();
    /* The tag combines the time and our pid. It must fit into an rlimit, a long, so the upper bits
     * of the time are dropped. Its highest bit is set, so that it cannot equal a limit that a user
     * has chosen. */
    tree->tag.number = (((uint64_t)now_us << PID_BITS | (uint64_t)getpid()) & max) | highest;
    tree->tag.since_ticks = (uint64_t)now_us / 1000 / STAT_TICK_MS;
    return false;
}

void tree_after_fork(struct tree *tree) {
    char name[VARIABLE_BYTES];
    struct rlimit tagged;

    tree->since_ticks = 0;
    if (tree_become_subreaper(tree))
        return;
    format_variable_name(tree, name);
    setenv(name, "1", 1);
    if (getrlimit(RLIMIT_LOCKS, &tagged) != 0)
        return;
    tree->tag.original_limit = tagged.rlim_cur;
    tagged.rlim_cur = tree->tag.number;
    setrlimit(RLIMIT_LOCKS, &tagged);
}

bool tree_uses_tag(const struct tree *tree) {
    return tree->tag.number != 0;
}

void tree_remove_tag(const struct tree *tree) {
    char name[VARIABLE_BYTES];
    struct rlimit limit;

    if (!tree->tag.number)
        return;
    format_variable_name(tree, name);
    unsetenv(name);
    if (getrlimit(RLIMIT_LOCKS, &limit) != 0 || limit.rlim_cur != tree->tag.number)
        return;
    limit.rlim_cur = tree->tag.original_limit;
    setrlimit(RLIMIT_LOCKS, &limit);
}

/* ---- finding the tag in another process ---- */

/* Line callback for /proc/PID/limits: parses the soft limit of file locks. */
static bool parse_file_locks_limit(void *arg, const char *line) {
    static const char label[] = "Max file locks";
    uint64_t *limit = arg;
    bool found = text_begins(line, label);

    if (found)
        *limit = strtoull(line + strlen(label), NULL, 10);
    return !found;
}

static uint64_t proc_stat_field_as_number(const char *stat, enum stat_field field) {
    const char *text = procfile_stat_field(stat, field);

    return text ? strtoull(text, NULL, 10) : 0;
}

/* Returns true if the `bytes` read from /proc/PID/environ are not the whole environment, because
 * the process is in execve(). /proc then shows nothing, or only the first part. Always false under
 * gVisor, which shows 0 for the start time and the other fields. */
static bool is_environ_cut_by_exec(int dir, uint64_t bytes) {
    char stat[1024];

    return file_read_small_at(dir, "stat", stat, sizeof stat) > 0 &&
           proc_stat_field_as_number(stat, STAT_STARTED) &&
           proc_stat_field_as_number(stat, STAT_MEMORY) &&
           (!proc_stat_field_as_number(stat, STAT_CODE) ||
            proc_stat_field_as_number(stat, STAT_ENV_END) -
                    proc_stat_field_as_number(stat, STAT_ENV_START) !=
                bytes);
}

static enum tree_tag_status find_tag_in_environ(const struct tree *tree, int dir) {
    int fd = openat(dir, "environ", O_RDONLY | O_CLOEXEC);
    char name[VARIABLE_BYTES], text[4096];
    size_t column = 0;
    bool agrees = true, found = false; /* agrees: the entry so far is a prefix of `name` */
    uint64_t bytes = 0;
    ssize_t length = 0;

    if (fd < 0)
        return TREE_UNTAGGED;
    format_variable_name(tree, name);
    for (; !found && (length = read(fd, text, sizeof text)) > 0; bytes += (uint64_t)length)
        for (ssize_t i = 0; i < length && !found; i++) {
            found = agrees && !name[column] && text[i] == '=';
            agrees = !text[i] || (agrees && text[i] == name[column]);
            column = text[i] && agrees ? column + 1 : 0;
        }
    close(fd);
    if (found)
        return TREE_TAGGED;
    return length == 0 && is_environ_cut_by_exec(dir, bytes) ? TREE_TAG_UNREADABLE : TREE_UNTAGGED;
}

enum tree_tag_status tree_check_descendant_tag(const struct tree *tree, int dir,
                                               bool wait_for_exec) {
    int64_t until_ms = wait_for_exec ? clock_now_ms() + EXEC_MS : 0;
    enum tree_tag_status seen;
    uint64_t limit = 0;

    file_read_lines(dir, "limits", parse_file_locks_limit, &limit);
    if (limit == tree->tag.number)
        return TREE_TAGGED;
    while ((seen = find_tag_in_environ(tree, dir)) == TREE_TAG_UNREADABLE &&
           clock_now_ms() < until_ms)
        poll(NULL, 0, 1);
    return seen;
}
