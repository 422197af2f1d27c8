/* packed_test.c - packing and unpacking a struct preserves all its members, for strings of any
 * length. */
#include "base/packed.h"

#include <stdlib.h>
#include <string.h>

#include "check.h"

struct sample {
    char first[9];
    long between;
    char second[5];
    short last;
};

static const struct shape shape = {sizeof(struct sample),
                                   {SHAPE_STRING(struct sample, first),
                                    SHAPE_STRING(struct sample, second)}};

static bool survives_round_trip(size_t first, size_t second) {
    struct sample in = {.between = -7, .last = 513}, out;
    struct packed *packed;

    memset(in.first, 'a', first);
    memset(in.second, 'b', second);
    memset(&out, 'x', sizeof out);
    packed = packed_new(&shape, &in);
    if (!packed)
        return false;
    packed_unpack(&shape, packed, &out);
    free(packed);
    return strcmp(out.first, in.first) == 0 && out.between == in.between &&
           strcmp(out.second, in.second) == 0 && out.last == in.last;
}

int main(void) {
    unsigned failures = 0;

    for (size_t first = 0; first < 9; first++)
        for (size_t second = 0; second < 5; second++)
            failures += !survives_round_trip(first, second);
    check(failures == 0, "strings of every length come back, and the members around them");
    return check_done();
}
