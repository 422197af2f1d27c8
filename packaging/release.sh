#!/bin/sh
# release.sh [DIR]: makes the packages of a release in DIR (default: build/dist): a .deb, an .rpm,
# two .tar.gz (everything, and the static program alone), their SHA256SUMS, and the program for the
# GitHub action. The same commit gives the same bytes in any folder, if Debian's compiler, musl and rpm
# are the same.
#
# Run it on the oldest system that the packages are for: vlock-full may need a glibc as new as the
# one that it was built with.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
case ${1-} in -*) die "usage: release.sh [DIR]" ;; esac
mkdir -p "${1:-$here/../build/dist}"
into=$(cd "${1:-$here/../build/dist}" && pwd)
cd "$here/.."
umask 022 # a .deb has the permissions of its parts in it

# The packages are those of a commit. (safe.directory: root may build what another user owns.)
if [ -e .git ]; then
    changes=$(git -c safe.directory='*' status --porcelain) || die "git does not work here"
    [ -z "$changes" ] || die "commit these first, or remove them:
$changes"
fi

# file, dpkg-dev: with these cpack finds out what the .deb depends on
# shellcheck disable=SC2046 # package names hold no blanks
provide need gcc libc6-dev make cmake pkg-config libssl-dev musl-dev file dpkg-dev rpm \
    $(sh packaging/get-source.sh --packages)
sh packaging/get-source.sh

# build NAME: the program under that name, as the preset `release` has it. A second name compiles only
# the few files that know the name.
build() {
    cmake --preset release -B build/package/build -DVLOCK_INSTALL_NAME="$1" \
        -DCMAKE_INSTALL_PREFIX=/usr
    cmake --build build/package/build -j "$(nproc)"
}

rm -rf build/package
build vlock
[ -x build/package/build/vlock-full ] || die "vlock could not be linked statically: see above"
(cd build/package/build && cpack -G 'DEB;TGZ' && cpack -G TGZ -D VLOCK_STATIC=ON)
cp build/package/build/vlock-full build/package # for the GitHub action
# On systems with .rpm files, /usr/bin/vlock is another program: it locks the console.
build valkey-lock
(cd build/package/build && cpack -G RPM)

mkdir build/package/made
cd build/package/made
mv ../*/*.deb ../*/*.rpm ../*/*.tar.gz .
sha256sum ./*.* | sed 's| \./| |' >SHA256SUMS
mv ./* "$into"
cat "$into/SHA256SUMS"

# The tag of a release also has the folder packaging/github-action/bin, with the program for each kind
# of GitHub's machines (uname -m): run this on both, and bring the programs together.
case $(uname -m) in
    x86_64) program=linux-x64 ;;
    aarch64) program=linux-arm64 ;;
    *) exit 0 ;;
esac
mkdir -p "$into/github-action/bin"
cd "$into/github-action/bin"
strip -o "$program" "$here/../build/package/vlock-full"
sha256sum linux-* >SHA256SUMS
