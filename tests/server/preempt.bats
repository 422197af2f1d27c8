#!/usr/bin/env bats
# --preempt and --latest with delayed replies, a server clock that is set back, or a missing replica.

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store valkey; }

microseconds() { echo $((${EPOCHREALTIME//[.,]/} + ${1-0} * 1000)); } # [MS FROM NOW]
clock_is_after() { (($(microseconds) > $1)); }

# preempt_and_outlast_wait: starts the run `new`, which preempts `old`, and returns after the -w of `new` has
# passed.
preempt_and_outlast_wait() {
    arrive new --preempt -w 2s --reply-timeout 10m "$K"
    until_true 20 has err.old 'stopping the command'
    until_true 20 clock_is_after "$(microseconds 2100)"
}

new_run_takes_over() {
    rm hold.old
    goes 79 old
    gets_in new
    leave new
}

@test "a --preempt run waits for the hand-off even if the reply to its stop arrives after -w" {
    STUBBORN=1 enter old --preempt -t 1h --kill-after 10m "$K"
    start_proxy
    rule hold preempt
    VLOCK_URL=$PROXY_URL preempt_and_outlast_wait
    touch "$PROXY/go"
    new_run_takes_over
}

@test "a --preempt run that has stopped the holder also waits beyond -w for a queue pause" {
    STUBBORN=1 enter old --preempt -t 1h --kill-after 10m "$K"
    preempt_and_outlast_wait
    cli hset "{$K}:vlock:fence" pause $(($(microseconds 3000) / 1000))
    new_run_takes_over
}

@test "after the server's clock is set back, an earlier --latest run does not supersede a later one" {
    enter old -t 1h --latest "$K"
    read -r id _ name < <(cli hget "{$K}:vlock:fence" newest1)
    ahead=$(microseconds 2000)
    cli hset "{$K}:vlock:fence" newest1 "$id $ahead  $name"
    line_up new --latest "$K"
    until_true 20 clock_is_after "$ahead"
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

@test "a run that is preempted before it has its reply goes on if the newer run has given up" {
    gives 0 run --preempt "$K" -- true # loads the scripts
    start_proxy unix
    ln -s "$PROXY/sock" way
    rule 'hold preempt'
    arrive old -u "unix://$PWD/way" -n --preempt -t 1h --reply-timeout 10m --connect-timeout 10m "$K"
    until_true 30 is_held "$K"
    line_up new --preempt "$K"
    is_so "$K" .stopping
    kill "${WAITER[new]}"
    goes 143 new
    ln -sf "$SOCK" way
    kill "$PROXY_PID"
    leave old
    served_are old
}
