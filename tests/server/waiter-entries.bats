#!/usr/bin/env bats
# What the scripts do with the stored entries of waiters.

load ../lib/helpers
load ../lib/queues

setup_file() { start_store valkey; }

# add_waiter TICKET SEEN_MS [LIMIT]: queues a polling waiter, which counts as alive until a second after SEEN_MS.
add_waiter() {
    local id
    printf -v id %032d "$1"
    cli zadd "$(beside "$K" queue)" "$1" "$id"
    cli hset "$(beside "$K" waiters)" "$id" "p $2 60000 - ${3:-1} token-$1"
}
LATER=9999999999999

@test "status counts all living waiters, and lists them with their limits, in text only the first 20" {
    take -t 1h "$K"
    add_waiter 1 1
    add_waiter 2 $LATER 3
    for ticket in {3..22}; do add_waiter "$ticket" $LATER; done
    gives 0 status --json "$K"
    jq -e '.waiting == 21 and [.waiters[].limit] == [3] + [range(20) | 1]' <<<"$output"
    gives 0 status "$K"
    [ "$(grep -Ec '^ +[0-9]+\.? ' <<<"$output")" = 20 ]
}

@test "status fails if the waiters' entries cannot be read" {
    take -t 1h "$K"
    add_waiter 1 $LATER
    cli set "$(beside "$K" waiters)" text
    gives 76 status "$K"
}

@test "an acquire removes the entry of a dead waiter, and keeps that of a living one" {
    add_waiter 1 1
    add_waiter 2 $LATER
    add_waiter 3 $LATER
    gives 75 acquire -n -t 1h "$K"
    cli hvals "$(beside "$K" waiters)" >entries
    has entries token-3
    not has entries token-1
}
