/* textfile_test.c - the text of a file, however it was saved. */
#include "base/textfile.h"

#include <stdlib.h>
#include <string.h>

#include "check.h"

/* Decodes between buffers of the exact sizes, so that a sanitizer sees a byte too many. */
static bool gives(const char *bytes, size_t length, const char *wanted, size_t wanted_length) {
    char *from = malloc(length + !length), *to = malloc(TEXTFILE_BYTES(length));
    bool same;

    if (!from || !to)
        abort();
    memcpy(from, bytes, length);
    same = textfile_decode(to, from, length) == wanted_length &&
           memcmp(to, wanted, wanted_length + 1) == 0;
    free(from);
    free(to);
    return same;
}

#define GIVES(bytes, wanted) gives(bytes, sizeof(bytes) - 1, wanted, sizeof(wanted) - 1)

int main(void) {
    check(GIVES("", "") && GIVES("x", "x") && GIVES("x\n\ny", "x\n\ny"), "plain text stays");
    check(GIVES("w\r\nx\ry\r\r\nz\r\r", "w\nx\ny\nz\n\n"), "each line end becomes LF");
    check(GIVES(TEXTFILE_BOM "x\r\n" TEXTFILE_BOM "y" TEXTFILE_BOM, "x\ny" TEXTFILE_BOM),
          "a byte order mark is dropped where a line begins");
    check(GIVES("\xff\xfex\0\r\0\n\0", "x\n") && GIVES("\xfe\xff\0x\0\n", "x\n"),
          "UTF-16 with a mark is decoded");
    check(GIVES("x\0\xe9\0", "x\u00e9") && GIVES("\0x\0\xe9", "x\u00e9"), "so it is without one");
    check(GIVES("\xff\xfe\xe5\x65\x3d\xd8\x12\xdd\n\0", "\u65e5\U0001f512\n"),
          "characters of three and four bytes are decoded");
    check(GIVES("\xff\xfex\0\x3d\xd8y\0z", "x\0y\0"), "half a pair and half a unit become NULs");
    check(GIVES("\xff\xfexy\xe9", "\xff\xfexy\xe9"), "bytes without a NUL are no UTF-16");
    check(GIVES("xyz\0", "xyz\0") && GIVES("x\n\0\0\0\0", "x\n\0\0\0\0"), "nor is text with NULs");
    check(GIVES("x\ny\0z\0\n\0", "x\ny\0z\0\n\0"), "nor text to which UTF-16 was appended");
    return check_done();
}
