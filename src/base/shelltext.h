/* shelltext.h - reads a command line as sh(1) splits it, to learn which programs it names.
 *
 * It expands nothing and runs nothing. Where shells differ, or where only a full parser could tell
 * a program from an argument, it gives up: an argument may be a secret. */
#ifndef VLOCK_BASE_SHELLTEXT_H
#define VLOCK_BASE_SHELLTEXT_H

#include <stdbool.h>
#include <stdio.h>

enum { SHELL_NAME_BYTES = 256 }; /* the longest file name plus its NUL */

enum shell_kind {
    SHELL_END,
    SHELL_UNCLEAR, /* a quote or a bracket that is not closed; nothing follows */
    SHELL_WORD,
    SHELL_REDIRECTION, /* such as >file; the token includes the file name */
    SHELL_SEPARATOR,   /* one of ; & | ( ) and the line feed */
    SHELL_COMMENT
};

struct shell_token {
    enum shell_kind kind;
    const char *at; /* where the token begins in the command line */
    /* For a word: its basename, without quotes. Empty if the basename is too long, or is only known
     * after an expansion. */
    char name[SHELL_NAME_BYTES];
};

/* Reads the token at *at, and advances *at past it. Returns false at SHELL_END and
 * SHELL_UNCLEAR. */
bool shell_next_token(const char **at, struct shell_token *token);

/* Writes the name of the first program of `text`: "pg_dump" for `cd /app && X=1 bin/pg_dump shop`.
 * If there are only commands such as cd and test, it is the first of them. Returns false, with
 * `name` empty, if it cannot tell. */
bool shell_first_program(const char *text, char name[SHELL_NAME_BYTES]);

/* Like shell_first_program(), but starts at *at and advances *at past the command of that program.
 * Call it until **at is NUL to get each program once. */
bool shell_next_program(const char **at, char name[SHELL_NAME_BYTES]);

/* Like shell_next_program(), but returns where the program's word begins. Returns NULL if there are
 * only builtins such as cd and test, or if it cannot tell. */
const char *shell_next_command(const char **at);

/* Writes `text` as one shell word, in single quotes unless it needs no quoting. */
void shell_put_word(FILE *to, const char *text);

/* Writes `text` in single quotes. */
void shell_put_quoted(FILE *to, const char *text);

/* Parses a word that shell_put_quoted() wrote, at `at`, into `text` (`size` bytes). Returns the end
 * of the word, or NULL if there is no such word or it does not fit. */
const char *shell_read_quoted(const char *at, char *text, size_t size);

#endif
