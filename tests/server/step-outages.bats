#!/usr/bin/env bats
# The steps of a script and its release, while their server restarts or is unreachable.
# also on: redis
# shellcheck disable=SC2030,SC2031 # each test has its own variables

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store "$(server_of_this_file)"; }

@test "after a keeper or a step has reclaimed the lock, a bare token still renews it for its TTL" {
    own_server
    take -t 2h --keep-alive $$ "$K"
    export VLOCK_TOKEN=$TOKEN
    for reclaimer in keeper step; do
        [ $reclaimer = keeper ] || enter S --owned "$K"
        stop_server
        start_again
        until_true 30 held_by "$K" "$TOKEN"
        if [ $reclaimer = keeper ]; then end_keepers; else leave S; fi
        gives 0 extend --replace "$K" 10m
        gives 0 reacquire "$K"
        ttl_between "$K" 3600000 7200000
    done
}

@test "if the server cannot tell the TTL of a bare token, reacquire asks for -t, and a step goes on" {
    take -t 2h "$K"
    gives 0 extend --replace --token "$TOKEN" "$K" 10m
    cli del "$(beside "$K" fence)"
    install -m 600 /dev/stdin conf <<<'ttl = 1h'
    VLOCK_TOKEN=$TOKEN gives 65 reacquire --config conf "$K"
    says 'no TTL to go back to' 'use -t'
    VLOCK_TOKEN=$TOKEN gives 0 run --owned "$K" -- true
}

PERSISTENCE=(--appendonly yes --appendfsync always)

# acquire_and_stop_server: the file `token` holds $K with --pause-unless-done, on a server that is now down.
acquire_and_stop_server() {
    own_server "${PERSISTENCE[@]}"
    gives 0 acquire --pause-unless-done 1d -t 1h --token-file token "$K"
    stop_server
}

@test "release -w outlasts an outage in silence, but VLOCK_WAIT and a configured wait do not make it wait" {
    acquire_and_stop_server
    cp token copy
    background "$VLOCK_BIN" release -w 1h --connect-timeout 1s --token-file token "$K"
    releaser=$!
    until_true 30 sits_waiting "$releaser"
    install -m 600 /dev/stdin conf <<<'wait = 1h'
    gives 69 release --config conf --token-file copy "$K"
    VLOCK_WAIT=1h gives 69 release --token-file copy "$K"
    gives 69 release -w 2s --token-file copy "$K"
    says 'may be paused'
    start_again "${PERSISTENCE[@]}"
    ends 0 "$releaser"
    [ ! -s err ]
    [ ! -e token ]
    is_free "$K"
}

@test "a signal ends the retries of release -w, which keeps the token file and names the risk" {
    acquire_and_stop_server
    for option in --if-held --pause=1h; do
        background "$VLOCK_BIN" release -w none $option --token-file token "$K"
        until_true 30 sits_waiting $!
        kill -TERM $!
        ends 143 $!
        has err 'be paused'
        [ -s token ]
    done
}

@test "the recipe for a deploy in a part of a script ends on Ctrl-C without a release, even if its step exits with 0" {
    load ../lib/recipes
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    # shellcheck disable=SC2016 # of the shell inside
    install /dev/stdin bin/make <<<$'#!/bin/sh\ntrap "exit 0" INT; echo "$1" >>made; while :; do sleep 0.05; done'
    recipe 'A deploy in a part of a script' >script
    for shell in sh bash; do
        rm -f made
        VLOCK_TTL=1h TMPDIR=$PWD PATH=$PWD/bin:$PATH background setsid $shell script
        until_true 30 test -s made
        kill -INT -- -$!
        ends 130 $!
        await_keepers
        [ "$(<made)" = migrate ]
        is_held deploy
        gives 0 break --yes deploy
    done
}

@test "release -w warns if its retry after an unanswered attempt finds the lock gone, and names the lock's state" {
    start_proxy
    for state in 'it is free' 'held by' 'paused by'; do
        take -t 1h "$K"
        gives 0 break --yes "$K"
        [ "$state" != 'held by' ] || gives 0 acquire -t 1h "$K"
        [ "$state" != 'paused by' ] || gives 0 pause --for 1h "$K"
        rule before =EVALSHA fin
        VLOCK_URL=$PROXY_URL gives 0 release -q -w 10m --token "$TOKEN" "$K"
        says 'could not confirm the release' "$state"
        K=$K-next
    done
    take -t 1h "$K"
    rule before =EVALSHA fin
    VLOCK_URL=$PROXY_URL gives 0 release -w 10m --token "$TOKEN" "$K"
    has "$PROXY/log" fired
    hides vlock:
}

@test "-w none does not wait for a server that is down from the start, and names -w DUR" {
    own_server
    stop_server
    for command in acquire wait; do
        VLOCK_TTL=60 gives 69 "$command" -w none "$K"
        says 'use -w DUR'
        VLOCK_TTL=60 gives 69 "$command" -w 100ms "$K"
        hides 'use -w DUR'
    done
}
