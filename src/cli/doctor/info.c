/* info.c - reads the fields of INFO and the answers to CONFIG GET. */
#include "cli/doctor/info.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cli/doctor/sync_conn.h"
#include "store/valkey/rules/server_info.h"

void info_load(struct doctor *d) {
    static const char *const info[] = {"INFO", NULL};
    struct checked_server *server = d->server;
    struct error why;
    enum outcome outcome;

    if (server->info)
        return;
    outcome = sync_conn_command(server->conn, info, d->deadline_ms, &server->info, &why);
    server->info_refusal = info_refusal_text(outcome, server->info);
    if (outcome != DONE) {
        free(server->info);
        server->info = NULL;
    }
    if (d->member)
        info_field(d, "run_id", d->member->run_id, sizeof d->member->run_id);
}

bool info_field(const struct doctor *d, const char *name, char *value, size_t size) {
    return server_info_copy(d->server->info, name, value, size);
}

long long info_parse_number(const char *text) {
    unsigned long long value;

    return text_parse_number(text, INT64_MAX, &value) ? (long long)value : -1;
}

long long info_number(const struct doctor *d, const char *name) {
    char text[TEXT_DECIMAL_BYTES];

    return info_field(d, name, text, sizeof text) ? info_parse_number(text) : -1;
}

/* Counts the lines, because connected_slaves also includes a slot migration, which has none. */
struct connected_replicas info_replicas(const struct doctor *d) {
    struct connected_replicas replicas = {.count = 0};
    struct listed_replica replica;

    if (info_number(d, "connected_slaves") < 0)
        return (struct connected_replicas){.count = -1};
    for (const char *at = d->server->info; server_info_next_replica(&at, &replica);)
        if (replica.can_take_over) {
            replicas.count++;
            replicas.in_full_sync |= replica.in_full_sync;
        }
    return replicas;
}

bool info_is_loading(const struct doctor *d) {
    return info_number(d, "loading") == 1;
}

const char *info_refusal_text(enum outcome outcome, const char *answer) {
    enum permission permission = permission_from_reply(outcome, answer);

    return outcome == DONE                       ? "does not tell"
           : outcome != LOST                     ? "was not answered"
           : permission == PERMISSION_DENIED     ? "is not permitted"
           : permission == PERMISSION_NO_COMMAND ? "is not known there"
                                                 : "was refused";
}

struct server_setting info_get_setting(struct doctor *d, const char *info_field_name,
                                       const char *config_name) {
    const char *const words[] = {"CONFIG", "GET", config_name, NULL};
    struct server_setting setting = {.refusal = NULL};
    enum outcome outcome;
    struct error why;
    char *answer, *end;

    if (info_field_name && info_field(d, info_field_name, setting.value, sizeof setting.value) &&
        *setting.value)
        return setting;
    outcome = sync_conn_command(d->server->conn, words, d->deadline_ms, &answer, &why);
    end = outcome == DONE ? strchr(answer, '\n') : NULL;
    if (!end || !text_copy(setting.value, sizeof setting.value, end + 1, strlen(end + 1)))
        setting.refusal = info_refusal_text(outcome, answer);
    free(answer);
    return setting;
}

void info_report_missing_setting(struct doctor *d, enum check check, const char *name,
                                 const struct server_setting *setting, const char *good) {
    doctor_add_finding(d, check, RESULT_SKIP, "%s is not known: CONFIG GET %s", name,
                       setting->refusal ? setting->refusal : info_refusal_text(DONE, NULL));
    doctor_advise(d, NULL, "look it up in the server's configuration: it should be %s", good);
}

void info_report_missing_field(struct doctor *d, enum check check, const char *name) {
    doctor_add_finding(d, check, RESULT_SKIP, "%s is not known: INFO %s", name,
                       d->server->info_refusal);
    doctor_advise(d, NULL, "look it up where the server is administered");
}
