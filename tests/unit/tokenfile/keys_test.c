/* keys_test.c - any bytes as the content of a token file. What must hold: what is read has a token,
 * and a name unless it is the token alone; if it has a TTL and is written again, it is read as the
 * same; what is refused has a reason. */
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "tokenfile/tokenfile_internal.h"

static const char *wrong;

static bool comes_back(const struct tokenfile *content) {
    static char text[TOKENFILE_MAX_BYTES];
    struct tokenfile again = {0};
    int64_t fence_at;
    const char *fault;
    size_t length = tokenfile_format(text, content, &fence_at);

    return tokenfile_parse(text, length, &again, &fault) == LOAD_GOOD && !again.bare &&
           strcmp(again.name, content->name) == 0 && strcmp(again.prefix, content->prefix) == 0 &&
           strcmp(again.token, content->token) == 0 && again.ttl_ms == content->ttl_ms &&
           strcmp(again.store, content->store) == 0 && again.fence == 0;
}

static void take(const char *bytes, size_t length) {
    char *text = malloc(length ? length : 1);
    struct tokenfile found = {0};
    const char *fault = NULL;
    enum tokenfile_load load;

    if (!text)
        abort();
    memcpy(text, bytes, length);
    load = tokenfile_parse(text, length, &found, &fault);
    if (load == LOAD_MALFORMED ? !fault : load != LOAD_GOOD && length > 0)
        wrong = "what is refused has no reason";
    if (load == LOAD_GOOD && (!*found.token || (!found.bare && (!*found.name || found.ttl_ms < 0))))
        wrong = "something is missing in what was read";
    if (load == LOAD_GOOD && found.ttl_ms && !comes_back(&found))
        wrong = "what was read is not written as the same";
    free(text);
}

#include "corpus.h"
