#!/usr/bin/env bats
# Stores of several servers: which certificate a server that the URL does not name must have, and
# what token files, CMD and the keeper get of such a store.
# shellcheck disable=SC2016 # the commands of `run` expand their own variables

load ../lib/helpers

# certify NAMES PORT...: these servers show a certificate of the CA for NAMES, a subjectAltName.
certify() {
    local file=$PWD/${1//[^a-z0-9]/}.crt port
    openssl x509 -req -in "$CERTS/server.csr" -CA "$CERTS/ca.crt" -CAkey "$CERTS/ca.key" -days 2 \
        -CAcreateserial -out "$file" -extfile <(echo "subjectAltName=$1")
    for port in "${@:2}"; do rig on "$port" config set tls-cert-file "$file"; done
}

# gets_no_login PORT STATUS ARG...: vlock ends so, and has sent that server no password.
gets_no_login() {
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
    certify DNS:localhost "$primary"
    gets_no_login "$primary" 77 run -n "$K" -- true
    says "(primary 127.0.0.1:$primary)" DNS:localhost replica-announce-ip --map-address
    hides --sni # the Sentinels would need that name, too
    gives 0 --sni localhost run "$K" -- true
    gives 0 --map-address "127.0.0.1:$primary=localhost" run "$K" -- true
    certify IP:127.0.0.1 "$primary"
    gets_no_login "$primary" 77 --map-address 127.0.0.1=localhost run -n "$K" -- true
    says "as 'localhost'"
}

@test "a node's certificate may be for the node or the URL; from a plain URL for that alone" {
    start_cluster --tls --password --replicas 0
    use_rig
    node=$(rig primary "$K")
    seed=$(rig primaries | grep -vx "$node" | head -1)
    plain=valkeys://localhost:$seed
    cluster=valkeys+cluster://localhost:$seed
    certify DNS:localhost "$node"
    gives 0 -u "$plain" --cacert <(cat "$CERTS/ca.crt") run "$K" -- true
    gives 0 -u "$cluster" run "$K" -- true
    gets_no_login "$node" 78 -u "$plain" --insecure run -n "$K" -- true

    certify IP:127.0.0.1 "$node"
    gives 0 -u "$cluster" run "$K" -- true
    gets_no_login "$node" 78 -u "$plain" run -n "$K" -- true
    says "$cluster"
    gets_no_login "$node" 77 -u "$cluster" --sni localhost run -n "$K" -- true

    certify DNS:elsewhere.test "$node"
    gets_no_login "$node" 77 -u "$cluster" run -n "$K" -- true
    says "(node 127.0.0.1:$node)" cluster-announce-hostname
}

@test "token file, CMD and keeper have the sorted URL, both logins and --min-replicas" {
    start_sentinel --password
    sorted=$(rig sentinels | sort -n | sed 's/^/127.0.0.1:/' | paste -sd,)
    reversed=$(rig sentinels | sort -rn | sed 's/^/127.0.0.1:/' | paste -sd,)
    echo "$SENTINEL_PASSWORD" >secret
    store=(-u "redis+sentinel://:$RIG_PASSWORD@$reversed/$SERVICE" --min-replicas 2
        --sentinel-user default --sentinel-password-file secret)
    gives 0 "${store[@]}" run -w 10m "$K" -- sh -c 'cd / && env && "$0" owned "$VLOCK_NAME"' "$VLOCK_BIN"
    for line in "URL=valkey+sentinel://:$RIG_PASSWORD@$sorted/$SERVICE" MIN_REPLICAS=2 \
        SENTINEL_USER=default "SENTINEL_PASSWORD_FILE=$(pwd -P)/secret"; do
        grep -qxF "VLOCK_$line" <<<"$output"
    done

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
