/* scenes_test.c - what a session sends to its store, and what it answers, while it waits for a lock
 * to be free or for steps to end. The test plays the store, a step and the clock. */
#include <stdio.h>

#include "check.h"
#include "client.h"
#include "inherit/steps.h"
#include "lock/token.h"
#include "told_store.h"

/* A line of a scene. `does` is a request, "+MS" to let time pass, or a word that perform() knows.
 * The session must then have done exactly `sent`, and given the answers `heard`. NULL: none. */
struct line {
    const char *does, *sent, *heard;
};

static const struct scene {
    const char *sentence;
    struct line lines[12];
} scenes[] = {
    {"only one wait listens, and its answer ends the others",
     {{.does = "held"},
      {"1 wait a", "peek-queue peek-to-listen listen", NULL},
      {"2 wait a", "peek-queue", NULL},
      {.does = "+1000"},
      {.does = "free"},
      {"notice", "peek-to-listen peek-queue", "2 free 1 free"}}},
    {"only one wait polls a lock that has waiters but no holder, and listens once it has one",
     {{.does = "queued"},
      {"1 wait a", "peek-queue", NULL},
      {"2 wait a", "peek-queue", NULL},
      {.does = "+199"},
      {"+1", "peek-queue", NULL},
      {.does = "held"},
      {"+200", "peek-queue peek-to-listen listen", NULL},
      {.does = "queued"},
      {"notice", "peek-to-listen peek-queue", NULL}}},
    {"a wait asks a last time at its deadline",
     {{.does = "held"},
      {"1 wait -n a", "peek-queue", "1 busy"},
      {"2 wait -w 1s a", "peek-queue peek-to-listen listen", NULL},
      {"+1000", "peek-to-listen", "2 busy"}}},
    {"a wait whose first answer comes after the end of the input does not go on",
     {{.does = "silent"},
      {"1 wait a", "peek-queue", NULL},
      {.does = "eof"},
      {"held", NULL, "1 ending"}}},
    {"only a wait refuses a pattern that the store has never seen",
     {{.does = "free"},
      {"1 wait a*", "peek-queue", "1 usage"},
      {"2 locked a*", "peek-queue", "2 no"},
      {"3 status a*", "peek", "3 free"}}},
    {"locked polls until a waiter has got the lock",
     {{.does = "queued"},
      {"1 locked a", "peek-queue", NULL},
      {.does = "+199"},
      {"+1", "peek-queue", NULL},
      {.does = "held"},
      {"+200", "peek-queue", "1 yes"}}},
    {"locked asks a quorum twice",
     {{.does = "free-on-quorum"}, {"1 locked a", "peek-queue peek-queue", "1 no"}}},
    {"a session that closes polls for locked only while it has time, but keeps a yes",
     {{.does = "silent"},
      {"1 locked a", "peek-queue", NULL},
      {.does = "eof"},
      {.does = "+4500"},
      {.does = "queued"},
      {"+200", "peek-queue", "1 no"},
      {.does = "held"},
      {"2 locked a", "peek-queue", "2 yes"}}},
    {"a token that the client does not know has no steps, and its lock is watched",
     {{.does = "step"},
      {"1 acquire a", "acquire", "1 acquired"},
      {"+5000", "listen", NULL},
      {"2 release a", "release", "2 released"}}},
    {"only a release waits for a step, and it bars new ones until it is done",
     {{"1 acquire --token t a", "acquire", "1 acquired"},
      {.does = "step"},
      {"2 extend a 1s", "extend", "2 extended"},
      {"3 release a", "bar", NULL},
      {.does = "4 release a"},
      {.does = "+100"},
      {.does = "no-step"},
      {"+20", "release allow", "3 released 4 unknown"}}},
    {"after a second signal, a release does not wait for the step",
     {{"1 acquire --token t a", "acquire", "1 acquired"},
      {.does = "step"},
      {.does = "second-signal"},
      {"eof", "release", NULL}}},
    {"steps may begin again after a release has failed",
     {{"1 acquire --token t a", "acquire", "1 acquired"},
      {.does = "fails"},
      {"2 release a", "bar release allow renew", "2 unanswered"},
      {.does = "held"},
      {"eof", "bar release allow", NULL}}},
    {"a cancel waits for a step, and the next acquire waits behind it",
     {{"1 acquire --token t a", "acquire", "1 acquired"},
      {.does = "step"},
      {"2 cancel 1", "bar", NULL},
      {.does = "3 acquire a"},
      {"4 acquire a", NULL, "4 busy"},
      {.does = "no-step"},
      {"+20", "release allow acquire", "2 cancelled 3 acquired"}}},
    {"a cancel that has failed is repeated, and bars steps until then",
     {{"1 acquire --token t a", "acquire", "1 acquired"},
      {.does = "fails"},
      {"2 cancel 1", "bar release", "2 unanswered"},
      {.does = "held"},
      {"+1000", "release allow", NULL}}},
    {"a new acquire waits for the step of a lost lock, but an extend does not",
     {{"1 acquire --token t a", "acquire", "1 acquired"},
      {.does = "step"},
      {.does = "loses"},
      {"2 extend a 1s", "extend", "! lost 2 lost"},
      {"3 extend a 1s", NULL, "3 lost"},
      {"4 acquire a", "bar", NULL},
      {.does = "held"},
      {.does = "no-step"},
      {"+20", "release allow acquire", "4 acquired"}}},
    {"the wait for a step does not use up the time for closing",
     {{"1 acquire --token t a", "acquire", "1 acquired"},
      {.does = "step"},
      {"eof", "bar", NULL},
      {.does = "+5100"},
      {.does = "no-step"},
      {"+20", "release allow", NULL}}},
    {"late in its closing time, a session still begins a release, but no extend",
     {{"1 acquire a", "acquire", "1 acquired"},
      {.does = "silent"},
      {"2 extend a 1s", "extend", NULL},
      {.does = "3 extend a 1s"},
      {.does = "4 release a"},
      {.does = "eof"},
      {.does = "+3000"},
      {"held", "listen release", "2 extended 3 ending 4 released"}}},
    {"an extend waits for a renewal in flight",
     {{"1 acquire a", "acquire", "1 acquired"},
      {.does = "silent"},
      {"+21000", "listen renew", NULL},
      {.does = "2 extend a 1s"},
      {"held", "listen extend listen", "2 extended"}}},
    {"a release does not",
     {{"1 acquire a", "acquire", "1 acquired"},
      {.does = "silent"},
      {"+21000", "listen renew", NULL},
      {"2 release a", "release", NULL}}},
};

static char sent[256], heard[256];

static void note(char list[256], const char *word) {
    snprintf(list + strlen(list), 256 - strlen(list), "%s%s", *list ? " " : "", word);
}

/* ---- the steps ---- */

static char prefix[REQUEST_ID_BYTES + 1]; /* random, because other tests share the rosters' files */
static struct roster step = ROSTER_CLOSED; /* that of the lock "a" with the token "t" */
static bool was_barred;

static bool is_barred(const struct roster *roster) {
    return roster_is_locked(roster, ROSTER_ENDS, STEP_ID_LIMIT);
}

static void set_step(bool runs) {
    const off_t byte = ROSTER_RUNS + STEP_ID_LIMIT - 1;

    if (runs)
        roster_lock(&step, byte, 1);
    else
        roster_unlock(&step, byte, 1);
}

/* Notes if the session has begun or ceased to keep new steps from starting. */
static void note_bar(void) {
    if (is_barred(&step) != was_barred) {
        was_barred = !was_barred;
        note(sent, was_barred ? "bar" : "allow");
    }
}

/* Returns false if this machine has no private directory, or no locks of an open file. */
static bool open_step(void) {
    const struct roster_key key = {.prefix = prefix, .name = "a", .token = "t", .fence = 1};
    struct roster other = ROSTER_CLOSED;
    struct error why;
    bool is_seen;

    if (token_make_id(prefix, &why) != DONE)
        exit(2);
    roster_open(&step, &key, NULL);
    roster_open(&other, &key, NULL);
    is_seen = roster_lock(&other, ROSTER_ENDS, 1) && is_barred(&step);
    roster_close(&other);
    return is_seen;
}

/* ---- the store ---- */

static const struct mood {
    const char *word, *fates;
    struct answer peeked;
} moods[] =
    {
        {"held", "d", {.ttl_ms = 60000, .fence = 1, .holder = "another"}},
        {"free", "d", {.ttl_ms = 0}},
        {"free-on-quorum", "d", {.members.count = 3}},
        {"queued", "d", {.fence = 1, .queue.waiting = 1}},
        {"loses", "l", {.ttl_ms = 0}},
        {"fails", "f", {.ttl_ms = 0}},
        {"silent", NULL, {.ttl_ms = 0}},
},
  *mood;

static struct told_store told;

static void note_request(struct store_lock *lock, const struct request *request, int64_t by_ms) {
    note_bar();
    note(sent, request->kind == REQ_ACQUIRE    ? "acquire"
               : request->kind == REQ_RELEASE  ? "release"
               : request->kind == REQ_EXTEND   ? "extend"
               : request->kind == REQ_RENEW    ? "renew"
               : !store_is_peek(request->kind) ? "other"
               : request->waits                ? "peek-to-listen"
               : request->peek.waiters         ? "peek-queue"
                                               : "peek");
    place_begin(lock, request, by_ms);
}

static void note_listening(struct store_lock *lock, const struct request *request) {
    note(sent, "listen");
    place_listen(lock, request);
}

static bool next_event(struct store *store, struct store_event *out) {
    told.fates = mood->fates;
    if (!told.fates || !place_next(store, out))
        return false;
    if (out->type == STORE_ANSWERED && store_is_peek(((struct place *)(void *)out->lock)->kind))
        out->answer = mood->peeked;
    return true;
}

/* ---- the session ---- */

static void work(struct session *s) {
    struct lock_event event;
    char id[16], word[16], *text, *rest;

    for (int round = 0; round < 3; round++) {
        for (int left = 5000; left > 0 && lock_next(&told.store, &event); left--)
            dispatch_event(s, &event);
        handles_run_timers(s);
        dispatch_lines(s);
    }
    note_bar();
    rest = text = client_read(s);
    for (const char *line; (line = strsep(&rest, "\n")) != NULL;) {
        if (sscanf(line, "%15s %*s %15s", id, word) == 2) {
            note(heard, id);
            note(heard, word);
        }
    }
    free(text);
    if (s->stage == SESSION_CLOSING && now_ms >= s->close_by_ms)
        note(heard, "(time is up)");
}

static void perform(struct session *s, const char *does) {
    int64_t until_ms = now_ms + (*does == '+' ? strtol(does, NULL, 10) : 0);

    for (size_t i = 0; i < sizeof moods / sizeof *moods; i++)
        if (strcmp(does, moods[i].word) == 0)
            mood = &moods[i];
    if (strchr(does, ' ')) {
        client_write(s, does, strlen(does));
        client_write(s, "\n", 1);
    } else if (strstr(does, "step")) {
        set_step(strcmp(does, "step") == 0);
    }
    s->second_signal = s->second_signal || strcmp(does, "second-signal") == 0;
    told.notices = strcmp(does, "notice") == 0;
    if (strcmp(does, "eof") == 0 && s->stage == SESSION_OPEN) {
        s->stage = SESSION_CLOSING;
        s->close_by_ms = now_ms + s->set->connect->reply_timeout_ms;
        dispatch_wind_down(s);
    }
    for (work(s); now_ms < until_ms; work(s))
        told_go_on(&told, clock_earlier(until_ms, timers_next_ms(&s->handles.timers)));
}

static struct session *begin_session(void) {
    static struct store_kind kind;
    static struct messages messages = {.quiet = true};
    static struct connect_options connect = {.connect_timeout_ms = 5000, .reply_timeout_ms = 5000};
    static const struct session_settings set = {.store = &told.store,
                                                .messages = &messages,
                                                .connect = &connect,
                                                .prefix = prefix,
                                                .display = "",
                                                .store_url = "",
                                                .ttl_ms = 60000};

    kind = told_kind;
    kind.begin = note_request;
    kind.listen = note_listening;
    kind.next = next_event;
    told = (struct told_store){.store.kind = &kind};
    mood = moods;
    return client_begin(&set);
}

/* Returns true if nothing is left of the session. */
static bool end_session(struct session *s) {
    bool is_clean;

    perform(s, "no-step");
    perform(s, "held");
    perform(s, "eof");
    is_clean = !s->handles.by_name.count && !s->queries.count && !s->handles.rosters &&
               !s->no_memory && !was_barred && !wrong;
    client_end(s);
    timers_free(&told.store.due);
    return is_clean;
}

static void play(const struct scene *scene) {
    struct session *s = begin_session();
    bool is_right = true;

    for (const struct line *line = scene->lines; line->does; line++) {
        *sent = *heard = '\0';
        perform(s, line->does);
        if (strcmp(sent, line->sent ? line->sent : "") != 0 ||
            strcmp(heard, line->heard ? line->heard : "") != 0) {
            printf("# after '%s': sent '%s', answered '%s'\n", line->does, sent, heard);
            is_right = false;
        }
    }
    check(end_session(s) && is_right, "%s", scene->sentence);
}

/* Sends `request` for each of `count` locks. */
static void perform_for_many(struct session *s, const char *request, int count) {
    char line[64];

    for (int i = 0; i < count; i++) {
        snprintf(line, sizeof line, "%d %s %d", i, request, i);
        perform(s, line);
    }
}

static void test_many_releases(void) {
    struct session *s = begin_session();

    perform(s, "a acquire --token t a");
    perform_for_many(s, "acquire --token t", 1030);
    perform(s, "silent");
    perform_for_many(s, "release", 1030);
    check(s->handles.rosters == 1024, "of many releases at once, only 1024 bar new steps");
    perform(s, "step");
    *sent = '\0';
    perform(s, "a release a");
    check(strcmp(sent, "bar") == 0, "but a further one waits for a step that runs");
    check(end_session(s), "and all of them end");
}

int main(void) {
    if (!open_step()) {
        check_skip("a session waits for steps", "steps cannot register here");
        return check_done();
    }
    for (size_t i = 0; i < sizeof scenes / sizeof *scenes; i++)
        play(&scenes[i]);
    test_many_releases();
    return check_done();
}
