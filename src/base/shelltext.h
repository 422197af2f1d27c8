/* shelltext.h - reads a command line as sh(1) splits it, to learn which programs it names.
 *
 * It expands nothing and runs nothing. Where shells differ, or where only a full parser could tell
 * a program from an argument, it gives up: an argument may be a secret. */
#ifndef VLOCK_BASE_SHELLTEXT_H
#define VLOCK_BASE_SHELLTEXT_H

#include <stdbool.h>
#include <stdio.h>

enum { SHELL_NAME_BYTES = 256 }; /* the name of a file, and a NUL */

enum shell_kind {
    SHELL_END,
    SHELL_UNCLEAR, /* a quote or a bracket that is not closed; nothing follows */
    SHELL_WORD,
    SHELL_REDIRECTION, /* with the word that it takes */
    SHELL_SEPARATOR,   /* one of ; & | ( ) and the line feed */
    SHELL_COMMENT
};

struct shell_token {
    enum shell_kind kind;
    const char *at; /* where it begins in the text */
    /* Of a word: what follows its last '/', without quotes. Empty if that is only known after an
     * expansion, or too long. */
    char name[SHELL_NAME_BYTES];
};

/* Reads the token at *at, and moves *at behind it. Returns false at SHELL_END and SHELL_UNCLEAR. */
bool shell_next(const char **at, struct shell_token *token);

/* Writes the name of the first program of `text`: "pg_dump" for `cd /app && X=1 bin/pg_dump shop`.
 * If there are only commands such as cd and test, it is the first of them. Returns false, with
 * `name` empty, if it cannot tell. */
bool shell_program(const char *text, char name[SHELL_NAME_BYTES]);

/* Does the same for the commands from *at on, and moves *at behind the command of that program. So
 * a loop gets each program once, until **at is NUL. */
bool shell_next_program(const char **at, char name[SHELL_NAME_BYTES]);

/* Does the same, but returns where the word of the program begins; NULL if there is none but cd,
 * test and the like, or if it cannot tell. */
const char *shell_next_command(const char **at);

/* Writes `text` as one word: as it is if a shell reads that the same, else in single quotes. */
void shell_put_word(FILE *to, const char *text);

/* Writes `text` in single quotes. */
void shell_put_quoted(FILE *to, const char *text);

/* Reads such a word at `at` into `text` (`size` bytes). Returns its end; NULL if there is none, or
 * if it does not fit. */
const char *shell_read_quoted(const char *at, char *text, size_t size);

#endif
