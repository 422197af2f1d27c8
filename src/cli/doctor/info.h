/* info.h - reads INFO and CONFIG GET of the server under examination.
 *
 * Providers and proxies leave out fields and refuse commands. A missing value counts as unknown,
 * never as 0 or "not set". */
#ifndef VLOCK_CLI_DOCTOR_INFO_H
#define VLOCK_CLI_DOCTOR_INFO_H

#include <stddef.h>

#include "cli/doctor/doctor.h"

/* A setting of the server. */
struct server_setting {
    char value[256];
    const char *refusal; /* why CONFIG GET failed; NULL if `value` is known */
};

/* Sends INFO to d->server, and saves the reply in d->server->info. Does nothing if a reply is saved
 * already. */
void info_load(struct doctor *d);

/* Copies the value of a field of INFO. Returns false, with an empty `value`, if there is none. */
bool info_field(const struct doctor *d, const char *name, char *value, size_t size);

/* Returns the number in `text`; -1 if there is none. */
long long info_parse_number(const char *text);

/* Returns the value of the numeric INFO field `name`, or -1 if there is no such field. */
long long info_number(const struct doctor *d, const char *name);

/* The replicas that INFO lists as connected. */
struct connected_replicas {
    long long count;   /* -1 if INFO does not tell */
    bool in_full_sync; /* one of them waits for its data, or receives it */
};

struct connected_replicas info_replicas(const struct doctor *d);

/* Returns true if INFO says that the server is loading its data. */
bool info_is_loading(const struct doctor *d);

/* Returns message text that says why a server's reply lacks the wanted value, such as "is not
 * permitted". */
const char *info_refusal_text(enum outcome outcome, const char *answer);

/* Returns a server setting from the INFO field `info_field_name`. If that is NULL, or the field is
 * missing or empty, sends CONFIG GET `config_name` instead. */
struct server_setting info_get_setting(struct doctor *d, const char *info_field_name,
                                       const char *config_name);

/* Reports `check` as skipped because the setting `name` is unknown. `good` is the recommended
 * value. */
void info_report_missing_setting(struct doctor *d, enum check check, const char *name,
                                 const struct server_setting *setting, const char *good);

/* Reports `check` as skipped because INFO lacks the field `name`. */
void info_report_missing_field(struct doctor *d, enum check check, const char *name);

#endif
