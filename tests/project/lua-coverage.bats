#!/usr/bin/env bats
# tools/lua_coverage.py, with which coverage.sh counts the blocks of the Lua that run on a server.
# bats file_tags=once

load ../lib/helpers

lua_coverage() { python3 "$TESTS/tools/lua_coverage.py" "$@"; }

# start_recording_server SCRIPTS: instruments these scripts into ./out, and starts a server that records their probes.
start_recording_server() {
    local name=${VLOCK_TEST_SERVER:-valkey}-server
    lua_coverage instrument "$1" out
    lua_coverage wrap out "$(command -v "$name")" "$name"
    PATH=$PWD/out/bin:$PATH start_server valkey
}

@test "the report counts the blocks that ran, even on a server that was killed, and names the others" {
    mkdir scripts
    cat >scripts/sample.lua <<'LUA'
-- A comment may say then, else and do.
local function unused() return 'function() do' end
local function sign(number)
  if number < 0 then return 'minus' elseif number == 0 then return 'zero' else return 'plus' end
end
for _ = 1, 0 do unused() end
repeat local done = true until done
--@old-server if ARGV[2] then return end
return sign(tonumber(ARGV[1]))
LUA
    cp -R scripts before
    start_recording_server scripts
    [ "$(cli --eval out/scripts/sample.lua , 0)" = zero ]
    [ "$(cli --eval out/scripts/sample.lua , 7)" = plus ]
    stop_server
    lua_coverage report out | tee report
    grep -Ex 'TOTAL +4 of +8 +50.0%' report
    [ "$(grep -o '^sample.lua:[^:]*' report | xargs)" = \
        "$(echo sample.lua:{'2 (function)','4 (then)','6 (do)','8 (then)'})" ]
    diff -r before scripts
}

@test "the build accepts the instrumented copy of vlock's scripts, and the server compiles each of its forms" {
    start_recording_server "$TESTS/../src/store/valkey/scripts"
    cmake -DDIRECTORY=out/scripts -DFORMS=forms -P "$TESTS/../cmake/embed.cmake"
    has forms/acquire.lua 'math.tan('
    for form in forms/*.lua; do
        [[ $(grep -v '^#!lua' "$form" | cli -x script load) =~ ^[0-9a-f]{40}$ ]]
    done
    stop_server
}
