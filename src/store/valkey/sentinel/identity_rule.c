/* identity_rule.c - decides whether a server is the Sentinels' primary: see identity_rule.h. */
#include "store/valkey/sentinel/identity_rule.h"

#include <stdlib.h>
#include <string.h>

#include "store/valkey/rules/server_info.h"

/* ---- INFO ---- */

/* Copies an id from INFO. An id of all zeros means that the server has none, and becomes "". */
static void copy_id(char id[SENTINEL_RUN_BYTES], const char *info, const char *name) {
    if (!server_info_copy(info, name, id, SENTINEL_RUN_BYTES) || !id[strspn(id, "0")])
        *id = '\0';
}

struct server_facts identity_read_info(const char *info) {
    const char *up = server_info_find(info, "uptime_in_seconds");
    struct server_facts server = {.answered = info != NULL,
                                  .up_s = up ? strtoll(up, NULL, 10) : -1,
                                  .is_primary = server_info_is_primary(info)};

    copy_id(server.run, info, "run_id");
    copy_id(server.history, info, "master_replid");
    copy_id(server.former, info, "master_replid2");
    return server;
}

/* Requires the link to be up: while it is down, a replica still shows the replication id of its
 * previous primary. */
bool identity_read_replica_info(const char *info, const struct endpoint *primary,
                                char history[SENTINEL_RUN_BYTES]) {
    if (!server_info_is(info, "master_host", primary->host) ||
        !server_info_is(info, "master_port", primary->port) ||
        !server_info_is(info, "master_link_status", "up"))
        return false;
    copy_id(history, info, "master_replid");
    return true;
}

/* ---- the rule ---- */

static bool is_same_id(const char *one, const char *other) {
    return *one && strcmp(one, other) == 0;
}

/* A summary of the Sentinels' reports about one server. Reports that name another address count
 * only for `has_field`. */
struct report_summary {
    bool has_field; /* a Sentinel has a field for the run id, even if that is empty */
    bool gives_run; /* a Sentinel reports a run id for this address */
    bool same_run;  /* a reported run id equals the server's */
    bool followed;
};

static struct report_summary summarize_reports(const struct server_facts *server,
                                               const struct service_facts *service) {
    struct report_summary summary = {.has_field = false};

    for (unsigned i = 0; i < service->count; i++) {
        const struct sentinel_report *report = &service->reports[i];

        summary.has_field = summary.has_field || report->tells_run;
        if (!sentinel_same_primary(report, service->named))
            continue;
        summary.gives_run = summary.gives_run || *report->run;
        summary.same_run = summary.same_run || is_same_id(server->run, report->run);
        summary.followed = summary.followed || is_same_id(server->history, report->followed);
    }
    return summary;
}

/* Returns true if the server was promoted from a replica of the primary that this client used last,
 * or is that same primary at the same address. The second case is a new connection to a promoted
 * replica that was accepted before. */
static bool continues_replication_id(const struct server_facts *server,
                                     const struct service_facts *service) {
    return is_same_id(server->former, service->used_history) ||
           (service->same_address && is_same_id(server->history, service->used_history));
}

enum identity identity_check_primary(const struct server_facts *server,
                                     const struct service_facts *service) {
    struct report_summary summary = summarize_reports(server, service);
    bool after_failover = service->named->epoch && !service->named->down;

    if (!summary.has_field)
        return IDENTITY_NO_RUN_IDS;
    if (!server->answered)
        return IDENTITY_NO_INFO;
    if (summary.same_run)
        return IDENTITY_RUN_ID;
    if (summary.followed && server->is_primary) /* replicas have the same id, so check the role */
        return IDENTITY_FOLLOWED;
    if (summary.gives_run)
        return IDENTITY_WRONG;
    if (!*server->run)
        return IDENTITY_NO_RUN_IDS;
    if (!after_failover || !*server->former)
        return IDENTITY_WRONG;
    return server->is_primary && continues_replication_id(server, service) ? IDENTITY_SUCCESSOR
                                                                           : IDENTITY_PROMOTED;
}
