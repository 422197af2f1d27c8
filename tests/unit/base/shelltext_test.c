/* shelltext_test.c - finding the first program of a shell command line. The result must never be an
 * argument, which may hold a secret. */
#include "base/shelltext.h"

#include <string.h>

#include "check.h"

static const struct {
    const char *text, *program;
} rows[] = {
    {"job secret", "job"},
    {" \t/usr/bin/job>log", "job"},
    {"cd /app && pg_dump shop > /backup/shop.sql", "pg_dump"},
    {"cd 'a;secret' || exit; job", "exit"},
    {"cd a\\;secret; job", "job"},
    {"cd \"a\\\";secret\"\njob", "job"},
    {"A=secret B='a secret' C=\"$(cat a \"b; secret\")\" job", "job"},
    {"A=`cat a secret` B=${C:-a secret} D=$((1 + (2) )) job", "job"},
    {"A=a/secret A+=secret job", "job"},
    {"export A=secret; . /etc/profile; umask 077; exec job", "job"},
    {"2>&1 >> secret <secret &>secret >|secret job", "job"},
    {"(cd a; { ! job; })", "job"},
    {"test -x secret && job", "job"},
    {"if [ -e secret ]; then job; fi", "job"},
    {"[[ -e a && secret ]] && job", "job"},
    {"for a in secret; do job; done", "job"},
    {"# secret\njob", "job"},
    {"cd a \\\n secret; \\\n jo\\\nb", "job"},
    {"\"$HOME\"/bin/'my job' secret", "my job"},
    {"$(dirname a/secret)/job", "job"},
    {"./do secret", "do"},
    {"do/do secret", "do"},
    {"./test secret; job", "test"},
    {"cd secret", "cd"},
    {"read a <<END\nsecret\nEND\njob", "read"},
    {"", ""},
    {"A=secret", ""},
    {"$PROGRAM secret", ""},
    {"$(cat a/secret)", ""},
    {"`cat a/secret`", ""},
    {"A=(a secret); job", ""},
    {"A[1]=secret job", ""},
    {"((secret)) && job", ""},
    {"A=$'a\\' secret ' job #'", ""},
    {"exec -a secret job", ""},
    {"case a in secret) job;; esac", ""},
    {"'job secret", ""},
};

int main(void) {
    char name[SHELL_NAME_BYTES], text[1000] = "";

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(shell_first_program(rows[i].text, name) == (*rows[i].program != '\0') &&
                  strcmp(name, rows[i].program) == 0,
              "row %zu has the program '%s'", i, rows[i].program);
    memset(text, 'a', SHELL_NAME_BYTES - 1);
    check(shell_first_program(text, name) && strcmp(name, text) == 0, "the longest name is read");
    memset(text, 'a', sizeof text - 1);
    check(!shell_first_program(text, name), "a name above the maximum length is refused");
    for (size_t i = 0; i + 2 < sizeof text; i += 2)
        memcpy(text + i, "$(", 2);
    check(!shell_first_program(text, name), "deep nesting is not followed");
    return check_done();
}
