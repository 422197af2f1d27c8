#!/usr/bin/env bats
# What vlock records of a command is the name of a program or a script, even after a mistake.
# also on: valkey
# shellcheck disable=SC2016 # of the shell inside

load ../lib/helpers

setup_file() { start_store "$(store_of_this_file)"; }

# records SCRIPT PROGRAM ARG...: `run NAME ARG...` has SCRIPT in its note and PROGRAM in its log, and
# the word "secret" is in neither, nor in status or history.
records() {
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
        records '' '' -- "$word" true
    done
}

@test "behind a wrapper or an interpreter, such a word leaves the name of that program" {
    for word in "${MISTAKES[@]}"; do
        records nice nice -- nice "$word"
        records timeout env -- env A=a/secret timeout 1m "$word"
        records sh sh -- sh "$word"
        records sh sh -- sh -c "$word"
    done
}

@test "in the TEXT of -c, such a word leaves the name of the shell" {
    export SHELL=/bin/sh
    for word in "${MISTAKES[@]}"; do
        records sh sh -c "cd / && '$word'"
    done
}

@test "the rest of a value that lacks its quotes is not taken for the program" {
    export SHELL=/bin/sh
    for gap in ' ' '&' ';' '|'; do records sh sh -c "PGPASSWORD=a${gap}secret true"; done
    for value in a ''; do records env env -- env PGPASSWORD=$value secret true; done
    records true true -c 'PGPASSWORD=secret true'
    records true env -- env PGPASSWORD=secret true
}

@test "a real program keeps its name, whatever characters its path has" {
    mkdir 'my tools' a=b
    for program in 'my tools/job' 'my tools/back up' a=b/job a=b/x:y 'a=b/job (2)'; do
        install /dev/stdin "$program" <<<'#!/bin/sh'
        name=${program#*/}
        records "$name" "$name" -- "./$program" secret
        records "$name" nice -- nice sh "$PWD/$program" secret
        records "$name" "$name" -c "A=a/secret './$program' secret"
    done
    PATH="$PWD/my tools:$PATH" records 'back up' 'back up' -- 'back up' secret
    records job job -c '"$(echo my tools)/job" secret'
    records job job -c 'cd "my tools" && cd .. && "my tools/job" secret'
    HOME=$PWD records 'back up' 'back up' -c 'cd ~/"my tools" && "./back up" secret'
    TOP=$PWD records job job -c '"${TOP}/my tools/job" secret'
    records job job -c 'D=$PWD; "$D/my tools/job" secret'
    records 'back up' 'back up' -c 'D="$PWD/my tools"; cd "$D" && A=secret "./back up"'
    records missing missing -- ./missing secret
}
