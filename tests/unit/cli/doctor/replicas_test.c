/* replicas_test.c - what doctor concludes from the replies of a primary and its Sentinels. The test
 * replaces sync_conn.c, so that a table can give replies that real servers give only for a
 * moment. */
#include <string.h>

#include "base/clock.h"
#include "check.h"
#include "cli/doctor/info.h"
#include "cli/doctor/sync_conn.h"

#define REPLICA(n, state) \
    "slave" #n ":ip=10.0.0." #n ",port=6379,state=" state ",offset=7,lag=0\r\n"

#define NONE "connected_slaves:0\r\n"
#define ONE  "connected_slaves:1\r\n" REPLICA(0, "online")
#define TWO  "connected_slaves:2\r\n" REPLICA(0, "online") REPLICA(1, "online")
#define GOOD "min_slaves_good_slaves:1\r\n"

struct row {
    const char *sentence;
    enum { SINGLE, MEMBER, SENTINELS, CLUSTER } topology;
    const char *info;
    const char *reply;     /* to CONFIG GET or CLUSTER INFO; NULL: they are refused */
    unsigned known, most;  /* the replicas that the topology knows here, and in any shard */
    unsigned min_replicas; /* 0: it is not set, unless `waits_for_none` */
    bool waits_for_none, is_replica;
    const char *listed[3][3]; /* SENTINEL REPLICAS: port, priority and flags; NULL: it is refused */
    const char *has, *lacks;  /* parts of the report */
};

static const struct row *row;
static struct doctor doctor;
static redisReply *last_reply;
static char tried[100]; /* the replicas to which doctor has connected */

/* ---- the servers ---- */

struct sync_conn {
    bool is_refused;
};

static struct sync_conn good_conn, refused_conn = {.is_refused = true};

struct sync_conn *sync_conn_new(const struct address *address,
                                const struct connect_options *connect, struct loop *loop) {
    (void)loop;
    if (connect != doctor.connect) /* a Sentinel */
        return &good_conn;
    snprintf(tried + strlen(tried), sizeof tried - strlen(tried), " %s", address->port);
    return &refused_conn;
}

static void list_replicas(void) {
    static const char *const names[] = {"port", "slave-priority", "flags"};
    redisReader *reader = redisReaderCreate();
    char text[1000];
    int count = 0, length;

    while (count < 3 && row->listed[count][0])
        count++;
    length = sprintf(text, "*%d\r\n", count);
    for (int i = 0; i < count; i++) {
        length += sprintf(text + length, "*8\r\n+ip\r\n+10.0.0.9\r\n");
        for (int j = 0; j < 3; j++)
            length += sprintf(text + length, "+%s\r\n+%s\r\n", names[j], row->listed[i][j]);
    }
    redisReaderFeed(reader, text, (size_t)length);
    redisReaderGetReply(reader, (void **)&last_reply);
    redisReaderFree(reader);
}

enum outcome sync_conn_command(struct sync_conn *conn, const char *const words[],
                               int64_t deadline_ms, char **answer, struct error *why) {
    const char *text = "", *second = words[1] ? words[1] : "";

    (void)deadline_ms;
    *answer = NULL;
    if (conn->is_refused)
        return error_set(why, FAILED, EXIT_UNREACHABLE, "refused");
    if (strcmp(words[0], "CONFIG") == 0 || strcmp(second, "INFO") == 0)
        text = row->reply;
    else if (strcmp(second, "REPLICAS") == 0 && row->listed[0][0])
        list_replicas();
    else if (strcmp(words[0], "WAIT") == 0 || strcmp(second, "REPLICAS") == 0 ||
             strcmp(second, "SLOTS") == 0)
        text = NULL;
    *answer = strdup(text ? text : "NOPERM this user has no permissions to run the command");
    return text ? DONE : LOST;
}

enum permission permission_from_reply(enum outcome outcome, const char *answer) {
    (void)answer;
    return outcome == DONE ? PERMISSION_GRANTED : PERMISSION_DENIED;
}

enum server_role sync_conn_role(const struct sync_conn *conn) {
    (void)conn;
    return row->is_replica ? ROLE_REPLICA : ROLE_PRIMARY;
}

const redisReply *sync_conn_last_reply(const struct sync_conn *conn) {
    (void)conn;
    return last_reply;
}

/* No check here depends on the rest. */
enum server_mode sync_conn_mode(const struct sync_conn *conn) {
    (void)conn;
    return MODE_UNKNOWN;
}

bool sync_conn_wait_for_push(struct sync_conn *conn, const char *kind, int64_t deadline_ms) {
    (void)conn, (void)kind, (void)deadline_ms;
    return false;
}

bool sync_conn_switch_to_next_address(struct sync_conn *conn, int64_t since_ms) {
    (void)conn, (void)since_ms;
    return false;
}

bool sync_conn_has_connected(const struct sync_conn *conn) {
    return !conn->is_refused;
}

bool sync_conn_has_resp3(const struct sync_conn *conn) {
    return !conn->is_refused;
}

int sync_conn_certificate_days_left(const struct sync_conn *conn) {
    (void)conn;
    return -1;
}

void sync_conn_free(struct sync_conn *conn) {
    (void)conn;
}

/* ---- the report ---- */

static void begin(void) {
    static const char *const urls[] = {[SINGLE] = "valkey://db.test",
                                       [MEMBER] = "valkey://db.test",
                                       [SENTINELS] = "valkey+sentinel://db.test/service",
                                       [CLUSTER] = "valkey+cluster://db.test"};
    static struct connect_options connect, to_sentinels;
    struct doctor *d = &doctor;
    struct error why;

    connect =
        (struct connect_options){.min_replicas = row->min_replicas, .sentinel = &to_sentinels};
    *d = (struct doctor){.ctx.prefix = "",
                         .url = &d->ctx.address,
                         .connect = &connect,
                         .member = row->topology == MEMBER ? d->members : NULL,
                         .deadline_ms = CLOCK_NEVER,
                         .counts_replicas = !row->min_replicas && !row->waits_for_none,
                         .lock_server = {.conn = &good_conn,
                                         .info = strdup(row->info),
                                         .info_refusal = "does not tell",
                                         .replicas = row->known,
                                         .max_replicas = row->most},
                         .server = &d->lock_server,
                         .is_cluster = row->topology == CLUSTER,
                         .key = "key",
                         .capacity = INITIAL_FINDINGS,
                         .findings = d->first_findings};
    if (address_parse(urls[row->topology], &d->ctx.address, &why) != DONE ||
        store_open(d->url, &connect, &d->store, &why) != DONE) /* it never connects */
        exit(2);
    d->chosen_sentinel = d->url->hosts;
    d->lock = store_lock_new(d->store, d->key, NULL);
    *tried = '\0';
}

/* For each row, makes the check, and compares its findings, each as "[RESULT: FINDING; REASON;
 * REMEDY]", and then "tried PORT...;". */
static void test_rows(const struct row *rows, void (*make_check)(struct doctor *)) {
    static const char *const results[] = {"ok", "skip", "warn", "fail"};
    static char report[INITIAL_FINDINGS * 3000];

    for (row = rows; row->sentence; row++) {
        char *at = report;

        begin();
        make_check(&doctor);
        for (const struct finding *f = doctor.findings; f < doctor.findings + doctor.count; f++)
            at += sprintf(at, "[%s: %s; %s; %s]", results[f->result], f->found,
                          f->reason ? f->reason : "", f->remedy);
        sprintf(at, "tried%s;", tried);
        if (!check(strstr(report, row->has) && !(row->lacks && strstr(report, row->lacks)), "%s",
                   row->sentence))
            printf("# %s\n", report);
        store_close(doctor.store);
        address_wipe(&doctor.ctx.address);
        free(doctor.lock_server.info);
        free(doctor.standbys);
        freeReplyObject(last_reply);
        last_reply = NULL;
    }
}

/* ---- the checks ---- */

#define IN_FULL_SYNC "[warn: a connected replica is not in sync"

static const struct row counts[] = {
    {"a single server needs no replica", SINGLE, NONE, .has = "[ok: 0; ; ]"},
    {"one behind Sentinels does", SENTINELS, NONE, .has = "[warn: no replica is connected"},
    {"a slot migration is no replica", CLUSTER, "connected_slaves:2\r\n" REPLICA(0, "online"),
     .has = "[ok: 1, and locks wait for those that are in sync; ; ]"},
    {"nor is a backup, or the second channel of a full sync", CLUSTER,
     "connected_slaves:3\r\nslave0:ip=10.0.0.7,port=0,state=wait_bgsave,offset=0,lag=0\r\n"
     "slave1:ip=10.0.0.2,port=6379,state=wait_bgsave,type=rdb-channel\r\n" REPLICA(2, "online"),
     .has = "[ok: 1, and", .lacks = "warn"},
    {"a replica with a hidden address and offset counts, but is not awaited", SINGLE,
     "connected_slaves:1\r\nslave0:ip=0.0.0.0,port=0,state=online,offset=0,lag=0\r\n",
     .has = "offsets, so locks wait for no replica; a failover can give a lock to a second holder; "
            "if the server has WAIT, use --min-replicas 1]",
     .lacks = "[ok"},
    {"with a real offset it is awaited", SINGLE,
     "connected_slaves:1\r\nslave0:ip=0.0.0.0,port=0,state=online,offset=9,lag=0\r\n",
     .has = "[ok: 1, and"},
    {"a replica that waits for its data gets a warning", SENTINELS,
     "connected_slaves:2\r\n" REPLICA(0, "wait_bgsave") REPLICA(1, "online"), .has = IN_FULL_SYNC},
    {"so does one that receives it", CLUSTER, "connected_slaves:1\r\n" REPLICA(0, "send_bulk"),
     .has = IN_FULL_SYNC},
    {"also in the background", CLUSTER, "connected_slaves:1\r\n" REPLICA(0, "bg_transfer"),
     .has = IN_FULL_SYNC},
    {"but not without a failover", SINGLE, "connected_slaves:1\r\n" REPLICA(0, "send_bulk"),
     .has = "[ok: 1, and", .lacks = "warn"},
    {"locks do not wait for replicas that INFO does not count", SINGLE, "",
     .has = "does not tell; if there are any, locks do not wait for them;"},
    {"unless --min-replicas is set", SINGLE, "", .min_replicas = 1, .has = "does not tell; ;"},
    {"and a member needs none", MEMBER, "", .has = "does not tell; ;"},
    {"min-replicas = 0 gets only a warning", SENTINELS, TWO, .waits_for_none = true,
     .has = "[warn: min-replicas is 0", .lacks = "[ok"},
    {"too low a --min-replicas is told the number of all", CLUSTER, TWO, .min_replicas = 1,
     .has = "--min-replicas 2, which counts all replicas]"},
    {"or that of the largest shard", CLUSTER, TWO, .most = 3, .min_replicas = 1,
     .has = "--min-replicas 3, which counts all replicas; give each shard that many]"},
    {"min-replicas-to-write is advised for a plain URL", SINGLE, TWO,
     .has = "set min-replicas-to-write: see", .lacks = "warn"},
    {"but not if it is set", SINGLE, TWO GOOD, "name\n1", .has = "in sync; ; ]"},
    {"nor with --min-replicas", SINGLE, TWO, .min_replicas = 2, .lacks = "to-write", .has = "[ok"},
    {"min-replicas-to-write passes with a replica to spare", SENTINELS, TWO GOOD, "name\n1",
     .has = "in sync; ; ]"},
    {"without one, another is advised", SENTINELS, TWO GOOD, "name\n2", .has = "have 3 replicas]"},
    {"it is at least 1 if only INFO shows it", SENTINELS, ONE GOOD, .has = "have 2 replicas]"},
    {"it does not count if INFO shows that it is off", SENTINELS, ONE, "name\n1",
     .has = "in sync; ; ]"},
    {.sentence = NULL}};

static void check_without_info_in_scripts(struct doctor *d) {
    doctor_check_replicas(d);
    doctor_report_replicas_hidden_from_scripts(d);
}

static const struct row hidden_from_scripts[] = {
    {"a single server's replicas are not awaited if no script sees them", SINGLE, TWO,
     .has = "[warn: no script can read INFO replication", .lacks = "[ok"},
    {"that is not said beside another warning", SINGLE,
     "connected_slaves:1\r\nslave0:ip=10.0.0.1,port=6379,state=online\r\n", .has = "offsets",
     .lacks = "script"},
    {"nor without replicas", SINGLE, NONE, .has = "[ok: 0", .lacks = "script"},
    {"nor with --min-replicas", SINGLE, TWO, .min_replicas = 2, .has = "[ok", .lacks = "script"},
    {"nor behind Sentinels", SENTINELS, TWO, .has = "[ok", .lacks = "script"},
    {"nor of a member", MEMBER, TWO, .has = "the member has 2", .lacks = "script"},
    {.sentence = NULL}};

static void check_permissions(struct doctor *d) {
    doctor_check_replicas(d);
    doctor_check_permissions(d);
}

static const struct row without_wait[] = {
    {"WAIT is needed with a connected replica", SINGLE, ONE,
     .has = "lacks: wait; without that a failover can lose a lock", .lacks = "locks wait for"},
    {"and with one that is down", SENTINELS, NONE, .known = 1, .has = "lacks: wait"},
    {"and on a replica", SENTINELS, NONE, .is_replica = true, .has = "lacks: wait"},
    {"but not without replicas", SINGLE, NONE, .has = "[ok: 0; ; ][ok: the user may do all"},
    {"or with min-replicas = 0", SINGLE, ONE, .waits_for_none = true, .has = "may do all"},
    {.sentence = NULL}};

#define DIFFERENT "different priorities"
#define UNKNOWN   "the Sentinels know no replica that is up"

static const struct row sentinels_lists[] = {
    {"equal priorities pass, and each listed replica is tried", SENTINELS, TWO, .known = 2,
     .listed = {{"1", "100", "slave"}, {"2", "100", "slave"}}, .has = "tried 1 2;",
     .lacks = DIFFERENT},
    {"different ones get one warning", SENTINELS, TWO, .known = 3,
     .listed = {{"1", "100", "slave"}, {"2", "10", "slave"}, {"3", "20", "slave"}},
     .has = DIFFERENT ", such as 100 and 10; the Sentinels promote by priority", .lacks = "and 20"},
    {"the priority 0 does not count", SENTINELS, TWO, .known = 2,
     .listed = {{"1", "100", "slave"}, {"2", "0", "slave"}}, .has = "tried 1;", .lacks = DIFFERENT},
    {"nor does that of a replica that is down", SENTINELS, ONE, .known = 2,
     .listed = {{"1", "100", "slave"}, {"2", "10", "s_down"}}, .has = "tried 1;",
     .lacks = "priorit"},
    {"nor that of a backup, which is not tried", SENTINELS, ONE, .known = 1,
     .listed = {{"0", "100", "slave"}, {"2", "10", "slave"}}, .has = "tried 2;",
     .lacks = DIFFERENT},
    {"INFO names the replica that the list lacks", SENTINELS, ONE, .known = 2,
     .listed = {{"0", "100", "slave"}, {"2", "100", "slave"}}, .has = "tried 2 6379;"},
    {"or all of them, if there is no list", SENTINELS, ONE, .has = "tried 6379;", .lacks = UNKNOWN},
    {"a connected replica that the Sentinels do not know gets a warning", SENTINELS, ONE,
     .known = 1, .listed = {{"1", "100", "s_down"}}, .has = UNKNOWN},
    {"but not if none is connected", SENTINELS, NONE, .known = 1,
     .listed = {{"1", "100", "s_down"}}, .has = "tried;", .lacks = UNKNOWN},
    {"or if they count one that they do not list", SENTINELS, ONE, .known = 2,
     .listed = {{"1", "100", "s_down"}}, .has = "tried 6379;", .lacks = UNKNOWN},
    {"or if they list one that is up", SENTINELS, ONE, .known = 1,
     .listed = {{"1", "100", "s_down"}, {"2", "100", "slave"}}, .has = "tried 2;",
     .lacks = UNKNOWN},
    {.sentence = NULL}};

static void check_cluster(struct doctor *d) {
    doctor_check_cluster(d);
}

#define DOWN(slots) "cluster_state:fail\r\ncluster_slots_ok:" #slots "\r\n"
#define IS_DOWN     "[fail: the cluster is down"

static const struct row cluster_states[] = {
    {"a node that has just started does not mean that the cluster is down", CLUSTER,
     "uptime_in_seconds:3\r\n", DOWN(16384), .has = "has just started", .lacks = IS_DOWN},
    {"a second later it does", CLUSTER, "uptime_in_seconds:4\r\n", DOWN(16384), .has = IS_DOWN},
    {"and so it does if the uptime is not known", CLUSTER, "", DOWN(16384), .has = IS_DOWN},
    {"or if a slot is failing", CLUSTER, "uptime_in_seconds:0\r\n", DOWN(16383), .has = IS_DOWN},
    {"a new node whose state is ok passes", CLUSTER, "uptime_in_seconds:0\r\n",
     "cluster_state:ok\r\ncluster_slots_ok:16384\r\n", .has = "[ok: the state is ok"},
    {.sentence = NULL}};

/* Reports four errors, of which only the first is excused by the failover. */
static void report_errors(struct doctor *d) {
    const struct error late = {.status = EXIT_UNREACHABLE, .text = "late"},
                       denied = {.status = EXIT_REFUSED, .text = "denied"};

    d->is_failing_over = true;
    doctor_report_error(d, CHECK_LOCK, &late);
    check(d->count == 1 && d->last->out_of_time, "a check that a failover delays is not made");
    doctor_report_error(d, CHECK_REACH, &late);
    doctor_report_error(d, CHECK_LOCK, &denied);
    d->is_failing_over = false;
    doctor_report_error(d, CHECK_LOCK, &late);
    check(doctor_count_findings(d, CHECK_REACH, RESULT_FAIL) == 1 &&
              doctor_count_findings(d, CHECK_LOCK, RESULT_FAIL) == 2,
          "an unreachable server, a refusal, and a delay without a failover stay errors");
}

static const struct row failovers[] = {{"during a failover, doctor advises another run", SENTINELS,
                                        "",
                                        .has =
                                            "are replacing the primary; ; run vlock doctor again]"},
                                       {.sentence = NULL}};

int main(void) {
    test_rows(counts, doctor_check_replicas);
    test_rows(hidden_from_scripts, check_without_info_in_scripts);
    test_rows(without_wait, check_permissions);
    test_rows(sentinels_lists, doctor_check_promotable_replicas);
    test_rows(cluster_states, check_cluster);
    test_rows(failovers, report_errors);
    return check_done();
}
