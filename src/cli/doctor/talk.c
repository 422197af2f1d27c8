/* talk.c - a conversation with a server. */
#include "cli/doctor/talk.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "wire/server_error.h"
#include "wire/wire.h"

enum { OF_SELECT, OF_ASK }; /* the serials of the commands */

struct talk {
    struct wire *wire;
    struct loop *loop;
    unsigned db;       /* the database, which each new connection must select */
    char heard[32];    /* the kind of the last message that was pushed */
    redisReply *reply; /* the last answer */
    bool connected;
    bool hello;    /* the last connection has begun with HELLO */
    bool hangs_up; /* it has not, because the server had closed the one before at HELLO */
    bool cut;      /* the server has closed the connection instead of answering the last command */
};

struct talk *talk_new(const struct address *address, const struct connect_options *connect,
                      struct loop *loop) {
    struct talk *talk = calloc(1, sizeof *talk);

    if (!talk)
        return NULL;
    talk->loop = loop;
    talk->db = address->db;
    talk->wire = wire_new(address, connect);
    if (talk->wire)
        return talk;
    free(talk);
    return NULL;
}

void talk_free(struct talk *talk) {
    if (!talk)
        return;
    wire_free(talk->wire);
    freeReplyObject(talk->reply);
    free(talk);
}

bool talk_has_connected(const struct talk *talk) {
    return talk->connected;
}

bool talk_moves_on(struct talk *talk, int64_t since_ms) {
    wire_shun(talk->wire);
    wire_drop(talk->wire);
    return wire_has_another(talk->wire, since_ms);
}

bool talk_is_pushed_to(const struct talk *talk) {
    return wire_pushes(talk->wire);
}

int talk_certificate_days(const struct talk *talk) {
    return wire_certificate_days(talk->wire);
}

enum server_role talk_role(const struct talk *talk) {
    return wire_role(talk->wire);
}

enum server_mode talk_mode(const struct talk *talk) {
    return wire_mode(talk->wire);
}

const redisReply *talk_reply(const struct talk *talk) {
    return talk->reply;
}

/* ---- answers ---- */

/* Returns true if the server's error says that an ACL forbids something. */
static bool is_forbidden(const char *text) {
    return strstr(text, "NOPERM") || strstr(text, "ACL failure") ||
           strstr(text, "executing the script can't");
}

enum talk_leave talk_leave(enum outcome outcome, const char *answer) {
    /* A server looks for these faults only after it has applied the ACL. */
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
        return outcome == DONE ? TALK_PERMITTED : TALK_UNTOLD;
    if (is_forbidden(answer) || server_error_is(answer, "NOAUTH"))
        return TALK_FORBIDDEN;
    for (size_t i = 0; i < sizeof later / sizeof *later; i++)
        if (server_error_is(answer, later[i]))
            return TALK_PERMITTED;
    return strcasestr(answer, "unknown") || strcasestr(answer, "unsupported") ? TALK_UNKNOWN
                                                                              : TALK_UNTOLD;
}

static void put_one(FILE *to, const redisReply *reply) {
    if (reply->type == REDIS_REPLY_INTEGER)
        fprintf(to, "%lld", reply->integer);
    else
        fputs(reply->str ? reply->str : "", to);
}

/* Leaves out the lists in a list: see talk_reply(). */
static void put(FILE *to, const redisReply *reply) {
    if (!reply->elements)
        put_one(to, reply);
    for (size_t i = 0; i < reply->elements; i++) {
        fputs(i ? "\n" : "", to);
        put_one(to, reply->element[i]);
    }
}

static enum outcome read_answer(const redisReply *reply, char **answer, struct error *why) {
    struct memory_text lines;

    if (memory_open(&lines))
        put(lines.to, reply);
    if (!memory_close(&lines)) {
        free(lines.text);
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    }
    *answer = lines.text;
    return reply->type == REDIS_REPLY_ERROR ? LOST : DONE;
}

/* ---- the conversation ---- */

static enum wake sleep_until(struct talk *talk, int64_t deadline_ms) {
    struct sleeper sleeper;
    enum wake wake;

    sleeper.deadline_ms = deadline_ms;
    sleeper.count = 0;
    wire_before_sleep(talk->wire, &sleeper);
    wake = loop_sleep_for(talk->loop, &sleeper);
    wire_after_sleep(talk->wire, &sleeper);
    return wake;
}

static void hear_push(struct talk *talk, const redisReply *push) {
    if (push->elements && push->element[0]->str)
        snprintf(talk->heard, sizeof talk->heard, "%s", push->element[0]->str);
}

static void send(struct talk *talk, const char *const words[]) {
    const char *argv[WIRE_WORDS];
    unsigned argc = 0;

    while (argc < WIRE_WORDS && words[argc]) {
        argv[argc] = words[argc];
        argc++;
    }
    wire_send_words(talk->wire, (struct pending_reply){.serial = OF_ASK}, argc, argv);
}

/* If that is refused, the check of the permissions says so. */
static void select_database(struct talk *talk) {
    char number[12];
    const char *argv[] = {"SELECT", number};

    snprintf(number, sizeof number, "%u", talk->db);
    if (talk->db)
        wire_send_words(talk->wire, (struct pending_reply){.serial = OF_SELECT}, 2, argv);
}

/* Handles what has arrived. Returns PENDING as long as there is no answer. */
static enum outcome take(struct talk *talk, const char *const words[], char **answer,
                         struct error *why) {
    enum outcome outcome = PENDING;
    struct wire_event event;

    while (outcome == PENDING && wire_next(talk->wire, &event, why)) {
        switch (event.news) {
        case WIRE_OPEN:
            talk->connected = true;
            talk->hello = wire_sent_hello(talk->wire);
            talk->hangs_up = !wire_answers_unknown_commands(talk->wire);
            select_database(talk);
            send(talk, words);
            break;
        case WIRE_PUSH:
            hear_push(talk, event.reply);
            freeReplyObject(event.reply);
            break;
        case WIRE_REPLY:
            freeReplyObject(talk->reply);
            talk->reply = event.reply;
            if (event.sent.serial == OF_ASK)
                outcome = read_answer(event.reply, answer, why);
            break;
        case WIRE_ENDED:
            talk->cut = event.outcome == UNSURE;
            if (wire_take_new_hello(talk->wire))
                wire_connect(talk->wire);
            else
                outcome = FAILED;
            break;
        }
    }
    return outcome;
}

static enum outcome ask_once(struct talk *talk, const char *const words[], int64_t deadline_ms,
                             char **answer, struct error *why) {
    bool was_open = wire_is_open(talk->wire);
    enum outcome outcome;

    *answer = NULL;
    talk->cut = false;
    wire_connect(talk->wire);
    if (was_open && wire_is_open(talk->wire))
        send(talk, words);
    while ((outcome = take(talk, words, answer, why)) == PENDING) {
        if (sleep_until(talk, deadline_ms) == WAKE_STOP) {
            wire_drop(talk->wire); /* its answer may still come */
            return error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped");
        }
        if (clock_now_ms() < deadline_ms)
            continue;
        outcome = wire_is_open(talk->wire) ? error_set(why, FAILED, EXIT_UNREACHABLE,
                                                       "the server did not answer in time")
                                           : wire_late(talk->wire, why);
        wire_shun(talk->wire);
        wire_drop(talk->wire);
        return outcome;
    }
    if (outcome != FAILED && wire_refused(talk->wire)) {
        *why = *wire_refused(talk->wire);
        free(*answer);
        *answer = NULL;
        wire_drop(talk->wire);
        return FAILED;
    }
    return outcome;
}

/* A proxy may close each connection at HELLO. The wire leaves that out of the next one. */
static enum outcome ask_greeted(struct talk *talk, const char *const words[], int64_t deadline_ms,
                                char **answer, struct error *why) {
    enum outcome outcome = ask_once(talk, words, deadline_ms, answer, why);

    return outcome == FAILED && talk->cut && talk->hello
               ? ask_once(talk, words, deadline_ms, answer, why)
               : outcome;
}

/* Such a proxy also closes the connection at any other command that it does not know. PING tells
 * that from a server that has gone. */
enum outcome talk_ask(struct talk *talk, const char *const words[], int64_t deadline_ms,
                      char **answer, struct error *why) {
    static const char *const ping[] = {"PING", NULL};
    enum outcome outcome = ask_greeted(talk, words, deadline_ms, answer, why);

    if (outcome != FAILED || !talk->cut || !talk->reply || !talk->hangs_up)
        return outcome;
    outcome = ask_greeted(talk, ping, deadline_ms, answer, why);
    if (outcome != DONE && outcome != LOST)
        return outcome;
    free(*answer);
    *answer = strdup("ERR unknown command: the connection was closed at it");
    return *answer ? LOST : error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
}

bool talk_hears(struct talk *talk, const char *kind, int64_t deadline_ms) {
    static const char *const nothing[] = {NULL};
    struct error why;
    char *answer = NULL;

    while (strcmp(talk->heard, kind) != 0) {
        if (take(talk, nothing, &answer, &why) != PENDING) {
            free(answer);
            return false;
        }
        if (strcmp(talk->heard, kind) == 0)
            break;
        if (clock_now_ms() >= deadline_ms || sleep_until(talk, deadline_ms) == WAKE_STOP)
            return false;
    }
    *talk->heard = '\0';
    return true;
}
