/* names.c - builds lock names of the form PROGRAM-HASH, and numbers jobs that get the same name. */
#include "cli/crontab/names.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/shelltext.h"
#include "base/text.h"

enum { PROGRAM_MAX_BYTES = 32, HASH_DIGITS = 6 };

static struct crontab_base_name *find_or_add_base_name(struct crontab_names *names,
                                                       const char *name, size_t length) {
    uint64_t key = text_hash(name, length);

    for (size_t i = 0; i < names->count; i++)
        if (names->stems[i].key == key)
            return &names->stems[i];
    names->stems[names->count] = (struct crontab_base_name){.key = key};
    return &names->stems[names->count++];
}

/* The lock name of a converted line is the word before -c. */
void crontab_name_reserve(struct crontab_names *names, const char *line) {
    const char *end = *line == '#' ? NULL : strstr(line, " -c "), *name = end, *stem_end = NULL;
    unsigned long number;
    struct crontab_base_name *stem;

    while (name && name > line && name[-1] != ' ')
        name--;
    for (const char *at = name; at && at < end; at++)
        if (*at == '-' && strspn(at + 1, "0123456789abcdef") == HASH_DIGITS)
            stem_end = at + 1 + HASH_DIGITS;
    if (!stem_end)
        return;
    number = *stem_end == '-' ? strtoul(stem_end + 1, NULL, 10) : 1;
    number = number > 1 && number < UINT32_MAX / 2 ? number : 1;
    stem = find_or_add_base_name(names, name, (size_t)(stem_end - name));
    if (stem->number < number)
        stem->number = number;
}

/* Writes the job's lock name without any suffix: its program and a hash of its schedule, user and
 * command, as in backup-3fa2c1. Returns the length of the name. */
static size_t format_base_lock_name(const struct crontab_job *job, char name[CRONTAB_NAME_BYTES]) {
    char program[SHELL_NAME_BYTES], all[sizeof *job];
    size_t length = 0;
    uint64_t hash;

    shell_first_program(job->command, program);
    for (const char *at = program; *at && length < PROGRAM_MAX_BYTES; at++)
        if (isalnum((unsigned char)*at) || (length && strchr("._-", *at)))
            name[length++] = *at;
    hash = text_hash(all, (size_t)snprintf(all, sizeof all, "%s\n%s\n%s", job->when, job->user,
                                           job->command));
    return length + (size_t)snprintf(name + length, CRONTAB_NAME_BYTES - length, "%s-%06x",
                                     length ? "" : "job",
                                     (unsigned)((hash ^ hash >> 24 ^ hash >> 48) & 0xffffff));
}

void crontab_name_make(struct crontab_names *names, const struct crontab_job *job,
                       char name[CRONTAB_NAME_BYTES]) {
    size_t length = format_base_lock_name(job, name);
    unsigned long number = ++find_or_add_base_name(names, name, length)->number;

    if (number > 1)
        length += (size_t)snprintf(name + length, CRONTAB_NAME_BYTES - length, "-%lu", number);
    if (!*job->user)
        snprintf(name + length, CRONTAB_NAME_BYTES - length, "-\"$LOGNAME\"");
}

bool crontab_name_is_of_program(const char *name, const char *program) {
    const char *hash;

    if (!text_begins(name, program) || name[strlen(program)] != '-')
        return false;
    hash = name + strlen(program) + 1;
    return strspn(hash, "0123456789abcdef") == HASH_DIGITS &&
           (hash[HASH_DIGITS] == '\0' || hash[HASH_DIGITS] == '-');
}
