#!/usr/bin/env bats
# When a server loses a pause, a waiter that has seen the pause restores it. A pause that has ended is not restored.
# also on: redis
# shellcheck disable=SC2086 # $form is split into words

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/session

setup_file() { start_store "$(server_of_this_file)"; }

restart_server() { stop_server && start_again; }
make_pause() { gives 0 pause --for 8h --note kept "${1-$K}"; }
await_restored_pause() { until_true 30 shows "${1-$K}" '.pause.note == "kept" and .ttl_ms > 25200000 and .ttl_ms <= 28800000'; }
has_queue_ticket() { (($(grep -c '< acquire: verdict' "err.$1") >= 2)); }
queue_waiter() { line_up "$1" -qvv "${@:2}" "$K" && until_true 30 has_queue_ticket "$1"; }

# resume_admits_waiter LABEL: the waiter LABEL has not got the lock yet, and gets it after `vlock resume`.
resume_admits_waiter() {
    not was_served "$1"
    gives 0 resume "$K"
    gets_in "$1"
    leave "$1"
    rm served
}

# bats test_tags=asan
@test "a waiter restores a pause after each data loss, status says so, and resume ends it" {
    own_server
    for form in '' '--slots 2' --any; do
        make_pause
        token=$(value_of "$K")
        queue_waiter W $form
        for loss in restart_server restart_server 'cli flushall'; do
            $loss
            await_restored_pause
            until_true 30 all_listen "$K" 1
        done
        [ "$(value_of "$K")" = "$token" ]
        gives 0 status "$K"
        [[ $output == *'a waiter has put it back'* ]]
        for key in $(cli keys '*'); do [ "$(cli pttl "$key")" != -1 ]; done
        resume_admits_waiter W
        is_so "$K" '.died | not'
    done
}

@test "vlock wait, a session and a run with -l also restore a pause that a restart has lost" {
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
    restart_server {TO}>&-
    for name in "$K" "$K-session" "$K-wait"; do await_restored_pause "$name"; done
    not is_over $waiter
    gives 0 resume "$K-wait"
    ends 0 $waiter
    resume_admits_waiter W
}

@test "a waiter does not overwrite a foreign client's lock to restore a pause" {
    own_server
    make_pause
    queue_waiter W
    kill -STOP "$(guard_of_run W)"
    restart_server
    cli set "$K" program nx px 600000
    kill -CONT "$(guard_of_run W)"
    until_true 30 wait_for_it "$K" 1
    [ "$(value_of "$K")" = program ]
    cli del "$K"
    await_restored_pause
    resume_admits_waiter W
}

@test "a waiter restores the pause over a snapshot with an earlier holder, an earlier pause or the failed job" {
    own_server
    take -t 1h "$K"
    cli save
    gives 0 release --token "$TOKEN" "$K"
    for _ in holder pause; do
        make_pause
        queue_waiter W
        restart_server
        await_restored_pause
        resume_admits_waiter W
        gives 0 pause --for 1h "$K"
        cli save
    done
    gives 0 resume "$K"
    enter H -t 1h --pause-on-failure 8h "$K"
    cli save
    echo 3 >exit.H
    rm hold.H
    goes 3 H
    queue_waiter W
    restart_server
    until_true 30 shows "$K" '.pause.cause == "failure"'
    resume_admits_waiter W
}

@test "a waiter restores a failed job's pause over a snapshot in which the job's lease has expired" {
    own_server
    enter H -t 1h --pause-on-failure 8h "$K"
    cli save
    echo 3 >exit.H
    rm hold.H
    goes 3 H
    queue_waiter W
    stop_them W
    restart_server
    [ "$(cli pexpire "$K" 1)" = 1 ]
    until_true 10 is_free "$K"
    go_on W
    until_true 30 shows "$K" '.pause.cause == "failure" and .ttl_ms > 25200000'
    resume_admits_waiter W
}

@test "a waiter that reconnects late does not restore a pause that was resumed" {
    own_server
    for saves in : 'cli save'; do
        make_pause
        for label in A B C; do queue_waiter $label; done
        stop_them B C
        $saves
        restart_server
        await_restored_pause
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

@test "a holder that acquired after a resume keeps its lock through a restart, even if a stale waiter reconnects first" {
    own_server
    for form in '' '--slots 2'; do
        for first in W H; do
            rm -f served
            make_pause
            line_up H -t 1h $form "$K"
            queue_waiter W
            stop_them W
            gives 0 resume "$K"
            gets_in H
            stop_them H
            restart_server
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

@test "after a restart, a --during-pause run keeps its lock and the pause is restored" {
    own_server
    make_pause
    enter H --during-pause -t 1h "$K"
    queue_waiter W
    stop_them H
    restart_server
    await_restored_pause
    gives 75 run -n --during-pause "$K" -- true
    go_on H
    until_true 30 shows "$K" ".holders[0].fence == $(variable H VLOCK_FENCE)"
    leave H
    await_restored_pause
    resume_admits_waiter W
}

@test "a client that acquires before the waiter reconnects keeps the lock, and the pause is restored afterwards" {
    own_server
    make_pause
    queue_waiter W
    stop_them W
    restart_server
    for _ in 1 2 3; do gives 0 run "$K" -- true; done
    enter N "$K"
    go_on W
    until_true 30 wait_for_it "$K" 1
    leave N
    await_restored_pause
    resume_admits_waiter W
}

@test "a waiter restores the full pause over an older snapshot even without INFO" {
    own_server --user default on nopass '~*' '&*' +@all -info
    gives 0 pause --for 1h "$K"
    cli save
    make_pause
    queue_waiter W
    stop_server
    start_again --user default on nopass '~*' '&*' +@all -info
    await_restored_pause
    resume_admits_waiter W
}

@test "resume notifies all waiters, so that none restores the pause later" {
    own_server
    make_pause
    queue_waiter W
    background "$SERVER_KIND-cli" -s "$SOCK" ssubscribe vlock:come:0
    until_true 30 has out vlock:come:0
    resume_admits_waiter W
    until_true 30 has out "come $K"
}
