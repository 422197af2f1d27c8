/* cancel_test.c - the table of cancel.h: when a step gets --signal and SIGKILL. */
#include "supervise/cancel.h"

#include "check.h"

enum { ASKED_MS = 1000000, MAX_SIGNALS = 3 };

/* All times count from the first request to stop. */
static const struct {
    const char *sentence;
    int signo;
    unsigned pending;
    int64_t kill_after_ms;
    struct {
        int signo;
        int64_t at_ms;
    } to_group[MAX_SIGNALS];
    struct stop_times wanted;
} rows[] = {
    {"without a signal, a step is stopped at once", SIGTERM, 0, 5000, {{0}}, {0, 5000}},
    {"after TERM it has one more second", SIGTERM, 0, 5000, {{SIGTERM, -50}}, {5000, 6000}},
    {"but not more than --kill-after", SIGTERM, 0, 200, {{SIGTERM, -50}}, {200, 400}},
    {"a slow trap takes no time from it", SIGTERM, 0, 5000, {{SIGTERM, -4999}}, {5000, 6000}},
    {"an old signal does not count", SIGTERM, 0, 5000, {{SIGTERM, -5000}}, {0, 5000}},
    {"after HUP, TERM has all its time", SIGTERM, 0, 5000, {{SIGHUP, -50}}, {5000, 10000}},
    {"so it has after INT", SIGTERM, 0, 5000, {{SIGINT, -50}}, {5000, 10000}},
    {"after TERM, INT has nine tenths", SIGINT, 0, 5000, {{SIGTERM, -50}}, {5000, 9500}},
    {"so has a real-time signal", 47, 0, 5000, {{SIGTERM, -50}}, {5000, 9500}},
    {"after INT, INT is only repeated", SIGINT, 0, 5000, {{SIGINT, -50}}, {5000, 6000}},
    {"KILL is never delayed", SIGKILL, 1 << SIGTERM, 5000, {{SIGTERM, -50}}, {0, 0}},
    {"a pending signal counts", SIGTERM, 1 << SIGTERM, 5000, {{0}}, {5000, 6000}},
    {"further signals do not restart the wait",
     SIGTERM,
     0,
     5000,
     {{SIGTERM, -4000}, {SIGTERM, 2000}, {SIGHUP, 4000}},
     {5000, 6000}},
    {"a later HUP does not undo a TERM",
     SIGTERM,
     0,
     5000,
     {{SIGTERM, -4000}, {SIGHUP, 2000}},
     {5000, 6000}},
    {"a HUP does not revive an old TERM",
     SIGTERM,
     0,
     5000,
     {{SIGTERM, -60000}, {SIGHUP, -50}},
     {5000, 10000}},
};

int main(void) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct run_options options = {.signo = rows[i].signo,
                                            .kill_after_ms = rows[i].kill_after_ms};
        struct cancel cancel = {0};
        struct stop_times times;

        for (size_t j = 0; j < MAX_SIGNALS && rows[i].to_group[j].signo; j++) {
            cancel.asked_ms = rows[i].to_group[j].at_ms < 0 ? 0 : ASKED_MS;
            cancel_record_signal(&cancel, &options, rows[i].to_group[j].signo,
                                 ASKED_MS + rows[i].to_group[j].at_ms);
        }
        cancel.asked_ms = ASKED_MS;
        times = cancel_when_to_stop(&cancel, &options, rows[i].pending);
        check(times.signal_at_ms == ASKED_MS + rows[i].wanted.signal_at_ms &&
                  times.kill_at_ms == ASKED_MS + rows[i].wanted.kill_at_ms,
              "%s", rows[i].sentence);
    }
    check(cancel_when_to_stop(&(struct cancel){1 << SIGTERM, ASKED_MS, ASKED_MS,
                                               .has_missed_some = true},
                              &(struct run_options){.signo = SIGTERM, .kill_after_ms = 5000}, 0)
                  .kill_at_ms == ASKED_MS + 9500,
          "TERM has nine tenths of --kill-after if a process has missed it");
    return check_done();
}
