#!/usr/bin/env bats
# Runs of a script share a token file. A run whose acquire has failed must not release the lock of another.
# also on: valkey
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

ACQUIRE='"$VLOCK_BIN" acquire -n -t 1h --token-file token "$K"'
RELEASE='"$VLOCK_BIN" release --token-file token "$K"'
OWNED='"$VLOCK_BIN" owned --token-file token "$K"'
REFUSAL="this script's acquire has failed"

# start_holder: starts a script that holds the lock through ./token until finish_holder.
start_holder() {
    background sh -ec "$ACQUIRE; : >holds; until [ -e finish ]; do sleep 0.05; done; $RELEASE"
    HOLDER=$!
    until_true 30 test -e holds
}

# finish_holder STATUS: lets that script release the lock, and expects this status.
finish_holder() {
    touch finish
    ends "$1" "$HOLDER"
    rm finish holds
}

# script_gives STATUS CODE [WRAPPER...]: runs CODE in a shell of its own, which lives until its end.
script_gives() {
    observe "${@:3}" sh -c "$2; exit"
    [ "$status" -eq "$1" ]
}

@test "the release of a refused script exits with 66, and leaves the lock and the file to the holder" {
    start_holder
    cp token before
    for shell in sh bash; do
        observe $shell -ec "trap '$RELEASE || echo \$?' EXIT; $ACQUIRE"
        [ "$status" -eq 75 ]
        prints 66
        says "$REFUSAL" 'vlock break'
    done
    cmp token before
    finish_holder 0
    is_free "$K"
    [ ! -e token ]
}

@test "so it does if the holder writes the file only after the refusal, as when both start at once" {
    start_holder
    mv token unwritten
    script_gives 66 "$ACQUIRE; mv unwritten token; $RELEASE"
    says "$REFUSAL"
    finish_holder 0
}

@test "a script that was refused with a file of its own can release through the holder's file" {
    mkdir other
    for file in mine other/token; do
        start_holder
        script_gives 66 "${ACQUIRE/token /other/../token }; $RELEASE"
        script_gives 0 "${ACQUIRE/token /$file }; $RELEASE"
        is_free "$K"
        finish_holder 66
    done
}

@test "a release through VLOCK_TOKEN_FILE, by a child, with --pause, or after another failure is refused too" {
    start_holder
    script_gives 66 '"$VLOCK_BIN" acquire -n -t 1h "$K"; "$VLOCK_BIN" release "$K"' env VLOCK_TOKEN_FILE=token
    says "$REFUSAL"
    script_gives 66 "$ACQUIRE; sh -c '$RELEASE; exit'"
    script_gives 66 "$ACQUIRE; $RELEASE --pause 1h"
    script_gives 66 "$ACQUIRE -t soon; $RELEASE"
    says "$REFUSAL"
    finish_holder 0
}

@test "with --if-held that release exits with 0 and warns, except under cron" {
    start_holder
    script_gives 0 "$ACQUIRE -q; $RELEASE --if-held"
    says "$REFUSAL"
    script_gives 0 "$ACQUIRE 2>/dev/null; $RELEASE --if-held" env -u TERM -u SSH_CONNECTION -u CI \
        -u BUILD_NUMBER -u TF_BUILD LOGNAME=app
    [ -z "$stderr" ]
    finish_holder 0
}

@test "a script that was not refused still releases the lock through the file" {
    start_holder
    script_gives 75 "$ACQUIRE"
    script_gives 0 "${ACQUIRE/\$K/\$K-other} -t soon; $RELEASE"
    is_free "$K"
    finish_holder 66
}

@test "a refusal does not bind a program that is no shell" {
    start_holder
    observe python3 -c 'import subprocess, sys
print(*(subprocess.call([sys.argv[1], *words, "--token-file", "token", sys.argv[2]])
        for words in (["acquire", "-n", "-t", "1h"], ["release"])))' "$VLOCK_BIN" "$K"
    prints '75 0'
    is_free "$K"
    finish_holder 66
}

@test "after status 65, the release that the message advises works" {
    start_holder
    gives 0 break --yes "$K"
    script_gives 79 '"$VLOCK_BIN" acquire -n -t 1h "$K"; echo $?; "$VLOCK_BIN" release "$K"' env VLOCK_TOKEN_FILE=token
    prints 65
    [ ! -e token ]
    finish_holder 66
}

@test "a holder whose second acquire is refused still releases its own lock" {
    script_gives 0 "$ACQUIRE || exit; $ACQUIRE; echo \$?; $RELEASE"
    prints 75
    is_free "$K"
}

@test "a refused script releases the lock once the holder has died, or once it has got the lock itself" {
    start_holder
    background sh -c "$ACQUIRE; echo \$? >refused; until [ -e go ]; do sleep 0.05; done; $RELEASE; exit"
    second=$!
    until_true 30 has refused 75
    kill "$HOLDER"
    ends 143 "$HOLDER"
    rm holds
    touch go
    ends 0 "$second"
    is_free "$K"
    start_holder
    script_gives 0 "$ACQUIRE; : >finish; ${ACQUIRE/-n/-w 10m} && $RELEASE"
    finish_holder 0
    is_free "$K"
}

@test "a step that asks owned first can release the lock, and a refused one can break it" {
    start_holder
    script_gives 66 "$ACQUIRE || $OWNED; $RELEASE"
    script_gives 0 "$OWNED || $ACQUIRE; $RELEASE"
    is_free "$K"
    finish_holder 66
    script_gives 0 "$OWNED || $ACQUIRE; $RELEASE"
    start_holder
    script_gives 0 "$ACQUIRE; $RELEASE || \"\$VLOCK_BIN\" break --yes \"\$K\""
    is_free "$K"
    finish_holder 79
}
