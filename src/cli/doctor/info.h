/* info.h - what the server under examination tells of itself.
 *
 * Providers and proxies leave out fields and refuse commands. What is missing is not known: it is
 * never taken for 0 or "not set". */
#ifndef VLOCK_CLI_DOCTOR_INFO_H
#define VLOCK_CLI_DOCTOR_INFO_H

#include <stddef.h>

#include "cli/doctor/doctor.h"

/* A setting of the server. */
struct server_setting {
    char value[256];
    const char *refusal; /* of CONFIG GET; NULL: `value` is known */
};

/* Asks for INFO, unless d->server has answered that. */
void info_load(struct doctor *d);

/* Copies the value of a field of INFO. Returns false, with an empty `value`, if there is none. */
bool info_field(const struct doctor *d, const char *name, char *value, size_t size);

/* Returns the number in `text`; -1 if there is none. */
long long info_parse_number(const char *text);

/* Returns a number of INFO; -1 if there is none. */
long long info_number(const struct doctor *d, const char *name);

/* Returns true if INFO says that the server is loading its data. */
bool info_is_loading(const struct doctor *d);

/* Returns why an answer of sync_conn_command() does not hold what was asked for. */
const char *info_refusal_text(enum outcome outcome, const char *answer);

/* Takes a setting from a field of INFO if there is one. Else asks for `name` with CONFIG GET. */
struct server_setting info_get_setting(struct doctor *d, const char *info_name, const char *name);

/* Notes that `check` is left out for want of the setting `name`, which should be `good`. */
void info_report_missing_setting(struct doctor *d, enum check check, const char *name,
                                 const struct server_setting *setting, const char *good);

/* Notes that `check` is left out for want of a field of INFO. */
void info_report_missing_field(struct doctor *d, enum check check, const char *name);

#endif
