/* kind.c - classifies a descendant of the command by its facts. */
#include "proc/tree/kind.h"

/* An output that cannot be seen, such as another user's, counts as the run's here. nohup
 * passes on any output but a terminal, so there the run's output is no sign of a worker. */
static enum kind kind_in_session_of_job(const struct process_facts *facts) {
    bool has_output = facts->output != SHARING_NO && !facts->may_be_nohup;
    bool is_attached = facts->input == INPUT_OURS || (has_output && facts->input != INPUT_PIPE);

    if (facts->is_left_by_sudo)
        return KIND_DETACHED;
    if (facts->ignores_hup)
        return facts->listens || facts->has_writer ? KIND_SERVER : KIND_NOHUP;
    if (is_attached)
        return KIND_WORKER;
    if (facts->listens)
        return KIND_SERVER;
    if (facts->input == INPUT_PIPE)
        return facts->has_writer ? KIND_LOGGER : KIND_FILTER;
    return KIND_REDIRECTED;
}

/* A session whose leader lives is a daemon's, unless the job was waiting for it, as for `setsid -w`
 * or for Python's subprocess.run(start_new_session=True). */
static enum kind kind_in_session_with_leader(const struct process_facts *facts) {
    bool has_input = facts->input != INPUT_NULL && facts->input != INPUT_UNKNOWN;

    if (facts->session == SESSION_OTHER || facts->ignores_hup || facts->listens)
        return KIND_DAEMON;
    if (facts->input == INPUT_OURS && facts->output == SHARING_YES)
        return KIND_WORKER;
    return facts->session == SESSION_AWAITED && has_input ? KIND_DETACHED : KIND_DAEMON;
}

/* A session without its leader holds either what a job under su(1) has left, or a daemon that has
 * forked twice. A daemon gives up the run's output, or listens. */
static enum kind kind_in_session_without_leader(const struct process_facts *facts) {
    bool has_our_output = facts->output == SHARING_YES;

    if (facts->session == SESSION_AWAITED)
        return facts->ignores_hup ? KIND_NOHUP : KIND_WORKER;
    if (facts->ignores_hup || facts->listens || facts->has_writer)
        return KIND_DAEMON;
    if (has_our_output && facts->input == INPUT_OURS)
        return KIND_WORKER;
    if (facts->output == SHARING_HIDDEN) /* a needless wait is better than an overlap */
        return KIND_DETACHED;
    return has_our_output || facts->input == INPUT_PIPE ? KIND_DETACHED : KIND_DAEMON;
}

enum kind kind_of(const struct process_facts *facts) {
    if (facts->is_guard) /* it has left the session, but its children are found only through it */
        return KIND_WORKER;
    if (facts->session == SESSION_OF_JOB)
        return kind_in_session_of_job(facts);
    return facts->has_leader ? kind_in_session_with_leader(facts)
                             : kind_in_session_without_leader(facts);
}
