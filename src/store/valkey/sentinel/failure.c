/* failure.c - explains why the Sentinels name no primary. */
#include "base/clock.h"
#include "store/valkey/sentinel/peer.h"

const struct peer *sentinel_find_faulty_peer(const struct sentinel *sentinel) {
    const struct peer *first = NULL;
    unsigned others = sentinel->count;

    for (unsigned i = sentinel->count; i-- > 0;)
        if (sentinel->reports[i].state == SENTINEL_FAILED &&
            sentinel->peers[i].why.status != EXIT_UNREACHABLE) {
            first = &sentinel->peers[i];
            others--;
        }
    return others < sentinel_votes_needed(sentinel->count) ? first : NULL;
}

/* Explains that too few Sentinels have answered, and quotes the error of one of them. Prefers an
 * error that the user has to fix to a mere outage. */
static enum outcome explain_too_few_sentinels(const struct sentinel *sentinel, unsigned answered,
                                              struct error *why) {
    struct error reason = {.status = EXIT_UNREACHABLE};

    for (unsigned i = 0; i < sentinel->count && reason.status == EXIT_UNREACHABLE; i++) {
        const struct peer *peer = &sentinel->peers[i];

        if (peer->report->state == SENTINEL_FAILED)
            reason = peer->why;
        else if (peer->report->state == SENTINEL_ASKED && wire_lookup_begun_ms(peer->wire))
            wire_timeout_error(peer->wire, &reason);
        else if (peer->report->state == SENTINEL_ASKED && !*reason.text)
            error_set(&reason, FAILED, EXIT_UNREACHABLE, "the Sentinel %s did not answer in time",
                      peer->name);
    }
    if (answered == 0)
        error_set(why, FAILED, EXIT_UNREACHABLE, "no Sentinel answers: %s", reason.text);
    else
        error_set(why, FAILED, EXIT_UNREACHABLE,
                  "only %u of %u Sentinels answer%s, and %u are needed: %s", answered,
                  sentinel->count, answered == 1 ? "s" : "", sentinel_votes_needed(sentinel->count),
                  reason.text);
    error_copy_detail(why, &reason);
    return FAILED;
}

/* Returns true if a Sentinel has no vote because too many of the others that it knows are silent.
 */
static bool misses_unlisted_sentinels(const struct sentinel *sentinel) {
    for (unsigned i = 0; i < sentinel->count; i++)
        if (sentinel->reports[i].state == SENTINEL_ANSWERED &&
            may_be_cut_off(sentinel, &sentinel->peers[i]))
            return true;
    return false;
}

enum outcome sentinel_explain_failure(const struct sentinel *sentinel, struct error *why) {
    struct sentinel_choice choice =
        sentinel_choose(sentinel->reports, sentinel->count, clock_now_ms());
    const struct peer *faulty = sentinel_find_faulty_peer(sentinel);

    if (faulty) {
        *why = faulty->why;
        return FAILED;
    }
    if (choice.verdict == SENTINELS_TOO_FEW)
        return explain_too_few_sentinels(sentinel, choice.answered, why);
    if (choice.verdict == SENTINELS_AGREE && !sentinel_is_failing_over(sentinel))
        return error_set(why, FAILED, EXIT_UNREACHABLE,
                         "too few Sentinels reach the primary and each other: check the network, "
                         "and see 'vlock doctor'%s",
                         misses_unlisted_sentinels(sentinel)
                             ? "; replaced Sentinels count until SENTINEL RESET"
                             : "");
    if (choice.verdict == SENTINELS_DISAGREE)
        return error_set(why, FAILED, EXIT_UNREACHABLE,
                         "the Sentinels of %s name different primaries: 'vlock doctor' shows them",
                         sentinel->url->display);
    return error_set(why, FAILED, EXIT_UNREACHABLE,
                     "the Sentinels of %s have not named a new primary yet: retry soon",
                     sentinel->url->display);
}
