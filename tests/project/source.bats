#!/usr/bin/env bats
# The source as others get it, in the tarball of a release or by a clone: it builds, knows its commit, and works.
# bats file_tags=once

load ../lib/helpers
load ../lib/checkout

export BATS_TEST_TIMEOUT=3600

setup_file() {
    export CHECKOUT=$BATS_FILE_TMPDIR/checkout
    make_checkout "$CHECKOUT"
    COMMIT=$(git -C "$CHECKOUT" rev-parse --short=12 HEAD)
    export COMMIT
}

configure() {
    cmake -S "$1" -B build -DCMAKE_BUILD_TYPE=None -DCMAKE_RULE_MESSAGES=OFF \
        -DVLOCK_HIREDIS_SOURCE="$TESTS/../build/hiredis"
}

# builds_and_locks SOURCE: builds and installs SOURCE, deletes it, and checks that the installed vlock knows its
# commit and can lock.
builds_and_locks() {
    configure "$1"
    cmake --build build -j 2
    cmake --install build --prefix "$PWD/usr" >/dev/null
    rm -rf build "$1"
    observe usr/bin/vlock version -v
    [ "${lines[0]}" = "$("$VLOCK_BIN" --version)" ]
    [ "${lines[1]}" = "source   $COMMIT, 2026-01-02" ]
    start_server valkey
    for url in "valkey://127.0.0.1:$PORT" "local:$PWD/locks"; do
        observe usr/bin/vlock -u "$url" run "$K" -- env -i usr/bin/vlock -u "$url" run -n "$K" -- true
        [ "$status" -eq 75 ]
        observe usr/bin/vlock -u "$url" run -n "$K" -- sh -c 'exit 5'
        [ "$status" -eq 5 ]
    done
}

@test "the tarball has the version in its name, and the same bytes under any umask and settings of git" {
    name=vlock-$("$VLOCK_BIN" --version | cut -d ' ' -f 2)
    sh "$CHECKOUT/packaging/source.sh" first
    git config --global tar.umask 077
    git config --global core.autocrlf true
    (umask 077 && TZ=Asia/Tokyo sh "$CHECKOUT/packaging/source.sh" second)
    [ "$(ls first)" = "$name.tar.gz" ]
    cmp {first,second}/"$name.tar.gz"
    [ "$(tar -tf "first/$name.tar.gz" | cut -d / -f 1 | uniq)" = "$name" ]
}

@test "an unpacked tarball keeps its commit ID inside a packager's git repository, and source.sh refuses to repack it" {
    sh "$CHECKOUT/packaging/source.sh" .
    tar -xf vlock-*.tar.gz
    mv vlock-*/ source
    observe sh source/packaging/source.sh again
    [ "$status" -eq 1 ]
    says 'no git checkout'
    git -C source init -q
    git -C source -c user.name=b -c user.email=b@example.org commit -q --allow-empty -m packaging
    configure source
    grep -F "$COMMIT, " build/compile_commands.json
}

# bats test_tags=all,long,cpu
@test "the tarball builds a vlock that reports its version and commit, and can lock" {
    sh "$CHECKOUT/packaging/source.sh" .
    tar -xf vlock-*.tar.gz
    builds_and_locks vlock-*/
}

# bats test_tags=all,long,cpu
@test "a git clone builds a vlock that reports its version and commit, and can lock" {
    git clone -q "file://$CHECKOUT" clone
    builds_and_locks clone
}
