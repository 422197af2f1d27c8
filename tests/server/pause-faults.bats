#!/usr/bin/env bats
# pause, resume and release --pause, when a reply is late or lost, or the lock changes between two requests.

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store valkey; }

# start_proxy_with_cached_scripts: loads the pause and resume scripts into the server's cache, and starts a proxy.
start_proxy_with_cached_scripts() {
    gives 0 pause --for 1h "$K"
    gives 0 resume "$K"
    start_proxy
}

# start_delayed_resume: pauses $K and starts `vlock resume` ($RESUMER). The proxy withholds its first reply until
# $PROXY/go exists.
start_delayed_resume() {
    start_proxy_with_cached_scripts
    gives 0 pause --for 1h "$K"
    rule hold "$K"
    background "$VLOCK_BIN" -u "$PROXY_URL" resume --reply-timeout 10m "$K"
    RESUMER=$!
    until_true 30 has "$PROXY/log" fired
}

@test "a delayed resume does not affect a job that has acquired the lock meanwhile" {
    start_delayed_resume
    gives 0 resume "$K"
    take -t 10m "$K"
    touch "$PROXY/go"
    ends 0 "$RESUMER"
    held_by "$K" "$TOKEN"
}

@test "a delayed resume does not end a pause that was made meanwhile" {
    start_delayed_resume
    gives 0 pause --for 2h "$K"
    touch "$PROXY/go"
    ends 79 "$RESUMER"
    is_so "$K" .paused
}

@test "resume names a run with --during-pause that has begun since resume saw the pause" {
    start_delayed_resume
    enter R --during-pause "$K"
    touch "$PROXY/go"
    ends 75 "$RESUMER"
    leave R
    is_so "$K" .paused
}

@test "pause does not shorten the pause of another user" {
    gives 0 pause --for 1h "$K"
    cli set "$K" "$(cli get "$K")-else" px 3600000
    gives 0 pause -q --for 10m "$K"
    says 'which ends later' "$(id -un)-else"
    (($(cli pttl "$K") > 600000))
}

@test "-w bounds each request of pause" {
    start_proxy_with_cached_scripts
    for request in 1 ahead pause=; do
        rule hold $request
        gives 69 -u "$PROXY_URL" pause -w 300ms --connect-timeout 1h --reply-timeout 1h --for 1h "$K-$request"
    done
    rule hold 1
    gives 69 -u "$PROXY_URL" pause -w 300ms --connect-timeout 1h --reply-timeout 1h --for 1h --match '*'
}

@test "a pause that is interrupted in its last request does not claim that nothing is paused" {
    start_proxy_with_cached_scripts
    rule hold pause=
    background "$VLOCK_BIN" -u "$PROXY_URL" pause --reply-timeout 10m --for 1h "$K"
    pauser=$!
    until_true 30 shows "$K" .paused
    kill "$pauser"
    ends 143 "$pauser"
    has err 'may be paused'
    not has err 'nothing is paused'
}

@test "release --pause succeeds after a lost reply" {
    start_proxy_with_cached_scripts
    take -t 10m "$K"
    rule cut pause= rst
    gives 0 -u "$PROXY_URL" release --pause 1d --token "$TOKEN" "$K"
    has "$PROXY/log" fired
    is_so "$K" '.pause.cause == "failure"'
}

@test "release --pause waits for a server that is away, beyond the connect timeout" {
    own_server
    take -t 10m "$K"
    cli save
    stop_server
    background "$VLOCK_BIN" release --connect-timeout 1s --pause 1d --token "$TOKEN" "$K"
    releaser=$!
    until_true 30 has err 'has not confirmed'
    start_again
    ends 0 "$releaser"
    is_so "$K" .paused
}
