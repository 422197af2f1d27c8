#!/bin/sh
# lint.sh [LINTER...]: installs and runs the linters, or only these: clang-format, shellcheck, flake8,
# luacheck, eslint, actionlint, clang-tidy. The last one takes minutes. The files in lint.exempt are left out.
# `lint.sh --packages` only prints what it would install, for provide(). `lint.sh --install` only installs.
# shellcheck disable=SC2317 # the functions are called by name
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../packaging/lib.sh"
. "$here/lib/timing.sh"
cd "$here/.."
have apt-get || provide() { :; } # a linter that is missing then fails with its name

# all_files PATTERN: prints the project's files whose names match PATTERN.
all_files() { find .ci cmake completions packaging src tests -type f -name "$1" | sort; }
# files_to_lint PATTERN: prints those files, except the ones in lint.exempt.
files_to_lint() { all_files "$1" | grep -vxFf tests/lint.exempt || :; }

# Versions of clang's tools give different results, so a linter is skipped if its pinned version is missing.
has_pinned_version() { have "$1" || { say "left out $1: this system has no such version" && return 1; }; }

lint_clang_format() {
    has_pinned_version clang-format-14 || return 0
    all_files '*.[ch]' | xargs clang-format-14 --dry-run --Werror
}

lint_shellcheck() {
    { echo .ci/run && files_to_lint '*.sh' && files_to_lint '*.bash' && files_to_lint '*.bats'; } |
        xargs -P "$(nproc)" -n 20 shellcheck -x -P SCRIPTDIR
}

lint_flake8() { files_to_lint '*.py' | xargs flake8 --max-line-length 120; }

# Each form of a script is read as it is sent (cmake/embed.cmake), in build/lint. Not every script
# uses all that prelude.lua, state.lua and plain.lua define, nor all of names.lua and free.lua.
lint_luacheck() {
    provide need cmake &&
        cmake -DDIRECTORY=src/store/valkey/scripts -DFORMS=build/lint -P cmake/embed.cmake || return
    luacheck -q --no-color --std lua51 --read-globals redis KEYS ARGV --ignore 211/knows_run 211/GONE 211/GROUP \
        211/STOP 211/now 211/read_record 211/lock_of 211/shares_of 211/group_of 211/free \
        211/has_no_queue 211/texts_of 211/tell_server 211/young_for 211/note_user 211/with_user \
        211/user_field 211/own_user \
        -- build/lint
}

# A node that is not Debian's does not look where Debian's eslint has its modules.
lint_eslint() { files_to_lint '*.js' | NODE_PATH=/usr/share/nodejs xargs eslint -f unix; }

lint_actionlint() {
    have actionlint || { say "left out actionlint" && return 0; }
    actionlint .github/workflows/*.yml
}

# clang-tidy needs the compile commands and the generated headers of the dev build.
lint_clang_tidy() {
    has_pinned_version clang-tidy-14 || return 0
    cmake --preset dev >/dev/null && cmake --build --preset dev --target script_headers >/dev/null || return
    # -fno-caret-diagnostics also turns off the count of suppressed warnings.
    files_to_lint '*.c' |
        xargs -P "$(nproc)" -n 2 clang-tidy-14 --quiet --extra-arg=-fno-caret-diagnostics -p build/dev
}

# packages_of LINTER...: prints their packages, as arguments for provide().
packages_of() {
    for linter; do
        case $linter in
            clang-format) say wish clang-format-14 ;;
            clang-tidy)
                say wish clang-tidy-14
                say need gcc libc6-dev make cmake pkg-config libssl-dev "$(sh packaging/get-source.sh --packages)"
                ;;
            luacheck) say need lua-check ;;
            actionlint) ;;
            *) say need "$linter" ;;
        esac
    done
}

linters='clang-format shellcheck flake8 luacheck eslint actionlint clang-tidy'
if [ "${1-}" = --packages ]; then
    # shellcheck disable=SC2086 # words
    packages_of $linters
    exit
fi
only_install=''
[ "$*" != --install ] || { only_install=yes && shift; }
# shellcheck disable=SC2086 # words
[ $# -gt 0 ] || set -- $linters
for linter; do
    case " $linters " in *" $linter "*) ;; *) die "usage: lint.sh [LINTER...], of: $linters" ;; esac
done
# shellcheck disable=SC2046 # words
provide $(packages_of "$@")
PATH=$PATH:$PWD/build/actionlint/bin
for linter; do
    case $linter in
        actionlint) have actionlint || sh tests/fetch/get-actionlint.sh || : ;; # Debian has no package of it
        clang-tidy) ! have clang-tidy-14 || sh packaging/get-source.sh ;;
    esac
done
[ -z "$only_install" ] || exit 0

status=0
for linter; do
    if measure "lint_$(echo "$linter" | tr - _)"; then
        say "done    $linter, $took"
    else
        say "FAILED  $linter, $took"
        status=1
    fi
done
exit $status
