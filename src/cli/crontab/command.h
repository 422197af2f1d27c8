/* command.h - what a job's command is about: for the report, and for the form of its line. */
#ifndef VLOCK_CLI_CRONTAB_COMMAND_H
#define VLOCK_CLI_CRONTAB_COMMAND_H

#include <stdbool.h>

enum { CRONTAB_OUTLINE_BYTES = 160, CRONTAB_TASK_BYTES = 32 };

/* Returns true for a program that starts one of its arguments, as nice does. */
bool crontab_is_wrapper(const char *name);

/* Returns true for such a program, and for an interpreter. */
bool crontab_is_wrapper_or_interpreter(const char *name);

/* Returns true if `path` ends as the name of a script does. */
bool crontab_is_script(const char *path);

/* Returns true if `command` is the scheduler of a framework. That starts what is due in this very
 * minute, so a skipped run is never made up for. */
bool crontab_is_scheduler(const char *command);

/* Returns true if `command` usually looks after its own host, and writes what does so. */
bool crontab_find_host_task(const char *command, char task[CRONTAB_TASK_BYTES]);

/* Writes enough of `command` to recognise it: programs, scripts, paths and plain words. Reports end
 * up in logs, so "..." stands for what often holds a password: options and their values, variables,
 * quoted text, and most of a URL. */
void crontab_outline(const char *command, char outline[CRONTAB_OUTLINE_BYTES]);

#endif
