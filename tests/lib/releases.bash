# releases.bash - the programs of the releases, which are built from the history.
# shellcheck shell=bash

# build COMMIT: builds that release as $BATS_FILE_TMPDIR/COMMIT/build/vlock, in the quickest way.
build() {
    local tree=$BATS_FILE_TMPDIR/$1 inih=$BATS_FILE_TMPDIR/inih
    # shellcheck disable=SC2016 # of the shell inside
    [ -e "$inih" ] || sh -c 'here=$1; . "$here/lib.sh"; fetch_source libinih "$2"' sh \
        "$TESTS/../packaging" "$inih"
    mkdir "$tree"
    history archive "$1" | tar -x -C "$tree"
    cmake -S "$tree" -B "$tree/build" -DCMAKE_BUILD_TYPE=None -DCMAKE_C_FLAGS=-O0 -DVLOCK_MUSL=OFF \
        "-DVLOCK_HIREDIS_SOURCE=$TESTS/../build/hiredis" "-DVLOCK_INIH_SOURCE=$inih"
    cmake --build "$tree/build" -j "$(nproc)" --target vlock
}
history() { git -c 'safe.directory=*' -C "$TESTS/.." "$@"; }

# get_releases COMMIT...: for setup_file. Sets MISSING to a release that the history lacks.
# VLOCK_TEST_RELEASES names a folder that has COMMIT/vlock for each release: then nothing is built.
get_releases() {
    local release
    export MISSING=
    for release; do
        if [ -n "${VLOCK_TEST_RELEASES-}" ]; then
            mkdir "$BATS_FILE_TMPDIR/$release"
            ln -s "$VLOCK_TEST_RELEASES/$release" "$BATS_FILE_TMPDIR/$release/build"
        elif history cat-file -e "$release^{commit}"; then
            build "$release"
        else
            MISSING=$release
        fi
    done
}
