/* quorum.c - parses and compares the address of a store: one URL, or the members of a quorum. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "conf/address/parts.h"

/* Returns FAILED with exit status 78. The message never quotes the list of URLs, which may contain
 * passwords. */
static enum outcome quorum_error(const struct url_parser *r, const char *subject,
                                 const char *reason) {
    return error_set(r->why, FAILED, EXIT_CONFIG, "bad quorum%s%s: %s %s", r->source ? " " : "",
                     r->source ? r->source : "", subject, reason);
}

/* Compares only path, host and port, so that clients with different credentials sort the members
 * alike. */
static int compare_servers(const struct address *a, const struct address *b) {
    int order = strcmp(a->path, b->path);

    order = order ? order : strcmp(a->host, b->host);
    return order ? order : (int)(strtol(a->port, NULL, 10) - strtol(b->port, NULL, 10));
}

static enum outcome parse_quorum_member_url(const struct url_parser *r, struct span url,
                                            unsigned number, struct address *out) {
    char source[ADDRESS_URL_BYTES], which[32];

    snprintf(which, sizeof which, "URL %u", number);
    if (strchr(",;", url.at[url.length - 1]))
        return quorum_error(
            r, which,
            "ends with ',' or ';': put only spaces between the URLs" ADDRESS_ADVICE_CLUSTER);
    snprintf(source, sizeof source, "(number %u)%s%s", number, r->source ? " " : "",
             r->source ? r->source : "");
    if (address_parse_single(&(struct url_parser){url, source, 0, out, r->why}) != DONE)
        return FAILED;
    if (out->kind == ADDRESS_LOCAL)
        return quorum_error(r, which, "is local:, and each member must be a server: name one");
    if (out->topology != ADDRESS_ONE)
        return quorum_error(r, which,
                            "is that of a cluster or of Sentinels: name independent servers, or "
                            "write one URL with commas between its hosts");
    out->is_member = true;
    return DONE;
}

/* Moves members[last] to its sorted position, and rejects a duplicate server. qsort(3) would leave
 * copies of passwords in memory. */
static enum outcome insert_sorted(const struct url_parser *r, struct address *members,
                                  unsigned last) {
    for (struct address *at = members + last; at > members; at--) {
        int order = compare_servers(at - 1, at);
        struct address later;

        if (order == 0)
            return quorum_error(r, at->display,
                                "names a server a second time: name each server once");
        if (order < 0)
            break;
        later = at[-1];
        at[-1] = *at;
        *at = later;
        address_wipe(&later);
    }
    return DONE;
}

/* Sets the quorum's `display` and `with_user` by joining those of its members with spaces. */
static enum outcome set_quorum_display_url(const struct url_parser *r) {
    struct address *quorum = r->out;
    char *display = quorum->display, *with_user = quorum->with_user;

    for (unsigned i = 0; i < quorum->member_count; i++) {
        const struct address *member = &quorum->members[i];
        /* `display` is never longer than `with_user` */
        size_t used = (size_t)(with_user - quorum->with_user);

        if (used + 1 + strlen(address_display_with_user(member)) >= ADDRESS_URL_BYTES)
            return quorum_error(r, "the URLs", "are too long together: use shorter names");
        display = stpcpy(stpcpy(display, i ? " " : ""), member->display);
        with_user = stpcpy(stpcpy(with_user, i ? " " : ""), address_display_with_user(member));
        quorum->user_alone = quorum->user_alone || member->user_alone;
    }
    return DONE;
}

/* Parses `count` URLs, separated by whitespace, as the members of a quorum. */
static enum outcome read_quorum(const struct url_parser *r, unsigned count) {
    struct address *quorum = r->out;
    struct span rest = r->url;
    char subject[32];

    snprintf(subject, sizeof subject, "%u URLs", count);
    if (count % 2 == 0 || count > ADDRESS_MEMBERS)
        return quorum_error(r, subject,
                            "are given: name 3, 5 or 7 servers, or one" ADDRESS_ADVICE_CLUSTER);
    quorum->kind = ADDRESS_QUORUM;
    quorum->members = calloc(count, sizeof *quorum->members);
    if (!quorum->members)
        return error_set(r->why, FAILED, EXIT_SYSTEM, "out of memory");
    quorum->member_count = count;
    for (unsigned i = 0; i < count; i++)
        if (parse_quorum_member_url(r, span_next_word(&rest), i + 1, &quorum->members[i]) != DONE ||
            insert_sorted(r, quorum->members, i) != DONE)
            return FAILED;
    return set_quorum_display_url(r);
}

enum outcome address_parse(const char *url, struct address *out, struct error *why) {
    return address_parse_from(url, NULL, out, why);
}

enum outcome address_parse_from(const char *url, const char *source, struct address *out,
                                struct error *why) {
    struct url_parser parser = {.source = source, .out = out, .why = why};
    enum outcome outcome;
    unsigned count;

    *out = (struct address){0};
    url += strspn(url, ADDRESS_WHITESPACE);
    parser.url = (struct span){.at = url, .length = strlen(url)};
    while (parser.url.length > 0 && strchr(ADDRESS_WHITESPACE, url[parser.url.length - 1]))
        parser.url.length--;
    if (parser.url.length == 0)
        return error_set(why, FAILED, EXIT_CONFIG,
                         "the store's URL%s%s is empty: set it, or write local: for this user "
                         "alone",
                         source ? " " : "", source ? source : "");
    count = address_count_urls(parser.url);
    outcome = count > 1 ? read_quorum(&parser, count) : address_parse_single(&parser);
    if (outcome != DONE)
        address_wipe(out);
    return outcome;
}

/* Returns true if the two addresses name the same servers and, if `with_db` is set, the same
 * database. */
static bool have_same_servers(const struct address *ours, const struct address *other,
                              bool with_db) {
    bool same = other->kind == ours->kind && other->tls == ours->tls &&
                other->topology == ours->topology && other->host_count == ours->host_count &&
                other->member_count == ours->member_count && (!with_db || other->db == ours->db) &&
                strcmp(other->service, ours->service) == 0 && strcmp(other->path, ours->path) == 0;

    for (unsigned i = 0; same && i < ours->host_count; i++)
        same = address_has_host(other, &ours->hosts[i]);
    return same;
}

static bool url_names_same_servers(const struct address *ours, const char *url,
                                   bool compare_database) {
    struct address other;
    bool same = address_parse(url, &other, NULL) == DONE &&
                have_same_servers(ours, &other, compare_database);

    for (unsigned i = 0; same && i < ours->member_count; i++)
        same = have_same_servers(&ours->members[i], &other.members[i], compare_database) &&
               (compare_database || *ours->members[i].password || !*other.members[i].password);
    address_wipe(&other);
    return same;
}

bool address_is_same_store(const struct address *ours, const char *url) {
    return url_names_same_servers(ours, url, true);
}

bool address_is_same_server(const struct address *ours, const char *url) {
    return url_names_same_servers(ours, url, false);
}
