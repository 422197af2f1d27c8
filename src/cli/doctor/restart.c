/* restart.c - reports whether running jobs keep their locks when the server restarts without its
 * data. store/valkey/lock/reclaim.c has the mechanism.
 *
 * A setting that the user has chosen passes, with a note. */
#include "base/duration.h"
#include "cli/doctor/doctor.h"
#include "cli/doctor/info.h"

#define NO_WAIT "a new client may take a lock before its holder has reclaimed it"

static void report_restart_grace(struct doctor *d) {
    char grace[DURATION_TEXT_BYTES];

    duration_format(grace, d->restart_grace_ms);
    doctor_add_finding(d, CHECK_RESTART, RESULT_OK,
                       "running jobs keep their locks: new clients wait %s for them", grace);
    if (!d->server->has_aof)
        d->last->reason = "a slow load of a snapshot needs a longer restart-grace";
}

/* Reports it if the server has started so recently that it still holds back new clients (the
 * setting restart-grace). The test lock ignores that setting, so its success does not show that
 * other clients have to wait. */
static void report_if_server_just_started(struct doctor *d) {
    long long up_s = info_number(d, "uptime_in_seconds");
    char left[DURATION_TEXT_BYTES];

    if (up_s < 0 || up_s >= (d->restart_grace_ms + 1999) / 1000)
        return;
    duration_format_rounded(left, d->restart_grace_ms + 1000 - up_s * 1000);
    doctor_add_finding(d, CHECK_RESTART, RESULT_OK,
                       "the server has just started: new clients wait for up to %s", left);
}

void doctor_check_locks_survive_restart(struct doctor *d, bool has_run_id, bool has_uptime) {
    int64_t ttl_ms = doctor_ttl_ms(d);

    if (d->member)
        return;
    if (!has_run_id) {
        doctor_add_finding(d, CHECK_RESTART, RESULT_WARN,
                           "running jobs cannot reclaim their locks");
        doctor_advise(d, "a restart stops each job whose lock it loses",
                      "let scripts read run_id with INFO, or see that the server loses no write");
        return;
    }
    if (!has_uptime) {
        doctor_add_finding(d, CHECK_RESTART, RESULT_SKIP,
                           "INFO tells no script when the server started");
        doctor_advise(d, NO_WAIT, "see that the server loses no write in a restart");
        return;
    }
    if (ttl_ms == TTL_NONE) {
        doctor_add_finding(d, CHECK_RESTART, RESULT_OK, "only locks with a TTL are reclaimed");
        doctor_advise(d, "a restart stops a job with -t none if it loses the lock",
                      "give the job a TTL, or see that the server loses no write");
    } else if (!d->restart_grace_ms) {
        doctor_add_finding(d, CHECK_RESTART, RESULT_OK, "restart-grace is 0");
        doctor_advise(d, NO_WAIT, "remove that setting, unless the server loses no write");
    } else {
        report_restart_grace(d);
    }
    if (d->restart_grace_ms)
        report_if_server_just_started(d);
}
