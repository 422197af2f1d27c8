#!/usr/bin/env bats
# Tests each check that a Lua script makes before it writes a lock: token, request ID, fence, queue pause and queue.
# The tests call the scripts directly, to simulate delayed duplicate requests.
# also on: redis

load ../lib/helpers
load ../lib/queues

setup_file() { start_store "$(server_of_this_file)"; }

# run_script FORM TOKEN ID WORDS [ARG...]: runs the Lua script FORM on $K with a TTL of $MS (default: one hour), and
# prints its result code (verdict).
run_script() {
    local keys=("$K" "{$K}:vlock:"{fence,"gone:$3",queue,waiters})
    [[ $1 != *.group ]] || keys+=("{$K}:vlock:"{shares,sharers})
    cli eval "$(joined "$1")" ${#keys[@]} "${keys[@]}" "$2" "$3" "${MS-3600000}" "$4" '' "${@:5}" | head -n 1
}

# grant_lock TOKEN ID, grant_share TOKEN ID: acquires $K, or a share of it, for ten minutes.
grant_lock() { [ "$(MS=600000 run_script acquire "$1" "$2" '' 0)" = 1 ]; }
grant_share() { [ "$(MS=600000 run_script acquire.group "$1" "$2" '' 0 limit=0)" = 1 ]; }

last_fence() { cli hget "{$K}:vlock:fence" fence; }

# Prints who has $K or a share of it, and until when.
leases() {
    cli eval "return {redis.call('GET', KEYS[1]), redis.call('PEXPIRETIME', KEYS[1]),
        redis.call('ZRANGE', KEYS[2], 0, -1, 'WITHSCORES')}" 2 "$K" "{$K}:vlock:shares"
}

# changes_no_lease VERDICT CMD...: CMD prints this verdict, and changes no lease.
changes_no_lease() {
    local before verdict
    before=$(leases)
    verdict=$("${@:2}")
    [ "$verdict" = "$1" ] || { echo "${*:2}: verdict $verdict, wanted $1" && return 1; }
    [ "$(leases)" = "$before" ] || { echo "${*:2} has changed a lease" && return 1; }
}

# renew_one_key WHICH TOKEN ID [MARKER]: one step of the renewal of a share whose slot moves.
renew_one_key() {
    local key="{$K}:vlock:$1"
    [ "$1" != marker ] || key=$K
    cli eval "$(joined prolong)" 1 "$key" "$2" "$3" 7200000 "$1" '' '' "${4-}" | head -n 1
}

@test "the right token with an old request ID cannot confirm, renew or release a lock" {
    grant_lock T new
    for form in confirm renew renew.group release release.group; do changes_no_lease 0 run_script $form T old ''; done
    changes_no_lease 0 run_script confirm T old endless
    [ "$(run_script confirm T new '')" = 1 ]
}

@test "the right token with an old request ID cannot renew, release or withdraw a share" {
    grant_share T new
    for form in renew.group release.group; do changes_no_lease 0 run_script $form T old ''; done
    changes_no_lease 0 run_script acquire.group T old '' 0 limit=0
    changes_no_lease 1 run_script withdraw.group T old ''
    [ "$(run_script renew.group T new '')" = 1 ]
}

@test "the last grant's ID and fence cannot change a key that now holds another token" {
    grant_lock T id
    fence=$(last_fence)
    cli set "$K" foreign px 600000
    for form in confirm {renew,release,reset,extend}{,.group}; do changes_no_lease 0 run_script "$form" T id ''; done
    for form in {recover,break,stop}{,.group}; do changes_no_lease 0 run_script "$form" T '' "$fence"; done
    changes_no_lease 0 run_script release T '' ''
    changes_no_lease 0 run_script acquire T id again 1
    changes_no_lease 1 run_script withdraw T id ''
}

@test "a late confirmation does not shorten a lease" {
    grant_lock T id
    cli pexpire "$K" 7200000
    changes_no_lease 1 run_script confirm T id ''
}

@test "an expired lock is not recovered if a later grant has expired, too" {
    grant_lock T first
    fence=$(last_fence)
    cli del "$K"
    grant_lock U second
    cli del "$K"
    for form in recover recover.group; do changes_no_lease 0 run_script $form T '' "$fence"; done
    [ "$(run_script recover U '' "$(last_fence)")" = 1 ]
}

@test "only the stopped holder's token can release a stopped lock" {
    grant_lock T id
    [ "$(run_script stop T '' '')" = 1 ]
    for form in release release.group; do changes_no_lease 0 run_script $form U '' '' ends=1; done
    run_script release T id '' ends=1
    is_free "$K"
}

@test "the right token with an old request ID cannot release a stopped share" {
    grant_share T new
    [ "$(run_script stop.group T '' '')" = 1 ]
    changes_no_lease 0 run_script release.group T old '' ends=1
    changes_no_lease 1 run_script withdraw.group T old ''
    run_script release.group T new '' ends=1
    is_free "$K"
}

@test "the marker in a shared lock's key is not accepted as a token" {
    grant_share T id
    marker=$(value_of "$K")
    for form in {release,reset,extend,renew}.group; do changes_no_lease 0 run_script "$form" "$marker" '' ''; done
}

@test "during a slot migration, a share is renewed only if its ID and marker match and it has not expired" {
    grant_share T new
    changes_no_lease 0 renew_one_key sharers T old
    changes_no_lease 1 renew_one_key sharers T new
    changes_no_lease 0 renew_one_key marker T new vlock:shared:earlier
    [ "$(renew_one_key marker T new "$(value_of "$K")")" = 1 ]
    [ "$(renew_one_key shares T new)" = 1 ]
    cli zadd "{$K}:vlock:shares" 1 T
    changes_no_lease 0 renew_one_key shares T new
}

@test "a new request does not overtake a waiter that has not yet noticed that the lock is free" {
    set_key "$K" foreign
    stand A
    stop_them A
    cli del "$K"
    gives 75 acquire -t 60 -n "$K"
    go_on A
    all_served A
}

@test "a release during a queue pause hands the lock to no waiter" {
    grant_lock T id
    stand A
    stop_them A
    fence=$(last_fence)
    cli hset "{$K}:vlock:fence" pause $(((EPOCHSECONDS + 3600) * 1000))
    [ "$(run_script release T id '')" = 1 ]
    is_free "$K"
    [ "$(last_fence)" = "$fence" ]
    cli hdel "{$K}:vlock:fence" pause
    go_on A
    all_served A
}
