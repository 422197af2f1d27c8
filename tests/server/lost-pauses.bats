#!/usr/bin/env bats
# A server loses a pause: a waiter that has seen it puts it back, and no pause that has ended.
# also on: redis
# shellcheck disable=SC2086 # $form has words

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/session

setup_file() { start_store "$(server_of_this_file)"; }

restart() { stop_server && start_again; }
make_pause() { gives 0 pause --for 8h --note kept "${1-$K}"; }
is_kept() { until_true 30 shows "${1-$K}" '.pause.note == "kept" and .ttl_ms > 25200000 and .ttl_ms <= 28800000'; }
has_its_place() { (($(grep -c '< acquire: verdict' "err.$1") >= 2)); }
waits() { line_up "$1" -qvv "${@:2}" "$K" && until_true 30 has_its_place "$1"; }

# resumes LABEL: that waiter has stayed out, and gets in after a resume.
resumes() {
    not was_served "$1"
    gives 0 resume "$K"
    gets_in "$1"
    leave "$1"
    rm served
}

# bats test_tags=asan
@test "a waiter puts the pause back after each loss, status says so, and resume ends it" {
    own_server
    for form in '' '--slots 2' --any; do
        make_pause
        token=$(value_of "$K")
        waits W $form
        for loss in restart restart 'cli flushall'; do
            $loss
            is_kept
            until_true 30 all_listen "$K" 1
        done
        [ "$(value_of "$K")" = "$token" ]
        gives 0 status "$K"
        [[ $output == *'a waiter has put it back'* ]]
        for key in $(cli keys '*'); do [ "$(cli pttl "$key")" != -1 ]; done
        resumes W
        is_so "$K" '.died | not'
    done
}

@test "so do wait, a session, and a run with -l" {
    own_server
    for name in "$K" "$K-session" "$K-wait"; do make_pause "$name"; done
    arrive W -l "$K" -l "$K-free"
    until_true 30 has err.W paused
    background "$VLOCK_BIN" wait "$K-wait"
    waiter=$!
    until_true 30 has err paused
    session
    tell 1 acquire "$K-session"
    until_true 30 wait_for_it "$K-session" 1
    restart {TO}>&-
    for name in "$K" "$K-session" "$K-wait"; do is_kept "$name"; done
    not is_over $waiter
    gives 0 resume "$K-wait"
    ends 0 $waiter
    resumes W
}

@test "a waiter does not put the pause in place of a foreign client that came after the loss" {
    own_server
    make_pause
    waits W
    kill -STOP "$(guard_of_run W)"
    restart
    cli set "$K" program nx px 600000
    kill -CONT "$(guard_of_run W)"
    until_true 30 wait_for_it "$K" 1
    [ "$(value_of "$K")" = program ]
    cli del "$K"
    is_kept
    resumes W
}

@test "the snapshot has an earlier holder, an earlier pause, or the job that has failed since" {
    own_server
    take -t 1h "$K"
    cli save
    gives 0 release --token "$TOKEN" "$K"
    for _ in holder pause; do
        make_pause
        waits W
        restart
        is_kept
        resumes W
        gives 0 pause --for 1h "$K"
        cli save
    done
    gives 0 resume "$K"
    enter H -t 1h --pause-on-failure 8h "$K"
    cli save
    echo 3 >exit.H
    rm hold.H
    goes 3 H
    waits W
    restart
    until_true 30 shows "$K" '.pause.cause == "failure"'
    resumes W
}

@test "a late waiter does not undo a resume, whether or not a job has run since" {
    own_server
    for saves in : 'cli save'; do
        make_pause
        for label in A B C; do waits $label; done
        stop_them B C
        $saves
        restart
        is_kept
        kill "${WAITER[A]}"
        goes 143 A
        gives 0 resume "$K"
        for label in B C; do
            go_on $label
            gets_in $label
            leave $label
        done
        rm served
    done
}

@test "a holder that came after a resume keeps its lock, whoever is back first" {
    own_server
    for form in '' '--slots 2'; do
        for first in W H; do
            rm -f served
            make_pause
            line_up H -t 1h $form "$K"
            waits W
            stop_them W
            gives 0 resume "$K"
            gets_in H
            stop_them H
            restart
            go_on $first
            until_true 30 is_held "$K"
            go_on W H
            until_true 30 shows "$K" '.held and (.paused | not) and .waiting == 1'
            leave H
            # W cannot know that H was the only sharer.
            if [[ $form && $first == H ]]; then gives 0 break --yes "$K"; fi
            gets_in W
            leave W
        done
    done
}

@test "the pause beneath a run comes back, and that run keeps its lock" {
    own_server
    make_pause
    enter H --during-pause -t 1h "$K"
    waits W
    stop_them H
    restart
    is_kept
    gives 75 run -n --during-pause "$K" -- true
    go_on H
    until_true 30 shows "$K" ".holders[0].fence == $(variable H VLOCK_FENCE)"
    leave H
    is_kept
    resumes W
}

@test "a client that has got the lock before the waiter is back keeps it, and the pause follows" {
    own_server
    make_pause
    waits W
    stop_them W
    restart
    for _ in 1 2 3; do gives 0 run "$K" -- true; done
    enter N "$K"
    go_on W
    until_true 30 wait_for_it "$K" 1
    leave N
    is_kept
    resumes W
}

@test "without INFO, a snapshot does not shorten the pause either" {
    own_server --user default on nopass '~*' '&*' +@all -info
    gives 0 pause --for 1h "$K"
    cli save
    make_pause
    waits W
    stop_server
    start_again --user default on nopass '~*' '&*' +@all -info
    is_kept
    resumes W
}

@test "a resume calls all waiters, so that none keeps the pause in mind" {
    own_server
    make_pause
    waits W
    background "$SERVER_KIND-cli" -s "$SOCK" ssubscribe vlock:come:0
    until_true 30 has out vlock:come:0
    resumes W
    until_true 30 has out "come $K"
}
