#!/usr/bin/env bats
# A release after a failed step under --pause-unless-done, which needs a second request.

load ../lib/helpers
load ../lib/holders

setup_file() { start_store valkey; }

@test "a release after a failed step pauses the lock, also if its first reply is lost" {
    take -t 1h "$K"
    gives 0 release --token "$TOKEN" "$K" # the server has the script now
    take -t 1h --pause-unless-done 10h "$K"
    VLOCK_TOKEN=$TOKEN gives 1 run --owned "$K" -- false
    start_proxy
    rule cut =EVALSHA rst
    gives 0 release -u "$PROXY_URL" --token "$TOKEN" "$K"
    has "$PROXY/log" fired
    says 'the last step has failed' 'can lose the pause'
    is_so "$K" '.pause.cause == "failure" and .ttl_ms > 9 * 3600000'
}

@test "a release does not claim a pause that the server has refused" {
    take -t 1h --pause-unless-done 10h "$K"
    VLOCK_TOKEN=$TOKEN gives 1 run --owned "$K" -- false
    start_proxy
    rule instead pause= 'ERR out of order'
    gives 76 release -u "$PROXY_URL" --token "$TOKEN" "$K"
    says 'may not be paused'
    hides 'so the lock is paused'
}

@test "a release with another token attempts no pause after the holder's failed step" {
    take -t 1h --pause-unless-done 10h "$K"
    VLOCK_TOKEN=$TOKEN gives 1 run --owned "$K" -- false
    gives 79 release --token another "$K"
    hides 'not paused' 'is paused'
    held_by "$K" "$TOKEN"
}
