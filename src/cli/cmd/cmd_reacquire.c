/* cmd_reacquire.c - vlock reacquire: sets a lease back to its full time to live. */
#include "cli/command.h"
#include "cli/context.h"
#include "conf/settings.h"
#include "lock/enclosing.h"
#include "lock/holder.h"

/* Sets *ttl_ms to -t, else to the TTL in the token file, else to VLOCK_TTL, else to the default. */
static enum outcome full_ttl(const struct context *ctx, int64_t *ttl_ms, struct error *why) {
    bool given;

    if (settings_ttl(ctx->options, context_environment_is_of_another(ctx), ttl_ms, &given, why) !=
        DONE)
        return FAILED;
    if (!ctx->options->value[OPT_TTL] && ctx->file.ttl_ms)
        *ttl_ms = ctx->file.ttl_ms;
    return *ttl_ms == TTL_NONE && ctx->options->value[OPT_TTL]
               ? error_set(why, FAILED, EXIT_USAGE, STORE_RESET_TO_NONE)
               : DONE;
}

/* The lock was acquired without a TTL, so there is none to go back to. It may be lost, though, or
 * have got a TTL since. */
static enum outcome explain_endless(struct context *ctx, struct error *why) {
    struct request request = {.kind = ASK_PEEK, .token = ctx->token};
    struct answer answer;
    enum outcome outcome = context_ask(ctx, &request, &answer, why);
    char holder[HOLDER_BYTES];

    if (outcome == LOST) {
        holder_describe_instead(holder, sizeof holder, &answer, ctx->address.kind != ADDRESS_LOCAL);
        return error_set(why, LOST, EXIT_NOT_OWNED, "not owned, nothing reset: %s", holder);
    }
    if (outcome != DONE)
        return outcome;
    return answer.ttl_ms == TTL_NONE
               ? error_set(why, FAILED, EXIT_DATA, STORE_ENDLESS)
               : error_set(why, FAILED, EXIT_DATA, "the TTL to go back to is none: use -t");
}

static enum outcome ask_to_reset(struct context *ctx, int64_t ttl_ms, struct error *why) {
    bool recover = ctx->options->value[OPT_RECOVER] != NULL && ctx->fence != 0;
    /* Inside `vlock run` the lease must not get shorter: run trusts what the store told it. */
    bool inside = enclosing_has(ctx->name, ctx->token);
    enum request_kind kind = recover ? ASK_RECOVER : ASK_RESET;
    struct request request = {.kind = inside ? ASK_RENEW : kind,
                              .token = ctx->token,
                              .ttl_ms = ttl_ms,
                              .fence = ctx->fence};
    struct answer answer;
    enum outcome outcome = context_ask(ctx, &request, &answer, why);
    const char *reason = "";
    char holder[HOLDER_BYTES];

    if (outcome == LOST && inside && recover && answer.ttl_ms == 0) {
        request.kind = ASK_RECOVER;
        outcome = context_ask(ctx, &request, &answer, why);
    }
    if (outcome != LOST)
        return outcome;
    if (ctx->options->value[OPT_RECOVER] && answer.ttl_ms == 0 && !(recover && answer.forgotten))
        reason = recover ? ": it was released, or another vlock has held it since"
                         : ": a token without its fence cannot be recovered: use --token-file";
    if (*reason)
        holder_describe(holder, sizeof holder, &answer);
    else
        holder_describe_instead(holder, sizeof holder, &answer, ctx->address.kind != ADDRESS_LOCAL);
    return error_set(why, LOST, EXIT_NOT_OWNED, "not owned, nothing reset: %s%s", holder, reason);
}

static enum outcome reacquire(struct context *ctx, struct error *why) {
    enum outcome outcome = context_token(ctx, why);
    int64_t ttl_ms;

    if (outcome != DONE)
        return outcome;
    if (full_ttl(ctx, &ttl_ms, why) != DONE)
        return FAILED;
    context_keep_file(ctx);
    if (context_store(ctx, why) != DONE)
        return FAILED;
    if (ctx->options->value[OPT_RECOVER] && !store_can(ctx->store, STORE_CAN_RECOVER))
        return error_set(why, FAILED, EXIT_USAGE,
                         "a quorum cannot tell whether another client has held the lock since: "
                         "leave out --recover");
    return ttl_ms == TTL_NONE ? explain_endless(ctx, why) : ask_to_reset(ctx, ttl_ms, why);
}

int cmd_reacquire(const struct options *options, const struct child_found *found) {
    struct error why = {0};
    struct context ctx = {0};
    enum outcome outcome = context_open(&ctx, options, found, false, &why);

    if (outcome == DONE)
        outcome = reacquire(&ctx, &why);
    return context_end(&ctx, outcome, &why);
}
