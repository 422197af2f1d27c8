/* grant_terms_test.c - the id of an acquire tells its TTL only to its own token. */
#include <string.h>

#include "check.h"
#include "lock/grant_terms.h"

#define TOKEN "vl1:00112233445566778899aabbccddeeff:1700000000000:7:web1:"
#define OTHER "vl1:00112233445566778899aabbccddeef0:1700000000000:7:web1:"
#define ID    "012345671d5ea12abcde0123456789ab"

static int64_t recorded_ttl_ms(const char *token, int64_t ttl_ms) {
    char id[] = ID;

    grant_terms_write(id, token, (struct grant_terms){.ttl_ms = ttl_ms});
    return grant_terms_read(id, token).ttl_ms;
}

int main(void) {
    const int64_t day_ms = 86400000;
    bool is_close = true;
    char id[] = ID;

    for (int64_t ms = 1; ms < 1000000 * day_ms; ms += 1 + ms / 7)
        is_close = is_close && recorded_ttl_ms(TOKEN, ms) >= ms &&
                   recorded_ttl_ms(TOKEN, ms) <= ms + ms / 700;
    check(is_close, "a TTL is rounded up by less than 0.15 percent");
    check(recorded_ttl_ms(TOKEN, 365 * day_ms) == 365 * day_ms, "a round TTL is exact");
    check(recorded_ttl_ms(TOKEN, TTL_MAX_MS) > 1000000 * day_ms,
          "the longest TTL does not wrap around");
    check(!recorded_ttl_ms(TOKEN, TTL_NONE), "a lock without expiry has no terms");
    check(recorded_ttl_ms("chosen", 1000) == 1000, "a token that the user chose has a TTL too");
    check(!grant_terms_read(ID, TOKEN).ttl_ms && !grant_terms_read("", TOKEN).ttl_ms,
          "a random or missing id has no terms");
    grant_terms_write(id, TOKEN, (struct grant_terms){.ttl_ms = 600000, .is_exclusive = true});
    check(strcmp(id, "012345671d5ea12abcde2d748b289bef") == 0,
          "the id has the format of docs/contributing/formats.md");
    check(grant_terms_read(id, TOKEN).is_exclusive, "the terms tell an exclusive lock");
    check(!grant_terms_read(id, OTHER).ttl_ms, "another token finds no terms in the id");
    grant_terms_write(id, "chosen", (struct grant_terms){.ttl_ms = 1000, .is_exclusive = true});
    check(!grant_terms_read(id, "chosen").is_exclusive,
          "a chosen token's terms allow no recovery, because a foreign client may have had it");
    return check_done();
}
