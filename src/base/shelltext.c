/* shelltext.c - splits a command line into words and operators, finds its programs, and quotes. */
#include "base/shelltext.h"

#include <stddef.h>
#include <string.h>

#include "base/text.h"

#define DIGITS     "0123456789"
#define SEPARATORS ";&|()\n"

enum { NESTING_MAX = 32 };

/* Returns the byte that closes the quote or the substitution at `at`; 0 if none begins there.
 * `inside` is the closing byte of the enclosing quote or substitution, or 0. */
static char closing_delimiter(const char *at, char inside) {
    if (inside == '\'' || inside == '`')
        return '\0';
    if (*at == '$' && (at[1] == '(' || at[1] == '{'))
        return at[1] == '(' ? ')' : '}';
    if (*at == '`' || (inside != '"' && (*at == '"' || *at == '\'')))
        return *at;
    return *at == '(' && inside == ')' ? ')' : '\0';
}

/* The parser's state while it reads one shell word and collects the word's basename. */
struct word {
    char closers[NESTING_MAX + 1]; /* stack of expected closing bytes; [0] is always 0 */
    unsigned depth;
    unsigned substitutions; /* how many $(...), ${...} and `...` are open */
    /* bytes of the basename so far; SHELL_NAME_BYTES if it is too long or depends on an
     * expansion */
    size_t length;
};

static bool is_quote(char closer) {
    return closer == '"' || closer == '\'';
}

static void append_basename_byte(struct word *word, char *name, char byte) {
    if (word->substitutions)
        return;
    if (byte == '/')
        word->length = 0;
    else if (word->length < SHELL_NAME_BYTES)
        name[word->length++] = byte;
}

/* Returns true for $'...\'...', which bash and dash end at different places. */
static bool quote_ends_differently_in_bash_and_dash(const char *at) {
    const char *end = text_begins(at, "$'") ? strchr(at + 2, '\'') : NULL;

    return end && end[-1] == '\\';
}

/* Reads the shell word at `at`, and writes its unquoted basename into `name`. Returns the end of
 * the word, or NULL if a quote or bracket is unclosed, ambiguous or nested too deeply. */
static const char *read_word(const char *at, char name[SHELL_NAME_BYTES]) {
    struct word word = {.depth = 0};

    for (; *at && (word.depth || !strchr(" \t<>" SEPARATORS, *at)); at++) {
        char inside = word.closers[word.depth], closer = closing_delimiter(at, inside);

        if (!is_quote(inside) && quote_ends_differently_in_bash_and_dash(at))
            return NULL;
        if (inside != '\'' && (*at == '$' || *at == '`'))
            word.length = SHELL_NAME_BYTES;
        if (*at == inside) {
            word.substitutions -= !is_quote(word.closers[word.depth--]);
        } else if (closer) {
            if (word.depth == NESTING_MAX)
                return NULL;
            word.closers[++word.depth] = closer;
            word.substitutions += !is_quote(closer);
            at += *at == '$';
        } else if (*at != '\\' || inside == '\'' || !at[1]) {
            append_basename_byte(&word, name, *at);
        } else if (*++at != '\n') {
            append_basename_byte(&word, name, *at);
        }
    }
    name[word.length < SHELL_NAME_BYTES ? word.length : 0] = '\0';
    return word.depth ? NULL : at;
}

static const char *skip_blanks(const char *at) {
    while (*at == ' ' || *at == '\t' || text_begins(at, "\\\n"))
        at += *at == '\\' ? 2 : 1;
    return at;
}

bool shell_next_token(const char **at, struct shell_token *token) {
    const char *from = skip_blanks(*at), *end;
    const char *arrow = from + (*from == '&' ? 1 : strspn(from, DIGITS));

    token->at = from;
    *token->name = '\0';
    if (!*from || *from == '#') {
        token->kind = *from ? SHELL_COMMENT : SHELL_END;
        end = from + strcspn(from, "\n");
    } else if (*arrow == '<' || *arrow == '>') {
        token->kind = SHELL_REDIRECTION;
        arrow += strspn(arrow, "<>");
        end = skip_blanks(arrow + (*arrow == '&' || *arrow == '|'));
        end = *end == '#' ? end : read_word(end, token->name);
    } else if (strchr(SEPARATORS, *from)) {
        token->kind = SHELL_SEPARATOR;
        end = from + 1;
    } else {
        token->kind = SHELL_WORD;
        end = read_word(from, token->name);
    }
    if (end)
        *at = end;
    else
        token->kind = SHELL_UNCLEAR;
    return end && *from;
}

/* Returns true if `word` is one of the keywords or builtins in `list`. A word with a path or with
 * quotes does not count. */
static bool is_shell_word_in(const struct shell_token *word, const char *list) {
    return text_begins(word->at, word->name) && word->at[strlen(word->name)] != '/' &&
           text_is_in_list(word->name, list);
}

static bool is_assignment(const char *at) {
    size_t length = strspn(at, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_" DIGITS);

    return length && (at[length] == '=' || text_begins(at + length, "+="));
}

/* Returns true if what follows may look like a command without being one: the lines of a here
 * document, the elements of an array, or arithmetic. */
static bool starts_non_command_text(const char *text, const struct shell_token *token) {
    if (token->kind == SHELL_REDIRECTION)
        return text_begins(token->at + strspn(token->at, DIGITS), "<<");
    return *token->at == '(' && token->at > text && strchr("=(", token->at[-1]);
}

/* Returns the end of the command that contains `at`, or the end of the text if that is unclear. */
static const char *skip_command(const char *at) {
    struct shell_token token;

    while (shell_next_token(&at, &token))
        if (token.kind == SHELL_SEPARATOR)
            return at;
    return at + strlen(at);
}

/* Finds the next program from *at on, writes its name, and advances *at past its command. Returns
 * where the program's word begins, or NULL: see shell_next_command(). */
static const char *find_program(const char **at, char name[SHELL_NAME_BYTES]) {
    const char *text = *at, *begin = NULL;
    static const char before_command[] =
        " ! { } do done elif else exec fi if then time until while ";
    static const char preparing[] = " . : [ [[ alias cd command declare eval export for local "
                                    "pushd read readonly set shopt source test trap ulimit umask "
                                    "unset ";
    enum { AT_COMMAND, IN_ARGUMENTS, IN_BRACKETS } position = AT_COMMAND;
    struct shell_token token;

    *name = '\0';
    while (shell_next_token(at, &token) && !starts_non_command_text(text, &token)) {
        if (position == IN_BRACKETS) {
            position = text_begins(token.at, "]]") ? IN_ARGUMENTS : IN_BRACKETS;
        } else if (token.kind == SHELL_SEPARATOR) {
            position = AT_COMMAND;
        } else if (token.kind != SHELL_WORD || position == IN_ARGUMENTS ||
                   is_assignment(token.at) || is_shell_word_in(&token, before_command)) {
            continue;
        } else if (is_shell_word_in(&token, preparing)) {
            position = strcmp(token.name, "[[") == 0 ? IN_BRACKETS : IN_ARGUMENTS;
            if (!*name)
                text_copy(name, SHELL_NAME_BYTES, token.name, strlen(token.name));
        } else {
            bool known = *token.name != '-' && !strpbrk(token.name, "={") &&
                         !is_shell_word_in(&token, " case function select ");

            text_copy(name, SHELL_NAME_BYTES, token.name, known ? strlen(token.name) : 0);
            begin = *name ? token.at : NULL;
            break;
        }
    }
    *at = skip_command(*at);
    return begin;
}

bool shell_next_program(const char **at, char name[SHELL_NAME_BYTES]) {
    find_program(at, name);
    return *name;
}

const char *shell_next_command(const char **at) {
    char name[SHELL_NAME_BYTES];

    return find_program(at, name);
}

bool shell_first_program(const char *text, char name[SHELL_NAME_BYTES]) {
    return shell_next_program(&text, name);
}

void shell_put_quoted(FILE *to, const char *text) {
    putc('\'', to);
    for (; *text; text++)
        if (*text == '\'')
            fputs("'\\''", to);
        else
            putc(*text, to);
    putc('\'', to);
}

const char *shell_read_quoted(const char *at, char *text, size_t size) {
    if (*at != '\'')
        return NULL;
    for (size_t length = 0; length < size && *++at; length++) {
        text[length] = *at;
        if (text_begins(at, "'\\''")) {
            at += 3;
        } else if (*at == '\'') {
            text[length] = '\0';
            return at + 1;
        }
    }
    return NULL;
}

void shell_put_word(FILE *to, const char *text) {
    if (*text && text_is_plain(text, "+,-./:@_"))
        fputs(text, to);
    else
        shell_put_quoted(to, text);
}
