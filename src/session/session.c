/* session.c - the loop of the session, its signals, and its end. */
#include "session/session.h"

#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/output.h"
#include "session/dispatch.h"

enum {
    SECOND_SIGNAL_MS = 100, /* a signal within this time of the first counts as a duplicate */
    FINAL_FLUSH_MS = 10000  /* at exit, how long to wait for a client that reads nothing */
};

/* Stops requests from waiting for an unreachable server, and limits the time for closing. Called at
 * the first signal. */
static void stop_waiting_for_server(struct session *s) {
    int64_t by_ms = clock_after(clock_now_ms(), s->set->connect->reply_timeout_ms);

    s->set->store->hurries = true;
    s->close_by_ms = clock_earlier(s->close_by_ms, by_ms);
}

static bool on_signal(void *arg, const struct signalfd_siginfo *info) {
    struct session *s = arg;
    int64_t now_ms = clock_now_ms();

    if (info->ssi_signo == SIGCHLD || info->ssi_signo == SIGWINCH)
        return false;
    if (!s->signo) {
        s->signo = (int)info->ssi_signo;
        s->signalled_ms = now_ms;
        stop_waiting_for_server(s);
    } else if (now_ms - s->signalled_ms > SECOND_SIGNAL_MS) {
        s->second_signal = true;
        input_abort(&s->input);
    }
    return true;
}

/* ---- stages ---- */

static void enter_closing_stage(struct session *s) {
    if (s->stage == SESSION_CLOSING)
        return;
    s->stage = SESSION_CLOSING;
    s->set->store->is_ending = true; /* the time that is left is needed for the releases */
    session_count_closing_time_from(s, clock_now_ms());
    dispatch_wind_down(s);
}

/* During an outage, extends the closing deadline if the user has set --connect-timeout, so that
 * requests sent before the end of stdin can still wait that long for the server. They also wait for
 * a slow lookup. */
static void extend_close_deadline_during_outage(struct session *s) {
    const struct connect_options *connect = s->set->connect;
    int64_t by_ms =
        clock_after(s->outage.since_ms, connect->connect_timeout_ms + connect->reply_timeout_ms);

    if (connect->awaits_server && !s->signo && s->outage.since_ms && by_ms > s->close_by_ms)
        s->close_by_ms = by_ms;
    if (!s->signo && s->set->store->postponed_ms > s->close_by_ms)
        s->close_by_ms = s->set->store->postponed_ms;
}

static void enter_ending_stage(struct session *s) {
    const struct reply reply = {.status = EXIT_SIGNAL_BASE + s->signo, .word = "ending"};

    s->stage = SESSION_ENDING;
    replies_add(&s->replies, NULL, &reply);
    dispatch_wind_down(s);
}

/* Moves the session to SESSION_ENDING after a signal, and to SESSION_CLOSING when the client has
 * quit or gone, stdin has ended, or only lost locks remain after a signal. */
static void update_stage(struct session *s) {
    if (s->signo && s->stage == SESSION_OPEN)
        enter_ending_stage(s);
    if (s->quit || s->replies.gone || s->set->loop->watched_gone ||
        (s->stage == SESSION_ENDING && s->input_is_empty && handles_are_all_lost(s) &&
         !s->queries.count) ||
        (s->input.ended && !input_has_line(&s->input)))
        enter_closing_stage(s);
    if (s->stage == SESSION_CLOSING)
        extend_close_deadline_during_outage(s);
}

/* Returns the final deadline of a closing session. If a release is still unanswered at close_by_ms,
 * adds the connect timeout so that it can reconnect. */
static int64_t final_deadline_ms(const struct session *s) {
    if (clock_now_ms() >= s->close_by_ms && handles_any_releasing(s))
        return clock_after(s->close_by_ms, s->set->connect->connect_timeout_ms);
    return s->close_by_ms;
}

static bool session_can_exit(const struct session *s) {
    if (s->no_memory || s->replies.no_memory)
        return true;
    if (s->stage == SESSION_ENDING && !s->input_is_empty)
        return false; /* first answer the requests that were sent before the signal */
    if (s->stage == SESSION_OPEN || s->handles.by_name.count || s->queries.count)
        return s->stage == SESSION_CLOSING && clock_now_ms() >= final_deadline_ms(s);
    return true;
}

/* ---- the loop ---- */

/* Sleeps until the next event or deadline. Reads stdin only if the session can accept more
 * requests. */
static void sleep_until_event(struct session *s) {
    struct store *store = s->set->store;
    struct pollset pollset = {.deadline_ms = CLOCK_NEVER};
    bool listens = s->stage != SESSION_CLOSING && !s->input.ended;
    int64_t now_ms = clock_now_ms(), busy_until_ms = store_backpressure_until_ms(store);
    /* new requests must wait: see dispatch_accepts_requests() */
    bool waits = busy_until_ms > now_ms;
    bool reads = listens && dispatch_accepts_requests(s) && s->input.length < INPUT_BYTES;
    enum wake wake;
    unsigned in, out;

    store_before_sleep(store, &pollset);
    pollset_wake_by(&pollset, timers_next_ms(&s->handles.timers));
    if (s->stage == SESSION_CLOSING)
        pollset_wake_by(&pollset, final_deadline_ms(s));
    pollset_wake_by(&pollset, outage_due_ms(s));
    if (dispatch_has_ready_line(s) || /* flushing the output may have made room for more requests */
        (s->stage == SESSION_ENDING && !s->input_is_empty && !waits))
        pollset_wake_by(&pollset, 0);
    if (listens && waits)
        pollset_wake_by(&pollset, busy_until_ms);
    in = pollset_add(&pollset, listens ? STDIN_FILENO : -1, POLLRDHUP | (reads ? POLLIN : 0));
    out = pollset_add(&pollset, s->replies.gone ? -1 : s->replies.fd,
                      replies_pending(&s->replies) ? POLLOUT : 0);
    wake = loop_wait_pollset(s->set->loop, &pollset);
    store_after_sleep(store, &pollset);
    if (pollset_revents(&pollset, out) & (POLLERR | POLLHUP | POLLNVAL))
        replies_on_reader_gone(&s->replies);
    if (pollset_revents(&pollset, in) & (POLLHUP | POLLRDHUP | POLLERR))
        s->hung_up = true;
    if (reads && pollset_revents(&pollset, in))
        input_read(&s->input, STDIN_FILENO, s->set->messages);
    else if (s->stage == SESSION_ENDING && !waits && wake != WAKE_STOP &&
             !dispatch_has_ready_line(s))
        s->input_is_empty = true;
}

/* Prints the store's pending warning about a server that it could not identify. A session
 * reconnects automatically, so this can happen at any time. */
static void warn_unidentified_server(struct session *s) {
    char *text = s->set->store->unchecked.text;

    if (*text)
        message_warning(s->set->messages, "%s", text);
    *text = '\0';
}

/* The main loop. It handles the store's events before the client's requests, so that after a system
 * suspend an expired lock is reported as lost first. */
static void run_event_loop(struct session *s) {
    struct lock_event event;

    while (!session_can_exit(s)) {
        while (lock_next(s->set->store, &event)) {
            dispatch_event(s, &event);
            if (event.type == LOCK_LOST) /* report a loss at once, before the other events */
                replies_flush(&s->replies);
        }
        warn_unidentified_server(s);
        handles_run_timers(s);
        outage_poll(s);
        dispatch_lines(s);
        update_stage(s);
        replies_flush(&s->replies);
        if (!session_can_exit(s))
            sleep_until_event(s);
    }
}

/* ---- the end ---- */

static void warn_unreleased(const struct session *s) {
    char left[DURATION_TEXT_BYTES];

    duration_format_rounded(left, s->handles.unreleased_until_ms - clock_now_ms());
    if (s->handles.unreleased_until_ms == CLOCK_NEVER)
        message_warning(s->set->messages, "%u lock%s could not be released: use vlock break",
                        s->handles.unreleased, s->handles.unreleased == 1 ? "" : "s");
    else
        message_warning(s->set->messages, "%u lock%s could not be released: the last expires in %s",
                        s->handles.unreleased, s->handles.unreleased == 1 ? "" : "s", left);
}

/* Answers `quit` and writes the remaining output. Gives up if the client reads nothing for
 * FINAL_FLUSH_MS. */
static void flush_final_output(struct session *s) {
    struct pollfd reader = {.fd = s->replies.fd, .events = POLLOUT};

    if (s->quit)
        task_answer_word(s, s->quit, s->handles.unreleased ? EXIT_UNREACHABLE : EXIT_DONE,
                         s->handles.unreleased ? "unanswered" : "bye");
    replies_flush(&s->replies);
    while (replies_pending(&s->replies) && !s->replies.gone && !s->second_signal &&
           loop_wait(s->set->loop, &reader, 1, clock_now_ms() + FINAL_FLUSH_MS) != WAKE_DEADLINE)
        replies_flush(&s->replies);
    if (s->replies.write_errno)
        message_warning(s->set->messages, "cannot write to stdout: %s",
                        strerror(s->replies.write_errno));
    else if (replies_pending(&s->replies) && !s->replies.gone)
        message_warning(s->set->messages, "the last answers were not read");
}

static int finish_session(struct session *s) {
    if (s->no_memory || s->replies.no_memory) {
        message_warning(s->set->messages, "out of memory: the locks expire by themselves");
        return EXIT_SYSTEM;
    }
    handles_withdraw_and_count_unreleased(s);
    dispatch_answer_remaining(s);
    flush_final_output(s);
    if (s->handles.unreleased)
        warn_unreleased(s);
    if (s->handles.unreleased)
        return EXIT_UNREACHABLE;
    if (s->handles.lost)
        return EXIT_NOT_OWNED;
    return s->replies.write_errno ? EXIT_CANNOT_WRITE : EXIT_DONE;
}

/* Raises the soft limit on open files to the hard limit. In the local store, a lock that has its
 * own descriptor needs no renewals. */
static void raise_fd_limit(void) {
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

int session_serve(const struct session_settings *settings, int *signo) {
    struct session *s = session_new(settings);
    struct error why = {0};
    int status = EXIT_SYSTEM;

    *signo = 0;
    if (!s) {
        error_set(&why, FAILED, EXIT_SYSTEM, "out of memory");
        message_error(settings->messages, &why);
        return EXIT_SYSTEM;
    }
    raise_fd_limit();
    settings->connect->on_outage = outage_on_change;
    settings->connect->on_outage_arg = &s->outage;
    replies_init(&s->replies, settings, output_reopen_nonblocking(STDOUT_FILENO));
    if (loop_catch_signals(settings->loop, on_signal, s, &why) == DONE) {
        replies_add_ready(&s->replies);
        run_event_loop(s);
        status = finish_session(s);
    } else {
        message_error(settings->messages, &why);
    }
    *signo = s->signo;
    settings->connect->on_outage = NULL;
    session_free(s);
    return status;
}
