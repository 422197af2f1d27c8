/* common.c - the functions of store.h that the kinds of store call. They call no store. */
#include <string.h>

#include "base/clock.h"
#include "conf/connect.h"
#include "store/store.h"

bool store_has_default_deadline(const struct request *request, int64_t span_ms,
                                const struct connect_options *connect) {
    return request->retry.outlasts_lookup ||
           (!request->retry.patient &&
            span_ms > (connect->connect_timeout_ms + connect->reply_timeout_ms) / 2);
}

int64_t store_limit_postponement(const struct request *request, int64_t until_ms) {
    return request->retry.lease_ends_ms ? clock_earlier(until_ms, request->retry.lease_ends_ms)
                                        : until_ms;
}

bool store_is_waiting_pause(const char *token) {
    const char *note = strrchr(token, ':');

    return strncmp(token, "vl1:", strlen("vl1:")) == 0 && strcmp(note, ":vlock%20pause") == 0;
}

bool store_is_marker(const char *token) {
    return strncmp(token, STORE_GROUP_MARKER, strlen(STORE_GROUP_MARKER)) == 0 ||
           strncmp(token, STORE_STOP_MARKER, strlen(STORE_STOP_MARKER)) == 0;
}
