/* option_deps_test.c - which options of a run have no effect if it reuses the lock of a caller. */
#include "cli/acquire/option_deps.h"

#include "captured.h"
#include "check.h"

static const struct reentry of_run = {.is_borrowed = true}, of_script = {.is_borrowed = false};

static struct options with(enum option option, const char *value) {
    struct options options = {.command = "run"};

    options.value[option] = value;
    return options;
}

/* Returns true if the run warns, and does so about `option`. */
static bool warns(struct options options, struct reentry reentry, enum option option) {
    static struct context ctx = {.name = "n", .token = "held", .messages.forward = capture};
    char words[64];

    *captured = '\0';
    ctx.options = &options;
    option_deps_warn_ignored_on_reentry(&ctx, &reentry);
    ctx.options = NULL;
    snprintf(words, sizeof words, "--%s has no effect", option_rows[option].name);
    return strstr(captured, words) != NULL;
}

static bool is_silent(struct options options, struct reentry reentry) {
    return !warns(options, reentry, OPT_TTL) && !*captured;
}

static void test_options_of_holder(void) {
    static const struct {
        const char *value, *other_value; /* the latter is NULL for a flag */
        enum option option;
        bool works_in_step;
    } rows[] = {{"warn", "stop", OPT_ON_LOST, true},
                {"INT", "HUP", OPT_SIGNAL, true},
                {"1s", "2s", OPT_KILL_AFTER, true},
                {"", NULL, OPT_LEAVE_CHILDREN, true},
                {"1h", "2h", OPT_ONCE, false},
                {"", NULL, OPT_OVERLAP, false},
                {"", NULL, OPT_LATEST, false},
                {"1", "2", OPT_SERIAL, false},
                {"", NULL, OPT_PREEMPT, false},
                {"1h", "2h", OPT_HOLD_FOR, false},
                {"1h", "2h", OPT_PAUSE_ON_FAILURE, false},
                {"1h", "2h", OPT_PAUSE_UNLESS_DONE, false}};
    const size_t count = sizeof rows / sizeof *rows;
    char digest[OPTION_DIGEST_BYTES];
    const struct reentry of_outer = {.is_borrowed = true, .digest = digest};

    for (size_t i = 0; i < count; i++) {
        const enum option option = rows[i].option;
        const struct options options = with(option, rows[i].value);
        struct options outer = with(option, rows[i].other_value);

        check(warns(options, of_run, option), "--%s has no effect in a run",
              option_rows[option].name);
        check(warns(options, of_script, option) != rows[i].works_in_step, "in a step it has %s",
              rows[i].works_in_step ? "one" : "none");
        for (size_t k = 0; k < count; k++)
            if (k != i)
                outer.value[rows[k].option] = rows[k].value;
        option_deps_digest(digest, &outer);
        check(warns(options, of_outer, option), "the outer run's other options do not excuse it");
        outer.value[option] = rows[i].value;
        option_deps_digest(digest, &outer);
        check(is_silent(options, of_outer), "the same option with the same value does");
    }
    check(!*option_deps_digest(digest, &(struct options){.value[OPT_TTL] = "1h"}),
          "without such an option, the digest is empty");
}

static void test_terms_of_lock(void) {
    struct options options = with(OPT_SIGNAL, "INT");

    options.value[OPT_KILL_AFTER] = "1s";
    options.value[OPT_MAX_RUNTIME] = "1h";
    check(is_silent(options, of_run), "--signal and --kill-after serve an inner --max-runtime");
    check(warns(with(OPT_TTL, "1h"), of_run, OPT_TTL), "-t has no effect in a run");
    check(is_silent(with(OPT_TTL, "1h"), of_script), "but it has in a step");
    check(is_silent(with(OPT_TTL, "1h"), (struct reentry){.is_borrowed = true, .has_ttl = true}) &&
              is_silent(with(OPT_PAUSE_UNLESS_DONE, "1h"), (struct reentry){.has_pause = true}),
          "the TTL or pause that the lock has already gets no warning");
    check(is_silent(with(OPT_TOKEN, "held"), of_run), "neither does the token that holds it");
    options = with(OPT_TOKEN, "other");
    check(warns(options, of_run, OPT_TOKEN), "another token does");
    options.value[OPT_TOKEN_ENV] = "VARIABLE";
    check(warns(options, of_run, OPT_TOKEN_ENV), "with the option that has named it");
}

int main(void) {
    test_options_of_holder();
    test_terms_of_lock();
    return check_done();
}
