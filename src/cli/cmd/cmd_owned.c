/* cmd_owned.c - vlock owned: exits 0 if our token holds the lock, and 1 if not. */
#include <string.h>

#include "cli/command.h"
#include "cli/context/context.h"
#include "conf/stray.h"

/* Returns DONE if our token holds the lock, and LOST if it does not or there is no token. */
static enum outcome query_ownership(struct context *ctx, struct error *why) {
    struct request request = {.kind = REQ_PEEK, .token = ctx->token};
    struct answer answer;
    enum outcome outcome = context_find_token(ctx, TO_CHECK, why);

    if (outcome != DONE)
        return outcome;
    if (context_open_store(ctx, why) != DONE)
        return FAILED;
    return context_request(ctx, &request, &answer, why);
}

/* Returns true if the error `why` only comes from a VLOCK_TOKEN_FILE left over from a caller: the
 * file is for another lock, or a release has removed it. A missing file counts only if its path is
 * absolute, because a relative path may just be wrong after a `cd`. */
static bool is_error_from_inherited_token_file(const struct context *ctx, const struct error *why) {
    const char *path = inherited_all()->path;

    if (!path || stray_describe_any(path) || ctx->options->value[OPT_TOKEN_FILE] ||
        context_has_token_as_name(ctx))
        return false;
    return why->status == EXIT_NO_TOKEN
               ? *path == '/'
               : why->status == EXIT_DATA && *ctx->file.name && ctx->token_path &&
                     strcmp(ctx->file.name, ctx->name) != 0;
}

int cmd_owned(const struct options *options, const struct startup_state *found) {
    struct error why = {0};
    struct context ctx = {0};
    enum outcome outcome = context_init(&ctx, options, found, false, &why);

    if (outcome == DONE)
        outcome = query_ownership(&ctx, &why);
    if (outcome == LOST) {
        context_print_token_hint(&ctx);
        context_close(&ctx);
        return EXIT_NO;
    }
    /* This just means "not owned": keep the exit status, but print the error only with -v. */
    if (outcome == FAILED && is_error_from_inherited_token_file(&ctx, &why)) {
        message_event(&ctx.messages, "%s", why.text);
        context_close(&ctx);
        return (int)why.status;
    }
    return context_end(&ctx, outcome, &why);
}
