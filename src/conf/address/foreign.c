/* foreign.c - recognizes Sentinel and cluster URLs in the syntax of other client libraries.
 *
 * vlock does not accept such URLs, because the libraries disagree about whose credentials they
 * contain and where the database number goes. It only suggests its own syntax. */
#include <stdio.h>
#include <strings.h>

#include "conf/address/parts.h"

/* Returns true if `text` contains one of `words`, ignoring case. With `at_parameter_start`, the
 * word must be at the start of a parameter name. */
static bool has_word(struct span text, const char *const *words, bool at_parameter_start) {
    for (; *words; words++)
        for (size_t at = 0, length = strlen(*words); at + length <= text.length; at++)
            if ((!at_parameter_start || (at && strchr("?&;,", text.at[at - 1]))) &&
                strncasecmp(text.at + at, *words, length) == 0)
                return true;
    return false;
}

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

static bool asks_for_tls(struct span scheme, struct span url) {
    return has_word(scheme,
                    WORDS("rediss:", "rediss+", "rediss-", "valkeys:", "valkeys+", "valkeys-",
                          "sentinels", "clusters", "ssl", "tls"),
                    false) ||
           has_word(url,
                    WORDS("ssl=t", "ssl=1", "ssl=y", "ssl_", "ssl[", "tls=t", "tls=1", "tls=y",
                          "tls_"),
                    true);
}

static enum address_topology guess_topology(const struct url_parser *r, struct span scheme) {
    if (has_word(r->url,
                 WORDS("master", "primary", "service", "sentinel=", "sentinelMaster",
                       "sentinel_master", "sentinelService", "sentinel_service", "redis_sentinel="),
                 true))
        return ADDRESS_SENTINEL;
    /* For vlock's own +sentinel scheme, return ADDRESS_ONE so that the parser's error message
     * stays, unless a '#' or ';' shows another library's syntax. */
    if (has_word(scheme, WORDS("sentinel"), false))
        return !r->scheme || span_find(r->url, '#') || span_find(r->url, ';') ? ADDRESS_SENTINEL
                                                                              : ADDRESS_ONE;
    if (has_word(r->url, WORDS("sentinel"), true))
        return ADDRESS_SENTINEL;
    if (has_word(r->url, WORDS("redis_cluster=", "cluster=", "addr=", "node="), true) ||
        (has_word(scheme, WORDS("cluster"), false) && (!r->scheme || span_find(r->url, ';'))))
        return ADDRESS_CLUSTER;
    return ADDRESS_ONE;
}

void address_suggest_native_url(const struct url_parser *r) {
    const char *slashes = memmem(r->url.at, r->url.length, ":/", 2);
    const char *colon = r->scheme ? r->url.at + r->scheme - 1 : slashes;
    struct span scheme = span_before(r->url, colon ? colon + 1 : r->url.at);
    enum address_topology topology = guess_topology(r, scheme);
    const char *s = asks_for_tls(scheme, r->url) ? "s" : "";
    char reason[256];

    if (topology == ADDRESS_ONE)
        return;
    if (topology == ADDRESS_SENTINEL)
        snprintf(reason, sizeof reason,
                 "for Sentinels, write valkey%s+sentinel://HOST:PORT,HOST:PORT/SERVICE[/DB]; "
                 "credentials in the URL are for the primary, and those for the Sentinels go into "
                 "--sentinel-user and "
                 "--sentinel-password-file",
                 s);
    else
        snprintf(reason, sizeof reason,
                 "for a cluster, write valkey%s+cluster://HOST:PORT,HOST:PORT", s);
    address_parse_error(r, reason);
}
