#!/bin/sh
# get-runners.sh [DIRECTORY]: installs the programs that run the pipelines of the docs into DIRECTORY/bin
# (default: build/runners): act and Node.js 24 from conda-forge, and gitlab-ci-local from npm. Remove the
# directory to get newer ones. Status 1 where they cannot be had: without micromamba, or without a network.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../packaging/lib.sh"
into=${1:-$here/../../build/runners}

if [ ! -x "$into/bin/act" ]; then
    have micromamba || die "there is no micromamba here to fetch act with"
    say "to be installed into $into, through micromamba's cache: act, nodejs 24"
    micromamba create -q -y -p "$into" --override-channels -c conda-forge act nodejs=24 ||
        die "act cannot be installed here"
fi
if [ ! -x "$into/bin/gitlab-ci-local" ]; then
    say "to be installed into $into, through npm's cache: gitlab-ci-local"
    PATH=$into/bin:$PATH npm install --global --prefix "$into" --ignore-scripts --no-audit --no-fund \
        --no-update-notifier --loglevel error gitlab-ci-local@4 || die "gitlab-ci-local cannot be installed here"
fi
