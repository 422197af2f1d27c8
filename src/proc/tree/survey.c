/* survey.c - lists all descendants, in order to record or sum up their facts (facts.c). */
#include <unistd.h>

#include "proc/tree/internal.h"

/* Parents come first in the list. A leader that the signal has just ended is still a zombie. */
void tree_record_awaited_sessions(struct tree *tree) {
    struct tree_job *job = &tree->job;
    struct kind_set selected = tree->selected;

    tree->selected = (struct kind_set){ALL_KINDS, ALL_KINDS};
    tree_list_all(tree);
    for (unsigned i = 0; i < tree->count && job->awaited_count < TREE_MAX_SESSIONS; i++) {
        pid_t pid = tree->members[i].pid;
        const struct tree_member *parent = tree_list_find_parent(tree, &tree->members[i]);

        if (parent && getsid(pid) == pid && !tree_is_awaited_session(tree, pid) &&
            (getsid(parent->pid) == job->session ||
             tree_is_awaited_session(tree, getsid(parent->pid))))
            tree->awaited_sessions[job->awaited_count++] = pid;
    }
    tree_list_clear(tree);
    tree->selected = selected;
}

static void record_if_left_by_sudo(void *arg, pid_t pid) {
    struct tree *tree = arg;
    bool is_command = pid == tree->unreaped_child;

    if (!is_command && tree->job.left_count < TREE_MAX_LEFT && tree_may_not_signal(pid))
        tree->left_by_sudo[tree->job.left_count++] = pid;
}

void tree_record_left_by_sudo(struct tree *tree) {
    if (tree->job.was_signalled)
        return;
    tree->job.was_signalled = true;
    tree_choose_method(tree);
    tree->self = getpid();
    tree_proc_each_own_child(record_if_left_by_sudo, tree);
}

bool tree_has_only_left_by_sudo(struct tree *tree) {
    bool has_left = false, has_other = false;

    tree_list_all(tree);
    for (unsigned i = 0; i < tree->count; i++) {
        const struct tree_member *member = &tree->members[i];

        if (!tree_member_is_living(member) || tree_list_find_parent(tree, member))
            continue;
        *(tree_is_left_by_sudo(tree, member->pid) ? &has_left : &has_other) = true;
    }
    tree_list_clear(tree);
    return has_left && !has_other && !tree->unlisted;
}

/* The survey is incomplete if a process ends meanwhile: it may have written to the pipe of a
 * process that we took for a logger, and that is now a filter. It is also incomplete while a killed
 * session leader is still there, as when su(1) has not waited for its shell: until that leader is
 * gone, the work in its session looks like a daemon. So does a filter in another session while a
 * helper keeps its pipe open. */
struct tree_survey tree_survey(struct tree *tree, pid_t group) {
    struct tree_survey survey = {.ignored = UINT32_MAX};
    struct kind_set selected = tree->selected;
    bool keeps_pipes = tree_keeps_pipes_open(tree);

    tree->selected =
        (struct kind_set){tree->job.interrupted.before | ALL_BUT_DAEMONS, ALL_BUT_DAEMONS};
    tree_list_all(tree);
    for (unsigned i = tree->count; i-- > 0;) {
        struct tree_member *member = &tree->members[i];
        struct proc_stat info;
        unsigned *found;
        int dir;

        survey.is_incomplete |= member->is_killed_leader;
        if (!tree_walk_confirm_alive(tree, member, &dir, &info))
            continue;
        found =
            tree_is_from_before_signal(tree, &info) ? &survey.kinds.before : &survey.kinds.after;
        /* Skip the search for a socket if the kind that the process would have without one is
         * already found: a server would not lengthen the wait. */
        if (!tree_list_find_parent(tree, member))
            *found |= tree_read_kind(tree, member->pid, dir, &info, *found | 1 << KIND_SERVER);
        if (getpgid(member->pid) == group)
            survey.ignored &= info.ignored;
        if (dir >= 0)
            close(dir);
    }
    survey.is_incomplete |= tree->changed || tree->unlisted || (keeps_pipes && tree->count);
    tree_list_clear(tree);
    tree->selected = selected;
    return survey;
}
