#!/usr/bin/env bats
# A name server answers later than vlock's timeouts allow, or not at all. Each server is reached by a name, also
# one that a Sentinel or a cluster announces.
# also on: cluster! sentinel! quorum!
# shellcheck disable=SC2016 # code for an inner shell

load ../lib/helpers
load ../lib/nameserver

BATS_TEST_NAME_PREFIX="${VLOCK_TEST_STORE:-valkey}: "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "${VLOCK_TEST_STORE:-valkey}"; }

# use_name_server ANSWER...: from now on, ./named runs a command whose store is at the name db.test, for which the
# name server has this answer. The resolver itself waits for a minute.
use_name_server() {
    { [ "$(id -u)" = 0 ] && unshare -m true 2>/dev/null; } || skip 'only root can stand in for /etc'
    mkdir ns
    answer_with "$@"
    start_nameserver
    echo 'hosts: dns' >nsswitch.conf
    printf 'nameserver %s\nsearch .\noptions timeout:30 attempts:2\n' "$NS" >resolv.conf
    cat >named <<SH
#!/bin/sh
export VLOCK_URL='${STORE_URL//127.0.0.1/db.test}' VLOCK_MAP_ADDRESS=127.0.0.1=db.test
exec unshare -m sh -ec 'for f in nsswitch.conf resolv.conf; do mount --bind "$PWD/\$f" /etc/\$f; done; exec "\$@"' sh "\$@"
SH
    chmod +x named
    STARTED=()
}
answer_with() { printf 'db.test %s\ncut.test silence\n' "$*" >ns/zone.new && mv ns/zone.new ns/zone; }

# start LABEL COMMAND...: starts the command in the background, where the store has a name.
start() {
    setpriv --pdeathsig KILL ./named "${@:2}" >>"$1.out" 2>"$1.err" 3>&- &
    STARTED+=("$1=$!")
}

# all_end STATUS [TEXT]: each command of `start` exits with STATUS, and its stderr contains TEXT or else is empty.
all_end() {
    local job
    for job in "${STARTED[@]}"; do
        echo "# $job"
        ends "$1" "${job#*=}" || { cat "${job%=*}".{out,err} && return 1; }
        cat "${job%=*}.err"
        if [ $# -gt 1 ]; then has "${job%=*}.err" "$2"; else [ ! -s "${job%=*}.err" ]; fi
    done
    STARTED=()
}

has_waiter() { "$VLOCK_BIN" status --json "$K" | jq -e '.waiters | length > 0'; }

# Closes the connections of all clients of all servers.
close_connections() {
    local port
    on_rig || { cli client kill type normal && return; }
    for port in $(rig nodes); do rig on "$port" client kill type normal; done
}

# bats test_tags=long,asan
@test "each command works in silence if a lookup takes longer than the connect and reply timeouts together" {
    use_name_server 127.0.0.1
    for name in extend release step stale; do
        ./named "$VLOCK_BIN" acquire -t 1h --token-file "$name" "$K-$name"
    done
    gives 0 run "$K-paused" -- true
    take -t 1h "$K-second"
    answer_with after=11 127.0.0.1
    for program in $(programs); do
        start "cron-${#program}" "$program" run -n -E 0 --once '* * * * *' "$K-cron-${#program}" -- echo ran
    done
    start run "$VLOCK_BIN" run -t 10s "$K-run" -- true
    start wait "$VLOCK_BIN" run -w 10m "$K-wait" -- true
    start two "$VLOCK_BIN" run -n -l "$K-a" -l "$K-b" -- true
    start any "$VLOCK_BIN" run -n --any "$K-c,$K-d" -- true
    start step "$VLOCK_BIN" run --token-file step "$K-step" -- true
    VLOCK_TOKEN_FILE=stale VLOCK_TOKEN=$TOKEN start second "$VLOCK_BIN" run --owned "$K-second" -- true
    start extend "$VLOCK_BIN" extend --token-file extend "$K-extend" 1m
    start release "$VLOCK_BIN" release --token-file release "$K-release"
    start locked "$VLOCK_BIN" locked "$K-step"
    start pause "$VLOCK_BIN" pause -q --for 1h "$K-paused"
    start list "$VLOCK_BIN" list
    start session sh -c 'echo "1 locked $1" | "$0" session' "$VLOCK_BIN" "$K-step"
    all_end 0
    has "cron-${#VLOCK_BIN}.out" ran
    has list.out "$K-step"
    has session.out '1 0 '
    is_free "$K-release"
}

# bats test_tags=long
@test "a holder and its waiter reconnect through a slow lookup" {
    use_name_server 127.0.0.1
    touch held
    start holder "$VLOCK_BIN" run -t 1h "$K" -- sh -c ': >began; while [ -e held ]; do sleep 0.05; done'
    until_true 30 test -e began
    start waiter "$VLOCK_BIN" run -q "$K" -- true
    until_true 30 has_waiter
    answer_with after=13 127.0.0.1
    close_connections
    rm held
    all_end 0
}

# bats test_tags=long
@test "the next attempt takes a lookup over that has outlasted --connect-timeout" {
    use_name_server after=3 127.0.0.1
    start run "$VLOCK_BIN" run -q --connect-timeout 2s -w 10m "$K" -- true
    all_end 0
}

@test "a slow lookup is not repeated while it runs" {
    [ "$STORE" = valkey ] || skip 'one server shows it'
    use_name_server after=3 127.0.0.1
    start run "$VLOCK_BIN" run -q -n "$K" -- true
    all_end 0
    [ "$(grep -cx 'db.test 1' ns/asked)" -eq 1 ]
}

# A thread that is in getaddrinfo() at the fork may hold a mutex, which nobody unlocks in the keeper.
@test "a keeper is forked from a process without threads, leaves a dead name's lookup behind, and looks names up again" {
    strace -o /dev/null true || skip 'strace cannot trace here'
    use_name_server 127.0.0.1
    background sleep 1000
    script=$!
    url=$STORE_URL
    [ "$STORE" = valkey ] || url=${url/127.0.0.1/cut.test}
    start acquire env ASAN_OPTIONS=detect_leaks=0 strace -o calls -e trace=clone,clone3,fork \
        "$VLOCK_BIN" -u "${url//127.0.0.1/db.test}" acquire -q -t 1h --keep-alive="$script" --token-file token "$K"
    all_end 0
    grep -E 'clone|fork' calls
    not grep CLONE_THREAD calls
    [ "$(own_pgrep -x "${VLOCK_BIN##*/}")" = '' ]
    : >ns/asked
    close_connections
    kill "$script"
    until_true 30 is_free "$K"
    end_keepers
}

@test "a keeper renews at the address that its acquire has found" {
    use_name_server 127.0.0.1
    background sleep 1000
    script=$!
    take -t 1h "$K"
    start acquire "$VLOCK_BIN" acquire -q -t 1h --keep-alive="$script" --token-file token "$K"
    until_true 30 has_waiter
    answer_with silence
    gives 0 release --token "$TOKEN" "$K"
    all_end 0
    kill "$script"
    await_keepers
    is_free "$K"
}

# bats test_tags=long
@test "the answer to a lookup that a session has given up does not hide a later change of the address" {
    [ "$STORE" = valkey ] || skip 'one server shows it'
    use_name_server after=3 127.0.0.9
    mkfifo requests
    exec 7<>requests
    start session sh -c 'exec "$0" session --connect-timeout 2s <requests' "$VLOCK_BIN" 7>&-
    echo "1 locked $K" >&7
    until_true 30 has session.out '1 69 '
    answer_with 127.0.0.1
    has_one_thread() { [ "$(find "/proc/${STARTED[0]#*=}/task" -mindepth 1 -maxdepth 1 | wc -l)" = 1 ]; }
    until_true 30 has_one_thread
    pause 5 # for this long, an answer is fresh
    echo "2 locked $K" >&7
    until_true 30 grep -q '^2 ' session.out
    has session.out '2 1 '
    exec 7>&-
    ends 0 "${STARTED[0]#*=}"
}

# bats test_tags=long
@test "without an answer, each limit holds, and the failure names the name server" {
    use_name_server 127.0.0.1
    start holder "$VLOCK_BIN" run -t 20s "$K-held" -- sh -c ': >began; exec sleep 1000'
    until_true 30 test -e began
    answer_with silence
    close_connections
    holder=("${STARTED[@]}") STARTED=()
    start default "$VLOCK_BIN" run -n "$K" -- true
    start endless "$VLOCK_BIN" run "$K" -- true
    start wait "$VLOCK_BIN" run -w 8s "$K" -- true
    start timeout "$VLOCK_BIN" locked --connect-timeout 2s "$K"
    # Only the default limit is 30 s, so the others end first.
    for job in "${STARTED[@]:2}"; do until_true 30 is_over "${job#*=}"; done
    all_end 69 "the name server does not answer for 'db.test'"
    STARTED=("${holder[@]}")
    all_end 79 "the name server does not answer for 'db.test'"
}

# bats test_tags=long
@test "a cluster that redirects to a slow name is silent, and blames the name server if -w runs out" {
    [ "$STORE" = cluster ] || skip 'only a cluster redirects'
    use_name_server after=4 127.0.0.1
    entry=valkey://127.0.0.1:$(rig primaries | tr ' ' '\n' | grep -vx "$(rig primary "$K")" | head -n 1)
    start run "$VLOCK_BIN" -u "$entry" --map-address 127.0.0.1=db.test run "$K" -- true
    all_end 0
    start run "$VLOCK_BIN" -u "$entry" --map-address 127.0.0.1=cut.test run -w 8s "$K" -- true
    all_end 69 "the name server does not answer for 'cut.test'"
}

# bats test_tags=long
@test "a release does not wait for a lookup beyond the end of its lease" {
    use_name_server 127.0.0.1
    touch held
    start holder "$VLOCK_BIN" run -t 20s "$K" -- sh -c ': >began; while [ -e held ]; do sleep 0.05; done'
    until_true 30 test -e began
    answer_with after=29 127.0.0.1
    close_connections
    rm held
    until_true 30 is_over "${STARTED[0]#*=}"
    has holder.err 'the name server does not answer'
}

@test "after a signal, a release does not wait for a slow lookup" {
    [ "$STORE" = valkey ] || skip 'one server shows it'
    use_name_server 127.0.0.1
    ./named "$VLOCK_BIN" acquire -t 1h --token-file token "$K"
    answer_with after=25 127.0.0.1
    asked=$(wc -l <ns/asked)
    has_asked_again() { [ "$(wc -l <ns/asked)" -gt "$asked" ]; }
    start release "$VLOCK_BIN" release --token-file token "$K"
    until_true 30 has_asked_again
    kill -TERM "${STARTED[0]#*=}"
    until_true 30 is_over "${STARTED[0]#*=}"
    has release.err 'the name server does not answer'
}

# The release's own time is over when the first lookup fails. So the run connects once to acquire, and once more.
# bats test_tags=long
@test "the release at the end of a run does not begin a second lookup after a slow one has failed" {
    [ "$STORE" = valkey ] || skip 'one server shows it'
    use_name_server 127.0.0.1
    start holder "$VLOCK_BIN" run -vv -t 1h "$K" -- sh -c ': >began; until [ -e end ]; do sleep 0.05; done'
    until_true 30 test -e began
    guard=$(pgrep -P "${STARTED[0]#*=}" -x lock-guard)
    freeze "$guard"
    touch end
    until_true 30 state_is "$(pgrep -P "$guard" -x sh)" Z
    answer_with after=15 servfail
    close_connections
    kill -CONT "$guard"
    all_end 0 'the name server does not answer'
    [ "$(grep -c 'test[^:]*: connect to ' holder.err)" -eq 2 ]
}

@test "a lookup works if the limit of the stack exceeds the machine's memory" {
    [ "$STORE" = valkey ] || skip 'one server shows it'
    use_name_server 127.0.0.1
    bytes=$(awk '/^(Mem|Swap)Total/ { kib += $2 } END { printf "%.0f", kib * 2048 }' /proc/meminfo)
    prlimit --stack="$bytes:" "$VLOCK_BIN" version || skip 'the program cannot start with such a limit'
    start run prlimit --stack="$bytes:" "$VLOCK_BIN" run -n "$K" -- true
    all_end 0
}

# bats test_tags=once
@test "a lookup works if glibc reserves much thread-local storage, also with a huge stack and little address space" {
    [ "$STORE" = valkey ] || skip 'one server shows it'
    use_name_server 127.0.0.1
    limits=(prlimit --stack=$((1 << 30)): --as=$((200 << 20)):)
    "${limits[@]}" "$VLOCK_BIN" version || skip 'the program cannot start with such limits'
    for mib in 0 2 16; do
        start "run$mib" env GLIBC_TUNABLES=glibc.rtld.optional_static_tls=$((mib << 20)) "${limits[@]}" \
            "$VLOCK_BIN" run -n "$K-$mib" -- true
    done
    all_end 0
}

@test "one name without an answer does not stop a run that has other hosts" {
    [ "$STORE" != valkey ] || skip 'one server has no other hosts'
    use_name_server 127.0.0.1
    url=${STORE_URL/127.0.0.1/cut.test}
    start run "$VLOCK_BIN" -u "${url//127.0.0.1/db.test}" run -w 25s "$K" -- true
    all_end 0
    has ns/asked cut.test
}

# bats test_tags=long
@test "doctor makes all its checks through slow lookups, and warns of them" {
    use_name_server 127.0.0.1
    findings() { jq -r '.checks[] | select(.check != "round trip") | "\(.check) \(.result)"' <<<"$output" | sort -u; }
    observe ./named "$VLOCK_BIN" doctor --json
    usual=$({ findings && echo 'reach warn'; } | sort -u)
    answer_with after=1.5 127.0.0.1
    observe ./named "$VLOCK_BIN" doctor --json
    diff <(echo "$usual") <(findings)
    [[ $output == *"the lookup of 'db.test' is slow"* ]]
}

# The resolver may ask twice for one lookup: with the search domain, and without.
@test "doctor repeats a lookup that has failed at once" {
    [ "$STORE" = valkey ] || skip 'one server shows it'
    use_name_server fails=2 127.0.0.1
    sed -i s/attempts:2/attempts:1/ resolv.conf
    observe ./named "$VLOCK_BIN" doctor --json
    jq -e '[.checks[] | select(.check == "reach").result] == ["ok"]' <<<"$output"
}

# The lookup of cut.test would be given up after 30 s.
@test "doctor does not wait for the name of one Sentinel if a majority has answered" {
    [ "$STORE" = sentinel ] || skip 'only Sentinels are asked together'
    use_name_server 127.0.0.1
    observe ./named "$VLOCK_BIN" -u "${STORE_URL/127.0.0.1/cut.test}" doctor --json
    jq -e '.checks[] | select(.check == "lock").result == "ok"' <<<"$output"
    not grep -E "'cut.test' is slow: [2-9][0-9]" <<<"$output"
}
