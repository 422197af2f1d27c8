#!/bin/sh
# release.sh [--dry-run | --packages] [DIR]
#
# Makes a release in DIR (default: build/dist, which it empties first). For x86-64 and for arm64 it has
# a .deb and an .rpm with vlock on the system's C library, two .tar.gz with the static program (with
# everything, and alone), and that program for a copy of the GitHub action that must not download it. In a
# git checkout it also has the source tarball. The same commit gives the same bytes in any folder, if
# Debian's compilers, libraries and rpm are the same. publish.sh publishes the files.
#
# Run it on the oldest Debian that the .deb and the .rpm are for: they may need a glibc as new as the one
# that they were built with. It adds the other machine's architecture to dpkg, and apt may then upgrade
# libc and OpenSSL, whose versions must be the same for both. It says all such changes first.
#   --dry-run    only say them
#   --packages   only print the packages that it needs
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
option=''
case ${1-} in --dry-run | --packages) option=$1 && shift ;; esac
case $#:${1-} in 0: | 1:[!-]*) ;; *) die "usage: release.sh [--dry-run | --packages] [DIR]" ;; esac
case ${1-} in
    '') into=$(dirname "$here")/build/dist ;;
    /*) into=$1 ;;
    *) into=$PWD/$1 ;;
esac
cd "$here/.."
umask 022 # a .deb has the permissions of its parts in it

machines='x86_64 aarch64'

# describe MACHINE: sets its name for Debian, and for Node.js on GitHub's machines.
describe() {
    case $1 in
        x86_64) debian=amd64 node=x64 ;;
        aarch64) debian=arm64 node=arm64 ;;
    esac
}

# file, dpkg-dev: with these cpack finds out what the .deb depends on. qemu: vlock writes its completions.
needed='gcc libc6-dev make cmake pkg-config file dpkg-dev rpm qemu-user'
for machine in $machines; do
    describe "$machine"
    needed="$needed libc6-dev:$debian libssl-dev:$debian zlib1g-dev:$debian libzstd-dev:$debian"
    [ "$machine" = "$(uname -m)" ] ||
        needed="$needed gcc-$(say "$machine" | tr _ -)-linux-gnu libc6-dev-$debian-cross"
done
if [ ! -f build/hiredis/hiredis.h ] && find_sources; then needed="$needed $fetching"; fi
if [ "$option" = --packages ]; then
    say "$needed"
    exit
fi

# The packages are those of a commit. (safe.directory: root may build what another user owns.)
if [ -e .git ] && [ -z "$option" ]; then
    changes=$(git -c safe.directory='*' status --porcelain) || die "git does not work here"
    [ -z "$changes" ] || die "commit these first, or remove them:
$changes"
fi

say "to be written: $into, build/package and build/hiredis"
dry_run=$option
# shellcheck disable=SC2086 # package names hold no blanks
provide need $needed
[ -z "$dry_run" ] || exit 0
sh packaging/get-source.sh --always

# build NAME TARGET...: the program under that name for $machine, as the preset `release` has it.
# -B: the cross compiler's own glibc gets no updates.
build() {
    name=$1 cross=''
    shift
    [ "$machine" = "$(uname -m)" ] || cross="-DCMAKE_SYSTEM_NAME=Linux
        -DCMAKE_SYSTEM_PROCESSOR=$machine -DCMAKE_C_COMPILER=$machine-linux-gnu-gcc
        -DCMAKE_CROSSCOMPILING_EMULATOR=qemu-$machine -DCMAKE_EXE_LINKER_FLAGS=-B/usr/lib/$machine-linux-gnu"
    # shellcheck disable=SC2086 # the options hold no blanks
    cmake --preset release -B "build/package/$machine" -DVLOCK_INSTALL_NAME="$name" $cross \
        -DCMAKE_INSTALL_PREFIX=/usr -DCPACK_DEBIAN_PACKAGE_ARCHITECTURE="$debian"
    cmake --build "build/package/$machine" -j "$(nproc)" --target "$@"
}

# pack OPTION...: cpack, for $machine
pack() (
    cd "build/package/$machine"
    DEB_HOST_ARCH=$debian cpack "$@"
)

rm -rf build/package
[ $# -gt 0 ] || rm -rf "$into"
# The action uses these programs if they are copied to packaging/github-action/bin.
action=$into/github-action/bin
mkdir -p build/package/made "$action"
if [ -e .git ]; then
    sh packaging/source.sh build/package/made
else
    say "this is no git checkout, so the release gets no source tarball, and publish.sh will refuse it"
fi
for machine in $machines; do
    describe "$machine"
    build vlock vlock vlock-static
    pack -G 'DEB;TGZ'
    pack -G TGZ -D VLOCK_ALONE=ON
    # On systems with .rpm files, /usr/bin/vlock is another program: it locks the console.
    build valkey-lock vlock
    pack -G RPM

    alone=build/package/$machine/alone
    mkdir "$alone"
    tar -xf "build/package/$machine"/vlock-static-*.tar.gz -C "$alone" --strip-components=1
    cp "$alone/bin/vlock" "$action/linux-$node"
    cp -R "$alone/LICENSE" "$alone/share/doc/valkey-lock/licenses" "$action"
    mv "build/package/$machine"/*.deb "build/package/$machine"/*.rpm \
        "build/package/$machine"/*.tar.gz build/package/made
done
(cd "$action" && sha256sum linux-* >SHA256SUMS)

cd build/package/made
sha256sum ./*.* | sed 's| \./| |' >SHA256SUMS
mv ./* "$into"
cat "$into/SHA256SUMS"
