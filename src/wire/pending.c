/* pending.c - a ring of the commands that were sent and not answered yet. */
#include "wire/pending.h"

#include <stdlib.h>

static struct pending_reply *ring_entries(struct pending *pending) {
    return pending->more ? pending->more : pending->few;
}

static unsigned ring_capacity(const struct pending *pending) {
    return pending->more ? pending->room : PENDING_FEW;
}

static bool grow_ring(struct pending *pending) {
    unsigned before = ring_capacity(pending);
    struct pending_reply *more = malloc(2 * before * sizeof *more);

    if (!more)
        return false;
    for (unsigned i = 0; i < pending->count; i++)
        more[i] = ring_entries(pending)[(pending->first + i) % before];
    free(pending->more);
    pending->more = more;
    pending->room = 2 * before;
    pending->first = 0;
    return true;
}

bool pending_add(struct pending *pending, const struct pending_reply *sent) {
    if (pending->count == ring_capacity(pending) && !grow_ring(pending))
        return false;
    ring_entries(pending)[(pending->first + pending->count++) % ring_capacity(pending)] = *sent;
    return true;
}

bool pending_pop(struct pending *pending, struct pending_reply *out) {
    if (!pending->count)
        return false;
    *out = ring_entries(pending)[pending->first];
    pending->first = (pending->first + 1) % ring_capacity(pending);
    pending->count--;
    return true;
}

const char *pending_peek_command(const struct pending *pending) {
    if (!pending->count)
        return NULL;
    return pending->more ? pending->more[pending->first].command
                         : pending->few[pending->first].command;
}

void pending_clear(struct pending *pending) {
    free(pending->more);
    pending->more = NULL;
    pending->first = pending->count = pending->room = 0;
}
