/* variables_test.c - how the variables of a crontab are expanded in a command. */
#include "cli/crontab/variables.h"

#include <string.h>

#include "check.h"

static struct crontab_variables variables;

static const char *expanded(const char *text) {
    static char out[2 * CRONTAB_LINE_MAX];

    memset(out, '?', sizeof out - 1);
    crontab_variables_expand(&variables, text, out);
    return out;
}

static void test_forms(void) {
    static const char *const lines[] = {"A=old", "A=1",    "AB = 2",  "B=3",
                                        "HOM=4", "HOME=/", "HOME2=5", "PATH=6"};
    static const char *const rows[][2] = {{"", ""},
                                          {"A {A} x{A} xA", "A {A} x{A} xA"},
                                          {"$A", "1"},
                                          {"$AB/$B", "2/3"},
                                          {"x${A}B$A", "x1B1"},
                                          {"$ABC ${C}/d", "$ABC $C/d"},
                                          {"$HOME ${HOME}", "$HOME $HOME"},
                                          {"$HOM $HOME2 $PATH", "4 5 6"},
                                          {"${A:-x} ${A", "${A:-x} ${A"},
                                          {"$(a) ${} $", "$(a) ${} $"}};

    check(strcmp(expanded("$A"), "$A") == 0, "a variable stays until a line sets it");
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
        crontab_variables_add(&variables, lines[i]);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(strcmp(expanded(rows[i][0]), rows[i][1]) == 0, "'%s' becomes '%s'", rows[i][0],
              rows[i][1]);
}

static void test_limits(void) {
    char text[CRONTAB_LINE_MAX + 10] = "";

    crontab_variables_add(&variables, "LONG=0123456789");
    memset(text, 'x', sizeof text - 1);
    check(strlen(expanded(text)) == CRONTAB_LINE_MAX, "a long text is cut");
    memcpy(text + CRONTAB_LINE_MAX - 6, "$LONG", sizeof "$LONG");
    check(strcmp(expanded(text) + CRONTAB_LINE_MAX - 7, "x012345") == 0, "so is a long value");
    for (int i = 1; i < CRONTAB_VARIABLES_MAX; i++)
        crontab_variables_add(&variables, "N=7");
    check(strcmp(expanded("$LONG $N $A"), "0123456789 7 $A") == 0,
          "only the last %d lines are remembered", CRONTAB_VARIABLES_MAX);
}

int main(void) {
    test_forms();
    test_limits();
    return check_done();
}
