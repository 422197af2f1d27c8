#!/usr/bin/env bats
# A firewall silently drops idle connections. The servers stay up and accept new connections.
# also on: cluster! sentinel! quorum!
# shellcheck disable=SC2016 # an inner shell expands the quoted code
# bats file_tags=once

load ../lib/helpers

# in_network_namespace FUNCTION: calls FUNCTION in a new network namespace with its own store.
in_network_namespace() {
    unshare -n ip rule add sport 1 blackhole || skip 'this needs a network namespace, and ip'
    { declare -f && declare -p BATS_TEST_TMPDIR BATS_FILE_TMPDIR; } >functions
    VLOCK_TEST_STORE=${VLOCK_TEST_STORE:-valkey} unshare -n bash -ec '. ./functions
        ip link set lo up
        ip rule add pref 100 lookup local
        ip rule del pref 0
        start_store "$VLOCK_TEST_STORE"
        export VLOCK_URL=$STORE_URL
        "$1"' bash "$1" 3>&-
}

connections() { ss -Htnop state established | grep -E '"(vlock|lock-[a-z]+)"'; }

# blackhole_connections: drops all packets of the connections that vlock has now.
blackhole_connections() {
    local from to
    connections >open
    while read -r _ _ from to _; do
        ip rule add pref 10 sport "${from##*:}" dport "${to##*:}" blackhole
        ip rule add pref 10 dport "${from##*:}" sport "${to##*:}" blackhole
    done <open
}

# Each connection of vlock has a TCP keepalive timer of under a minute, instead of the default of hours.
have_tcp_keepalive() { connections >open && not grep -Ev 'timer:\(keepalive,[0-9.]+(sec|ms)' open; }

holders_release() {
    local wait='touch "$1"; until [ -e end ]; do sleep 0.05; done' pids=() owner
    local slow=(-t 1h --reply-timeout 8s --connect-timeout 8s)
    "$VLOCK_BIN" run "${slow[@]}" run -- sh -c "$wait" sh run &
    pids+=($!)
    "$VLOCK_BIN" run "${slow[@]}" -l one -l two -- sh -c "$wait" sh several &
    pids+=($!)
    "$VLOCK_BIN" run "${slow[@]}" --once 1h once -- sh -c "$wait" sh once &
    pids+=($!)
    { printf '%s acquire session-%s\n' {1..9}{,} && sh -c "$wait" sh fed; } | "$VLOCK_BIN" session "${slow[@]}" >answers &
    pids+=($!)
    sh -c "$wait" sh owner &
    owner=$!
    "$VLOCK_BIN" acquire "${slow[@]}" --keep-alive=$owner keeper >token
    until_true 30 test -e run -a -e several -a -e once
    until_true 30 eval '[ "$(grep -c acquired answers)" = 9 ]'
    until_true 30 have_tcp_keepalive
    blackhole_connections
    touch end
    for pid in "${pids[@]}"; do
        wait "$pid"
    done
    await_keepers
    gives 0 list --names
    prints ''
}

# The holder's next renewal is due in 20 minutes, so only the probes can show that its connection is dead.
holder_reconnects() {
    "$VLOCK_BIN" run -t 1h job -- sh -c 'touch began; until [ -e end ]; do sleep 0.05; done' &
    local holder=$!
    until_true 30 test -e began
    until_true 30 have_tcp_keepalive
    blackhole_connections
    awk '{ print $3 " " }' open >dropped
    until_true 20 eval 'connections | grep -qvFf dropped'
    touch end
    wait "$holder"
}

@test "a holder connects again within seconds if the server's host no longer answers its probes" {
    [ "${VLOCK_TEST_STORE-}" != quorum ] || skip 'a quorum reclaims nothing, and connects for its next request'
    in_network_namespace holder_reconnects
}

@test "a run, a keeper and a session release their locks after a firewall has dropped their connections" {
    in_network_namespace holders_release
}
