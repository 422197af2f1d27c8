#include "supervise/relay.h"

#include <signal.h>

#include "check.h"

enum { HUP = 1 << SIGHUP, INT = 1 << SIGINT, TERM = 1 << SIGTERM, KEYS = INT | 1 << SIGQUIT };

/* The fate of a script's child, long after `signo` went to the group. */
static enum heir_fate fate(int signo, int stop_signo, enum tree_input input, uint32_t ignored) {
    struct relay_ending ending = {.signo = signo, .stop_signo = stop_signo, .for_group = true};

    return relay_fate(&ending, &(struct tree_heir){.input = input, .ignored = ignored});
}

int main(void) {
    check(fate(SIGHUP, SIGTERM, TREE_INPUT_OURS, HUP | TERM | KEYS) == HEIR_AWAITED,
          "a step may ignore every signal while it cleans up");
    check(fate(SIGHUP, SIGTERM, TREE_INPUT_OTHER, HUP) == HEIR_AWAITED, "a step may read a pipe");
    check(fate(SIGHUP, SIGTERM, TREE_INPUT_OTHER, KEYS) == HEIR_ASKED,
          "a pipeline in the background is asked to end");
    check(fate(SIGHUP, SIGTERM, TREE_INPUT_NULL, 0) == HEIR_ASKED,
          "so is a server in the background that catches every signal");
    check(fate(SIGHUP, SIGUSR1, TREE_INPUT_NULL, 0) == HEIR_LEFT,
          "SIGTERM does not replace --signal");
    check(fate(SIGHUP, SIGTERM, TREE_INPUT_NULL, HUP | KEYS) == HEIR_LEFT,
          "a helper under nohup is left behind");
    check(fate(SIGHUP, SIGTERM, TREE_INPUT_NULL, TERM | KEYS) == HEIR_LEFT,
          "so is a helper that SIGTERM would not end");
    check(fate(SIGINT, SIGTERM, TREE_INPUT_OURS, INT) == HEIR_LEFT,
          "so is a worker that leaves Ctrl-C to its parent");
    check(fate(SIGTERM, SIGUSR1, TREE_INPUT_OURS, 0) == HEIR_AWAITED,
          "a step that handles SIGTERM gets no --signal");
    check(relay_fate(&(struct relay_ending){.signo = SIGINT, .stop_signo = SIGTERM},
                     &(struct tree_heir){.is_opaque = true}) == HEIR_LEFT,
          "a process that may ignore the signal is not awaited");
    return check_done();
}
