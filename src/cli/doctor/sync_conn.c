/* sync_conn.c - a blocking connection to a server. */
#include "cli/doctor/sync_conn.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "wire/server_error.h"
#include "wire/wire.h"

enum { SERIAL_SELECT, SERIAL_COMMAND }; /* numbers that match replies to commands */

struct sync_conn {
    struct wire *wire;
    struct loop *loop;
    unsigned db;        /* the database, which each new connection must select */
    char last_push[32]; /* the type of the last push message, such as "invalidate" */
    redisReply *reply;  /* the last answer */
    bool connected;
    bool sent_hello; /* the last connection has begun with HELLO */
    /* The server has closed an earlier connection on receiving HELLO, so this connection was opened
     * without HELLO. */
    bool closes_on_unknown;
    bool closed_by_server; /* the server has closed the connection instead of answering the last
                              command */
};

struct sync_conn *sync_conn_new(const struct address *address,
                                const struct connect_options *connect, struct loop *loop) {
    struct sync_conn *conn = calloc(1, sizeof *conn);

    if (!conn)
        return NULL;
    conn->loop = loop;
    conn->db = address->db;
    conn->wire = wire_new(address, connect);
    if (conn->wire)
        return conn;
    free(conn);
    return NULL;
}

void sync_conn_free(struct sync_conn *conn) {
    if (!conn)
        return;
    wire_free(conn->wire);
    freeReplyObject(conn->reply);
    free(conn);
}

bool sync_conn_has_connected(const struct sync_conn *conn) {
    return conn->connected;
}

bool sync_conn_switch_to_next_address(struct sync_conn *conn, int64_t since_ms) {
    wire_penalize_address(conn->wire);
    wire_disconnect(conn->wire);
    return wire_has_untried_address(conn->wire, since_ms);
}

bool sync_conn_has_resp3(const struct sync_conn *conn) {
    return wire_supports_push(conn->wire);
}

int sync_conn_certificate_days_left(const struct sync_conn *conn) {
    return wire_certificate_days(conn->wire);
}

enum server_role sync_conn_role(const struct sync_conn *conn) {
    return wire_role(conn->wire);
}

enum server_mode sync_conn_mode(const struct sync_conn *conn) {
    return wire_mode(conn->wire);
}

const redisReply *sync_conn_last_reply(const struct sync_conn *conn) {
    return conn->reply;
}

/* ---- answers ---- */

/* Returns true if the server's error says that an ACL forbids something. */
static bool is_acl_error(const char *text) {
    return strstr(text, "NOPERM") || strstr(text, "ACL failure") ||
           strstr(text, "executing the script can't");
}

enum permission permission_from_reply(enum outcome outcome, const char *answer) {
    /* A server returns these errors only after its ACL check, so they prove the permission. */
    static const char later[][20] = {"READONLY",
                                     "OOM",
                                     "MISCONF",
                                     "NOREPLICAS",
                                     "MASTERDOWN",
                                     "MOVED",
                                     "ASK",
                                     "CLUSTERDOWN",
                                     "NOSCRIPT",
                                     "LOADING",
                                     "TRYAGAIN",
                                     "BUSY",
                                     "ERR DB index",
                                     "ERR SELECT is",
                                     "ERR CLIENT CACHING",
                                     "ERR wrong number",
                                     "ERR WAIT cannot"};

    if (outcome != LOST)
        return outcome == DONE ? PERMISSION_GRANTED : PERMISSION_UNCLEAR;
    if (is_acl_error(answer) || server_error_is(answer, "NOAUTH"))
        return PERMISSION_DENIED;
    for (size_t i = 0; i < sizeof later / sizeof *later; i++)
        if (server_error_is(answer, later[i]))
            return PERMISSION_GRANTED;
    return strcasestr(answer, "unknown") || strcasestr(answer, "unsupported")
               ? PERMISSION_NO_COMMAND
               : PERMISSION_UNCLEAR;
}

static void write_scalar(FILE *to, const redisReply *reply) {
    if (reply->type == REDIS_REPLY_INTEGER)
        fprintf(to, "%lld", reply->integer);
    else
        fputs(reply->str ? reply->str : "", to);
}

/* Writes one element per line. Nested arrays are left out: use sync_conn_last_reply() for them. */
static void write_reply(FILE *to, const redisReply *reply) {
    if (!reply->elements)
        write_scalar(to, reply);
    for (size_t i = 0; i < reply->elements; i++) {
        fputs(i ? "\n" : "", to);
        write_scalar(to, reply->element[i]);
    }
}

static enum outcome convert_reply_to_text(const redisReply *reply, char **answer,
                                          struct error *why) {
    struct memory_text lines;

    if (memory_open(&lines))
        write_reply(lines.to, reply);
    if (!memory_close(&lines)) {
        free(lines.text);
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    }
    *answer = lines.text;
    return reply->type == REDIS_REPLY_ERROR ? LOST : DONE;
}

/* ---- commands ---- */

static enum wake sleep_until(struct sync_conn *conn, int64_t deadline_ms) {
    struct pollset pollset;
    enum wake wake;

    pollset.deadline_ms = deadline_ms;
    pollset.count = 0;
    wire_before_poll(conn->wire, &pollset);
    wake = loop_wait_pollset(conn->loop, &pollset);
    wire_after_poll(conn->wire, &pollset);
    return wake;
}

static void record_push(struct sync_conn *conn, const redisReply *push) {
    if (push->elements && push->element[0]->str)
        snprintf(conn->last_push, sizeof conn->last_push, "%s", push->element[0]->str);
}

static void send_command(struct sync_conn *conn, const char *const words[]) {
    const char *argv[WIRE_WORDS];
    unsigned argc = 0;

    while (argc < WIRE_WORDS && words[argc]) {
        argv[argc] = words[argc];
        argc++;
    }
    wire_send_words(conn->wire, (struct pending_reply){.serial = SERIAL_COMMAND}, argc, argv);
}

/* Sends SELECT, and ignores its reply. The check `acl` reports a refusal. */
static void select_database(struct sync_conn *conn) {
    char number[12];
    const char *argv[] = {"SELECT", number};

    snprintf(number, sizeof number, "%u", conn->db);
    if (conn->db)
        wire_send_words(conn->wire, (struct pending_reply){.serial = SERIAL_SELECT}, 2, argv);
}

/* Handles the connection's pending events, and sends the command `words` when the connection has
 * just opened. Returns PENDING until the command's reply has arrived or the connection has
 * ended. */
static enum outcome handle_events(struct sync_conn *conn, const char *const words[], char **answer,
                                  struct error *why) {
    enum outcome outcome = PENDING;
    struct wire_event event;

    while (outcome == PENDING && wire_next_event(conn->wire, &event, why)) {
        switch (event.type) {
        case WIRE_OPEN:
            conn->connected = true;
            conn->sent_hello = wire_sent_hello(conn->wire);
            conn->closes_on_unknown = !wire_answers_unknown_commands(conn->wire);
            select_database(conn);
            send_command(conn, words);
            break;
        case WIRE_PUSH:
            record_push(conn, event.reply);
            freeReplyObject(event.reply);
            break;
        case WIRE_REPLY:
            freeReplyObject(conn->reply);
            conn->reply = event.reply;
            if (event.sent.serial == SERIAL_COMMAND)
                outcome = convert_reply_to_text(event.reply, answer, why);
            break;
        case WIRE_ENDED:
            conn->closed_by_server = event.outcome == UNSURE;
            if (wire_take_auth_fallback(conn->wire))
                wire_connect(conn->wire);
            else
                outcome = FAILED;
            break;
        }
    }
    return outcome;
}

static enum outcome send_command_and_wait(struct sync_conn *conn, const char *const words[],
                                          int64_t deadline_ms, char **answer, struct error *why) {
    bool was_open = wire_is_open(conn->wire);
    enum outcome outcome;

    *answer = NULL;
    conn->closed_by_server = false;
    wire_connect(conn->wire);
    if (was_open && wire_is_open(conn->wire))
        send_command(conn, words);
    while ((outcome = handle_events(conn, words, answer, why)) == PENDING) {
        int64_t lookup_from_ms = wire_lookup_begun_ms(conn->wire) ? clock_now_ms() : 0;

        if (sleep_until(conn, deadline_ms) == WAKE_STOP) {
            /* Disconnect, so that a late reply cannot be taken for the reply to the next
             * command. */
            wire_disconnect(conn->wire);
            return error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped");
        }
        if (lookup_from_ms) /* the lookup has its own time limit */
            deadline_ms += clock_now_ms() - lookup_from_ms;
        if (clock_now_ms() < deadline_ms)
            continue;
        outcome = wire_is_open(conn->wire) ? error_set(why, FAILED, EXIT_UNREACHABLE,
                                                       "the server did not answer in time")
                                           : wire_timeout_error(conn->wire, why);
        wire_penalize_address(conn->wire);
        wire_disconnect(conn->wire);
        return outcome;
    }
    if (outcome != FAILED && wire_greeting_error(conn->wire)) {
        *why = *wire_greeting_error(conn->wire);
        free(*answer);
        *answer = NULL;
        wire_disconnect(conn->wire);
        return FAILED;
    }
    return outcome;
}

/* Sends the command, and retries once if the server has closed the connection after HELLO, as some
 * proxies do. The new connection is opened without HELLO. */
static enum outcome run_with_hello_retry(struct sync_conn *conn, const char *const words[],
                                         int64_t deadline_ms, char **answer, struct error *why) {
    enum outcome outcome = send_command_and_wait(conn, words, deadline_ms, answer, why);

    return outcome == FAILED && conn->closed_by_server && conn->sent_hello
               ? send_command_and_wait(conn, words, deadline_ms, answer, why)
               : outcome;
}

/* Some proxies close the connection instead of rejecting a command that they do not know. If the
 * server has done that for HELLO and now does it for this command, reconnect and send PING. A reply
 * to PING shows that the server is still up, so report the command as unknown rather than the
 * server as unreachable. */
enum outcome sync_conn_command(struct sync_conn *conn, const char *const words[],
                               int64_t deadline_ms, char **answer, struct error *why) {
    static const char *const ping[] = {"PING", NULL};
    enum outcome outcome = run_with_hello_retry(conn, words, deadline_ms, answer, why);

    if (outcome != FAILED || !conn->closed_by_server || !conn->reply || !conn->closes_on_unknown)
        return outcome;
    outcome = run_with_hello_retry(conn, ping, deadline_ms, answer, why);
    if (outcome != DONE && outcome != LOST)
        return outcome;
    free(*answer);
    *answer = strdup("ERR unknown command: the connection was closed at it");
    return *answer ? LOST : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
}

bool sync_conn_wait_for_push(struct sync_conn *conn, const char *kind, int64_t deadline_ms) {
    static const char *const nothing[] = {NULL};
    struct error why;
    char *answer = NULL;

    while (strcmp(conn->last_push, kind) != 0) {
        if (handle_events(conn, nothing, &answer, &why) != PENDING) {
            free(answer);
            return false;
        }
        if (strcmp(conn->last_push, kind) == 0)
            break;
        if (clock_now_ms() >= deadline_ms || sleep_until(conn, deadline_ms) == WAKE_STOP)
            return false;
    }
    *conn->last_push = '\0';
    return true;
}
