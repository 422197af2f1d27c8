/* cmd_extend.c - vlock extend: adds to a lease's remaining time, or replaces that time. */
#include "base/clock.h"
#include "base/duration.h"
#include "base/text.h"
#include "cli/command.h"
#include "cli/context/context.h"
#include "lock/holder.h"
#include "lock/token.h"

static enum outcome send_extend(struct context *ctx, int64_t ms, struct error *why) {
    char id[REQUEST_ID_BYTES + 1], holder[HOLDER_BYTES], left[HOLDER_WHEN_BYTES];
    /* Inside `vlock run`, never shorten the lease: the run relies on the expiry that the store last
     * reported to it. */
    enum request_kind set =
        inherited_is_enclosing_run(ctx->name, ctx->token) ? REQ_RENEW : REQ_RESET;
    enum request_kind kind = ctx->options->value[OPT_REPLACE] ? set : REQ_EXTEND;
    struct request request = {.kind = kind,
                              .token = ctx->token,
                              /* A renewal has no request ID here: only the run knows its own ID. */
                              .id = kind == REQ_RENEW ? NULL : id,
                              .ttl_ms = ms};
    struct answer answer;
    enum outcome outcome;

    if (token_make_id(id, why) != DONE)
        return FAILED;
    outcome = context_request(ctx, &request, &answer, why);
    if (outcome == DONE) {
        holder_format_ttl(left, answer.ttl_ms);
        message_event(&ctx->messages, "extended, %s", left);
    }
    if (outcome != LOST)
        return outcome;
    context_describe_loss(ctx, &answer, holder);
    return error_set(why, LOST, EXIT_NOT_OWNED, "lock lost, nothing extended: %s", holder);
}

static enum outcome extend_lease(struct context *ctx, struct error *why) {
    const char *given = ctx->options->operands[1];
    enum outcome outcome;
    int64_t ms = -1;

    if (token_read(given, &(struct token_holder){0}) ||
        (!duration_parse(given, &ms) && context_has_token_as_name(ctx)))
        return error_set(why, FAILED, EXIT_USAGE,
                         "NAME or DUR is missing: write vlock extend NAME DUR TOKEN");
    if (!duration_parse(given, &ms) || ms == 0)
        return error_set(why, FAILED, EXIT_USAGE, "bad DUR '%s': %s", text_cut_password(given),
                         duration_error_advice(given, false, DURATION_FORM));
    outcome = context_find_token(ctx, TO_EXTEND, why);
    if (outcome != DONE)
        return outcome;
    if (context_open_store(ctx, why) != DONE)
        return FAILED;
    return send_extend(ctx, ms, why);
}

int cmd_extend(const struct options *options, const struct startup_state *found) {
    struct error why = {0};
    struct context ctx = {0};
    enum outcome outcome = context_init(&ctx, options, found, false, &why);

    if (outcome == DONE)
        outcome = extend_lease(&ctx, &why);
    return context_end(&ctx, outcome, &why);
}
