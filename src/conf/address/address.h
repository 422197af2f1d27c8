/* address.h - the URL of a store, and what is needed to connect to it.
 *
 *     valkey://[user[:pass]@]host[:port][/db]     or redis://; with TLS valkeys://, rediss://
 *     valkey+cluster://[user[:pass]@]host[:port],host...             the schemes vary alike
 *     valkey+sentinel://[user[:pass]@]host[:port],host.../SERVICE[/db]
 *     unix://[user[:pass]@]/path/to.sock[?db=N]   or valkey+unix:, redis+unix:
 *     local:    local:/dir
 *     URL URL URL                                 a quorum: 3, 5 or 7 plain servers or sockets
 *
 * Every URL except local: may end with a query string in redis-py's format (query.c).
 *
 * User and password are percent-decoded; the last '@' before the path ends them. The password is
 * stored only in `password`: neither `display` nor any message contains it. They also omit a
 * user that has no password, because in redis://SECRET@host the "user" is really a password.
 *
 * `display` is canonical: URLs of the same store give the same text, regardless of how their
 * scheme, port and slashes are written and of the order of their hosts. */
#ifndef VLOCK_CONF_ADDRESS_ADDRESS_H
#define VLOCK_CONF_ADDRESS_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/outcome.h"
#include "conf/options/options.h"

enum { ADDRESS_URL_BYTES = 4608, ADDRESS_HOSTS = 9, ADDRESS_MEMBERS = 7 };
enum { PASSWORD_MAX_BYTES = 16384 };

enum address_kind { ADDRESS_TCP, ADDRESS_UNIX, ADDRESS_LOCAL, ADDRESS_QUORUM };

/* The topology that the URL's scheme names. A plain URL is ADDRESS_ONE, even if its server is a
 * node of a cluster. */
enum address_topology { ADDRESS_ONE, ADDRESS_CLUSTER, ADDRESS_SENTINEL };

/* The host names that a server's TLS certificate may match. --sni overrides all of them. */
enum address_trust {
    TRUST_SERVER,        /* the host that vlock connects to */
    TRUST_SERVER_OR_URL, /* that host, or any host in the URL */
    TRUST_URL            /* only a host in the URL */
};

struct endpoint {
    char host[256]; /* name, IPv4, or IPv6 without brackets */
    char port[6];   /* decimal, 1 to 65535 */
};

enum { ENDPOINT_TEXT_BYTES = sizeof(struct endpoint) + 8 };

/* The URL's query parameters that correspond to vlock options: see address_query_value(). */
struct address_query {
    char text[1024];            /* the parameters as written, starting at the '?'; empty if none */
    char values[1024];          /* decoded values, each at its parameter's offset in `text` */
    uint16_t value_at[OPTIONS]; /* each option's offset in `values`; 0: not given */
};

struct address {
    char display[ADDRESS_URL_BYTES]; /* the canonical URL without the password, safe to print */
    enum address_kind kind;
    bool tls;        /* connect with TLS; only for ADDRESS_TCP */
    bool user_alone; /* the URL has a user but no ':', so the "user" may be a password */
    bool user_set;   /* address_set_user() has replaced the user */
    unsigned db;     /* number of the database; 0 if the URL names none */
    /* ADDRESS_QUORUM: the quorum's servers, each ADDRESS_TCP or ADDRESS_UNIX, sorted so that all
     * clients use the same order. The quorum itself has no host, credentials or query. */
    struct address *members;
    unsigned member_count;
    bool is_member; /* this is a member of a quorum, so it must be a standalone server */
    /* ADDRESS_TCP: `port` and `host` say where to connect, in the format of struct endpoint. They
     * are copied from hosts[0], or set by address_of_server(). */
    char port[6];
    char host[256]; /* the host name or IP address to connect to */
    enum address_topology topology;
    enum address_trust trust;
    /* HOST:PORT as announced, set by address_of_announced(); otherwise empty */
    char announced[ENDPOINT_TEXT_BYTES];
    bool mapped;         /* --map-address has replaced the announced `host` and `port` */
    unsigned host_count; /* entries in `hosts`; at least 1 for ADDRESS_TCP */
    struct endpoint hosts[ADDRESS_HOSTS]; /* the URL's hosts, sorted, without duplicates */
    char service[256];                    /* ADDRESS_SENTINEL: the name of the primary, decoded */
    char user[256];                       /* decoded from the URL; empty if absent */
    /* ADDRESS_UNIX: the socket. ADDRESS_LOCAL: the directory, or empty for the user's default
     * directory. The path is absolute and has no trailing slash. */
    char path[4096];
    /* `display` with the user included; set only if `user_alone` */
    char with_user[ADDRESS_URL_BYTES];
    struct address_query query;
    char password[PASSWORD_MAX_BYTES + 1]; /* decoded from the URL; empty if absent */
};

/* Parses `url` into *out, ignoring surrounding whitespace. If the URL has none of the forms above,
 * wipes *out and returns FAILED with exit status 78 with a message that does not contain the
 * password. After DONE, the caller must call address_free_secrets() or address_wipe(). */
enum outcome address_parse(const char *url, struct address *out, struct error *why);

/* Like address_parse(), but error messages say where the URL comes from. `source` is a phrase such
 * as "in VLOCK_URL", or NULL. */
enum outcome address_parse_from(const char *url, const char *source, struct address *out,
                                struct error *why);

/* Builds the address of one server of the store `url`, for wire_new(). The server is either listed
 * in the URL or was discovered later. The address has the TLS setting and the database of `url`
 * (database 0 for a listed Sentinel), and no credentials. Its `display` is "URL (node HOST:PORT)"
 * or similar, or just the URL if `url` is the plain URL of this server. */
void address_of_server(const struct address *url, const struct endpoint *server,
                       enum address_trust trust, struct address *out);

/* Like address_of_server(), for a server that a Sentinel or a cluster node has announced. If `map`
 * (map.h) has a FROM=TO pair for the server, the address is TO, and the certificate must match
 * TO. */
void address_of_announced(const struct address *url, const char *map, const struct endpoint *server,
                          enum address_trust trust, struct address *out);

/* If a Sentinel or a cluster node announced `address`, appends advice about --map-address to the
 * error message. */
void address_append_map_advice(const struct address *address, struct error *why);

/* Writes "HOST:PORT" in URL syntax, with an IPv6 address in brackets. */
void address_format_endpoint(const struct endpoint *endpoint, char text[ENDPOINT_TEXT_BYTES]);

/* Returns the value that the URL's query sets for `option`, already validated, or NULL. For a
 * quorum only the timeouts are returned: the longest one that any member's URL sets. */
const char *address_query_value(const struct address *address, enum option option);

/* Returns true if `url` names the same store as `address`. User and password may differ. */
bool address_is_same_store(const struct address *address, const char *url);

/* Like address_is_same_store(), but the database may differ too. Returns false if `url` gives a
 * quorum member a password that `address` lacks: a password that is configured together with `url`
 * is then not meant for that member. */
bool address_is_same_server(const struct address *address, const char *url);

/* Returns true if the URL, or that of a member, has a password. */
bool address_has_password(const struct address *address);

/* Returns the display URL including the user, even one that `display` omits. Token files store this
 * form. */
const char *address_display_with_user(const struct address *address);

/* Replaces the user in `address`, whose URL must already have a user. URLs that are passed to later
 * vlock processes then name the effective user. Returns FAILED with exit status 64 if the name is
 * too long. */
enum outcome address_set_user(struct address *address, const char *user, struct error *why);

/* Returns the canonical URL to pass to another vlock process: with the user, the query's options
 * and, if `with_password`, the password. The caller frees it. Returns NULL if out of memory. */
char *address_format_url(const struct address *address, bool with_password);

/* Zeroes the passwords and frees the members of a quorum. The other strings stay valid. */
void address_free_secrets(struct address *address);

/* Calls address_free_secrets(), and then zeroes all of *address. */
void address_wipe(struct address *address);

#endif
