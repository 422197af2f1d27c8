/* address.c - formats, derives and frees a parsed address. */
#include "conf/address/address.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "conf/address/map.h"
#include "conf/address/parts.h"

void address_format_endpoint(const struct endpoint *endpoint, char text[ENDPOINT_TEXT_BYTES]) {
    bool ipv6 = strchr(endpoint->host, ':');
    size_t number = strcspn(endpoint->host, "%");
    const char *zone = endpoint->host + number;

    /* In a URL the '%' before the zone is itself encoded (RFC 6874). */
    snprintf(text, ENDPOINT_TEXT_BYTES, "%s%.*s%s%s%s:%s", ipv6 ? "[" : "", (int)number,
             endpoint->host, *zone ? "%25" : "", *zone ? zone + 1 : "", ipv6 ? "]" : "",
             endpoint->port);
}

void address_of_server(const struct address *url, const struct endpoint *server,
                       enum address_trust trust, struct address *out) {
    bool listed = address_has_host(url, server), by_sentinel = url->topology == ADDRESS_SENTINEL;
    const char *role = !by_sentinel ? "node" : listed ? "Sentinel" : "primary";
    char host_port[ENDPOINT_TEXT_BYTES];

    *out = (struct address){.kind = ADDRESS_TCP,
                            .tls = url->tls,
                            .db = by_sentinel && listed ? 0 : url->db,
                            .topology = url->topology,
                            .trust = trust,
                            .host_count = url->host_count};
    memcpy(out->host, server->host, sizeof out->host);
    memcpy(out->port, server->port, sizeof out->port);
    memcpy(out->hosts, url->hosts, sizeof out->hosts);
    memcpy(out->service, url->service, sizeof out->service);
    address_format_endpoint(server, host_port);
    if (listed && url->topology == ADDRESS_ONE)
        memcpy(out->display, url->display, sizeof out->display);
    else
        snprintf(out->display, sizeof out->display, "%.*s (%s %s)",
                 (int)(sizeof out->display - sizeof host_port - 16), url->display, role, host_port);
}

void address_of_announced(const struct address *url, const char *map, const struct endpoint *server,
                          enum address_trust trust, struct address *out) {
    struct endpoint to = *server;
    bool mapped = map_address(map, &to);
    char host_port[ENDPOINT_TEXT_BYTES];

    address_of_server(url, &to, mapped ? TRUST_SERVER : trust, out);
    address_format_endpoint(server, out->announced);
    out->mapped = mapped;
    if (!mapped)
        return;
    address_format_endpoint(&to, host_port);
    snprintf(out->display, sizeof out->display, "%.*s (%s %s, mapped to %s)",
             (int)(sizeof out->display - 2 * sizeof host_port - 32), url->display,
             url->topology == ADDRESS_SENTINEL ? "primary" : "node", out->announced, host_port);
}

void address_append_map_advice(const struct address *address, struct error *why) {
    size_t used = strlen(why->text);

    why->advises_map |= address->mapped || *address->announced;
    if (address->mapped)
        snprintf(why->text + used, sizeof why->text - used, "; check --map-address");
    else if (*address->announced)
        snprintf(why->text + used, sizeof why->text - used,
                 "; if this host reaches that server at another address, use --map-address "
                 "%s=HOST:PORT, and a pair for each other server, the replicas too",
                 address->announced);
}

bool address_has_password(const struct address *address) {
    for (unsigned i = 0; i < address->member_count; i++)
        if (*address->members[i].password)
            return true;
    return *address->password;
}

const char *address_display_with_user(const struct address *address) {
    return address->user_alone ? address->with_user : address->display;
}

enum outcome address_set_user(struct address *address, const char *user, struct error *why) {
    char encoded[3 * sizeof address->user], url[ADDRESS_URL_BYTES];
    const char *before = address_display_with_user(address);
    int scheme = (int)(strstr(before, "//") + 2 - before);
    const char *rest = strchr(before, '@'); /* in the user, every '@' is percent-encoded */

    if (!text_copy(address->user, sizeof address->user, user, strlen(user)) ||
        !text_percent_encode(encoded, sizeof encoded, user, "-._~") ||
        snprintf(url, sizeof url, "%.*s%s%s", scheme, before, encoded, rest) >= ADDRESS_URL_BYTES)
        return error_set(why, FAILED, EXIT_USAGE, "the user's name is too long");
    address->user_alone = false;
    address->user_set = true;
    memcpy(address->display, url, strlen(url) + 1);
    return DONE;
}

static char *format_single_url(const struct address *address, bool with_password) {
    const char *store = address_display_with_user(address), *query = address->query.text;
    const char *password = with_password ? address->password : "";
    size_t room = 3 * strlen(password) + 1;
    char *url = malloc(strlen(store) + strlen(":@") + room + strlen(query)), *at = url;

    if (!url)
        return NULL;
    if (*password) {
        const char *rest = *address->user ? strchr(store, '@') : strstr(store, "//") + 2;

        at = stpcpy(mempcpy(at, store, (size_t)(rest - store)), ":");
        text_percent_encode(at, room, password, "-._~");
        at = stpcpy(at + strlen(at), *address->user ? "" : "@");
        store = rest;
    }
    at = stpcpy(at, store);
    stpcpy(at, query);
    if (*query && strchr(store, '?')) /* a socket's URL already has "?db=N" */
        *at = '&';
    return url;
}

char *address_format_url(const struct address *address, bool with_password) {
    char *urls =
        format_single_url(address->member_count ? address->members : address, with_password);

    for (unsigned i = 1; urls && i < address->member_count; i++) {
        char *before = urls, *next = format_single_url(&address->members[i], with_password);

        if (!next || asprintf(&urls, "%s %s", before, next) < 0)
            urls = NULL;
        free(before);
        free(next);
    }
    return urls;
}

void address_free_secrets(struct address *address) {
    explicit_bzero(address->password, sizeof address->password);
    if (address->members)
        explicit_bzero(address->members, address->member_count * sizeof *address->members);
    free(address->members);
    address->members = NULL;
    address->member_count = 0;
}

void address_wipe(struct address *address) {
    address_free_secrets(address);
    explicit_bzero(address, sizeof *address);
}
