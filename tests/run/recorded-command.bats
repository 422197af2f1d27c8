#!/usr/bin/env bats
# vlock records only the name of a command's program or script, never an argument, even if the command line is
# malformed.
# also on: valkey
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers

setup_file() { start_store "$(store_of_this_file)"; }

# run_records_names SCRIPT PROGRAM ARG...: `run NAME ARG...` has SCRIPT in its note and PROGRAM in its log, and
# the word "secret" is in neither, nor in status or history.
run_records_names() {
    vlock run --log log "$K" "${@:3}"
    local said=$stderr
    tail -n 1 log | jq -e --arg note "$(id -un)${1:+: $1}" --arg program "$2" \
        '.note == $note and .command == (if $program == "" then null else $program end)'
    gives 0 status --json "$K"
    hides secret
    gives 0 history --json "$K"
    hides secret
    not grep secret log
    not grep '^vlock: .*secret' <<<"$said"
}

MISTAKES=(PGPASSWORD=secret PGPASSWORD=a/secret 'dump -psecret shop' 'dump -psecret >/backup/secret.sql'
    '/usr/bin/dump -p a/secret' $'dump\t-psecret' 'true;secret' postgres://app:secret@db)

@test "an assignment, a command line or an option in the place of the program is not recorded" {
    for word in "${MISTAKES[@]}" -psecret "A=$(printf %0300d 0)/secret"; do
        run_records_names '' '' -- "$word" true
    done
}

@test "a malformed command after nice, env or sh is not recorded, only the wrapper's name" {
    for word in "${MISTAKES[@]}"; do
        run_records_names nice nice -- nice "$word"
        run_records_names timeout env -- env A=a/secret timeout 1m "$word"
        run_records_names sh sh -- sh "$word"
        run_records_names sh sh -- sh -c "$word"
    done
}

@test "a malformed command in -c TEXT is not recorded, only the shell's name" {
    export SHELL=/bin/sh
    for word in "${MISTAKES[@]}"; do
        run_records_names sh sh -c "cd / && '$word'"
    done
}

@test "the second half of an unquoted VAR=value is not recorded as the program" {
    export SHELL=/bin/sh
    for gap in ' ' '&' ';' '|'; do run_records_names sh sh -c "PGPASSWORD=a${gap}secret true"; done
    for value in a ''; do run_records_names env env -- env PGPASSWORD=$value secret true; done
    run_records_names true true -c 'PGPASSWORD=secret true'
    run_records_names true env -- env PGPASSWORD=secret true
}

@test "the name of an existing program is recorded, even with spaces or = in its path" {
    mkdir 'my tools' a=b
    for program in 'my tools/job' 'my tools/back up' a=b/job a=b/x:y 'a=b/job (2)'; do
        install /dev/stdin "$program" <<<'#!/bin/sh'
        name=${program#*/}
        run_records_names "$name" "$name" -- "./$program" secret
        run_records_names "$name" nice -- nice sh "$PWD/$program" secret
        run_records_names "$name" "$name" -c "A=a/secret './$program' secret"
    done
    PATH="$PWD/my tools:$PATH" run_records_names 'back up' 'back up' -- 'back up' secret
    run_records_names job job -c '"$(echo my tools)/job" secret'
    run_records_names job job -c 'cd "my tools" && cd .. && "my tools/job" secret'
    HOME=$PWD run_records_names 'back up' 'back up' -c 'cd ~/"my tools" && "./back up" secret'
    TOP=$PWD run_records_names job job -c '"${TOP}/my tools/job" secret'
    run_records_names job job -c 'D=$PWD; "$D/my tools/job" secret'
    run_records_names 'back up' 'back up' -c 'D="$PWD/my tools"; cd "$D" && A=secret "./back up"'
    run_records_names missing missing -- ./missing secret
}
