/* findings.c - collects what the checks find. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/doctor/doctor.h"

enum { MIN_CHECK_MS = 1000 /* for one check */, CLEANUP_MS = 1000 };

const struct check_row check_rows[CHECK_COUNT] = {
#define X(id, ...) {__VA_ARGS__},
    CHECKS(X)
#undef X
};

/* Returns the slot for a new finding. If there is no memory, reuses the slot of the last finding
 * that is not an error. */
static struct finding *allocate_finding(struct doctor *d) {
    struct finding *more;
    unsigned at = d->count;

    if (d->count < d->capacity)
        return &d->findings[d->count++];
    more = calloc(2 * (size_t)d->capacity, sizeof *more);
    if (!more) {
        while (--at > 0 && d->findings[at].result == RESULT_FAIL)
            ;
        return &d->findings[at];
    }
    memcpy(more, d->findings, d->count * sizeof *more);
    if (d->findings != d->first_findings)
        free(d->findings);
    d->findings = more;
    d->capacity *= 2;
    return &d->findings[d->count++];
}

void doctor_add_finding(struct doctor *d, enum check check, enum result result, const char *format,
                        ...) {
    struct finding *finding = d->last = allocate_finding(d);
    va_list args;

    *finding = (struct finding){.check = check, .result = result};
    snprintf(finding->server, sizeof finding->server, "%s",
             d->member    ? d->member->name
             : d->subject ? d->subject
                          : "");
    va_start(args, format);
    vsnprintf(finding->found, sizeof finding->found, format, args);
    va_end(args);
}

unsigned doctor_count_findings(const struct doctor *d, enum check check, enum result min) {
    unsigned count = 0;

    for (unsigned i = 0; i < d->count; i++)
        count += d->findings[i].check == check && d->findings[i].result >= min;
    return count;
}

void doctor_remove_ok_findings(struct doctor *d, enum check check) {
    unsigned kept = 0;

    for (unsigned i = 0; i < d->count; i++)
        if (d->findings[i].result != RESULT_OK || d->findings[i].check != check ||
            (d->member && strcmp(d->findings[i].server, d->member->name) != 0))
            d->findings[kept++] = d->findings[i];
    d->count = kept;
}

void doctor_downgrade_errors(struct doctor *d, unsigned first, const char *reason) {
    for (struct finding *f = d->findings + first; f < d->findings + d->count; f++)
        if (f->result == RESULT_FAIL) {
            f->result = RESULT_WARN;
            f->reason = reason;
        }
}

void doctor_advise(struct doctor *d, const char *reason, const char *format, ...) {
    va_list args;

    d->last->reason = reason;
    va_start(args, format);
    vsnprintf(d->last->remedy, sizeof d->last->remedy, format, args);
    va_end(args);
}

void doctor_warn_not_ready(struct doctor *d, enum check check, const char *who, const char *state) {
    doctor_add_finding(d, check, RESULT_WARN, "%s %s", who, state);
    doctor_advise(d, "that is normal just after a start or a failover",
                  "run vlock doctor again later. If the warning stays, read that server's log");
}

void doctor_suggest_map_address_option(struct doctor *d) {
    struct error remedy;

    error_set(&remedy, FAILED, d->last->status, "%s", d->last->remedy);
    address_append_map_advice(&d->server->address, &remedy);
    doctor_advise(d, d->last->reason, "%s", remedy.text);
}

int64_t doctor_cleanup_deadline_ms(const struct doctor *d) {
    return clock_after(clock_earlier(clock_now_ms(), d->deadline_ms), CLEANUP_MS);
}

bool doctor_has_time_for_check(struct doctor *d, enum check check) {
    if (!d->interrupt.signo && clock_now_ms() < d->deadline_ms - MIN_CHECK_MS)
        return true;
    doctor_add_finding(d, check, RESULT_WARN, "not checked: there was no time left");
    d->last->out_of_time = true;
    doctor_advise(d, "the store answers slowly",
                  "run vlock doctor again, or on a host nearer to the store");
    if (doctor_count_findings(d, CHECK_LOCK,
                              /* The time has probably gone into retrying the failed test lock. */
                              RESULT_FAIL))
        doctor_advise(d, NULL, "correct the errors, then run vlock doctor again");
    return false;
}
