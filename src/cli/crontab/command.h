/* command.h - classifies a job's command, for the report and to choose how to convert its line. */
#ifndef VLOCK_CLI_CRONTAB_COMMAND_H
#define VLOCK_CLI_CRONTAB_COMMAND_H

#include <stdbool.h>
#include <stdint.h>

enum { CRONTAB_OUTLINE_BYTES = 160, CRONTAB_TASK_BYTES = 32, CRONTAB_LOCK_FILES_MAX = 3 };

/* Returns true for a program that starts one of its arguments, as nice does. */
bool crontab_is_wrapper_program(const char *name);

/* Returns true for a wrapper such as nice, and for an interpreter such as python. */
bool crontab_is_wrapper_or_interpreter(const char *name);

/* Returns true if `path` has the extension of a script, such as .sh or .py. */
bool crontab_has_script_extension(const char *path);

/* Returns true if `command` is a framework's scheduler, such as `artisan schedule:run`. A scheduler
 * starts only the tasks due in the current minute, so a skipped run loses those tasks. */
bool crontab_is_framework_scheduler(const char *command);

/* Returns true if `command` looks like maintenance that every host needs, such as logrotate. Then
 * writes a name for that maintenance to `task`. */
bool crontab_find_per_host_maintenance(const char *command, char task[CRONTAB_TASK_BYTES]);

/* Returns true if `command` seems to call flock(1) or a similar wrapper, for whichever file. */
bool crontab_has_lock_wrapper(const char *command);

/* Writes a hash for each file that `line` locks with flock(1) or a similar wrapper. `home` stands
 * for the home directory of the line's user. */
void crontab_find_lock_files(const char *line, uint64_t home,
                             uint64_t files[CRONTAB_LOCK_FILES_MAX]);

/* Writes a summary of `command` that is enough to recognise it: programs, scripts, paths and plain
 * words. Reports end up in logs, so "..." replaces the parts that often hold a password: options
 * and their values, variables, quoted text, and most of a URL. */
void crontab_summarize_command(const char *command, char summary[CRONTAB_OUTLINE_BYTES]);

#endif
