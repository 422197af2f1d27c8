#!/usr/bin/env bats
# The smoke test (../smoke.sh), which is all that a packager's plain `ctest` runs.
# bats file_tags=once

load ../lib/helpers

@test "without any option, CTest has the smoke test and no other" {
    cmake -S "$TESTS/.." -B build >/dev/null
    ctest --test-dir build --show-only=json-v1 >tests.json
    [ "$(jq -c '[.tests[] | .command[-2:]]' tests.json)" = "[[\"$TESTS/smoke.sh\",\"$PWD/build/vlock\"]]" ]
}

@test "the smoke test passes, whatever the caller's variables are, and leaves nothing behind" {
    mkdir temporary
    observe env TMPDIR="$PWD/temporary" VLOCK_URL=nonsense VLOCK_TTL=nonsense sh "$TESTS/smoke.sh" "$VLOCK_BIN"
    [ "$status" -eq 0 ]
    [ -z "$(ls temporary)" ]
}

@test "after a signal, the smoke test waits for its workers, and leaves nothing behind" {
    mkdir temporary
    install /dev/stdin slow <<'SH'
#!/bin/sh
[ "$2" != counter ] || { echo >>"$TEST/working"; until [ -e "$TEST/go" ]; do sleep 0.02; done; }
exec "$REAL" "$@"
SH
    for signal in INT TERM; do
        rm -f go && : >working
        background env TEST="$PWD" REAL="$VLOCK_BIN" TMPDIR="$PWD/temporary" \
            setsid flock -F alive sh "$TESTS/smoke.sh" slow
        until_true 30 has working $'\n\n\n\n' # all four workers
        cp err earlier
        kill -$signal -- -$!
        : >go
        ends 1 $!
        flock -n alive true
        diff earlier err
        [ -z "$(ls temporary)" ]
    done
}

@test "the smoke test fails for a program that does nothing, or takes no lock" {
    echo 'exit 0' | install /dev/stdin idle
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    echo '[ "$2" != --nonblock ] || { touch ran; exit 75; }; exec "$REAL" "$@"' | install /dev/stdin careless
    observe sh "$TESTS/smoke.sh" idle
    [ "$status" -eq 1 ]
    says 'expected 7'
    REAL=$VLOCK_BIN observe sh "$TESTS/smoke.sh" careless
    [ "$status" -eq 1 ]
    says 'without its lock'
}
