#!/usr/bin/env bats
# A withdrawal goes straight to the server that got its acquire, without asking the Sentinels. That server may no
# longer be the primary, so no later request may use the connection.

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/session

# --any withdraws its request for a free lock after an error, and then requests all its locks.
@test "after a withdrawal, a run acquires no lock until the Sentinels have named the primary again" {
    start_sentinel
    use_rig
    read -ra sentinels <<<"$(rig sentinels | xargs)"
    gives 0 run --any "$K-a,$K-b" -- true # loads the scripts
    start_proxy
    rule 'late 5' # the requests are HELLO, INFO, two reads and the acquire
    arrive A -t 1h --map-address "127.0.0.1:$PORT=${PROXY_URL#*//}" --any "$K-a,$K-b"
    until_true 30 has "$PROXY/log" fired
    rig freeze "${sentinels[@]}"
    : >"$PROXY/go" # the server grants the lock, and the proxy closes the connection instead of replying
    until_true 30 has "$PROXY/log" $' EVAL\n' # the withdrawal
    proxy_settles
    is_free "$K-a"
    is_free "$K-b"
    not was_served A
    rig revive "${sentinels[@]}"
    gets_in A
    leave A
}

@test "an acquire of a session waits for the Sentinels, although another one is withdrawn meanwhile" {
    start_sentinel
    use_rig
    read -ra sentinels <<<"$(rig sentinels | xargs)"
    gives 0 run "$K" -- true # loads the scripts
    start_proxy
    rule 'late =EVALSHA'
    session -vv --reply-timeout 10m --map-address "127.0.0.1:$PORT=${PROXY_URL#*//}"
    tell first acquire -t 1h "$K-a"
    until_true 30 has "$PROXY/log" fired
    rig freeze "${sentinels[@]}"
    : >"$PROXY/go"
    proxy_settles
    tell second acquire -t 1h "$K-b"
    tell cancel cancel first
    asks 0 pong ping
    is_free "$K-b"
    not has err "acquire $K-b"
    rig revive "${sentinels[@]}"
    hear second
    [ "$status" -eq 0 ]
    hear first
    [ "$word" = cancelled ]
    until_true 30 is_free "$K-a"
    hangs_up 0
}
