/* list_row.c - describes a lock in the cells of a row: its holder, or its last run. */
#include "cli/view/list_row.h"

#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "base/text.h"
#include "lock/holder.h"
#include "lock/last_result.h"
#include "lock/pause.h"
#include "lock/token.h"

/* Sets a cell to `text` with unprintable characters escaped, as it may come from another host. */
static void set_cell(struct row *row, enum column column, const char *text) {
    text_printable(row->cell[column], CELL_BYTES, text);
}

/* Clears the NOTE cell, and sets the row's remark. */
static void replace_note_with_remark(struct row *row, const char *remark) {
    *row->cell[NOTE] = '\0';
    snprintf(row->remark, sizeof row->remark, "%s", remark);
}

static void set_duration_cell(struct row *row, enum column column, bool is_known, int64_t ms) {
    if (is_known)
        duration_format_rounded(row->cell[column], ms);
    else
        set_cell(row, column, "-");
}

/* Sets a cell to the time since `wall_ms`, or to "-" if that is 0. ROW_BRIEF shows only the largest
 * unit, as in "3h ago". */
static void set_age_cell(struct row *row, enum column column, int64_t wall_ms) {
    int64_t age_ms = row->now_ms - wall_ms;
    bool brief = row->form == ROW_BRIEF;
    char *end = row->cell[column];

    set_duration_cell(row, column, wall_ms != 0, brief ? age_ms - age_ms % 1000 : age_ms);
    if (!wall_ms)
        return;
    end += brief ? strspn(end, "0123456789") + 1 : strlen(end);
    memcpy(end, " ago", sizeof " ago");
}

static void set_cells_unknown(struct row *row, enum column first, enum column last) {
    for (enum column i = first; i <= last; i++)
        set_cell(row, i, "?");
    replace_note_with_remark(row, "(its slot is moving)");
}

static void append_remark(struct row *row, const char *remark) {
    size_t kept = strlen(row->remark);

    snprintf(row->remark + kept, sizeof row->remark - kept, "%s%s", kept ? " " : "", remark);
}

static void add_stopping_remark(struct row *row, const struct answer *answer, unsigned stopping) {
    char text[64];

    if (!stopping || answer->holding <= 1)
        return;
    if (answer->grant.stopping) /* drop "(being stopped)", which would seem to mean all holders */
        *row->remark = '\0';
    snprintf(text, sizeof text, "(%u of %u being stopped)", stopping, answer->holding);
    append_remark(row, text);
}

static void add_grace_period_remark(struct row *row, const struct answer *answer) {
    size_t kept = strlen(row->remark);
    char text[HOLDER_WHO_BYTES];

    if (answer->grace.left_ms)
        snprintf(row->remark + kept, sizeof row->remark - kept, "%s(blocked by %s)",
                 kept ? " " : "", holder_format_server_grace_period(text, answer, false));
}

/* If the lock is paused, appends a remark that describes the pause. Clears NOTE unless
 * `keeps_note`, because the remark already includes the pause's note. */
static void add_pause_remark(struct row *row, const struct answer *answer, bool keeps_note) {
    char text[HOLDER_BYTES], display[HOLDER_BYTES];

    if (!holder_format_pause(text, answer, false))
        return;
    if (!keeps_note)
        *row->cell[NOTE] = '\0';
    text_printable(display, sizeof display, text);
    append_remark(row, display);
}

/* ---- the holder ---- */

static void set_note_to_current_holder(struct row *row, const struct answer *answer) {
    char note[NOTE_WITH_USER_BYTES];

    set_cell(row, NOTE,
             holder_user_and_note(note, holder_display_token(answer), answer->grant.user));
}

static void fill_holder_cells(struct row *row, const struct answer *answer,
                              bool any_holder_is_stopping) {
    struct token_holder holder = {.host = "-"};
    char who[TOKEN_HOST_BYTES + 40], suffix[40] = "";
    int64_t since_ms = holder_since_ms(answer);

    if (token_read(holder_display_token(answer), &holder)) {
        long pid = holder_live_pid(&holder);

        if (pid)
            snprintf(suffix, sizeof suffix, ":%ld", pid);
        set_note_to_current_holder(row, answer);
        if (answer->grant.stopping)
            replace_note_with_remark(row, "(being stopped)");
    } else if (store_is_marker(answer->holder)) {
        replace_note_with_remark(row, answer->grant.stopping ? "(being stopped)"
                                                             : "(a group without its table)");
    } else {
        token_shorten(holder.host, answer->holder);
        replace_note_with_remark(row, answer->grant.fenced ? "(" HOLDER_UNNAMED ")"
                                                           : "(no vlock token)");
        set_note_to_current_holder(row, answer);
        row->colour = answer->grant.fenced ? NULL : "\033[2m";
    }
    if (answer->holding > 1)
        snprintf(suffix + strlen(suffix), sizeof suffix - strlen(suffix), " +%u",
                 answer->holding - 1);
    snprintf(who, sizeof who, "%s%s", holder.host, suffix);
    set_cell(row, HOLDER, who);
    row->holder_suffix_bytes = strlen(suffix);
    set_duration_cell(row, HELD_FOR, since_ms != 0, row->now_ms - since_ms);
    set_duration_cell(row, LEFT, true, answer->ttl_ms);
    if (answer->ttl_ms == TTL_NONE) {
        set_cell(row, LEFT, "never");
        row->red_column = LEFT;
    } else if (answer->grant.lives) { /* held while its process lives, so the TTL would mislead */
        set_cell(row, LEFT, holder_is_overdue(answer) || !any_holder_is_stopping ? "overdue" : "-");
        row->red_column = LEFT;
    }
}

static void fill_holder_row(struct row *row, const struct answer *answer,
                            const struct scanned_lock *lock) {
    snprintf(row->cell[WAITING], CELL_BYTES, "%u", answer->queue.waiting);
    if (answer->ttl_ms) {
        fill_holder_cells(row, answer, answer->grant.stopping || lock->stopping);
    } else {
        for (enum column i = HOLDER; i <= LEFT; i++)
            set_cell(row, i, "-");
        replace_note_with_remark(row, answer->queue.waiting && !answer->grace.left_ms
                                          ? "(free: being handed over)"
                                          : "(free)");
    }
    add_stopping_remark(row, answer, lock->stopping);
    if (answer->doubt == DOUBT_PARTIAL)
        set_cells_unknown(row, WAITING, WAITING);
    else if (answer->doubt == DOUBT_SPLIT)
        replace_note_with_remark(row, "(split: no token has a majority)");
    else if (answer->members.strangers && !answer->ttl_ms)
        replace_note_with_remark(row, "(free, but a member has a foreign key)");
    else if (answer->ttl_ms && lock->string)
        replace_note_with_remark(row, "(a string: perhaps no lock)");
}

/* ---- the last run ---- */

/* Sets the cells HOST and NOTE to the host and the note that are encoded in `name`. `name` is the
 * token or the holder name of a process, not a lock name. */
static void set_host_and_note_from_token(struct row *row, const char *name) {
    struct token_holder holder = {.host = "-"};

    token_read(name, &holder);
    set_cell(row, HOST, holder.host);
    set_cell(row, NOTE, holder.note);
}

static void set_host_remark(struct row *row, const char *what, const char *name, bool with_note) {
    struct token_holder holder = {.host = "an unknown host"};
    char text[TOKEN_HOST_BYTES + NOTE_MAX_BYTES + 40];

    token_read(name, &holder);
    with_note = with_note && *holder.note;
    snprintf(text, sizeof text, "(%s on %s%s%s)", what, holder.host, with_note ? ": " : "",
             with_note ? holder.note : "");
    text_printable(row->remark, sizeof row->remark, text);
}

static void set_holder_died_remark(struct row *row, const struct last_result *history) {
    bool is_pause = last_result_is_expired_pause(history);

    set_host_remark(row, is_pause ? "a lease expired" : "died", history->dead, is_pause);
}

static void set_result_cell(struct row *row, const struct last_result *history) {
    const struct run_result *run = &history->last;
    char end[LAST_RESULT_END_BYTES], *comma;

    if (!history->has_run) {
        set_cell(row, RESULT, history->stale ? "no result" : "-");
        return;
    }
    last_result_format_end(end, run);
    comma = strchr(end, ',');
    if (row->form == ROW_BRIEF && comma) /* keep the outcome, and drop the exit status */
        *comma = '\0';
    snprintf(row->cell[RESULT], CELL_BYTES, "%s%s", end,
             history->stale && row->form != ROW_BRIEF ? " (stale)" : "");
    if (history->stale && row->form == ROW_BRIEF)
        snprintf(row->remark, sizeof row->remark, "(stale)");
    if (history->stale || !last_result_is_success(run))
        row->red_column = RESULT;
}

static void fill_last_run_cells(struct row *row, const struct last_result *history) {
    const struct run_result *run = &history->last;
    struct token_holder author;

    set_host_and_note_from_token(row, history->has_run ? run->who : "");
    if (history->has_run && token_read(run->by, &author)) /* an operator ended the run: show why */
        set_cell(row, NOTE, author.note);
    set_age_cell(row, STARTED, history->has_run ? run->started_ms : 0);
    set_duration_cell(row, TOOK, history->has_run, run->duration_ms);
    set_result_cell(row, history);
    set_age_cell(row, SUCCESS, history->success_ms);
    snprintf(row->cell[SKIPS], CELL_BYTES, "%llu", (unsigned long long)history->skips);
}

static void fill_release_cells(struct row *row, const struct event *release) {
    set_host_and_note_from_token(row, release->of.who);
    set_age_cell(row, STARTED, release->of.started_ms);
    set_duration_cell(row, TOOK, true, release->of.duration_ms);
    timeline_format_result(row->cell[RESULT], release);
    *row->remark = '\0';
    row->red_column = event_is_failure(release) ? RESULT : COLUMNS;
}

static void fill_dead_holder_cells(struct row *row, const struct last_result *history) {
    set_host_and_note_from_token(row, history->dead);
    set_age_cell(row, STARTED, history->died_since_ms);
    set_cell(row, TOOK, "-");
    set_cell(row, RESULT, last_result_is_expired_pause(history) ? "expired" : "died");
    *row->remark = '\0';
    row->red_column = RESULT;
}

static void fill_failed_step_cells(struct row *row, const struct last_result *history) {
    const struct failed_step *step = &history->step;

    last_result_format_step(row->cell[RESULT],
                            row->form == ROW_BRIEF ? "" : last_result_end_after_step(history),
                            step->status);
    *row->remark = '\0';
    row->red_column = RESULT;
    if (history->has_run && history->last.fence == step->fence)
        return; /* the other cells are about this holder already */
    set_host_and_note_from_token(row, step->who);
    set_age_cell(row, STARTED, (int64_t)(step->fence / 1000));
    set_cell(row, TOOK, "-");
}

/* Shows the current holder in HOST and NOTE. If the last run failed on another host, a remark names
 * that host, so that the failure is not attributed to the current holder. `ended` is the holder of
 * the last run or release. */
static void set_host_and_note_to_current_holder(struct row *row, const struct answer *answer,
                                                const struct last_result *history,
                                                const char *ended) {
    const struct failed_step *step = last_result_failed_step(history);
    const char *last = step ? step->who : history->died ? history->dead : ended;
    struct token_holder holder = {.pid = 0}, former = {.pid = 0};

    token_read(holder_display_token(answer), &holder);
    set_host_and_note_from_token(row, holder_display_token(answer));
    set_note_to_current_holder(row, answer);
    if (row->red_column != RESULT || !token_read(last, &former) ||
        strcmp(former.host, holder.host) == 0)
        return;
    if (history->died && !step)
        set_holder_died_remark(row, history);
    else
        set_host_remark(row, "last run", last, false);
}

static void fill_runs_row(struct row *row, const struct answer *answer,
                          const struct scanned_lock *lock, bool late) {
    bool stopping = lock->stopping && lock->stopping >= answer->holding;
    bool paused = pause_read(answer->holder, NULL) != PAUSE_NONE;
    struct last_result history;
    const char *ended = history.last.who;
    struct event release;

    set_cell(row, STATE,
             stopping         ? "stopping"
             : paused         ? "paused"
             : answer->ttl_ms ? "held"
                              : "free");
    fill_last_run_cells(row, last_result_unpack(lock->history, &history));
    set_age_cell(row, DUE, history.due_ms);
    /* A release does not show that a failed run was made good. */
    if (lock->release.event && !last_result_failed_step(&history) &&
        (!history.has_run || last_result_is_success(&history.last))) {
        fill_release_cells(row, timeline_unpack(&lock->release, &release));
        ended = release.of.who;
    }
    if (history.died)
        fill_dead_holder_cells(row, &history);
    if (last_result_failed_step(&history))
        fill_failed_step_cells(row, &history);
    /* Show the current holder, unless the last result is the stop of that same holder: the row then
     * already has its host and the reason for the stop. */
    if (answer->ttl_ms && !paused && row->form != ROW_PLAIN &&
        !(answer->grant.stopping && history.has_run && history.last.fence == answer->fence))
        set_host_and_note_to_current_holder(row, answer, &history, ended);
    add_stopping_remark(row, answer, lock->stopping);
    if (late && last_result_is_due_despite_success(&history))
        append_remark(row, "(a run without --once does not count)");
    if (store_omits_history(answer))
        set_cells_unknown(row, HOST, SKIPS);
}

void row_fill(struct row *row, const struct list *list, const struct scanned_lock *lock) {
    struct answer answer;

    holder_unpack(lock->answer, &answer);
    replace_note_with_remark(row, "");
    row->holder_suffix_bytes = 0;
    row->colour = NULL;
    row->red_column = COLUMNS;
    set_cell(row, NAME, lock->key + strlen(list->scan->prefix));
    if (list->runs)
        fill_runs_row(row, &answer, lock, list->late);
    else
        fill_holder_row(row, &answer, lock);
    add_pause_remark(row, &answer, list->runs);
    add_grace_period_remark(row, &answer);
}
