/* cmd_session.c - vlock session: reads the settings, and then serves lock requests from stdin
 * (session/session.h). */
#include <string.h>
#include <unistd.h>

#include "base/output.h"
#include "cli/command.h"
#include "cli/context/context.h"
#include "conf/files/config.h"
#include "conf/settings.h"
#include "keeper/keeper.h"
#include "proc/interrupt.h"
#include "session/session.h"

/* The session's callback for writing messages. It never waits for stderr, because a blocked write
 * would delay the renewal of leases. */
static bool write_without_blocking(const void *by, const char *bytes, size_t length, bool needed) {
    (void)by;
    (void)needed;
    output_stderr(bytes, length, 0);
    return true;
}

static enum outcome read_settings(struct session_settings *out, struct context *ctx,
                                  struct error *why) {
    const struct options *options = ctx->options;
    pid_t process = getppid();
    int64_t wait_ms;

    if (ctx->found->closed[1])
        return error_set(why, FAILED, EXIT_CANNOT_WRITE,
                         "stdout is closed, so the answers would be lost: open it");
    if (settings_ttl(options, context_pick_tokens(ctx, ctx->name, TO_AWAIT).ttl_is_of_another,
                     &out->ttl_ms, &(bool){false}, why) != DONE ||
        settings_duration(options, OPT_GRACE, &out->grace_ms, why) != DONE)
        return FAILED;
    /* Every request reads these settings again. Check them now, so that a bad value is reported at
     * startup. */
    if (settings_wait(options, &wait_ms, why) != DONE || inherited_check_well_formed(why) != DONE)
        return FAILED;
    if (options->value[OPT_KEEP_ALIVE] &&
        keeper_watch_process(&ctx->loop, options, &process, &(int){-1}, why) != DONE)
        return FAILED;
    out->pid = (long)(process > 0 ? process : getpid());
    out->json = options->value[OPT_JSON] != NULL;
    out->progress = options->value[OPT_PROGRESS] != NULL;
    out->tokens = options->value[OPT_TOKENS] != NULL;
    return DONE;
}

int cmd_session(const struct options *options, const struct startup_state *found) {
    struct context ctx = {0};
    struct session_settings settings = {0};
    struct interrupt interrupt = {0};
    struct error why = {0};
    int status;

    if (context_init_without_name(&ctx, options, found, &why) != DONE ||
        read_settings(&settings, &ctx, &why) != DONE ||
        config_check_defaults(options, &why) != DONE || context_open_store(&ctx, &why) != DONE)
        return context_end(&ctx, FAILED, &why);
    ctx.messages.json = false; /* --json applies to the answers; stderr stays plain text */
    ctx.messages.forward = write_without_blocking;
    settings.store = ctx.store;
    settings.files = options->files;
    settings.loop = &ctx.loop;
    settings.messages = &ctx.messages;
    settings.connect = &ctx.connect;
    settings.prefix = ctx.prefix;
    settings.events = context_event_log(&ctx, &ctx.messages);
    settings.events.stdout_taken = !options->value[OPT_LOG];
    settings.events.hurried = true;
    settings.display = ctx.address.display;
    settings.store_url = address_display_with_user(&ctx.address);
    status = session_serve(&settings, &interrupt.signo);
    context_close(&ctx);
    return interrupt.signo
               ? child_reraise_sigint(interrupt_status(&interrupt, &ctx.loop), found, &ctx.loop)
               : status;
}
