#!/usr/bin/env bats
# On a server, only vlock forget ends a serial.

load ../lib/helpers
load ../lib/queues
load ../lib/crowds

setup_file() { start_store valkey; }

days_left() { echo $(($(cli ttl "$(beside "$K" fence)") / 86400)); }

@test "no use of the lock shortens the life of its serial, and after forget its keys expire again" {
    gives 0 run --serial 42 "$K" -- true
    (($(days_left) > 10000))
    for options in -n --latest --shared '--once day' '--pause-unless-done 1h' '--serial 43 --hold-for 1ms'; do
        # shellcheck disable=SC2086 # words
        gives 0 run $options "$K" -- true
        (($(days_left) > 10000))
    done
    gives 0 pause --for 100d "$K"
    (($(days_left) > 10000))
    gives 0 forget --yes "$K"
    (($(days_left) > 100))
    (($(days_left) < 200))
}

@test "a serial that was stored with an expiry loses it at the next run" {
    gives 0 run --serial 42 "$K" -- true
    cli expire "$(beside "$K" fence)" 86400
    gives 0 run "$K" -- true
    (($(days_left) > 10000))
}

@test "a serial is kept from its grant on, also by a holder that reclaims it" {
    own_server
    start_holder --serial 42
    (($(days_left) > 10000))
    stop_server
    start_again
    until_true 30 is_held "$K"
    (($(days_left) > 10000))
    finish_holder
    ends 0 "${WAITER[H]}"
}
