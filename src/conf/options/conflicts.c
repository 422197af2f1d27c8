/* conflicts.c - the table of the options that exclude each other. */
#include "conf/options/conflicts.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define OF(...)  ((const enum option[]){__VA_ARGS__, OPTIONS})
#define NEWEST   OPT_LATEST, OPT_SERIAL, OPT_PREEMPT
#define USE_ONE  ": use one of them"
#define NEST     ": nest one run in the other"
#define ONE_LOCK " works with one lock only: take the others with a nested vlock run"
#define NEST_IN_ONCE(option)                                                                     \
    " needs an exclusive lock: nest two runs with different names, as in 'vlock run --once day " \
    "JOB -- vlock run " option " NAME -- CMD'"

static bool is_number_above_one(const char *text) {
    unsigned long long number;

    return text && text_parse_number(text, UINT64_MAX, &number) && number > 1;
}

static bool allows_several_holders(const struct options *options) {
    return options->value[OPT_SHARED] || is_number_above_one(options->value[OPT_SLOTS]);
}

static bool takes_several_slots(const struct options *options) {
    return is_number_above_one(options->value[OPT_TAKE]);
}

static bool outlives_its_lock(const struct options *options) {
    return options->value[OPT_ON_LOST] && strcmp(options->value[OPT_ON_LOST], "warn") == 0;
}

/* Returns true if --token was given explicitly, and not just set from --token-env by
 * options_resolve_token_env(). */
static bool has_both_token_options(const struct options *options) {
    return options->value[OPT_TOKEN] != getenv(options->value[OPT_TOKEN_ENV]);
}

/* Each option in `ones` conflicts with each option in `others`. The first matching row is
 * reported. */
static const struct conflict {
    const enum option *ones, *others;
    bool (*applies)(const struct options *); /* an additional condition, or NULL */
    /* The end of the error message. If it begins with a space, the name of the option from `ones`
     * is prepended. */
    const char *reason;
} conflicts[] = {
    {OF(OPT_NONBLOCK), OF(OPT_WAIT), NULL, "use one of them"},
    {OF(OPT_PROMOTE), OF(OPT_REMOVE, OPT_CLEAR), NULL, "use one of them"},
    {OF(OPT_REMOVE), OF(OPT_CLEAR), NULL, "use one of them"},
    {OF(OPT_TOKEN), OF(OPT_TOKEN_ENV), has_both_token_options, "each names the token" USE_ONE},
    {OF(OPT_SHARED), OF(OPT_SLOTS), NULL, "--shared lets any number in, --slots at most N" USE_ONE},
    {OF(OPT_ANY), OF(OPT_LOCK), NULL, "--any takes one of its locks, and -l all" NEST},
    {OF(OPT_ANY), OF(OPT_TAKE, OPT_SLOTS, OPT_SHARED), NULL, "--any takes one whole lock" NEST},
    {OF(OPT_ANY), OF(OPT_REENTER, OPT_ONCE, NEWEST), NULL, "that option needs one NAME" NEST},
    {OF(OPT_PAUSE_ON_FAILURE), OF(OPT_ONCE, OPT_HOLD_FOR), NULL,
     "each decides when the next run may start" USE_ONE},
    {OF(OPT_PAUSE_ON_FAILURE), OF(OPT_REENTER, OPT_LOCK, OPT_SHARED, OPT_SLOTS), NULL,
     "a pause needs one exclusive lock that this run acquires itself" USE_ONE},
    {OF(OPT_PAUSE_UNLESS_DONE), OF(OPT_ONCE, OPT_HOLD_FOR, OPT_PAUSE_ON_FAILURE), NULL,
     "each decides when the next run may start" USE_ONE},
    {OF(OPT_PAUSE_UNLESS_DONE), OF(OPT_REENTER, OPT_LOCK, OPT_ANY, OPT_SHARED, OPT_SLOTS), NULL,
     " needs one exclusive lock that this command acquires itself" USE_ONE},
    {OF(OPT_DURING_PAUSE), OF(OPT_REENTER, OPT_LOCK, OPT_ANY, OPT_SHARED, OPT_SLOTS), NULL,
     " needs one exclusive lock that this run acquires itself" USE_ONE},
    {OF(OPT_DURING_PAUSE), OF(OPT_ONCE, OPT_HOLD_FOR, NEWEST), NULL,
     " is for a repair, which has no place among the runs of a job" USE_ONE},
    {OF(OPT_ONCE), OF(OPT_SHARED), NULL, NEST_IN_ONCE("-s")},
    {OF(OPT_ONCE), OF(OPT_SLOTS), allows_several_holders, NEST_IN_ONCE("--slots N")},
    {OF(NEWEST), OF(OPT_SHARED, OPT_SLOTS), allows_several_holders,
     " needs an exclusive lock" USE_ONE},
    {OF(NEWEST), OF(OPT_LOCK), NULL, ONE_LOCK},
    {OF(OPT_ONCE, NEWEST), OF(OPT_REENTER), NULL,
     " needs a lock that this run acquires itself" USE_ONE},
    {OF(OPT_ONCE), OF(OPT_HOLD_FOR), NULL,
     "holding on to the lock would block the retry of a failed job" USE_ONE},
    {OF(OPT_TAKE), OF(OPT_LOCK), takes_several_slots, "--take above 1" ONE_LOCK},
    {OF(OPT_TAKE), OF(OPT_TOKEN_ENV, OPT_TOKEN), takes_several_slots,
     "each slot of --take needs a token of its own" USE_ONE},
    {OF(OPT_HOLD_FOR), OF(OPT_REENTER), NULL,
     " needs a lock that this run acquires itself" USE_ONE},
    {OF(OPT_LOCK), OF(OPT_REENTER), NULL, "a step runs under one lock: nest one run for each"},
    {OF(OPT_WAIT_CHILDREN), OF(OPT_LEAVE_CHILDREN), NULL,
     " keeps the lock for background processes, and --leave-children releases it" USE_ONE},
    {OF(OPT_STOP_CHILDREN), OF(OPT_WAIT_CHILDREN, OPT_LEAVE_CHILDREN), NULL,
     "each decides what becomes of background processes" USE_ONE},
    {OF(OPT_OVERLAP), OF(OPT_LOCK, OPT_ON_LOST), NULL,
     "with --overlap the command runs without a lock" USE_ONE},
    {OF(OPT_TRIES), OF(OPT_OVERLAP), NULL,
     "with --overlap the command starts only once in a period, even if it fails" USE_ONE},
    {OF(OPT_PREEMPT), OF(OPT_ON_LOST), outlives_its_lock,
     "with 'warn', a later run could not stop this one, and would run beside it: leave out "
     "--on-lost, or use --latest"},
    {OF(OPT_SYSTEM), OF(OPT_NO_SYSTEM), NULL, "the jobs have a user, or they have none" USE_ONE},
};

/* Returns the first option in `list` that was given or equals `added`; OPTIONS if there is none. */
static enum option find_first_given_option(const struct options *options, const enum option *list,
                                           enum option added) {
    while (*list != OPTIONS && *list != added && !options->value[*list])
        list++;
    return *list;
}

/* Checks for conflicts as if the option `added` were given too. Pass OPTIONS to add none. */
static enum outcome check_conflicts(const struct options *options, enum option added,
                                    struct error *why) {
    for (size_t i = 0; i < sizeof conflicts / sizeof *conflicts; i++) {
        const struct conflict *row = &conflicts[i];
        enum option one = find_first_given_option(options, row->ones, added);
        enum option other = find_first_given_option(options, row->others, added);
        char display[2][OPTION_DISPLAY_BYTES];

        if (one == OPTIONS || other == OPTIONS || (row->applies && !row->applies(options)))
            continue;
        options_display_name(options, one, display[0]);
        options_display_name(options, other, display[1]);
        return error_set(why, FAILED, EXIT_USAGE, "%s and %s do not go together: %s%s", display[0],
                         display[1], *row->reason == ' ' ? display[0] : "", row->reason);
    }
    return DONE;
}

enum outcome conflicts_check(const struct options *options, struct error *why) {
    return check_conflicts(options, OPTIONS, why);
}

bool conflicts_allow_option(const struct options *options, enum option advised) {
    return check_conflicts(options, advised, NULL) == DONE;
}
