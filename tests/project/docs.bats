#!/usr/bin/env bats
# What the README and docs/ point to is there: pages, headings, pictures, files and man pages.
# bats file_tags=once,quick

load ../lib/helpers

links() { observe python3 "$TESTS/tools/links.py" "$1"; }

# named REGEX: the texts in backquotes that match, from all pages
named() {
    grep -ohE "\`$1\`" "$TESTS"/../{README,CONTRIBUTING,SECURITY}.md "$TESTS"/../docs/{,contributing/}*.md | tr -d '`' | sort -u
}

@test "no link is dead in the tree, and a link leads to each page and picture" {
    links "$TESTS/.."
    [ "$status" -eq 0 ]
}

# Every package with docs has this component (cmake/package_kind.cmake).
@test "no link is dead as installed" {
    [ -e "${VLOCK_BIN%/*}/cmake_install.cmake" ] || skip 'this vlock is not in its build directory'
    cmake --install "${VLOCK_BIN%/*}" --component Unspecified --prefix "$PWD/usr"
    links usr/share/doc/valkey-lock
    [ "$status" -eq 0 ]
    diff -r "$TESTS/../docs" usr/share/doc/valkey-lock/docs
}

# bats test_tags=slow
@test "CMAKE_INSTALL_DOCDIR moves all documents, and without it they follow CMAKE_INSTALL_DATAROOTDIR" {
    for pair in DATAROOTDIR=data:data/doc/valkey-lock DOCDIR=manuals/mine:manuals/mine; do
        cmake -S "$TESTS/.." -B build "-DCMAKE_INSTALL_${pair%:*}"
        rm -rf usr
        cmake --install build --component Unspecified --prefix "$PWD/usr" >/dev/null
        ls -d "usr/${pair#*:}"/{README.md,docs,examples}
    done
    [ ! -e usr/data/doc ]
}

@test "a dead link, a lost heading and a forgotten page are found" {
    mkdir -p top/docs
    touch outside.md top/docs/forgotten.md
    echo '[a](docs/a.md#one-two) [b](docs/a.md#three) [c](../outside.md) [e](docs/a.md#four)' >top/README.md
    printf '## One, two\n![d](img/d.svg)\n<a id="four"></a>\n' >top/docs/a.md
    links top
    [ "$status" -eq 1 ]
    diff - <(echo "$stderr") <<'TEXT'
README.md: no such heading: docs/a.md#three
README.md: no such file: ../outside.md
docs/a.md: no such file: img/d.svg
docs/forgotten.md: no link leads here
TEXT
}

@test "the docs name files that exist" {
    named '(sh )?(src|tests|packaging|cmake|docs|man)/[^` ]*' | sed 's/^sh //; /NAME/d' >files
    named 'man vlock[^` ]*' | sed 's|^man |man/|; s/$/.[0-9]/' >>files
    [ "$(wc -l <files)" -ge 12 ]
    while read -r file; do
        compgen -G "$TESTS/../$file" >/dev/null || { echo "there is no $file"; return 1; }
    done <files
}

@test "the sections of man pages that the docs name exist" {
    cat "$TESTS"/../README.md "$TESTS"/../docs/{,contributing/}*.md | tr -s '\n ' ' ' |
        grep -oE '[A-Z][A-Z ]*[A-Z] in `man vlock[^` ]*' | sed -E 's/(.*) in `man (.*)/\2 \1/' | sort -u >sections
    [ "$(wc -l <sections)" -ge 6 ]
    while read -r page section; do
        sed 's/\\&//' "$TESTS/../man/$page".[0-9] | grep -x ".Sh $section" || { echo "$page has no $section"; return 1; }
    done <sections
}

@test "the headings of guides that the man pages name exist" {
    cat "$TESTS"/../man/* | tr '\n' ' ' | grep -oP '\.Dq ((?! \.[A-Z]).)* in \.Pa \S+\.md' |
        sed -E 's/\.Dq (.*) in \.Pa (.*)/\2 \1/' | sort -u >headings
    [ -s headings ]
    while read -r page heading; do
        grep -xE "#+ $heading" "$TESTS/../docs/$page" || { echo "$page has no $heading"; return 1; }
    done <headings
}

# groff 1.22 looks only at the first argument, and would print the page's header again.
@test "no further section of a man page has NAME as its first argument" {
    not grep '^\.Sh NAME .' "$TESTS"/../man/*
}

@test "the docs have a row for each folder of src and of tests" {
    cd "$TESTS/.."
    for folder in src/*/; do grep -q "^| \`${folder%/}\` |" docs/contributing/architecture.md; done
    for folder in tests/*/; do grep -q "^| [^|]*\`${folder%/}\`" docs/contributing/testing.md; done
}
