/* formats.c - reports locks whose data this vlock cannot read. The stores refuse such a lock with
 * status 76, and their message names the file or the key. This check uses the list of locks from
 * the check `stale`, because a second scan would double the time. */
#include <string.h>

#include "cli/doctor/doctor.h"
#include "cli/view/lock_scan.h"

#define REASON "vlock cannot use that lock, and leaves its data as it is"

enum { MAX_REPORTED = 5 };

void doctor_report_unknown_format(struct doctor *d, const char *key, const struct error *why) {
    unsigned reported = doctor_count_findings(d, CHECK_FORMATS, RESULT_OK);

    if (why->status != EXIT_PROTOCOL)
        return;
    if (reported < MAX_REPORTED) {
        doctor_add_finding(d, CHECK_FORMATS, RESULT_WARN, "%s: %s", key + strlen(d->ctx.prefix),
                           why->text);
        doctor_advise(d, REASON, "upgrade vlock here, or remove the data as the message says");
    } else if (reported == MAX_REPORTED) {
        doctor_add_finding(d, CHECK_FORMATS, RESULT_WARN, "there are more such locks");
        doctor_advise(d, NULL, "vlock list names them all");
    }
}

/* Reports the members that cannot read `lock`. A quorum tolerates such a member, so there is no
 * error, only a bit in `members->unreadable`. */
static void report_members_with_unreadable_lock(struct doctor *d, const struct scanned_lock *lock) {
    struct answer room;
    const struct members *members = &holder_unpack(lock->answer, &room)->members;

    for (unsigned i = 0; i < members->count; i++) {
        if (!(members->unreadable >> i & 1) ||
            doctor_count_findings(d, CHECK_FORMATS, RESULT_OK) > MAX_REPORTED)
            continue;
        d->subject = d->members[i].name;
        doctor_add_finding(d, CHECK_FORMATS, RESULT_WARN,
                           "%s: its data is damaged, or a later version of vlock wrote it",
                           lock->key + strlen(d->ctx.prefix));
        doctor_advise(d, "the member has no vote on that lock",
                      "upgrade vlock here, or see the key that vlock status -v names. If it is an "
                      "application's, give the lock another name; otherwise delete it once the "
                      "lock's TTL has passed, after which a job with --once may run again");
        d->subject = NULL;
    }
}

void doctor_check_lock_data_formats(struct doctor *d, const struct lock_scan *scan) {
    unsigned unread = scan->unreadable + scan->sharded + (*scan->missing.text != '\0');

    for (unsigned i = 0; i < scan->count; i++)
        if (scan->locks[i]->answer)
            report_members_with_unreadable_lock(d, scan->locks[i]);
        else
            unread++;
    if (*scan->damaged) {
        doctor_add_finding(d, CHECK_FORMATS, RESULT_WARN,
                           "the file '%s' is damaged, or another version of vlock wrote it",
                           scan->damaged);
        doctor_advise(d, REASON,
                      "upgrade vlock here, or remove the file once its lock is not in use");
    }
    /* If some locks were not read, do not report "ok". The check `stale` reports those locks. */
    if (!unread && !doctor_count_findings(d, CHECK_FORMATS, RESULT_OK))
        doctor_add_finding(d, CHECK_FORMATS, RESULT_OK,
                           "this vlock understands each lock that it has found");
}
