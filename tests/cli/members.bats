#!/usr/bin/env bats
# The members of a quorum: their URLs wherever a URL can stand, the login and the TLS files of each, and
# what doctor says of them.
# shellcheck disable=SC2016,SC2030,SC2031 # CMD expands its own variables; each test has its own

load ../lib/helpers
load ../lib/crowds
load ../lib/doctor

# three [OPTION...]: this test's quorum. A, B and C are HOST:PORT of its members, M has their ports.
three() {
    start_quorum --members 3 "$@"
    mapfile -t M < <(rig nodes)
    A=127.0.0.1:${M[0]} B=127.0.0.1:${M[1]} C=127.0.0.1:${M[2]}
}

# conf LINE...: the configuration
conf() {
    (umask 077 && printf '%s\n' "$@" >conf)
    export VLOCK_CONFIG=$PWD/conf
}

# needs_each ARG...: vlock ARG... succeeds with each member left out in turn. So it can use all.
needs_each() {
    local port
    for port in "${M[@]}"; do
        rig cut-off "$port"
        gives 0 "$@"
        rig join "$port"
    done
}

was_sent_no_wrong_password() { [ -z "$(rig each acl log | xargs)" ]; }

# --- URLs ------------------------------------------------------------------------------------

@test "-u, -u repeated, VLOCK_URL, the configuration and a token file name one quorum, in any order" {
    three
    gives 0 acquire -u "redis://$C valkey://$A  valkey://$B/0" --token-file token "$K"
    grep -qx "store=$RIG_URL" token
    gives 75 acquire -n -u "valkey://$B" -u "valkey://$C" --url "valkey://$A" "$K"
    VLOCK_URL=$(printf 'valkey://%s\n' "$B" "$A" "$C") gives 0 owned --token-file token "$K"
    gives 0 owned --token-file token "$K"
    gives 65 owned -u "valkey://$A" --token-file token "$K"
    gives 65 owned -u "valkey://$A valkey://$B valkey://$C/1" --token-file token "$K"
    conf "url = valkey://$B valkey://$C valkey://$A"
    gives 0 locked "$K"
    gives 0 release --token-file token "$K"
    gives 0 run "$K" -- printenv VLOCK_URL
    prints "$RIG_URL"
}

@test "a list that is no quorum is 78, and no message shows a password" {
    local one=valkey://:hunter2@127.0.0.1:1 two=valkey://hunter2@127.0.0.1:2 third
    gives 78 -u "$one" -u "$two" locked "$K"
    says '2 URLs' '3, 5 or 7'
    for third in "$one/2" "$two" local: valkey+cluster://:hunter2@127.0.0.1:3 valkey://:hunter2 \
        'valkey://127.0.0.1:3?password=hunter2,' :hunter2@127.0.0.1:3 "$one $two"; do
        VLOCK_URL="$one $two $third" gives 78 locked "$K"
        says VLOCK_URL
        hides hunter2
    done
    gives 64 -u "$one" -u '' -u "$two" locked "$K"
    gives 64 run -u "$one" "$two" "$one" "$K" -- true # the shell has split a variable
    says quotes
    hides hunter2
}

@test "vlock config shows the members without their passwords, which others must not be able to read" {
    conf 'url = valkey://c.test valkey://bob:hunter2@a.test valkey://hunter2@b.test?socket_timeout=9'
    gives 0 config --json
    json_has '.settings | .url.value == "valkey://bob@a.test:6379 valkey://b.test:6379 valkey://c.test:6379"
        and .password.set and .["reply-timeout"].value == "9"'
    hides hunter2
    chmod 644 conf
    gives 78 config
    says 'others can read this password'
    conf 'url = valkey://a.test' 'url = valkey://b.test' 'url = valkey://c.test'
    gives 78 config
    says 'the URLs of a quorum on one line'
}

# --- logins ----------------------------------------------------------------------------------

# own_logins: A has the common password, B one of its own, and C a user of its own, too.
own_logins() {
    three --password
    rig on "${M[1]}" acl setuser default resetpass '>b-secret'
    rig on "${M[2]}" acl setuser carol on '>c-secret' '~*' '&*' +@all
    rig on "${M[2]}" acl setuser default off
    URLS="valkey://$A valkey://:b-secret@$B valkey://carol:c-secret@$C"
    echo "$RIG_PASSWORD" >password
}

@test "a member's own login wins, and the common one goes to the others: in CMD, too" {
    own_logins
    needs_each -vv -u "$URLS" --password-file password run --log - "$K" -- \
        sh -c 'cd / && "$VLOCK_BIN" owned "$K"'
    hides secret
    gives 0 -u "$URLS" --password-file <(cat password) acquire --token-file token "$K"
    not grep -e -secret token
    conf "url = $URLS" 'password-file = password'
    needs_each owned --token-file token "$K"
    was_sent_no_wrong_password
}

@test "the password of a file goes to no other list of members, nor to a member that has its own there" {
    own_logins
    conf "url = $URLS" "password = $RIG_PASSWORD"
    gives 77 -u "valkey://$A valkey://$B valkey://$C" locked "$K"
    gives 77 -u "valkey://$A" locked "$K"
    gives 0 config --json -u "valkey://$A valkey://d.test valkey://e.test"
    json_has '.settings.password.set | not'
    was_sent_no_wrong_password
}

@test "each member is verified with its own CA, and is shown its own certificate" {
    three --tls
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -keyout own.key \
        -out own.crt -subj /CN=own -addext subjectAltName=IP:127.0.0.1
    rig on "${M[1]}" config set tls-cert-file "$PWD/own.crt" tls-key-file "$PWD/own.key"
    rig on "${M[2]}" config set tls-auth-clients yes
    local a=valkeys://$A b="valkeys://$B?ssl_ca_certs=$PWD/own.crt"
    local c="valkeys://$C?ssl_certfile=$CERTS/client.crt&ssl_keyfile=$CERTS/client.key"
    needs_each -u "$a $b $c" --cacert "$RIG_CACERT" run "$K" -- "$VLOCK_BIN" owned "$K"
    rig cut-off "${M[1]}"
    gives 0 -u "$a $b $c" --cacert <(cat "$RIG_CACERT") run "$K" -- true
    rig join "${M[1]}"
    rig cut-off "${M[2]}"
    gives 0 -u "$a valkeys://$B?ssl_cert_reqs=none valkeys://$C" --cacert <(cat "$RIG_CACERT") run "$K" -- true
    vlock -u "$a?ssl_cert_reqs=none valkeys://$B $c" --cacert "$RIG_CACERT" locked "$K"
    ((status == 69 || status == 77))
    examine -u "$a?ssl_ca_certs=$PWD/own.crt $b $c"
    is_about tls fail "${M[0]}"
}

# bats test_tags=all
@test "a keeper finds the common CA and a new common password, although their paths were relative" {
    three --tls --password
    cp "$RIG_CACERT" ca.crt
    echo "$RIG_PASSWORD" >password
    keep_alive -u "$RIG_URL" --cacert ca.crt --password-file password -t 30s
    echo next-secret >password
    rig each acl setuser default resetpass '>next-secret'
    rig cut
    until_true 10 is_connected_to_all
    kill "$OWNER"
    await_keepers
    [ "$(cli exists "$K")" = 0 ]
}
is_connected_to_all() { [ "$(rig each client list | grep -c " name=vlock ")" = 3 ]; }

# --- doctor ----------------------------------------------------------------------------------

# is_about CHECK RESULT PORT...: such findings name these members, and no others.
is_about() {
    [ "$(jq -r --arg check "$1" --arg result "$2" \
        '.checks[] | select(.check == $check and .result == $result).server' <<<"$output" |
        sed 's/.*://' | sort -u | xargs)" = "${*:3}" ]
}

@test "doctor examines each member, leaves nothing, and warns of one that would forget its locks" {
    three --durable
    use_rig
    examine
    fits '' 0
    unchecked
    found quorum ok '3 of 3'
    for check in reach acl lock push persistence; do is_about $check ok "${M[@]}"; done
    json_has 'all(.checks[].check, .unchecked_checks[]; . != "restart")'
    [ "$(rig each dbsize | sort -u)" = 0 ]
    rig on "${M[0]}" config set appendfsync everysec
    rig on "${M[2]}" config set appendonly no
    examine
    fits persistence 1
    is_about persistence warn "${M[0]}" "${M[2]}"
    found persistence warn 'second holder'
    doctor -v
    sed -n 's/^\(ok\|warn\) *\(.\{11\}\).*/\2/p' <<<"$output" | uniq >order
    [[ $(head -1 order) == quorum* ]]
    [ -z "$(sort order | uniq -d)" ] # each check stands in one place
}

# bats test_tags=all
@test "doctor: a dead or frozen member is a warning while a majority is left, a refused login an error" {
    three --durable
    use_rig
    rig freeze "${M[0]}"
    vlock doctor --json
    is_about reach warn "${M[0]}"
    rig kill "${M[0]}"
    examine
    fits $'quorum\nreach' 1
    found quorum warn '2 of 3'
    is_about lock ok "${M[1]}" "${M[2]}"
    json_has '.unchecked_checks | index("persistence") and index("lock")'
    rig kill "${M[1]}"
    examine
    fits $'quorum\nreach' 69
    rig heal
    rig on "${M[1]}" acl setuser default -eval -evalsha
    examine
    [ "$status" -eq 77 ]
    is_about acl fail "${M[1]}"
    is_about acl ok "${M[0]}" "${M[2]}"
}

@test "doctor finds two names for one server, and says if it cannot tell" {
    three --durable
    export VLOCK_URL="valkey://$A valkey://localhost:${M[0]}/1 valkey://$B"
    examine
    fits quorum 78
    found quorum fail "$A and localhost:${M[0]} are one server"
    rig on "${M[1]}" acl setuser default -info
    examine -u "$RIG_URL"
    is_about quorum skip "${M[1]}"
}

# bats test_tags=all
@test "doctor: a node of a cluster and a replica are no members, and a member should have no replica" {
    start_cluster --shards 1 --replicas 0
    node=$PORT
    start_replicated --replicas 1
    examine -u "$(rig plain-url "$node")" -u "$(rig plain-url "$PORT")" -u "$(rig plain-url "$(rig replicas)")"
    # shellcheck disable=SC2046 # ports
    is_about role fail $(printf '%s\n' "$node" "$(rig replicas)" | sort)
    found role fail 'stands alone'
    is_about replicas warn "$PORT"
    found quorum fail '1 of 3'
}
