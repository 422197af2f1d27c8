/* users.h - guesses whether the first word behind a schedule is a user, as in /etc/cron.d.
 *
 * If a user is taken for the command, vlock's path ends up in the user's place, and cron runs
 * nothing of the file. No rule can be sure: `backup /srv` may be either. So this looks at the next
 * word, and at the accounts and programs of this machine. It only decides whether a file is
 * refused or gets a warning, and never what a job is called. */
#ifndef VLOCK_CLI_CRONTAB_USERS_H
#define VLOCK_CLI_CRONTAB_USERS_H

#include <stdbool.h>

enum crontab_first_word {
    CRONTAB_IS_COMMAND,
    CRONTAB_MAY_BE_USER, /* the line also makes sense as a command */
    CRONTAB_IS_USER      /* it does not, or a command follows the name of an account */
};

/* `words` is what follows the schedule of a job. */
enum crontab_first_word crontab_classify_first_word(const char *words);

/* Returns true for a comment that names the columns, with a user among them. */
bool crontab_comment_has_user_column(const char *comment);

/* Returns true if `word`, which stands in the place of a user, begins a command instead. */
bool crontab_is_shell_word(const char *word);

#endif
