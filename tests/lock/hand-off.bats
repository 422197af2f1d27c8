#!/usr/bin/env bats
# A failed hand-off counts neither as an acquisition nor as the death of a holder.
# also on: valkey
# bats file_tags=quick

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store "$(store_of_this_file)"; }

@test "a hand-off that an ACL forbids publishing is not counted as an acquisition" {
    on_server || skip 'does not apply to a directory'
    cli acl setuser mute on '>pw' '~*' resetchannels +@all
    local no_publish_url=redis://mute:pw@127.0.0.1:$PORT
    enter A -u "$no_publish_url" "$K"
    line_up B "$K"
    until_true 10 all_listen "$K" 1
    stop_them B
    leave A
    is_so "$K" '.acquisitions == 1 and .last_run.stale == false'
    gives 75 -u "$no_publish_url" acquire -t 60 -n "$K" # tries the same hand-off
    is_so "$K" '.acquisitions == 1 and .last_run.stale == false'
    [ "$(cli hget "$(beside "$K" fence)" fence)" = "$(variable A VLOCK_FENCE)" ]
    [ "$(cli hexists "$(beside "$K" fence)" grant)" = 0 ]
    go_on B
    gets_in B
    is_so "$K" '.acquisitions == 2 and .last_run.stale == false'
    leave B
}

@test "a hand-off that the waiter never confirms is not counted as an acquisition" {
    enter A "$K"
    line_up B -t 2s "$K"
    stop_them B
    leave A
    until_true 10 is_free "$K"
    is_so "$K" '.last_run.stale == false'
    enter C "$K"
    is_so "$K" '.acquisitions == 2 and .last_run.stale == false'
    signal_both KILL B
    wait "${WAITER[B]}" || :
    leave C
    is_so "$K" ".last_run.fence == $(variable C VLOCK_FENCE)"
}
