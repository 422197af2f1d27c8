/* context_token.c - finds the token, and presents it to the store. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "cli/context_internal.h"
#include "cli/pairs.h"
#include "conf/settings.h"
#include "conf/stray.h"
#include "keep/turn.h"
#include "lock/token.h"
#include "proc/ancestors.h"

bool context_environment_is_of_another(const struct context *ctx) {
    return enclosing_is_of_another(ctx->name);
}

/* Returns the token file that the variables name for the lock of this command, or NULL. */
static const char *file_of_variables(const struct context *ctx) {
    static char room[TOKEN_MAX_BYTES + 1]; /* ctx->token_path may point here */

    return enclosing_token_file(ctx->name, room);
}

/* Reads a token file from the descriptor that `path` stands for. */
static enum outcome read_descriptor(struct context *ctx, int fd, const char *path,
                                    struct error *why) {
    char text[TOKENFILE_MAX_BYTES + 2];
    enum outcome outcome;
    ssize_t length = -1;

    if (tokenfile_is_inherited(fd))
        length =
            loop_read(&ctx->loop, fd, text, sizeof text - 1, connect_deadline_ms(&ctx->connect));
    else
        errno = EBADF;
    outcome = tokenfile_read(fd, path, text, length, &ctx->file, why);
    return outcome;
}

enum outcome context_token_file_busy(struct context *ctx, int64_t deadline_ms, struct error *why) {
    if (clock_now_ms() >= deadline_ms)
        return FAILED;
    if (loop_sleep(&ctx->loop, clock_now_ms() + TOKENFILE_BUSY_MS) == WAKE_STOP)
        return error_set(why, STOPPED, EXIT_BUSY, "stopped while waiting for the token file");
    return PENDING;
}

static enum outcome open_token_file(struct context *ctx, const char *path, struct tokenfile *file,
                                    struct tokenfile_hold *hold, struct error *why) {
    int64_t deadline_ms = connect_deadline_ms(&ctx->connect);
    enum outcome outcome;

    do
        outcome = tokenfile_open(path, file, hold, why);
    while (outcome == PENDING &&
           (outcome = context_token_file_busy(ctx, deadline_ms, why)) == PENDING);
    return outcome;
}

enum outcome context_hold_file(struct context *ctx, const char *path, struct tokenfile_hold *hold,
                               struct error *why) {
    struct tokenfile file;
    struct error failure;
    enum outcome outcome = open_token_file(ctx, path, &file, hold, &failure);

    if (outcome == STOPPED) {
        *why = failure;
        return STOPPED;
    }
    if (outcome == DONE && strcmp(file.token, ctx->token) != 0)
        tokenfile_close(hold);
    return DONE;
}

/* Another user could have written the file, so only its token counts. FAILED/77 if it names another
 * prefix than ours. */
static enum outcome check_doubtful_file(struct context *ctx, const char *path, struct error *why) {
    ctx->file.ttl_ms = 0;
    if (strcmp(ctx->file.prefix, ctx->prefix) == 0)
        return DONE;
    return error_set(why, FAILED, EXIT_REFUSED,
                     "the token file '%s' %s, so its prefix '%s' is not used: set it with --prefix",
                     path, ctx->file.doubt, ctx->file.prefix);
}

static enum outcome read_token_file(struct context *ctx, const char *path, struct error *why) {
    int fd = tokenfile_descriptor(path);
    enum outcome outcome = fd >= 0 ? read_descriptor(ctx, fd, path, why)
                                   : open_token_file(ctx, path, &ctx->file, &ctx->hold, why);

    if (outcome != DONE)
        return outcome;
    if (store_is_marker(ctx->file.token))
        return error_set(why, FAILED, EXIT_DATA, "bad token in '%s': " TOKEN_IS_MARKER, path);
    ctx->token_path = path;
    memcpy(ctx->token, ctx->file.token, sizeof ctx->token);
    if (ctx->file.bare)
        return DONE;
    if (strcmp(ctx->file.name, ctx->name) != 0)
        return error_set(why, FAILED, EXIT_DATA, "the token file '%s' is for the lock '%s'", path,
                         ctx->file.name);
    if (ctx->file.doubt)
        return check_doubtful_file(ctx, path, why);
    ctx->fence = ctx->file.fence;
    if (settings_find(ctx->options, OPT_PREFIX).level < LEVEL_ENVIRONMENT)
        return context_make_key(ctx, ctx->file.prefix, EXIT_DATA, why);
    if (strcmp(ctx->file.prefix, ctx->prefix) != 0)
        return error_set(why, FAILED, EXIT_DATA,
                         "the token file '%s' is for the prefix '%s', not '%s'", path,
                         ctx->file.prefix, ctx->prefix);
    return DONE;
}

/* Checks a value from the place `from` (in words). A token with a control character cannot come
 * from vlock, so there is nothing to ask the store about it. That is an error, even for owned. */
static enum outcome check_value(const char *value, const char *from, enum exit_status status,
                                struct error *why) {
    const char *stray = stray_bytes(value);

    if (!text_has_control(value))
        return DONE;
    return error_set(why, FAILED, status, "%s %s", from,
                     stray ? stray : "holds a control character: remove it");
}

static enum outcome take_token(struct context *ctx, const char *token, const char *from,
                               enum exit_status status, struct error *why) {
    enum outcome outcome = check_value(token, from, status, why);

    if (outcome != DONE)
        return outcome;
    if (!*token || strlen(token) > TOKEN_MAX_BYTES)
        return error_set(why, FAILED, status, "the token is empty or too long: 1 to %d bytes",
                         TOKEN_MAX_BYTES);
    if (store_is_marker(token))
        return error_set(why, FAILED, status, "bad %s: " TOKEN_IS_MARKER, from);
    ctx->token_from = from;
    text_copy(ctx->token, sizeof ctx->token, token, strlen(token));
    return DONE;
}

static enum outcome take_from_environment(struct context *ctx, struct error *why) {
    const char *token = getenv("VLOCK_TOKEN"), *fence = getenv("VLOCK_FENCE");
    const char *name = getenv("VLOCK_NAME");
    unsigned long long number;

    if (token && name && check_value(name, "VLOCK_NAME", EXIT_CONFIG, why) != DONE)
        return FAILED;
    if (!token || context_environment_is_of_another(ctx))
        return error_set(why, LOST, EXIT_NO_TOKEN,
                         "no token%s: name it with --token-file, --token, VLOCK_TOKEN_FILE or "
                         "VLOCK_TOKEN",
                         token ? " for this lock (VLOCK_TOKEN is for another lock, see VLOCK_NAME)"
                               : "");
    if (fence && !text_number(fence, UINT64_MAX, &number))
        return error_set(why, FAILED, EXIT_CONFIG, "VLOCK_FENCE is not a fence: '%s'", fence);
    if (fence)
        ctx->fence = number;
    if (name && strcmp(name, ctx->name) != 0) /* another lock of the same run */
        ctx->fence = enclosing_fence(ctx->name);
    return take_token(ctx, token, "VLOCK_TOKEN", EXIT_CONFIG, why);
}

static void forget_file(struct context *ctx) {
    struct setting prefix = settings_find(ctx->options, OPT_PREFIX);

    tokenfile_close(&ctx->hold);
    ctx->file = (struct tokenfile){.bare = false};
    ctx->token_path = NULL;
    ctx->fence = 0;
    ctx->has_second = false;
    context_make_key(ctx, prefix.value ? prefix.value : "", EXIT_BUG, NULL); /* was checked */
}

static enum outcome take_second(struct context *ctx, struct error *why) {
    forget_file(ctx);
    return take_from_environment(ctx, why);
}

/* Returns true if an option or a variable names another store than the token file does. */
static bool names_another_store(const struct context *ctx) {
    struct setting url = settings_find(ctx->options, OPT_URL);
    struct address address;
    bool another;

    if (url.level < LEVEL_ENVIRONMENT || !*ctx->file.store ||
        address_parse(url.value, &address, NULL) != DONE)
        return false;
    another = !address_is_store(&address, ctx->file.store);
    address_end(&address);
    return another;
}

/* Returns true if VLOCK_TOKEN is the caller's, and the script has named the token file later. A run
 * passes no VLOCK_TOKEN_FILE on. */
static bool is_inherited(const struct context *ctx, const char *token) {
    return enclosing_has(ctx->name, token) ||
           ancestors_had_before("VLOCK_TOKEN", "VLOCK_TOKEN_FILE");
}

/* A CI job exports VLOCK_TOKEN_FILE, and often VLOCK_NAME, for its own lock. A script in that job
 * may hold a second lock in VLOCK_TOKEN. */
static enum outcome read_file_of_variable(struct context *ctx, const char *path,
                                          struct error *why) {
    const char *token = getenv("VLOCK_TOKEN"), *name = getenv("VLOCK_NAME");
    enum outcome outcome = read_token_file(ctx, path, why);
    bool of_another = outcome == FAILED && ctx->token_path && why->status == EXIT_DATA;
    bool missing = outcome == FAILED && why->status == EXIT_NO_TOKEN;

    if (!token || strcmp(token, ctx->token) == 0)
        return outcome;
    if (!context_environment_is_of_another(ctx)) {
        bool may_stand_in = name && !(ctx->wants_own_token && is_inherited(ctx, token));

        ctx->has_second = outcome == DONE && may_stand_in;
        return of_another || (missing && may_stand_in) ||
                       (outcome == DONE && names_another_store(ctx))
                   ? take_second(ctx, why)
                   : outcome;
    }
    if (!of_another || !name || strcmp(name, ctx->file.name) != 0)
        return outcome;
    forget_file(ctx); /* VLOCK_NAME is that of the file, so it says nothing about VLOCK_TOKEN */
    return take_token(ctx, token, "VLOCK_TOKEN", EXIT_CONFIG, why);
}

enum outcome context_token(struct context *ctx, struct error *why) {
    const char *token = ctx->options->value[OPT_TOKEN];
    const char *option = ctx->options->value[OPT_TOKEN_FILE];
    const char *path = option ? option : file_of_variables(ctx);
    struct token_holder holder;

    if (token)
        return take_token(ctx, token, "--token", EXIT_USAGE, why);
    if (!path)
        return take_from_environment(ctx, why);
    if (!*path)
        return error_set(why, FAILED, EXIT_USAGE, "--token-file is empty: name a file");
    if (token_read(path, &holder))
        return error_set(why, FAILED, EXIT_USAGE,
                         "--token-file names a file, and this is a token: use VLOCK_TOKEN for it");
    return option ? read_token_file(ctx, path, why) : read_file_of_variable(ctx, path, why);
}

/* Returns true if `token` holds the lock, which the store has described as `seen`. That names only
 * one holder of a group. */
static bool holds(struct context *ctx, const char *token, const struct answer *seen,
                  int64_t deadline_ms) {
    struct request request = {.kind = ASK_PEEK, .token = token};
    struct answer answer;

    if (store_is_marker(token) || !*token || strlen(token) > TOKEN_MAX_BYTES)
        return false;
    return strcmp(seen->holder, token) == 0 ||
           (seen->holding > 1 &&
            turn_ask(ctx->at, &ctx->loop, &request, deadline_ms, &answer, NULL) == DONE);
}

enum outcome context_ask(struct context *ctx, const struct request *request, struct answer *out,
                         struct error *why) {
    int64_t deadline_ms = connect_deadline_ms(&ctx->connect);
    enum outcome outcome = turn_ask(ctx->at, &ctx->loop, request, deadline_ms, out, why);
    const char *second = ctx->has_second ? getenv("VLOCK_TOKEN") : NULL;

    if (outcome == LOST && second && holds(ctx, second, out, deadline_ms)) {
        tokenfile_close(&ctx->hold); /* the file may be of use elsewhere: it must stay */
        ctx->token_from = "VLOCK_TOKEN";
        text_copy(ctx->token, sizeof ctx->token, second, strlen(second));
        outcome = turn_ask(ctx->at, &ctx->loop, request, deadline_ms, out, why);
    }
    /* The default store is one for each user, so its answer says nothing about another's token. */
    if (outcome == LOST && ctx->token_path && ctx->file.doubt && !ctx->store_named)
        return error_set(why, FAILED, EXIT_REFUSED,
                         "the token file '%s' %s, and its token holds no such lock of this user on "
                         "this machine: name the store with -u or VLOCK_URL",
                         ctx->token_path, ctx->file.doubt);
    return outcome;
}

void context_keep_file(struct context *ctx) {
    tokenfile_unlock(&ctx->hold);
}

void context_shell_for(const struct context *ctx, const char *name, struct enclosing_shell *shell) {
    char room[TOKEN_MAX_BYTES + 1];
    const char *token = getenv("VLOCK_TOKEN"), *path = enclosing_token_file(name, room);
    const char *const *given = ctx->options->value;

    shell->can_reenter =
        strcmp(ctx->options->command, "run") == 0 && pairs_allow(ctx->options, OPT_REENTER);
    shell->is_acquire = strcmp(ctx->options->command, "acquire") == 0;
    if (token && !enclosing_is_of_another(name) && !store_is_marker(token))
        text_copy(shell->token, sizeof shell->token, token, strlen(token));
    if (path)
        tokenfile_peek(path, given[OPT_TOKEN_FILE], name, shell->file_token);
    if (store_is_marker(shell->file_token))
        *shell->file_token = '\0';
    /* A sharer may get a share of its own beside that script. */
    if (given[OPT_REENTER] || (!given[OPT_SHARED] && !given[OPT_SLOTS]))
        enclosing_outer_token(name, shell->outer_token);
}

void context_shell(struct context *ctx) {
    context_shell_for(ctx, ctx->name, &ctx->shell);
}

/* Reads VLOCK_TOKEN_FILE, and forgets it unless it has a token that may be for this lock. A file
 * for this NAME whose store or prefix a variable contradicts is refused: the step would run under
 * another lock than its job. An option, or VLOCK_TOKEN, says that another lock is meant. */
static enum outcome read_shell_file(struct context *ctx, struct error *why) {
    const char *path = file_of_variables(ctx), *const *given = ctx->options->value;
    enum outcome outcome;
    bool other_prefix, other_store;

    if (!path || tokenfile_descriptor(path) >= 0)
        return DONE;
    outcome = read_token_file(ctx, path, why);
    tokenfile_close(&ctx->hold);
    if (!ctx->token_path && why->status != EXIT_NO_TOKEN)
        message_warning(&ctx->messages, "VLOCK_TOKEN_FILE does not count: %s", why->text);
    other_prefix = outcome != DONE;
    other_store = !other_prefix && names_another_store(ctx);
    if (!*ctx->shell.file_token || !ctx->token_path || (other_prefix && given[OPT_PREFIX]) ||
        (other_store && given[OPT_URL]) || ((other_prefix || other_store) && *ctx->shell.token)) {
        forget_file(ctx);
        return DONE;
    }
    return outcome; /* context_store() refuses another store */
}

enum outcome context_store_of_shell(struct context *ctx, struct error *why) {
    bool named = settings_find(ctx->options, OPT_URL).level >= LEVEL_ENVIRONMENT;
    const char *prefix = ctx->prefix;
    char own[sizeof ctx->token];
    bool its_prefix, its_store;
    enum outcome outcome;

    memcpy(own, ctx->token, sizeof own);
    outcome = read_shell_file(ctx, why);
    memcpy(ctx->token, own, sizeof own);
    if (outcome != DONE || context_store(ctx, why) != DONE)
        return FAILED;
    its_prefix = strcmp(prefix, ctx->prefix) != 0;
    its_store = !named && ctx->scope.level == LEVEL_OPTION;
    ctx->led_by_file = its_prefix || its_store;
    if ((its_prefix && setenv("VLOCK_PREFIX", ctx->prefix, 1) != 0) ||
        (its_store && setenv("VLOCK_URL", ctx->file.store, 1) != 0))
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    return DONE;
}
