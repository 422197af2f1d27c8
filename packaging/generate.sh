#!/bin/sh
# generate.sh [VLOCK]: writes all generated files of the repository again, from what VLOCK prints, and names
# those that have changed. Without VLOCK, it first builds build/dev/vlock.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"

case $#:${1-} in
    0:)
        (cd "$here/.." && cmake --preset dev && cmake --build --preset dev --target vlock) >/dev/null
        vlock=$here/../build/dev/vlock
        ;;
    1:[!-]*) vlock=$(realpath "$1") ;;
    *) die "usage: generate.sh [VLOCK]" ;;
esac
cd "$here/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM

# generate FILE COMMAND...: replaces FILE with the output of COMMAND, unless COMMAND fails.
generate() {
    file=$1
    shift
    "$@" >"$work/output" || die "cannot write $file: '$*' has failed"
    ! cmp -s "$work/output" "$file" || return 0
    cat "$work/output" >"$file"
    say "wrote $file"
}

generate completions/vlock.bash "$vlock" completion bash
generate completions/_vlock "$vlock" completion zsh
generate completions/vlock.fish "$vlock" completion fish
generate docs/reference.md sh packaging/reference.sh "$vlock"
for page in docs/*.md docs/contributing/*.md; do
    [ "$page" = docs/reference.md ] || generate "$page" sh packaging/contents.sh "$page"
done

# Times and PIDs differ in each drawing, so a picture is replaced only if its words have changed.
words_of() { sed -E 's/[0-9.]+(ms|s|m)?//g' "$1" | tr -d ' '; }
if sh packaging/pictures.sh "$vlock" "$work/img" >/dev/null; then
    for drawn in "$work"/img/*; do
        picture=docs/img/${drawn##*/}
        [ "$(words_of "$drawn")" = "$(words_of "$picture")" ] || generate "$picture" cat "$drawn"
    done
else
    say "left docs/img as it is: the comment at the top of packaging/pictures.sh says what drawing needs"
fi
