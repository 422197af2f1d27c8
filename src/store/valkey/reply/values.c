/* values.c - converts single values of a reply. */
#include <string.h>

#include "store/valkey/reply/reply.h"

bool valkey_is_text(const redisReply *reply, const char *text) {
    return reply->type == REDIS_REPLY_STRING && strcmp(reply->str, text) == 0;
}

void valkey_copy_token(char token[TOKEN_MAX_BYTES + 1], const char *bytes, size_t length) {
    if (length > TOKEN_MAX_BYTES)
        length = TOKEN_MAX_BYTES;
    memcpy(token, bytes, length);
    token[length] = '\0';
    for (size_t i = 0; i < length; i++)
        if (!token[i])
            token[i] = '?';
}

int64_t valkey_ttl_from_pttl(long long left_ms) {
    if (left_ms < 0)
        return left_ms == -1 ? TTL_NONE : 0;
    if (left_ms == 0) /* less than 1 ms is left; 0 would mean that the lock is free */
        return 1;
    return left_ms < TTL_MAX_MS ? left_ms : TTL_MAX_MS;
}
