#!/bin/sh
# source.sh DIR: writes the source tarball of the last commit, DIR/vlock-VERSION.tar.gz. A program that is
# built from it knows that commit and its date (.gitattributes). The same commit gives the same bytes.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
case $#:${1-} in 1:[!-]*) ;; *) die "usage: source.sh DIR" ;; esac
mkdir -p "$1"
into=$(cd "$1" && pwd)
cd "$here/.."
[ -e .git ] || die "this is no git checkout: clone the repository, and run the script there"

# Root may pack what another user owns. The user's own settings must not change the files.
git() { command git -c safe.directory='*' -c tar.umask=022 -c core.autocrlf=false "$@"; }

version=$(git show HEAD:CMakeLists.txt | sed -n 's/^project(vlock VERSION \([0-9.]*\) .*/\1/p')
[ -n "$version" ] || die "the last commit has no version in CMakeLists.txt"
git archive --prefix="vlock-$version/" -o "$into/vlock-$version.tar" HEAD
gzip -9nf "$into/vlock-$version.tar"
