#!/usr/bin/env bats
# Clusters and Sentinels: which certificate a discovered server needs, and which settings are passed to token files,
# the command and the keeper.
# shellcheck disable=SC2016 # the commands of `run` expand their own variables

load ../lib/helpers

# install_certificate NAMES PORT...: these servers show a certificate of the CA for NAMES, a subjectAltName.
install_certificate() {
    local file=$PWD/${1//[^a-z0-9]/}.crt port
    openssl x509 -req -in "$CERTS/server.csr" -CA "$CERTS/ca.crt" -CAkey "$CERTS/ca.key" -days 2 \
        -CAcreateserial -out "$file" -extfile <(echo "subjectAltName=$1")
    for port in "${@:2}"; do rig on "$port" config set tls-cert-file "$file"; done
}

# sends_no_password_to PORT STATUS ARG...: vlock ARG... exits with STATUS, and sends no password to the server on
# PORT.
sends_no_password_to() {
    rig on "$1" acl setuser default resetpass '>another'
    rig on "$1" acl log reset
    gives "${@:2}"
    [ -z "$(rig on "$1" acl log)" ]
    rig on "$1" acl setuser default resetpass ">$RIG_PASSWORD"
}

@test "a primary's certificate must be for the name that the Sentinels give, or for --sni" {
    start_sentinel --tls --password
    use_rig
    gives 0 --cacert <(cat "$CERTS/ca.crt") run "$K" -- true
    primary=$(rig primary)
    install_certificate DNS:localhost "$primary"
    sends_no_password_to "$primary" 77 run -n "$K" -- true
    says "(primary 127.0.0.1:$primary)" DNS:localhost --map-address
    hides announce-ip
    hides --sni # the Sentinels would need that name, too
    gives 0 --sni localhost run "$K" -- true
    gives 0 --map-address "127.0.0.1:$primary=localhost" run "$K" -- true
    install_certificate IP:127.0.0.1 "$primary"
    sends_no_password_to "$primary" 77 --map-address 127.0.0.1=localhost run -n "$K" -- true
    says "as 'localhost'"
}

@test "a cluster node's certificate may name the node or the URL's host, but with a plain URL only the URL's host" {
    start_cluster --tls --password --replicas 0
    use_rig
    node=$(rig primary "$K")
    seed=$(rig primaries | grep -vx "$node" | head -1)
    plain=valkeys://localhost:$seed
    cluster=valkeys+cluster://localhost:$seed
    install_certificate DNS:localhost "$node"
    gives 0 -u "$plain" --cacert <(cat "$CERTS/ca.crt") run "$K" -- true
    gives 0 -u "$cluster" run "$K" -- true
    sends_no_password_to "$node" 78 -u "$plain" --insecure run -n "$K" -- true

    install_certificate IP:127.0.0.1 "$node"
    gives 0 -u "$cluster" run "$K" -- true
    sends_no_password_to "$node" 78 -u "$plain" run -n "$K" -- true
    says "$cluster"
    sends_no_password_to "$node" 77 -u "$cluster" --sni localhost run -n "$K" -- true

    install_certificate DNS:elsewhere.test "$node"
    sends_no_password_to "$node" 77 -u "$cluster" run -n "$K" -- true
    says "(node 127.0.0.1:$node)" --map-address
    hides announce-hostname
}

# loses_lock_to_certificate SEED NODE: a holder must reconnect to NODE, which has got a certificate for another host.
# Fails if vlock says that its last attempt got no answer in time, because that error then replaces the earlier ones.
loses_lock_to_certificate() {
    local holder
    rig on "$2" config set tls-cert-file "$CERTS/server.crt" || exit
    rm -f held
    background "$VLOCK_BIN" -u "valkeys://localhost:$1" run -t 20s "$K" -- sh -c ': >held; exec sleep 1000'
    holder=$!
    until_true 30 test -e held || exit
    install_certificate DNS:elsewhere.test "$2" || exit
    rig on "$2" client kill user default || exit
    ends 79 $holder || exit
    not grep 'could not be renewed: .* in time' err
}

@test "a holder that is stopped because its node has got a certificate for another host names that certificate" {
    start_cluster --tls --password --replicas 0
    use_rig
    node=$(rig primary "$K")
    seed=$(rig primaries | grep -vx "$node" | head -1)
    until_true 60 loses_lock_to_certificate "$seed" "$node"
    grep "could not be renewed: the certificate of .* is not for 'localhost'" err
}

@test "the sorted Sentinel URL, both passwords and --min-replicas are passed on to the command and the keeper as needed" {
    start_sentinel --password
    sorted=$(rig sentinels | sort -n | sed 's/^/127.0.0.1:/' | paste -sd,)
    reversed=$(rig sentinels | sort -rn | sed 's/^/127.0.0.1:/' | paste -sd,)
    echo "$SENTINEL_PASSWORD" >secret
    store=(-u "redis+sentinel://:$RIG_PASSWORD@$reversed/$SERVICE" --min-replicas 2
        --sentinel-user default --sentinel-password-file secret)
    gives 0 "${store[@]}" run -w 10m "$K" -- sh -c 'cd / && env && "$0" owned "$VLOCK_NAME"' "$VLOCK_BIN"
    for line in "URL=valkey+sentinel://:$RIG_PASSWORD@$sorted/$SERVICE" MIN_REPLICAS=2; do
        grep -qxF "VLOCK_$line" <<<"$output"
    done
    grep -q '^VLOCK_OUTER_LOGIN=.*,sentinel-user=default,sentinel-password-file=' <<<"$output"

    background sleep 300
    process=$!
    gives 0 "${store[@]}" acquire -w 10m --keep-alive=$process -t 10m --token-file F "$K"
    grep -qxF "store=valkey+sentinel://$sorted/$SERVICE" F
    echo next >secret
    for port in $(rig sentinels); do
        rig on "$port" acl setuser default resetpass '>next'
        rig on "$port" client kill user default
    done
    cli client kill user default
    kill $process
    until_true 30 is_free "$K"
}
