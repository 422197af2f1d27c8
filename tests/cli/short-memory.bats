#!/usr/bin/env bats
# Output that vlock cannot complete for lack of memory is an error.
# bats file_tags=once

load ../lib/helpers

setup_file() {
    start_store local
    cc -shared -fPIC -o "$BATS_FILE_TMPDIR/short.so" -x c - <<'END'
/* Allocation number $FAILS fails, and makes the file `failed`. All others succeed. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>
void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);
static int fails(void) {
    static int count;
    if (!getenv("FAILS") || ++count != atoi(getenv("FAILS")))
        return 0;
    close(creat("failed", 0600));
    return errno = ENOMEM;
}
void *malloc(size_t size) { return fails() ? NULL : __libc_malloc(size); }
void *calloc(size_t count, size_t size) { return fails() ? NULL : __libc_calloc(count, size); }
void *realloc(void *old, size_t size) { return fails() ? NULL : __libc_realloc(old, size); }
END
}

# strip_variable_parts: removes tokens, numbers and durations from stdin, since they differ between calls.
strip_variable_parts() { sed -E 's/vl1:[0-9a-f]*//g; s/([0-9]+[hm])*[0-9.]+ ?(ms|[smh]\b)?//g' | tr -s ' '; }

# prints_all_or_fails ARG...: fails each allocation of vlock ARG... in turn, and checks that vlock either prints its
# complete output or reports an error. Its stdin is ./in.
prints_all_or_fails() {
    local number=0 errors=0 status
    "$VLOCK_BIN" "$@" <in | strip_variable_parts >whole
    while ((number == 0)) || rm failed 2>/dev/null; do
        status=0
        FAILS=$((++number)) LD_PRELOAD=$BATS_FILE_TMPDIR/short.so "$VLOCK_BIN" "$@" <in >out 2>err || status=$?
        echo "vlock $*: allocation $number: status $status"
        ((status < 128))
        # A session also has a status for each request.
        if ((status)) || has out '"status":71'; then errors=$((errors + 1)); else strip_variable_parts <out | diff whole -; fi
    done
    ((errors > 0))
}

@test "whichever allocation fails, vlock exits with 0 only if its output is complete" {
    ldd "$VLOCK_BIN" >libraries || skip 'a static program loads no library'
    grep -q 'libc\.so\.6' libraries && not grep -q asan libraries || skip "this needs glibc's allocator"
    long=$(printf 'x%.0s' {1..400})
    for name in {a..p}; do
        take -t 1000d "$name$long"
    done
    gives 0 run "$K" -- true
    : >in
    for words in 'list --json' list "status $K" "history $K" config 'completion zsh' 'acquire -s -t 1h --format shell shared'; do
        # shellcheck disable=SC2086 # split into words on purpose
        prints_all_or_fails $words
    done
    echo "1 status a$long" >in
    prints_all_or_fails session --json
    printf "@daily job-%s $long\n" {a..z} >in
    prints_all_or_fails crontab -q -u local: --prefix shop:
}
