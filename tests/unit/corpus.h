/* corpus.h - a unit test that takes any bytes as its input, and says in `wrong` what did not hold.
 *
 *     static void take(const char *bytes, size_t length) { ... wrong = "a key has no value"; }
 *
 * Include it behind that function. The test runs with each file of CORPUS, as it is and changed in
 * a few places (fuzz.h). `run.sh --search` builds it with VLOCK_LIBFUZZER: then libFuzzer changes
 * the files, and looks for what leads to code that no input has reached yet. */
#ifndef VLOCK_CORPUS_H
#define VLOCK_CORPUS_H

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "fuzz.h"

int LLVMFuzzerTestOneInput(const unsigned char *data, size_t size);

int LLVMFuzzerTestOneInput(const unsigned char *data, size_t size) {
    wrong = NULL;
    take((const char *)data, size);
#ifdef VLOCK_LIBFUZZER
    if (wrong) {
        fprintf(stderr, "%s\n", wrong);
        abort();
    }
#endif
    return 0;
}

#ifndef VLOCK_LIBFUZZER
static void take_changed(const char *name, const char *text) {
    struct fuzz fuzz = fuzz_start();
    static char changed[1 << 14];
    unsigned most = rounds(3000, 6000);

    LLVMFuzzerTestOneInput((const unsigned char *)text, strlen(text));
    for (unsigned i = 0; i < most && !wrong; i++) {
        size_t length = fuzz_mutate(&fuzz, changed, sizeof changed, text);

        LLVMFuzzerTestOneInput((const unsigned char *)changed, length);
    }
    check(!wrong, "%s, as it is and changed%s%s", name, wrong ? ": " : "", wrong ? wrong : "");
    if (wrong)
        printf("# %s\n", changed);
}

int main(void) {
    static char text[1 << 13];
    glob_t files;

    check(glob(CORPUS "/*", 0, NULL, &files) == 0, "there are inputs");
    for (size_t i = 0; i < files.gl_pathc; i++) {
        FILE *file = fopen(files.gl_pathv[i], "r");
        size_t length = file ? fread(text, 1, sizeof text - 1, file) : 0;

        text[length] = '\0';
        take_changed(strrchr(files.gl_pathv[i], '/') + 1, text);
        if (file)
            fclose(file);
    }
    globfree(&files);
    return check_done();
}
#endif

#endif
