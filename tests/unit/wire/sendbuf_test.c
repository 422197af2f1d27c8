#include "wire/sendbuf.h"

#include <stdlib.h>
#include <string.h>

#include "check.h"

static bool holds(const struct sendbuf *sendbuf, const char *text) {
    return sendbuf->length - sendbuf->at == strlen(text) &&
           memcmp(sendbuf->bytes + sendbuf->at, text, strlen(text)) == 0;
}

static bool add(struct sendbuf *sendbuf, const char *first, const char *second) {
    const char *argv[] = {first, second};
    size_t lengths[] = {strlen(first), strlen(second)};

    return sendbuf_add(sendbuf, 2, argv, lengths);
}

static void test_form(void) {
    struct sendbuf sendbuf = {0};

    check(sendbuf_is_empty(&sendbuf), "a new sendbuf is empty");
    check(add(&sendbuf, "GET", "") && holds(&sendbuf, "*2\r\n$3\r\nGET\r\n$0\r\n\r\n"),
          "a command is an array of strings, empty ones too");
    check(add(&sendbuf, "A", "0123456789ab") &&
              holds(&sendbuf,
                    "*2\r\n$3\r\nGET\r\n$0\r\n\r\n*2\r\n$1\r\nA\r\n$12\r\n0123456789ab\r\n"),
          "the next one stands behind it");
    sendbuf_mark_sent(&sendbuf, strlen("*2\r\n$3\r\nGET\r\n$0\r\n\r\n"));
    check(holds(&sendbuf, "*2\r\n$1\r\nA\r\n$12\r\n0123456789ab\r\n"), "what was sent is gone");
    sendbuf_mark_sent(&sendbuf, sendbuf.length - sendbuf.at);
    check(sendbuf_is_empty(&sendbuf), "when all was sent it is empty");
    sendbuf_free(&sendbuf);
}

/* The server takes less than we send, so the buffer is never empty. */
static void test_stream(void) {
    struct sendbuf sendbuf = {0};
    size_t most = 0;

    check(add(&sendbuf, "A", "first"), "a command waits");
    for (int i = 0; i < 100000; i++) {
        size_t before = sendbuf.length - sendbuf.at;

        if (!add(&sendbuf, "A", "stream"))
            break;
        sendbuf_mark_sent(&sendbuf, before);
        most = sendbuf.room > most ? sendbuf.room : most;
    }
    check(holds(&sendbuf, "*2\r\n$1\r\nA\r\n$6\r\nstream\r\n"), "what waits is whole");
    check(most <= 4096, "what was sent takes no room");
    sendbuf_free(&sendbuf);
}

/* True if `secret` stands nowhere in the memory that the sendbuf keeps. */
static bool wiped(const struct sendbuf *sendbuf, const char *secret) {
    return !memmem(sendbuf->bytes, sendbuf->room, secret, strlen(secret));
}

static void test_growth(void) {
    static char large[100000];
    struct sendbuf sendbuf = {0};
    const char *argv[] = {"SET", large};
    size_t lengths[] = {3, sizeof large};

    memset(large, 'x', sizeof large);
    check(add(&sendbuf, "AUTH", "secret-password"), "a small command is taken");
    check(sendbuf_add(&sendbuf, 2, argv, lengths), "a large one behind it, too");
    check(memcmp(sendbuf.bytes + sendbuf.length - 4, "xx\r\n", 4) == 0 &&
              memmem(sendbuf.bytes, sendbuf.length, "secret-password", 15) != NULL,
          "both are whole");
    sendbuf_mark_sent(&sendbuf, sendbuf.length);
    memset(large, 0, sizeof large);
    check(wiped(&sendbuf, "secret-password") && wiped(&sendbuf, "xxxx"),
          "what was sent does not stay in memory");
    check(add(&sendbuf, "AUTH", "secret-password"), "it can be used again");
    sendbuf_clear(&sendbuf);
    check(sendbuf_is_empty(&sendbuf) && wiped(&sendbuf, "secret-password"),
          "nor does what was dropped unsent");
    sendbuf_free(&sendbuf);
    check(!sendbuf.bytes && sendbuf_is_empty(&sendbuf), "freed, it is as new");
}

int main(void) {
    test_form();
    test_stream();
    test_growth();
    return check_done();
}
