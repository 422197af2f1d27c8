/* cluster_test.c - slots, the nodes that a cluster names, and which of them get the password. */
#include <string.h>

#include "check.h"
#include "store/valkey/rules/cluster.h"

static void test_keys_hash_to_specified_slots(void) {
    unsigned failures = 0;

    check(cluster_slot("123456789") == 0x31c3, "the slot is the CRC of the cluster specification");
    check(cluster_slot("a{123456789}b{c}") == 0x31c3, "only the first hash tag counts");
    check(cluster_slot("{}{a}") != cluster_slot("a"),
          "after an empty hash tag, the whole key is hashed");
    for (unsigned slot = 0; slot < CLUSTER_SLOTS; slot++) {
        char tag[16];

        snprintf(tag, sizeof tag, "{%u}", cluster_slot_tag(slot));
        failures += cluster_slot(tag) != slot;
    }
    check(failures == 0, "every slot has a tag");
    for (unsigned number = 0; number < 200000; number++) {
        char digits[16];

        snprintf(digits, sizeof digits, "%u", number);
        failures += cluster_slot_tag(cluster_slot(digits)) > number;
    }
    check(failures == 0, "no smaller number is in that slot");
}

static bool redirects_to(const char *error, const char *host, const char *port) {
    struct endpoint server;

    return cluster_read_redirect(error, "asked", &server) && strcmp(server.host, host) == 0 &&
           strcmp(server.port, port) == 0;
}

static void test_moved_and_ask_are_parsed(void) {
    static const char *const invalid_redirects[] = {"MOVED 1 ?:6379",  "MOVED 1 h:0",
                                                    "MOVED 1 h:65536", "MOVED 1 h:",
                                                    "MOVED 1 h",       "MOVED",
                                                    "MOVED 1 u@h:1",   "MOVED 1 /x:1"};
    struct endpoint server;

    check(redirects_to("MOVED 3999 10.0.0.1:6381", "10.0.0.1", "6381"), "MOVED names a node");
    check(redirects_to("ASK 1 :7000", "asked", "7000"), "an empty host is the one that was asked");
    check(redirects_to("MOVED 1 ::1:7000", "::1", "7000"),
          "an IPv6 address without brackets is parsed");
    check(redirects_to("MOVED 1 [::1]:7000", "::1", "7000"),
          "an IPv6 address in brackets is parsed");
    for (size_t i = 0; i < sizeof invalid_redirects / sizeof *invalid_redirects; i++)
        check(!cluster_read_redirect(invalid_redirects[i], "asked", &server), "'%s' names no node",
              invalid_redirects[i]);
}

static void append_range(void *arg, const struct slot_range *range) {
    char *text = arg;
    size_t length = strlen(text);

    snprintf(text + length, 128 - length, "%u-%u%c%.9s ", range->first, range->last,
             range->primary ? 'P' : 'R', range->named ? range->server.host : "?");
}

/* Parses `bytes` as a reply to CLUSTER SLOTS. Returns the ranges as text, or "refused" if the reply
 * is invalid. */
static const char *parse_slot_ranges(const char *bytes) {
    static char text[128];
    redisReader *reader = redisReaderCreate();
    void *reply = NULL;
    bool read;

    *text = '\0';
    redisReaderFeed(reader, bytes, strlen(bytes));
    redisReaderGetReply(reader, &reply);
    read = reply && cluster_read_slots(reply, "asked", append_range, text);
    freeReplyObject(reply);
    redisReaderFree(reader);
    return read || *text ? text : "refused";
}

#define NODE(host) "*2\r\n" host "\r\n:7000\r\n"

static void test_slot_map_is_parsed_or_refused(void) {
    const char *map = "*2\r\n*4\r\n:0\r\n:9\r\n" NODE("$1\r\na") NODE("_") /* a nil host */
        "*3\r\n:10\r\n:16383\r\n" NODE("$1\r\n?");

    check(strcmp(parse_slot_ranges(map), "0-9Pa 0-9Rasked 10-16383P? ") == 0,
          "CLUSTER SLOTS names primaries and replicas, or leaves them nameless");
    check(strcmp(parse_slot_ranges("*1\r\n*3\r\n:0\r\n:16384\r\n" NODE("_")), "refused") == 0,
          "a slot that does not exist is refused");
    check(strcmp(parse_slot_ranges("*2\r\n*3\r\n:0\r\n:1\r\n" NODE("_") ":1\r\n"), "refused") == 0,
          "a map with one malformed range is refused as a whole");
}

enum { NOT_FOLLOWED = -1 };

/* Returns the trust with which a client of the URL `text` follows a redirection to `host`, or
 * NOT_FOLLOWED. */
static int redirect_trust(const char *text, const char *host, const char *password, bool insecure) {
    static struct address url;
    const struct connect_options connect = {.password = password, .insecure = insecure};
    struct endpoint server = {.port = "7001"};
    enum address_trust trust;
    struct error why;

    snprintf(server.host, sizeof server.host, "%s", host);
    if (address_parse(text, &url, &why) != DONE)
        exit(1);
    if (cluster_may_follow(&url, &connect, &server, &trust, &why) == DONE)
        return (int)trust;
    check(why.status == EXIT_CONFIG && strstr(why.text, "+cluster://"), "78 names the right URL");
    return NOT_FOLLOWED;
}

static void test_password_goes_only_to_trusted_nodes(void) {
    check(redirect_trust("valkey+cluster://a", "b", "pw", false) == TRUST_SERVER_OR_URL,
          "+cluster follows every node");
    check(redirect_trust("valkey://a", "b", NULL, false) == TRUST_SERVER_OR_URL,
          "a plain URL without a password follows every node");
    check(redirect_trust("valkey://a", "a", "pw", false) == TRUST_SERVER_OR_URL,
          "a password goes to another port of the URL's host");
    check(redirect_trust("valkey://a", "b", "pw", false) == NOT_FOLLOWED,
          "the password of a plain URL goes to no other host");
    check(redirect_trust("valkey://secret@a", "b", NULL, false) == NOT_FOLLOWED,
          "a user name that may be a password goes to no other host");
    check(redirect_trust("valkeys://a", "b", "pw", false) == TRUST_URL,
          "with TLS, another host needs a certificate for the URL's host");
    check(redirect_trust("valkeys://a", "b", "pw", true) == NOT_FOLLOWED,
          "without certificate verification, the password goes to no other host");
    check(redirect_trust("valkey://a/1", "a", NULL, false) == NOT_FOLLOWED,
          "only database 0 is followed");
    check(redirect_trust("unix:///s", "a", NULL, false) == NOT_FOLLOWED,
          "a socket leads to no other node");
}

int main(void) {
    test_keys_hash_to_specified_slots();
    test_moved_and_ask_are_parsed();
    test_slot_map_is_parsed_or_refused();
    test_password_goes_only_to_trusted_nodes();
    return check_done();
}
