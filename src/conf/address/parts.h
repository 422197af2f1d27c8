/* parts.h - parsers for the parts of a store's URL, private to this folder.
 *
 * Each address_read_ function validates one part and decodes it into the parser's `out`. If the
 * part is invalid, it returns FAILED with exit status 78, with a message that omits anything that
 * may be a password. */
#ifndef VLOCK_CONF_ADDRESS_PARTS_H
#define VLOCK_CONF_ADDRESS_PARTS_H

#include <stddef.h>
#include <string.h>

#include "conf/address/address.h"

#define ADDRESS_WHITESPACE     " \t\r\n\v\f"
#define ADDRESS_ADVICE_CLUSTER "; for the nodes of a cluster, write valkey[s]+cluster://HOST,HOST"
#define ADDRESS_ADVICE_ESCAPE  "'?' and '#' before the '@' are written %3F and %23"

/* A substring of the URL. It points into the URL, so that no password is copied. */
struct span {
    const char *at;
    size_t length;
};

struct url_parser {
    struct span url;    /* the whole URL */
    const char *source; /* the URL's origin for messages ("in VLOCK_URL"), or NULL */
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

/* Removes the first word and the whitespace after it from *rest, and returns the word. */
static inline struct span span_next_word(struct span *rest) {
    struct span word = {.at = rest->at};

    while (word.length < rest->length && !strchr(ADDRESS_WHITESPACE, word.at[word.length]))
        word.length++;
    *rest = span_from(*rest, word.at + word.length);
    while (rest->length > 0 && strchr(ADDRESS_WHITESPACE, *rest->at))
        *rest = span_from(*rest, rest->at + 1);
    return word;
}

/* ASCII-only tolower(3): the user's locale must not change the meaning of a URL. */
static inline char address_lower(char c) {
    return (char)(c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
}

/* Returns FAILED with exit status 78, with a message of `reason` and as much of the URL as is safe
 * to print. */
enum outcome address_parse_error(const struct url_parser *r, const char *reason);

/* Returns how many leading bytes of the URL are safe to print. If the URL contains an '@', plain or
 * encoded, at most the scheme is safe. Otherwise the safe part ends before anything that may belong
 * to a password whose '@' is missing ('redis://:secret') or encoded ('u:p%40host'), and before the
 * query, where other tools put a password. Host and port are not secret. */
size_t address_printable_length(const struct url_parser *r);

/* Returns the number of words in `text` if each begins with a scheme, else 0. */
unsigned address_count_urls(struct span text);

/* Parses one complete URL, which must not be empty. */
enum outcome address_parse_single(struct url_parser *r);

/* Call it after a URL was rejected. If the URL is a Sentinel or cluster URL in another library's
 * syntax, replaces the error message with one that shows vlock's syntax. */
void address_suggest_native_url(const struct url_parser *r);

/* Reads the text before the '@': a user, or a user and a password. */
enum outcome address_read_userinfo(const struct url_parser *r, struct span info);

/* Parses the comma-separated hosts between '@' and '/'. Each is a name, an IPv4 address or an IPv6
 * address in brackets, with an optional port. The default port is 6379, or 26379 for a Sentinel. */
enum outcome address_read_hosts(const struct url_parser *r, struct span list);

/* Parses a single HOST[:PORT]. Returns false if it is invalid. Without a port, to->port is
 * empty. */
bool address_read_endpoint(struct span host_port, struct endpoint *to);

/* Returns true if `server` is one of the URL's hosts. */
bool address_has_host(const struct address *address, const struct endpoint *server);

/* Parses "/SERVICE" at the beginning of *path, and advances *path past it. */
enum outcome address_read_service(const struct url_parser *r, struct span *path);

/* Parses the database number. `digits` contains only the number. */
enum outcome address_read_database(const struct url_parser *r, struct span digits);

/* Decodes an absolute path, and removes repeated and trailing slashes. "/" becomes the empty
 * string. */
enum outcome address_read_path(const struct url_parser *r, struct span path);

/* Splits the query string off the end of *rest. *query excludes the '?', and is empty if there is
 * no query. */
enum outcome address_split_query(const struct url_parser *r, struct span *rest, struct span *query);

/* Parses the query string. Call it after all other parts, because its db= overrides the database in
 * the path. */
enum outcome address_read_query(const struct url_parser *r, struct span query);

#endif
