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

# user_with PASSWORD: the user `app` has this password alone.
user_with() { cli acl setuser app reset on ">$1" '~*' '&*' +@all >/dev/null; }
letters() { head -c "$1" /dev/zero | tr '\0' "${2-t}"; }

# --- long passwords --------------------------------------------------------------------------

@test "a password of 16384 bytes works from every source, and a longer one is 78" {
    cli acl setuser default '>of-default' # so the server limits what it takes before a login
    export SERVER_PASSWORD=of-default
    url=valkey://app@127.0.0.1:$PORT
    user_with "$(letters 16384 /)"
    for size in 16384 16385; do
        wanted=$((size == 16384 ? 1 : 78))
        password=$(letters $size /)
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

@test "a server that repeats the beginning of a long password does not get it shown" {
    start_server valkey --rename-command HELLO '' --rename-command AUTH ''
    VLOCK_PASSWORD=$(letters 2000) vlock -vv -u "valkey://127.0.0.1:$PORT" locked "$K"
    says 'unknown command'
    hides tttttttt
}

# --- passwords that expire -------------------------------------------------------------------

with_token() {
    printf first >token
    user_with first
    cli acl log reset >/dev/null
    export VLOCK_USER=app VLOCK_PASSWORD_FILE=token
}

replace_token() { printf second >token.new && mv token.new token; }
refusals() { cli acl log | sed -n '/^count$/{n;p}' | awk '{ n += $1 } END { print n + 0 }'; }
was_refused() { [ "$(refusals)" -ge "$1" ]; }

# expire: the password changes, and the server closes all its connections.
expire() {
    user_with second
    cli client kill user app >/dev/null
}

# is_renewed NAME: its holder, whose TTL is 60s, has set that anew.
is_renewed() {
    cli pexpire "$1" 30000 >/dev/null
    until_true 25 ttl_between "$1" 31000 60000
}

# Starts a holder with a waiter behind it, a keeper and a session.
everybody() {
    supervised "$VLOCK_BIN" run -t 60s "$K" -- sh -c ': >there; until [ -e end ]; do sleep 0.1; done'
    until_true 30 test -e there
    background "$VLOCK_BIN" run -t 60s "$K" -- touch served
    WAITER=$!
    until_true 30 waits_in_line "$K" 1
    background sleep 300
    KEPT_FOR=$!
    gives 0 -q acquire --keep-alive=$KEPT_FOR -t 60s --token-file F "$K-kept"
    session -t 60s
    asks 0 acquired acquire "$K-session"
}

everybody_goes_on() {
    for name in "$K" "$K-kept" "$K-session"; do is_renewed "$name"; done
    asks 0 released release "$K-session"
    hangs_up 0
    kill "$KEPT_FOR"
    until_true 30 is_free "$K-kept"
    [ ! -e served ]
    : >end
    ends 0 "$FRONT"
    ends 0 "$WAITER"
    [ -e served ]
}

@test "holder, waiter, keeper and session go on with the next password of their file" {
    with_token
    everybody
    replace_token
    expire
    everybody_goes_on
}

@test "... also if the file is late" {
    with_token
    everybody
    expire
    until_true 30 was_refused 8
    replace_token
    everybody_goes_on
}

guard_is_killed() {
    with_token
    supervised "$VLOCK_BIN" run --connect-timeout 30s -t 10m "$K" -- sh -c ': >there; exec sleep 300'
    until_true 30 test -e there
    guard=$(guard_of "$FRONT")
    freeze "$guard"
    "$@"
    expire
    kill -KILL "$guard"
}

@test "after SIGKILL of the guard, the lock is released with the next password" {
    guard_is_killed replace_token
    ends 137 "$FRONT"
    is_free "$K"
}

@test "... also if that file is late" {
    guard_is_killed :
    until_true 30 was_refused 1
    replace_token
    ends 137 "$FRONT"
    is_free "$K"
}

@test "a password file that is missing or empty for a while leaves the last password in use" {
    with_token
    session -t 60s
    asks 0 acquired acquire "$K"
    for spoil in 'rm token' 'touch token'; do
        $spoil
        cli client kill user app
        is_renewed "$K"
    done
    hangs_up 0
    [ "$(refusals)" -eq 0 ]
}

@test "a refused login names the password file that could not be read again" {
    for spoil in "rm token|token' again, so the old password was used: No such file" ": >token|token' is empty"; do
        with_token
        supervised "$VLOCK_BIN" run -t 10m "$K" -- \
            sh -c ': >there; while [ -e there ]; do sleep 0.05; done'
        until_true 30 test -e there
        eval "${spoil%|*}"
        expire
        rm there
        ends 0 "$FRONT"
        has err "${spoil#*|}"
        not has err 'check user and password'
        cli del "$K"
    done
}

@test "a keeper finds a password file again that was named by a descriptor" {
    with_token
    background sleep 300
    process=$!
    gives 0 acquire --password-file /dev/fd/7 --keep-alive=$process -t 60s --token-file F "$K" 7<token
    replace_token
    expire
    is_renewed "$K"
    kill $process
    until_true 30 is_free "$K"
}

# --- the URLs of redis-py --------------------------------------------------------------------

@test "redis-py and vlock find the same lock behind a URL" {
    user_with 'se cr&t@'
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

@test "a password in a query is shown and written nowhere" {
    user_with hunter2
    export VLOCK_URL="valkey://127.0.0.1:$PORT?password=hunter2&username=app"
    for command in config 'config --json' doctor "acquire -t 60s --log log --token-file F $K" \
        "status $K" list; do
        # shellcheck disable=SC2086 # words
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

@test "a parameter counts like its option, unless that is at least as strong as the URL" {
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
