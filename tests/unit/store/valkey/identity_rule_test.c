/* identity_rule_test.c - which server is taken for the primary that the Sentinels monitor. */
#include "store/valkey/identity_rule.h"

#include <stdio.h>
#include <string.h>

#include "check.h"

#define PRIMARY  "\nrun_id:r1\r\nrole:master\r\nmaster_replid:h1\r\nmaster_replid2:0000\r\n"
#define PROMOTED "\nrun_id:r2\r\nrole:master\r\nmaster_replid:h2\r\nmaster_replid2:h1\r\n"
#define REPLICA  "\nrun_id:r3\r\nrole:slave\r\nmaster_replid:h2\r\nmaster_replid2:h1\r\n"
#define NAMELESS "\nrole:master\r\n"

/* The first Sentinel names the server, after a failover. The second still names the old primary. */
static const struct {
    const char *info;
    const char *run, *followed; /* what the first Sentinel gives; NULL: it has no such field */
    const char *used;           /* the history of the primary that the client has used */
    enum identity identity;
    const char *sentence;
} cases[] = {
    {PROMOTED, "r2", "", "", IDENTITY_RUN_ID, "the run id proves the primary"},
    {PROMOTED, "r9", "", "h1", IDENTITY_WRONG, "another run id outweighs the history"},
    {PRIMARY, "", "", "", IDENTITY_WRONG, "a run id for another address proves nothing"},
    {PROMOTED, "", "h2", "", IDENTITY_FOLLOWED, "a replica that follows it proves the primary"},
    {REPLICA, "", "h2", "", IDENTITY_PROMOTED, "but not another replica"},
    {PRIMARY, "", "h2", "", IDENTITY_WRONG, "nor the deposed primary"},
    {PROMOTED, "", "h1", "", IDENTITY_PROMOTED, "nor a copy that was detached from that history"},
    {PROMOTED, "", "", "h1", IDENTITY_SUCCESSOR, "a client of the old primary knows the heir"},
    {REPLICA, "", "", "h1", IDENTITY_PROMOTED, "and takes no replica for it"},
    {PROMOTED, "", "", "h9", IDENTITY_PROMOTED, "nor the heir of another service"},
    {PROMOTED, "", "", "h2", IDENTITY_PROMOTED, "nor its own server at another address"},
    {PROMOTED, "", "", "", IDENTITY_PROMOTED, "a new client waits"},
    {NAMELESS, "r2", "", "", IDENTITY_WRONG, "an INFO without the run id gives no lock"},
    {NAMELESS, "", "", "", IDENTITY_NO_RUN_IDS, "unless the Sentinel has none either"},
    {NULL, "r2", "", "", IDENTITY_NO_INFO, "a server that refuses INFO cannot be checked"},
    {PRIMARY, NULL, "", "", IDENTITY_NO_RUN_IDS, "nor can one whose Sentinels know no run ids"},
};

static void check_cases(void) {
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct sentinel_report reports[] = {
            {.primary = {"new", "1"}, .epoch = 1, .tells_run = cases[i].run != NULL},
            {.primary = {"old", "1"}, .run = "r1", .tells_run = cases[i].run != NULL}};
        struct service_facts service = {reports, 2, reports, cases[i].used, false};
        struct server_facts server = identity_read_info(cases[i].info);

        snprintf(reports->run, sizeof reports->run, "%s", cases[i].run ? cases[i].run : "");
        snprintf(reports->followed, sizeof reports->followed, "%s", cases[i].followed);
        check(identity_check_primary(&server, &service) == cases[i].identity, "%s",
              cases[i].sentence);
    }
}

static bool follows(const char *host, const char *port, const char *link) {
    const struct endpoint primary = {"new", "1"};
    char info[200], history[SENTINEL_RUN_BYTES] = "";

    snprintf(info, sizeof info, "\nmaster_host:%s\r\nmaster_port:%s\r\nmaster_link_status:%s\r%s",
             host, port, link, REPLICA);
    return identity_read_replica_info(info, &primary, history) && strcmp(history, "h2") == 0;
}

int main(void) {
    check_cases();
    check(follows("new", "1", "up"), "a connected replica tells its primary's history");
    check(!follows("new", "1", "down"), "one whose link is down does not");
    check(!follows("newer", "1", "up") && !follows("new", "12", "up"), "nor one of another server");
    return check_done();
}
