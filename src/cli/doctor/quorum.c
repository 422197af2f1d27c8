/* quorum.c - checks a quorum as a whole: a majority is usable, no two members are the same server,
 * and no member lacks a lock that the others have. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "cli/doctor/doctor.h"
#include "store/quorum/repair.h"

enum outcome doctor_open_quorum_member(struct doctor *d, unsigned index, struct error *why) {
    d->member = &d->members[index];
    d->url = &d->ctx.address.members[index];
    d->connect = &d->ctx.connect.members[index];
    d->store = NULL;
    d->lock = NULL;
    if (d->url->kind == ADDRESS_TCP)
        address_format_endpoint(d->url->hosts, d->member->name);
    else
        snprintf(d->member->name, sizeof d->member->name, "%.200s", d->url->path);
    if (store_open(d->url, d->connect, &d->store, why) != DONE)
        return FAILED;
    d->lock = store_lock_new(d->store, d->key, NULL);
    return d->lock ? DONE : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
}

void doctor_close_quorum_member(struct doctor *d) {
    doctor_close_server(&d->lock_server);
    store_close(d->store);
    d->member = NULL;
    d->url = &d->ctx.address;
    d->connect = &d->ctx.connect;
    d->store = d->ctx.store;
    d->lock = NULL;
}

static bool member_has_failed_check(const struct doctor *d, const struct member *member) {
    for (unsigned i = 0; i < d->count; i++)
        if (d->findings[i].result == RESULT_FAIL &&
            strcmp(d->findings[i].server, member->name) == 0)
            return true;
    return false;
}

/* Returns true, with a finding, if an earlier member is the same server. */
static bool is_duplicate_member(struct doctor *d, const struct member *member) {
    for (const struct member *earlier = d->members; *member->run_id && earlier < member; earlier++)
        if (strcmp(earlier->run_id, member->run_id) == 0) {
            doctor_add_finding(d, CHECK_QUORUM, RESULT_FAIL, "%s and %s are one server",
                               earlier->name, member->name);
            d->last->status = EXIT_CONFIG;
            doctor_advise(d, "it would vote twice", "name each server once");
            return true;
        }
    return false;
}

static void report_no_run_id(struct doctor *d, const struct member *member) {
    d->subject = member->name;
    doctor_add_finding(d, CHECK_QUORUM, RESULT_SKIP, "INFO tells no run_id");
    doctor_advise(d, "only the address tells this member from the others",
                  "allow INFO, or make sure that no other URL leads to this server");
    d->subject = NULL;
}

/* Turns the errors of unreachable members into warnings, because the quorum tolerates them. */
static void downgrade_unreachable_to_warnings(struct doctor *d) {
    for (struct finding *f = d->findings; f < d->findings + d->count; f++)
        if (f->result == RESULT_FAIL && f->status == EXIT_UNREACHABLE && *f->server)
            f->result = RESULT_WARN;
}

bool doctor_check_quorum(struct doctor *d) {
    unsigned count = d->ctx.address.member_count, needed = count / 2 + 1, usable = 0;
    bool repeats = false;

    for (const struct member *member = d->members; member < d->members + count; member++) {
        if (is_duplicate_member(d, member))
            repeats = true;
        else if (member->answers && !member_has_failed_check(d, member))
            usable++;
        if (member->answers && !*member->run_id)
            report_no_run_id(d, member);
    }
    if (repeats)
        return false;
    if (usable >= needed)
        downgrade_unreachable_to_warnings(d);
    doctor_add_finding(d, CHECK_QUORUM,
                       usable == count    ? RESULT_OK
                       : usable >= needed ? RESULT_WARN
                                          : RESULT_FAIL,
                       "%u of %u members can be used, %u are needed", usable, count, needed);
    d->last->status = EXIT_UNREACHABLE;
    if (usable < count)
        doctor_advise(d,
                      usable < needed    ? "no lock is granted or renewed"
                      : usable == needed ? "the loss of another one stops all locking"
                                         : NULL,
                      "bring the failed members back. If one has lost its data, leave it stopped "
                      "for the longest TTL, and run vlock repair before and after you start it");
    return usable >= needed;
}

/* ---- the locks that members lack ---- */

/* Progress callback for the comparison of the members' locks. Returns false to stop the comparison
 * once doctor's deadline has passed. */
static bool is_before_deadline(void *arg, const struct repair *repair) {
    (void)repair;
    return clock_now_ms() < ((struct doctor *)arg)->deadline_ms;
}

/* Reports the locks that a member lacks. Returns false only if the member is known to have every
 * lock. The check `formats` reports unreadable locks. */
static bool report_missing_locks(struct doctor *d, const struct repair *repair, unsigned index,
                                 bool is_complete) {
    const struct repaired_member *member = &repair->members[index];
    const struct error *why = &member->failure;
    char uncovered[UNCOVERED_BYTES];

    repair_describe_unchecked(repair, uncovered);
    d->subject = d->members[index].name;
    if (member->lacking) {
        doctor_add_finding(d, CHECK_REPAIR, RESULT_WARN, "lacks %s%u of %u lock%s; not covered: %s",
                           is_complete ? "" : "at least ", member->lacking, repair->locks,
                           repair->locks == 1 ? "" : "s", uncovered);
        doctor_advise(d, "their state may be lost if another member loses its data",
                      "vlock repair");
    } else if (why->cause == CAUSE_ACL) {
        doctor_add_finding(d, CHECK_REPAIR, RESULT_SKIP, "its locks may not be listed or read");
        doctor_advise(d, NULL,
                      "allow the user +scan +dbsize, and set --prefix if its keys are limited");
        d->last->change = CHANGE_USER;
    } else if (repair->left_out >> index & 1) {
        doctor_add_finding(d, CHECK_REPAIR, RESULT_SKIP, "its locks were not compared%s%s",
                           *why->text ? ": " : "", why->text);
        doctor_advise(d, NULL, "vlock repair, once the member works");
    }
    d->subject = NULL;
    return member->lacking || member->unreadable.count || repair->left_out >> index & 1;
}

void doctor_check_members_for_missing_locks(struct doctor *d) {
    static struct repair repair; /* static, because it is too large for the stack */
    unsigned count = d->ctx.address.member_count, reported = 0;
    char uncovered[UNCOVERED_BYTES];
    enum outcome outcome;
    struct error why;

    if (!doctor_has_time_for_check(d, CHECK_REPAIR))
        return;
    repair = (struct repair){.address = &d->ctx.address,
                             .connect = &d->ctx.connect,
                             .loop = &d->ctx.loop,
                             .prefix = d->ctx.prefix,
                             .progress = is_before_deadline,
                             .arg = d};
    for (unsigned i = 0; i < count; i++)
        repair.left_out |= (unsigned)!d->members[i].answers << i;
    outcome = repair_run(&repair, &why);
    if (outcome == FAILED) {
        doctor_report_error(d, CHECK_REPAIR, &why);
        return;
    }
    for (unsigned i = 0; i < count; i++)
        reported += report_missing_locks(d, &repair, i, outcome == DONE);
    repair_describe_unchecked(&repair, uncovered);
    if (outcome != DONE) {
        doctor_add_finding(d, CHECK_REPAIR, RESULT_SKIP, "not all locks were compared in time");
        doctor_advise(d, NULL, "vlock repair compares them all");
    } else if (reported < count && repair_has_majority(&repair)) {
        doctor_add_finding(d, CHECK_REPAIR, RESULT_OK,
                           "%u of %u members have every lock (%u compared); not covered: %s",
                           count - reported, count, repair.locks, uncovered);
    }
}
