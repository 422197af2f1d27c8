#!/usr/bin/env bats
# The TTL with which a step renews its script's lock, if the sources disagree.

load ../lib/helpers

setup_file() { start_store local; }

# renews_for HOURS OPTION...: a step with these options passes that TTL on, and leaves the lock with it.
renews_for() {
    gives 0 extend --replace --token "$TOKEN" "$K" 10m
    gives 0 run "${@:2}" "$K" -- printenv VLOCK_TTL
    prints "$1h"
    ttl_between "$K" $(($1 * 3600000 - 1800000)) $(($1 * 3600000))
}

@test "a step prefers its own -t, then the TTL in a token file that no other user can write, then that of the acquire" {
    gives 0 acquire -t 2h --token-file f "$K"
    TOKEN=$(sed -n 's/^token=//p' f)
    sed -i '/^ttl/s/2h/3h/' f
    renews_for 1 --token-file f -t 1h
    renews_for 3 --token-file f
    VLOCK_TOKEN=$TOKEN renews_for 2 --owned
    chmod 666 f
    renews_for 2 --token-file f
}
