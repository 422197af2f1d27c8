/* abridge.c - chooses which characters of a long text to keep. */
#include "cli/view/abridge.h"

#include <ctype.h>
#include <string.h>

#include "base/text.h"

struct glyph {
    const char *bytes;
    unsigned length, columns;
    bool is_distinctive; /* this character distinguishes the text from another text */
    bool is_kept;
};

struct shortened_text {
    struct glyph all[ABRIDGE_BYTES];
    unsigned count, max_columns;
};

static void split_into_chars(struct shortened_text *a, const char *text) {
    for (a->count = 0; *text && a->count < ABRIDGE_BYTES; a->count++) {
        size_t length = text_utf8_char_length((const unsigned char *)text);
        struct glyph *glyph = &a->all[a->count];
        char one[8];

        *glyph = (struct glyph){.bytes = text, .length = length ? (unsigned)length : 1};
        text_copy(one, sizeof one, text, glyph->length);
        text_fit_columns(one, UINT32_MAX, &glyph->columns);
        text += glyph->length;
    }
}

static void flag_first_difference(struct shortened_text *a, const char *other) {
    unsigned at = 0;

    while (at + 1 < a->count && strncmp(a->all[at].bytes, other, a->all[at].length) == 0)
        other += a->all[at++].length;
    a->all[at].is_distinctive = true;
}

/* Prints the kept characters, with an ellipsis for each gap, and returns their display width. If
 * `to` is NULL, only measures. */
static unsigned print_kept_chars(FILE *to, const struct shortened_text *a) {
    unsigned mark_columns, used = 0;
    const char *mark = text_ellipsis(&mark_columns);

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

/* Keeps the character at index `at` if the result still fits. Returns true if it is kept. */
static bool keep_char_if_shortened_text_fits(struct shortened_text *a, unsigned at) {
    if (!a->all[at].is_kept) {
        a->all[at].is_kept = true;
        a->all[at].is_kept = print_kept_chars(NULL, a) <= a->max_columns;
    }
    return a->all[at].is_kept;
}

static bool is_word_char(const struct glyph *glyph) {
    return glyph->length > 1 || isalnum((unsigned char)*glyph->bytes);
}

static void keep_word_in_shortened_text(struct shortened_text *a, unsigned at) {
    for (unsigned i = at + 1;
         i < a->count && is_word_char(&a->all[i]) && keep_char_if_shortened_text_fits(a, i); i++)
        continue;
    for (unsigned i = at;
         i > 0 && is_word_char(&a->all[i - 1]) && keep_char_if_shortened_text_fits(a, i - 1); i--)
        continue;
}

unsigned abridge_print_keeping_differences(FILE *to, const char *text, unsigned columns,
                                           const char *const texts_to_differ_from[],
                                           unsigned count) {
    struct shortened_text a; /* too large to be cleared for each cell of a long table */
    unsigned used;

    if (!text[text_fit_columns(text, columns, &used)]) {
        fputs(text, to);
        return used;
    }
    a.max_columns = columns;
    split_into_chars(&a, text);
    a.all[a.count - 1].is_distinctive = strstr(text, "://") != NULL;
    for (unsigned i = 0; i < count; i++)
        if (strcmp(text, texts_to_differ_from[i]) != 0)
            flag_first_difference(&a, texts_to_differ_from[i]);
    /* Keep the differences from right to left: a late one distinguishes the text from a very
     * similar text, so it matters most. */
    for (unsigned i = a.count; i-- > 0;)
        if (a.all[i].is_distinctive)
            keep_char_if_shortened_text_fits(&a, i);
    for (unsigned i = a.count; i-- > 0;)
        if (a.all[i].is_distinctive && a.all[i].is_kept)
            keep_word_in_shortened_text(&a, i);
    for (unsigned i = 0; i < a.count && keep_char_if_shortened_text_fits(&a, i); i++)
        continue;
    return print_kept_chars(to, &a);
}
