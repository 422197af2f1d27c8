#!/bin/sh
# get-source.sh [--always | --packages]: provides hiredis 1.1 or newer. The system's own serves if it is
# installed, or offered by its apt. For an older system, this unpacks the source of Debian's or Ubuntu's
# first release that has such a hiredis into build/hiredis, where CMake looks. A private apt fetches it and
# checks the signatures; the machine's apt configuration stays as it is. Needs root only to install
# packages.
#   --always     unpack the source in any case, for the static program or another kind of machine
#   --packages   print the packages that it would install, if there is no hiredis yet
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
tree=$here/../build/hiredis

is_installed() { have pkg-config && pkg-config --atleast-version=1.1 hiredis; }

[ ! -f "$tree/hiredis.h" ] || exit 0
case ${1-} in
    --packages)
        ! is_installed && find_sources || exit 0
        say "$fetching"
        # Before apt has fetched its lists, it cannot tell whether its hiredis is new enough.
        if offers libhiredis-dev 1.1 || ! mirror >/dev/null; then say libhiredis-dev; fi
        exit 0
        ;;
    --always) ;;
    '')
        if ! is_installed && have apt-get && offers libhiredis-dev 1.1; then
            provide need libhiredis-dev pkg-config
        fi
        if is_installed; then
            say "hiredis: the system's $(pkg-config --modversion hiredis) serves"
            exit 0
        fi
        ;;
    *) die "usage: get-source.sh [--always | --packages]" ;;
esac
# An empty directory may be left of an earlier try.
[ ! -e "$tree" ] || rmdir "$tree" || die "$tree is in the way, and is no hiredis"
fetch_source hiredis "$tree" ||
    die "no hiredis 1.1 or newer: install it, or unpack its source and name the directory to" \
        "CMake as VLOCK_HIREDIS_SOURCE"
