/* fake_wire.h - replaces src/wire/wire.c and the clock, for tests of what happens at which instant.
 *
 * No socket is opened and nothing sleeps: tick() advances the clock, and fake_servers.h answers the
 * commands. So each run is the same, and a wait of 35 s takes a millisecond. The linker takes these
 * functions before it looks into vlock_core, so only one file of a program includes the header. */
#ifndef VLOCK_TESTS_FAKE_WIRE_H
#define VLOCK_TESTS_FAKE_WIRE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/clock.h"
#include "still_clock.h"
#include "store/valkey/request/attempt.h"
#include "store/valkey/request/script.h"

enum { TICK_MS = 10, MOST_COMMANDS = 64 };

struct command {
    struct pending_reply sent;
    bool is_script;
    bool touches;  /* it is a stage of prolong.lua that must write the key */
    char text[64]; /* its words; for the script of a request, its name; for a dummy write, TOUCH */
    int64_t sent_ms;
};

struct wire {
    const struct address *address;
    void (*on_unanswered)(const struct pending_reply *sent);
    unsigned id, count;
    bool is_open;
    int64_t read_ms;
    struct command commands[MOST_COMMANDS];
};

/* The servers' side. fake_reply() returns NULL as long as the command is not answered. */
static bool fake_is_down(const struct wire *wire);
static bool fake_is_proxy(void);
static enum server_mode fake_mode(const struct wire *wire);
static void fake_receive(const struct wire *wire, const struct command *command);
static redisReply *fake_reply(const struct wire *wire, const struct command *command);

static inline void reset_the_clock(void) {
    clock_stopped_at = (struct timespec){.tv_sec = 1000000};
    clock_is_still = true;
}

static inline void tick(void) {
    clock_stopped_at.tv_nsec += TICK_MS * 1000000L;
    clock_stopped_at.tv_sec += clock_stopped_at.tv_nsec / 1000000000;
    clock_stopped_at.tv_nsec %= 1000000000;
}

/* Removes the jitter from backoffs. */
/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's are reserved */
ssize_t getrandom(void *bytes, size_t count, unsigned flags) {
    (void)flags;
    memset(bytes, 128, count);
    return (ssize_t)count;
}

struct wire *wire_new(const struct address *address, const struct connect_options *connect) {
    struct wire *wire = calloc(1, sizeof *wire);

    (void)connect;
    if (wire)
        wire->address = address;
    return wire;
}

void wire_connect(struct wire *wire) {
    static unsigned connections;

    if (!wire->id)
        wire->id = ++connections;
}

void wire_disconnect(struct wire *wire) {
    for (unsigned i = 0; wire->on_unanswered && i < wire->count; i++)
        wire->on_unanswered(&wire->commands[i].sent);
    wire->id = wire->count = 0;
    wire->is_open = false;
}

void wire_free(struct wire *wire) {
    if (wire)
        wire_disconnect(wire);
    free(wire);
}

bool wire_send_words(struct wire *wire, struct pending_reply sent, unsigned argc,
                     const char **argv) {
    struct command command = {.sent = sent, .sent_ms = clock_now_ms()};
    char *text = command.text;

    if (!wire->is_open)
        return false;
    if (wire->count == MOST_COMMANDS)
        abort();
    command.sent.command = argv[0];
    command.is_script = sent.owner && text_begins(argv[0], "EVAL");
    for (unsigned i = 3; command.is_script && i < argc; i++)
        command.touches = command.touches || strstr(argv[i], "touch");
    if (command.is_script)
        stpcpy(text, valkey_script_name(lock_of(sent.owner)));
    else if (text_begins(argv[0], "EVAL"))
        stpcpy(text, *argv[argc - 1] == '1' ? "TOUCH" : "TOUCH if it exists");
    else
        for (unsigned i = 0; i < argc; i++)
            text = stpcpy(stpcpy(text, i ? " " : ""), argv[i]);
    wire->commands[wire->count++] = command;
    fake_receive(wire, &command);
    return true;
}

bool wire_send(struct wire *wire, struct pending_reply sent, unsigned argc, const char **argv,
               const size_t *lengths) {
    (void)lengths;
    return wire_send_words(wire, sent, argc, argv);
}

/* A reply comes one tick after its command at the earliest. */
bool wire_next_event(struct wire *wire, struct wire_event *out, struct error *why) {
    const struct command *first = wire->commands;

    if (wire->id && fake_is_down(wire)) {
        *out = (struct wire_event){.type = WIRE_ENDED, .outcome = wire->is_open ? UNSURE : FAILED};
        wire_timeout_error(wire, why);
        wire_disconnect(wire);
        return true;
    }
    if (wire->id && !wire->is_open) {
        *out = (struct wire_event){.type = WIRE_OPEN};
        wire->is_open = true;
        return true;
    }
    if (!wire->count || clock_now_ms() == first->sent_ms)
        return false;
    *out = (struct wire_event){.type = WIRE_REPLY, .sent = first->sent};
    if (!(out->reply = fake_reply(wire, first)))
        return false;
    wire->read_ms = clock_now_ms();
    memmove(wire->commands, wire->commands + 1, --wire->count * sizeof *first);
    return true;
}

enum outcome wire_timeout_error(const struct wire *wire, struct error *why) {
    error_set(why, FAILED, EXIT_UNREACHABLE, "%s is down", wire->address->display);
    return error_set_cause(why, CAUSE_UNREACHABLE, FAILED);
}

void wire_on_unanswered(struct wire *wire, void (*callback)(const struct pending_reply *sent)) {
    wire->on_unanswered = callback;
}

#define WIRE_GETTER(type, name, value)   \
    type name(const struct wire *wire) { \
        (void)wire;                      \
        return value;                    \
    }
WIRE_GETTER(bool, wire_is_open, wire->is_open)
WIRE_GETTER(bool, wire_is_open_or_connecting, wire->id != 0)
WIRE_GETTER(unsigned, wire_connection_id, wire->id)
WIRE_GETTER(int64_t, wire_last_read_ms, wire->read_ms)
WIRE_GETTER(bool, wire_ever_received_bytes, wire->read_ms != 0)
WIRE_GETTER(enum server_mode, wire_mode, fake_mode(wire))
WIRE_GETTER(enum server_role, wire_role, ROLE_PRIMARY)
WIRE_GETTER(bool, wire_answers_unknown_commands, !fake_is_proxy())
WIRE_GETTER(bool, wire_sent_hello, true)
WIRE_GETTER(bool, wire_supports_push, true)
WIRE_GETTER(const struct error *, wire_greeting_error, NULL)
WIRE_GETTER(int64_t, wire_lookup_begun_ms, 0)
WIRE_GETTER(int64_t, wire_busy_until, 0)

bool wire_has_untried_address(const struct wire *wire, int64_t since_ms) {
    (void)wire, (void)since_ms;
    return false;
}

bool wire_take_auth_fallback(struct wire *wire) {
    (void)wire;
    return false;
}

bool wire_take_hello_retry(struct wire *wire) {
    (void)wire;
    return false;
}

void wire_penalize_address(struct wire *wire) {
    (void)wire;
}

void wire_disconnect_if_closed(struct wire *wire) {
    (void)wire;
}

void wire_before_poll(struct wire *wire, struct pollset *pollset) {
    (void)wire, (void)pollset;
}

void wire_after_poll(struct wire *wire, const struct pollset *pollset) {
    (void)wire, (void)pollset;
}

#endif
