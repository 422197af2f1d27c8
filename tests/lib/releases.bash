# releases.bash - the programs of the releases, which are built from the history.
# shellcheck shell=bash

LAST=cc2dcee
RELEASES=(0f8ef05 "$LAST")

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

# beside_each FUNCTION [RELEASE...]: calls it for each release ($OLD) and each store (or those of
# $BESIDE_STORES), empty, with two names ($K). The first release has other keys for the second one.
beside_each() {
    local act=$1 release
    shift
    [ -z "$MISSING" ] || skip "there is no history with the release $MISSING here"
    (($#)) || set -- "${RELEASES[@]}"
    for release; do
        export OLD=$BATS_FILE_TMPDIR/$release/build/vlock
        for STORE in ${BESIDE_STORES-local valkey}; do
            for K in job 'a}b'; do
                on_server || [ $K = job ] || continue
                echo "# $release $STORE $K"
                cd "$(mktemp -d "$BATS_TEST_TMPDIR/XXXX")" || return
                ! on_server || cli flushall >/dev/null
                export VLOCK_URL=local:$PWD/locks
                ! on_server || VLOCK_URL=unix://$SOCK
                "$act"
            done
        done
    done
}

old() { VLOCK_BIN=$OLD "$@"; }
