/* users.c - heuristics that distinguish a user name from the first word of a command. */
#include "cli/crontab/users.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/shelltext.h"
#include "base/text.h"
#include "base/username.h"
#include "cli/crontab/command.h"
#include "cli/crontab/job.h"

/* Common account names. The local accounts are not enough, because a crontab is often converted on
 * a different machine than the one that runs it. */
#define COMMON_ACCOUNTS                                                                          \
    "admin apache app deploy deployer django forge git http jenkins mastodon munin mysql nginx " \
    "node odoo pi rails redis tomcat vagrant web webapp www"
/* If a job begins with one of these names and another word follows, the name is taken as a user
 * name. These are common accounts, and are not used as commands in cron jobs. */
#define UNAMBIGUOUS_USER_NAMES "azureuser centos debian ec2-user postgres ubuntu"
#define SHELL_KEYWORDS_AND_BUILTINS \
    "case cd command echo eval exec export for if printf set source test ulimit umask until while"
#define TOOLS                                                                                      \
    "asdf cat chmod chown cp curl find logrotate mail make mise mv nvm pyenv rake rbenv rm rsync " \
    "runitor rvm tar touch wget with-contenv xvfb-run"

static bool is_executable(const char *path) {
    struct stat file;

    return stat(path, &file) == 0 && S_ISREG(file.st_mode) && file.st_mode & S_IXUSR;
}

static bool is_program_in_search_path(const char *name, const char *folders) {
    char path[PATH_MAX];

    for (const char *at = folders; at && *at; at += *at == ':') {
        size_t length = strcspn(at, ":");

        snprintf(path, sizeof path, "%.*s/%s", (int)length, at, name);
        if (*at == '/' && is_executable(path))
            return true;
        at += length;
    }
    return false;
}

static bool is_common_program(const char *name) {
    return crontab_is_wrapper_or_interpreter(name) ||
           text_is_in_list(name, SHELL_KEYWORDS_AND_BUILTINS) || text_is_in_list(name, TOOLS);
}

static bool is_program(const char *name) {
    return is_common_program(name) || is_program_in_search_path(name, getenv("PATH")) ||
           is_program_in_search_path(
               name, "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
}

/* Returns true if `word` is much more likely the beginning of a command than an argument. */
static bool looks_like_command(const char *word, const char *rest) {
    size_t capitals = strspn(word, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789");

    if (strchr(word, '/'))
        return strstr(word, "bin/") || crontab_has_script_extension(word) ||
               (*word == '/' && is_executable(word)) || (capitals && word[capitals] == '=');
    if (!*rest || strchr("<>|&;#", *rest))
        return crontab_has_script_extension(word);
    if (strcmp(word, "test") == 0)
        return *rest == '-';
    return crontab_has_script_extension(word) || (capitals && word[capitals] == '=') ||
           crontab_is_wrapper_or_interpreter(word) ||
           text_is_in_list(word, ". bundle command curl docker echo exec export find mysqldump "
                                 "pg_dump psql rake rm rsync source umask wget");
}

/* Returns true if `word`, although it looks like the start of a command, could also be an argument
 * of the word before it, as in `backup docker volumes`, `backup /usr/bin/` or `deploy app.py`. */
static bool may_be_argument(const char *word, const char *rest) {
    if (strchr(word, '='))
        return strchr("-<>|&;#", *rest) != NULL;
    if (strchr(word, '/'))
        return word[strlen(word) - 1] == '/';
    return crontab_has_script_extension(word) ||
           (!strchr("-/", *rest) &&
            text_is_in_list(word, "command docker exec export find rm rsync service source"));
}

static bool is_in_home_directory(const char *path, const char *user) {
    char home[sizeof "/home//" + USERNAME_BYTES];

    snprintf(home, sizeof home, "/home/%s/", user);
    return text_begins(path, home) && path[strlen(path) - 1] != '/';
}

/* Returns true if `word` and `rest` make sense only as the beginning of a command. */
static bool is_shell_syntax(const char *word, const char *rest) {
    return *word == '(' || strcmp(word, "{") == 0 || strcmp(word, "[") == 0 ||
           strcmp(word, "[[") == 0 || (strcmp(word, "cd") == 0 && strpbrk(rest, ";&|")) ||
           (text_is_in_list(word, "for if") && strchr(rest, ';'));
}

enum crontab_first_word crontab_classify_first_word(const char *words) {
    const char *second = crontab_next_word(words), *rest = crontab_next_word(second);
    char first[USERNAME_BYTES], next[CRONTAB_LINE_MAX + 1];
    bool is_account;

    if (!text_copy(first, sizeof first, words, strcspn(words, CRONTAB_BLANKS)) ||
        !text_copy(next, sizeof next, second, strcspn(second, CRONTAB_BLANKS)) ||
        !(isalpha((unsigned char)*first) || *first == '_') ||
        !first[strspn(first, "ABCDEFGHIJKLMNOPQRSTUVWXYZ-")] /* a sixth field, as MON-FRI */ ||
        !text_is_plain(first, "._-") || crontab_has_script_extension(first))
        return CRONTAB_IS_COMMAND;
    if (text_is_in_list(first, "nobody root www-data"))
        return CRONTAB_IS_USER;
    if (!*next || strchr("-<>|&;#", *next) || isdigit((unsigned char)*next) ||
        text_is_in_list(first, SHELL_KEYWORDS_AND_BUILTINS " time"))
        return CRONTAB_IS_COMMAND;
    if (is_shell_syntax(next, rest) || text_is_in_list(first, UNAMBIGUOUS_USER_NAMES))
        return CRONTAB_IS_USER;
    is_account = text_is_in_list(first, COMMON_ACCOUNTS) || user_exists(first);
    if (is_common_program(first)) /* `node` is a program, but also the user in Node.js images */
        return is_account && (crontab_is_wrapper_or_interpreter(next) ||
                              text_is_in_list(basename(next), "node nodejs"))
                   ? CRONTAB_IS_USER
                   : CRONTAB_IS_COMMAND;
    if (is_program(first))
        return is_account && looks_like_command(next, rest) ? CRONTAB_MAY_BE_USER
                                                            : CRONTAB_IS_COMMAND;
    if (looks_like_command(next, rest))
        return (is_account && !may_be_argument(next, rest)) || is_in_home_directory(next, first)
                   ? CRONTAB_IS_USER
                   : CRONTAB_MAY_BE_USER;
    return is_account || strchr("/~$.", *next) ? CRONTAB_MAY_BE_USER : CRONTAB_IS_COMMAND;
}

bool crontab_is_shell_keyword_or_builtin(const char *word) {
    return *word && strcmp(word, "test") != 0 && text_is_in_list(word, SHELL_KEYWORDS_AND_BUILTINS);
}

bool crontab_comment_has_user_column(const char *comment) {
    for (const char *at = comment; *at; at = crontab_next_word(at)) {
        const char *user = at + (*at == '<');

        if (text_begins(user, "user") && at > comment &&
            (strstr(comment, " dow") || strstr(comment, "\tdow") || strchr(comment, '*'))) {
            const char *command = crontab_next_word(at);

            if (text_begins(command + (*command == '<'), "command"))
                return true;
        }
    }
    return false;
}
