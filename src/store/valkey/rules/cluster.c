/* cluster.c - slot hashing, parsing of cluster replies, and redirection policy: see cluster.h. */
#include "store/valkey/rules/cluster.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "conf/address/map.h"

enum { MAX_PORT = 65535 };

/* ---- slots ---- */

/* CRC16/XMODEM, as in the cluster specification, a byte at a time. */
static unsigned crc16(const char *bytes, size_t length) {
    unsigned crc = 0;

    for (size_t i = 0; i < length; i++) {
        unsigned top = (crc >> 8 ^ (unsigned char)bytes[i]) & 0xff;

        top ^= top >> 4;
        crc = (crc << 8 ^ top << 12 ^ top << 5 ^ top) & 0xffff;
    }
    return crc;
}

bool cluster_has_hash_tag(const char *key) {
    const char *open = strchr(key, '{');

    return open && open[1] != '}' && strchr(open + 1, '}');
}

unsigned cluster_slot(const char *key) {
    bool tagged = cluster_has_hash_tag(key);
    const char *from = tagged ? strchr(key, '{') + 1 : key;

    return crc16(from, tagged ? strcspn(from, "}") : strlen(from)) % CLUSTER_SLOTS;
}

/* Searches the numbers in order and caches the first one for every slot, so each number is hashed
 * only once. Every slot has a tag below 109,758. */
unsigned cluster_slot_tag(unsigned slot) {
    static uint32_t after[CLUSTER_SLOTS]; /* the tag plus one; 0: not found yet */
    static uint32_t tried;

    while (!after[slot]) {
        char digits[TEXT_DECIMAL_BYTES];
        size_t length = text_format_decimal(digits, tried++);
        unsigned found = crc16(digits, length) % CLUSTER_SLOTS;

        if (!after[found])
            after[found] = tried;
    }
    return after[slot] - 1;
}

/* ---- parsing redirections and CLUSTER SLOTS ---- */

static bool make_endpoint(const char *host, size_t length, unsigned long long port,
                          const char *asked_host, struct endpoint *out) {
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                  "0123456789.-_:%";

    if (length >= 2 && host[0] == '[' && host[length - 1] == ']') {
        host++;
        length -= 2;
    }
    if (!length) {
        host = asked_host;
        length = strlen(asked_host);
    }
    if (!port || port > MAX_PORT || strspn(host, allowed) < length)
        return false;
    snprintf(out->port, sizeof out->port, "%u", (uint16_t)port);
    return text_copy(out->host, sizeof out->host, host, length);
}

bool cluster_read_redirect(const char *error, const char *asked_host, struct endpoint *out) {
    const char *blank = strrchr(error, ' '), *colon = blank ? strrchr(blank, ':') : NULL;
    unsigned long long port;

    return colon && text_parse_number(colon + 1, MAX_PORT, &port) &&
           make_endpoint(blank + 1, (size_t)(colon - blank - 1), port, asked_host, out);
}

/* Returns true if `range` has the form [FIRST, LAST, PRIMARY, REPLICA...], where each node is
 * [HOST, PORT, ...]. */
static bool is_valid_slot_range(const redisReply *range) {
    redisReply **part = range->element;

    if (range->type != REDIS_REPLY_ARRAY || range->elements < 3 ||
        part[0]->type != REDIS_REPLY_INTEGER || part[1]->type != REDIS_REPLY_INTEGER ||
        part[0]->integer < 0 || part[0]->integer > part[1]->integer ||
        part[1]->integer >= CLUSTER_SLOTS)
        return false;
    for (size_t i = 2; i < range->elements; i++)
        if (part[i]->type != REDIS_REPLY_ARRAY || part[i]->elements < 2 ||
            part[i]->element[1]->type != REDIS_REPLY_INTEGER)
            return false;
    return true;
}

bool cluster_read_slots(const redisReply *reply, const char *asked_host,
                        void (*found)(void *arg, const struct slot_range *range), void *arg) {
    if (reply->type != REDIS_REPLY_ARRAY)
        return false;
    for (size_t i = 0; i < reply->elements; i++)
        if (!is_valid_slot_range(reply->element[i]))
            return false;
    for (size_t i = 0; i < reply->elements; i++) {
        redisReply **part = reply->element[i]->element;

        for (size_t j = 2; j < reply->element[i]->elements; j++) {
            const redisReply *host = part[j]->element[0], *port = part[j]->element[1];
            const redisReply *id = part[j]->elements > 2 ? part[j]->element[2] : NULL;
            bool has_host = host->type == REDIS_REPLY_STRING; /* nil means `asked_host` */
            struct slot_range range = {.first = (unsigned)part[0]->integer,
                                       .last = (unsigned)part[1]->integer,
                                       .primary = j == 2,
                                       .id = id && id->type == REDIS_REPLY_STRING ? id->str : ""};

            range.named =
                make_endpoint(has_host ? host->str : "", has_host ? host->len : 0,
                              (unsigned long long)port->integer, asked_host, &range.server);
            found(arg, &range);
        }
    }
    return true;
}

/* ---- which nodes belong together ---- */

/* Calls `found` with the hash of each node id in a reply to CLUSTER SLOTS. Returns MATCH_YES as
 * soon as `found` returns true, MATCH_UNKNOWN if the reply is malformed or has ranges without ids,
 * and otherwise MATCH_NO. */
static enum identity_match find_id(const redisReply *reply,
                                   bool (*found)(struct node_ids *node_ids, uint64_t id),
                                   struct node_ids *node_ids) {
    bool has_ids = false;

    if (reply->type != REDIS_REPLY_ARRAY)
        return MATCH_UNKNOWN;
    for (size_t i = 0; i < reply->elements; i++) {
        const redisReply *range = reply->element[i];

        if (!is_valid_slot_range(range))
            return MATCH_UNKNOWN;
        for (size_t j = 2; j < range->elements; j++) {
            const redisReply *node = range->element[j];
            const redisReply *id = node->elements > 2 ? node->element[2] : NULL;

            if (!id || id->type != REDIS_REPLY_STRING || !id->len)
                continue;
            has_ids = true;
            if (found(node_ids, text_hash(id->str, id->len)))
                return MATCH_YES;
        }
    }
    return has_ids || !reply->elements ? MATCH_NO : MATCH_UNKNOWN;
}

static bool has_id(struct node_ids *node_ids, uint64_t id) {
    for (unsigned i = 0; i < node_ids->count; i++)
        if (node_ids->ids[i] == id)
            return true;
    return false;
}

static bool add_id(struct node_ids *node_ids, uint64_t id) {
    if (!has_id(node_ids, id))
        node_ids->ids[node_ids->count++] = id;
    return node_ids->count == MAX_NODE_IDS;
}

void cluster_record_node_ids(struct node_ids *node_ids, const redisReply *reply) {
    node_ids->has_reply = true;
    if (reply->type != REDIS_REPLY_ARRAY || !reply->elements)
        return;
    node_ids->count = 0;
    find_id(reply, add_id, node_ids);
}

enum identity_match cluster_match_node_ids(struct node_ids *node_ids, const redisReply *reply) {
    if (reply->type == REDIS_REPLY_ERROR && strstr(reply->str, "cluster support disabled"))
        return MATCH_NO;
    return node_ids->count ? find_id(reply, has_id, node_ids) : MATCH_UNKNOWN;
}

/* ---- which nodes vlock may connect to ---- */

void cluster_write_url(const struct address *url, const char *suffix,
                       char text[CLUSTER_URL_BYTES]) {
    char server[ENDPOINT_TEXT_BYTES] = "HOST:PORT";
    struct endpoint endpoint;

    memcpy(endpoint.host, url->host, sizeof endpoint.host);
    memcpy(endpoint.port, url->port, sizeof endpoint.port);
    if (url->kind == ADDRESS_TCP)
        address_format_endpoint(&endpoint, server);
    snprintf(text, CLUSTER_URL_BYTES, "valkey%s%s://%s", url->tls ? "s" : "", suffix, server);
}

/* Returns true if connecting may send a password. The "user" of redis://SECRET@host may be one. */
static bool has_password(const struct address *url, const struct connect_options *connect) {
    return (connect->password && *connect->password) || url->user_alone;
}

enum outcome cluster_may_follow(const struct address *url, const struct connect_options *connect,
                                const struct endpoint *server, enum address_trust *trust,
                                struct error *why) {
    char node[ENDPOINT_TEXT_BYTES], right[CLUSTER_URL_BYTES];
    struct endpoint to = *server;
    bool chosen = url->topology == ADDRESS_CLUSTER || !has_password(url, connect) ||
                  strcasecmp(url->host, server->host) == 0 || map_address(connect->map, &to);

    if (url->kind == ADDRESS_TCP && !url->db && (chosen || (url->tls && !connect->insecure))) {
        *trust = chosen ? TRUST_SERVER_OR_URL : TRUST_URL;
        return DONE;
    }
    address_format_endpoint(server, node);
    cluster_write_url(url, "+cluster", right);
    error_set(why, FAILED, EXIT_CONFIG, "%s is a node of a cluster, and leads to %s, %s: use %s",
              url->display, node,
              url->kind != ADDRESS_TCP ? "which a socket cannot reach"
              : url->db                ? "but vlock follows a cluster only in database 0"
                                       : "which gets no password that was given for another host",
              right);
    return error_set_cause(why, CAUSE_TOPOLOGY, FAILED);
}
