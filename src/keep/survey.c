/* survey.c - searches the store step by step, and asks about what it has found. */
#include "keep/survey.h"

#include <fnmatch.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "keep/turn.h"

enum {
    QUESTIONS = 64,  /* under way at a time */
    LEAST_KEYS = 25, /* in one step */
    MOST_KEYS = 800, /* the reader takes no longer arrays: wire/reader.c */
    US_A_KEY = 4,    /* of a step, the way there and back included */
    PROGRESS_MS = 1000,
    PATTERN_BYTES = 2 * KEY_MAX_BYTES + NAME_MAX_BYTES + 2
};

/* A question about one lock. */
struct question {
    struct store_lock *at; /* NULL: none is under way */
    struct surveyed *about;
};

struct search {
    struct survey *survey;
    struct table found;
    struct store_lock *at;
    struct request request;
    struct listing listing;
    struct question questions[QUESTIONS];
    unsigned asked, open;      /* locks that were asked about; questions under way */
    int64_t begun_us, best_us; /* the step under way, and the shortest one so far */
    int64_t tell_ms;           /* when the next progress is due */
    unsigned room;             /* of survey->locks */
    bool searches, no_memory;
    bool connected; /* the first step, which takes longer for that, has ended */
    char key[KEY_MAX_BYTES + 1], begins[KEY_MAX_BYTES + 1], strings[PATTERN_BYTES];
};

/* ---- what is found ---- */

static bool is_known(const struct search *s, const char *key, uint64_t hash) {
    struct table_entry *entry = table_first(&s->found, hash);

    for (; entry; entry = table_next(entry))
        if (strcmp(((struct surveyed *)entry->owner)->key, key) == 0)
            return true;
    return false;
}

/* Makes room for one more lock. */
static bool make_room(struct search *s) {
    struct survey *survey = s->survey;
    struct surveyed **larger;

    if (survey->count < s->room)
        return true;
    s->room = s->room ? 2 * s->room : QUESTIONS;
    larger = realloc(survey->locks, s->room * sizeof(struct surveyed *));
    if (larger)
        survey->locks = larger;
    return larger != NULL;
}

/* The `found` of struct listing. */
static void found(void *arg, const char *key) {
    struct search *s = arg;
    struct survey *survey = s->survey;
    uint64_t hash = text_hash(key, strlen(key));
    struct surveyed *lock;

    if (s->no_memory || !text_begins(key, survey->prefix) || !key[strlen(survey->prefix)] ||
        fnmatch(survey->pattern, key + strlen(survey->prefix), 0) != 0 || is_known(s, key, hash))
        return;
    lock = make_room(s) ? calloc(1, sizeof *lock + strlen(key) + 1) : NULL;
    if (!lock) {
        s->no_memory = true;
        return;
    }
    memcpy(lock->key, key, strlen(key));
    lock->string = s->listing.strings != NULL;
    lock->by_key = (struct table_entry){.owner = lock, .hash = hash};
    table_add(&s->found, &lock->by_key);
    survey->locks[survey->count++] = lock;
}

/* ---- steps of the search ---- */

static void begin_step(struct search *s) {
    s->begun_us = clock_now_us();
    store_begin(s->at, &s->request, connect_deadline_ms(s->survey->connect));
}

/* Chooses how many keys the next step looks at. The shortest step so far tells how long the way
 * there and back takes. A server needs about 1 us for a key, so it is busy with us for a quarter of
 * the time: while vlock lists a million keys, the p99 of its other clients hardly more than
 * doubles. */
static void adapt(struct search *s) {
    int64_t took_us = clock_now_us() - s->begun_us;
    unsigned most;

    if (s->best_us == 0 || took_us < s->best_us)
        s->best_us = took_us;
    most = s->best_us < MOST_KEYS * US_A_KEY ? (unsigned)s->best_us / US_A_KEY : MOST_KEYS;
    s->listing.most = most > LEAST_KEYS ? most : LEAST_KEYS;
}

static void step_done(struct search *s) {
    struct survey *survey = s->survey;
    uint64_t scanned = survey->scanned + s->listing.most;

    survey->keys = s->listing.keys;
    survey->unreadable = s->listing.unreadable;
    memcpy(survey->damaged, s->listing.damaged, sizeof survey->damaged);
    survey->scanned = s->listing.next && scanned < survey->keys ? scanned : survey->keys;
    if (s->connected)
        adapt(s);
    s->connected = true;
    if (!s->listing.next && survey->strings && !s->listing.strings) {
        s->listing.strings = s->strings; /* once more, for those */
        survey->scanned = 0;
    } else if (!s->listing.next) {
        s->searches = false;
    }
    if (s->searches)
        begin_step(s);
}

/* ---- questions ---- */

static void ask(struct search *s, struct question *question, struct surveyed *about) {
    static struct waiter none;
    const struct request request = {.kind = ASK_PEEK, .waiters = &none};

    question->about = about;
    question->at = store_lock_new(s->survey->store, about->key, question);
    if (!question->at) {
        s->no_memory = true;
        return;
    }
    s->open++;
    store_begin(question->at, &request, connect_deadline_ms(s->survey->connect));
}

static void ask_more(struct search *s) {
    for (unsigned i = 0; i < QUESTIONS && s->asked < s->survey->count && !s->no_memory; i++)
        if (!s->questions[i].at)
            ask(s, &s->questions[i], s->survey->locks[s->asked++]);
}

/* Returns false if the survey must end. */
static bool answered(struct search *s, struct question *question, const struct store_event *event) {
    size_t bytes = offsetof(struct answer, holder) + strlen(event->answer.holder) + 1;
    struct surveyed *about = question->about;

    store_lock_free(question->at);
    question->at = NULL;
    s->open--;
    if (event->outcome != DONE)
        return s->survey->on_error(s->survey->arg, about->key, &event->why);
    about->answer = malloc(bytes);
    if (about->answer)
        memcpy(about->answer, &event->answer, bytes);
    about->string = about->string && !event->answer.fence; /* it was acquired meanwhile */
    s->no_memory = s->no_memory || !about->answer;
    return true;
}

/* ---- the survey ---- */

/* Handles all events that there are. */
static enum outcome hear_answers(struct search *s, struct error *why) {
    struct store_event event = {0};

    while (store_next(s->survey->store, &event)) {
        bool of_search = event.lock == s->at;

        if (event.news != STORE_ANSWERED)
            continue;
        if (of_search && event.outcome == DONE)
            step_done(s);
        else if (of_search || !answered(s, event.lock->owner, &event))
            return error_set(why, FAILED, event.why.status, "%s", event.why.text);
        if (s->no_memory)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        event = (struct store_event){0};
    }
    return DONE;
}

static enum outcome search_all(struct search *s, struct error *why) {
    struct survey *survey = s->survey;

    begin_step(s);
    while (s->searches || s->open || s->asked < survey->count) {
        int64_t now_ms = clock_now_ms();

        if (hear_answers(s, why) != DONE)
            return FAILED;
        ask_more(s);
        if (s->no_memory)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
        if (now_ms >= s->tell_ms) {
            s->tell_ms = now_ms + PROGRESS_MS;
            if (!survey->progress(survey->arg, survey))
                return error_set(why, STOPPED, EXIT_UNREACHABLE, "stopped");
        }
        if ((s->searches || s->open) &&
            turn_sleep(survey->store, survey->loop, s->tell_ms) == WAKE_STOP)
            return STOPPED;
    }
    return DONE;
}

/* Copies the prefix and the part of the pattern in which each character stands for itself. */
static void find_beginning(struct search *s) {
    const char *pattern = s->survey->pattern;
    char *to = stpcpy(s->begins, s->survey->prefix);
    size_t plain = strcspn(pattern, "*?[\\"), room = (size_t)(s->begins + KEY_MAX_BYTES - to);

    memcpy(to, pattern, plain < room ? plain : room);
}

/* Makes up a key that the user may read: see ASK_LIST. */
static void name_search(struct search *s) {
    static const char own[] = "vlock-list";
    size_t length = strlen(s->begins);

    memcpy(s->key, s->begins, length);
    if (length + sizeof own <= sizeof s->key)
        memcpy(s->key + length, own, sizeof own);
}

/* Writes the prefix, in which a special character stands for itself, and the beginning of the
 * pattern: SCAN and fnmatch(3) read brackets differently, so fnmatch() alone decides about
 * those. */
static void write_pattern(struct search *s) {
    char *to = s->strings;
    size_t plain;

    for (const char *at = s->survey->prefix; *at; at++) {
        if (strchr("*?[]\\", *at))
            *to++ = '\\';
        *to++ = *at;
    }
    plain = strcspn(s->survey->pattern, "[\\");
    memcpy(to, s->survey->pattern, plain);
    to[plain] = s->survey->pattern[plain] ? '*' : '\0';
}

enum outcome survey_run(struct survey *survey, struct error *why) {
    struct search *s = calloc(1, sizeof *s);
    enum outcome outcome = FAILED;

    if (!s)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    *s = (struct search){.survey = survey,
                         .searches = true,
                         .tell_ms = clock_now_ms() + PROGRESS_MS,
                         .listing = {.most = LEAST_KEYS, .found = found, .arg = s}};
    find_beginning(s);
    write_pattern(s);
    s->listing.begins = s->begins;
    s->request = (struct request){.kind = ASK_LIST, .listing = &s->listing};
    name_search(s);
    s->at = store_lock_new(survey->store, s->key, NULL);
    if (s->at)
        outcome = search_all(s, why);
    else
        error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    for (unsigned i = 0; i < QUESTIONS; i++)
        store_lock_free(s->questions[i].at);
    store_lock_free(s->at);
    table_free(&s->found);
    free(s);
    return outcome;
}

void survey_free(struct survey *survey) {
    for (unsigned i = 0; i < survey->count; i++) {
        free(survey->locks[i]->answer);
        free(survey->locks[i]);
    }
    free(survey->locks);
    survey->locks = NULL;
    survey->count = 0;
}
