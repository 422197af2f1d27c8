/* told.c - reads the fields of INFO and the answers to CONFIG GET. */
#include "cli/doctor/told.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cli/doctor/sync_conn.h"

void told_read_info(struct doctor *d) {
    static const char *const info[] = {"INFO", NULL};
    struct examined *server = d->server;
    struct error why;
    enum outcome outcome;

    if (server->info)
        return;
    outcome = sync_conn_command(server->conn, info, d->deadline_ms, &server->info, &why);
    server->info_refusal = told_refusal(outcome, server->info);
    if (outcome != DONE) {
        free(server->info);
        server->info = NULL;
    }
    if (d->member)
        told_field(d, "run_id", d->member->run_id, sizeof d->member->run_id);
}

bool told_field(const struct doctor *d, const char *name, char *value, size_t size) {
    size_t length = strlen(name);
    const char *at = d->server->info;

    while (at && (strncmp(at, name, length) != 0 || at[length] != ':')) {
        at = strchr(at, '\n');
        at = at ? at + 1 : NULL;
    }
    if (size)
        *value = '\0';
    return at &&
           (size == 0 || text_copy(value, size, at + length + 1, strcspn(at + length + 1, "\r\n")));
}

long long told_as_number(const char *text) {
    unsigned long long value;

    return text_number(text, INT64_MAX, &value) ? (long long)value : -1;
}

long long told_number(const struct doctor *d, const char *name) {
    char text[TEXT_DECIMAL_BYTES];

    return told_field(d, name, text, sizeof text) ? told_as_number(text) : -1;
}

bool told_is_loading(const struct doctor *d) {
    return told_number(d, "loading") == 1;
}

const char *told_refusal(enum outcome outcome, const char *answer) {
    enum permission permission = permission_from_reply(outcome, answer);

    return outcome == DONE                       ? "does not tell"
           : outcome != LOST                     ? "was not answered"
           : permission == PERMISSION_DENIED     ? "is not permitted"
           : permission == PERMISSION_NO_COMMAND ? "is not known there"
                                                 : "was refused";
}

struct told told_setting(struct doctor *d, const char *of_info, const char *name) {
    const char *const words[] = {"CONFIG", "GET", name, NULL};
    struct told told = {.refusal = NULL};
    enum outcome outcome;
    struct error why;
    char *answer, *end;

    if (of_info && told_field(d, of_info, told.value, sizeof told.value) && *told.value)
        return told;
    outcome = sync_conn_command(d->server->conn, words, d->deadline_ms, &answer, &why);
    end = outcome == DONE ? strchr(answer, '\n') : NULL;
    if (!end || !text_copy(told.value, sizeof told.value, end + 1, strlen(end + 1)))
        told.refusal = told_refusal(outcome, answer);
    free(answer);
    return told;
}

void told_skip_setting(struct doctor *d, enum check check, const char *name,
                       const struct told *told, const char *good) {
    doctor_note(d, check, RESULT_SKIP, "%s is not known: CONFIG GET %s", name,
                told->refusal ? told->refusal : told_refusal(DONE, NULL));
    doctor_advise(d, NULL, "look it up in the server's configuration: it should be %s", good);
}

void told_skip_field(struct doctor *d, enum check check, const char *name) {
    doctor_note(d, check, RESULT_SKIP, "%s is not known: INFO %s", name, d->server->info_refusal);
    doctor_advise(d, NULL, "look it up where the server is administered");
}
