/* stray_test.c - what is said about the stray bytes of a value. */
#include "conf/stray.h"

#include <string.h>

#include "check.h"

static void expect(const char *value, const char *words) {
    const char *said = stray_describe_any(value);

    check(words ? said && strstr(said, words) == said : !said, "%s", words ? words : "nothing");
}

int main(void) {
    expect("", NULL);
    expect("t", NULL);
    expect("a b", NULL);
    expect("it's", NULL);
    expect("t\r", "ends with a carriage return: remove the carriage return");
    expect("\"t\"\r", "ends with a carriage return");
    expect("t\r\n", "ends with a newline");
    expect("\nt", "begins with a newline");
    expect("t ", "ends with a space");
    expect(" t", "begins with a space");
    expect("t\t", "ends with a tab");
    expect("\"t\"", "is in quotes: remove the quotes");
    expect("'t'", "is in quotes");
    expect("''", "is in quotes");
    expect("'", "ends with a quote");
    expect("'t", "begins with a quote");
    expect("'t\"", "ends with a quote");
    expect("\xef\xbb\xbft", "begins with a byte order mark");
    expect("t\xef\xbb\xbf", "has a byte order mark");
    expect("\u201ct\u201d", "is in quotes");
    expect("t # c", "has what looks like a comment");
    expect("t\t;c", "has what looks like a comment");
    expect("t# c", "has what looks like a comment");
    expect("t // c", "has what looks like a comment");
    expect("t#1;2//3", NULL);
    expect("t\u00a0", "has a no-break space");
    expect("t\u202ft", "has a no-break space");
    expect("t\u3000", "has an invisible character");
    expect("t\u200bt", "has an invisible character");
    expect("t\u200dt", "has an invisible character");
    expect("t\u00ad", "has an invisible character");
    expect("\u2764\u200d", "has an invisible character");
    expect("cafe\u0301", "has an accent");
    expect("caf\xe9", "is not UTF-8");
    expect("caf\u00e9 \u65e5\u672c", NULL);
    expect("\u2764\ufe0f\u200d\U0001f525", NULL);
    expect("\u0645\u06cc\u200c\u0631", NULL);
    return check_done();
}
