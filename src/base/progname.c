/* progname.c - finds the program that a command runs, by skipping known wrappers and interpreters.
 */
#include "base/progname.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/text.h"

enum { WORDS_MAX = 64, COMMAND_BYTES = 4096, OPTION_BYTES = 40 };

enum runs {
    RUNS_SCRIPT,        /* an interpreter: its first operand is the script */
    RUNS_COMMAND,       /* a wrapper: its operands are a command */
    RUNS_AFTER_OPERAND, /* a wrapper: one operand of its own, then the command */
    RUNS_AFTER_SETTINGS /* a wrapper: any VARIABLE=VALUE words, then the command */
};

/* The known launchers: wrappers and interpreters. In each list, every word has a space before and
 * after it. An option that takes a value ends with '='. Do not list options that take inline code,
 * or whose value is optional. */
static const struct launcher {
    const char *names;
    enum runs runs;
    const char *options;
} launchers[] = {
    {" ash bash dash ksh mksh sh zsh ", RUNS_SCRIPT, " -a -e -f -l -o= -u -v -x --login "},
    {" java ", RUNS_SCRIPT, " -D= -X= -classpath= -cp= -jar -server "},
    {" node nodejs ", RUNS_SCRIPT, " -r= --env-file= --max-old-space-size= --require= "},
    {" perl ", RUNS_SCRIPT, " -I= -M= -T -W -X -w "},
    {" php php-cgi php-cli ", RUNS_SCRIPT, " -c= -d= -f -n -q "},
    {" pypy python ", RUNS_SCRIPT, " -B -E -I -O -S -W= -X= -m -s -u "},
    {" ruby ", RUNS_SCRIPT, " -I= -r= -w "},
    {" Rscript fish lua tclsh ", RUNS_SCRIPT, " "},
    {" busybox cronic nohup run-one ", RUNS_COMMAND, " "},
    {" chronic ", RUNS_COMMAND, " -e -v "},
    {" doas ", RUNS_COMMAND, " -n -u= "},
    {" ionice ", RUNS_COMMAND, " -c= -n= -t --class= --classdata= --ignore "},
    {" nice ", RUNS_COMMAND, " -0 -1 -2 -3 -4 -5 -6 -7 -8 -9 -n= --adjustment= "},
    {" runuser ", RUNS_COMMAND, " -g= -u= --user= "},
    {" setsid ", RUNS_COMMAND, " -f -w --fork --wait "},
    {" stdbuf ", RUNS_COMMAND, " -e= -i= -o= "},
    {" systemd-cat ", RUNS_COMMAND, " -p= -t= --identifier= --priority= "},
    {" time ", RUNS_COMMAND, " -a -f= -o= -p -v "},
    {" chrt ", RUNS_AFTER_OPERAND, " -b -f -i -o -r --batch --idle "},
    {" flock ", RUNS_AFTER_OPERAND,
     " -E= -F -e -n -o -s -w= -x --close --conflict-exit-code= --exclusive --nb --no-fork "
     "--nonblock --shared --timeout= --verbose --wait= "},
    {" taskset ", RUNS_AFTER_OPERAND, " -a -c --cpu-list "},
    {" timeout ", RUNS_AFTER_OPERAND,
     " -k= -s= -v --foreground --kill-after= --preserve-status --signal= --verbose "},
    {" env ", RUNS_AFTER_SETTINGS, " - -C= -i -u= --chdir= --ignore-environment --unset= "},
    {" sudo ", RUNS_AFTER_SETTINGS, " -E -H -g= -i -n -u= --group= --set-home --user= "},
};

/* Returns true if `list` contains the first `length` bytes of `word` followed by the suffix
 * `end`. */
static bool list_has_word(const char *list, const char *word, size_t length, const char *end) {
    char wanted[OPTION_BYTES];

    return length && length < sizeof wanted - sizeof " = " && !memchr(word, ' ', length) &&
           snprintf(wanted, sizeof wanted, " %.*s%s ", (int)length, word, end) > 0 &&
           strstr(list, wanted);
}

/* Returns the launcher called `name`, or NULL. Ignores a version suffix, as in python3.11. */
static const struct launcher *find_launcher(const char *name) {
    size_t length = strlen(name);

    while (length && strchr("0123456789.", name[length - 1]))
        length--;
    for (size_t i = 0; i < sizeof launchers / sizeof *launchers; i++)
        if (list_has_word(launchers[i].names, name, length, ""))
            return &launchers[i];
    return NULL;
}

/* Returns how many words of argv the option `word` occupies: 2 if its value is the next word, else
 * 1. Returns 0 if the option is not in `known_options`, the `options` of a struct launcher. */
static int count_argv_words_of_option(const char *known_options, const char *word) {
    size_t length = strcspn(word, "=");

    if (list_has_word(known_options, word, length, "="))
        return word[length] ? 1 : 2;
    if (list_has_word(known_options, word, length, ""))
        return word[length] ? 0 : 1;
    for (const char *at = word + 1; *at; at++) {
        const char letter[] = {'-', *at};

        if (list_has_word(known_options, letter, sizeof letter, "="))
            return at[1] ? 1 : 2;
        if (!list_has_word(known_options, letter, sizeof letter, ""))
            return 0;
    }
    return word[1] ? 1 : 0;
}

/* Skips a launcher's own options and operands in `words`, the words after its name. Returns where
 * the command or the script begins, or NULL if that is unknown. */
static char *const *skip_launcher_args(const struct launcher *launcher, char *const *words) {
    while (*words && **words == '-') {
        int count;

        /* After "--", an interpreter may get an argument instead of a script: php -- ARG */
        if (strcmp(*words, "--") == 0 && launcher->runs != RUNS_SCRIPT) {
            words++;
            break;
        }
        count = count_argv_words_of_option(launcher->options, *words);
        if (!count || !words[count - 1])
            return NULL;
        words += count;
    }
    if (*words && launcher->runs == RUNS_AFTER_OPERAND)
        words++;
    return *words ? words : NULL;
}

size_t plain_path_length(const char *word) {
    return strchr("-+", *word) ? 0 : strcspn(word, " \t\n\r=:;&|<>$`(){}");
}

/* Returns true if `word` has the form of a path. Its directory may have expansions, as in
 * $HOME/job and $(dirname $0)/job. */
static bool is_plain_path(const char *word, const char *last) {
    bool in_backquotes = false;
    int depth = 0;

    for (const char *at = word; *at && at < last; at++)
        if (*at == '`')
            in_backquotes = !in_backquotes;
        else if (strchr("({)}", *at))
            depth += strchr("({", *at) ? 1 : -1;
        else if (!depth && !in_backquotes && !strchr(at == word ? "$" : "$-+", *at) &&
                 !plain_path_length((const char[]){*at, '\0'}))
            return false;
    return !depth && !in_backquotes && !last[plain_path_length(last)];
}

/* The working directory and the variables that the earlier words of a shell line have set. */
struct shell_state {
    char directory[PATH_MAX];
    char variables[COMMAND_BYTES]; /* each NAME=VALUE ends with a NUL; a later entry wins */
    size_t used;
    bool has_value; /* the next word may be the rest of an assignment's unquoted value */
};

/* Appends `word` to `text`, with a ~ or a variable at its beginning expanded. */
static void append_with_variable_expanded(const struct shell_state *shell, char *text, size_t size,
                                          const char *word) {
    size_t length = strchr("~$", *word) ? strcspn(word, "/") : 0, used = strlen(text);
    const char *name = *word == '~' ? "HOME" : word + strspn(word, "${"), *value = NULL;
    char variable[OPTION_BYTES];

    if (length && text_copy(variable, sizeof variable, name, strcspn(name, "}/"))) {
        value = getenv(variable);
        for (const char *at = shell->variables; at < shell->variables + shell->used;
             at += strlen(at) + 1)
            if (text_begins(at, variable) && at[strlen(variable)] == '=')
                value = at + strlen(variable) + 1;
    }
    snprintf(text + used, size - used, "%s%s", value ? value : "", word + (value ? length : 0));
}

/* Appends `word` to the directory in `path`, as cd(1) would. */
static void resolve_path_like_cd(const struct shell_state *shell, char path[PATH_MAX],
                                 const char *word) {
    char expanded[PATH_MAX] = "";
    size_t used;

    append_with_variable_expanded(shell, expanded, sizeof expanded, word);
    used = *expanded == '/' ? 0 : strlen(path);
    snprintf(path + used, PATH_MAX - used, "/%.*s", PATH_MAX - 2, expanded);
}

/* If `word` is an assignment (NAME=VALUE), records the variable in `shell`. */
static void record_assignment(struct shell_state *shell, const char *word) {
    int length = (int)strcspn(word, "=");
    char entry[COMMAND_BYTES];

    if (!word[length])
        return;
    shell->has_value = shell->has_value || !text_begins(word, "PATH=");
    snprintf(entry, sizeof entry, "%.*s=", length, word);
    append_with_variable_expanded(shell, entry, sizeof entry, word + length + 1);
    if (text_copy(shell->variables + shell->used, sizeof shell->variables - shell->used, entry,
                  strlen(entry)))
        shell->used += strlen(entry) + 1;
}

/* Returns true if `word` names a regular file, relative to shell->directory or found through
 * PATH. */
static bool file_exists(const struct shell_state *shell, const char *word) {
    const char *list = strchr(word, '/') ? NULL : getenv("PATH"), *directory = shell->directory;
    char path[PATH_MAX];
    struct stat status;

    for (size_t length = strlen(directory);; list += length + (list[length] == ':')) {
        snprintf(path, sizeof path, "%.*s", (int)length, directory);
        resolve_path_like_cd(shell, path, word);
        if (stat(path, &status) == 0 && S_ISREG(status.st_mode))
            return true;
        if (!list || !*list)
            return false;
        directory = list;
        length = strcspn(list, ":");
    }
}

/* Writes the basename of the program `word` into `name`. Returns false, with `name` unchanged, if
 * the word might be something other than a program (such as a password), or is only known after an
 * expansion. */
static bool copy_basename_if_program(struct shell_state *shell, const char *word,
                                     char name[SHELL_NAME_BYTES]) {
    const char *last = text_basename(word);
    char begin[sizeof "$("] = "";
    bool may_be_value;

    /* A path such as $(dirname $0)/job cannot be checked on disk, so its form must suffice. */
    append_with_variable_expanded(shell, begin, sizeof begin, word);
    may_be_value = shell->has_value && *begin != '`' && strcmp(begin, "$(") != 0;
    shell->has_value = false;
    return *last && strlen(last) < SHELL_NAME_BYTES &&
           ((!may_be_value && is_plain_path(word, last)) || file_exists(shell, word)) &&
           text_copy(name, SHELL_NAME_BYTES, last, strlen(last));
}

/* Skips wrappers (env, nice) and interpreters (sh, python) in `words`. Writes the name of the
 * script into `name`, or else the name of the last program identified. Returns true if the command
 * may be mere setup for a later command: inline code, or a program such as sleep. */
static bool find_script_and_check_if_setup(struct shell_state *shell, char *const *words,
                                           char name[SHELL_NAME_BYTES]) {
    const struct launcher *launcher;

    *name = '\0';
    while (words && *words && copy_basename_if_program(shell, *words, name)) {
        launcher = find_launcher(name);
        if (!launcher)
            return text_is_in_list(name, "date echo exit false mkdir printf sleep test true");
        words = skip_launcher_args(launcher, words + 1);
        if (launcher->runs == RUNS_SCRIPT)
            return !words || !copy_basename_if_program(shell, *words, name);
        while (words && *words && launcher->runs == RUNS_AFTER_SETTINGS && strchr(*words, '='))
            record_assignment(shell, *words++);
    }
    return false;
}

bool script_name_from_argv(char *const argv[], char name[SHELL_NAME_BYTES]) {
    find_script_and_check_if_setup(&(struct shell_state){.directory = "."}, argv, name);
    return *name;
}

/* One shell command, split into words. `words` is NULL-terminated and points into `bytes`. */
struct command {
    char *words[WORDS_MAX + 1];
    char bytes[COMMAND_BYTES];
};

/* Splits the command at `at` into words, without quotes and backslashes. Expansions stay as they
 * are written. Returns false if the rest of the line cannot safely be read as commands: after a
 * here document, a '(' or too many words. */
static bool split_command(const char *at, struct command *command) {
    struct shell_token token;
    size_t count = 0, used = 0;

    *command->words = NULL;
    while (shell_next_token(&at, &token) && token.kind != SHELL_SEPARATOR) {
        size_t length = (size_t)(at - token.at);

        if (token.kind == SHELL_REDIRECTION && memmem(token.at, length, "<<", 2))
            return false;
        if (token.kind != SHELL_WORD)
            continue;
        if (count == WORDS_MAX || used + length >= sizeof command->bytes)
            return false;
        command->words[count++] = command->bytes + used;
        command->words[count] = NULL;
        for (const char *from = token.at; from < at; from++)
            if (!strchr("'\"\\\n", *from))
                command->bytes[used++] = *from;
        command->bytes[used++] = '\0';
    }
    return *token.at != '(';
}

/* Replays the cd commands and assignments of `text` before `end` into `shell`, and returns `shell`.
 */
static struct shell_state *replay_cd_and_assignments(const char *text, const char *end,
                                                     struct shell_state *shell) {
    struct shell_token token;
    struct command command;

    *shell = (struct shell_state){.directory = "."};
    while (shell_next_token(&text, &token) && token.at < end)
        if (strcmp(token.name, "cd") == 0 && split_command(text, &command) && *command.words) {
            resolve_path_like_cd(shell, shell->directory, *command.words);
        } else if (token.kind == SHELL_WORD && memchr(token.at, '=', (size_t)(text - token.at))) {
            split_command(token.at, &command);
            record_assignment(shell, *command.words ? *command.words : "=");
        }
    return shell;
}

bool program_name_from_argv(char *const argv[], char name[SHELL_NAME_BYTES]) {
    *name = '\0';
    return *argv && copy_basename_if_program(&(struct shell_state){.directory = "."}, *argv, name);
}

bool program_name_from_shell(const char *text, char name[SHELL_NAME_BYTES]) {
    const char *begin = shell_next_command(&(const char *){text});
    struct shell_state shell;
    struct command command;

    if (!begin)
        return shell_first_program(text, name); /* only builtins such as cd and test */
    split_command(begin, &command);
    *name = '\0';
    return *command.words &&
           copy_basename_if_program(replay_cd_and_assignments(text, begin, &shell), *command.words,
                                    name);
}

static bool is_builtin(const char *name) {
    return text_is_in_list(name, "echo exit false printf true");
}

bool script_name_from_shell(const char *text, char name[SHELL_NAME_BYTES]) {
    char found[SHELL_NAME_BYTES];
    struct shell_state shell;
    struct command command;
    bool goes_on = true;

    *name = '\0';
    for (const char *at = text, *begin; goes_on && (begin = shell_next_command(&at)) != NULL;) {
        bool prepares;

        goes_on = split_command(begin, &command);
        prepares = find_script_and_check_if_setup(replay_cd_and_assignments(text, begin, &shell),
                                                  command.words, found);
        if (*found && (!prepares || !*name || (is_builtin(name) && !is_builtin(found))))
            text_copy(name, SHELL_NAME_BYTES, found, strlen(found));
        goes_on = goes_on && prepares;
    }
    return *name || program_name_from_shell(text, name);
}
