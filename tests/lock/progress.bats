#!/usr/bin/env bats
# What a wait that lasts says: nothing at first, then a live line on a terminal and lines now and then
# elsewhere, and how it ended.
# also on: valkey
# bats file_tags=same

load ../lib/helpers
load ../lib/queues
load ../lib/terminal

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

teardown() {
    [ -n "${BATS_TEST_COMPLETED-}" ] || show_terminal
    close_terminal
    end_keepers
    [ -z "${HOLDER_PIDS-}" ] || kill $HOLDER_PIDS
    end_processes
}

give_back() { gives 0 release --token "$TOKEN" "$K"; }

# says_lines FILE REGEX...: its lines are these, and no others.
says_lines() {
    local file=$1 line
    shift
    while IFS= read -r line; do
        [[ $# -gt 0 && $line =~ ^$1$ ]] || { echo "not wanted: $line"; return 1; }
        shift
    done <"$file"
    [ $# -eq 0 ] || { echo "lacks: $1"; return 1; }
}

# raw TEXT: the terminal was sent these bytes, as printf writes them.
raw() { grep -qaPz -- "$1" "$TTY/screen"; }

# hold: $K is taken, for long, by a process of its own.
hold() { # for another process than this shell, whose own runs would get further advice
    sleep 600 >/dev/null 2>&1 3>&- &
    HOLDER_PID=$! HOLDER_PIDS+=" $!"
    disown $HOLDER_PID
    take -t 1h --note why --keep-alive=$HOLDER_PID "$K"
}

@test "a wait of under a second says nothing" {
    local begun rounds=0
    while :; do # on a machine that is not busy just now
        hold
        begun=${EPOCHREALTIME/./}
        stand A
        give_back
        ends 0 "${WAITER[A]}"
        ((${EPOCHREALTIME/./} - begun > 900000)) || break
        ((++rounds < 100)) || skip 'the machine is too busy for a short wait'
    done
    [ ! -s err.A ]
}

@test "in a log a wait says who holds the lock, and how it ended; with -q nothing" {
    hold
    stand quiet -q
    stand A
    until_true 20 has err.A waiting
    give_back
    ends 0 "${WAITER[A]}"
    says_lines err.A \
        "vlock: $K: waiting, 2nd of 2: held by $(uname -n) pid $HOLDER_PID for [0-9.]+m?s \($(id -un): why\), expires in (59m[0-9]+s|1h) unless renewed" \
        "vlock: $K: taken after ([0-9.]+m)?[0-9.]+s"
    [ ! -s err.quiet ]
}

@test "a waiter's place in the queue is an English ordinal, also from 11th to 13th" {
    local place places=(1st 2nd 3rd {4..20}th 21st)
    take -t 1h "$K"
    for place in "${places[@]}"; do stand "$place"; done
    for place in "${places[@]}"; do
        until_true 20 grep -E ', [0-9]+[a-z]+ of [0-9]+: ' "err.$place"
        has "err.$place" ", $place of "
    done
    give_back
    served_somehow "${places[@]}"
}

@test "acquire and wait say it, too" {
    hold
    background "$VLOCK_BIN" wait "$K"
    local waits=$!
    "$VLOCK_BIN" -u "$VLOCK_URL" acquire -t 1h "$K" >token 2>err.acquire 3>&- &
    local acquires=$!
    until_true 20 has err waiting:
    until_true 20 has err.acquire 'waiting, 1st of 1: held by'
    give_back
    ends 0 "$acquires"
    says_lines err.acquire "vlock: $K: waiting,.*" "vlock: $K: taken after .*"
    gives 0 release --token "$(<token)" "$K"
    ends 0 "$waits"
    has err 'free after'
}

@test "a wait that ends in vain says who holds the lock, and for how long it has waited" {
    hold
    for command in 'run -w 4500ms' 'acquire -t 60 -w 4500ms' 'wait -w 4500ms'; do
        words=()
        [[ $command != run* ]] || words=(true)
        # shellcheck disable=SC2086 # words
        gives_in_time 75 $command "$K" "${words[@]}"
        [[ $stderr == *"$K: waiting"*$'\n'* ]]
        [[ ${stderr##*$'\n'} == *"held by $(uname -n) pid $HOLDER_PID "*"($(id -un): why), "*'unless renewed: gave up after 4.5s: wait longer with -w' ]]
    done
}

# bats test_tags=all
@test "a log hears of a new holder, and of the time, but not often" {
    hold
    stand A
    touch hold.A
    stand B
    until_true 20 has err.B waiting
    give_back
    until_true 30 has err.B 'still waiting after'
    cat err.B
    grep -q "still waiting after [12][0-9]s, 1st of 1: held by $(uname -n) pid ${WAITER[A]} for .* unless renewed" err.B
    until_true 60 grep -q 'still waiting after 3[0-9]s' err.B
    [ "$(grep -c waiting err.B)" -le 4 ] # the next line comes after a minute
    rm hold.A
    ends 0 "${WAITER[B]}"
}

# --- at a terminal -----------------------------------------------------------------------------

@test "at a terminal one line is rewritten, and erased before the command starts" {
    open_terminal
    hold
    enter TERM=xterm ./locked echo "'I' run"
    shows 's, 1st of 1, held by'
    until_true 20 raw "vlock: $K: waiting [0-9]+s[^\n]*\r\x1b\[Kvlock: $K: waiting [0-9]+s"
    give_back
    prompt_is 0
    raw "waiting [0-9]+s[^\n]*\r\x1b\[Kvlock: $K: taken after [0-9.]+s\r\nI run\r\n"
}

@test "the live line is cut to the terminal's width" {
    open_terminal
    press size 24 40
    hold
    enter TERM=xterm ./locked true
    until_true 20 raw 'waiting [0-9]+s'
    press size 24 33
    until_true 20 raw 'waiting [0-9]+s[^\r\n]*\r\x1b\[1A\x1b\[Jvlock'
    give_back
    prompt_is 0
    tr '\r\033' '\n\n' <"$TTY/screen" | grep -a '^\(\[J\)\?vlock.*waiting' >lines
    [ "$(head -n 1 lines | wc -m)" -eq 40 ]
    [[ $(head -n 1 lines) == *... ]]
    [ "$(sed -n '/^\[J/{s/..//;p;q;}' lines | wc -m)" -eq 33 ]
}

@test "Ctrl-C erases the live line" {
    open_terminal
    hold
    enter TERM=xterm ./locked true
    until_true 20 raw 'waiting [0-9]+s'
    press key C
    prompt_is 130
    raw 'waiting [0-9]+s[^\n]*(\^C)?\r\x1b\[K[^v]*<130>'
}

@test "after Ctrl-Z nothing is written over the shell's prompt; fg shows the line again" {
    open_terminal
    hold
    enter TERM=xterm ./locked true
    until_true 20 raw 'waiting [0-9]+s'
    press key Z
    prompt_is 148
    size=$(stat -c %s "$TTY/screen")
    # Another wait has begun later, and has said so twice: the stopped one had the time to.
    stand other
    until_true 30 has err.other waiting
    [ "$(stat -c %s "$TTY/screen")" -eq "$size" ]
    enter fg
    tail_has() { tail -c +"$((size + 1))" "$TTY/screen" | grep -qa 'waiting [0-9]*s, 1st of 2'; }
    until_true 20 tail_has
    give_back
    prompt_is 0
}

@test "TERM=dumb, -v and a job in the background have lines and not the live one" {
    open_terminal
    hold
    for start in 'TERM=dumb ./locked true' 'TERM=xterm OPTIONS=-v ./locked true' \
        'TERM=xterm ./locked true &'; do
        : >"$TTY/screen"
        enter "$start"
        shows 'waiting, 1st of 1: held by'
        not raw '\x1b\['
        kill "$(<front)"
        until_true 20 wait_for_it "$K" 0
        until_true 10 prompted
    done
}

@test "NO_COLOR changes nothing: there is no colour" {
    open_terminal
    hold
    enter NO_COLOR=1 TERM=xterm ./locked true
    until_true 20 raw 'waiting [0-9]+s[^\n]*\r\x1b\[Kvlock'
    give_back
    prompt_is 0
    not raw '\x1b\[[0-9;]*m'
}

# --- the store goes away --------------------------------------------------------------------------

# bats test_tags=server
@test "a wait says that the store does not answer, and that it answers again" {
    on_server || skip 'the local store does not go away'
    own_server
    hold
    background "$VLOCK_BIN" run "$K" -- true
    local waits=$!
    until_true 20 wait_for_it "$K" 1
    freeze "$SERVER_PID"
    until_true 60 has err 'is not responding properly: still waiting, our place is kept'
    kill -CONT "$SERVER_PID"
    until_true 60 has err "answers again after"
    give_back
    ends 0 "$waits"
    grep -q "$K: valkey://.*:$PORT is not responding" err || grep -q "$K: unix:.* is not responding" err
    has err 'taken after'
}

# bats test_tags=server
@test "a wait whose server is restarted says so, and goes on" {
    on_server || skip 'the local store does not go away'
    own_server --appendonly yes --appendfsync always
    hold
    background "$VLOCK_BIN" run "$K" -- true
    local waits=$!
    until_true 20 wait_for_it "$K" 1
    stop_server
    until_true 60 has err 'is not responding properly: still waiting, our place is kept'
    start_again --appendonly yes --appendfsync always
    until_true 60 has err 'answers again after'
    give_back
    ends 0 "$waits"
}

# bats test_tags=server
@test "a wait that is told of in a log asks the server seldom" {
    on_server || skip 'the local store counts no questions'
    hold
    stand A
    until_true 20 has err.A waiting
    cli config resetstat >/dev/null
    local begun=$SECONDS
    sleep 25
    until_true 10 eval '(($(questions) >= 1))'
    asked=$(questions) took=$((SECONDS - begun))
    echo "$asked questions in $took s"
    # one in 10 s at the most, and one more
    ((asked <= took / 10 + 2))
    give_back
    ends 0 "${WAITER[A]}"
}
