/* session.c - the loop of the session, its signals, and its end. */
#include "session/session.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/output.h"
#include "lock/note.h"
#include "session/internal.h"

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
        s->input_ended = s->second_signal = true;
        s->input_length = 0;
    }
    return true;
}

/* ---- stages ---- */

static void enter_closing_stage(struct session *s) {
    if (s->stage == SESSION_CLOSING)
        return;
    s->stage = SESSION_CLOSING;
    s->set->store->is_ending = true; /* the time that is left is needed for the releases */
    s->close_by_ms = clock_after(clock_now_ms(), s->set->connect->reply_timeout_ms);
    session_wind_down(s);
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

/* Returns true if the session has handles, all of them are LOST, and no query is pending. */
static bool has_only_lost_locks(const struct session *s) {
    for (struct table_entry *entry = table_walk(&s->handles, NULL); entry;
         entry = table_walk(&s->handles, entry))
        if (((struct handle *)entry->owner)->state != HANDLE_LOST)
            return false;
    return s->handles.count && !s->queries;
}

static void enter_ending_stage(struct session *s) {
    const struct reply reply = {.status = EXIT_SIGNAL_BASE + s->signo, .word = "ending"};

    s->stage = SESSION_ENDING;
    session_write_reply(s, NULL, &reply);
    session_wind_down(s);
}

/* Moves the session to SESSION_ENDING after a signal, and to SESSION_CLOSING when the client has
 * quit or gone, stdin has ended, or only lost locks remain after a signal. */
static void update_stage(struct session *s) {
    if (s->signo && s->stage == SESSION_OPEN)
        enter_ending_stage(s);
    if (s->quit || s->output_gone || s->set->loop->watched_gone ||
        (s->stage == SESSION_ENDING && s->input_is_empty && has_only_lost_locks(s)) ||
        (s->input_ended && !memchr(s->input, '\n', s->input_length)))
        enter_closing_stage(s);
    if (s->stage == SESSION_CLOSING)
        extend_close_deadline_during_outage(s);
}

/* Returns the final deadline of a closing session. If a release is still unanswered at close_by_ms,
 * adds the connect timeout so that it can reconnect. */
static int64_t final_deadline_ms(const struct session *s) {
    for (struct table_entry *entry = table_walk(&s->handles, NULL);
         entry && clock_now_ms() >= s->close_by_ms; entry = table_walk(&s->handles, entry))
        if (((struct handle *)entry->owner)->state == HANDLE_RELEASING)
            return clock_after(s->close_by_ms, s->set->connect->connect_timeout_ms);
    return s->close_by_ms;
}

static bool session_can_exit(const struct session *s) {
    if (s->no_memory)
        return true;
    if (s->stage == SESSION_ENDING && !s->input_is_empty)
        return false; /* first answer the requests that were sent before the signal */
    if (s->stage == SESSION_OPEN || s->handles.count || s->queries)
        return s->stage == SESSION_CLOSING && clock_now_ms() >= final_deadline_ms(s);
    return true;
}

/* ---- the loop ---- */

/* Sleeps until the next event or deadline. Reads stdin only if the session can accept more
 * requests. */
static void sleep_until_event(struct session *s) {
    struct store *store = s->set->store;
    struct pollset pollset = {.deadline_ms = CLOCK_NEVER};
    bool listens = s->stage != SESSION_CLOSING && !s->input_ended;
    int64_t now_ms = clock_now_ms(), busy_until_ms = store_backpressure_until_ms(store);
    /* new requests must wait: see session_can_accept_requests() */
    bool waits = busy_until_ms > now_ms;
    bool reads = listens && session_can_accept_requests(s) && s->input_length < INPUT_BYTES;
    enum wake wake;
    unsigned in, out;

    store_before_sleep(store, &pollset);
    pollset_wake_by(&pollset, timers_next_ms(&s->timers));
    if (s->stage == SESSION_CLOSING)
        pollset_wake_by(&pollset, final_deadline_ms(s));
    pollset_wake_by(&pollset, session_outage_due_ms(s));
    if (session_has_ready_lines(s) || /* flushing the output may have made room for more requests */
        (s->stage == SESSION_ENDING && !s->input_is_empty && !waits))
        pollset_wake_by(&pollset, 0);
    if (listens && waits)
        pollset_wake_by(&pollset, busy_until_ms);
    in = pollset_add(&pollset, listens ? STDIN_FILENO : -1, POLLRDHUP | (reads ? POLLIN : 0));
    out = pollset_add(&pollset, s->output_gone ? -1 : s->output_fd,
                      session_pending_output(s) ? POLLOUT : 0);
    wake = loop_wait_pollset(s->set->loop, &pollset);
    store_after_sleep(store, &pollset);
    if (pollset_revents(&pollset, out) & (POLLERR | POLLHUP | POLLNVAL))
        s->output_gone = true;
    if (pollset_revents(&pollset, in) & (POLLHUP | POLLRDHUP | POLLERR))
        s->hung_up = true;
    if (reads && pollset_revents(&pollset, in))
        session_read_stdin(s);
    else if (s->stage == SESSION_ENDING && !waits && wake != WAKE_STOP &&
             !session_has_ready_lines(s))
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
            session_on_lock_event(s, &event);
            if (event.type == LOCK_LOST) /* report a loss at once, before the other events */
                session_flush(s);
        }
        warn_unidentified_server(s);
        session_run_timers(s);
        session_poll_outage(s);
        session_process_lines(s);
        update_stage(s);
        session_flush(s);
        if (!session_can_exit(s))
            sleep_until_event(s);
    }
}

/* ---- the end ---- */

/* Counts the locks that the store may still hold for us. Withdraws unanswered acquires, because the
 * store may still execute them later. */
static void withdraw_and_count_unreleased(struct session *s) {
    struct pollset pollset = {.deadline_ms = CLOCK_NEVER};

    for (struct table_entry *entry = table_walk(&s->handles, NULL); entry;
         entry = table_walk(&s->handles, entry)) {
        struct handle *h = entry->owner;

        if (h->state == HANDLE_ACQUIRING && h->lock.fsm.state == FSM_ACQUIRING)
            lock_cancel(&h->lock);
        if (h->state != HANDLE_IDLE && h->state != HANDLE_LOST)
            session_record_unreleased_lock(s, h);
    }
    store_before_sleep(s->set->store, &pollset);  /* sends the withdrawals */
    if (s->unreleased_until_ms <= clock_now_ms()) /* all their leases have expired by now */
        s->unreleased = 0;
}

static void warn_unreleased(const struct session *s) {
    char left[DURATION_TEXT_BYTES];

    duration_format_rounded(left, s->unreleased_until_ms - clock_now_ms());
    if (s->unreleased_until_ms == CLOCK_NEVER)
        message_warning(s->set->messages, "%u lock%s could not be released: use vlock break",
                        s->unreleased, s->unreleased == 1 ? "" : "s");
    else
        message_warning(s->set->messages, "%u lock%s could not be released: the last expires in %s",
                        s->unreleased, s->unreleased == 1 ? "" : "s", left);
}

/* Answers all remaining tasks except `quit` with `unanswered`, when the session's time is up. */
static void answer_remaining_tasks(struct session *s) {
    struct table_entry *entry, *next;

    for (entry = table_walk(&s->tasks, NULL); entry; entry = table_walk(&s->tasks, entry))
        /* A `cancel` is in the table too, and is answered separately below. */
        ((struct task *)entry->owner)->canceller = NULL;
    for (entry = table_walk(&s->tasks, NULL); entry; entry = next) {
        struct task *task = entry->owner;

        next = table_walk(&s->tasks, entry);
        if (task->query)
            session_query_abort(s, task, EXIT_UNREACHABLE, "unanswered");
        else if (task != s->quit)
            session_answer_word(s, task, EXIT_UNREACHABLE, "unanswered");
    }
}

/* Answers `quit` and writes the remaining output. Gives up if the client reads nothing for
 * FINAL_FLUSH_MS. */
static void flush_final_output(struct session *s) {
    struct pollfd reader = {.fd = s->output_fd, .events = POLLOUT};

    if (s->quit)
        session_answer_word(s, s->quit, s->unreleased ? EXIT_UNREACHABLE : EXIT_DONE,
                            s->unreleased ? "unanswered" : "bye");
    session_flush(s);
    while (session_pending_output(s) && !s->output_gone && !s->second_signal &&
           loop_wait(s->set->loop, &reader, 1, clock_now_ms() + FINAL_FLUSH_MS) != WAKE_DEADLINE)
        session_flush(s);
    if (s->output_errno)
        message_warning(s->set->messages, "cannot write to stdout: %s", strerror(s->output_errno));
    else if (session_pending_output(s) && !s->output_gone)
        message_warning(s->set->messages, "the last answers were not read");
}

static int finish_session(struct session *s) {
    if (s->no_memory) {
        message_warning(s->set->messages, "out of memory: the locks expire by themselves");
        return EXIT_SYSTEM;
    }
    withdraw_and_count_unreleased(s);
    answer_remaining_tasks(s);
    flush_final_output(s);
    if (s->unreleased)
        warn_unreleased(s);
    if (s->unreleased)
        return EXIT_UNREACHABLE;
    if (s->lost)
        return EXIT_NOT_OWNED;
    return s->output_errno ? EXIT_CANNOT_WRITE : EXIT_DONE;
}

/* Frees the handles that are left if the store has not answered everything. */
static void free_handles(struct session *s) {
    for (struct table_entry *entry = table_walk(&s->handles, NULL), *next; entry; entry = next) {
        struct handle *h = entry->owner;

        next = table_walk(&s->handles, entry);
        handle_reset_to_idle(s, h);
        free(h);
    }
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
    struct session *s = calloc(1, sizeof *s);
    struct error why = {0};
    int status = EXIT_SYSTEM;

    *signo = 0;
    if (!s || !timers_reserve(&s->timers, 1)) {
        free(s);
        error_set(&why, FAILED, EXIT_SYSTEM, "out of memory");
        message_error(settings->messages, &why);
        return EXIT_SYSTEM;
    }
    raise_fd_limit();
    s->set = settings;
    note_make_default(s->note, NULL, settings->pid);
    settings->connect->on_outage = session_on_outage;
    settings->connect->on_outage_arg = s;
    s->output_fd = output_reopen_nonblocking(STDOUT_FILENO);
    if (loop_catch_signals(settings->loop, on_signal, s, &why) == DONE) {
        session_write_ready(s);
        run_event_loop(s);
        status = finish_session(s);
    } else {
        message_error(settings->messages, &why);
    }
    *signo = s->signo;
    settings->connect->on_outage = NULL;
    session_close_output(s);
    store_lock_free(s->outage.probe.at);
    free_handles(s);
    table_free(&s->tasks);
    table_free(&s->handles);
    table_free(&s->cancellable_handles);
    table_free(&s->waits);
    timers_free(&s->timers);
    free(s->details);
    free(s);
    return status;
}
