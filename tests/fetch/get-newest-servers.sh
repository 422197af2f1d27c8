#!/bin/sh
# get-newest-servers.sh [DIRECTORY]: installs conda-forge's newest Valkey and Redis into
# DIRECTORY/valkey and DIRECTORY/redis (default: build/newest), for the tests that show that vlock
# works with them, and Redis 6.2 into DIRECTORY/redis-6.2. Remove the directory to get newer ones.
# Status 1 where they cannot be had: without micromamba, or without a network.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../packaging/lib.sh"
into=${1:-$here/../../build/newest}

# Each is FOLDER:PACKAGE. Redis 6.2 is the oldest Sentinel that vlock supports, and Debian never had it.
for one in valkey:valkey-server redis:redis-server redis-6.2:redis-server=6.2; do
    folder=$into/${one%%:*} package=${one#*:}
    server=$folder/bin/${package%=*}
    [ ! -x "$server" ] || continue
    have micromamba || die "there is no micromamba here to fetch the newest servers with"
    say "to be installed into $folder, through micromamba's cache: $package"
    if ! micromamba create -q -y -p "$folder" --override-channels -c conda-forge "$package" ||
        ! "$server" --version; then
        rm -rf "${folder:?}"
        die "$package cannot be installed here"
    fi
done
