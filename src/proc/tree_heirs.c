/* tree_heirs.c - passes a signal on to the processes that a shell has not passed it on to. */
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file.h"
#include "base/text.h"
#include "base/words.h"
#include "proc/process.h"
#include "proc/tree_internal.h"

enum {
    LOOKS = 8,
    SAME_FILE = 0 /* KCMP_FILE, without the headers of the kernel */
};

static bool sets_trap(const char *text) {
    for (const char *at = text; (at = strstr(at, "trap ")) != NULL; at++)
        if (at == text || strchr(" \t\n;&|({", at[-1]))
            return true;
    return false;
}

/* Returns true if the process is `sh -c TEXT`, or a subshell of that, and TEXT sets no trap. Shells
 * catch SIGINT with and without a trap, so only the text can tell. */
static bool is_plain_shell(int dir) {
    char **words = words_read(openat(dir, "cmdline", O_RDONLY | O_CLOEXEC));
    char **argv = words && *words ? words + (strstr(*words, "busybox") != NULL) : NULL;
    bool is_text = false, is_shell = argv && *argv && process_is_shell(*argv, false);
    char **operand = is_shell ? process_shell_operand(argv, *argv, &is_text) : NULL;
    bool is_plain = operand && is_text && !sets_trap(*operand);

    free(words);
    return is_plain;
}

/* A file_take_line: reads which signals a process ignores. */
static bool take_ignored(void *arg, const char *line) {
    static const char label[] = "SigIgn:";
    struct tree_heir *heir = arg;

    heir->is_opaque = !text_begins(line, label);
    if (!heir->is_opaque) /* there, signal 1 is bit 0 */
        heir->ignored = (uint32_t)(strtoull(line + strlen(label), NULL, 16) << 1);
    return heir->is_opaque;
}

/* Unlike stat(), reading the link cannot hang on a file system. */
static bool leads_to_null(int dir, const char *link) {
    char path[sizeof "/dev/null" + 1] = "";

    return readlinkat(dir, link, path, sizeof path - 1) > 0 && strcmp(path, "/dev/null") == 0;
}

/* Only kcmp(2) can tell our /dev/null from another, and many containers refuse that call. */
static enum tree_input input_of(pid_t pid, int dir) {
    long order = syscall(SYS_kcmp, getpid(), pid, SAME_FILE, 0UL, 0UL);

    if (order == 0)
        return TREE_INPUT_OURS;
    if (order < 0 && leads_to_null(AT_FDCWD, "/proc/self/fd/0"))
        return TREE_INPUT_OTHER;
    return leads_to_null(dir, "fd/0") ? TREE_INPUT_NULL : TREE_INPUT_OTHER;
}

/* Forgets the heirs that have ended. Returns true if there were any. */
static bool prune(const struct tree *tree, struct tree_heirs *heirs) {
    unsigned before = heirs->count;

    for (unsigned i = heirs->count; i-- > 0;) {
        const struct tree_member *member = tree_list_find(tree, heirs->all[i].pid);

        if (!member || member->state != TREE_MEMBER ||
            member->born_ticks != heirs->all[i].born_ticks)
            heirs->all[i] = heirs->all[--heirs->count];
    }
    return heirs->count < before;
}

static struct tree_heir *find(struct tree_heirs *heirs, pid_t pid) {
    for (unsigned i = 0; i < heirs->count; i++)
        if (heirs->all[i].pid == pid)
            return &heirs->all[i];
    return NULL;
}

/* Returns NULL if there is no room. The member then has to wait until another heir has ended. */
static struct tree_heir *add(struct tree_heirs *heirs, const struct tree_member *member, int dir) {
    struct tree_heir *heir = &heirs->all[heirs->count];

    if (heirs->count == TREE_HEIRS)
        return NULL;
    heirs->count++;
    *heir = (struct tree_heir){.pid = member->pid, .born_ticks = member->born_ticks};
    file_read_lines(dir, "status", take_ignored, heir);
    heir->input = input_of(member->pid, dir);
    return heir;
}

/* Sends the heir those of `signals` that it has not had. */
static void tell(const struct tree_heirs *heirs, struct tree_heir *heir, uint32_t signals,
                 const struct tree_member *member, int dir) {
    for (int signo = TREE_SIGNALS - 1; signo > 0; signo--) {
        pid_t had = heirs->had[signo];

        if (signals & ~heir->told & 1U << signo && (had < 0 || had != getpgid(heir->pid))) {
            tree_walk_send(member, dir, signo);
            if (member->stopped) /* only then can it handle the signal */
                tree_walk_send(member, dir, SIGCONT);
        }
    }
    heir->told |= signals;
}

/* Returns the member's /proc/PID, which the caller closes; -1 if it is hidden, or a daemon. */
static int open_in_session(struct tree *tree, struct tree_member *member, pid_t session) {
    struct tree_sight sight;
    int dir = -1;

    if (!tree_is_daemon(member->pid, session))
        tree_walk_open(tree, member, &dir, &sight);
    return dir;
}

void tree_note_signal(struct tree_heirs *heirs, int signo, pid_t had) {
    heirs->had[signo] = had;
    heirs->until_ticks = (uint64_t)tree_now_ticks();
    for (unsigned i = 0; i < heirs->count; i++)
        heirs->all[i].told &= ~(1U << signo);
}

void tree_note_death(struct tree_heirs *heirs) {
    heirs->until_ticks = (uint64_t)tree_now_ticks();
}

/* Parents come before their children on the list. */
void tree_pass_through(struct tree *tree, struct tree_heirs *heirs, pid_t command, int signo) {
    int dir = tree_proc_open(tree, command);
    bool is_plain = dir >= 0 && is_plain_shell(dir);

    if (dir >= 0)
        close(dir);
    if (!is_plain)
        return;
    tree_list_all(tree);
    prune(tree, heirs);
    for (unsigned i = 0; i < tree->count; i++) {
        struct tree_member *member = &tree->members[i];
        const struct tree_member *parent = tree_list_find(tree, member->parent);
        struct tree_heir *heir = find(heirs, member->pid);

        member->passes = member->pid == command;
        if (!parent || !parent->passes || (dir = open_in_session(tree, member, heirs->session)) < 0)
            continue;
        member->passes = is_plain_shell(dir);
        if (heir || (heir = add(heirs, member, dir)) != NULL)
            tell(heirs, heir, 1U << signo, member, dir);
        close(dir);
    }
    tree_list_clear(tree);
}

static bool is_orphan(const struct tree *tree, const struct tree_member *member) {
    const struct tree_member *parent = tree_list_find(tree, member->parent);

    return !parent || (parent->state != TREE_MEMBER && parent->state != TREE_HIDDEN);
}

/* Returns true if the member is a living heir that is to be waited for. */
static bool pass_to(struct tree *tree, struct tree_heirs *heirs, struct tree_member *member,
                    tree_judge *judge, const void *arg) {
    struct tree_heir *heir = find(heirs, member->pid);
    uint32_t signals = 0;
    bool awaited;
    int dir;

    if (!heir && member->born_ticks > heirs->until_ticks)
        return false;
    dir = open_in_session(tree, member, heirs->session);
    if (dir < 0)
        return false;
    if (!heir)
        heir = add(heirs, member, dir);
    if (heir && !heirs->passed_on)
        heir->of_command = true;
    awaited = heir && judge(arg, heir, &signals);
    if (awaited && signals & ~heir->told) {
        tell(heirs, heir, signals, member, dir);
        heirs->until_ticks = (uint64_t)tree_now_ticks(); /* it may have forked until now */
    }
    close(dir);
    return awaited;
}

/* The children of an heir that ends during a look may be missed in that look. */
bool tree_pass_on(struct tree *tree, struct tree_heirs *heirs, tree_judge *judge, const void *arg) {
    bool lives = false, ended = true;

    for (int looks = 0; !lives && ended && looks < LOOKS; looks++) {
        tree_list_all(tree);
        ended = prune(tree, heirs);
        for (unsigned i = 0; i < tree->count; i++) {
            struct tree_member *member = &tree->members[i];

            if (member->state != TREE_MEMBER || !is_orphan(tree, member))
                continue;
            lives = pass_to(tree, heirs, member, judge, arg) || lives;
            ended = ended || member->state != TREE_MEMBER;
        }
        tree_list_clear(tree);
    }
    heirs->passed_on = true;
    return lives;
}
