#include "supervise/relay.h"

#include <signal.h>

#include "check.h"

enum { HUP = 1 << SIGHUP, INT = 1 << SIGINT, TERM = 1 << SIGTERM, KEYS = INT | 1 << SIGQUIT };

/* The fate of a script's child, long after `signo` went to the group. */
static enum target_action action(int signo, int stop_signo, enum process_input input,
                                 uint32_t ignored) {
    struct relay_termination termination = {.signo = signo,
                                            .stop_signo = stop_signo,
                                            .for_group = true};

    return relay_target_action(&termination,
                               &(struct signal_target){.input = input, .ignored = ignored});
}

/* The fate of a process that a release has sent SIGTERM. */
static enum target_action action_for_release(enum process_input input, uint32_t ignored) {
    return relay_target_action(&(struct relay_termination){.signo = SIGTERM, .is_stop = true},
                               &(struct signal_target){.input = input, .ignored = ignored});
}

int main(void) {
    check(action(SIGHUP, SIGTERM, INPUT_OURS, HUP | TERM | KEYS) == TARGET_WAIT,
          "a step may ignore every signal while it cleans up");
    check(action(SIGHUP, SIGTERM, INPUT_OTHER, HUP) == TARGET_WAIT, "a step may read a pipe");
    check(action(SIGHUP, SIGTERM, INPUT_OTHER, KEYS) == TARGET_TERMINATE,
          "a pipeline in the background is asked to end");
    check(action(SIGHUP, SIGTERM, INPUT_NULL, 0) == TARGET_TERMINATE,
          "so is a server in the background that catches every signal");
    check(action(SIGHUP, SIGUSR1, INPUT_NULL, 0) == TARGET_LEFTOVER,
          "SIGTERM does not replace --signal");
    check(action(SIGHUP, SIGTERM, INPUT_NULL, HUP | KEYS) == TARGET_LEFTOVER,
          "a helper under nohup is left behind");
    check(action(SIGHUP, SIGTERM, INPUT_NULL, TERM | KEYS) == TARGET_LEFTOVER,
          "so is a helper that SIGTERM would not end");
    check(action(SIGINT, SIGTERM, INPUT_OURS, INT) == TARGET_LEFTOVER,
          "so is a worker that leaves Ctrl-C to its parent");
    check(action(SIGTERM, SIGUSR1, INPUT_OURS, 0) == TARGET_WAIT,
          "a step that handles SIGTERM gets no --signal");
    check(relay_target_action(&(struct relay_termination){.signo = SIGINT, .stop_signo = SIGTERM},
                              &(struct signal_target){.is_opaque = true}) == TARGET_LEFTOVER,
          "a process that may ignore the signal is not awaited");
    check(action_for_release(INPUT_NULL, KEYS) == TARGET_WAIT, "a release waits for a cleanup");
    check(action_for_release(INPUT_OURS, TERM) == TARGET_WAIT,
          "it waits for a tool that ignores its signal");
    check(action_for_release(INPUT_NULL, TERM) == TARGET_LEFTOVER,
          "it does not wait for a helper that ignores it");
    return check_done();
}
