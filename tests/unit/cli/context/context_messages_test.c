/* context_messages_test.c - which busy locks get a warning although -q or -E 0 hides the error. */
#include "captured.h"
#include "check.h"
#include "cli/context/context.h"

int main(void) {
    static const struct {
        const char *lock, *warning;
        struct answer holder;
    } rows[] = {{"a foreign key without expiry", "application's data", {.ttl_ms = TTL_NONE}},
                {"a lock without expiry from before a reboot",
                 "before a reboot",
                 {.ttl_ms = TTL_NONE, .grant = {.fenced = true, .is_of_earlier_boot = true}}},
                {"another lock without expiry", NULL, {.ttl_ms = TTL_NONE, .grant.fenced = true}},
                {"a foreign lease", NULL, {.ttl_ms = 1000}},
                {"a lease from before a reboot",
                 NULL,
                 {.ttl_ms = 1000, .grant = {.fenced = true, .is_of_earlier_boot = true}}}};
    static const struct context ctx = {.messages = {.quiet = true, .forward = capture}};
    static const struct error why = {.text = "busy"};

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct answer holder = rows[i].holder;

        *holder.holder = 't';
        *captured = '\0';
        check(context_report_held(&ctx, 75, &holder, &why) == 75 && !*captured,
              "status 75 is enough for %s", rows[i].lock);
        check(context_report_held(&ctx, 0, &holder, &why) == 0 &&
                  (rows[i].warning ? strstr(captured, rows[i].warning) != NULL : !*captured),
              "with status 0, it gets %s warning", rows[i].warning ? "a" : "no");
    }
    return check_done();
}
