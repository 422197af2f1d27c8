/* fake_servers.h - a primary with two replicas and three Sentinels, behind fake_wire.h, and a store
 * that uses them. A test describes their state in `servers`, and reads what was sent in `seen`. */
#ifndef VLOCK_TESTS_FAKE_SERVERS_H
#define VLOCK_TESTS_FAKE_SERVERS_H

#include <fnmatch.h>
#include <inttypes.h>
#include <stdarg.h>

#include "fake_wire.h"

#define SERVER    "valkey://127.0.0.1:7000"
#define CLUSTER   "valkey+cluster://127.0.0.1:7000"
#define SENTINELS "valkey+sentinel://127.0.0.1:26000,127.0.0.1:26001,127.0.0.1:26002/locks"
#define SILENCE   "" /* as a reply: none comes */

enum { FIRST_SENTINEL = 26000, TIMEOUT_MS = 5000, GRACE_MS = 3000, HOUR_MS = 3600000, FENCE = 77 };
enum { FROZEN = HOUR_MS, GONE = -1 }; /* values for a lag or a delay */

/* With all fields 0, it names the primary 7000, and hears two replicas and two other Sentinels. */
struct fake_sentinel {
    int delay_ms;      /* of each reply */
    const char *flags; /* of the primary */
    int silent_ms;     /* for how long it has not heard the primary */
    int epoch;         /* it names the primary 7000 + epoch */
    /* For how many ms it has not heard each Sentinel and each replica, as in "0 3000". A replica
     * with -1 is a backup. */
    const char *others, *replicas;
    bool refuses_lists; /* SENTINEL SENTINELS and SENTINEL REPLICAS */
};

/* With all fields 0, everything is healthy. Other clients write all the time. */
struct servers {
    int lag_ms[2]; /* of each replica */
    const char *script, *touch, *wait, *info, *slots,
        *select;        /* if not NULL: the reply, as one line */
    const char *holder; /* after a script; NULL: the request's token */
    int expires_ms;     /* if not 0: when the lease ends, whatever a script asks for */
    bool says_no;       /* the verdict of each script */
    bool is_proxy;      /* it closes the connection at an unknown command */
    bool needs_replica; /* the primary has min-replicas-to-write */
    int down;           /* the port of a primary that cannot be reached */
    struct fake_sentinel sentinels[3];
    int until_ms; /* if not 0: from then on, the state is `then`, or healthy if that is NULL */
    const struct servers *then;
};

static struct servers servers;
static struct address address;
static struct connect_options options, sentinel_options;
static struct store *store;
static int64_t start_ms;

enum { TEXT_BYTES = 8192 };

static struct {
    /* The commands, as in "ask, INFO..., acquire". `ask` is a query of the first Sentinel, and the
     * dots stand for repetitions. Commands that only identify a server are left out. */
    char sent[TEXT_BYTES], last[64];
    char log[TEXT_BYTES], stalls[TEXT_BYTES]; /* the lines for `wire_log` and for `on_stall` */
    bool was_touched;                         /* see struct command */
    struct error first_error;                 /* why the first attempt has failed, or empty */
} seen;

__attribute__((format(printf, 2, 3))) static void append(char *text, const char *format, ...) {
    size_t length = strlen(text);
    va_list args;

    va_start(args, format);
    vsnprintf(text + length, TEXT_BYTES - length, format, args);
    va_end(args);
}

static inline bool matches(const char *text, const char *pattern) {
    return fnmatch(pattern, text, 0) == 0;
}

static inline void forget_seen(void) {
    *seen.sent = *seen.last = *seen.log = *seen.stalls = *seen.first_error.text = '\0';
    seen.was_touched = false;
}

/* ---- replies ---- */

static void add_string(char *reply, const char *text) {
    append(reply, "$%zu\r\n%s\r\n", strlen(text), text);
}

static void add_field(char *reply, const char *name, long value) {
    char text[32];

    snprintf(text, sizeof text, "%ld", value);
    add_string(reply, name);
    add_string(reply, text);
}

/* Adds the entries of a list such as fake_sentinel.others to `reply`, and returns their number. */
static long add_entries(char *reply, const char *list) {
    long count = 0;
    char *end;

    for (list = list ? list : "0 0"; *list; list = end, count++) {
        long silent_ms = strtol(list, &end, 10);

        append(reply, "%%2\r\n");
        add_field(reply, "port", silent_ms < 0 ? 0 : 7100 + count);
        add_field(reply, "last-ok-ping-reply", silent_ms < 0 ? HOUR_MS : silent_ms);
    }
    return count;
}

static void reply_as_sentinel(char *reply, const struct fake_sentinel *it, const char *command) {
    static char entries[TEXT_BYTES];
    bool lists_others = text_begins(command, "SENTINEL SENTINELS");

    *entries = '\0';
    if (text_begins(command, "SUBSCRIBE")) {
        append(reply, "+OK\r\n");
    } else if (text_begins(command, "SENTINEL MASTER")) {
        append(reply, "%%8\r\n");
        add_string(reply, "ip");
        add_string(reply, "127.0.0.1");
        add_string(reply, "flags");
        add_string(reply, it->flags ? it->flags : "master");
        add_field(reply, "port", 7000 + it->epoch);
        add_field(reply, "config-epoch", it->epoch);
        add_field(reply, "down-after-milliseconds", 30000);
        add_field(reply, "last-ok-ping-reply", it->silent_ms);
        add_field(reply, "num-other-sentinels", add_entries(entries, it->others));
        add_field(reply, "num-slaves", add_entries(entries, it->replicas));
    } else if (it->refuses_lists) {
        append(reply, "-NOPERM no\r\n");
    } else {
        long count = add_entries(entries, lists_others ? it->others : it->replicas);

        append(reply, "*%ld\r\n%s", count, entries);
    }
}

/* An offset is the time of the write. */
static void add_info(char *reply) {
    static char info[TEXT_BYTES];

    *info = '\0';
    for (int i = 0; i < 2; i++)
        if (servers.lag_ms[i] != GONE)
            append(info, "\r\nslave%d:ip=a,state=online,offset=%" PRId64 ",lag=0", i,
                   clock_now_ms() - servers.lag_ms[i]);
    if (*info && servers.needs_replica)
        append(info, "\r\nmin_slaves_good_slaves:1");
    if (*info)
        append(info, "\r\nmaster_repl_offset:%" PRId64 "\r\n", clock_now_ms());
    add_string(reply, info);
}

static void reply_to_script(char *reply, const struct command *command) {
    const struct request *request = &lock_of(command->sent.owner)->request;
    int64_t left_ms = request->ttl_ms ? request->ttl_ms : -2;

    if (servers.expires_ms)
        left_ms = start_ms + servers.expires_ms - clock_now_ms();
    if (request->ttl_ms == TTL_NONE)
        left_ms = strcmp(command->text, "acquire") == 0 ? ENDLESS_CLAIM_MS : -1;
    append(reply, "*6\r\n:%d\r\n$2\r\n%d\r\n:%" PRId64 "\r\n", !servers.says_no, FENCE, left_ms);
    add_string(reply, servers.holder ? servers.holder : request->token);
    append(reply, ":%d\r\n*2\r\n", BIT_FENCED + BIT_FACTS);
    add_string(reply, "replicas");
    add_info(reply);
}

static void reply_to_wait(char *reply, const struct command *command) {
    int64_t waited_ms = clock_now_ms() - command->sent_ms;
    char *rest;
    long needed = strtol(command->text + strlen("WAIT"), &rest, 10), copies = 0;

    for (int i = 0; i < 2; i++)
        copies += servers.lag_ms[i] != GONE && servers.lag_ms[i] <= waited_ms;
    if (copies >= needed || waited_ms >= strtol(rest, NULL, 10))
        append(reply, ":%ld\r\n", copies);
}

static void reply_as_primary(char *reply, const struct command *command) {
    const char *text = command->text;
    const char *given = text_begins(text, "SELECT")             ? servers.select
                        : command->is_script                    ? servers.script
                        : text_begins(text, "TOUCH")            ? servers.touch
                        : text_begins(text, "WAIT")             ? servers.wait
                        : text_begins(text, "INFO replication") ? servers.info
                        : text_begins(text, "CLUSTER")          ? servers.slots
                                                                : NULL;

    if (given)
        append(reply, "%s%s", given, *given ? "\r\n" : "");
    else if (command->is_script)
        reply_to_script(reply, command);
    else if (text_begins(text, "WAIT"))
        reply_to_wait(reply, command);
    else if (text_begins(text, "INFO"))
        add_info(reply);
    else
        append(reply, ":1\r\n");
}

/* ---- the servers' side of fake_wire.h ---- */

static long port_of(const struct wire *wire) {
    return strtol(wire->address->port, NULL, 10);
}

static const struct fake_sentinel *sentinel_at(const struct wire *wire) {
    long index = port_of(wire) - FIRST_SENTINEL;

    return index >= 0 ? &servers.sentinels[index] : NULL;
}

static bool fake_is_down(const struct wire *wire) {
    return sentinel_at(wire) ? sentinel_at(wire)->delay_ms == GONE : port_of(wire) == servers.down;
}

static bool fake_is_proxy(void) {
    return servers.is_proxy;
}

static enum server_mode fake_mode(const struct wire *wire) {
    if (sentinel_at(wire))
        return MODE_SENTINEL;
    return address.topology == ADDRESS_CLUSTER ? MODE_CLUSTER : MODE_STANDALONE;
}

static void fake_receive(const struct wire *wire, const struct command *command) {
    const char *text = command->text;

    seen.was_touched = seen.was_touched || command->touches;
    if (strcmp(text, "INFO") == 0 || text_begins(text, "CLUSTER") ||
        (sentinel_at(wire) &&
         (port_of(wire) != FIRST_SENTINEL || !text_begins(text, "SENTINEL MASTER"))))
        return;
    text = sentinel_at(wire) ? "ask" : text_begins(text, "INFO") ? "INFO" : text;
    if (strcmp(text, seen.last) != 0)
        append(seen.sent, "%s%s", *seen.sent ? ", " : "", text);
    else if (seen.sent[strlen(seen.sent) - 1] != '.')
        append(seen.sent, "...");
    stpcpy(seen.last, text);
}

static redisReply *fake_reply(const struct wire *wire, const struct command *command) {
    static char text[TEXT_BYTES];
    const struct fake_sentinel *sentinel = sentinel_at(wire);
    redisReader *reader;
    void *reply = NULL;

    *text = '\0';
    if (!sentinel)
        reply_as_primary(text, command);
    else if (clock_now_ms() >= command->sent_ms + sentinel->delay_ms)
        reply_as_sentinel(text, sentinel, command->text);
    if (!*text)
        return NULL;
    reader = redisReaderCreate();
    if (!reader || redisReaderFeed(reader, text, strlen(text)) ||
        redisReaderGetReply(reader, &reply) || !reply)
        abort();
    redisReaderFree(reader);
    return reply;
}

/* ---- the client ---- */

static void add_line(void *text, const char *line) {
    append(text, "%s\n", line);
}

/* Sets `address`, the default `options` and the servers' state, and restarts the clock. */
static inline void set_up(const char *url, const struct servers *state) {
    reset_the_clock();
    start_ms = clock_now_ms();
    servers = state ? *state : (struct servers){.until_ms = 0};
    forget_seen();
    sentinel_options = (struct connect_options){.connect_timeout_ms = TIMEOUT_MS,
                                                .reply_timeout_ms = TIMEOUT_MS,
                                                .restart_grace_ms = GRACE_MS,
                                                .counts_replicas = true,
                                                .wire_log = add_line,
                                                .wire_log_arg = seen.log,
                                                .on_stall = add_line,
                                                .on_stall_arg = seen.stalls};
    options = sentinel_options;
    options.sentinel = &sentinel_options;
    if (address_parse(url, &address, NULL) != DONE)
        abort();
}

/* Replaces `store` with a new one, and returns a lock of it. The test closes the last store. */
static inline struct store_lock *open_lock(const char *url, const struct servers *state) {
    store_close(store);
    set_up(url, state);
    if (store_open(&address, &options, &store, NULL) != DONE)
        abort();
    return store_lock_new(store, "job", NULL);
}

static inline int elapsed_ms(void) {
    return (int)(clock_now_ms() - start_ms);
}

/* Runs the store for at most `span_ms`. Returns true as soon as it has an event. */
static inline bool run_store(int span_ms, struct store_event *out) {
    static struct pollset pollset;

    for (int64_t end_ms = clock_now_ms() + span_ms; clock_now_ms() < end_ms; tick()) {
        if (servers.until_ms && elapsed_ms() >= servers.until_ms)
            servers = servers.then ? *servers.then : (struct servers){.until_ms = 0};
        stpcpy(out->answer.whose, "left over");
        store_after_sleep(store, &pollset);
        if (store_next(store, out))
            return true;
        if (!*seen.first_error.text)
            seen.first_error = store->last_error;
        store_before_sleep(store, &pollset);
    }
    return false;
}

/* Starts the request with `span_ms` until its deadline; 0: the default. */
static inline void begin(struct store_lock *lock, struct request request, int span_ms) {
    request.token = "ours";
    request.retry.guards_lease = request.retry.reply_ms != 0;
    if (request.kind == REQ_ACQUIRE || request.kind == REQ_EXTEND || request.retry.reply_ms)
        request.id = "0123456789abcdef0123456789abcdef";
    store_begin(lock, &request, clock_now_ms() + (span_ms ? span_ms : 2 * TIMEOUT_MS));
}

/* Returns true if the request is answered DONE. */
static inline bool succeeds(struct store_lock *lock, struct request request) {
    static struct store_event event;

    begin(lock, request, 0);
    return run_store(60000, &event) && event.outcome == DONE;
}

#endif
