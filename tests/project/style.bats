#!/usr/bin/env bats
# How the source looks, beyond what the linters see (../lint.sh).
# bats file_tags=once

setup() {
    cd "$BATS_TEST_DIRNAME/../.." || return
}

# sources FOLDER...: all C in them
sources() { find "$@" -name '*.[ch]' | sort; }

# Fails, and shows them, when there are any lines on stdin.
nothing() {
    ! grep .
}

@test "no line in src is longer than 100 columns" {
    LC_ALL=C.UTF-8 grep -rnE '.{101}' src | grep -v '\.lua:2:--@parts ' | nothing # the build reads one line
}

@test "no C file has a control character" {
    LC_ALL=C grep -n '[[:cntrl:]]' $(sources src tests) | nothing
}

@test "no function is longer than 60 lines" {
    awk '/^[a-z].*\(.*/ { start = FNR; name = $0 }
         /^}/ && start { if (FNR - start + 1 > 60) print FILENAME ":" start ": " FNR - start + 1 \
                             " lines: " name
                         start = 0 }
         /;$/ && start == FNR { start = 0 }' $(sources src) | nothing
}

@test "includes point one way" {
    sh tests/project/includes.sh
}

# calls SYMBOLS: prints "USER HOME" for each pair of source files in which one uses a symbol of the other,
# except the symbols that match that pattern.
calls() {
    : "${VLOCK_BIN:=$PWD/build/dev/vlock}"
    local objects
    objects=$(find src -name '*.c' ! -name main.c | sed 's/$/.o/')
    (cd "${VLOCK_BIN%/*}/CMakeFiles/vlock_core.dir" && nm -A -g -P $objects) | awk -v except="^($1)\$" '
        $3 != "U" { home[$2] = $1; next }
        $2 !~ except { user[NR] = $1; used[NR] = $2 }
        END { for (i in used) if (used[i] in home) print user[i], home[used[i]] }'
}

# The table in store.c points to the quorum, which opens its members through store.c.
@test "no files call each other in a circle" {
    calls store_quorum >"$BATS_TEST_TMPDIR/calls"
    [ -s "$BATS_TEST_TMPDIR/calls" ]
    tsort "$BATS_TEST_TMPDIR/calls" >/dev/null
}

# That table points to each kind of store, which may use the other files of src/store.
@test "calls between folders point one way" {
    calls 'store_(valkey|local|quorum)' | sed -E 's|/[^/ ]*:||g' >"$BATS_TEST_TMPDIR/calls"
    [ -s "$BATS_TEST_TMPDIR/calls" ]
    tsort "$BATS_TEST_TMPDIR/calls" >/dev/null
}

@test "nothing blocks but the loop, and its callers in the upper layers" {
    python3 tests/project/sleeps.py
}
