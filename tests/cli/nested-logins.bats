#!/usr/bin/env bats
# A login from a configuration file stays in that file: a job does not inherit it, and a nested vlock reads it there.
# A login from options stays with its store.
# shellcheck disable=SC2016,SC2317 # the commands of `run` expand their own variables; for_each_form calls check()

load ../lib/helpers

# Our server needs TLS and the user `app`. The other server accepts everybody, and logs each refused login.
setup_file() {
    start_server valkey
    export OTHER=valkey://127.0.0.1:$PORT OTHER_SOCK=$SOCK
    start_server valkey --tls --user app on '>hunter2' '~*' '&*' +@all --user admin on '>admin2' '~*' '&*' +@all \
        --requirepass unused
    export OURS=valkeys://localhost:$TLS_PORT
}

# write FILE LINE...: writes a private file.
write() { printf '%s\n' "${@:2}" | install -D -m 600 /dev/stdin "$1"; }

MINE=.config/vlock/vlock.conf

# for_each_form FUNCTION: calls FUNCTION with each form of our login in the user's file.
for_each_form() {
    local form ca="cacert = $CERTS/ca.crt"
    write password hunter2
    for form in "url = $OURS|user = app|password = hunter2|$ca|sni = localhost" \
        "url = $OURS|user = app|password-file = ~/password|insecure = yes" \
        "url = ${OURS/:\/\//://app:hunter2@}|$ca|cert = $CERTS/client.crt|key = $CERTS/client.key" \
        "url = $OURS?username=app&password=hunter2&ssl_cert_reqs=none" \
        "profile = p|[profile p]|url = ${OURS/:\/\//://app@}|password-file = ../../password|$ca|map-address = a=b"; do
        write "$MINE" "${form//|/$'\n'}"
        cat "$MINE"
        "$1"
    done
}

other_server_saw_no_login() { [ -z "$("$SERVER_KIND-cli" -s "$OTHER_SOCK" acl log)" ]; }

# bats test_tags=quick
@test "a job inherits no part of a file's login, and sends none to another server" {
    check() {
        gives 0 run "$K" -- sh -ec 'env | grep ^VLOCK_; "$VLOCK_BIN" run -u "$OTHER" "$K" -- "$VLOCK_BIN" locked "$K"'
        hides hunter2 VLOCK_{USER,PASSWORD,SNI,INSECURE,CACERT,CERT,KEY,MAP_ADDRESS}
        grep -E "^VLOCK_URL=valkeys://(app@)?localhost:$TLS_PORT" <<<"$output"
        other_server_saw_no_login
    }
    for_each_form check
}

@test "a nested vlock finds the login at any depth, with another home and directory, whatever file is there" {
    write "other/$MINE" "url = $OTHER" 'password = wrong'
    write job 'for change in HOME=/nonexistent "HOME=$PWD/other" "XDG_CONFIG_HOME=$PWD/other/.config" -uHOME; do' \
        'env -C / "$change" "$VLOCK_BIN" run -n "$K-2" -- sh -ec "env | grep ^VLOCK_; \"\$VLOCK_BIN\" locked $K"; done'
    check() {
        gives 0 run "$K" -- sh -e job
        hides hunter2
    }
    for_each_form check
}

@test "a nested vlock also finds the login if the job passes VLOCK_URL on with -u" {
    check() { gives 0 run "$K" -c '"$VLOCK_BIN" -u "$VLOCK_URL" locked "$K"'; }
    for_each_form check
}

@test "a nested vlock prefers a login of its own for the same server" {
    write "$MINE" "url = ${OURS/:\/\//://app:hunter2@}" "cacert = $CERTS/ca.crt"
    write keys.conf "url = $OURS" 'user = admin' 'password = admin2'
    write url.conf "url = ${OURS/:\/\//://admin:admin2@}"
    for file in keys.conf url.conf; do
        gives 0 run "$K" -- "$VLOCK_BIN" --config "$file" run "$K-2" -- \
            "$SERVER_KIND-cli" -s "$SOCK" --user app --pass hunter2 --no-auth-warning client list
        grep user=admin <<<"$output"
    done
}

@test "a nested vlock that cannot read the outer run's file takes the password from its own url" {
    write "$MINE" "url = ${OURS/:\/\//://app:hunter2@}" "cacert = $CERTS/ca.crt"
    gives 0 run "$K" -c 'mkdir other && mv .config other && HOME=$PWD/other "$VLOCK_BIN" locked "$K"'
}

@test "a script that locks itself, its keeper and a step with a token file use the login without inheriting it" {
    write script 'eval "$("$VLOCK_BIN" script "$K") exit 1"' 'export HOME=/nonexistent' \
        '"$VLOCK_BIN" acquire --keep-alive=$$ --token-file f "$K-2"' \
        '"$VLOCK_BIN" run --token-file f "$K-2" -- sh -ec "env | grep ^VLOCK_; \"\$VLOCK_BIN\" locked $K"' \
        '"$VLOCK_BIN" release --token-file f "$K-2"'
    check() {
        observe sh -e script
        [ "$status" -eq 0 ]
        hides hunter2 VLOCK_PASSWORD
    }
    for_each_form check
    await_keepers
}

@test "a login that is spread over several files outlasts the job's own --config and -P, unless that profile has a login" {
    write "$MINE" "url = $OURS" "cacert = $CERTS/ca.crt" '[profile slow]' 'ttl = 1h' '[profile admin]' 'user = admin' \
        'password = admin2'
    write login.conf '[profile jobs]' 'user = app' 'password = hunter2'
    write extra.conf 'note = extra' '[profile jobs]'
    write job 'for options in "--config extra.conf" "-P slow" "-P admin"; do' \
        '"$VLOCK_BIN" $options locked "$K"; "$VLOCK_BIN" $options config --json | jq -r .settings.user.value; done'
    VLOCK_USER=wrong VLOCK_PASSWORD=wrong gives 0 run --config login.conf -P jobs "$K" -- sh -e job
    prints $'app\napp\nadmin'
}

@test "a login from an option or a variable wins over that of a file, also in the job" {
    write "$MINE" "url = ${OURS/:\/\//://app:hunter2@}" "cacert = $CERTS/ca.crt"
    write admin admin2
    gives 0 run --user admin --password-file admin "$K" -- sh -ec 'cd /; "$VLOCK_BIN" locked "$K"; "$VLOCK_BIN" config'
    grep -F "$PWD/admin" <<<"$output" | grep -F -- '--password-file of the outer run'
    hides hunter2
    gives 77 run "$K" -- env VLOCK_PASSWORD=wrong "$VLOCK_BIN" locked "$K"
    gives 0 run "$K" -- env VLOCK_URL="${OURS/:\/\//://admin:admin2@}" "$VLOCK_BIN" locked "$K"
}

@test "if the file is gone or names another store by now, a nested run is refused, and takes no lock elsewhere" {
    for change in "rm $MINE" "echo 'url = ${OTHER/:\/\//://app:hunter2@}' >$MINE"; do
        write "$MINE" "url = ${OURS/:\/\//://app:hunter2@}"
        VLOCK_CACERT=$CERTS/ca.crt gives 77 run "$K" -- sh -c "$change"'; "$VLOCK_BIN" run -n "$K" -- touch ran'
        [ ! -e ran ]
        other_server_saw_no_login
    done
}

@test "root finds the login of the user whose job it is, and a user who cannot read it does not run beside the holder" {
    [ "$(id -u)" = 0 ] || skip 'only root can change its user'
    home=$(mktemp -d)
    write "$home/$MINE" "url = valkey://app:hunter2@127.0.0.1:$PORT"
    as_nobody=(setpriv --reuid 65534 --regid 65534 --clear-groups)
    HOME=$home gives 77 run "$K" -- "${as_nobody[@]}" env -C / HOME=/ "$VLOCK_BIN" run -n "$K" -- true
    chown -R 65534 "$home"
    observe "${as_nobody[@]}" env -C / HOME="$home" "$VLOCK_BIN" run "$K" -- env
    mapfile -t inherited < <(grep -E '^VLOCK_(URL|OUTER_CONFIG)=' <<<"$output")
    observe env "${inherited[@]}" "$VLOCK_BIN" run -n "$K" -- true
    rm -r "$home"
    [ "$status" -eq 0 ]
}

@test "the passwords of Sentinels and of a quorum's members stay in the file" {
    job='env | grep ^VLOCK_; HOME=/nonexistent "$VLOCK_BIN" run -n "$K-2" -- sh -ec "env | grep ^VLOCK_; \"\$VLOCK_BIN\" locked $K"'
    start_sentinel --password
    write "$MINE" "url = $RIG_URL" "password = $RIG_PASSWORD" "sentinel-password = $SENTINEL_PASSWORD" \
        'sentinel-user = default'
    gives 0 run "$K" -- sh -ec "$job"
    hides "$RIG_PASSWORD" "$SENTINEL_PASSWORD" VLOCK_SENTINEL
    stop_rig
    start_quorum --password
    write "$MINE" "url = ${RIG_URL//:\/\//://:$RIG_PASSWORD@}"
    gives 0 run "$K" -- sh -ec "$job"
    hides "$RIG_PASSWORD"
    stop_rig
}

@test "a nested vlock prefers a client certificate of its own" {
    write own.conf "cert = $CERTS/client.crt" "key = $CERTS/client.key"
    write url.conf "url = $OURS?ssl_certfile=$CERTS/client.crt&ssl_keyfile=$CERTS/client.key"
    install -m 600 "$CERTS"/client.{crt,key} .
    write "$MINE" "url = $OURS" "cacert = $CERTS/ca.crt" "cert = $PWD/client.crt" "key = $PWD/client.key"
    export VLOCK_USER=app VLOCK_PASSWORD=hunter2
    for file in own.conf url.conf; do
        gives 0 run "$K" -- sh -ec 'mv client.key closed; "$VLOCK_BIN" --config "$0" locked "$K"; mv closed client.key' "$file"
    done
}

# login_options: sets LOGIN to options with the whole login for our server.
login_options() {
    write 'pass,word=%' hunter2
    LOGIN=(-u "$OURS" --user app --password-file 'pass,word=%' --insecure --sni localhost
        --cert "$CERTS/client.crt" --key "$CERTS/client.key")
}

@test "a login from options serves its store at any depth, and no other server" {
    login_options
    write job 'cd /; env | grep ^VLOCK_; "$VLOCK_BIN" locked "$K"; "$VLOCK_BIN" run "$K-2" -- "$VLOCK_BIN" locked "$K"' \
        '"$VLOCK_BIN" -u "$OTHER" run "$K" -- "$VLOCK_BIN" -u "$OURS" locked "$K"' \
        'VLOCK_URL=$OTHER "$VLOCK_BIN" run "$K" -- "$VLOCK_BIN" config --json | jq -e "[.settings |
            .user, .[\"password-file\"], .sni, .insecure, .cert, .key | .set] | any | not"'
    gives 0 "${LOGIN[@]}" run "$K" -- sh -e job
    hides hunter2 VLOCK_{USER,PASSWORD,SNI,INSECURE,CERT,KEY}
    other_server_saw_no_login
}

@test "the TLS settings in the query of a URL stay with that store" {
    gives 0 -u "$OURS?username=app&password=hunter2&ssl_cert_reqs=none" run "$K" -- sh -ec \
        '"$VLOCK_BIN" locked "$K"; "$VLOCK_BIN" -u valkeys://127.0.0.1:1 config --json'
    [ "$(jq .settings.insecure.set <<<"$output")" = false ]
}

@test "an exported variable serves both servers, also beside the option, and the job's own variable or option wins" {
    login_options
    write admin admin2
    file_for_other='"$VLOCK_BIN" -u "$OTHER" config --json | jq -r ".settings[\"password-file\"].value"'
    VLOCK_PASSWORD_FILE='pass,word=%' gives 0 "${LOGIN[@]}" run "$K" -c "$file_for_other"
    prints "$PWD/pass,word=%"
    gives 0 "${LOGIN[@]}" run "$K" -c 'export VLOCK_PASSWORD_FILE=$PWD/pass,word=%; '"$file_for_other"
    prints "$PWD/pass,word=%"
    VLOCK_PASSWORD=wrong VLOCK_PASSWORD_FILE=admin gives 0 "${LOGIN[@]}" run "$K" -- "$VLOCK_BIN" locked "$K"
    gives 77 "${LOGIN[@]}" run "$K" -- env VLOCK_PASSWORD_FILE=admin "$VLOCK_BIN" locked "$K"
    gives 0 "${LOGIN[@]}" run "$K" -- "$VLOCK_BIN" --user admin --password-file admin run "$K-2" -- sh -ec \
        '"$VLOCK_BIN" locked "$K"; "$VLOCK_BIN" config --json'
    [ "$(jq -r .settings.user.value <<<"$output")" = admin ]
}

@test "the password options for Sentinels, a cluster and a quorum stay with their store" {
    job='"$VLOCK_BIN" run -n "$K-2" -- "$VLOCK_BIN" locked "$K"; "$VLOCK_BIN" -u "$OTHER" run "$K" -- env'
    for store in sentinel cluster quorum; do
        "start_$store" --password
        write password "$RIG_PASSWORD"
        write sentinel "${SENTINEL_PASSWORD-none}"
        VLOCK_CACERT=$CERTS/ca.crt gives 0 -u "$RIG_URL" --user default --password-file password \
            --sentinel-password-file sentinel run "$K" -- sh -ec "$job"
        hides VLOCK_PASSWORD VLOCK_SENTINEL
        other_server_saw_no_login
        stop_rig
    done
}
