/* holder_test.c - how messages describe a lock that is free, reserved or at the end of its lease.
 */
#include "lock/holder.h"

#include <string.h>

#include "check.h"

#define RESERVED "free, but reserved for waiters or for a holder lost in a server restart"
#define HELD_BY  "held by '...' (no vlock token)"

static char text[HOLDER_BYTES];

static void test_time_left(void) {
    static const struct {
        const char *text;
        struct answer answer;
    } rows[] = {{"it is free", {.ttl_ms = 0}},
                {RESERVED, {.kept = true}},
                {RESERVED ", 5s left", {.ttl_ms = 5000, .kept = true}},
                {HELD_BY ", expires in 5s unless renewed", {.ttl_ms = 5000, .holder = "t"}},
                {HELD_BY ", never expires", {.ttl_ms = TTL_NONE, .holder = "t"}},
                {HELD_BY, {.ttl_ms = 1, .holder = "t"}}};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        holder_describe(text, sizeof text, &rows[i].answer);
        if (!check(strcmp(text, rows[i].text) == 0, "%s", rows[i].text))
            printf("# %s\n", text);
    }
    holder_describe(text, sizeof text,
                    &(struct answer){.ttl_ms = 1, .holder = "t", .grant.lives = true});
    check(strstr(text, "until its vlock") != NULL, "an overdue lease says how long it lasts");
}

static bool blames_eviction(bool on_server) {
    holder_describe_not_owned(text, sizeof text, &(struct answer){.ttl_ms = 0}, true, on_server);
    return strstr(text, "evicted") != NULL;
}

int main(void) {
    test_time_left();
    check(blames_eviction(true) && !blames_eviction(false), "only a server can evict a lock");
    return check_done();
}
