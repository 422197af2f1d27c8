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

@test "if the server cannot tell the TTL of a bare token, reacquire and a step warn" {
    take -t 2h "$K"
    gives 0 extend --replace --token "$TOKEN" "$K" 10m
    cli del "$(beside "$K" fence)"
    install -m 600 /dev/stdin conf <<<'ttl = 1h'
    VLOCK_TOKEN=$TOKEN gives 0 reacquire --config conf "$K"
    says "cannot tell the lock's TTL" ' -t'
    VLOCK_TOKEN=$TOKEN gives 0 run --owned "$K" -- true
    says "cannot tell the lock's TTL" ' -t'
}
