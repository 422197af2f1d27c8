/* asker URL: sends the requests of store.h that stdin names, one at a time, and prints each answer
 * as a line of JSON. It decides nothing: oracle.py does that. After an acquire with tries=N, it
 * also prints what lock/tries.h makes of the answer.
 *
 *     CLIENT KEY VERB [FIELD=VALUE]...    a request; the fields are those of struct request
 *     CLIENT - close                      the client disconnects, as if it was killed
 *
 * CLIENT is a number below MAX_CLIENTS. Each client has its own store and connection.
 * It uses one KEY until it is closed. With events=1 that store `writes_events`. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "conf/address/address.h"
#include "conf/connect.h"
#include "lock/last_result.h"
#include "lock/lock_poll.h"
#include "lock/tries.h"
#include "store/events.h"

enum { MAX_CLIENTS = 32, TIMEOUT_MS = 120000, LINE_BYTES = 1024 };

struct client {
    struct store *store;
    struct store_lock *lock;
    char key[LINE_BYTES], line[LINE_BYTES]; /* the store keeps pointers into both */
    struct request request;
    struct underlying_pause underlying_pause;
    struct armed_pause unless;
    struct steer steer;
};

static struct holding holders[MAX_CLIENTS];
static struct waiter waiters[MAX_CLIENTS];
static struct last_result history;
static struct events events;
static struct past_runs past;
static struct tries tries;

static const char *const VERBS[] = {
    [REQ_ACQUIRE] = "acquire",   [REQ_WITHDRAW] = "withdraw", [REQ_RELEASE] = "release",
    [REQ_EXTEND] = "extend",     [REQ_RESET] = "reset",       [REQ_RENEW] = "renew",
    [REQ_RECOVER] = "recover",   [REQ_BREAK] = "break",       [REQ_STOP] = "stop",
    [REQ_PEEK] = "peek",         [REQ_FORGET] = "forget",     [REQ_STEER] = "steer",
    [REQ_HOLD_FOR] = "hold-for", [REQ_PAUSE] = "pause",       [REQ_RESUME] = "resume"};

static const char *const OUTCOMES[] = {
    [DONE] = "DONE",     [HELD] = "HELD",       [LOST] = "LOST",       [SPENT] = "SPENT",
    [UNSURE] = "UNSURE", [STOPPED] = "STOPPED", [PENDING] = "PENDING", [FAILED] = "FAILED"};

/* Returns the value of NAME=VALUE in the NULL-terminated array `words`, or NULL if it is
 * missing. */
static const char *text_field(char *const words[], const char *name) {
    size_t length = strlen(name);

    for (; *words; words++)
        if (strncmp(*words, name, length) == 0 && (*words)[length] == '=')
            return *words + length + 1;
    return NULL;
}

static int64_t number_field(char *const words[], const char *name) {
    const char *text = text_field(words, name);

    return text ? strtoll(text, NULL, 10) : 0;
}

static struct job parse_job(char *const words[]) {
    return (struct job){.skips = number_field(words, "skips"),
                        .pause = text_field(words, "pause"),
                        .ahead = number_field(words, "ahead"),
                        .ends_stop = number_field(words, "ends_stop"),
                        .once_ms = number_field(words, "once_ms"),
                        .period = {.begins_ms = number_field(words, "begins_ms"),
                                   .ends_ms = number_field(words, "ends_ms"),
                                   .date = number_field(words, "date"),
                                   .is_hour = number_field(words, "is_hour")},
                        .when = text_field(words, "when"),
                        .scheduled = number_field(words, "scheduled"),
                        .latest = number_field(words, "latest"),
                        .preempts = number_field(words, "preempts"),
                        .has_serial = text_field(words, "serial"),
                        .serial = (uint64_t)number_field(words, "serial"),
                        .began_ms = number_field(words, "began_ms")};
}

static struct request parse_request(char *const words[]) {
    struct request request = {.token = text_field(words, "token"),
                              .id = text_field(words, "id"),
                              .ttl_ms = number_field(words, "ttl_ms"),
                              .fence = (uint64_t)number_field(words, "fence"),
                              .waits = number_field(words, "waits"),
                              .limit = (unsigned)number_field(words, "limit"),
                              .revocation.author = text_field(words, "author"),
                              .revocation.by = text_field(words, "by"),
                              .job = parse_job(words)};

    if (text_field(words, "outcome"))
        last_result_set_end(&request.job.result, text_field(words, "outcome"),
                            (int)number_field(words, "status"));
    request.job.result.is_step = number_field(words, "step");
    while (request.kind < REQ_PEEK &&
           (!VERBS[request.kind] || strcmp(VERBS[request.kind], words[2]) != 0))
        request.kind++;
    if (request.kind == REQ_ACQUIRE && text_field(words, "tries")) {
        tries.limit = (uint64_t)number_field(words, "tries");
        tries.duration_ms = request.job.period.ends_ms ? 0 : request.job.once_ms;
        request.job.past = &past;
        request.peek.history = &tries.history;
        request.peek.events = &tries.events;
    }
    if (request.kind == REQ_PEEK) {
        request.peek.holders = holders;
        request.peek.waiters = waiters;
        request.peek.holders_room = request.peek.waiters_room = MAX_CLIENTS;
        request.peek.history = &history;
        request.peek.events = &events;
    }
    return request;
}

static void print_serial(const char *name, bool has_serial, uint64_t serial) {
    if (has_serial)
        printf(",\"%s\":%" PRIu64, name, serial);
    else
        printf(",\"%s\":null", name);
}

static void print_history(void) {
    const struct run_result *last = &history.last;

    printf(",\"stale\":%d,\"success_ms\":%" PRId64 ",\"once_until_ms\":%" PRId64
           ",\"skips\":%" PRIu64 ",\"skip_ms\":%" PRId64
           ",\"behind\":\"%s\",\"held_back_ms\":%" PRId64 ",\"superseded_ms\":%" PRId64
           ",\"superseder\":\"%s\"",
           history.stale, history.success_ms, history.once_until_ms, history.skips, history.skip_ms,
           history.blocked_by, history.held_back_ms, history.superseded_ms, history.superseder);
    printf(",\"due_ms\":%" PRId64 ",\"when\":\"%s\"", history.due_ms, history.once);
    print_serial("greatest", history.has_serial, history.serial);
    printf(",\"step\":[%d,%" PRIu64 ",\"%s\",%d]", history.step.status, history.step.fence,
           history.step.who, history.step.is_over);
    if (history.died)
        printf(",\"died\":[\"%s\",%" PRId64 "]", history.dead, history.died_since_ms);
    else
        printf(",\"died\":null");
    if (history.has_run)
        printf(",\"last\":[%d,\"%s\",%" PRIu64 ",\"%s\",\"%s\",%" PRId64
               "],\"duration_ms\":%" PRId64,
               last->status, last->outcome, last->fence, last->who, last->by, last->started_ms,
               last->duration_ms);
    else
        printf(",\"last\":null");
}

static void print_events(void) {
    printf(",\"unnoted\":[");
    for (unsigned i = 0; i < events.unnoted_count; i++)
        printf("%s[%" PRIu64 ",\"%s\"]", i ? "," : "", events.unnoted[i].of.fence,
               events.unnoted[i].of.who);
    putchar(']');
    printf(",\"unseen\":%" PRIu64 ",\"damaged\":%u,\"events\":[", events.unseen, events.damaged);
    for (unsigned i = 0; i < events.count; i++) {
        const struct event *event = &events.all[i];

        printf("%s[\"%s\",%" PRIu64 ",\"%s\",%d,\"%s\",%" PRIu64 ",\"%s\",%" PRId64
               ",%d,%d,%" PRIu64 "]",
               i ? "," : "", event_words[event->kind], event->of.fence, event->of.who,
               event->of.status, event->of.outcome, event->unseen, event->user,
               event->of.started_ms + event->of.duration_ms, event->step_status,
               event->is_superseded, event->dropped);
    }
    printf("]");
}

static void print_peek(const struct answer *answer) {
    printf(",\"holders\":[");
    for (unsigned i = 0; i < answer->holding && i < MAX_CLIENTS; i++)
        printf("%s{\"token\":\"%s\",\"fence\":%" PRIu64 ",\"since_ms\":%" PRId64
               ",\"limit\":%u,\"slot\":%u}",
               i ? "," : "", holders[i].token, holders[i].fence, holders[i].since_ms,
               holders[i].limit, holders[i].slot);
    printf("],\"waiters\":[");
    for (unsigned i = 0; i < answer->queue.waiting && i < MAX_CLIENTS; i++)
        printf("%s{\"token\":\"%s\",\"limit\":%u}", i ? "," : "", waiters[i].token,
               waiters[i].limit);
    printf("],\"pause_ms\":%" PRId64, answer->pause.left_ms);
    print_history();
    print_events();
}

static void send_and_print_answer(struct client *client, struct loop *loop) {
    struct answer answer = {0};
    struct error why = {0};
    enum outcome outcome = lock_request_sync(client->lock, loop, &client->request,
                                             clock_now_ms() + TIMEOUT_MS, &answer, &why);

    if (outcome == HELD && client->request.waits && !answer.declined.why)
        store_listen(client->lock, &client->request);
    if (outcome == UNSURE || (outcome == FAILED && why.status != EXIT_USAGE))
        fprintf(stderr, "%s\n", why.text);
    printf("{\"outcome\":\"%s\",\"holder\":\"%s\",\"fence\":%" PRIu64 ",\"ttl_ms\":%" PRId64
           ",\"holding\":%u,\"limit\":%u,\"share_limit\":%u,\"slot\":%u,\"kept\":%d,"
           "\"declined\":%d,\"stopping\":%d,\"stopped\":%d",
           OUTCOMES[outcome], answer.holder, answer.fence, answer.ttl_ms, answer.holding,
           answer.limit, answer.grant.limit, answer.grant.slot, answer.kept, answer.declined.why,
           answer.grant.stopping, answer.loss_reason == LOSS_REASON_STOPPED);
    printf(",\"preempted\":%d,\"since_ms\":%" PRId64 ",\"once_left_ms\":%" PRId64,
           answer.grant.preempted, answer.grant.since_ms, answer.declined.once_left_ms);
    printf(",\"whose\":\"%s\",\"steered\":[%u,%d]", answer.whose, answer.steered.count,
           answer.steered.is_shared);
    print_serial("serial", answer.declined.has_serial, answer.declined.serial);
    if (client->request.job.past) {
        tries_count(&tries, &client->request.job, clock_now_ms(), clock_wall_ms());
        printf(",\"failures\":%u,\"no_try\":%d", tries.failures, tries_forbid_run(&tries));
    }
    if (client->request.kind == REQ_PEEK)
        print_peek(&answer);
    puts("}");
}

static bool handle_line(struct client *client, const struct address *address, struct loop *loop) {
    static const struct connect_options connect = {.connect_timeout_ms = TIMEOUT_MS,
                                                   .reply_timeout_ms = TIMEOUT_MS};
    char *words[32] = {strtok(client->line, " \n")};
    struct error why;

    for (unsigned i = 1; i + 1 < sizeof words / sizeof *words && words[i - 1]; i++)
        words[i] = strtok(NULL, " \n");
    if (!words[2])
        return false;
    if (strcmp(words[2], "close") == 0) {
        store_close(client->store);
        client->store = NULL;
        client->underlying_pause = (struct underlying_pause){.ends_ms = 0};
        return puts("{}") >= 0;
    }
    if (!client->store) {
        if (store_open(address, &connect, &client->store, &why) != DONE)
            return false;
        snprintf(client->key, sizeof client->key, "%s", words[1]);
        client->lock = store_lock_new(client->store, client->key, NULL);
    }
    client->request = parse_request(words);
    client->request.job.during = number_field(words, "during") ? &client->underlying_pause : NULL;
    if (text_field(words, "unless")) {
        client->unless.ms = number_field(words, "unless_ms");
        snprintf(client->unless.token, sizeof client->unless.token, "%s",
                 text_field(words, "unless"));
        client->request.job.unless = &client->unless;
    }
    if (client->request.kind == REQ_STEER) {
        client->steer = (struct steer){.action = (unsigned)number_field(words, "action"),
                                       .ids = text_field(words, "waiters")};
        client->request.steer = &client->steer;
    }
    client->store->writes_events = number_field(words, "events");
    send_and_print_answer(client, loop);
    return true;
}

int main(int argc, char **argv) {
    static struct client clients[MAX_CLIENTS];
    static struct address address;
    char line[LINE_BYTES];
    struct error why;
    struct loop loop;

    if (argc != 2 || address_parse(argv[1], &address, &why) != DONE)
        return 64;
    loop_init(&loop);
    while (fgets(line, sizeof line, stdin)) {
        struct client *client = &clients[strtoul(line, NULL, 10) % MAX_CLIENTS];

        if (client->store)
            store_cancel(client->lock);
        memcpy(client->line, line, sizeof line);
        if (!handle_line(client, &address, &loop))
            return 71;
        fflush(stdout);
    }
    for (unsigned i = 0; i < MAX_CLIENTS; i++)
        store_close(clients[i].store);
    return 0;
}
