/* list_row.c - describes a lock in the cells of a row: its holder, or its last run. */
#include "cli/view/list_row.h"

#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "base/text.h"
#include "lock/history.h"
#include "lock/holder.h"
#include "lock/pause.h"
#include "lock/token.h"

/* The text may come from another machine. */
static void write_cell(struct row *row, enum column column, const char *text) {
    text_printable(row->cell[column], CELL_BYTES, text);
}

/* Puts a remark in place of the note. */
static void explain(struct row *row, const char *remark) {
    *row->cell[NOTE] = '\0';
    snprintf(row->remark, sizeof row->remark, "%s", remark);
}

static void write_span(struct row *row, enum column column, bool is_known, int64_t ms) {
    if (is_known)
        duration_span(row->cell[column], ms);
    else
        write_cell(row, column, "-");
}

/* Writes how long ago `wall_ms` was; 0: never. The brief form has whole numbers and one unit. */
static void write_age(struct row *row, enum column column, int64_t wall_ms) {
    int64_t age_ms = row->now_ms - wall_ms;
    bool brief = row->form == ROW_BRIEF;
    char *end = row->cell[column];

    write_span(row, column, wall_ms != 0, brief ? age_ms - age_ms % 1000 : age_ms);
    if (!wall_ms)
        return;
    end += brief ? strspn(end, "0123456789") + 1 : strlen(end);
    memcpy(end, " ago", sizeof " ago");
}

static void mark_unread(struct row *row, enum column first, enum column last) {
    for (enum column i = first; i <= last; i++)
        write_cell(row, i, "?");
    explain(row, "(its slot is moving)");
}

static void add_remark(struct row *row, const char *remark) {
    size_t kept = strlen(row->remark);

    snprintf(row->remark + kept, sizeof row->remark - kept, "%s%s", kept ? " " : "", remark);
}

static void remark_on_stops(struct row *row, const struct answer *answer, unsigned stopping) {
    char text[64];

    if (!stopping || answer->holding <= 1)
        return;
    if (answer->stopping) /* "(being stopped)" would speak of the whole group */
        *row->remark = '\0';
    snprintf(text, sizeof text, "(%u of %u being stopped)", stopping, answer->holding);
    add_remark(row, text);
}

static void remark_on_grace(struct row *row, const struct answer *answer) {
    size_t kept = strlen(row->remark);
    char text[HOLDER_WHO_BYTES];

    if (answer->grace.left_ms)
        snprintf(row->remark + kept, sizeof row->remark - kept, "%s(blocked by %s)",
                 kept ? " " : "", holder_grace(text, answer, false));
}

/* The remark has all that the note of a pause has. */
static void remark_on_pause(struct row *row, const struct answer *answer, bool keeps_note) {
    char text[HOLDER_BYTES], shown[HOLDER_BYTES];

    if (!holder_paused(text, answer, false))
        return;
    if (!keeps_note)
        *row->cell[NOTE] = '\0';
    text_printable(shown, sizeof shown, text);
    add_remark(row, shown);
}

/* ---- the holder ---- */

static void fill_holder(struct row *row, const struct answer *answer, bool has_stop) {
    struct token_holder holder = {.host = "-"};
    char who[TOKEN_HOST_BYTES + 40], numbers[40] = "";
    int64_t since_ms = holder_since_ms(answer);

    if (token_read(holder_process(answer), &holder)) {
        long pid = holder_pid(&holder);

        if (pid)
            snprintf(numbers, sizeof numbers, ":%ld", pid);
        write_cell(row, NOTE, holder.note);
        if (answer->stopping)
            explain(row, "(being stopped)");
    } else if (store_is_marker(answer->holder)) {
        explain(row, answer->stopping ? "(being stopped)" : "(a group without its table)");
    } else {
        token_shorten(holder.host, answer->holder);
        explain(row, answer->fenced ? "(" HOLDER_UNNAMED ")" : "(no vlock token)");
        row->colour = answer->fenced ? NULL : "\033[2m";
    }
    if (answer->holding > 1)
        snprintf(numbers + strlen(numbers), sizeof numbers - strlen(numbers), " +%u",
                 answer->holding - 1);
    snprintf(who, sizeof who, "%s%s", holder.host, numbers);
    write_cell(row, HOLDER, who);
    row->numbers = strlen(numbers);
    write_span(row, HELD_FOR, since_ms != 0, row->now_ms - since_ms);
    write_span(row, LEFT, true, answer->ttl_ms);
    if (answer->ttl_ms == TTL_NONE) {
        write_cell(row, LEFT, "never");
        row->red = LEFT;
    } else if (answer->lives) { /* no time would be true */
        write_cell(row, LEFT, holder_is_overdue(answer) || !has_stop ? "overdue" : "-");
        row->red = LEFT;
    }
}

static void fill_lock(struct row *row, const struct answer *answer, const struct surveyed *lock) {
    snprintf(row->cell[WAITING], CELL_BYTES, "%u", answer->queue.waiting);
    if (answer->ttl_ms) {
        fill_holder(row, answer, answer->stopping || lock->stopping);
    } else {
        for (enum column i = HOLDER; i <= LEFT; i++)
            write_cell(row, i, "-");
        explain(row, answer->queue.waiting && !answer->grace.left_ms ? "(free: being handed over)"
                                                                     : "(free)");
    }
    remark_on_stops(row, answer, lock->stopping);
    if (answer->doubt == DOUBT_PARTIAL)
        mark_unread(row, WAITING, WAITING);
    else if (answer->doubt == DOUBT_SPLIT)
        explain(row, "(split: no token has a majority)");
    else if (answer->members.strangers && !answer->ttl_ms)
        explain(row, "(free, but a member has a foreign key)");
    else if (answer->ttl_ms && lock->string)
        explain(row, "(a string: perhaps no lock)");
}

/* ---- the last run ---- */

/* Writes HOST and NOTE of the process that has this token or name. */
static void write_process(struct row *row, const char *name) {
    struct token_holder holder = {.host = "-"};

    token_read(name, &holder);
    write_cell(row, HOST, holder.host);
    write_cell(row, NOTE, holder.note);
}

static void remark_on_host(struct row *row, const char *what, const char *name, bool with_note) {
    struct token_holder holder = {.host = "an unknown host"};
    char text[TOKEN_HOST_BYTES + NOTE_MAX_BYTES + 40];

    token_read(name, &holder);
    with_note = with_note && *holder.note;
    snprintf(text, sizeof text, "(%s on %s%s%s)", what, holder.host, with_note ? ": " : "",
             with_note ? holder.note : "");
    text_printable(row->remark, sizeof row->remark, text);
}

static void remark_on_death(struct row *row, const struct history *history) {
    bool is_pause = history_has_expired_pause(history);

    remark_on_host(row, is_pause ? "a lease expired" : "died", history->dead, is_pause);
}

static void write_result(struct row *row, const struct history *history) {
    const struct run_result *run = &history->last;
    char end[HISTORY_END_BYTES], *comma;

    if (!history->has_run) {
        write_cell(row, RESULT, history->stale ? "no result" : "-");
        return;
    }
    history_end(end, run);
    comma = strchr(end, ',');
    if (row->form == ROW_BRIEF && comma) /* the outcome says more than the status */
        *comma = '\0';
    snprintf(row->cell[RESULT], CELL_BYTES, "%s%s", end,
             history->stale && row->form != ROW_BRIEF ? " (stale)" : "");
    if (history->stale && row->form == ROW_BRIEF)
        snprintf(row->remark, sizeof row->remark, "(stale)");
    if (history->stale || !history_is_success(run))
        row->red = RESULT;
}

static void fill_run(struct row *row, const struct history *history) {
    const struct run_result *run = &history->last;
    struct token_holder author;

    write_process(row, history->has_run ? run->who : "");
    if (history->has_run && token_read(run->by, &author)) /* its note tells why */
        write_cell(row, NOTE, author.note);
    write_age(row, STARTED, history->has_run ? run->started_ms : 0);
    write_span(row, TOOK, history->has_run, run->duration_ms);
    write_result(row, history);
    write_age(row, SUCCESS, history->success_ms);
    snprintf(row->cell[SKIPS], CELL_BYTES, "%llu", (unsigned long long)history->skips);
}

static void fill_death(struct row *row, const struct history *history) {
    if (row->form == ROW_PLAIN) {
        remark_on_death(row, history);
        return;
    }
    write_process(row, history->dead);
    write_age(row, STARTED, history->died_since_ms);
    write_cell(row, TOOK, "-");
    write_cell(row, RESULT, history_has_expired_pause(history) ? "expired" : "died");
    *row->remark = '\0';
    row->red = RESULT;
}

/* HOST becomes that of the holder, which must not get the blame for another host's result. */
static void fill_holders_host(struct row *row, const struct answer *answer,
                              const struct history *history) {
    const char *last = history->died ? history->dead : history->last.who;
    struct token_holder holder = {.pid = 0}, former = {.pid = 0};

    token_read(holder_process(answer), &holder);
    write_process(row, holder_process(answer));
    if (row->red != RESULT || !token_read(last, &former) || strcmp(former.host, holder.host) == 0)
        return;
    if (history->died)
        remark_on_death(row, history);
    else
        remark_on_host(row, "last run", last, false);
}

static void fill_runs(struct row *row, const struct answer *answer, const struct surveyed *lock,
                      bool late) {
    bool stopping = lock->stopping && lock->stopping >= answer->holding;
    bool paused = pause_read(answer->holder, NULL) != PAUSE_NONE;
    struct history history;

    write_cell(row, STATE,
               stopping         ? "stopping"
               : paused         ? "paused"
               : answer->ttl_ms ? "held"
                                : "free");
    fill_run(row, history_restore(lock->history, &history));
    write_age(row, DUE, history.due_ms);
    if (history.died)
        fill_death(row, &history);
    /* If the stop is the last run, the row names that holder already, and tells why. */
    if (answer->ttl_ms && !paused && row->form != ROW_PLAIN &&
        !(answer->stopping && history.has_run && history.last.fence == answer->fence))
        fill_holders_host(row, answer, &history);
    remark_on_stops(row, answer, lock->stopping);
    if (late && history_has_uncounted(&history))
        add_remark(row, "(a run without --once does not count)");
    if (store_omits_history(answer))
        mark_unread(row, HOST, SKIPS);
}

void row_fill(struct row *row, const struct list *list, const struct surveyed *lock) {
    struct answer answer;

    holder_restore(lock->answer, &answer);
    explain(row, "");
    row->numbers = 0;
    row->colour = NULL;
    row->red = COLUMNS;
    write_cell(row, NAME, lock->key + strlen(list->survey->prefix));
    if (list->runs)
        fill_runs(row, &answer, lock, list->late);
    else
        fill_lock(row, &answer, lock);
    remark_on_pause(row, &answer, list->runs);
    remark_on_grace(row, &answer);
}
