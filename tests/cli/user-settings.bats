#!/usr/bin/env bats
# vlock under a user's own locale and umask, which helpers.bash resets for all other suites.
# also on: valkey

load ../lib/helpers

setup_file() { start_store "$(store_of_this_file)"; }

@test "a locale with a decimal comma changes no duration or number, and the command inherits it" {
    localedef -i de_DE -f ISO-8859-1 "$PWD/de_DE" || skip 'the package locales is not installed'
    german=(env LOCPATH="$PWD" LC_ALL=de_DE LANGUAGE=de "$VLOCK_BIN")
    "${german[@]}" acquire -t 1.5h --token-file f "$K"
    "${german[@]}" status --json "$K" | jq -e '.ttl_ms > 3600000 and .ttl_ms <= 5400000'
    "${german[@]}" list --openmetrics "$K" >metrics
    grep -E ' [0-9]+[.][0-9]+$' metrics
    not grep -E ' [0-9]+,[0-9]+$' metrics
    [ "$("${german[@]}" run --token-file f "$K" -- locale decimal_point)" = , ]
    "${german[@]}" release --token-file f "$K"
}

# bats test_tags=quick
@test "a lock passes through its steps under a strict umask, which the command inherits" {
    for mask in 0027 0077; do
        umask $mask
        gives 0 acquire -t 10m --token-file f "$K-$mask"
        gives 75 run -n "$K-$mask" -- true
        gives 0 run --token-file f "$K-$mask" -- sh -c umask
        prints $mask
        gives 0 release --token-file f "$K-$mask"
        gives 0 run -n "$K-$mask" -- true
    done
}
