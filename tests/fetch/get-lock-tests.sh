#!/bin/sh
# get-lock-tests.sh redis|valkey [DIRECTORY]: unpacks the source of redis-py or valkey-py into
# DIRECTORY (default: build/python-redis, build/python-valkey), for tests/session/asynclock.bats.
# It is the source package of Debian 13, else of Debian unstable. Nothing is installed. Fetched by a
# private apt, which checks the signature. Status 1 where it cannot be had: on another distribution,
# or without a network.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../packaging/lib.sh"
case ${1-} in
    redis | valkey) package=python-$1 ;;
    *) die "usage: get-lock-tests.sh redis|valkey [DIRECTORY]" ;;
esac
into=${2:-$here/../../build/$package}

[ ! -d "$into" ] || exit 0
have apt-get || die "there is no apt-get here to fetch the source of $package with"
[ "$(. /etc/os-release && say "$ID")" = debian ] || die "$package is fetched on Debian only"

# fetch SUITE: complete or not there at all. Two tests may do this at the same time.
fetch() (
    private_apt deb-src "$1" main || exit 1
    mkdir -p "$(dirname "$into")" "$scratch/source" "$scratch/tree" || exit 1
    chown _apt "$scratch/source" 2>/dev/null || : # apt downloads as _apt, when root runs it
    cd "$scratch/source" || exit 1
    private apt-get -q --download-only --tar-only source "$package" || exit 1
    tar -xf ./*.orig.tar.?z -C "$scratch/tree" --strip-components=1 || exit 1
    cp -R "$scratch/tree" "$into.$$" || exit 1
    mv -T "$into.$$" "$into" 2>/dev/null || rm -rf "$into.$$"
    [ -d "$into" ]
)

case $into in /*) ;; *) into=$PWD/$into ;; esac
fetch trixie || fetch sid || die "the source of $package cannot be fetched"
say "$package: unpacked into $into"
