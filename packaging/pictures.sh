#!/bin/sh
# pictures.sh [VLOCK [DIRECTORY]]: writes the pictures of the docs into DIRECTORY (default: docs/img),
# from what VLOCK (default: build/release/vlock) shows on a terminal. The scenes are in pictures.py.
#
# It plays them in namespaces of their own, where it can name hosts and where the server's usual
# port is free. That needs root, or a system that lets users create such namespaces.
# Needs python3 with pyte (Debian: python3-pyte), cc, make, openssl and valkey-server.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"

vlock=$(readlink -f "${1:-$here/../build/release/vlock}")
[ -x "$vlock" ] || die "there is no vlock at $vlock: build it, or name another"
into=${2:-$here/../docs/img}
mkdir -p "$into"
into=$(cd "$into" && pwd)
have valkey-server || die "there is no valkey-server here"
for python in /usr/bin/python3 python3 ''; do # another python3 may come first in PATH
    "${python:-false}" -c 'import pyte' 2>/dev/null && break
done
[ -n "$python" ] || die "no python3 here has pyte (Debian: python3-pyte)"

work=$(mktemp -d "${TMPDIR:-/tmp}/vlock-pictures.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
ln -s "$vlock" "$work/vlock"
printf '127.0.0.1 localhost locks.example\n' >"$work/hosts"
# The server has a password and TLS, as one on another host should.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$work/key" -out "$work/cert" \
    -days 365 -subj /CN=locks.example -addext subjectAltName=DNS:locks.example 2>"$work/log" ||
    die "openssl makes no certificate: $(cat "$work/log")"
# A server with this library has a clock that is ahead by the seconds in ./clock.
cc -shared -fPIC -o "$work/clock.so" -xc - <<'C' || die "cc cannot build the server's clock"
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>
int gettimeofday(struct timeval *now, void *zone) {
    char ahead[32] = "";
    int result = (int)syscall(SYS_gettimeofday, now, zone), file = open("clock", O_RDONLY);
    if (read(file, ahead, sizeof ahead - 1) > 0)
        now->tv_sec += atol(ahead);
    close(file);
    return result;
}
C

set -- --mount --uts --net --pid --fork --kill-child --mount-proc
[ "$(id -u)" -eq 0 ] || set -- --map-root-user "$@"
# Nothing of the caller's environment changes what vlock prints. The shell stays (`exit`), because
# process 1 of a pid namespace must reap orphans.
# shellcheck disable=SC2016 # of the shell inside
env -i PATH="$work:$PATH" HOME="$work" LC_ALL=C.UTF-8 TZ=UTC0 TERM=xterm \
    VLOCK_URL=valkeys://locks.example VLOCK_CACERT="$work/cert" VLOCK_PASSWORD=sesame \
    unshare "$@" sh -euc 'mount --bind "$1/hosts" /etc/hosts; cd "$1"; shift; "$@"; exit' sh \
    "$work" "$python" -B "$here/pictures.py" "$into"
