#!/bin/sh
# coverage.sh [FILE...]: measures which lines and branches of the C source the tests run, and which blocks of the Lua.
# It installs what it needs, and runs the quick run and --rest of run.sh on the preset `coverage`, or only the named
# files. It writes
#   build/coverage/files.txt   the figures of each C file
#   build/coverage/lines.txt   each line of the C source, with the number of times that it ran
#   build/coverage/lua.txt     the figures of each Lua file, and the blocks that never ran
# If a test fails, the report is still written, and the status is 1.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../packaging/lib.sh"
. "$here/lib/machine.sh"
cd "$here/.."

for file; do
    case $file in -*) die "usage: coverage.sh [FILE...]" ;; esac
done
# shellcheck disable=SC2046 # package names contain no spaces
! have apt-get || provide need clang llvm libclang-rt-dev make cmake pkg-config libssl-dev python3 redis-server \
    $(sh packaging/get-source.sh --packages) backport valkey-server
sh packaging/get-source.sh
[ $# -gt 0 ] || sh tests/fetch/get-old-redis.sh || say 'going on without Redis 6.0'

# The counters are outside the checkout, because some tests become a user who cannot enter it.
parent=$(find_temporary_parent)
counters=$(mktemp -d "$parent/vlock-coverage.XXXXXX")
trap 'rm -rf "$counters"' EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# Instrument a copy of the Lua, and let the tests start each server through a wrapper that records its probes. The copy
# stays in the build directory, so that the preset can still be built afterwards.
lua_coverage() { python3 "$here/tools/lua_coverage.py" "$@"; }
lua=$counters/lua
lua_coverage instrument src/store/valkey/scripts "$lua"
export VLOCK_TEST_LUA="$PWD/build/coverage/lua"
rm -rf "$VLOCK_TEST_LUA"
mkdir -p build/coverage
mv "$lua/scripts" "$VLOCK_TEST_LUA"
for server in valkey-server redis-server; do
    ! have $server || lua_coverage wrap "$lua" "$(command -v $server)" $server
done
PATH=$lua/bin:$PATH
if [ -x build/old-redis/redis-server ]; then
    lua_coverage wrap "$lua" "$PWD/build/old-redis/redis-server" old-redis
    export VLOCK_TEST_OLD_REDIS="$lua/bin/old-redis"
fi

# Link the path into the programs, because some tests clear the environment. With %m, all processes of a program
# share one file. With %c, they map it into memory, so a process that calls _exit() or is killed counts too.
say "char __llvm_profile_filename[] = \"$counters/%m%c.profraw\";" | clang -x c -c -o "$counters/path.o" -
unset LLVM_PROFILE_FILE
cmake --preset coverage -DCMAKE_EXE_LINKER_FLAGS="$counters/path.o" -DVLOCK_TEST_LUA="$VLOCK_TEST_LUA" >/dev/null
cmake --build --preset coverage --target vlock >/dev/null

# Create vlock's file now, so that every user can write to it.
(umask 0 && build/coverage/vlock version >/dev/null)
chmod 711 "$counters"

status=0
export VLOCK_TEST_BUILDS=coverage
sh "$here/run.sh" "$@" || status=1
[ $# -gt 0 ] || sh "$here/run.sh" --rest || status=1

llvm-profdata merge -o build/coverage/vlock.profdata "$counters"/*.profraw
run_llvm_cov() {
    find src -name '*.[ch]' | LC_ALL=C sort |
        xargs llvm-cov "$@" -instr-profile=build/coverage/vlock.profdata build/coverage/vlock
}
run_llvm_cov report -show-region-summary=false >build/coverage/files.txt
run_llvm_cov show >build/coverage/lines.txt
awk '$1 == "TOTAL" { print "the tests ran " $7 " of the lines and " $10 " of the branches" }' build/coverage/files.txt
lua_coverage report "$lua" >build/coverage/lua.txt
awk '$1 == "TOTAL" { print "they ran " $2 " of the " $4 " blocks of the Lua (" $5 ")" }' build/coverage/lua.txt
say "see files.txt, lines.txt and lua.txt in $PWD/build/coverage"
exit $status
