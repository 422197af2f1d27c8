/* users.h - guesses whether the first word after a schedule is a user name, as in /etc/cron.d.
 *
 * If a user name is mistaken for the command, vlock's path ends up in the user field, and cron runs
 * no job of that file. No rule is certain: in `backup /srv`, `backup` may be either. So the guess
 * uses the next word, and the accounts and programs of this machine. It only decides whether a file
 * is refused or gets a warning, and never affects a job's lock name. */
#ifndef VLOCK_CLI_CRONTAB_USERS_H
#define VLOCK_CLI_CRONTAB_USERS_H

#include <stdbool.h>

enum crontab_first_word {
    CRONTAB_IS_COMMAND,
    CRONTAB_MAY_BE_USER, /* the word could be either a user or a command */
    /* The word makes no sense as a command, or is an account name followed by a command. */
    CRONTAB_IS_USER
};

/* Guesses whether `words`, the text after a job's schedule, begins with a user name or a
 * command. */
enum crontab_first_word crontab_classify_first_word(const char *words);

/* Returns true for a header comment that lists a user column, as in "# m h dom mon dow user
 * command". */
bool crontab_comment_has_user_column(const char *comment);

/* Returns true if `word`, found in the user field, is a shell keyword or builtin such as `cd`, and
 * so begins a command. `test` is excepted, as it may be an account. */
bool crontab_is_shell_keyword_or_builtin(const char *word);

#endif
