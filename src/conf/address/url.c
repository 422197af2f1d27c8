/* url.c - parses one URL: a server, a socket or a directory. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "base/text.h"
#include "conf/address/parts.h"

enum { GUESS_BYTES = 256 };

struct scheme {
    const char *name;
    enum address_kind kind;
    bool tls;
    enum address_topology topology;
};

static const struct scheme schemes[] = {
    {.name = "valkey", .kind = ADDRESS_TCP},
    {.name = "redis", .kind = ADDRESS_TCP},
    {.name = "valkeys", .kind = ADDRESS_TCP, .tls = true},
    {.name = "rediss", .kind = ADDRESS_TCP, .tls = true},
    {.name = "unix", .kind = ADDRESS_UNIX},
    {.name = "valkey+unix", .kind = ADDRESS_UNIX},
    {.name = "redis+unix", .kind = ADDRESS_UNIX},
    {.name = "local", .kind = ADDRESS_LOCAL},
    {.name = "valkey+sentinel", .kind = ADDRESS_TCP, .topology = ADDRESS_SENTINEL},
    {.name = "redis+sentinel", .kind = ADDRESS_TCP, .topology = ADDRESS_SENTINEL},
    {.name = "valkeys+sentinel", .kind = ADDRESS_TCP, .tls = true, .topology = ADDRESS_SENTINEL},
    {.name = "rediss+sentinel", .kind = ADDRESS_TCP, .tls = true, .topology = ADDRESS_SENTINEL},
    {.name = "valkey+cluster", .kind = ADDRESS_TCP, .topology = ADDRESS_CLUSTER},
    {.name = "redis+cluster", .kind = ADDRESS_TCP, .topology = ADDRESS_CLUSTER},
    {.name = "valkeys+cluster", .kind = ADDRESS_TCP, .tls = true, .topology = ADDRESS_CLUSTER},
    {.name = "rediss+cluster", .kind = ADDRESS_TCP, .tls = true, .topology = ADDRESS_CLUSTER},
};

/* Returns the scheme that `url` begins with, followed by a ':'; or NULL. */
static const struct scheme *find_scheme(struct span url) {
    const char *colon = span_find(url, ':');

    for (size_t i = 0; colon && i < sizeof schemes / sizeof *schemes; i++) {
        const char *name = schemes[i].name;
        size_t at = 0;

        while (name[at] && address_lower(url.at[at]) == name[at])
            at++;
        if (!name[at] && url.at + at == colon)
            return &schemes[i];
    }
    return NULL;
}

unsigned address_count_urls(struct span text) {
    unsigned count = 0;

    for (; text.length > 0; count++)
        if (!find_scheme(span_next_word(&text)))
            return 0;
    return count;
}

/* Returns true if the whitespace at `blank` is in the URL's host part, and not in its credentials,
 * path or query. */
static bool is_in_host_part(const struct url_parser *r, const char *blank) {
    const char *slashes = strstr(r->url.at, "://");
    const char *hosts = slashes && slashes < blank ? slashes + strlen("://") : NULL;

    return hosts && hosts + strcspn(hosts, "/?") > blank &&
           !memchr(blank, '@', strcspn(blank, "/"));
}

/* Returns the error reason for a URL that contains whitespace, first at `blank`, but is not a list
 * of URLs. */
static const char *explain_whitespace(const struct url_parser *r, const char *blank) {
    const char *semicolon = span_find(r->url, ';');
    const char *next = semicolon ? semicolon + strspn(semicolon, "; \t") : "";

    if (strchr(next, ';') || find_scheme((struct span){.at = next, .length = strlen(next)}))
        return "a ';' may separate URLs or begin a comment: put only spaces between the URLs";
    for (struct span rest = r->url; rest.length > 0;) {
        struct span word = span_next_word(&rest);

        if (rest.length > 0 && (strchr("#;", word.at[word.length - 1]) || strchr("#;", *rest.at) ||
                                span_begins(rest, "//")))
            return "it is followed by a comment: remove what follows it";
    }
    if (!memchr(r->url.at, ':', (size_t)(blank - r->url.at)) && *r->url.at != '/')
        return "write valkey://HOST, and for a quorum one such URL for each server";
    if (is_in_host_part(r, blank) && !blank[1 + strspn(blank + 1, "0123456789")])
        return "it holds a space: write HOST:PORT";
    if (!is_in_host_part(r, blank))
        return strstr(blank, "://")
                   ? "it holds a space: write %20, or begin each URL of a quorum with its scheme"
                   : "it holds a space: write %20";
    return memchr(r->url.at, '+', strcspn(r->url.at, ":"))
               ? "it holds a space: separate the hosts by commas alone"
               : "it holds a space: for a quorum, begin each URL with its scheme";
}

/* Rejects whitespace and control characters anywhere in the URL: a newline could do harm where the
 * URL is written later. */
static enum outcome check_no_space_or_control(const struct url_parser *r) {
    const char *end = r->url.at + r->url.length;

    for (const char *c = r->url.at; c < end; c++) {
        if (strchr(ADDRESS_WHITESPACE, *c))
            return address_parse_error(r, explain_whitespace(r, c));
        if ((unsigned char)*c < 0x20 || *c == 0x7f)
            return address_parse_error(r, "it holds a control character: percent-encode it");
    }
    return DONE;
}

/* Parses the text after "//" up to its first '/'. The last '@' before that '/' ends the user and
 * password, so a password may contain an unencoded '@'. Sets *host_port to the host and port, and
 * *path to the rest, which begins with '/' or is empty. */
static enum outcome read_authority(const struct url_parser *r, struct span rest,
                                   struct span *host_port, struct span *path) {
    const char *slash = span_find(rest, '/');
    struct span authority = slash ? span_before(rest, slash) : rest;
    const char *at = span_find_last(authority, '@');

    *path = span_from(rest, authority.at + authority.length);
    *host_port = at ? span_from(authority, at + 1) : authority;
    return at ? address_read_userinfo(r, span_before(authority, at)) : DONE;
}

_Static_assert(32 + 3 * sizeof((struct address *)NULL)->user + ADDRESS_HOSTS * ENDPOINT_TEXT_BYTES +
                       3 * sizeof((struct address *)NULL)->service <
                   ADDRESS_URL_BYTES,
               "user, hosts and service fit into a URL even if all their bytes are encoded");

/* Writes the URL without the password. Returns false if it is too long. */
static bool format_url_without_password(char url[ADDRESS_URL_BYTES], const char *scheme,
                                        const char *user, const char *host_port, const char *path,
                                        const char *query) {
    const char *end = url + ADDRESS_URL_BYTES;
    char *at = stpcpy(url, scheme); /* only the path can be too long */

    text_percent_encode(at, (size_t)(end - at), user, "-._~");
    at = stpcpy(stpcpy(at + strlen(at), *user ? "@" : ""), host_port);
    if (!text_percent_encode(at, (size_t)(end - at), path, "/-._~@+=,:"))
        return false;
    at += strlen(at);
    return text_copy(at, (size_t)(end - at), query, strlen(query));
}

/* Writes the printable URL, without the password, into r->out->display. A user without a password
 * might be a password itself, so it is omitted there, and written only into r->out->with_user. */
static enum outcome set_display_url(const struct url_parser *r, const char *scheme,
                                    const char *host_port, const char *query) {
    struct address *a = r->out;

    if (!format_url_without_password(a->display, scheme, a->user_alone ? "" : a->user, host_port,
                                     a->path, query) ||
        (a->user_alone &&
         !format_url_without_password(a->with_user, scheme, a->user, host_port, a->path, query)))
        return address_parse_error(r, "it is too long");
    return DONE;
}

static enum outcome set_tcp_display_url(const struct url_parser *r) {
    static const char *const topologies[] = {
        [ADDRESS_ONE] = "", [ADDRESS_CLUSTER] = "+cluster", [ADDRESS_SENTINEL] = "+sentinel"};
    const struct address *a = r->out;
    char host_port[ADDRESS_URL_BYTES], *at = host_port, scheme[32], db[16] = "";

    for (unsigned i = 0; i < a->host_count; i++) {
        at = stpcpy(at, i ? "," : "");
        address_format_endpoint(&a->hosts[i], at);
        at += strlen(at);
    }
    if (*a->service)
        text_percent_encode(stpcpy(at, "/"), 3 * sizeof a->service, a->service, "-._~");
    if (a->db)
        snprintf(db, sizeof db, "/%u", a->db);
    snprintf(scheme, sizeof scheme, "valkey%s%s://", a->tls ? "s" : "", topologies[a->topology]);
    return set_display_url(r, scheme, host_port, db);
}

/* Returns true if `rest` contains a ',' or ';' that is followed by another "scheme://". */
static bool contains_second_url(struct span rest) {
    for (const char *c = rest.at; c < rest.at + rest.length; c++) {
        struct span next = span_from(rest, c + 1);
        const struct scheme *scheme = *c == ',' || *c == ';' ? find_scheme(next) : NULL;

        if (scheme && span_begins(span_from(next, next.at + strlen(scheme->name)), "://"))
            return true;
    }
    return false;
}

static enum outcome read_tcp_url(const struct url_parser *r, struct span rest) {
    struct span host_port, path, query, tail;

    if (!span_begins(rest, "//"))
        return address_parse_error(r, "no '//' after the scheme: write valkey://HOST");
    if (address_split_query(r, &rest, &query) != DONE)
        return FAILED;
    if (r->out->topology == ADDRESS_ONE && contains_second_url(rest))
        return address_parse_error(
            r, "put only spaces between the URLs of a quorum" ADDRESS_ADVICE_CLUSTER);
    if (read_authority(r, span_from(rest, rest.at + 2), &host_port, &path) != DONE)
        return FAILED;
    tail = span_from(rest, host_port.at);
    if (span_find(tail, '@'))
        return address_parse_error(
            r, "an '@' after the first '/': in a user or password '/' is written %2F");
    if (span_find(tail, '#'))
        return address_parse_error(r, "'#' has no meaning here: remove it and what follows it");
    while (path.length > 0 && path.at[path.length - 1] == '/')
        path.length--;
    if (address_read_hosts(r, host_port) != DONE ||
        (r->out->topology == ADDRESS_SENTINEL && address_read_service(r, &path) != DONE) ||
        (path.length > 0 && address_read_database(r, span_from(path, path.at + 1)) != DONE) ||
        address_read_query(r, query) != DONE)
        return FAILED;
    if (r->out->topology == ADDRESS_CLUSTER && r->out->db)
        return address_parse_error(
            r, "vlock uses only the database 0 of a cluster: leave the number out");
    return set_tcp_display_url(r);
}

static enum outcome read_socket_path(const struct url_parser *r, struct span path) {
    const size_t room = sizeof((struct sockaddr_un *)NULL)->sun_path;

    if (address_read_path(r, path) != DONE)
        return FAILED;
    if (!*r->out->path)
        return address_parse_error(r, "the socket's path is missing: write unix:///path/to.sock");
    if (strlen(r->out->path) >= room)
        return address_parse_error(r, "the socket's path is longer than the system's 107 bytes");
    return DONE;
}

static enum outcome read_unix_url(const struct url_parser *r, struct span rest) {
    struct span host_port = {0}, path = rest, query;
    char db[16] = "";

    if (address_split_query(r, &path, &query) != DONE)
        return FAILED;
    /* As in redis-py, a user and a password may precede the path: unix://user:pass@/path.sock. */
    if (span_begins(path, "//") &&
        read_authority(r, span_from(path, path.at + 2), &host_port, &path) != DONE)
        return FAILED;
    if (host_port.length > 0 || !span_begins(path, "/"))
        return address_parse_error(
            r, "the socket's path must be absolute: write unix:///path/to.sock");
    if (read_socket_path(r, path) != DONE || address_read_query(r, query) != DONE)
        return FAILED;
    if (r->out->db)
        snprintf(db, sizeof db, "?db=%u", r->out->db);
    return set_display_url(r, "unix://", "", db);
}

static enum outcome read_local_url(const struct url_parser *r, struct span rest) {
    enum outcome outcome;

    /* Refuse 'local://dir': vlock would read the directory /dir, other programs a host called
     * dir. */
    if (span_begins(rest, "//") && !span_begins(rest, "///"))
        return address_parse_error(r, "local: takes no host: write 'local:' or 'local:/dir'");
    if (rest.length > 0 && !span_begins(rest, "/"))
        return address_parse_error(r, "local: takes an absolute directory");
    if (span_find(rest, '?'))
        return address_parse_error(r, "'?' in a path is written %3F");
    outcome = address_read_path(r, rest);
    if (outcome != DONE)
        return outcome;
    /* An empty path means the user's default directory. Reject 'local:/', whose path would become
     * empty. */
    if (rest.length > 0 && !*r->out->path)
        return address_parse_error(r, "the root directory cannot hold locks: write 'local:/dir'");
    return set_display_url(r, "local:", "", "");
}

/* Returns true if the URL begins or ends with a quote, as happens when an env file is not read by a
 * shell. Only a socket or directory path may legitimately end with a quote. */
static bool is_quoted(const struct url_parser *r, const struct scheme *scheme) {
    bool may_end_so = scheme && scheme->kind != ADDRESS_TCP;

    return strchr("'\"", r->url.at[0]) ||
           (!may_end_so && strchr("'\"", r->url.at[r->url.length - 1]));
}

/* Runs the checks that apply to every scheme. `scheme` is NULL if it is unknown. */
static enum outcome check_quotes_and_bytes(const struct url_parser *r,
                                           const struct scheme *scheme) {
    if (is_quoted(r, scheme))
        return address_parse_error(r, "the quotes are part of the value: remove them");
    return check_no_space_or_control(r);
}

static enum outcome read_url(struct url_parser *r, const struct scheme *scheme) {
    struct span rest = span_from(r->url, r->url.at + r->scheme);

    r->out->kind = scheme->kind;
    r->out->tls = scheme->tls;
    r->out->topology = scheme->topology;
    switch (scheme->kind) {
    case ADDRESS_TCP:
        return read_tcp_url(r, rest);
    case ADDRESS_UNIX:
        return read_unix_url(r, rest);
    case ADDRESS_LOCAL:
        return read_local_url(r, rest);
    case ADDRESS_QUORUM: /* a quorum has no scheme of its own */
        break;
    }
    return FAILED;
}

/* Builds a corrected URL in `text`: `new_scheme`, followed by the URL without its first
 * `old_scheme_length` bytes. Returns true if the whole URL is safe to print and `text` is a valid
 * URL. */
static bool build_suggested_url(const struct url_parser *r, const char *new_scheme,
                                size_t old_scheme_length, char text[GUESS_BYTES]) {
    struct span rest = span_from(r->url, r->url.at + old_scheme_length);
    struct address found;
    struct url_parser parser = {.out = &found};
    const struct scheme *scheme;
    int length = snprintf(text, GUESS_BYTES, "%s%.*s", new_scheme, (int)rest.length, rest.at);

    if (address_printable_length(r) != r->url.length || span_find(rest, '\'') ||
        length >= GUESS_BYTES)
        return false;
    parser.url = (struct span){.at = text, .length = (size_t)length};
    scheme = find_scheme(parser.url);
    if (!scheme)
        return false;
    found = (struct address){0};
    parser.scheme = strlen(scheme->name) + 1;
    return read_url(&parser, scheme) == DONE;
}

/* Returns true if the unknown scheme, which is the first `length` bytes including "://", suggests
 * TLS. */
static bool scheme_implies_tls(const struct url_parser *r, size_t length) {
    return span_begins(r->url, "https:") || span_begins(r->url, "rediss") ||
           span_begins(r->url, "valkeys") || memmem(r->url.at, length, "tls", 3) ||
           memmem(r->url.at, length, "ssl", 3);
}

/* Suggests a valid URL for the host or path that begins after `old_scheme_length` bytes:
 * valkey[s]:// for a host, local: for an existing directory, and unix:// for any other path. */
static bool suggest_store_url(const struct url_parser *r, size_t old_scheme_length,
                              char text[GUESS_BYTES]) {
    struct stat found;

    if (!span_begins(r->url, "/"))
        return build_suggested_url(r,
                                   scheme_implies_tls(r, old_scheme_length) ? "valkeys://"
                                                                            : "valkey://",
                                   old_scheme_length, text);
    return build_suggested_url(r, "local:", old_scheme_length, text) &&
                   stat(text + strlen("local:"), &found) == 0 && S_ISDIR(found.st_mode)
               ? true
               : build_suggested_url(r, "unix://", old_scheme_length, text);
}

/* Returns FAILED with exit status 78 for a URL with a missing or unknown scheme. The message
 * suggests the URL that was probably meant. */
static enum outcome bad_scheme_error(const struct url_parser *r) {
    static const char forms[] = "write valkey://HOST (valkeys:// with TLS), unix:///path/to.sock, "
                                "local: or local:/dir";
    const char *slashes = memmem(r->url.at, r->url.length, "://", 3);
    size_t old_scheme_length = slashes ? (size_t)(slashes - r->url.at) + 3 : 0;
    char meant[GUESS_BYTES], reason[GUESS_BYTES + 64];
    const char *what = slashes ? "unknown scheme" : "no scheme";

    if (r->url.length == strlen("local") && span_begins(r->url, "local"))
        return address_parse_error(r, "no scheme: did you mean local:?");
    if (!suggest_store_url(r, old_scheme_length, meant)) {
        snprintf(reason, sizeof reason, "%s: %s", what, forms);
        return address_parse_error(r, reason);
    }
    snprintf(reason, sizeof reason, "%s: did you mean %s?%s", what, meant,
             text_begins(meant, "unix://") ? " For a directory, write local:/DIR" : "");
    return address_parse_error(r, reason);
}

enum outcome address_parse_single(struct url_parser *r) {
    const struct scheme *scheme = find_scheme(r->url);

    r->scheme = scheme ? strlen(scheme->name) + 1 : 0;
    if (check_quotes_and_bytes(r, scheme) != DONE)
        return FAILED;
    if (scheme ? read_url(r, scheme) == DONE : bad_scheme_error(r) == DONE)
        return DONE;
    address_suggest_native_url(r);
    return FAILED;
}
