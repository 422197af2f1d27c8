/* identity_rule_test.c - which server is taken for the primary that the Sentinels monitor. */
#include "store/valkey/sentinel/identity_rule.h"

#include <stdio.h>
#include <string.h>

#include "check.h"

#define PRIMARY        "\nrun_id:r1\r\nrole:master\r\nmaster_replid:h1\r\nmaster_replid2:0000\r\n"
#define PROMOTED       "\nrun_id:r2\r\nrole:master\r\nmaster_replid:h2\r\nmaster_replid2:h1\r\n"
#define REPLICA        "\nrun_id:r3\r\nrole:slave\r\nmaster_replid:h2\r\nmaster_replid2:h1\r\n"
#define WITHOUT_RUN_ID "\nrole:master\r\n"

/* In each case a failover has happened. The first Sentinel names the server under test, and the
 * second still names the old primary. */
static const struct {
    const char *info;
    /* From the first Sentinel: the run id (NULL if it has no such field), and the replication id
     * that a replica follows. */
    const char *run, *followed;
    const char
        *known_replication_id; /* the replication id of the primary that the client used before */
    enum identity identity;
    const char *title;
} cases[] = {
    {PROMOTED, "r2", "", "", IDENTITY_RUN_ID, "the run id proves the primary"},
    {PROMOTED, "r9", "", "h1", IDENTITY_WRONG, "another run id outweighs the history"},
    {PRIMARY, "", "", "", IDENTITY_WRONG, "a run id for another address proves nothing"},
    {PROMOTED, "", "h2", "", IDENTITY_FOLLOWED, "a replica that follows it proves the primary"},
    {REPLICA, "", "h2", "", IDENTITY_PROMOTED,
     "a replica's replication id does not prove another replica"},
    {PRIMARY, "", "h2", "", IDENTITY_WRONG,
     "a replica's replication id does not prove the deposed primary"},
    {PROMOTED, "", "h1", "", IDENTITY_PROMOTED,
     "a replica's replication id does not prove a detached copy"},
    {PROMOTED, "", "", "h1", IDENTITY_SUCCESSOR,
     "a client of the old primary recognizes its successor"},
    {REPLICA, "", "", "h1", IDENTITY_PROMOTED, "a replica is not taken for the successor"},
    {PROMOTED, "", "", "h9", IDENTITY_PROMOTED,
     "the successor of another service's primary is not accepted"},
    {PROMOTED, "", "", "h2", IDENTITY_PROMOTED,
     "the client's own server at another address is no successor"},
    {PROMOTED, "", "", "", IDENTITY_PROMOTED, "a new client waits"},
    {WITHOUT_RUN_ID, "r2", "", "", IDENTITY_WRONG, "an INFO without the run id gives no lock"},
    {WITHOUT_RUN_ID, "", "", "", IDENTITY_NO_RUN_IDS,
     "an INFO needs no run id if the Sentinel has none either"},
    {NULL, "r2", "", "", IDENTITY_NO_INFO, "a server that refuses INFO cannot be checked"},
    {PRIMARY, NULL, "", "", IDENTITY_NO_RUN_IDS,
     "a server whose Sentinels know no run ids cannot be checked"},
};

static void test_each_server_gets_expected_identity(void) {
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct sentinel_report reports[] = {
            {.primary = {"new", "1"}, .epoch = 1, .tells_run = cases[i].run != NULL},
            {.primary = {"old", "1"}, .run = "r1", .tells_run = cases[i].run != NULL}};
        struct service_facts service = {reports, 2, reports, cases[i].known_replication_id, false};
        struct server_facts server = identity_read_info(cases[i].info);

        snprintf(reports->run, sizeof reports->run, "%s", cases[i].run ? cases[i].run : "");
        snprintf(reports->followed, sizeof reports->followed, "%s", cases[i].followed);
        check(identity_check_primary(&server, &service) == cases[i].identity, "%s", cases[i].title);
    }
}

static bool is_replica_of_new_primary(const char *host, const char *port, const char *link) {
    const struct endpoint primary = {"new", "1"};
    char info[200], replication_id[SENTINEL_RUN_BYTES] = "";

    snprintf(info, sizeof info, "\nmaster_host:%s\r\nmaster_port:%s\r\nmaster_link_status:%s\r%s",
             host, port, link, REPLICA);
    return identity_read_replica_info(info, &primary, replication_id) &&
           strcmp(replication_id, "h2") == 0;
}

int main(void) {
    test_each_server_gets_expected_identity();
    check(is_replica_of_new_primary("new", "1", "up"),
          "a connected replica tells its primary's history");
    check(!is_replica_of_new_primary("new", "1", "down"),
          "a replica whose link is down is ignored");
    check(!is_replica_of_new_primary("newer", "1", "up") &&
              !is_replica_of_new_primary("new", "12", "up"),
          "a replica of another server is ignored");
    return check_done();
}
