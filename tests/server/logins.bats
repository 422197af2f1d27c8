#!/usr/bin/env bats
# Logins: long passwords, passwords that expire, the URLs of redis-py, and who gets which login.
# (Logins that are refused: refusals.bats.)
# shellcheck disable=SC2016 # the commands of `run` expand their own variables

load ../lib/helpers
load ../lib/trees
load ../lib/session

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey-tls
}

teardown() {
    fell
    end_processes
}

# set_app_password PASSWORD: makes PASSWORD the only password of the user `app`.
set_app_password() { cli acl setuser app reset on ">$1" '~*' '&*' +@all >/dev/null; }
repeat_char() { head -c "$1" /dev/zero | tr '\0' "${2-t}"; }

# --- long passwords --------------------------------------------------------------------------

@test "a password of 16384 bytes works from every source, and a longer one exits with 78" {
    cli acl setuser default '>of-default' # enables the server's size limit for unauthenticated requests
    export SERVER_PASSWORD=of-default
    url=valkey://app@127.0.0.1:$PORT
    set_app_password "$(repeat_char 16384 /)"
    for size in 16384 16385; do
        wanted=$((size == 16384 ? 1 : 78))
        password=$(repeat_char $size /)
        echo "$password" >file
        printf '%s\r\n' "$password" | iconv -t UTF-16 >wide
        (umask 077 && printf 'url = %s\npassword = %s\n' "$url" "$password" >conf)
        gives $wanted -u "$url" --password-file file locked "$K"
        gives $wanted -u "$url" --password-file wide locked "$K"
        gives $wanted -u "$url" --password-file <(cat file) locked "$K"
        VLOCK_PASSWORD=$password gives $wanted -u "$url" locked "$K"
        VLOCK_URL=${url/@/:$(sed 's|/|%2F|g' file)@} gives $wanted locked "$K"
        VLOCK_URL="$url?password=$password" gives $wanted locked "$K"
        (unset VLOCK_URL && gives $wanted --config conf locked "$K")
        hides ////
    done
    cli acl setuser default nopass
}

@test "the beginning of a long password is masked if the server echoes it in an error" {
    start_server valkey --rename-command HELLO '' --rename-command AUTH ''
    VLOCK_PASSWORD=$(repeat_char 2000) vlock -vv -u "valkey://127.0.0.1:$PORT" locked "$K"
    says 'unknown command'
    hides tttttttt
}

# --- passwords that expire -------------------------------------------------------------------

use_password_file() {
    printf first >token
    set_app_password first
    cli acl log reset >/dev/null
    export VLOCK_USER=app VLOCK_PASSWORD_FILE=token
}

update_password_file() { printf second >token.new && mv token.new token; }
failed_login_count() { cli acl log | sed -n '/^count$/{n;p}' | awk '{ n += $1 } END { print n + 0 }'; }
has_failed_logins() { [ "$(failed_login_count)" -ge "$1" ]; }

# rotate_server_password: changes the password of `app` on the server, and closes that user's connections.
rotate_server_password() {
    set_app_password second
    cli client kill user app >/dev/null
}

# holder_restores_lease NAME: shortens the lease of NAME, and waits until its holder (TTL 60s) renews it.
holder_restores_lease() {
    cli pexpire "$1" 30000 >/dev/null
    until_true 25 ttl_between "$1" 31000 60000
}

# Starts a holder with a waiter behind it, a keeper and a session.
start_all_kinds_of_client() {
    supervised "$VLOCK_BIN" run -t 60s "$K" -- sh -c ': >there; until [ -e end ]; do sleep 0.1; done'
    until_true 30 test -e there
    background "$VLOCK_BIN" run -t 60s "$K" -- touch served
    WAITER=$!
    until_true 30 waits_in_line "$K" 1
    background sleep 300
    OWNER_PID=$!
    gives 0 -q acquire --keep-alive=$OWNER_PID -t 60s --token-file F "$K-kept"
    session -t 60s
    asks 0 acquired acquire "$K-session"
}

all_clients_keep_working() {
    for name in "$K" "$K-kept" "$K-session"; do holder_restores_lease "$name"; done
    asks 0 released release "$K-session"
    hangs_up 0
    kill "$OWNER_PID"
    until_true 30 is_free "$K-kept"
    [ ! -e served ]
    : >end
    ends 0 "$MAIN"
    ends 0 "$WAITER"
    [ -e served ]
}

@test "a holder, waiter, keeper and session reread their password file after the password changes" {
    use_password_file
    start_all_kinds_of_client
    update_password_file
    rotate_server_password
    all_clients_keep_working
}

@test "clients keep their locks if the password file is updated only after some failed logins" {
    use_password_file
    start_all_kinds_of_client
    rotate_server_password
    until_true 30 has_failed_logins 8
    update_password_file
    all_clients_keep_working
}

@test "clients keep their locks if the password file changes before the server does, even twice" {
    use_password_file
    start_all_kinds_of_client
    for password in mistyped second; do
        echo $password >token.new && mv token.new token
        cli client kill user app
        for name in "$K" "$K-kept" "$K-session"; do holder_restores_lease "$name"; done
    done
    rotate_server_password
    all_clients_keep_working
}

# log_in_by PASSWORD PORT...: these servers of the rig accept only this password of `app`, and close its connections.
log_in_by() {
    for port in "${@:2}"; do
        rig on "$port" acl setuser app reset on ">$1" '~*' '&*' +@all
        rig on "$port" client kill user app
    done
}

@test "a session and its release go on while the members of a quorum, or Sentinels and primary, know different passwords" {
    unset VLOCK_CACERT
    export VLOCK_USER=app VLOCK_PASSWORD_FILE=token VLOCK_SENTINEL_USER=app VLOCK_SENTINEL_PASSWORD_FILE=token
    for topology in quorum sentinel; do
        start_rig $topology
        use_rig
        mapfile -t ports < <(rig nodes; [ $topology = quorum ] || rig sentinels)
        echo first >token
        log_in_by first "${ports[@]}"
        session -t 10m
        asks 0 acquired acquire "$K"
        update_password_file
        log_in_by first "${ports[@]}"
        log_in_by second "${ports[-1]}"
        asks 0 acquired acquire -w 10m "$K-2"
        log_in_by first "${ports[@]}"
        asks 0 released release "$K"
        hangs_up 0
        stop_rig
    done
}

# withdraw_password_during_wait TTL: `acquire --keep-alive` waits for $K, as the process $ACQUIRE. It gets the lock
# after the servers have changed to the password `second`, which leaves open connections alone.
withdraw_password_during_wait() {
    local port
    echo first >token
    for port in $(rig nodes); do rig on "$port" acl setuser app reset on '>first' '~*' '&*' +@all; done
    K+=x
    take -t 1h "$K"
    background sleep 300
    OWNER_PID=$!
    background env VLOCK_USER=app "$LOGIN" "$VLOCK_BIN" acquire -t "$1" --keep-alive=$OWNER_PID --token-file "$K" "$K"
    ACQUIRE=$!
    until_true 30 waits_in_line "$K" 1
    for port in $(rig nodes); do
        rig on "$port" acl setuser app '>second' '<first'
        rig on "$port" acl log reset
    done
    gives 0 release --token "$TOKEN" "$K"
}

# acquire waits only two seconds for the first word of its keeper, which a slow machine can miss.
acquire_fails_at_login() {
    local result=0
    withdraw_password_during_wait 9s
    wait "$ACQUIRE" || result=$?
    [ $result != 77 ] || has_no_keeper || return
    cat err
    kill "$OWNER_PID"
    end_keepers
    [ $result = 77 ] && grep -q 'keeper cannot log in.*WRONGPASS' err
}

@test "acquire exits with 77 if the login of its keeper stays refused" {
    unset VLOCK_CACERT
    for topology in replicated sentinel cluster quorum; do
        start_rig $topology
        use_rig
        for LOGIN in VLOCK_PASSWORD=first VLOCK_PASSWORD_FILE=token; do
            acquire_fails_at_login || acquire_fails_at_login || acquire_fails_at_login
        done
        stop_rig
    done
}

has_refused_login() {
    local port
    for port in $(rig nodes); do rig on "$port" acl log; done | grep -q auth
}

@test "acquire succeeds if its keeper gets the new password, or has no lease to renew" {
    unset VLOCK_CACERT
    LOGIN=VLOCK_PASSWORD_FILE=token
    for case in replicated:10m replicated:none quorum:10m; do
        start_rig "${case%:*}"
        use_rig
        withdraw_password_during_wait "${case#*:}"
        if [ "${case#*:}" = none ]; then ends 0 "$ACQUIRE"; else until_true 30 has_refused_login; fi
        update_password_file
        [ "${case#*:}" = none ] || ends 0 "$ACQUIRE"
        kill "$OWNER_PID"
        await_keepers
        is_free "$K"
        stop_rig
    done
}

# acquire_fails_after EVENT: acquire has heard of the refusal if it still waits after the two seconds.
acquire_fails_after() {
    local result=0
    withdraw_password_during_wait 10m
    until_true 30 has_refused_login
    pause 3
    if [ "$1" = kill ]; then end_keepers; else gives 0 break --yes "$K"; fi
    update_password_file
    wait "$ACQUIRE" || result=$?
    kill "$OWNER_PID"
    end_keepers
    [ $result = 77 ]
}

@test "acquire fails if its keeper is killed, or its lock is broken, while it waits for a new password" {
    unset VLOCK_CACERT
    LOGIN=VLOCK_PASSWORD_FILE=token
    start_rig replicated
    use_rig
    for event in kill break; do acquire_fails_after $event || acquire_fails_after $event || acquire_fails_after $event; done
    stop_rig
}

rotate_password_and_kill_guard() {
    use_password_file
    supervised "$VLOCK_BIN" run --connect-timeout 30s -t 10m "$K" -- sh -c ': >there; exec sleep 300'
    until_true 30 test -e there
    guard=$(guard_of "$MAIN")
    freeze "$guard"
    "$@"
    rotate_server_password
    kill -KILL "$guard"
}

@test "after SIGKILL of the guard, the lock is released with the next password" {
    rotate_password_and_kill_guard update_password_file
    ends 137 "$MAIN"
    is_free "$K"
}

@test "after SIGKILL of the guard, the release retries until the password file is updated" {
    rotate_password_and_kill_guard :
    until_true 30 has_failed_logins 1
    update_password_file
    ends 137 "$MAIN"
    is_free "$K"
}

@test "a password file that is missing or empty for a while leaves the last password in use" {
    use_password_file
    session -t 60s
    asks 0 acquired acquire "$K"
    for damage in 'rm token' 'touch token'; do
        $damage
        cli client kill user app
        holder_restores_lease "$K"
    done
    hangs_up 0
    [ "$(failed_login_count)" -eq 0 ]
}

@test "a refused login names the password file that could not be read again" {
    for damage in "rm token|token' again, so the old password was used: No such file" ": >token|token' is empty"; do
        use_password_file
        supervised "$VLOCK_BIN" run -t 10m "$K" -- \
            sh -c ': >there; while [ -e there ]; do sleep 0.05; done'
        until_true 30 test -e there
        eval "${damage%|*}"
        rotate_server_password
        rm there
        ends 0 "$MAIN"
        has err "${damage#*|}"
        not has err 'check user and password'
        cli del "$K"
    done
}

@test "a keeper rereads a password file that was given as /dev/fd/N" {
    use_password_file
    background sleep 300
    process=$!
    gives 0 acquire --password-file /dev/fd/7 --keep-alive=$process -t 60s --token-file F "$K" 7<token
    update_password_file
    rotate_server_password
    holder_restores_lease "$K"
    kill $process
    until_true 30 is_free "$K"
}

# --- the URLs of redis-py --------------------------------------------------------------------

@test "redis-py and vlock find the same lock behind a URL" {
    set_app_password 'se cr&t@'
    login='username=app&password=se+cr%26t@'
    for url in "redis://127.0.0.1:$PORT/1/?db=2&$login" "unix://app:se%20cr&t%40@$SOCK?db=3" \
        "unix://$SOCK?$login&db=4&socket_timeout=30&health_check_interval=30" \
        "rediss://localhost:$TLS_PORT/5/?$login&ssl_ca_certs=$CERTS/ca.crt&ssl_check_hostname=true" \
        "rediss://127.0.0.1:$TLS_PORT?db=6&$login&ssl_cert_reqs=none&socket_connect_timeout=30"; do
        unset VLOCK_CACERT
        find_python
        gives 0 -u "$url" run "$K" -- "$PYTHON" -c '
import redis, sys
sys.exit(not redis.from_url(sys.argv[1]).lock(sys.argv[2]).locked())' "$url" "$K"
    done
}

@test "a password in the URL's query is never printed or written to a file" {
    set_app_password hunter2
    export VLOCK_URL="valkey://127.0.0.1:$PORT?password=hunter2&username=app"
    for command in config 'config --json' doctor "acquire -t 60s --log log --token-file F $K" \
        "status $K" list; do
        # shellcheck disable=SC2086 # split into words on purpose
        vlock -vv $command
        hides hunter2
    done
    grep -qx "store=valkey://app@127.0.0.1:$PORT" F
    not grep hunter2 F log
    gives 0 release --token-file F "$K"
    gives 64 "unix:$SOCK?password=hunter2"
    hides hunter2
    gives 78 -u "valkey://127.0.0.1:$PORT?username=app;password=hunter2" locked "$K"
    hides hunter2
    echo "url = $VLOCK_URL" >conf
    chmod 644 conf
    gives 78 config --check conf
    says 'others can read this password'
}

@test "a URL parameter acts like its option, unless the option is set with the same or higher precedence" {
    url="valkeys://localhost:$TLS_PORT?ssl_ca_certs=$CERTS/client.crt"
    gives 77 -u "$url" locked "$K"
    gives 0 -u "$url" --cacert "$CERTS/ca.crt" run "$K" -- "$VLOCK_BIN" locked "$K"
    VLOCK_URL=$url gives 1 locked "$K"
    VLOCK_CACERT=$CERTS/client.crt gives 0 -u "${url/client/ca}" run "$K" -- "$VLOCK_BIN" locked "$K"
    start_server valkey
    freeze "$SERVER_PID"
    echo 'reply-timeout = 1h' >conf
    gives 69 --config conf -u "valkey://127.0.0.1:$PORT?socket_timeout=0.1" locked "$K"
    kill -CONT "$SERVER_PID"
}
