/* intact.c - tries a checksum at every length, in one pass. */
#include "store/local/intact.h"

#include <stdint.h>
#include <string.h>

#include "base/text.h"

static const uint64_t fnv_prime = 0x100000001b3;

bool intact_checksum_matches(const char *bytes, size_t size) {
    uint64_t stored, sum = text_hash("", 0);

    if (size < sizeof stored)
        return false;
    memcpy(&stored, bytes, sizeof stored);
    for (size_t at = sizeof stored; at < size; at++) {
        sum = (sum ^ (unsigned char)bytes[at]) * fnv_prime;
        if (sum == stored)
            return true;
    }
    return false;
}
