/* second_line.c - finds out whether a locked script still holds its locks. */
#include "cli/script/second_line.h"

#include <stdlib.h>

#include "acquire/acquisition.h"
#include "base/words.h"
#include "cli/context/context.h"
#include "inherit/steps.h"

/* Asks the store, because a run hears of a release only a moment later. */
static bool is_gone(struct context *ctx) {
    const struct pick pick = context_pick_tokens(ctx, ctx->name, TO_CHECK);
    /* A caller may have written the store's URL in another way. */
    const struct inherited *run = pick.run || ctx->options->value[OPT_ANY]
                                      ? pick.run
                                      : inherited_find(inherited_all(), FROM_RUN, ctx->name, NULL);
    const struct inherited *holder = NULL;
    struct answer answer;
    struct error ignored;
    enum outcome outcome;

    if (!run)
        return false;
    outcome = context_open_store(ctx, &ignored);
    if (outcome == DONE)
        outcome = find_inherited_token_holding_lock(ctx->at, &ctx->loop, &pick,
                                                    (struct request){.kind = REQ_PEEK, .token = ""},
                                                    connect_deadline_ms(&ctx->connect), &holder,
                                                    &answer, &ignored);
    if (outcome == LOST) /* `vlock stop` leaves the lock to the script's trap */
        return !(answer.grant.stopping && answer.fence == run->lock.fence);
    return outcome != DONE && step_has_published_loss(run);
}

static bool has_lost(const struct options *options, char *name, const struct startup_state *found) {
    char *operands[] = {name, NULL};
    struct options of_name = *options;
    struct context ctx = {0};
    struct error ignored;
    bool is_lost;

    of_name.operands = operands;
    of_name.is_script = true;
    of_name.value[OPT_QUIET] = "";
    is_lost = context_init(&ctx, &of_name, found, false, &ignored) == DONE && is_gone(&ctx);
    context_close(&ctx);
    return is_lost;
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
    return inherited_read(options, why);
}

enum outcome second_line_check(const struct options *options, const struct shell *shell,
                               const struct startup_state *found, struct error *why) {
    char *const *names = options->lock_count ? options->locks : options->operands;
    unsigned count = options->lock_count ? options->lock_count : 1;
    struct options line = *options;

    if (!line.inherited.in_run && recall_runs(&line, shell, why) != DONE)
        return FAILED;
    for (unsigned i = 0; i < count && !options->value[OPT_OVERLAP]; i++)
        if (has_lost(&line, names[i], found))
            return error_set(why, LOST, EXIT_NOT_OWNED,
                             "this script has released or lost the lock '%s', and a second line "
                             "cannot take it again: put the later part under vlock run NAME -- "
                             "COMMAND",
                             names[i]);
    return DONE;
}
