/* pending_test.c - what a connection still has to answer (wire/pending.h). */
#include "wire/pending.h"

#include <string.h>

#include "check.h"

static int one, other;

static bool send(struct pending *pending, const char *command, void *owner, unsigned serial) {
    return pending_add(pending, &(struct pending_reply){.command = command,
                                                        .owner = owner,
                                                        .serial = serial});
}

static bool answers(struct pending *pending, const char *command, const void *owner,
                    unsigned serial) {
    struct pending_reply sent;

    return pending_peek_command(pending) && strcmp(pending_peek_command(pending), command) == 0 &&
           pending_pop(pending, &sent) && strcmp(sent.command, command) == 0 &&
           sent.owner == owner && sent.serial == serial;
}

static void test_order(void) {
    struct pending pending = {.count = 0};
    struct pending_reply ignored;

    check(!pending_peek_command(&pending) && !pending_pop(&pending, &ignored),
          "nothing was sent, so nothing is answered");
    send(&pending, "HELLO", NULL, 0);
    send(&pending, "EVALSHA", &one, 7);
    send(&pending, "GET", &other, 1);
    check(answers(&pending, "HELLO", NULL, 0) && answers(&pending, "EVALSHA", &one, 7) &&
              answers(&pending, "GET", &other, 1) && !pending_peek_command(&pending),
          "replies belong to the commands in their order");
    pending_clear(&pending);
}

/* The ring grows while it is in use, wherever it begins. */
static void test_many(void) {
    enum { MANY = 5000 };
    struct pending pending = {.count = 0};
    unsigned put = 0, taken = 0;
    bool well = true;

    for (unsigned round = 0; put < MANY; round++) {
        for (unsigned i = 0; i < 11; i++)
            well = send(&pending, "EVALSHA", &one, put++) && well;
        for (unsigned i = 0; i < round % 7; i++)
            well = answers(&pending, "EVALSHA", &one, taken++) && well;
    }
    while (taken < put)
        well = answers(&pending, "EVALSHA", &one, taken++) && well;
    check(well, "%u commands are answered in their order", put);
    send(&pending, "GET", &one, 1);
    pending_clear(&pending);
    check(!pending_peek_command(&pending), "a connection that has ended answers nothing");
}

int main(void) {
    test_order();
    test_many();
    return check_done();
}
