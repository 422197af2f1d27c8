#include "supervise/run_options.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "check.h"
#include "conf/options/conflicts.h"
#include "conf/options/hints.h"
#include "store/store.h"

enum { MOST_WORDS = 24 };

/* `vlock run LINE x -- true`, settled for a lock of `ttl_ms`. Words of the line are separated by
 * one blank. */
static enum outcome settle(const char *line, int64_t ttl_ms, struct run_options *out,
                           struct error *why) {
    static char words[512];
    char *argv[MOST_WORDS + 5] = {NULL}, *at = words;
    struct options options;
    size_t count = 0;

    snprintf(words, sizeof words, "run %s%sx -- true", line, *line ? " " : "");
    for (char *word; (word = strsep(&at, " ")) && count < MOST_WORDS;)
        argv[count++] = word;
    *out = (struct run_options){.signo = -7};
    *why = (struct error){0};
    if (options_parse(argv, &options, why) != DONE)
        return options.unknown ? hint_unknown_option(&options, FOR_RUN, why) : FAILED;
    if (options_reject_unsupported(&options, "run", FOR_RUN, why) != DONE ||
        conflicts_check(&options, why) != DONE)
        return FAILED;
    return run_options_read(out, &options, ttl_ms, why);
}

static struct run_options settled(const char *line, int64_t ttl_ms) {
    struct run_options options;
    struct error why;

    if (settle(line, ttl_ms, &options, &why) != DONE)
        check(false, "'%s' is understood, but: %s", line, why.text);
    return options;
}

static void refused(const char *line, int64_t ttl_ms, const char *sentence) {
    struct run_options options;
    struct error why;
    bool well = settle(line, ttl_ms, &options, &why) == FAILED && why.status == EXIT_USAGE &&
                options.signo == -7 && strcmp(why.text, sentence) == 0;

    check(well, "'%s' is 64: %s%s%s", line, sentence, well ? "" : ", not: ", well ? "" : why.text);
}

static void test_defaults(void) {
    struct run_options options = settled("", 60000);

    check(options.signo == SIGTERM && options.kill_after_ms == 5000 &&
              options.max_runtime_ms == CLOCK_NEVER && options.hold_for_ms == 0 &&
              !options.leave_children && !options.reenter && options.on_lost == LOST_STOP &&
              !options.hook,
          "nothing asked for is TERM, KILL after 5 s, no bound, stop");
    check(!options.has_signal && !options.has_kill_after && !options.stop_children,
          "a default does not count as given");
    check(settled("", 6000).kill_after_ms == 1000, "a short lease has a sixth of itself for KILL");
    check(settled("", 1).kill_after_ms == 0, "and the shortest nothing");
    check(settled("", TTL_NONE).kill_after_ms == 5000, "a lock that never expires 5 s");
}

static void test_given(void) {
    struct run_options options =
        settled("--signal=sigint --kill-after 250ms --max-runtime 1h30m --hold-for .5 "
                "--leave-children --on-lost warn",
                60000);

    check(options.signo == SIGINT && options.kill_after_ms == 250 &&
              options.max_runtime_ms == 5400000 && options.hold_for_ms == 500 &&
              options.leave_children && !options.reenter && options.on_lost == LOST_WARN &&
              !options.hook,
          "what is given is taken");
    options = settled("--signal TERM --kill-after 5s --stop-children", 60000);
    check(options.has_signal && options.has_kill_after && options.stop_children,
          "an option counts as given even with its default value");
    options = settled("--reenter --on-lost=exec:page=me --signal 9", TTL_NONE);
    check(options.signo == SIGKILL && options.reenter && options.on_lost == LOST_EXEC &&
              strcmp(options.hook, "page=me") == 0,
          "a hook is everything behind exec:");
    check(settled("--on-lost stop", 60000).on_lost == LOST_STOP, "stop can be said");
    check(settled("--kill-after 10m", TTL_NONE).kill_after_ms == 600000,
          "without a lease to lose KILL may come late");
    check(settled("--kill-after 29.148s", 60000).kill_after_ms == 29148,
          "the longest time for KILL that a refusal names is taken");
    check(settled("--leave-children --leave-children", 60000).leave_children,
          "to say yes twice is once");
}

static void test_refused(void) {
    refused("--kill-after 29.149s", 60000,
            "--kill-after 29.149s leaves too little time to renew a lease of 60s: use at most "
            "29.148s, or at least -t 61s");
    refused(
        "--kill-after 1ms", 5,
        "--kill-after 1ms does not fit into a lease of 5ms: leave it out, or use at least -t 1s");
    refused("--hold-for 5m --reenter", 60000,
            "--hold-for and --reenter do not go together: --hold-for needs a lock that this run "
            "acquires itself: use one of them");
    refused("--hold-for 5m", TTL_NONE,
            "--hold-for with a lock that never expires: the lock would never be released: set a "
            "TTL with -t");
    refused("--on-lost=exec:", 60000, "no command in --on-lost=exec: write --on-lost=exec:CMD");
    refused("--on-lost=exec:\t", 60000, "no command in --on-lost=exec: write --on-lost=exec:CMD");
    refused("--on-lost=kill", 60000,
            "bad value 'kill' in --on-lost: use stop, stop-if-taken, warn or exec:CMD");
    refused("--on-lost=", 60000,
            "bad value '' in --on-lost: use stop, stop-if-taken, warn or exec:CMD");
    refused("--on-lost=Stop", 60000,
            "bad value 'Stop' in --on-lost: use stop, stop-if-taken, warn or exec:CMD");
    refused("--leave-children=no", 60000, "option '--leave-children' takes no value");
    refused("--reenter=", 60000, "option '--reenter' takes no value");
    refused("--keep-alive 1", 60000, "'run' takes no option '--keep-alive'");
    refused("-k 5", 60000,
            "unknown option '-k': for the time from TERM to KILL: --kill-after DUR; for the "
            "lease: --ttl TTL");
}

static void test_signals_refused(void) {
    static const char *const none[] = {"", "0", "TREM", "32", "65", "-1", "RTMIN+31"};
    static const char *const freezing[] = {"STOP", "SIGTSTP", "ttin", "22"};
    char line[64], sentence[256];

    for (size_t i = 0; i < sizeof none / sizeof *none; i++) {
        snprintf(line, sizeof line, "--signal=%s", none[i]);
        snprintf(sentence, sizeof sentence,
                 "bad value '%s' in --signal: use a name such as TERM or INT, or a number "
                 "from 1 to 64",
                 none[i]);
        refused(line, 60000, sentence);
    }
    for (size_t i = 0; i < sizeof freezing / sizeof *freezing; i++) {
        snprintf(line, sizeof line, "--signal %s", freezing[i]);
        snprintf(sentence, sizeof sentence,
                 "--signal %s would freeze the command, not end it: use TERM, INT or another",
                 freezing[i]);
        refused(line, 60000, sentence);
    }
}

static void test_durations_refused(void) {
    static const char *const options[] = {"kill-after", "max-runtime", "hold-for"};
    static const char *const bad[] = {"0", "0ms", "-1", "-1h5m", "", "1e3", "5x", "none", "-5x"};
    enum { LESS = 4 };
    char line[64], sentence[256];

    for (size_t i = 0; i < 3; i++)
        for (size_t j = 0; j < sizeof bad / sizeof *bad; j++) {
            snprintf(line, sizeof line, "--%s=%s", options[i], bad[j]);
            snprintf(sentence, sizeof sentence, "bad value '%s' in --%s: %s", bad[j], options[i],
                     j < LESS ? "it must be more than 0: use 1ms to 104249991d"
                              : "use a number with ms, s, m, h or d, as in 1.5s or 1h30m");
            refused(line, 60000, sentence);
        }
    refused("--kill-after=0.0001", 60000,
            "bad value '0.0001' in --kill-after: it must be whole milliseconds, from 1ms to "
            "104249991d");
}

static void test_twice(void) {
    struct run_options options =
        settled("--signal TERM --kill-after 1s --max-runtime 1s --hold-for 1s "
                "--on-lost stop --signal INT --kill-after 2s",
                60000);

    check(options.signo == SIGINT && options.kill_after_ms == 2000 &&
              options.max_runtime_ms == 1000,
          "of two values the last counts");
    options = settled("--hold-for 1s --on-lost stop --hold-for 2s --on-lost warn --max-runtime=9s "
                      "--max-runtime=3s",
                      60000);
    check(options.hold_for_ms == 2000 && options.on_lost == LOST_WARN &&
              options.max_runtime_ms == 3000,
          "the last counts, however it is written");
    check(settled("--signal nonsense --signal INT", 60000).signo == SIGINT,
          "what does not count is not looked at");
}

int main(void) {
    test_defaults();
    test_given();
    test_refused();
    test_signals_refused();
    test_durations_refused();
    test_twice();
    return check_done();
}
