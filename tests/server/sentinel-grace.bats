#!/usr/bin/env bats
# Behind Sentinels, only a client that has seen a failover leaves earlier holders the restart grace. failovers.bats tests
# that client.

load ../lib/helpers

@test "without a failover, a new client is not refused a free lock" {
    start_sentinel
    use_rig
    export VLOCK_RESTART_GRACE=3s
    gives 0 run -w 10m "$K" -- true # waits out the grace of the server's start
    gives 0 -vv acquire -n -t 1h "$K"
    [ "$(grep -o 'acquire: verdict [0-9]*' <<<"$stderr" | sort -u)" = 'acquire: verdict 1' ]
}
