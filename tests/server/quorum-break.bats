#!/usr/bin/env bats
# On a quorum the client, not a Lua script, checks that `break` removes the same grant that its prompt showed.

load ../lib/helpers

setup_file() { start_store quorum; }

@test "a break leaves a later grant alone, although it has the same token" {
    take -t 1h --token T "$K"
    mkfifo keys
    setpriv --pdeathsig KILL env SHELL=/bin/sh script -qefc "exec '$VLOCK_BIN' break '$K'" /dev/null \
        <keys >screen 2>&1 3>&- &
    terminal=$!
    exec {keys}>keys
    until_true 30 has screen 'y/N'
    gives 0 release --token T "$K"
    take -t 1h --token T "$K"
    echo y >&"$keys"
    ends 79 "$terminal"
    gives 0 owned --token T "$K"
}
