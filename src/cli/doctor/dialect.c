/* dialect.c - checks which commands a script may run, and reports what vlock loses without each.
 * Hosted servers refuse some commands only inside a script, which permissions.c cannot see. The
 * findings belong to the check `server`. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/doctor/doctor.h"
#include "cli/doctor/sync_conn.h"

#define ASK_PROVIDER "ask the provider to allow that, or use Valkey or Redis"

/* Tries the optional commands of vlock's scripts, and returns the refused ones as a bit mask of
 * enum feature. KEYS: the test lock. ARGV: the database, the channel. */
static const char probe[] =
    "local function refusal(...) local reply = redis.pcall(...)"
    "  return type(reply) == 'table' and reply.err end "
    "local select = ARGV[1] ~= '0' and refusal('SELECT', ARGV[1]) "
    "local info = redis.pcall('INFO', 'server') "
    "local function lacks(field) return type(info) ~= 'string' or not info:find(field) end "
    "local count = refusal('PUBSUB', 'SHARDNUMSUB', ARGV[2]) "
    "if count and count:find('non cluster mode') then"
    "  count = refusal('PUBSUB', 'NUMSUB', ARGV[2]) end "
    "local replication = tostring(redis.pcall('INFO', 'replication')) "
    "return (refusal('TIME') and 1 or 0) + (replication:find('connected_slaves:') and 0 or 128) +"
    "  (lacks('run_id:0*[^0%s]') and 2 or 0) +"
    "  ((lacks('run_id:%x') or lacks('uptime_in_seconds:%d')) and 64 or 0) +"
    "  (refusal('SPUBLISH', ARGV[2], 'x') and 4 or 0) + (count and 8 or 0) + (select and 16 or 0) +"
    "  (refusal('PEXPIRETIME', KEYS[1]) and 32 or 0)";

/* More bits that the Lua script `probe` may return. EXPIRY_TIME: the server refuses
 * PEXPIRETIME, the fallback for TIME. START: INFO lacks the run id or the uptime. REPLICATION:
 * INFO says nothing about replicas. */
enum { EXPIRY_TIME = 32, START = 64, REPLICATION = 128 };

static const struct cost {
    enum feature feature;
    enum result result;
    char found[48], reason[88];
} costs[] = {
    {FEATURE_TIME, RESULT_OK, "no script may run TIME",
     "the scripts read the clock from keys: fences and tickets count milliseconds"},
    {FEATURE_SELECT, RESULT_OK, "no script may select a database",
     "the connection selects it, which costs it up to two more round trips"},
    {FEATURE_INFO, RESULT_WARN, "INFO tells no script the server's run_id",
     "after a restart a waiter may get a lock that the server has lost while it is held"},
    {FEATURE_SPUBLISH, RESULT_WARN, "no script may run SPUBLISH",
     "a release hands no lock off: waiters learn later that it is their turn"},
    {FEATURE_NUMSUB, RESULT_WARN, "no script may run PUBSUB SHARDNUMSUB",
     "each waiter that was killed delays the next one by up to 2 s"},
};

/* Runs the Lua `script` with the test lock as its key. Sets *number to the integer that the script
 * returns, or to 0, and *permission to whether the user may run the script. */
static enum outcome run_script(struct doctor *d, const char *script, unsigned *number,
                               enum permission *permission) {
    char database[12], *answer;
    const char *const words[] = {"EVAL", script, "1", d->key, database, d->test_channel, NULL};
    struct error why;
    enum outcome outcome;

    snprintf(database, sizeof database, "%u", d->url->db);
    outcome = sync_conn_command(d->lock_server.conn, words, d->deadline_ms, &answer, &why);
    *number = outcome == DONE ? (unsigned)strtoul(answer, NULL, 10) : 0;
    *permission = permission_from_reply(outcome, answer);
    free(answer);
    return outcome;
}

static void report_refused_features(struct doctor *d, unsigned refused) {
    if (refused & FEATURE_TIME && refused & EXPIRY_TIME) {
        doctor_add_finding(d, CHECK_SERVER, RESULT_FAIL, "no script may run TIME or PEXPIRETIME");
        d->last->status = EXIT_PROTOCOL;
        doctor_advise(d, "without a clock no lock can be acquired", ASK_PROVIDER);
        refused &= ~(unsigned)FEATURE_TIME;
    }
    for (const struct cost *cost = costs; cost < costs + sizeof costs / sizeof *costs; cost++)
        /* The check `acl` has already reported the features that the user's ACL denies. */
        if (refused & cost->feature & ~d->lock_server.refused) {
            doctor_add_finding(d, CHECK_SERVER, cost->result, "%s", cost->found);
            doctor_advise(d, cost->reason, "%s", cost->result == RESULT_OK ? "" : ASK_PROVIDER);
        }
}

void doctor_check_script_features(struct doctor *d) {
    enum permission permission;
    unsigned refused;

    if (!doctor_has_time_for_check(d, CHECK_SERVER))
        return;
    if (run_script(d, probe, &refused, &permission) != DONE) {
        doctor_add_finding(d, CHECK_SERVER, RESULT_SKIP, "what a script may do is not known");
        doctor_advise(d, NULL, "correct the errors, then run vlock doctor again");
        return;
    }
    report_refused_features(d, refused);
    if (refused & REPLICATION)
        doctor_report_replicas_hidden_from_scripts(d);
    doctor_check_locks_survive_restart(d, !(refused & FEATURE_INFO), !(refused & START));
    /* A server that supports "#!lua" may refuse the script for another reason, for example as a
     * replica. */
    if (run_script(d, "#!lua flags=allow-oom\nreturn 0", &refused, &permission) == LOST &&
        permission != PERMISSION_GRANTED) {
        doctor_add_finding(d, CHECK_SERVER, RESULT_WARN, "no script may begin with '#!lua'");
        doctor_advise(d, "a server that is full may refuse to release a lock",
                      "keep the server well below its maxmemory");
    }
}
