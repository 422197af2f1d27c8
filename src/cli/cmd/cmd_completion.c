/* cmd_completion.c - vlock completion: prints a completion script for a shell. completions/ holds
 * the scripts too; tests/project/agreement.bats compares the two. */
#include <stdio.h>
#include <string.h>

#include "base/exits.h"
#include "base/message.h"
#include "base/text.h"
#include "cli/command.h"
#include "cli/completion/completion.h"
#include "cli/print.h"

int cmd_completion(const struct options *options, const struct startup_state *found) {
    static const struct {
        const char *name;
        void (*put)(FILE *to);
    } shells[] = {{"bash", completion_print_bash},
                  {"zsh", completion_print_zsh},
                  {"fish", completion_print_fish}};
    const char *shell = options->operands[0];
    struct print print = {.to = NULL};
    struct messages messages = {0};
    struct error why = {0};

    for (size_t i = 0; i < sizeof shells / sizeof *shells; i++)
        if (strcmp(shell, shells[i].name) == 0) {
            print_open_buffer(&print);
            if (print.to)
                shells[i].put(print.to);
            if (print_flush_to_stdout(&print, found, &why) != DONE)
                message_error(&messages, &why);
            return (int)why.status;
        }
    error_set(&why, FAILED, EXIT_USAGE, "no completion for '%s': use bash, zsh or fish",
              text_cut_password(shell));
    message_error(&messages, &why);
    return (int)why.status;
}
