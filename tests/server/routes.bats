#!/usr/bin/env bats
# The choice of a cluster's node after several failures, and after a reply that does not fit the cluster.
# bats file_tags=asan

load ../lib/helpers
load ../lib/queues
load ../lib/session

setup_file() { start_store valkey; }

reply_contains() { cli "${@:2}" | grep -q -- "$1"; }

# start_only_node [OPTION...]: starts a cluster of one node, which has loaded vlock's scripts.
start_only_node() {
    own_server --cluster-enabled yes "$@"
    cli cluster addslotsrange 0 16383
    until_true 30 reply_contains state:ok cluster info
    gives 0 -u "unix://$SOCK" run "$K" -- true
}

# vlock remembers five nodes for a withdrawal. Each proxy looks like a node of its own.
@test "an acquire that seven nodes have left unanswered is withdrawn at the last one" {
    start_only_node
    proxies=()
    for _ in {1..7}; do
        start_proxy
        rule 'before =EVALSHA rst'
        proxies[${PROXY_URL##*:}]=$PROXY
    done
    PROXY=${proxies[-1]}
    rule 'hold =EVALSHA'
    hosts=$(printf '127.0.0.1:%s\n' "${!proxies[@]}" | paste -sd,)
    background "$VLOCK_BIN" -u "valkey+cluster://$hosts" run -w 1h --reply-timeout 10m -t 1h "$K" -- touch ran
    until_true 30 is_held "$K"
    for proxy in "${proxies[@]}"; do until_true 30 has "$proxy/log" fired; done
    kill $!
    ends 143 $!
    : >"$PROXY/go"
    proxy_settles
    has "$PROXY/log" $' EVAL\n'
    is_free "$K"
    [ ! -e ran ]
}

@test "a node without slots is skipped for the next address of its host name" {
    unshare -rm true || skip 'there are no mount namespaces here'
    start_only_node --bind 127.0.0.2
    start_node_without_slots 127.0.0.1
    printf '127.0.0.%s both\n' 1 2 >hosts
    unshare -rm sh -c 'mount --bind hosts /etc/hosts && exec "$@"' sh \
        "$VLOCK_BIN" -u "valkey+cluster://both:$PORT" acquire -n -t 1h "$K"
    [ "$(cli exists "$K")" = 1 ]
    "$SERVER_KIND-cli" -h 127.0.0.1 -p "$PORT" info errorstats | grep CLUSTERDOWN
}

# shellcheck disable=SC2016 # the dollar signs belong to the protocol
@test "a transient error for CLUSTER SLOTS does not let a node of another cluster pass unchecked" {
    start_only_node
    start_scripted 'ON HELLO %2\r\n$4\r\nmode\r\n$7\r\ncluster\r\n$4\r\nrole\r\n$6\r\nmaster\r\n' \
        'ON CLUSTER -BUSY with a script\r\n' "ON * -MOVED 1 127.0.0.1:$PORT\r\n" SERVE
    gives 69 -u "valkey+cluster://127.0.0.1:$SCRIPTED_PORT" run -w 3s -t 1h "$K" -- touch ran
    [ ! -e ran ]
}

@test "a redirection from a server that calls itself standalone exits with 78" {
    start_proxy
    rule "instead =EVALSHA MOVED 1 127.0.0.1:$PORT"
    gives 78 -u "$PROXY_URL" run -n "$K" -- touch ran
    says +cluster://
    [ ! -e ran ]
}

@test "a redirection to the same address is followed, as behind a load balancer" {
    start_only_node
    start_proxy
    rule "instead =EVALSHA MOVED 1 ${PROXY_URL#*//}"
    gives 0 -u "$PROXY_URL" run -n "$K" -- true
    has "$PROXY/log" fired
}

@test "a session closes its connection to a node that the cluster no longer lists" {
    start_only_node
    start_proxy
    former=$PROXY former_address=${PROXY_URL#*//}
    cli config set cluster-announce-ip 127.0.0.1 cluster-announce-port "${former_address#*:}"
    start_proxy
    rule "instead =EVALSHA MOVED $(cli cluster keyslot "$K") $former_address"
    session -u "$PROXY_URL" --reply-timeout 10m
    asks 1 no locked "$K"
    has "$former/log" EVALSHA
    cli config set cluster-announce-port 0
    PROXY=$former rule "instead =EVALSHA MOVED $(cli cluster keyslot "$K") 127.0.0.1:$PORT"
    asks 1 no locked "$K"
    PROXY=$former proxy_settles
    asks 1 no locked "$K"
    hangs_up 0
}
