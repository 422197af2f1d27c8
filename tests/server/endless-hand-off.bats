#!/usr/bin/env bats
# A lock that is handed to a waiter with -t none keeps an expiry until the replicas have the grant. So a waiter that
# dies in that time leaves no lock for ever.

load ../lib/helpers
load ../lib/session

@test "a waiter with -t none removes the expiry only after the replicas have acknowledged its grant" {
    start_replicated --replicas 1
    use_rig
    take -w 10m -t 1h "$K"
    background "$VLOCK_BIN" -vv acquire -w 10m -t none --min-replicas 1 "$K"
    until_true 30 waits_in_line "$K" 1
    replica=$(rig replicas "$K")
    rig freeze "$replica"
    gives 0 release --token "$TOKEN" "$K"
    until_true 30 has err '< WAIT: 0'
    [ "$(pttl_of "$K")" != -1 ]
    rig revive "$replica"
    ends 0 $!
    held_by "$K" "$(<out)"
    ttl_between "$K" -1 -1
}
