/* findings.c - collects what the checks find. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/doctor/doctor.h"

enum { LEAST_MS = 1000 /* for one check */, TIDY_MS = 1000 };

const struct check_row check_rows[CHECK_COUNT] = {
#define X(id, ...) {__VA_ARGS__},
    CHECKS(X)
#undef X
};

/* Without memory the new finding takes the place of the last one that is no error. */
static struct finding *add_finding(struct doctor *d) {
    struct finding *more;
    unsigned at = d->count;

    if (d->count < d->room)
        return &d->findings[d->count++];
    more = calloc(2 * (size_t)d->room, sizeof *more);
    if (!more) {
        while (--at > 0 && d->findings[at].result == RESULT_FAIL)
            ;
        return &d->findings[at];
    }
    memcpy(more, d->findings, d->count * sizeof *more);
    if (d->findings != d->few)
        free(d->findings);
    d->findings = more;
    d->room *= 2;
    return &d->findings[d->count++];
}

void doctor_note(struct doctor *d, enum check check, enum result result, const char *format, ...) {
    struct finding *finding = d->last = add_finding(d);
    va_list args;

    *finding = (struct finding){.check = check, .result = result};
    snprintf(finding->server, sizeof finding->server, "%s",
             d->member  ? d->member->name
             : d->about ? d->about
                        : "");
    va_start(args, format);
    vsnprintf(finding->found, sizeof finding->found, format, args);
    va_end(args);
}

const char *doctor_remedy(const struct doctor *d, enum check check, const struct error *why) {
    if (why->cause == CAUSE_FEW_REPLICAS) /* the advice is "retry", and the trial has */
        return d->connect->min_replicas
                   ? "connect its replicas again"
                   : "connect its replicas again, or lower min-replicas-to-write";
    if (why->cause == CAUSE_REPLICA)
        return *d->server->name ? "vlock doctor again, once the failover is over"
                                : "name the primary: -u URL";
    if (why->status == EXIT_UNREACHABLE && strstr(why->text, "maxclients"))
        return why->advice ? "set a higher maxclients in its configuration, or close idle clients"
                           : "compare connected_clients with maxclients, and check the port";
    if (why->advice)
        return why->advice;
    if (why->cause == CAUSE_TOPOLOGY)
        return "use the URL that the message names: -u URL";
    if (why->status == EXIT_SYSTEM && check != CHECK_CONFIG)
        return check_rows[CHECK_KERNEL].remedy;
    if (check_rows[check].remedy)
        return check_rows[check].remedy;
    if (d->url->kind == ADDRESS_LOCAL)
        return "mend the directory, or name another one: -u local:/DIR";
    if (why->status == EXIT_UNREACHABLE)
        return "check the URL, the network, and that the server runs and is not overloaded";
    if (why->status == EXIT_REFUSED)
        return "check the user and the password";
    return "name a server of Valkey or Redis: -u URL";
}

void doctor_fail(struct doctor *d, enum check check, const struct error *why) {
    doctor_note(d, check, RESULT_FAIL, "%s", why->text);
    d->last->status = why->status;
    doctor_advise(d, NULL, "%s", doctor_remedy(d, check, why));
}

unsigned doctor_count(const struct doctor *d, enum check check, enum result least) {
    unsigned count = 0;

    for (unsigned i = 0; i < d->count; i++)
        count += d->findings[i].check == check && d->findings[i].result >= least;
    return count;
}

void doctor_retract(struct doctor *d, enum check check) {
    unsigned kept = 0;

    for (unsigned i = 0; i < d->count; i++)
        if (d->findings[i].result != RESULT_OK || d->findings[i].check != check ||
            (d->member && strcmp(d->findings[i].server, d->member->name) != 0))
            d->findings[kept++] = d->findings[i];
    d->count = kept;
}

void doctor_advise(struct doctor *d, const char *reason, const char *format, ...) {
    va_list args;

    d->last->reason = reason;
    va_start(args, format);
    vsnprintf(d->last->remedy, sizeof d->last->remedy, format, args);
    va_end(args);
}

void doctor_advise_map(struct doctor *d) {
    struct error remedy;

    if (strstr(d->last->found, "--map-address"))
        return;
    error_set(&remedy, FAILED, d->last->status, "%s", d->last->remedy);
    address_advise_map(&d->server->address, &remedy);
    doctor_advise(d, d->last->reason, "%s", remedy.text);
}

int64_t doctor_tidy_by_ms(const struct doctor *d) {
    return clock_after(clock_earlier(clock_now_ms(), d->deadline_ms), TIDY_MS);
}

bool doctor_has_time(struct doctor *d, enum check check) {
    if (!d->interrupt.signo && clock_now_ms() < d->deadline_ms - LEAST_MS)
        return true;
    doctor_note(d, check, RESULT_WARN, "not checked: there was no time left");
    d->last->late = true;
    doctor_advise(d, "the store answers slowly", "vlock doctor again, or nearer to the store");
    if (doctor_count(d, CHECK_LOCK, RESULT_FAIL)) /* a trial that is refused retries to the end */
        doctor_advise(d, NULL, "mend what lock has found, then vlock doctor again");
    return false;
}
