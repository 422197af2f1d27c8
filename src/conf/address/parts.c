/* parts.c - parses the parts of a URL, and says what is wrong with one. */
#include "conf/address/parts.h"

#include <arpa/inet.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"

enum { MAX_DISPLAY_BYTES = 200 };

size_t address_printable_length(const struct url_parser *r) {
    struct span url = r->url, rest;
    const char *slashes = memmem(url.at, url.length, "://", 3);
    const char *start = slashes ? slashes + 3 : url.at + r->scheme;
    const char *key = strcasestr(url.at, "password");
    size_t visible, digits;

    if (span_find(url, '@') || memmem(url.at, url.length, "%40", 3) || (key && key < start))
        return r->scheme;
    rest = span_from(url, start);
    /* The span is not terminated, but the whole URL is: strcspn() stops at its NUL. */
    visible = strcspn(rest.at, ADDRESS_WHITESPACE ":?#%,;=");
    if (visible > 0 && visible < rest.length && rest.at[visible] == ':') {
        digits = strspn(rest.at + visible + 1, "0123456789");
        if (digits <= 5 &&
            (visible + 1 + digits >= rest.length || rest.at[visible + 1 + digits] == '/'))
            visible += 1 + strcspn(rest.at + visible + 1, ADDRESS_WHITESPACE ":?#%,;=");
    }
    return (size_t)(start - url.at) + (visible < rest.length ? visible : rest.length);
}

enum outcome address_parse_error(const struct url_parser *r, const char *reason) {
    size_t visible = address_printable_length(r);
    bool all = visible == r->url.length && visible <= MAX_DISPLAY_BYTES;
    const char *blank = r->source ? " " : "", *source = r->source ? r->source : "";

    if (visible == 0)
        return error_set(r->why, FAILED, EXIT_CONFIG, "bad URL%s%s: %s", blank, source, reason);
    return error_set(r->why, FAILED, EXIT_CONFIG, "bad URL '%.*s%s'%s%s: %s",
                     visible > MAX_DISPLAY_BYTES ? MAX_DISPLAY_BYTES : (int)visible, r->url.at,
                     all ? "" : "...", blank, source, reason);
}

enum outcome address_read_userinfo(const struct url_parser *r, struct span info) {
    const char *colon = span_find(info, ':');
    struct span user = colon ? span_before(info, colon) : info;
    struct span password = {0};

    r->out->user_alone = !colon;
    if (colon)
        password = span_from(info, colon + 1);
    if (span_find(info, '#'))
        return address_parse_error(r, ADDRESS_ADVICE_ESCAPE);
    if (!text_percent_decode(r->out->user, sizeof r->out->user, user.at, user.length))
        return address_parse_error(
            r, "the user is too long, or holds a broken escape: '%' is written %25");
    if (colon && !text_percent_decode(r->out->password, sizeof r->out->password, password.at,
                                      password.length))
        return address_parse_error(
            r, "the password is too long, or holds a broken escape: '%' is written %25");
    return DONE;
}

static enum outcome read_port(const struct url_parser *r, struct span port, struct endpoint *to) {
    char digits[16];
    unsigned long long number;

    if (!text_copy(digits, sizeof digits, port.at, port.length) ||
        !text_parse_number(digits, 65535, &number) || number == 0)
        return address_parse_error(r, "the port is not a number from 1 to 65535");
    snprintf(to->port, sizeof to->port, "%u", (unsigned)number & 0xffffU);
    return DONE;
}

/* Parses the IPv6 address between the brackets, and stores its canonical form. An optional zone
 * names a network interface. RFC 6874 puts '%25' before the zone, but a plain '%' is accepted
 * too. */
static enum outcome read_ipv6(const struct url_parser *r, struct span inside, struct endpoint *to) {
    const char *percent = span_find(inside, '%');
    struct span number = percent ? span_before(inside, percent) : inside;
    char text[INET6_ADDRSTRLEN], zone[64] = "";
    struct in6_addr address;

    if (percent) {
        struct span rest = span_from(inside, percent + 1);

        if (span_begins(rest, "25"))
            rest = span_from(rest, rest.at + 2);
        if (rest.length == 0 || !text_copy(zone, sizeof zone, rest.at, rest.length))
            return address_parse_error(r, "the zone in the brackets is empty or too long");
        for (const char *c = zone; *c; c++) {
            if (*c == '%' || *c == '[' || *c == '?' || *c == '#')
                return address_parse_error(
                    r, "the zone in the brackets is not the name of an interface");
        }
    }
    if (!text_copy(text, sizeof text, number.at, number.length) ||
        inet_pton(AF_INET6, text, &address) != 1 ||
        !inet_ntop(AF_INET6, &address, text, sizeof text))
        return address_parse_error(r, "the brackets hold no IPv6 address");
    snprintf(to->host, sizeof to->host, "%s%s%s", text, *zone ? "%" : "", zone);
    return DONE;
}

static enum outcome read_host_name(const struct url_parser *r, struct span name,
                                   struct endpoint *to) {
    if (!text_copy(to->host, sizeof to->host, name.at, name.length))
        return address_parse_error(r, "the host's name is too long");
    if (name.length == 0)
        return address_parse_error(r, "the host is missing: for this machine, write localhost");
    for (char *c = to->host; *c; c++) {
        *c = address_lower(*c);
        if (!strchr("abcdefghijklmnopqrstuvwxyz0123456789.-_", *c))
            return address_parse_error(r, "the host is neither a name nor an address");
    }
    return DONE;
}

static enum outcome read_host(const struct url_parser *r, struct span host_port,
                              struct endpoint *to) {
    bool bracket = span_begins(host_port, "[");
    const char *end = bracket ? span_find(host_port, ']') : span_find(host_port, ':');
    enum outcome outcome;

    if (bracket && !end)
        return address_parse_error(r, "the ']' after the IPv6 address is missing");
    if (!bracket && end != span_find_last(host_port, ':'))
        return address_parse_error(r, "more than one ':': put an IPv6 address in brackets, as in "
                                      "valkey://[::1]:6379, and '@' ends a password");
    if (!end)
        end = host_port.at + host_port.length;
    outcome = bracket ? read_ipv6(r, span_from(span_before(host_port, end), host_port.at + 1), to)
                      : read_host_name(r, span_before(host_port, end), to);
    if (outcome != DONE)
        return outcome;
    host_port = span_from(host_port, end + bracket);
    if (host_port.length == 0)
        return DONE;
    if (host_port.at[0] != ':')
        return address_parse_error(r, "after the ']' comes ':' and the port, or nothing");
    return read_port(r, span_from(host_port, host_port.at + 1), to);
}

bool address_read_endpoint(struct span host_port, struct endpoint *to) {
    *to->port = '\0';
    return read_host(&(struct url_parser){.url = host_port}, host_port, to) == DONE;
}

/* Sorts by name, then by the number of the port. */
static int compare_hosts(const void *one, const void *other) {
    const struct endpoint *a = one, *b = other;
    int order = strcmp(a->host, b->host);

    if (order == 0)
        order = (int)strlen(a->port) - (int)strlen(b->port);
    return order ? order : strcmp(a->port, b->port);
}

bool address_has_host(const struct address *address, const struct endpoint *server) {
    for (unsigned i = 0; i < address->host_count; i++)
        if (compare_hosts(&address->hosts[i], server) == 0)
            return true;
    return false;
}

static enum outcome several_hosts_error(const struct url_parser *r) {
    const char *s = r->out->tls ? "s" : "";
    char reason[192];

    snprintf(
        reason, sizeof reason,
        "several servers: write valkey%s+cluster://HOST,HOST or "
        "valkey%s+sentinel://HOST,HOST/SERVICE, or for a quorum whole URLs with spaces between "
        "them",
        s, s);
    return address_parse_error(r, reason);
}

enum outcome address_read_hosts(const struct url_parser *r, struct span list) {
    struct address *a = r->out;
    const char *comma;

    do {
        struct endpoint one = {.host = ""};

        stpcpy(one.port, a->topology == ADDRESS_SENTINEL ? "26379" : "6379");
        comma = span_find(list, ',');
        if (comma && a->topology == ADDRESS_ONE)
            return several_hosts_error(r);
        if (read_host(r, comma ? span_before(list, comma) : list, &one) != DONE)
            return FAILED;
        list = comma ? span_from(list, comma + 1) : list;
        if (address_has_host(a, &one)) /* skip duplicates: a Sentinel must not vote twice */
            continue;
        if (a->host_count == ADDRESS_HOSTS)
            return address_parse_error(r, "too many hosts: name 9 at most");
        a->hosts[a->host_count++] = one;
    } while (comma);
    qsort(a->hosts, a->host_count, sizeof *a->hosts, compare_hosts);
    memcpy(a->host, a->hosts[0].host, sizeof a->host);
    memcpy(a->port, a->hosts[0].port, sizeof a->port);
    return DONE;
}

enum outcome address_read_service(const struct url_parser *r, struct span *path) {
    struct span rest = path->length ? span_from(*path, path->at + 1) : *path;
    const char *slash = span_find(rest, '/');
    struct span name = slash ? span_before(rest, slash) : rest;
    char *service = r->out->service;

    if (name.length == 0)
        return address_parse_error(r,
                                   "the name of the service is missing: write it after the hosts, "
                                   "as in valkey+sentinel://HOST,HOST/mymaster");
    if (!text_percent_decode(service, sizeof r->out->service, name.at, name.length) ||
        text_has_control(service) || strchr(service, ' '))
        return address_parse_error(
            r, "the name of the service is too long, or holds a space, a control "
               "character or a broken escape");
    *path = span_from(rest, name.at + name.length);
    return DONE;
}

enum outcome address_read_database(const struct url_parser *r, struct span digits) {
    char text[16];
    unsigned long long number;

    if (!text_copy(text, sizeof text, digits.at, digits.length) ||
        !text_parse_number(text, INT_MAX, &number))
        return address_parse_error(r, "the database is not a number from 0 to 2147483647");
    r->out->db = (unsigned)number;
    return DONE;
}

enum outcome address_read_path(const struct url_parser *r, struct span path) {
    char *to = r->out->path;

    if (span_find(path, '#'))
        return address_parse_error(r, "'#' in a path is written %23");
    if (!text_percent_decode(r->out->path, sizeof r->out->path, path.at, path.length))
        return address_parse_error(
            r, "the path is too long, or holds a broken escape: '%' is written %25");
    for (const char *c = r->out->path; *c; c++) {
        if (*c != '/' || (c[1] != '/' && c[1] != '\0'))
            *to++ = *c;
    }
    *to = '\0';
    return DONE;
}
