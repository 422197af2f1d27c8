#!/usr/bin/env bats
# cmake/embed.cmake shortens the Lua scripts, and must not change a string in them.
# bats file_tags=once

load ../lib/helpers

# embed LINE: builds forms/trial.lua from a script with this line.
embed() {
    mkdir -p scripts
    cp "$TESTS/../src/store/valkey/scripts/prelude.lua" scripts
    printf '%s\n' '-- no #!lua' '-- keys 1' "-- a comment's quote begins no string" "$1" >scripts/trial.lua
    observe cmake -DDIRECTORY=scripts -DFORMS=forms -P "$TESTS/../cmake/embed.cmake"
}

@test "the build fails for a string that it would change, and names the file" {
    for string in "'ERR NO such lock'" "'NO'" '"use --wait"' "'it\'s NO'" "\"'\" .. ';[--'" '[[NO]]' '[=[--]=]'; do
        embed "return $string"
        [ "$status" -eq 1 ]
        says trial.lua
    done
}

@test "other strings stay as they are, beside numbers and comments" {
    embed "return {'NOT', NO, 'N' .. 'O', '\\\\', NO, \"'\", '-' .. '-[[;'} -- 'NO'"
    [ "$status" -eq 0 ]
    [ "$(tail -n 1 forms/trial.lua)" = "return {'NOT', 0, 'N' .. 'O', '\\\\', 0, \"'\", '-' .. '-[[;'}" ]
}
