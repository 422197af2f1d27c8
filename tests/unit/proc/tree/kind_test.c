/* kind_test.c - the kind of a process, for the facts that real programs have. */
#include "proc/tree/kind.h"

#include "check.h"

#define IN_JOB       .session = SESSION_OF_JOB, .has_leader = true
#define OWN_SESSION  .session = SESSION_OTHER, .has_leader = true
#define NO_LEADER    .session = SESSION_OTHER
#define RUNS_OUTPUT  .output = SHARING_YES
#define RUNS_STREAMS .input = INPUT_OURS, RUNS_OUTPUT

static const struct {
    const char *program;
    struct process_facts facts;
    enum kind kind;
} rows[] = {
    {"work &", {IN_JOB, .input = INPUT_NULL, RUNS_OUTPUT}, KIND_WORKER},
    {"Popen() in a job with its own log", {IN_JOB, .input = INPUT_OURS}, KIND_WORKER},
    {"a leader's worker with a socket", {IN_JOB, RUNS_STREAMS, .listens = true}, KIND_WORKER},
    {"a tool under sudo, whose streams are hidden",
     {IN_JOB, .input = INPUT_UNKNOWN, .output = SHARING_UNKNOWN},
     KIND_WORKER},
    {"work >log 2>&1 &", {IN_JOB, .input = INPUT_NULL}, KIND_REDIRECTED},
    {"dump > >(xz >f)", {IN_JOB, .input = INPUT_PIPE, RUNS_OUTPUT}, KIND_FILTER},
    {"ssh -W under ControlPersist",
     {IN_JOB, .input = INPUT_PIPE, .has_writer = true, RUNS_OUTPUT},
     KIND_LOGGER},
    {"nohup work &", {IN_JOB, .input = INPUT_NULL, RUNS_OUTPUT, .ignores_hup = true}, KIND_NOHUP},
    {"nohup server &", {IN_JOB, RUNS_OUTPUT, .ignores_hup = true, .listens = true}, KIND_SERVER},
    {"server | nohup logger &",
     {IN_JOB, .input = INPUT_PIPE, .has_writer = true, .ignores_hup = true},
     KIND_SERVER},
    {"sudo sh -c 'server &'",
     {IN_JOB, .input = INPUT_UNKNOWN, .output = SHARING_UNKNOWN, .is_left_by_sudo = true},
     KIND_DETACHED},
    {"a rollback's nohup server &, in a run under nohup",
     {IN_JOB, .input = INPUT_NULL, RUNS_OUTPUT, .listens = true, .may_be_nohup = true},
     KIND_SERVER},
    {"git credential-cache--daemon", {IN_JOB, .input = INPUT_NULL, .listens = true}, KIND_SERVER},
    {"the guard of a nested run", {OWN_SESSION, .is_guard = true}, KIND_WORKER},

    {"setsid -f work", {OWN_SESSION, RUNS_STREAMS}, KIND_DAEMON},
    {"setsid -w work, after a cancel",
     {.session = SESSION_AWAITED, .has_leader = true, RUNS_STREAMS},
     KIND_WORKER},
    {"setsid -w work, after a cancel of the group",
     {.session = SESSION_MAYBE_AWAITED, .has_leader = true, RUNS_STREAMS},
     KIND_WORKER},
    {"setsid -f server, after a cancel of the group",
     {.session = SESSION_MAYBE_AWAITED, .has_leader = true, RUNS_STREAMS, .listens = true},
     KIND_DAEMON},
    {"setsid -f work >log 2>&1, after a cancel of the group",
     {.session = SESSION_MAYBE_AWAITED, .has_leader = true, .input = INPUT_OURS},
     KIND_DAEMON},
    {"setsid work &, after a cancel",
     {.session = SESSION_AWAITED, .has_leader = true, .input = INPUT_NULL, RUNS_OUTPUT},
     KIND_DAEMON},
    {"Popen(start_new_session=True) with a log, after a cancel",
     {.session = SESSION_AWAITED, .has_leader = true, .input = INPUT_OURS},
     KIND_DETACHED},

    {"su -c 'work </dev/null >log 2>&1', after a cancel",
     {.session = SESSION_AWAITED, .input = INPUT_NULL},
     KIND_WORKER},
    {"timeout 1h su -c 'dump | xz': the dump", {NO_LEADER, RUNS_STREAMS}, KIND_WORKER},
    {"su -c 'work &'", {NO_LEADER, .input = INPUT_NULL, RUNS_OUTPUT}, KIND_DETACHED},
    {"su -c 'dump > >(xz >f)'", {NO_LEADER, .input = INPUT_PIPE}, KIND_DETACHED},
    {"a server that forks twice and keeps its streams",
     {NO_LEADER, RUNS_STREAMS, .listens = true},
     KIND_DAEMON},
    {"su -c 'work &' in a container",
     {NO_LEADER, .input = INPUT_UNKNOWN, .output = SHARING_HIDDEN},
     KIND_DETACHED},
    {"su -c 'server &'", {NO_LEADER, RUNS_OUTPUT, .listens = true}, KIND_DAEMON},
    {"su -c 'server | logger &'",
     {NO_LEADER, .input = INPUT_PIPE, .has_writer = true},
     KIND_DAEMON},
    {"su -c 'nohup work &'", {NO_LEADER, RUNS_OUTPUT, .ignores_hup = true}, KIND_DAEMON},
    {"start-stop-daemon --no-close >>log 2>&1", {NO_LEADER, .input = INPUT_OURS}, KIND_DAEMON},
    {"su -c 'nohup work', after a cancel",
     {.session = SESSION_AWAITED, .ignores_hup = true},
     KIND_NOHUP},
    {"dump | setsid -w work, after a cancel",
     {.session = SESSION_AWAITED, .has_leader = true, .input = INPUT_PIPE, RUNS_OUTPUT},
     KIND_DETACHED},
    {"a server that forks twice and keeps its input",
     {NO_LEADER, .input = INPUT_OURS, .listens = true},
     KIND_DAEMON},
    {"nohup setsid -w work, after a cancel",
     {.session = SESSION_AWAITED, .has_leader = true, RUNS_STREAMS, .ignores_hup = true},
     KIND_DAEMON},
    {"setsid -w work <&-, after a cancel",
     {.session = SESSION_AWAITED, .has_leader = true, .input = INPUT_UNKNOWN, RUNS_OUTPUT},
     KIND_DAEMON},
    {"another user's daemon, whose streams are hidden",
     {NO_LEADER, .input = INPUT_UNKNOWN, .output = SHARING_UNKNOWN},
     KIND_DAEMON},
};

int main(void) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(kind_of(&rows[i].facts) == rows[i].kind, "%s is of kind %d", rows[i].program,
              (int)rows[i].kind);
    return check_done();
}
