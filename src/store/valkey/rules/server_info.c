/* server_info.c - parses the text of INFO. */
#include "store/valkey/rules/server_info.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"

#define LINE_END "\r\n"

const char *server_info_find(const char *info, const char *name) {
    size_t length = strlen(name);

    for (const char *at = info; at && (at = strstr(at, name)) != NULL; at++)
        if ((at == info || at[-1] == '\n') && at[length] == ':')
            return at + length + 1;
    return NULL;
}

bool server_info_copy(const char *info, const char *name, char *value, size_t size) {
    const char *at = server_info_find(info, name);

    *value = '\0';
    return at && text_copy(value, size, at, strcspn(at, LINE_END));
}

bool server_info_is(const char *info, const char *name, const char *wanted) {
    const char *at = server_info_find(info, name);

    return at && strcspn(at, LINE_END) == strlen(wanted) &&
           strncasecmp(at, wanted, strlen(wanted)) == 0;
}

bool server_info_is_primary(const char *info) {
    return server_info_is(info, "role", "master");
}

bool server_info_is_replica(const char *info) {
    return server_info_is(info, "role", "slave") || server_info_is(info, "role", "replica");
}

/* ---- the lines of replicas ---- */

/* Returns what follows `text` in the line that begins at `line`, or NULL. */
static const char *find_in_line(const char *line, const char *text) {
    const char *at = memmem(line, strcspn(line, LINE_END), text, strlen(text));

    return at ? at + strlen(text) : NULL;
}

static bool copy_from_line(const char *line, const char *text, char *value, size_t size) {
    const char *at = find_in_line(line, text);

    return at && text_copy(value, size, at, strcspn(at, "," LINE_END));
}

static struct listed_replica read_replica(const char *line) {
    const char *state = find_in_line(line, ",state="), *offset = find_in_line(line, ",offset=");
    const char *lag = find_in_line(line, ",lag=");
    struct listed_replica replica = {.offset = 0};
    struct endpoint *at = &replica.address;

    replica.has_address = copy_from_line(line, ":ip=", at->host, sizeof at->host) &&
                          copy_from_line(line, ",port=", at->port, sizeof at->port);
    /* A backup has no port, and a full sync may have a second line. Hosted services hide both the
     * address and the port of their replicas. */
    replica.can_take_over = (strcmp(at->port, "0") != 0 || strcmp(at->host, "0.0.0.0") == 0) &&
                            !find_in_line(line, "type=rdb-channel");
    replica.in_full_sync = text_begins(state, "wait_bgsave") || text_begins(state, "send_bulk") ||
                           text_begins(state, "bg_transfer");
    /* A replica that still loads a full sync is online, but has the offset 0. So has a client that
     * only copies the stream. Kvrocks shows no state, and its `lag` counts writes, not seconds. */
    if (offset && lag && (!state || text_begins(state, "online,")))
        replica.offset = strtoll(offset, NULL, 10);
    if (state && lag)
        replica.silent_s = strtoll(lag, NULL, 10);
    return replica;
}

bool server_info_next_replica(const char **info, struct listed_replica *replica) {
    static const char head[] = "\nslave";

    while (*info && (*info = strstr(*info, head)) != NULL) {
        *info += strlen(head);
        if (isdigit((unsigned char)**info)) {
            *replica = read_replica(*info);
            return true;
        }
    }
    return false;
}
