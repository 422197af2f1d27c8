#!/usr/bin/env bats
# --preempt and --latest on a server that is far, whose clock is set back, or that lacks a replica.

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store valkey; }

microseconds() { echo $((${EPOCHREALTIME//[.,]/} + ${1-0} * 1000)); } # [MS FROM NOW]
is_after() { (($(microseconds) > $1)); }

# stops_old: `new` has stopped `old`, and then its -w has ended.
stops_old() {
    arrive new --preempt -w 2s --reply-timeout 10m "$K"
    until_true 20 has err.old 'stopping the command'
    until_true 20 is_after "$(microseconds 2100)"
}

takes_over() {
    rm hold.old
    goes 79 old
    gets_in new
    leave new
}

@test "a run that hears only after -w that it has stopped the holder waits for the hand-off" {
    STUBBORN=1 enter old --preempt -t 1h --kill-after 10m "$K"
    start_proxy
    rule hold preempt
    VLOCK_URL=$PROXY_URL stops_old
    touch "$PROXY/go"
    takes_over
}

@test "a run that has stopped the holder also waits while the free lock rests" {
    STUBBORN=1 enter old --preempt -t 1h --kill-after 10m "$K"
    stops_old
    cli hset "{$K}:vlock:fence" pause $(($(microseconds 3000) / 1000))
    takes_over
}

@test "a start that the server has noted before its clock was set back supersedes no later run" {
    enter old -t 1h --latest "$K"
    read -r id _ name < <(cli hget "{$K}:vlock:fence" newest1)
    ahead=$(microseconds 2000)
    cli hset "{$K}:vlock:fence" newest1 "$id $ahead  $name"
    line_up new --latest "$K"
    until_true 20 is_after "$ahead"
    leave old
    gets_in new
    leave new
}

@test "--preempt stops and supersedes nobody while a replica is missing" {
    start_replicated --replicas 1
    use_rig
    enter A -t 1h --preempt "$K"
    line_up L --latest "$K"
    rig freeze "$(rig replicas)"
    gives 69 run --min-replicas 1 --preempt -w 1s -E 0 "$K" -- touch ran
    [ ! -e ran ]
    held_by "$K" "$(variable A VLOCK_TOKEN)"
    wait_for_it "$K" 1
    rig revive "$(rig nodes | grep -vx "$PORT")"
    gives 0 run --min-replicas 1 --preempt -w 5m "$K" -- touch ran
    [ -e ran ]
    goes 79 A
    wait "${WAITER[L]}" || :
    not was_served L
}
