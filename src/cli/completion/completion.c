/* completion.c - what the completion scripts of all shells have in common. */
#include "cli/completion/completion.h"

#include <string.h>

#include "cli/command.h"
#include "conf/config.h"

void completion_put_quoted(FILE *to, const char *text, const char *end, const char *escaped) {
    for (; *text; text++)
        if (*text == '\'')
            fputs(end, to);
        else
            fprintf(to, "%s%c", strchr(escaped, *text) ? "\\" : "", *text);
}

void completion_put_some_commands(FILE *to, const char *between, unsigned bits) {
    for (unsigned i = 0, count = 0; i < command_count; i++)
        if (command_rows[i].bit & bits)
            fprintf(to, "%s%s", count++ ? between : "", command_rows[i].name);
}

void completion_put_commands(FILE *to, const char *between) {
    completion_put_some_commands(to, between, FOR_ALL);
}

void completion_put_topics(FILE *to) {
    for (unsigned i = 0; i < TOPICS; i++)
        fprintf(to, " %s", help_topics[i]);
}

void completion_put_valued(FILE *to, const char *between) {
    for (int i = 0, count = 0; i < OPTIONS; i++)
        if (option_rows[i].argument && option_rows[i].commands & FOR_ALL)
            fprintf(to, "%s--%s", count++ ? between : "", option_rows[i].name);
}

void completion_put_letters(FILE *to) {
    fputs("^-[", to);
    for (int i = 0; i < OPTIONS; i++)
        if (option_rows[i].letter && !option_rows[i].argument)
            putc(option_rows[i].letter, to);
    fputs("]*([", to);
    for (int i = 0; i < OPTIONS; i++)
        if (option_rows[i].letter && option_rows[i].argument)
            putc(option_rows[i].letter, to);
    fputs("])$", to);
}

void completion_put_store(FILE *to, bool valued, const char *before, const char *after) {
    for (int i = 0; i < OPTIONS; i++)
        if (option_rows[i].commands & OF_STORE && option_rows[i].commands & FOR_ALL &&
            !option_rows[i].argument == !valued)
            fprintf(to, "%s--%s%s", before, option_rows[i].name, after);
}

/* Only names that mean nothing to a shell: anybody may have written the file. */
void completion_put_profiles(FILE *to) {
    fputs("sed -n 's/^[[:blank:]]*\\[profile *\\([[:alnum:]._-]*\\) *\\].*/\\1/p' " CONFIG_OF_SYSTEM
          " ~/.config/vlock/vlock.conf \"$XDG_CONFIG_HOME/vlock/vlock.conf\" \"$VLOCK_CONFIG\" "
          "2>/dev/null",
          to);
}

/* timeout(1) limits the whole search: a shell must not hang. */
void completion_put_names(FILE *to) {
    fputs("# _vlock_names CUR WORD...: prints the locks whose names begin with CUR.\n"
          "_vlock_names() {\n"
          "    local cur=$1 word='' next=''\n"
          "    local -a store=()\n"
          "    shift\n"
          "    for word; do\n"
          "        if [[ -n $next ]]; then store+=(\"${word/#\\~\\//$HOME/}\") next=''; continue; "
          "fi\n"
          "        case $word in\n"
          "        -u|-P",
          to);
    completion_put_store(to, true, "|", "");
    fputs(") store+=(\"$word\") next=1 ;;\n        -u*|-P*", to);
    completion_put_store(to, true, "|", "=*");
    completion_put_store(to, false, "|", "");
    fputs(") store+=(\"$word\") ;;\n"
          "        esac\n"
          "    done\n"
          "    case $cur in *[*?\\\\[]*) return ;; esac\n"
          "    command timeout 1 " VLOCK_PROGRAM
          " \"${store[@]}\" -q list --all --names -- \"$cur*\" "
          "2>/dev/null\n"
          "}\n\n",
          to);
}
