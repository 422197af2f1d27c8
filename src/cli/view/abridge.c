/* abridge.c - chooses the characters of a text that stay. */
#include "cli/view/abridge.h"

#include <ctype.h>
#include <string.h>

#include "base/text.h"

struct glyph {
    const char *bytes;
    unsigned length, columns;
    bool tells; /* it tells the text from another one */
    bool is_kept;
};

struct abridgement {
    struct glyph all[ABRIDGE_BYTES];
    unsigned count, room;
};

static void split(struct abridgement *a, const char *text) {
    for (a->count = 0; *text && a->count < ABRIDGE_BYTES; a->count++) {
        size_t length = text_utf8_length((const unsigned char *)text);
        struct glyph *glyph = &a->all[a->count];
        char one[8];

        *glyph = (struct glyph){.bytes = text, .length = length ? (unsigned)length : 1};
        text_copy(one, sizeof one, text, glyph->length);
        text_fit(one, UINT32_MAX, &glyph->columns);
        text += glyph->length;
    }
}

static void mark_difference(struct abridgement *a, const char *other) {
    unsigned at = 0;

    while (at + 1 < a->count && strncmp(a->all[at].bytes, other, a->all[at].length) == 0)
        other += a->all[at++].length;
    a->all[at].tells = true;
}

/* Returns the columns of what is kept, with a mark for each gap. Writes it unless `to` is NULL. */
static unsigned put(FILE *to, const struct abridgement *a) {
    unsigned mark_columns, used = 0;
    const char *mark = text_cut_mark(&mark_columns);

    for (unsigned i = 0; i < a->count; i++) {
        const struct glyph *glyph = &a->all[i];

        if (!glyph->is_kept && i > 0 && !a->all[i - 1].is_kept)
            continue;
        used += glyph->is_kept ? glyph->columns : mark_columns;
        if (to && glyph->is_kept)
            fwrite(glyph->bytes, 1, glyph->length, to);
        else if (to)
            fputs(mark, to);
    }
    return used;
}

/* Returns false if there is no room for this character. */
static bool keep(struct abridgement *a, unsigned at) {
    if (!a->all[at].is_kept) {
        a->all[at].is_kept = true;
        a->all[at].is_kept = put(NULL, a) <= a->room;
    }
    return a->all[at].is_kept;
}

static bool is_of_word(const struct glyph *glyph) {
    return glyph->length > 1 || isalnum((unsigned char)*glyph->bytes);
}

static void keep_word(struct abridgement *a, unsigned at) {
    for (unsigned i = at + 1; i < a->count && is_of_word(&a->all[i]) && keep(a, i); i++)
        continue;
    for (unsigned i = at; i > 0 && is_of_word(&a->all[i - 1]) && keep(a, i - 1); i--)
        continue;
}

unsigned abridge_put(FILE *to, const char *text, unsigned columns, const char *const others[],
                     unsigned count) {
    struct abridgement a = {.room = columns};
    unsigned used;

    if (!text[text_fit(text, columns, &used)]) {
        fputs(text, to);
        return used;
    }
    split(&a, text);
    a.all[a.count - 1].tells = strstr(text, "://") != NULL;
    for (unsigned i = 0; i < count; i++)
        if (strcmp(text, others[i]) != 0)
            mark_difference(&a, others[i]);
    /* A late difference is the one to a similar text, so it matters most. */
    for (unsigned i = a.count; i-- > 0;)
        if (a.all[i].tells)
            keep(&a, i);
    for (unsigned i = a.count; i-- > 0;)
        if (a.all[i].tells && a.all[i].is_kept)
            keep_word(&a, i);
    for (unsigned i = 0; i < a.count && keep(&a, i); i++)
        continue;
    return put(to, &a);
}
