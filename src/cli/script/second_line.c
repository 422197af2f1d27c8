/* second_line.c - finds out whether a locked script has released one of its locks. */
#include "cli/script/second_line.h"

#include <stdlib.h>

#include "acquire/acquisition.h"
#include "base/clock.h"
#include "base/words.h"
#include "cli/context/context.h"
#include "inherit/steps.h"

/* The line may be part of a trap that has only seconds left, so it never waits for an outage. */
enum { ASK_MS = 500, GUARD_POLL_MS = 10 };

/* Returns DONE if one of the script's tokens holds the lock, LOST if none does, and FAILED if the
 * store does not answer in time. */
static enum outcome ask_store(struct context *ctx, const struct pick *pick, int64_t deadline_ms,
                              struct answer *answer) {
    const struct request peek = {.kind = REQ_PEEK, .token = "", .retry.patient = true};
    const struct inherited *holder = NULL;
    struct error ignored;

    ctx->connect.connect_timeout_ms = ASK_MS;
    if (clock_now_ms() >= deadline_ms || context_open_store(ctx, &ignored) != DONE)
        return FAILED;
    return find_inherited_token_holding_lock(ctx->at, &ctx->loop, pick, peek, deadline_ms, &holder,
                                             answer, &ignored);
}

/* The store knows first that the lock is gone, but only the run can tell a release from a loss. */
static bool is_released(struct context *ctx, int64_t deadline_ms) {
    const struct pick pick = context_pick_tokens(ctx, ctx->name, TO_CHECK);
    /* A caller may have written the store's URL in another way. */
    const struct inherited *run = pick.run || ctx->options->value[OPT_ANY]
                                      ? pick.run
                                      : inherited_find(inherited_all(), FROM_RUN, ctx->name, NULL);
    struct answer answer = {0};
    enum outcome outcome;
    enum grant_end end;

    if (!run)
        return false;
    outcome = ask_store(ctx, &pick, deadline_ms, &answer);
    if (outcome == DONE)
        return false;
    deadline_ms = clock_now_ms() + ASK_MS;
    while ((end = step_published_end(run)) == GRANT_LASTS && outcome == LOST &&
           clock_now_ms() < deadline_ms)
        loop_sleep(&ctx->loop, clock_now_ms() + GUARD_POLL_MS);
    /* If the run stays silent, the fence shows that the store has not merely lost its data. */
    return end == GRANT_RELEASED || (end == GRANT_LASTS && outcome == LOST && answer.fence &&
                                     answer.fence >= run->lock.fence);
}

static bool has_released(const struct options *options, char *name,
                         const struct startup_state *found, int64_t deadline_ms) {
    char *operands[] = {name, NULL};
    struct options of_name = *options;
    struct context ctx = {0};
    struct error ignored;
    bool is_gone;

    of_name.operands = operands;
    of_name.is_script = true;
    of_name.value[OPT_QUIET] = "";
    of_name.verbose = 0;
    is_gone = context_init(&ctx, &of_name, found, false, &ignored) == DONE &&
              is_released(&ctx, deadline_ms);
    context_close(&ctx);
    return is_gone;
}

/* The script may have unset the variables of its run, but the shell was started with them. */
static enum outcome recall_runs(struct options *options, const struct shell *shell,
                                struct error *why) {
    static const char *const variables[] = {"VLOCK_HELD", "VLOCK_TERMS"};

    for (size_t i = 0; i < sizeof variables / sizeof *variables; i++) {
        const char *value = words_getenv(shell->env, variables[i]);

        if (value && setenv(variables[i], value, 1) != 0)
            return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    }
    return inherited_add_runs(options, why);
}

enum outcome second_line_check(const struct options *options, const struct shell *shell,
                               const struct startup_state *found, struct error *why) {
    char *const *names = options->lock_count ? options->locks : options->operands;
    unsigned count = options->lock_count ? options->lock_count : 1;
    struct options line = *options;
    int64_t deadline_ms = clock_now_ms() + ASK_MS;

    if (!line.inherited.in_run && recall_runs(&line, shell, why) != DONE)
        return FAILED;
    for (unsigned i = 0; i < count && !options->value[OPT_OVERLAP]; i++)
        if (has_released(&line, names[i], found, deadline_ms))
            return error_set(why, LOST, EXIT_NOT_OWNED,
                             "this script has released or lost the lock '%s', and a second line "
                             "cannot take it again: put the later part under vlock run NAME -- "
                             "COMMAND",
                             names[i]);
    return DONE;
}
