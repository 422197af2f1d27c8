#!/bin/sh
# get-actionlint.sh [DIRECTORY]: installs conda-forge's actionlint into DIRECTORY (default:
# build/actionlint), for the test of the GitHub action and the workflows of the docs. Status 1 where
# it cannot be had: without micromamba, or without a network.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../packaging/lib.sh"
into=${1:-$here/../../build/actionlint}

[ ! -x "$into/bin/actionlint" ] || exit 0
have micromamba || die "there is no micromamba here to fetch actionlint with"
say "to be installed into $into, through micromamba's cache: actionlint"
micromamba create -q -y -p "$into" --override-channels -c conda-forge actionlint ||
    die "actionlint cannot be installed here"
