/* pause_mark.c - recognizes the token of a pause, and writes and reads the mark in it. */
#include "store/pause_mark.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "store/store.h"

#define MARK "9a05ed000"
enum {
    AT_MARK = sizeof "vl1" + 8,
    AT_MATCHED = AT_MARK + sizeof MARK - 1,
    AT_HOLD = AT_MATCHED + 1,
    AT_END = AT_HOLD + 14
};

bool store_is_pause(const char *token) {
    enum { FIELDS_BEFORE_PID = 3 };
    const char *at = strncmp(token, "vl1:", strlen("vl1:")) == 0 ? token : NULL;

    for (int i = 0; i < FIELDS_BEFORE_PID && at; i++)
        at = strchr(at + 1, ':');
    return at && strtoll(at + 1, NULL, 10) >= STORE_FAILURE_PID;
}

static bool has_encoded_options(const char *token) {
    return strlen(token) > AT_END && text_begins(token + AT_MARK, MARK);
}

void pause_encode_options_in_token(char *token, bool is_matched, int64_t ttl_ms, int64_t hold_ms) {
    char digits[32];

    snprintf(digits, sizeof digits, MARK "%d%014llx", is_matched,
             (unsigned long long)(hold_ms ? ttl_ms - hold_ms + 1 : 0));
    if (is_matched || hold_ms)
        memcpy(token + AT_MARK, digits, AT_END - AT_MARK);
}

bool pause_is_from_match_option(const char *token) {
    return has_encoded_options(token) && token[AT_MATCHED] == '1';
}

int64_t pause_hold_for_left_ms(const char *token, int64_t ttl_ms) {
    int64_t number = has_encoded_options(token) ? strtoll(token + AT_HOLD, NULL, 16) : 0;

    return number > 0 && ttl_ms >= number && ttl_ms != TTL_NONE ? ttl_ms - number + 1 : 0;
}
