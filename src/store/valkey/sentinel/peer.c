/* peer.c - connects to one Sentinel, queries it, and reads its answers into its report. */
#include "store/valkey/sentinel/peer.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "conf/login.h"
#include "wire/server_error.h"

#define CHANNEL "+switch-master"

enum {
    PAUSE_FIRST_MS = 100, /* the first backoff before reconnecting; it doubles each time */
    PAUSE_MOST_MS = 4000, /* the longest backoff */
    MIN_TURN_MS = 500,   /* the minimum reply timeout if the host name has another address to try */
    REMOVED_MS = 600000, /* a replica or a Sentinel that is silent for so long counts as removed */
    POLL_MS = 250 /* the polling interval during a failover, which may end without a message */
};

/* The serials of SENTINEL MASTERS, INFO-CACHE, SENTINELS and REPLICAS. The SENTINEL MASTER queries
 * are numbered from SERIAL_FIRST. */
enum { SERIAL_SERVICES, SERIAL_CACHE, SERIAL_OTHERS, SERIAL_REPLICAS, SERIAL_FIRST };

bool sentinel_peer_init(struct sentinel *sentinel, unsigned index) {
    const struct endpoint *host = &sentinel->url->hosts[index];
    struct peer *peer = &sentinel->peers[index];

    address_format_endpoint(host, peer->name);
    address_of_server(sentinel->url, host, TRUST_SERVER, &peer->address);
    peer->report = &sentinel->reports[index];
    peer->serial = SERIAL_FIRST;
    peer->due_ms = CLOCK_NEVER;
    peer->backoff_ms = PAUSE_FIRST_MS;
    peer->wire = wire_new(&peer->address, sentinel->connect);
    return peer->wire != NULL;
}

/* ---- queries ---- */

static int64_t peer_timeout_ms(const struct sentinel *sentinel, const struct peer *peer) {
    int64_t max_ms = sentinel->connect->reply_timeout_ms;

    if (!wire_has_untried_address(peer->wire, peer->tries_ms))
        return max_ms;
    return max_ms / 3 > MIN_TURN_MS ? max_ms / 3 : clock_earlier(max_ms, MIN_TURN_MS);
}

static void send_command(struct sentinel *sentinel, struct peer *peer, unsigned serial,
                         unsigned count, const char **words) {
    if (peer->unanswered++ == 0)
        peer->due_ms = clock_after(clock_now_ms(), peer_timeout_ms(sentinel, peer));
    connect_log(sentinel->connect, "> %s %s (to %s)", words[0], words[1], peer->name);
    wire_send_words(peer->wire, (struct pending_reply){.serial = serial}, count, words);
}

void sentinel_peer_query(struct sentinel *sentinel, struct peer *peer) {
    peer->serial++;
    wire_connect(peer->wire);
    if (wire_is_open(peer->wire) && knows_unlisted_sentinels(sentinel, peer))
        send_command(sentinel, peer, SERIAL_OTHERS, 3,
                     (const char *[]){"SENTINEL", "SENTINELS", sentinel->url->service});
    if (wire_is_open(peer->wire) && peer->report->replicas)
        send_command(sentinel, peer, SERIAL_REPLICAS, 3,
                     (const char *[]){"SENTINEL", "REPLICAS", sentinel->url->service});
    if (wire_is_open(peer->wire))
        send_command(sentinel, peer, peer->serial, 3,
                     (const char *[]){"SENTINEL", "MASTER", sentinel->url->service});
    else
        peer->due_ms = CLOCK_NEVER; /* the wire has the deadline for connecting */
}

/* Subscribes before querying, so that no failover is missed: it either shows in the reply, or is
 * published afterwards. */
static void on_peer_connected(struct sentinel *sentinel, struct peer *peer) {
    peer->unanswered = 0;
    peer->refuses_cache = false;
    send_command(sentinel, peer, peer->serial, 2, (const char *[]){"SUBSCRIBE", CHANNEL});
    sentinel_peer_query(sentinel, peer);
}

/* Closes the connection and tries the host name's next address. After the last address, marks the
 * Sentinel as failed, and starts over after a backoff. peer->why has the reason. */
static void on_peer_failure(struct sentinel *sentinel, struct peer *peer) {
    wire_penalize_address(peer->wire);
    wire_disconnect(peer->wire);
    peer->unanswered = 0;
    if (wire_has_untried_address(peer->wire, peer->tries_ms)) {
        connect_log(sentinel->connect, "%s", peer->why.text);
        if (peer->report->state == SENTINEL_ANSWERED)
            peer->report->state = SENTINEL_ASKED;
        sentinel_peer_query(sentinel, peer);
        return;
    }
    peer->report->state = SENTINEL_FAILED;
    peer->due_ms = peer->tries_ms = clock_now_ms() + clock_randomize_delay_ms(peer->backoff_ms);
    peer->backoff_ms = clock_earlier(peer->backoff_ms * 2, PAUSE_MOST_MS);
    sentinel->changed = true;
}

/* ---- what is wrong with it ---- */

static const char *database_suffix(const struct address *url, char text[1 + TEXT_DECIMAL_BYTES]) {
    text[0] = url->db ? '/' : '\0';
    text_format_decimal(text + 1, url->db);
    return text;
}

static enum outcome explain_not_a_sentinel(const struct sentinel *sentinel, struct peer *peer) {
    bool cluster = wire_mode(peer->wire) == MODE_CLUSTER;
    char database[1 + TEXT_DECIMAL_BYTES];

    error_set(&peer->why, FAILED, EXIT_CONFIG,
              "%s is %s, not a Sentinel: use valkey%s%s://%s%s, or name the Sentinels (port 26379 "
              "by default)",
              peer->name, cluster ? "a node of a cluster" : "a server",
              sentinel->url->tls ? "s" : "", cluster ? "+cluster" : "", peer->name,
              cluster ? "" : database_suffix(sentinel->url, database));
    return error_set_cause(&peer->why, CAUSE_TOPOLOGY, FAILED);
}

/* Explains a refused Sentinel login. The wire's own message would name the options for the data
 * server's password, which are the wrong ones here. */
static enum outcome explain_refused_login(const struct sentinel *sentinel, struct peer *peer) {
    const char *fault = login_reload_error(sentinel->connect);

    if (fault)
        return error_set_cause(&peer->why, CAUSE_LOGIN,
                               error_set(&peer->why, FAILED, EXIT_REFUSED,
                                         "the Sentinel %s refused the login: %s", peer->name,
                                         fault));
    error_set(&peer->why, FAILED, EXIT_REFUSED, "the Sentinel %s %s", peer->name,
              hello_has_credentials(sentinel->connect)
                  ? "refused the login: check --sentinel-user and the password in "
                    "--sentinel-password-file or VLOCK_SENTINEL_PASSWORD"
                  : "requires a password: use --sentinel-password-file or VLOCK_SENTINEL_PASSWORD "
                    "(the URL's login goes to the primary only)");
    return error_set_cause(&peer->why, CAUSE_LOGIN, FAILED);
}

/* Returns DONE if HELLO has succeeded and the server is a Sentinel. Otherwise sets peer->why. */
static enum outcome check_hello_reply(const struct sentinel *sentinel, struct peer *peer) {
    const struct error *refused = wire_greeting_error(peer->wire);

    if (refused && refused->cause == CAUSE_LOGIN)
        return explain_refused_login(sentinel, peer);
    if (refused) {
        peer->why = *refused;
        return FAILED;
    }
    if (wire_mode(peer->wire) == MODE_SENTINEL)
        return DONE;
    if (wire_mode(peer->wire) != MODE_UNKNOWN)
        return explain_not_a_sentinel(sentinel, peer);
    /* HELLO may have been skipped, because the previous connection was closed at once. */
    return error_set(
        &peer->why, FAILED,
        wire_answers_unknown_commands(peer->wire) ? EXIT_CONFIG : EXIT_UNREACHABLE,
        "%s did not greet as a Sentinel with RESP3: vlock needs one of Valkey, or of Redis 6.2 or "
        "later",
        peer->name);
}

static const char no_field[] = "";

/* Returns the text of `name` in a map, or `no_field`. */
static const char *map_field(const redisReply *map, const char *name) {
    for (size_t i = 0; map->type == REDIS_REPLY_MAP && i + 1 < map->elements; i += 2) {
        const redisReply *key = map->element[i], *value = map->element[i + 1];

        if (key->type == REDIS_REPLY_STRING && value->type == REDIS_REPLY_STRING &&
            strcmp(key->str, name) == 0)
            return value->str;
    }
    return no_field;
}

/* Explains that the Sentinel does not know the service, and lists those that it knows. `services`
 * is the reply to SENTINEL MASTERS, which may be an ACL error. */
static enum outcome explain_unknown_service(const struct sentinel *sentinel, struct peer *peer,
                                            const redisReply *services) {
    const struct address *url = sentinel->url;
    const char *hosts = strstr(url->display, "://") + 3;
    size_t count = services->type == REDIS_REPLY_ARRAY ? services->elements : 0, at = 0;
    char names[256] = "", name[3 * sizeof url->service], database[1 + TEXT_DECIMAL_BYTES];

    for (size_t i = 0; i < count && at < sizeof names; i++)
        at += (size_t)snprintf(names + at, sizeof names - at, "%s'%s'", i ? ", " : ", only ",
                               map_field(services->element[i], "name"));
    if (count != 1 ||
        !text_percent_encode(name, sizeof name, map_field(services->element[0], "name"), "-._~"))
        strcpy(name, "SERVICE");
    error_set(&peer->why, FAILED, EXIT_CONFIG,
              "the Sentinel %s knows no service '%s'%s: use %.*s/%s%s%s", peer->name, url->service,
              names, (int)(hosts - url->display) + (int)strcspn(hosts, "/"), url->display, name,
              database_suffix(url, database),
              count == 1 ? "" : ", with a name from the Sentinel's 'sentinel monitor' lines");
    return error_set_cause(&peer->why, CAUSE_TOPOLOGY, FAILED);
}

/* ---- answers ---- */

static bool parse_primary_report(const redisReply *reply, struct sentinel_report *out) {
    const char *host = map_field(reply, "ip"), *flags = map_field(reply, "flags");
    const char *run = map_field(reply, "runid");
    unsigned long long port, epoch, down_after_ms = 0, others = 0, replicas = 0, silent_ms = 0;
    struct sentinel_report read = {.heard_ms = clock_now_ms()};

    if (!*host || !text_is_plain(host, ".-_:%") ||
        !text_copy(read.primary.host, sizeof read.primary.host, host, strlen(host)) ||
        !text_parse_number(map_field(reply, "port"), UINT16_MAX, &port) || port == 0 ||
        !text_parse_number(map_field(reply, "config-epoch"), UINT64_MAX, &epoch))
        return false;
    snprintf(read.primary.port, sizeof read.primary.port, "%hu", (unsigned short)port);
    text_parse_number(map_field(reply, "down-after-milliseconds"), INT32_MAX, &down_after_ms);
    text_parse_number(map_field(reply, "num-other-sentinels"), INT32_MAX, &others);
    text_parse_number(map_field(reply, "num-slaves"), INT32_MAX, &replicas);
    text_parse_number(map_field(reply, "last-ok-ping-reply"), INT32_MAX, &silent_ms);
    read.state = out->state;
    read.failing_over = strstr(flags, "failover_in_progress") || strstr(flags, "o_down");
    read.down = strstr(flags, "s_down");
    read.tells_run = run != no_field && text_copy(read.run, sizeof read.run, run, strlen(run));
    read.doubts = read.failing_over || read.down || strstr(flags, "disconnected") ||
                  silent_ms > SENTINEL_NOTICE_MS;
    read.replicas = (unsigned)replicas;
    read.epoch = epoch;
    read.down_after_ms = (int64_t)down_after_ms;
    read.sentinels = (unsigned)others + 1;
    *out = read;
    return true;
}

/* Takes the replication id of the primary's replicas from the most recent INFO in the reply, which
 * is [SERVICE, [[AGE, INFO]...]]. The permission for SENTINEL INFO-CACHE is optional: without it,
 * new clients wait until the Sentinels know the run id. */
static void on_info_cache_reply(const struct sentinel *sentinel, struct peer *peer,
                                const redisReply *reply) {
    const redisReply *servers = reply->elements == 2 ? reply->element[1] : NULL;
    long long youngest_ms = LLONG_MAX;

    if (reply->type == REDIS_REPLY_ERROR) {
        connect_log(sentinel->connect, "< %s refuses SENTINEL INFO-CACHE", peer->name);
        peer->refuses_cache = true;
    }
    for (size_t i = 0; servers && i < servers->elements; i++) {
        const redisReply *server = servers->element[i];

        if (server->elements == 2 && server->element[1]->str &&
            server->element[0]->integer < youngest_ms &&
            identity_read_replica_info(server->element[1]->str, &peer->report->primary,
                                       peer->report->followed))
            youngest_ms = server->element[0]->integer;
    }
}

/* Returns for how long a Sentinel has not heard one entry of SENTINEL SENTINELS or REPLICAS. */
static int64_t silence_ms(const redisReply *entry) {
    return strtoll(map_field(entry, "last-ok-ping-reply"), NULL, 10);
}

/* Handles the reply to SENTINEL SENTINELS, which lists all others. Sentinels never forget each
 * other, so those that have long been silent do not count, unless this Sentinel is alone. The
 * permission is optional: a refusal has no elements, and so counts as hearing a majority. */
static void on_sentinels_reply(struct peer *peer, const redisReply *list) {
    size_t heard = 1, silent = 0; /* on this Sentinel's side of a partition, and on the other */

    for (size_t i = 0; i < list->elements; i++) {
        int64_t ms = silence_ms(list->element[i]);

        heard += ms <= SENTINEL_NOTICE_MS;
        silent += ms > SENTINEL_NOTICE_MS && ms < REMOVED_MS;
    }
    peer->unheard = (unsigned)(list->elements + 1 - heard);
    peer->hears_majority = heard >= (heard == 1 ? list->elements : silent);
}

/* Handles the reply to SENTINEL REPLICAS. A Sentinel takes a client that makes a backup for a
 * replica with the port 0, and never forgets it. The permission is optional here, too. */
static void on_replicas_reply(struct peer *peer, const redisReply *list) {
    peer->backups = peer->removed = 0;
    for (size_t i = 0; i < list->elements; i++) {
        if (strcmp(map_field(list->element[i], "port"), "0") == 0)
            peer->backups++;
        else if (silence_ms(list->element[i]) >= REMOVED_MS)
            peer->removed++;
    }
}

static enum outcome on_error_reply(struct sentinel *sentinel, struct peer *peer,
                                   const char *command, const char *error) {
    if (!server_error_is(error, "ERR No such master"))
        return server_error_set_advice(
            &peer->why, peer->address.display, command, error,
            server_error_is(error, "NOPERM")
                ? "'vlock doctor' prints the ACL rule that the Sentinels' user lacks"
                : NULL);
    peer->unanswered++;
    connect_log(sentinel->connect, "> SENTINEL MASTERS (to %s)", peer->name);
    wire_send_words(peer->wire, (struct pending_reply){.serial = SERIAL_SERVICES}, 2,
                    (const char *[]){"SENTINEL", "MASTERS"});
    return DONE;
}

static enum outcome on_master_reply(struct sentinel *sentinel, struct peer *peer,
                                    const struct wire_event *event) {
    struct sentinel_report *report = peer->report;
    const struct sentinel_report before = *report;

    if (!parse_primary_report(event->reply, report))
        return error_set(&peer->why, FAILED, EXIT_PROTOCOL,
                         "the Sentinel %s names no valid address for the primary: check its "
                         "'sentinel monitor' line",
                         peer->name);
    connect_log(sentinel->connect, "< %s names %s port %s, epoch %llu%s", peer->name,
                report->primary.host, report->primary.port, (unsigned long long)report->epoch,
                report->failing_over ? ", and is failing over" : "");
    if (before.heard_ms && !sentinel_same_primary(&before, report) &&
        !sentinel_same_primary(report, &sentinel->current))
        sentinel->saw_failover = true;
    if (event->sent.serial == peer->serial) {
        report->state = SENTINEL_ANSWERED;
        peer->silent_ms = 0;
    }
    if (report->tells_run && !*report->run && !peer->refuses_cache)
        send_command(sentinel, peer, SERIAL_CACHE, 3,
                     (const char *[]){"SENTINEL", "INFO-CACHE", sentinel->url->service});
    peer->backoff_ms = PAUSE_FIRST_MS;
    sentinel->changed = true;
    return DONE;
}

/* Returns DONE if the connection is still of use; else peer->why has the reason. */
static enum outcome on_reply(struct sentinel *sentinel, struct peer *peer,
                             const struct wire_event *event) {
    peer->unanswered--;
    if (check_hello_reply(sentinel, peer) != DONE)
        return FAILED;
    if (event->sent.serial == SERIAL_SERVICES)
        return explain_unknown_service(sentinel, peer, event->reply);
    if (event->sent.serial == SERIAL_CACHE)
        on_info_cache_reply(sentinel, peer, event->reply);
    else if (event->sent.serial == SERIAL_OTHERS)
        on_sentinels_reply(peer, event->reply);
    else if (event->sent.serial == SERIAL_REPLICAS)
        on_replicas_reply(peer, event->reply);
    else if (event->reply->type == REDIS_REPLY_ERROR)
        return on_error_reply(sentinel, peer, event->sent.command, event->reply->str);
    else if (strcmp(event->sent.command, "SUBSCRIBE") == 0)
        return DONE;
    else if (on_master_reply(sentinel, peer, event) != DONE)
        return FAILED;
    if (peer->unanswered)
        peer->due_ms = clock_after(clock_now_ms(), sentinel->connect->reply_timeout_ms);
    else
        peer->due_ms = sentinel->asking && peer->report->failing_over
                           ? clock_now_ms() + clock_randomize_delay_ms(POLL_MS)
                           : CLOCK_NEVER;
    return DONE;
}

/* Handles +switch-master: "SERVICE OLD-HOST OLD-PORT NEW-HOST NEW-PORT". The message lacks the
 * epoch, so query this Sentinel again. Query the others too: if the epochs were reset, their
 * earlier answers would outweigh the new one. Each of them publishes the same message once it knows
 * of the switch. */
static void on_push(struct sentinel *sentinel, struct peer *peer, const redisReply *push) {
    const char *service = sentinel->url->service;
    const redisReply *message = push->elements == 3 ? push->element[2] : NULL;

    if (!message || message->type != REDIS_REPLY_STRING || !text_begins(message->str, service) ||
        message->str[strlen(service)] != ' ')
        return;
    connect_log(sentinel->connect, "< %s announces a new primary", peer->name);
    for (struct peer *other = sentinel->peers; other < sentinel->peers + sentinel->count; other++)
        if (wire_is_open(other->wire))
            sentinel_peer_query(sentinel, other);
}

void sentinel_peer_process_events(struct sentinel *sentinel, struct peer *peer) {
    struct wire_event event;

    while (wire_next_event(peer->wire, &event, &peer->why)) {
        if (event.type == WIRE_OPEN)
            on_peer_connected(sentinel, peer);
        else if (event.type == WIRE_PUSH)
            on_push(sentinel, peer, event.reply);
        else if (event.type == WIRE_ENDED || on_reply(sentinel, peer, &event) != DONE)
            on_peer_failure(sentinel, peer);
        freeReplyObject(event.reply);
    }
    if (peer->due_ms == CLOCK_NEVER || clock_now_ms() < peer->due_ms)
        return;
    if (!peer->unanswered) {
        sentinel_peer_query(sentinel, peer);
        return;
    }
    error_set(&peer->why, FAILED, EXIT_UNREACHABLE, "the Sentinel %s did not answer in time",
              peer->name);
    on_peer_failure(sentinel, peer);
}
