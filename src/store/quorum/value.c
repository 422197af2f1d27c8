/* value.c - reads and changes the fields of a register's value. */
#include "store/quorum/value.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "store/events.h"

/* See "Names" in store.h. */
#define BLANK_TOKEN "vl1:00000000000000000000000000000000:"
#define DIGITS      "0123456789"

enum {
    LOSSES = 8,
    CHANGES = 56,
    CHANGE_DIGITS = 8,
    WORD_BYTES = TOKEN_MAX_BYTES + 1,
    /* Space that results must leave free, so that the fields needed for locking always fit. */
    RESERVED_BYTES = WORD_BYTES + LOSSES * TEXT_DECIMAL_BYTES + CHANGES * (CHANGE_DIGITS + 1) + 136
};

/* ---- fields ---- */

/* Returns where the word NAME=VALUE begins, or NULL. */
static const char *find_field(const char *fields, const char *name) {
    size_t length = strlen(name);

    for (const char *word = fields; *word; word += *word == ' ') {
        if (strncmp(word, name, length) == 0 && word[length] == '=')
            return word;
        word += strcspn(word, " ");
    }
    return NULL;
}

/* Copies the value of a field to `text`, and returns that. It is empty if there is none. */
static char *get_field(const char *fields, const char *name, char text[WORD_BYTES]) {
    const char *word = find_field(fields, name), *from = word ? word + strlen(name) + 1 : "";

    text_copy(text, WORD_BYTES, from, strcspn(from, " "));
    return text;
}

/* Sets a field; an empty `text` removes it. Returns false if it does not fit. */
static bool set_field(struct value *value, const char *name, const char *text) {
    char *fields = value->fields;
    const char *word = find_field(fields, name);
    size_t length;

    if (word) {
        const char *next = word + strcspn(word, " ");

        memmove(fields + (word - fields), next + (*next == ' '), strlen(next) + (*next != ' '));
    }
    length = strlen(fields);
    if (length && fields[length - 1] == ' ')
        fields[--length] = '\0';
    if (length + strlen(name) + strlen(text) + sizeof " =" > FIELDS_BYTES)
        return false;
    if (*text)
        stpcpy(stpcpy(stpcpy(stpcpy(fields + length, length ? " " : ""), name), "="), text);
    return true;
}

static void set_number(struct value *value, const char *name, uint64_t number) {
    char digits[TEXT_DECIMAL_BYTES] = "";

    if (number)
        text_format_decimal(digits, number);
    set_field(value, name, digits);
}

/* Prepends `item` to the comma-separated list in a field, and truncates the list to `max` items. */
static void prepend_to_list(struct value *value, const char *name, const char *item, unsigned max) {
    char earlier[WORD_BYTES], list[2 * WORD_BYTES], *end = list;

    get_field(value->fields, name, earlier);
    stpcpy(stpcpy(stpcpy(list, item), *earlier ? "," : ""), earlier);
    while ((end = strchr(end + 1, ',')) != NULL && --max)
        continue;
    if (end)
        *end = '\0';
    set_field(value, name, list);
}

uint64_t value_number(const struct value *value, const char *name) {
    const char *word = find_field(value->fields, name);

    return word ? strtoull(word + strlen(name) + 1, NULL, 10) : 0;
}

bool value_is_readable(const char *fields) {
    static const char *const numbers[] = {"grants",  "success", "once",   "until",   "period",
                                          "date",    "died",    "forgot", "skipped", "changed",
                                          "planned", "from",    "due"};
    char text[WORD_BYTES];

    if (strlen(fields) >= FIELDS_BYTES || text_has_control(fields))
        return false;
    for (const char *word = fields; *word; word += *word == ' ') {
        size_t name = strcspn(word, "= ");

        if (!name || word[name] != '=')
            return false;
        word += strcspn(word, " ");
    }
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        size_t digits = strspn(get_field(fields, numbers[i], text), DIGITS);

        if (text[digits] || digits > 16)
            return false;
    }
    return true;
}

void value_copy(struct value *to, const struct value *from) {
    to->grant = from->grant;
    stpcpy(to->fields, from->fields);
}

/* ---- grants ---- */

bool same_id_and_fence(const struct grant *a, const struct grant *b) {
    return a->fence == b->fence && strcmp(a->id, b->id) == 0;
}

/* Returns the part of a vlock token after its random secret; "" for any other token. */
static const char *token_public_part(const char *token) {
    size_t form = strlen("vl1:"), blank = strlen(BLANK_TOKEN);

    return text_begins(token, "vl1:") &&
                   strspn(token + form, DIGITS "abcdef") == blank - form - 1 &&
                   token[blank - 1] == ':' && text_is_plain(token + blank, ":._-/+@,%=")
               ? token + blank
               : "";
}

void value_set_grant(struct value *value, const char *id, const char *token, uint64_t fence,
                     uint64_t grants) {
    value->grant = (struct grant){.fence = fence};
    text_copy(value->grant.id, sizeof value->grant.id, id, strlen(id));
    set_field(value, "settled", "");
    set_number(value, "grants", grants);
    set_field(value, "who", token_public_part(token));
    set_field(value, "began", "");
}

/* The user shares the room that is reserved for `who`, and is left out if both do not fit. */
void value_set_user(struct value *value, const char *encoded) {
    char tag[EVENT_TAG_DIGITS + 1] = "", text[WORD_BYTES], who[WORD_BYTES];
    size_t room = WORD_BYTES - strlen(get_field(value->fields, "who", who));

    event_decode_acquirer_from_id(value->grant.id, tag);
    if (!*tag || !encoded ||
        (size_t)snprintf(text, sizeof text, "%s,%s", tag, encoded) + sizeof " user=" > room)
        *text = '\0';
    set_field(value, "user", text);
}

/* A client that does not know the field keeps it, even through a grant of its own. */
void value_read_user(const struct value *value, char user[USERNAME_BYTES]) {
    char tag[EVENT_TAG_DIGITS + 1] = "", text[WORD_BYTES];
    const char *name = text + EVENT_TAG_DIGITS + strlen(",");

    *user = '\0';
    event_decode_acquirer_from_id(value->grant.id, tag);
    get_field(value->fields, "user", text);
    if (*tag && text_begins(text, tag) && text[EVENT_TAG_DIGITS] == ',')
        text_percent_decode(user, USERNAME_BYTES, name, strlen(name));
}

void value_set_grant_start(struct value *value, int64_t began_ms) {
    char text[WORD_BYTES];

    snprintf(text, sizeof text, "%" PRIu64 ",%" PRId64, value->grant.fence, began_ms);
    set_field(value, "began", text);
}

/* Returns when the grant with `fence` began. `name` is a field of the form FENCE,MS. If it has
 * another fence, the time is derived from `fence`, which is a timestamp. In data of 0.3.0, the
 * field may be left from an earlier grant. */
static int64_t read_grant_start_ms(const struct value *value, const char *name, uint64_t fence) {
    char text[WORD_BYTES], *end = NULL;
    bool is_its = strtoull(get_field(value->fields, name, text), &end, 10) == fence && *end == ',';
    uint64_t noted_ms = is_its ? strtoull(end + 1, NULL, 10) : UINT64_MAX;

    return (int64_t)(noted_ms < fence / 1000 ? noted_ms : fence / 1000);
}

int64_t value_grant_start_ms(const struct value *value) {
    return read_grant_start_ms(value, "began", value->grant.fence);
}

void value_end_grant(struct value *value, enum loss loss) {
    char item[TEXT_DECIMAL_BYTES + 1] = {(char)loss}, who[WORD_BYTES];

    *value->grant.id = '\0';
    value->grant.lease = 0;
    set_field(value, "changes", "");
    set_field(value, "changed", "");
    set_field(value, "user", "");
    text_format_decimal(item + 1, value->grant.fence);
    if (loss)
        prepend_to_list(value, "lost", item, LOSSES);
    if (value_number(value, "settled"))
        return;
    set_field(value, "stale", "1");
    if (loss == LOSS_BROKEN)
        return;
    set_number(value, "died", loss == LOSS_EXPIRED ? value->grant.fence : 0);
    set_field(value, "dead", loss == LOSS_EXPIRED ? get_field(value->fields, "who", who) : "");
}

enum loss value_find_loss(const struct value *value, uint64_t fence) {
    char list[WORD_BYTES], *end = NULL;

    for (char *item = get_field(value->fields, "lost", list); *item; item = end + (*end == ',')) {
        if (strtoull(item + 1, &end, 10) == fence)
            return *item == LOSS_EXPIRED || *item == LOSS_RELEASED ? (enum loss)item[0]
                                                                   : LOSS_BROKEN;
    }
    return LOSS_NONE;
}

bool value_loss_list_covers_fence(const struct value *value, uint64_t fence) {
    char list[WORD_BYTES];
    const char *last = get_field(value->fields, "lost", list);
    unsigned count = 1;

    for (const char *comma; (comma = strchr(last, ',')) != NULL; last = comma + 1)
        count++;
    return count < LOSSES || (*last && strtoull(last + 1, NULL, 10) <= fence);
}

bool value_record_lease_change(struct value *value, uint64_t change) {
    char list[WORD_BYTES], item[CHANGE_DIGITS + 1];

    snprintf(item, sizeof item, "%08" PRIx32, (uint32_t)(change ^ change >> 32));
    if (strstr(get_field(value->fields, "changes", list), item))
        return false;
    prepend_to_list(value, "changes", item, CHANGES);
    set_number(value, "changed", value_number(value, "changed") + 1);
    return true;
}

bool value_lists_changes_since(const struct value *value, uint64_t since) {
    return value_number(value, "changed") <= since + CHANGES;
}

/* ---- results ---- */

enum { CLAIM = 'c' };

void value_withdraw_grant(struct value *value) {
    uint64_t grants = value_number(value, "grants");

    set_number(value, "grants", grants - (grants > 0));
    set_field(value, "settled", "1");
    value_end_grant(value, LOSS_NONE);
}

void value_mark_result_stale(struct value *value) {
    set_field(value, "stale", "1");
}

/* Limits a start time to the end time, in case a clock was set back. */
static int64_t clamp_start_to_end_time(int64_t began_ms, int64_t ended_ms) {
    return began_ms < ended_ms ? began_ms : ended_ms;
}

void value_read_success(const struct value *value, struct success *out) {
    char when[WORD_BYTES];

    *out = (struct success){.began_ms = (int64_t)value_number(value, "once"),
                            .until_ms = (int64_t)value_number(value, "until"),
                            .had_period = value_number(value, "dated") != 0,
                            .period_ms = (int64_t)value_number(value, "period"),
                            .date = (int64_t)value_number(value, "date")};
    if (value_number(value, "planned") != value_number(value, "once"))
        return;
    out->from_ms = (int64_t)value_number(value, "from");
    out->due_ms = (int64_t)value_number(value, "due");
    get_field(value->fields, "when", when);
    text_percent_decode(out->when, sizeof out->when, when, strlen(when));
}

static void set_time(struct value *value, const char *name, int64_t time) {
    set_number(value, name, time > 0 ? (uint64_t)time : 0);
}

/* Stores the schedule of a success. If its --once text does not fit, omits the text, so that the
 * success has no schedule. */
static void set_schedule_fields(struct value *value, const struct success *success) {
    char when[WORD_BYTES];

    set_time(value, "planned", success->began_ms);
    set_time(value, "from", success->from_ms);
    set_time(value, "due", success->due_ms);
    text_percent_encode(when, sizeof when, success->when, "*,-/?@=_+:.");
    set_field(value, "when", when);
    if (strlen(value->fields) + RESERVED_BYTES > FIELDS_BYTES)
        set_field(value, "when", "");
}

void value_update_due_time(struct value *value, const struct job *job, int64_t now_ms) {
    struct success success;

    value_read_success(value, &success);
    if (success_update_due_time(&success, job, now_ms))
        set_schedule_fields(value, &success);
}

int64_t value_due_in_ms(const struct value *value, int64_t now_ms) {
    int64_t left_ms = (int64_t)value_number(value, "due") - now_ms;

    return left_ms <= 0 ? 0 : left_ms < JOB_LONGEST_MS ? left_ms : JOB_LONGEST_MS;
}

void value_report_earlier_runs(const struct value *value, const struct job *job,
                               int64_t turned_away_ms, int64_t now_ms) {
    struct success success;

    value_read_success(value, &success);
    job_report_earlier_runs(job, &success, turned_away_ms, value_number(value, "settled") != 0,
                            now_ms);
}

static void add_success(struct value *value, const struct job *job, int64_t since_ms) {
    struct success success;

    value_read_success(value, &success);
    success_add(&success, job, since_ms);
    set_time(value, "once", success.began_ms);
    set_time(value, "until", success.until_ms);
    set_number(value, "dated", success.had_period);
    set_time(value, "period", success.period_ms);
    set_time(value, "date", success.date);
    set_schedule_fields(value, &success);
}

/* Formats the field `ranas`, which says that the result was recorded before the command started
 * (--overlap), or which kind of command had acquired a broken grant. Returns "" for a run that has
 * ended normally. */
static const char *format_result_kind_field(const struct value *value, const struct run_end *end,
                                            const char *by, char text[WORD_BYTES]) {
    char tag[EVENT_TAG_DIGITS + 1];
    int letter = end->is_claim ? CLAIM
                 : by          ? (int)event_decode_acquirer_from_id(value->grant.id, tag)
                               : 0;

    snprintf(text, WORD_BYTES, "%" PRIu64 ",%c", value->grant.fence, letter);
    return letter ? text : "";
}

/* Leaves out what does not fit. */
static void record_failed_step(struct value *value, int status) {
    char text[WORD_BYTES];

    snprintf(text, sizeof text, "%" PRIu64 ",%d,%" PRIu64, value->grant.fence, status,
             value_number(value, "grants"));
    set_field(value, "step", text);
    set_field(value, "stepped", get_field(value->fields, "who", text));
    if (strlen(value->fields) + RESERVED_BYTES > FIELDS_BYTES)
        set_field(value, "stepped", "");
    if (strlen(value->fields) + RESERVED_BYTES > FIELDS_BYTES)
        set_field(value, "step", "");
}

bool value_record_result(struct value *value, const struct job *job, const char *by,
                         int64_t now_ms) {
    const struct run_end *end = &job->result;
    uint64_t since_ms = (uint64_t)job_success_start_ms(job, value_grant_start_ms(value), now_ms);
    char text[WORD_BYTES];
    struct value next;

    if (end->is_step && end->status > 0)
        record_failed_step(value, end->status);
    if (!end->outcome || end->is_step || value_number(value, "settled"))
        return true;
    set_field(value, "settled", "1");
    if (end->ending == RUN_NOT_BEGUN)
        return true;
    if (end->ending == RUN_SUCCEEDED)
        set_number(value, "success", since_ms);
    if (end->ending == RUN_SUCCEEDED && job->once_ms)
        add_success(value, job, (int64_t)since_ms);
    set_field(value, "died", "");
    set_field(value, "dead", "");
    value_copy(&next, value);
    set_field(&next, "stale", "");
    if (value_number(value, "step") != value->grant.fence) {
        set_field(&next, "step", "");
        set_field(&next, "stepped", "");
    }
    snprintf(text, sizeof text, "%" PRIu64 ",%" PRId64 ",%d,%s", value->grant.fence, now_ms,
             end->status, end->outcome);
    if (!set_field(&next, "result", text) ||
        !set_field(&next, "ran", get_field(value->fields, "who", text)) ||
        !set_field(&next, "started", get_field(value->fields, "began", text)) ||
        !set_field(&next, "by", by ? token_public_part(by) : "") ||
        !set_field(&next, "ranas", format_result_kind_field(value, end, by, text)) ||
        strlen(next.fields) + RESERVED_BYTES > FIELDS_BYTES) {
        value_mark_result_stale(value);
        return false;
    }
    value_copy(value, &next);
    return true;
}

void value_forget_results(struct value *value, uint64_t skips, int64_t now_ms) {
    static const char *const fields[] = {"result", "ran",   "by",      "stale",  "success",
                                         "once",   "until", "dated",   "period", "date",
                                         "died",   "dead",  "planned", "from",   "due",
                                         "when",   "ranas", "step",    "stepped"};

    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
        set_field(value, fields[i], "");
    set_time(value, "forgot", now_ms);
    set_number(value, "skipped", skips);
}

void value_expand_holder_name(const char *kept, size_t length, char name[TOKEN_MAX_BYTES + 1]) {
    *name = '\0';
    if (length > 1 && strlen(BLANK_TOKEN) + length <= TOKEN_MAX_BYTES)
        text_copy(stpcpy(name, BLANK_TOKEN), length + 1, kept, length);
}

static void read_name(const struct value *value, const char *field,
                      char name[TOKEN_MAX_BYTES + 1]) {
    char text[WORD_BYTES];

    get_field(value->fields, field, text);
    value_expand_holder_name(text, strlen(text), name);
}

static bool read_result(const struct value *value, struct run_result *out) {
    enum { FENCE, ENDED, STATUS, NUMBERS };
    char text[WORD_BYTES], *at = get_field(value->fields, "result", text);
    long long number[NUMBERS];

    for (unsigned i = 0; i < NUMBERS; i++) {
        number[i] = strtoll(at, &at, 10);
        if (*at++ != ',' || number[i] < (i == STATUS ? -1 : 0))
            return false;
    }
    if (number[STATUS] > 255 || !text_copy(out->outcome, sizeof out->outcome, at, strlen(at)))
        return false;
    out->status = (int)number[STATUS];
    out->fence = (uint64_t)number[FENCE];
    out->started_ms =
        clamp_start_to_end_time(read_grant_start_ms(value, "started", out->fence), number[ENDED]);
    out->duration_ms = number[ENDED] - out->started_ms;
    read_name(value, "ran", out->who);
    read_name(value, "by", out->by);
    if (strtoull(get_field(value->fields, "ranas", text), &at, 10) == out->fence && *at == ',') {
        out->is_claim = at[1] == CLAIM;
        out->taken_as = at[1];
    }
    return true;
}

/* `is_open`: the last grant is still running, and has no result. */
static void read_failed_step(const struct value *value, bool is_open, struct failed_step *out) {
    char text[WORD_BYTES], *at = get_field(value->fields, "step", text);
    uint64_t fence = strtoull(at, &at, 10), status = strtoull(at + (*at == ','), &at, 10);
    uint64_t later = value_number(value, "grants") - strtoull(at + (*at == ','), NULL, 10);

    if (!fence || fence > INT64_MAX || status > UINT8_MAX || later > is_open)
        return;
    *out =
        (struct failed_step){.status = (int)status, .is_over = later || !is_open, .fence = fence};
    read_name(value, "stepped", out->who);
}

void value_fill_history(const struct value *value, bool runs, struct last_result *out) {
    uint64_t skipped = value_number(value, "skipped");
    bool has_expired = *value->grant.id && !runs && !value_number(value, "settled");
    uint64_t died = has_expired ? value->grant.fence : value_number(value, "died");
    struct success success;

    out->skips = out->skips > skipped ? out->skips - skipped : 0;
    if (!out->skips) {
        out->skip_ms = 0;
        *out->blocked_by = '\0';
    }
    if (out->held_back_ms <= (int64_t)value_number(value, "forgot"))
        out->held_back_ms = 0;
    out->has_run = read_result(value, &out->last);
    out->stale = has_expired || value_number(value, "stale");
    out->success_ms = (int64_t)value_number(value, "success");
    out->once_until_ms = (int64_t)value_number(value, "until");
    value_read_success(value, &success);
    last_result_copy_once_schedule(out, &success);
    read_failed_step(value, runs && !value_number(value, "settled"), &out->step);
    out->died = died != 0;
    out->died_since_ms = read_grant_start_ms(value, "began", died);
    read_name(value, has_expired ? "who" : "dead", out->dead);
}
