# topologies.bash - clusters, Sentinels, replicas and quorums of real servers (tools/rig.py). Part
# of helpers.bash.
#
#     start_cluster                  three primaries, each with a replica
#     start_sentinel                 one primary, two replicas, three Sentinels
#     start_replicated               the same without the Sentinels
#     start_quorum                   five servers that stand alone; --members N, --durable
#     use_rig                        this test's vlocks use the topology, with its logins
#     rig failover kill "$K"         an order: any public method in rig.py. A node is named by its port.
#
#     rig primary [KEY] | replicas [KEY] | primaries | nodes | sentinels | pid PORT | plain-url PORT
#     rig on PORT WORD... | each WORD... | synced [KEY]
#     rig kill PORT... | freeze PORT... | revive PORT... | detach PORT... | cut | heal
#     rig failover planned|kill|freeze [KEY] | replace PORT | promote PORT | patience MS
#     rig lag SECONDS PORT... | add-silence MS    with --relay
#     rig begin-move KEY | unmoved KEY | move-key KEY | end-move KEY | move KEY | name-on PORT STEM
#     rig restart PORT... | cut-off PORT... | join PORT... | set-clock PORT S | having KEY    of a quorum
#
# cli, value_of, is_free and the like reach the primary that has the key now. On a quorum they ask
# every running member, and give the reply of most.
# shellcheck shell=bash

# start_rig TOPOLOGY [--tls] [--password] [--shards N] [--replicas N] [--relay] [--program SERVER] [--conf LINE]
# Exports RIG (its folder, with PORT/log for each node), RIG_URL (without a login), RIG_CACERT,
# RIG_PASSWORD and SENTINEL_PASSWORD (empty without the option), and SERVICE. PORT, SOCK and SERVER_PID
# are those of the first primary. A store such as cluster-newest-redis has the servers of
# tests/fetch/get-newest-servers.sh.
start_rig() {
    export RIG RIG_PID RIG_CACERT='' SERVER=${VLOCK_TEST_SERVER:-valkey}
    local folder=''
    if [[ ${VLOCK_TEST_STORE-} == *-newest-* ]]; then
        SERVER=${VLOCK_TEST_STORE##*-}
        folder=$TESTS/../build/newest/$SERVER/bin/
        [ -x "$folder$SERVER-server" ] || skip "there is no newest $SERVER here"
    fi
    export SERVER_KIND=$SERVER
    RIG=$(mktemp -d "${BATS_TEST_TMPDIR:-$BATS_FILE_TMPDIR}/rig-XXXX")
    if [[ " $* " == *' --tls '* ]]; then
        make_certificates
        RIG_CACERT=$CERTS/ca.crt
    fi
    find_python
    setpriv --pdeathsig KILL "$PYTHON" -S "$TESTS/tools/rig.py" "$RIG" \
        --program "$folder$SERVER-server" "$@" >"$RIG/log" 2>&1 3>&- &
    RIG_PID=$!
    until_true 60 rig_up_or_ended
    [ -e "$RIG/env" ] || { cat "$RIG/log" && return 1; }
    # shellcheck disable=SC1091 # rig.py writes it
    . "$RIG/env"
}
rig_up_or_ended() { [ -e "$RIG/env" ] || is_over "$RIG_PID"; }

start_cluster() { start_rig cluster "$@"; }
start_sentinel() { start_rig sentinel "$@"; }
start_replicated() { start_rig replicated "$@"; }
start_quorum() { start_rig quorum "$@"; }

stop_rig() {
    rig stop
    kill -KILL "$RIG_PID"
    wait "$RIG_PID" || true
    RIG_PORT=
}

# use_rig: exports the URL, CA and passwords of the running topology as VLOCK_* variables.
use_rig() {
    export VLOCK_URL=$RIG_URL
    [ -z "$RIG_CACERT" ] || export VLOCK_CACERT=$RIG_CACERT
    [ -z "$RIG_PASSWORD" ] || export VLOCK_PASSWORD=$RIG_PASSWORD
    [[ -z $RIG_PASSWORD || $RIG_URL != *+sentinel* ]] ||
        export VLOCK_SENTINEL_PASSWORD=$SENTINEL_PASSWORD
}

# rig COMMAND [ARG...]: sends a command to tools/rig.py, which controls the test's servers, and prints the reply,
# one item per line.
rig() {
    local LC_ALL=C link answer
    exec {link}<>"/dev/tcp/127.0.0.2/$RIG_PORT"
    printf '%s\0' $# "$@" >&"$link"
    IFS= read -rd '' answer <&"$link" || :
    exec {link}>&-
    [[ $answer == 0* ]] || { echo "rig $*: ${answer:1}" >&2 && return 1; }
    [ "$answer" = 0 ] || printf '%s\n' "${answer:1}"
}

# on_rig: the test uses a topology of several servers (start_rig).
on_rig() { [ -n "${RIG_PORT-}" ]; }

# start_topology STORE: implements start_store for clusters, Sentinels and quorums. cluster-plain and cluster-tls
# use one replica as their seed. A test store consists only of a URL and a CA, so the TLS stores have the password
# in the URL, and their Sentinels require none.
start_topology() {
    case ${1%-newest-*} in
    cluster) start_cluster && STORE_URL=$RIG_URL ;;
    cluster-plain) start_cluster && STORE_URL=$(rig plain-url "$(rig replicas)") ;;
    cluster-braces) start_cluster && STORE_URL=$RIG_URL && export STORE_NAME_PART='}' ;;
    cluster-tls) start_cluster --tls --password && STORE_URL=$(rig cluster-url "$(rig replicas)") ;;
    quorum) start_rig quorum && STORE_URL=$RIG_URL ;;
    sentinel) start_sentinel && STORE_URL=$RIG_URL ;;
    sentinel-tls)
        start_sentinel --tls --password && STORE_URL=$RIG_URL
        local port
        for port in $(rig sentinels); do rig on "$port" acl setuser default nopass >/dev/null; done
        ;;
    *) return 1 ;;
    esac || return
    STORE_URL=${STORE_URL/:\/\//://${RIG_PASSWORD:+:$RIG_PASSWORD@}}
    # shellcheck disable=SC2034 # read by setup()
    STORE_CACERT=$RIG_CACERT
}
