/* url_test.c - any bytes as the URL of a store. What must hold: what is shown of a good one is a
 * URL of the same store, already canonical, and without the password; a bad one has a message. */
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "conf/address/address.h"

static const char *wrong;

/* Returns true if `url`, a canonical one, is a URL of the store `first`. */
static bool leads_to(const char *url, const struct address *first) {
    struct address again;
    bool same = address_parse(url, &again, NULL) == DONE &&
                strcmp(address_display_with_user(&again), url) == 0 && again.kind == first->kind &&
                again.tls == first->tls && again.db == first->db &&
                strcmp(again.host, first->host) == 0 && strcmp(again.port, first->port) == 0 &&
                strcmp(again.path, first->path) == 0 && !address_has_password(&again) &&
                address_is_same_store(first, url);

    address_free_secrets(&again);
    return same;
}

static void take(const char *bytes, size_t length) {
    char *url =
        strndup(bytes, length); /* of its size, so that the sanitizers see a byte too many */
    struct error why = {0};
    struct address address;

    if (!url)
        abort();
    if (address_parse(url, &address, &why) != DONE) {
        if (why.status != EXIT_CONFIG || !*why.text)
            wrong = "a bad URL has no message";
    } else if (text_has_control(address.display) ||
               (!address.member_count && strchr(address.display, ' '))) {
        wrong = "what is shown has a blank or a control character";
    } else if (!leads_to(address.display, &address) ||
               !leads_to(address_display_with_user(&address), &address)) {
        wrong = "what is shown is another store";
    }
    address_free_secrets(&address);
    free(url);
}

#include "corpus.h"
