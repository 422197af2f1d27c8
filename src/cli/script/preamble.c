/* preamble.c - scans the text of a script up to its eval line. */
#include "cli/script/preamble.h"

#include <string.h>

#include "base/file.h"
#include "base/shelltext.h"
#include "base/text.h"

enum { TEXT_BYTES = 65536 };

/* Where the parser is within a command. UNSAFE is final: the script has something that may not be
 * safe to run twice. */
enum parse_state {
    AT_COMMAND,
    IN_SET,
    AT_OPTION_NAME,
    IN_EXPORT,
    IN_TEXT,
    AT_EVAL_ARGUMENT,
    UNSAFE
};

static bool is_word_in_list(const struct shell_token *token, const char *list) {
    return text_begins(token->at, token->name) && text_is_in_list(token->name, list);
}

/* Returns true if `word` is an assignment X=VALUE that gives the same result when repeated: it is
 * not X+=VALUE, and VALUE does not seem to use $X. */
static bool is_idempotent_assignment(const char *word, size_t length) {
    const char *equals = memchr(word, '=', length);
    size_t name = equals ? (size_t)(equals - word) : 0;

    return name && equals[-1] != '+' &&
           !(memchr(word, '$', length) && memmem(equals, length - name, word, name));
}

static enum parse_state next_parse_state(enum parse_state state, const struct shell_token *word,
                                         size_t length) {
    if (state == IN_TEXT)
        return IN_TEXT;
    if (state == AT_OPTION_NAME)
        return IN_SET;
    if (state == IN_SET && length > 1 && strchr("-+", *word->at) && word->at[1] != '-')
        return word->at[length - 1] == 'o' ? AT_OPTION_NAME : IN_SET;
    if ((state == AT_COMMAND || state == IN_EXPORT) && is_idempotent_assignment(word->at, length))
        return state;
    if (state != AT_COMMAND)
        return UNSAFE;
    if (is_word_in_list(word, " set "))
        return IN_SET;
    if (is_word_in_list(word, " export "))
        return IN_EXPORT;
    if (is_word_in_list(word, " eval "))
        return AT_EVAL_ARGUMENT;
    return is_word_in_list(word, " : echo printf umask ") ? IN_TEXT : UNSAFE;
}

struct preamble preamble_analyze_lines_before_vlock_call(const char *path) {
    static char text[TEXT_BYTES];
    struct preamble preamble = {0};
    enum parse_state state = AT_COMMAND;
    struct shell_token token;
    bool follows_eval = false;
    int depth = 0, depth_of_cd = 0; /* nesting depth of { }: now, and at the last cd */

    file_read_small(path, text, sizeof text);
    preamble.has_interpreter = text_begins(text, "#!");
    for (const char *at = text; shell_next_token(&at, &token);) {
        size_t length = (size_t)(at - token.at);

        if (token.kind == SHELL_SEPARATOR && state != UNSAFE)
            state = strchr(";\n", *token.at) ? AT_COMMAND : UNSAFE;
        if (token.kind != SHELL_WORD)
            continue;
        if (follows_eval && memmem(token.at, length, " script ", strlen(" script "))) {
            preamble.is_repeatable = state == AT_EVAL_ARGUMENT;
            break;
        }
        follows_eval = is_word_in_list(&token, " eval ");
        if (is_word_in_list(&token, " cd pushd popd ")) {
            preamble.cd_count++;
            depth_of_cd = depth;
        }
        depth += is_word_in_list(&token, " { ") - is_word_in_list(&token, " } ");
        preamble.may_repeat_cd = preamble.may_repeat_cd || depth < depth_of_cd;
        preamble.may_hide_cd = preamble.may_hide_cd || is_word_in_list(&token, " . source do ");
        state = next_parse_state(state, &token, length);
    }
    return preamble;
}
