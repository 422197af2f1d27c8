#!/usr/bin/env bats
# The packages of a release: made twice, they are the same; installed in fresh minimal roots of
# Debian, they work, and leave nothing when they are removed (installed.sh).
# bats file_tags=all,once,long,cpu

load ../lib/helpers
load ../lib/releases
load ../lib/checkout

# Each test compiles all of vlock, or waits for a mirror.
export BATS_TEST_TIMEOUT=3000

# make_packages FOLDER: in a copy of this checkout there
make_packages() {
    make_checkout "$1"
    mkdir "$1/build"
    # release.sh fetches what is missing.
    cp -RL "$TESTS"/../build/hiredis "$1/build" 2>/dev/null || true
    [ "$(umask)" != 0002 ] || chmod -R g+w "$1" # as git makes them then
    sh "$1/packaging/release.sh" "$1/packages" >"$1/build/log" 2>&1 || {
        tail -n 40 "$1/build/log"
        return 1
    }
}

setup_file() {
    [ -e /etc/debian_version ] || skip 'release.sh is for Debian'
    make_packages "$BATS_FILE_TMPDIR/first"
}

@test "there is a package of each kind for each machine, the source, and their checksums" {
    cd "$BATS_FILE_TMPDIR/first/packages"
    ls valkey-lock_*_{amd64,arm64}.deb valkey-lock-*.{x86_64,aarch64}.rpm
    ls vlock-{[0-9]*,static-*}-linux-{x86_64,aarch64}.tar.gz
    ls "vlock-$("$VLOCK_BIN" --version | cut -d ' ' -f 2).tar.gz"
    [ "$(sha256sum -c SHA256SUMS | grep -c ': OK$')" = 9 ]
    [ "$(dpkg-deb -f ./*_arm64.deb Architecture) $(rpm -qp --qf '%{ARCH}' ./*.aarch64.rpm)" = 'arm64 aarch64' ]
    cd github-action/bin
    [ "$(sha256sum -c SHA256SUMS | grep -c '^linux-\(x64\|arm64\): OK$')" = 2 ]
    ls LICENSE licenses/{LGPL-2.1,Apache-2.0}
}

# does_main_job MACHINE [EMULATOR]: the static program of the release passes static.bats.
does_main_job() {
    tar -xf "$BATS_FILE_TMPDIR/first/packages"/vlock-static-*-"$1".tar.gz --strip-components=1
    ls LICENSE share/doc/valkey-lock/licenses/{LGPL-2.1,Apache-2.0,libc6.copyright}
    [ $# = 1 ] || export VLOCK_TEST_EMULATOR=$2
    VLOCK_TEST_STATIC=$PWD/bin/vlock again "$TESTS/project/static.bats"
}

@test "the static program for this machine does the main job in an empty root" {
    does_main_job "$(uname -m)"
}

@test "so does its twin for the other machine, in an emulator" {
    other=$([ "$(uname -m)" = aarch64 ] && echo x86_64 || echo aarch64)
    command -v "qemu-$other-static" || skip 'there is no static emulator here'
    does_main_job "$other" "$(command -v "qemu-$other-static")"
}

@test "made again in another folder, with another umask and time zone, they are the same" {
    (
        umask 002
        export TZ=Asia/Tokyo
        make_packages "$PWD/second/deeper"
    )
    diff "$BATS_FILE_TMPDIR/first/packages/SHA256SUMS" second/deeper/packages/SHA256SUMS
}

@test "the .deb of the last release upgrades to this one, and a lock that it holds stays held" {
    ((EUID == 0)) || skip 'only root can install a package'
    history cat-file -e "$LAST^{commit}" || skip "there is no history with the release $LAST here"
    mkdir -p old root/var/lib/dpkg
    history archive "$LAST" | tar -x -C old
    cmake -S old -B old/build -DCMAKE_BUILD_TYPE=None -DCMAKE_INSTALL_PREFIX=/usr \
        "-DVLOCK_HIREDIS_SOURCE=$BATS_FILE_TMPDIR/first/build/hiredis"
    cmake --build old/build -j "$(nproc)" --target vlock
    (cd old/build && cpack -G DEB)
    install=(dpkg --root="$PWD/root" --log="$PWD/log" --force-depends -i)
    export VLOCK_URL=local:$PWD/locks
    "${install[@]}" old/build/*.deb
    root/usr/bin/vlock acquire -t 1h --token-file token job
    "${install[@]}" "$BATS_FILE_TMPDIR/first/packages"/*_"$(dpkg --print-architecture)".deb | tee said
    has said ') over ('
    [ "$(root/usr/bin/vlock --version)" = "$("$VLOCK_BIN" --version)" ]
    root/usr/bin/vlock release --token-file token job
}

# installs RELEASE: in a fresh root of it. What is in the checkout there, roots.sh takes along.
installs() {
    run sh "$BATS_FILE_TMPDIR/first/tests/project/roots.sh" "$1/root" -- sh tests/project/installed.sh packages
    echo "$output"
    [ "$status" -ne 77 ] || skip "${lines[-1]}"
    [ "$status" -eq 0 ]
}

@test "Debian 12: the packages work, and leave nothing behind" { installs bookworm; }

@test "Debian 13: the packages work, and leave nothing behind" { installs trixie; }
