/* invocation.h - tests a table of command lines. Each line gets a process of its own, because vlock
 * reads some variables only once. */
#ifndef VLOCK_TESTS_INVOCATION_H
#define VLOCK_TESTS_INVOCATION_H

#include <limits.h>
#include <string.h>

#include "check.h"
#include "conf/files/config.h"

/* The test's directory, by an absolute path that is the same on each machine. */
#define DIR_PATH "/proc/self/cwd"

struct test_file {
    const char *name, *text;
};

struct invocation {
    const char *sentence;
    const char *line; /* VARIABLE=VALUE... COMMAND OPTION..., with one space between the words */
    const char *expected;
};

/* Writes what has become of the command line to `out`. */
typedef void describe_invocation(struct options *options, FILE *out);

static char test_directory[PATH_MAX];

/* Enters a new directory with these files. The list ends with a NULL name. */
static inline void create_test_files(const struct test_file *files) {
    snprintf(test_directory, sizeof test_directory, "%s/invocation.XXXXXX", check_tmpdir());
    if (!mkdtemp(test_directory) || chdir(test_directory) != 0)
        exit(2);
    for (; files->name; files++) {
        int fd = open(files->name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

        if (dprintf(fd, "%s", files->text) < 0 || close(fd) != 0)
            exit(2);
    }
}

static inline void remove_test_files(const struct test_file *files) {
    for (; files->name; files++)
        unlink(files->name);
    if (chdir("/") == 0)
        rmdir(test_directory);
}

/* Does what vlock does before each command, and calls `describe`. Writes an error instead. */
static inline void invoke(const char *line, describe_invocation *describe, FILE *out) {
    static char words[2048], *argv[32];
    static struct options options;
    static struct config config;
    struct error why;
    char *at = words;
    size_t count = 0;

    snprintf(words, sizeof words, "%s", line);
    clearenv();
    setenv("HOME", "/nonexistent", 1);
    for (char *word; (word = strsep(&at, " ")) != NULL;)
        if (count || !strchr(word, '='))
            argv[count++] = word;
        else
            putenv(word);
    if (options_parse(argv, &options, &why) == DONE && config_load(&config, &options, &why) == DONE)
        describe(&options, out);
    else
        fprintf(out, "%d: %s", (int)why.status, why.text);
    config_free(&config);
}

static inline void check_invocation(const struct invocation *row, describe_invocation *describe) {
    int status = -1;
    pid_t pid;

    if (access(CONFIG_OF_SYSTEM, F_OK) == 0) {
        check_skip(row->sentence, "this machine has " CONFIG_OF_SYSTEM);
        return;
    }
    pid = fork();
    if (pid == 0) {
        char text[4096] = "";
        FILE *out = fmemopen(text, sizeof text - 1, "w");

        invoke(row->line, describe, out);
        fclose(out);
        if (strcmp(text, row->expected) == 0)
            _exit(0);
        dprintf(STDOUT_FILENO, "# expected: %s\n#      got: %s\n", row->expected, text);
        _exit(1);
    }
    waitpid(pid, &status, 0);
    check(status == 0, "%s", row->sentence);
}

#define CHECK_INVOCATIONS(rows, describe)                            \
    for (size_t row = 0; row < sizeof(rows) / sizeof *(rows); row++) \
    check_invocation(&(rows)[row], describe)

#endif
