/* survey.c - runs the scan of a command that shows many locks, and reports what it has missed. */
#include "cli/operator/survey.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

/* Formats a number of keys in short form: 640, 12k, 3.2M. */
static void format_count(char *text, size_t size, uint64_t count) {
    if (count < 10000)
        snprintf(text, size, "%u", (unsigned)count);
    else if (count < 1000000)
        snprintf(text, size, "%uk", (unsigned)(count / 1000));
    else
        snprintf(text, size, "%.1fM", (double)count / 1e6);
}

static bool on_scan_progress(void *arg, const struct lock_scan *scan) {
    struct survey *s = arg;
    char text[160], scanned[24], keys[24];

    if (s->ctx.messages.quiet || !live_line_is_possible(&s->ctx.messages))
        return true;
    if (!scan->keys) {
        snprintf(text, sizeof text, "%u locks", scan->count);
        live_line_show(&s->line, &s->ctx.messages, text);
        return true;
    }
    format_count(scanned, sizeof scanned, scan->scanned);
    format_count(keys, sizeof keys, scan->keys);
    snprintf(text, sizeof text, "scanned %s of %s keys, %u locks", scanned, keys, scan->count);
    live_line_show(&s->line, &s->ctx.messages, text);
    return true;
}

/* Handles an error for one lock during the scan. Returns true to continue, so that a damaged key or
 * an unreadable file does not hide the other locks. Returns false for any other error from a
 * server, because all further requests would fail the same way. */
static bool on_lock_error(void *arg, const char *key, const struct error *why) {
    struct survey *s = arg;
    struct messages messages = s->ctx.messages;

    if (s->ctx.address.kind != ADDRESS_LOCAL && why->cause != CAUSE_DAMAGE)
        return false;
    if (why->cause == CAUSE_OTHER_OWNER) {
        s->hidden++;
        return true;
    }
    live_line_erase(&s->line);
    messages.name = key + strlen(s->ctx.prefix);
    message_error(&messages, why);
    s->status = (int)why->status;
    return true;
}

enum outcome survey_run(struct survey *s, struct error *why) {
    struct lock_scan *scan = &s->scan;

    scan->store = s->ctx.store;
    scan->loop = &s->ctx.loop;
    scan->connect = &s->ctx.connect;
    scan->address = &s->ctx.address;
    scan->prefix = s->ctx.prefix;
    scan->progress = on_scan_progress;
    scan->on_error = on_lock_error;
    scan->arg = s;
    s->outcome = loop_catch_signals(scan->loop, interrupt_on_signal, &s->interrupt, why);
    if (s->outcome != DONE)
        return s->outcome;
    loop_watch_outputs(scan->loop, true);
    s->outcome = lock_scan_run(scan, why);
    loop_watch_outputs(scan->loop, false);
    live_line_erase(&s->line);
    /* We hold no lock, so signals may kill us again. */
    sigprocmask(SIG_SETMASK, &scan->loop->saved_mask, NULL);
    s->hidden += scan->unreadable;
    return s->outcome;
}

bool survey_is_complete(const struct survey *s) {
    return s->outcome == DONE && !s->status && !s->hidden && !s->partial && !*s->scan.damaged &&
           !s->scan.sharded && !*s->scan.missing.text;
}

void survey_warn_of_members(struct survey *s) {
    const struct members *members = &s->scan.members;

    for (unsigned i = 0; i < members->count; i++) {
        const char *name = s->ctx.address.members[i].display;

        if (members->silent >> i & 1)
            message_warning(&s->ctx.messages, "the member %s has not answered: see vlock doctor",
                            name);
        if (members->unreadable >> i & 1)
            message_warning(&s->ctx.messages, "the member %s cannot read a lock: see vlock doctor",
                            name);
        if (members->strangers >> i & 1)
            message_warning(&s->ctx.messages,
                            "the member %s has the key of a foreign client: run vlock list -u with "
                            "that member's URL",
                            name);
    }
}

void survey_fail(struct survey *s, const struct error *why) {
    message_error(&s->ctx.messages, why);
    s->status = (int)why->status;
}

void survey_warn_of_unread_locks(struct survey *s) {
    if (s->hidden)
        message_note(&s->ctx.messages, "%u lock%s of other users %s not shown", s->hidden,
                     s->hidden == 1 ? "" : "s", s->hidden == 1 ? "is" : "are");
    if (s->partial)
        message_warning(
            &s->ctx.messages,
            "%u lock%s could be read only in part, because the cluster is moving %s: retry soon",
            s->partial, s->partial == 1 ? "" : "s", s->partial == 1 ? "its slot" : "their slots");
    survey_warn_of_members(s);
}

void survey_report_gaps(struct survey *s) {
    struct error why;

    if (*s->scan.damaged) {
        error_set(&why, FAILED, EXIT_PROTOCOL,
                  "the file '%s' does not tell for which lock it is: it is damaged, or another "
                  "version of vlock wrote it: remove it once no command runs under that lock",
                  s->scan.damaged);
        survey_fail(s, &why);
    }
    if (*s->scan.missing.text) {
        error_set(&why, FAILED, s->scan.missing.status, "the list may lack locks: %s",
                  s->scan.missing.text);
        survey_fail(s, &why);
    }
    if (s->scan.sharded) {
        error_set(&why, FAILED, EXIT_CONFIG,
                  "the list may lack locks: the keys of %s may be spread over several servers (a "
                  "cluster, or a proxy for shards): for a cluster, use a valkey+cluster:// URL and "
                  "allow +cluster|slots; otherwise list each server by its own address",
                  s->ctx.address.display);
        survey_fail(s, &why);
    }
}

int survey_end(struct survey *s, enum outcome outcome, const struct error *why) {
    int status;

    lock_scan_free(&s->scan);
    if (outcome == DONE && s->outcome == STOPPED) {
        status = interrupt_status(&s->interrupt, &s->ctx.loop);
        context_close(&s->ctx);
        return child_reraise_sigint(status, s->ctx.found, &s->ctx.loop);
    }
    status = context_end(&s->ctx, outcome, why);
    return status ? status : s->status;
}
