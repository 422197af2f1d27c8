/* reach.c - selects the server under examination, and checks that it answers. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "cli/doctor/doctor.h"
#include "cli/doctor/sync_conn.h"

enum { TRIES = 3 };

bool doctor_is_loopback(const char *host) {
    return strcmp(host, "localhost") == 0 || text_begins(host, "127.") || strcmp(host, "::1") == 0;
}

void doctor_close_server(struct checked_server *server) {
    sync_conn_free(server->conn);
    free(server->info);
    server->conn = NULL;
    server->info = NULL;
    server->refused = server->replicas = server->max_replicas = 0;
    server->knows_replicas = server->sends_full_sync = false;
}

void doctor_reset_server_state(struct doctor *d, const struct endpoint *endpoint) {
    doctor_close_server(d->server);
    *d->server->name = '\0';
    if (endpoint)
        address_format_endpoint(endpoint, d->server->name);
    d->subject = d->server->name;
}

void doctor_select_server(struct doctor *d, const struct endpoint *endpoint,
                          enum address_trust trust) {
    doctor_reset_server_state(d, endpoint);
    address_of_announced(d->url, d->connect->map, endpoint, trust, &d->server->address);
}

enum outcome doctor_ping(struct doctor *d, int tries, struct error *why) {
    static const char *const words[] = {"PING", NULL};
    struct checked_server *server = d->server;
    enum outcome outcome;
    char *answer;

    if (!server->conn)
        server->conn = sync_conn_new(&server->address, d->connect, &d->ctx.loop);
    if (!server->conn)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    do {
        outcome =
            sync_conn_command(server->conn, words,
                              clock_earlier(d->deadline_ms, clock_now_ms() + TRY_MS), &answer, why);
        free(answer);
    } while (--tries > 0 && outcome == FAILED && why->status == EXIT_UNREACHABLE &&
             (why->detail != DETAIL_NAME_SERVER || d->lookups.longest_ms < TRY_MS));
    return outcome == LOST ? DONE : outcome;
}

bool doctor_report_unusable_server(struct doctor *d, enum check check, const struct error *why) {
    doctor_report_error(d, check, why);
    if (!why->advises_map)
        doctor_suggest_map_address_option(d);
    d->missed_server = true;
    return false;
}

bool doctor_report_connect_error(struct doctor *d, const struct error *why) {
    enum check check = why->cause == CAUSE_CERTIFICATE ? CHECK_TLS
                       : why->status == EXIT_REFUSED   ? CHECK_ACL
                       : why->status == EXIT_PROTOCOL  ? CHECK_SERVER
                                                       : CHECK_REACH;

    if (!d->server->conn || !sync_conn_has_connected(d->server->conn))
        check = d->url->tls && why->status != EXIT_UNREACHABLE && why->cause != CAUSE_TOPOLOGY
                    ? CHECK_TLS
                    : CHECK_REACH;
    return doctor_report_unusable_server(d, check, why);
}

bool doctor_report_server_reachable(struct doctor *d) {
    doctor_add_finding(d, CHECK_REACH, RESULT_OK, "%s answers", d->server->address.display);
    return true;
}

bool doctor_connect_and_ping(struct doctor *d) {
    struct error why;

    return doctor_ping(d, d->is_cluster ? 1 : TRIES, &why) == DONE ||
           doctor_report_connect_error(d, &why);
}
