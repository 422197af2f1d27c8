#!/bin/sh
# get-runsc.sh [DIRECTORY]: unpacks Debian 13's runsc into DIRECTORY (default: build/gvisor), for the
# tests under gVisor. Nothing is installed. Fetched by a private apt, which checks the signatures.
# Status 1 where it cannot be had: on another distribution or processor, or without a network.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../packaging/lib.sh"
into=${1:-$here/../../build/gvisor}

[ ! -x "$into/runsc" ] || exit 0
have apt-get || die "there is no apt-get here to fetch runsc with"
[ "$(. /etc/os-release && say "$ID")" = debian ] || die "runsc is fetched on Debian only"
private_apt deb trixie main
unpack_packages runsc
mkdir -p "$into"
cp "$scratch/unpacked/usr/bin/runsc" "$into/runsc.new"
# runsc may change the owner of its standard streams, so it gets only pipes.
said=$(: | "$into/runsc.new" --version 2>&1) || die "the runsc that was fetched does not run here: $said"
mv "$into/runsc.new" "$into/runsc"
say "runsc: unpacked into $into"
