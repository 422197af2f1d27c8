/* stale.c - lists all locks, and warns of those whose holder may be gone. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "cli/doctor/doctor.h"
#include "cli/doctor/sync_conn.h"
#include "cli/view/lock_scan.h"
#include "lock/holder.h"

enum {
    DAY_MS = 86400000,
    SILENT_MS = 1000, /* a store that has not answered for this long is slow */
    MANY_WAITERS = 1000,
    MAX_KEYS = 500000 /* a scan of more keys would exceed the time limit */
};

static bool on_lock_error(void *arg, const char *key, const struct error *why) {
    doctor_report_unknown_format(arg, key, why);
    return true;
}

static bool is_before_deadline(void *arg, const struct lock_scan *scan) {
    (void)scan;
    return clock_now_ms() < ((struct doctor *)arg)->deadline_ms;
}

/* Warns if `lock` is stale, and counts it in *stale. Another client chose the name, so the advised
 * command contains it only if it is safe to paste into a shell. */
static void warn_if_lock_is_stale(struct doctor *d, const struct scanned_lock *lock,
                                  unsigned *stale) {
    const char *name = lock->key + strlen(d->ctx.prefix);
    const char *word = text_is_plain(name, "._-/:@%+,=") && *name != '-' ? name : "NAME";
    struct answer room;
    const struct answer *answer = lock->answer ? holder_unpack(lock->answer, &room) : NULL;
    int64_t since_ms = answer ? holder_since_ms(answer) : 0;

    if (answer && answer->ttl_ms == TTL_NONE && since_ms && clock_wall_ms() - since_ms > DAY_MS)
        doctor_add_finding(d, CHECK_STALE, RESULT_WARN,
                           "%s has been held for more than a day, and never expires", name);
    else if (answer && answer->queue.waiting > MANY_WAITERS)
        doctor_add_finding(d, CHECK_STALE, RESULT_WARN, "%u clients wait for %s",
                           answer->queue.waiting, name);
    else
        return;
    doctor_advise(d, "its holder may have gone", "vlock status %s; vlock break %s", word, word);
    (*stale)++;
}

static void skip_stale_lock_check(struct doctor *d, const char *found, const char *remedy) {
    doctor_add_finding(d, CHECK_STALE, RESULT_SKIP, "%s", found);
    doctor_advise(d, NULL, "%s", remedy);
}

/* Reports that an error has kept some or all locks from being listed. */
static void skip_stale_check_after_error(struct doctor *d, const struct error *why) {
    if (!d->is_cluster && d->url->kind != ADDRESS_QUORUM &&
        doctor_count_findings(d, CHECK_LOCK, RESULT_FAIL))
        skip_stale_lock_check(d, "the locks could not be listed",
                              "correct the errors, then run vlock doctor again");
    else
        skip_stale_lock_check(d, why->text, doctor_remedy_for_error(d, CHECK_STALE, why));
}

static void report_list_error(struct doctor *d, const struct error *why) {
    if (why->cause == CAUSE_ACL && doctor_count_findings(d, CHECK_ACL, RESULT_FAIL)) {
        skip_stale_lock_check(d, "vlock list is not permitted",
                              "first correct the user's permissions");
    } else if (why->cause == CAUSE_ACL) {
        skip_stale_lock_check(d, "vlock list is not permitted",
                              d->is_cluster ? "allow the user +scan +dbsize +cluster|slots"
                                            : "allow the user +scan +dbsize");
        d->last->reason = "it needs scan, which shows the names of all keys";
        d->last->change = CHANGE_USER;
    } else {
        skip_stale_check_after_error(d, why);
    }
}

static bool has_too_many_keys_to_scan(struct doctor *d) {
    static const char *const size[] = {"DBSIZE", NULL};
    struct error why;
    char *answer = NULL;
    bool large =
        d->lock_server.conn &&
        sync_conn_command(d->lock_server.conn, size, d->deadline_ms, &answer, &why) == DONE &&
        strtoll(answer, NULL, 10) > MAX_KEYS;

    free(answer);
    return large;
}

static void report_sharded_proxy(struct doctor *d) {
    if (doctor_count_findings(d, CHECK_ROLE, RESULT_FAIL))
        return;
    doctor_remove_ok_findings(d, CHECK_ROLE);
    doctor_add_finding(d, CHECK_ROLE, RESULT_WARN, "the keys are spread over several servers");
    doctor_advise(
        d, "doctor has seen the settings of one at most, and list may miss locks",
        "keep the locks on one of them: use its address, or --prefix '{locks}:' if the proxy "
        "knows hash tags. Change all hosts while no job runs; pauses and successes may be lost");
}

static void check_all_locks(struct doctor *d, const struct lock_scan *scan) {
    enum { MAX_REPORTED = 3 };
    unsigned stale = 0, own = 0, unread = scan->unreadable + (*scan->damaged != '\0');

    for (unsigned i = 0; i < scan->count; i++) {
        own += strcmp(scan->locks[i]->key, d->key) == 0;
        unread += !scan->locks[i]->answer;
    }
    for (unsigned i = 0; i < scan->count && stale < MAX_REPORTED; i++)
        warn_if_lock_is_stale(d, scan->locks[i], &stale);
    if (*scan->missing.text)
        skip_stale_check_after_error(d, &scan->missing);
    else if (unread || scan->sharded)
        skip_stale_lock_check(d,
                              unread ? "some locks cannot be read"
                                     : "some shards may not have been seen",
                              "vlock list says more");
    else if (!stale)
        doctor_add_finding(d, CHECK_STALE, RESULT_OK, "no lock is stale, of %u", scan->count - own);
    doctor_check_lock_data_formats(d, scan);
}

void doctor_check_stale_locks(struct doctor *d) {
    struct lock_scan scan = {.store = d->store,
                             .loop = &d->ctx.loop,
                             .connect = d->connect,
                             .prefix = d->ctx.prefix,
                             .pattern = "*",
                             .progress = is_before_deadline,
                             .on_error = on_lock_error,
                             .arg = d};
    enum outcome outcome;
    struct error why;

    if (!doctor_has_time_for_check(d, CHECK_STALE))
        return;
    if (has_too_many_keys_to_scan(d))
        skip_stale_lock_check(d, "the server has too many keys", "vlock list --sort held");
    else if ((outcome = lock_scan_run(&scan, &why)) == DONE)
        check_all_locks(d, &scan);
    else if (outcome == STOPPED && !d->interrupt.signo &&
             clock_now_ms() - scan.answered_ms < SILENT_MS)
        skip_stale_lock_check(d, "not finished: there was no time to read all locks",
                              "vlock list --sort held");
    else if (doctor_has_time_for_check(d, CHECK_STALE))
        report_list_error(d, &why);
    if (scan.sharded && !d->is_cluster)
        report_sharded_proxy(d);
    lock_scan_free(&scan);
}
