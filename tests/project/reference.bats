#!/usr/bin/env bats
# The transcript of two tokens, and the generated parts of docs/.
# also on: valkey
# bats file_tags=once

load ../lib/helpers
load ../lib/transcripts

setup_file() { start_store "$(store_of_this_file)"; }

# is_current FILE COMMAND...: the file is what the command prints.
is_current() {
    "${@:2}" >generated
    diff "$1" generated || { echo "$1 is stale: run sh packaging/generate.sh" && return 1; }
}

@test "the transcript of two locks is what vlock prints" {
    transcript docs/scripts.md 'Two locks in two variables' | replay
    for name in db cache; do is_free $name; done
}

# bats test_tags=same,quick
@test "the reference and the guides' lists of contents are current" {
    is_current "$TESTS/../docs/reference.md" sh "$TESTS/../packaging/reference.sh" "$VLOCK_BIN"
    for page in "$TESTS"/../docs/{,contributing/}*.md; do
        [[ $page == */reference.md ]] || is_current "$page" sh "$TESTS/../packaging/contents.sh" "$page"
    done
}

# bats test_tags=same
@test "the reference has each command, each option of the completions, and each public variable of vlock(1)" {
    {
        commands | sed 's/^/## vlock /'
        "$VLOCK_BIN" completion zsh | sed -n 's/.*\(--[a-z-]*\)[=}'"'"']*\[.*/\1/p'
        grep -o 'VLOCK_[A-Z_]*[A-Z]' "$TESTS/../man/vlock.1" | grep -v KEEPER
    } | sort -u >words
    [ "$(wc -l <words)" -ge 120 ]
    while read -r word; do
        grep -qwF -e "$word" "$TESTS/../docs/reference.md" || { echo "missing: $word" && return 1; }
    done <words
}

# bats test_tags=same
@test "the reference groups the options of run as the help does, and explains -n, -w and -t under acquire" {
    "$VLOCK_BIN" help run | grep -x '[A-Z].*:' >headings
    [ -s headings ]
    sed -n '/^## vlock run/,/^## /p' "$TESTS/../docs/reference.md" | grep -Fxf headings | diff headings -
    [ "$(sed -n '/^## vlock acquire/,/^## /p' "$TESTS/../docs/reference.md" | grep -c '^| `-[nwt],')" -eq 3 ]
}

# bats test_tags=same
@test "vlock refuses each pair of options that the reference lists as a conflict" {
    declare -A values=([--on-lost]=warn [--once]=day [--any]='a,b' [--token-env]=K [--promote]=a:1 [--remove]=a:1)
    with_value() {
        if grep -qE -e "\| \`(-., )?$1 [^ ]" "$TESTS/../docs/reference.md"; then echo "$1=${values[$1]-2}"; else echo "$1"; fi
    }
    sed -n '/^## Options that exclude/,/^## /s/^| `/`/p' "$TESTS/../docs/reference.md" | tr -d '`,' >rows
    [ "$(wc -l <rows)" -ge 25 ]
    while IFS='|' read -ru 7 ones others _; do
        for one in $ones; do
            for other in $others; do
                case $one in
                    --promote | --remove) words=(queue "$K") ;;
                    --system) words=(crontab) ;;
                    *) words=(run "$K" -- true) ;;
                esac
                [[ "$one $other" != *--any* ]] || words=(run -- true)
                gives 64 "${words[0]}" "$(with_value "$one")" "$(with_value "$other")" "${words[@]:1}" </dev/null
                says 'do not go together'
            done
        done
    done 7<rows
}

# bats test_tags=same
@test "the reference explains a lease, and each guide that speaks of one defines it or links to that" {
    grep '^- \*\*lease:\*\* .*time to live' "$TESTS/../docs/reference.md"
    for page in "$TESTS"/../README.md "$TESTS"/../docs/*.md; do
        [[ $page != */reference.md ]] || continue
        first=$(grep -m1 -wE 'leases?' "$page") || continue
        [[ $first == *'*lease*'* || $first == *'reference.md#terms)'* ]] || { echo "$page: $first" && return 1; }
    done
}
