/* preamble.c - reads the words of a script up to its line. */
#include "cli/script/preamble.h"

#include <string.h>

#include "base/file.h"
#include "base/shelltext.h"
#include "base/text.h"

enum { TEXT_BYTES = 65536 };

/* Where a word stands in its command. */
enum place { AT_COMMAND, IN_SET, AT_OPTION_NAME, IN_EXPORT, IN_TEXT, AT_CODE, UNSAFE };

static bool is_among(const struct shell_token *token, const char *list) {
    return text_begins(token->at, token->name) && text_is_among(token->name, list);
}

/* Returns true for X=VALUE, unless VALUE may use X. */
static bool is_steady_assignment(const char *word, size_t length) {
    const char *equals = memchr(word, '=', length);
    size_t name = equals ? (size_t)(equals - word) : 0;

    return name && equals[-1] != '+' &&
           !(memchr(word, '$', length) && memmem(equals, length - name, word, name));
}

static enum place place_after(enum place place, const struct shell_token *word, size_t length) {
    if (place == IN_TEXT)
        return IN_TEXT;
    if (place == AT_OPTION_NAME)
        return IN_SET;
    if (place == IN_SET && length > 1 && strchr("-+", *word->at) && word->at[1] != '-')
        return word->at[length - 1] == 'o' ? AT_OPTION_NAME : IN_SET;
    if ((place == AT_COMMAND || place == IN_EXPORT) && is_steady_assignment(word->at, length))
        return place;
    if (place != AT_COMMAND)
        return UNSAFE;
    if (is_among(word, " set "))
        return IN_SET;
    if (is_among(word, " export "))
        return IN_EXPORT;
    if (is_among(word, " eval "))
        return AT_CODE;
    return is_among(word, " : echo printf umask ") ? IN_TEXT : UNSAFE;
}

struct preamble preamble_read(const char *path) {
    static char text[TEXT_BYTES];
    struct preamble preamble = {0};
    enum place place = AT_COMMAND;
    struct shell_token token;
    bool follows_eval = false;
    int depth = 0, depth_of_move = 0; /* in braces */

    file_read_small(path, text, sizeof text);
    preamble.has_interpreter = text_begins(text, "#!");
    for (const char *at = text; shell_next(&at, &token);) {
        size_t length = (size_t)(at - token.at);

        if (token.kind == SHELL_SEPARATOR && place != UNSAFE)
            place = strchr(";\n", *token.at) ? AT_COMMAND : UNSAFE;
        if (token.kind != SHELL_WORD)
            continue;
        if (follows_eval && memmem(token.at, length, " script ", strlen(" script "))) {
            preamble.is_inert = place == AT_CODE;
            break;
        }
        follows_eval = is_among(&token, " eval ");
        if (is_among(&token, " cd pushd popd ")) {
            preamble.moves++;
            depth_of_move = depth;
        }
        depth += is_among(&token, " { ") - is_among(&token, " } ");
        preamble.may_repeat = preamble.may_repeat || depth < depth_of_move;
        preamble.hides_moves = preamble.hides_moves || is_among(&token, " . source do ");
        place = place_after(place, &token, length);
    }
    return preamble;
}
