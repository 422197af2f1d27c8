/* address_parts.h - the parts of a store's URL, for the address*.c files.
 *
 * Each address_read_ function checks its part and decodes it into `out`. If the part is wrong, it
 * returns FAILED/78, with a message that does not repeat what may be a password. */
#ifndef VLOCK_CONF_ADDRESS_PARTS_H
#define VLOCK_CONF_ADDRESS_PARTS_H

#include <stddef.h>
#include <string.h>

#include "conf/address.h"

#define ADDRESS_WHITESPACE     " \t\r\n\v\f"
#define ADDRESS_ADVICE_CLUSTER "; for the nodes of a cluster, write valkey[s]+cluster://HOST,HOST"
#define ADDRESS_ADVICE_ESCAPE  "'?' and '#' before the '@' are written %3F and %23"

/* A piece of the URL, in place: nothing that may hold a password is copied. */
struct span {
    const char *at;
    size_t length;
};

struct url_parser {
    struct span url;    /* the whole URL */
    const char *source; /* see address_parse_from() */
    size_t scheme;      /* length of the scheme with its ':'; 0 while it is unknown */
    struct address *out;
    struct error *why;
};

static inline const char *span_find(struct span s, char c) {
    return s.length ? memchr(s.at, c, s.length) : NULL;
}

static inline const char *span_find_last(struct span s, char c) {
    return s.length ? memrchr(s.at, c, s.length) : NULL;
}

static inline struct span span_before(struct span s, const char *at) {
    return (struct span){.at = s.at, .length = (size_t)(at - s.at)};
}

static inline struct span span_from(struct span s, const char *at) {
    return (struct span){.at = at, .length = s.length - (size_t)(at - s.at)};
}

static inline bool span_begins(struct span s, const char *prefix) {
    size_t length = strlen(prefix);

    return s.length >= length && memcmp(s.at, prefix, length) == 0;
}

/* Takes the first word, and the blanks behind it, off *rest. */
static inline struct span span_next_word(struct span *rest) {
    struct span word = {.at = rest->at};

    while (word.length < rest->length && !strchr(ADDRESS_WHITESPACE, word.at[word.length]))
        word.length++;
    *rest = span_from(*rest, word.at + word.length);
    while (rest->length > 0 && strchr(ADDRESS_WHITESPACE, *rest->at))
        *rest = span_from(*rest, rest->at + 1);
    return word;
}

/* Instead of tolower(3): the user's locale must not change the meaning of a URL. */
static inline char address_lower(char c) {
    return (char)(c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
}

/* FAILED/78, with `reason` and as much of the URL as is safe to show. */
enum outcome address_parse_error(const struct url_parser *r, const char *reason);

/* Returns how many bytes of the URL are safe to show. If it holds an '@', plain or encoded, that is
 * the scheme at most. Otherwise the text ends before anything that may be part of a password whose
 * '@' is missing ('redis://:secret') or encoded ('u:p%40host'), and before a query, where other
 * tools put a password. A host and its port are no secret. */
size_t address_printable_length(const struct url_parser *r);

/* Reads a whole URL, which is not empty. */
enum outcome address_parse_single(struct url_parser *r);

/* For a URL that was refused. If it is another library's for Sentinels or a cluster, replaces the
 * message by one with vlock's form. */
void address_suggest_native_url(const struct url_parser *r);

/* Reads `count` URLs that have blanks between them. */
enum outcome address_read_quorum(const struct url_parser *r, unsigned count);

/* Reads the text before the '@': a user, or a user and a password. */
enum outcome address_read_userinfo(const struct url_parser *r, struct span info);

/* Reads the text between '@' and '/': hosts with commas between them. Each is a name, an IPv4
 * address, or an IPv6 address in brackets, then the port. Without a port it is 6379, and 26379 for
 * a Sentinel. */
enum outcome address_read_hosts(const struct url_parser *r, struct span list);

/* Reads one such host alone, and returns false if it is none. Without a port, to->port is empty. */
bool address_read_endpoint(struct span host_port, struct endpoint *to);

/* Returns true if `server` is one of the URL's hosts. */
bool address_has_host(const struct address *address, const struct endpoint *server);

/* Reads "/SERVICE" from the beginning of *path, and leaves the rest there. */
enum outcome address_read_service(const struct url_parser *r, struct span *path);

/* Reads the number of the database. `digits` is the number alone. */
enum outcome address_read_database(const struct url_parser *r, struct span digits);

/* Reads an absolute path, without repeated slashes and without a slash at the end. Of '/' alone
 * nothing remains. */
enum outcome address_read_path(const struct url_parser *r, struct span path);

/* Takes the query off the end of *rest. *query is without its '?', and empty if there is none. */
enum outcome address_split_query(const struct url_parser *r, struct span *rest, struct span *query);

/* Reads the query, after all other parts: its database wins over that of the path. */
enum outcome address_read_query(const struct url_parser *r, struct span query);

#endif
