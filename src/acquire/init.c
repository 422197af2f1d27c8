/* init.c - allocates and initializes a struct lock for each lock or slot of a plan. */
#include <stdio.h>
#include <stdlib.h>

#include "acquire/acquisition.h"
#include "lock/token.h"

static bool is_held_by_enclosing_run(const char *name, const char *holder) {
    return inherited_find_holder(name, holder) != NULL;
}

/* Returns FAILED/64 if the plan needs a feature that the store lacks. */
static enum outcome check_store_features(const struct acquisition *acq, const struct store *store,
                                         struct error *why) {
    const struct {
        bool is_needed;
        enum store_ability ability;
        const char *what;
    } needs[] = {
        {acq->plan.terms.limit > 1, STORE_CAN_GROUP, "has no shared locks and no slots"},
        {acq->plan.terms.ttl_ms == TTL_NONE, STORE_CAN_ENDLESS,
         "has no locks without a TTL (-t none)"},
        {acq->plan.job.latest, STORE_CAN_STOP, "does not support --latest, --serial and --preempt"},
        {acq->plan.terms.tries != NULL, STORE_CAN_STOP, "keeps no failures for --tries to count"},
        {acq->plan.job.during != NULL, STORE_CAN_STOP, "does not support --during-pause"},
        {acq->plan.job.unless != NULL, STORE_CAN_STOP, "does not support --pause-unless-done"},
    };

    for (size_t i = 0; i < sizeof needs / sizeof *needs; i++)
        if (needs[i].is_needed && !store_can(store, needs[i].ability))
            return error_set(why, FAILED, EXIT_USAGE,
                             "a quorum %s: use one server, a cluster or Sentinels for that",
                             needs[i].what);
    return DONE;
}

/* Storage for the key and token of each lock or slot after the first. */
struct extra_lock {
    char key[KEY_MAX_BYTES + 1], token[TOKEN_MAX_BYTES + 1];
};

/* Initializes member `i` (at least 1) of the set. A slot of --take has the name of the first lock
 * but its own token. A lock of -l or --any has its own name but the same token. */
static enum outcome init_extra_lock(struct acquisition *acq, unsigned i, struct error *why) {
    struct extra_lock *extra = &acq->extra[i - 1];
    bool is_slot = acq->set.kind == SET_SLOTS;
    const char *name = acq->plan.names[is_slot ? 0 : i];
    struct lock_terms terms = acq->plan.terms;
    struct store_lock *at;

    if (snprintf(extra->key, sizeof extra->key, "%s%s", acq->plan.prefix, name) > KEY_MAX_BYTES)
        return error_set(why, FAILED, EXIT_USAGE,
                         "prefix and NAME together are too long: %d bytes at most", KEY_MAX_BYTES);
    at = store_lock_new(acq->plan.at->store, extra->key, NULL);
    if (!at)
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    terms.beside_job = acq->plan.job.once_ms && i + 1 < acq->plan.count;
    lock_init(&acq->set.members[i].lock, at, name, is_slot ? extra->token : acq->plan.token,
              &terms);
    return is_slot ? token_rerandomize(extra->token, acq->plan.token, why) : DONE;
}

enum outcome acquisition_init_locks(struct acquisition *acq, struct error *why) {
    enum set_kind kind = acq->plan.kind;
    unsigned count = acq->plan.count;

    if (check_store_features(acq, acq->plan.at->store, why) != DONE)
        return FAILED;
    set_init(&acq->set, calloc(count, sizeof *acq->set.members), count, kind);
    acq->extra = count > 1 ? calloc(count - 1, sizeof *acq->extra) : NULL;
    if (!acq->set.members || (count > 1 && !acq->extra))
        return error_set(why, FAILED, EXIT_SYSTEM, "out of memory");
    acq->lock = &acq->set.members->lock;
    acq->plan.job.past = acq->plan.job.once_ms || acq->plan.terms.first_ttl_ms ? &acq->past : NULL;
    acq->plan.job.is_run = acq->plan.program != NULL;
    acq->plan.terms.is_caller = is_held_by_enclosing_run;
    acq->plan.terms.job = &acq->plan.job;
    acq->plan.terms.joins = acq->plan.terms.joins || kind != SET_ALL;
    acq->plan.terms.beside_job = acq->plan.job.once_ms && count > 1;
    lock_init(acq->lock, acq->plan.at, acq->plan.names[0], acq->plan.token, &acq->plan.terms);
    for (unsigned i = 1; i < count; i++)
        if (init_extra_lock(acq, i, why) != DONE)
            return FAILED;
    return DONE;
}

void acquisition_free(struct acquisition *acq) {
    free(acq->set.all);
    free(acq->extra);
}
