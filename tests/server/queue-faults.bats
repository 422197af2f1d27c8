#!/usr/bin/env bats
# vlock queue on a server that loses messages and replies, drops connections, or restarts.
# also on: redis

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/recipes

setup_file() {
    SERVER=$(server_of_this_file)
    export SERVER STORE=$SERVER
}

name_of() { echo "$(uname -n):${WAITER[$1]}"; }

was_removed() {
    goes 75 "$1"
    has "err.$1" 'removed from the queue by'
    not was_served "$1"
}

# unheard ARG...: runs `vlock queue ARG...` as a user who may not publish, so that no waiter is told.
unheard() {
    cli acl setuser mute on '>secret' '~*' '&*' +@all -spublish >/dev/null
    VLOCK_USER=mute VLOCK_PASSWORD=secret gives 0 queue "$@"
}

drop_connections() {
    cli client kill type pubsub >/dev/null
    cli client kill type normal >/dev/null
}

# pids_are LABEL...: exactly these runs wait for $K, in this order.
pids_are() {
    local label pids=()
    for label; do pids+=("${WAITER[$label]}"); done
    shows "$K" "[.waiters[].pid] == [$(IFS=, && echo "${pids[*]}")]"
}

@test "a waiter that has missed its removal does not come back after a reconnect" {
    own_server
    enter H "$K"
    line_up A "$K"
    line_up B "$K"
    unheard --remove "$(name_of B)" "$K"
    drop_connections
    was_removed B
    until_true 20 pids_are A
    leave H
    gets_in A
    leave A
}

@test "a run with --any that has missed its removal does not run under another lock" {
    own_server
    enter H "$K"
    enter I "$K-2"
    for label in A B C; do line_up $label "$K"; done # further back, a waiter asks less often
    line_up D --any "$K,$K-2"
    until_true 20 wait_for_it "$K-2" 1
    unheard --remove "$(name_of D)" "$K"
    leave I
    was_removed D
    is_so "$K-2" '.held == false and .last_run.status == 0'
    gives 0 queue --clear --yes "$K"
    leave H
}

@test "a removal and a promotion outlast a restart of the server" {
    own_server --appendonly yes --appendfsync always
    take -t 10m "$K"
    for label in A B C; do line_up $label "$K"; done
    stop_them B
    gives 0 queue --remove "$(name_of B)" "$K"
    gives 0 queue --promote "$(name_of C)" "$K"
    stop_server
    start_again --appendonly yes --appendfsync always
    go_on B
    was_removed B
    until_true 20 pids_are C A
    gives 0 release --token "$TOKEN" "$K"
    gets_in C
    leave C
    gets_in A
    leave A
}

# drop_from_queue PLACE: does what a script does to a waiter whose connection is broken.
drop_from_queue() { cli zremrangebyrank "$(beside "$K" queue)" $(($1 - 1)) $(($1 - 1)) >/dev/null; }

@test "a waiter that has missed its promotion gets that place back, behind a later promotion and a pause" {
    own_server
    take -t 10m "$K"
    for label in A B C D E; do line_up $label "$K"; done
    stop_them C D E
    for label in E D; do gives 0 queue --promote "$(name_of $label)" "$K"; done
    drop_from_queue 1
    drop_from_queue 1
    gives 0 queue --remove "$(name_of A)" "$K"
    gives 0 queue --promote "$(name_of C)" "$K"
    drop_from_queue 1
    background "$VLOCK_BIN" pause --for 1h "$K"
    WAITER[pause]=$!
    until_true 20 pids_are pause B
    go_on C D E
    until_true 20 pids_are pause C D E B
    gives 0 queue --clear --yes "$K"
    for label in A B C D E; do was_removed $label; done
}

has_asked() { [ "$(asked "$1")" -gt 0 ]; }

@test "a promoted waiter keeps its place if the server loses the queue, and passes no grace period" {
    own_server
    take -t 10m "$K"
    line_up A "$K"
    line_up B "$K"
    line_up C -qvv "$K"
    until_quiet
    mark_all C
    gives 0 queue --promote "$(name_of C)" "$K"
    until_true 20 has_asked C
    stop_server
    start_again
    until_true 20 pids_are C A B
    is_so "$K" '.grace_ms > 0'
    gives 0 queue --promote "$(name_of B)" "$K"
    until_quiet
    pids_are B C A
    [ ! -e served ]
    gives 0 break --yes "$K"
    gets_in B
    gives 0 queue --clear --yes "$K"
    leave B
}

@test "a request whose reply is lost takes effect once, and reports what it did" {
    own_server
    start_proxy
    enter H "$K"
    for label in A B C; do line_up $label "$K"; done
    gives 0 queue --promote "$(name_of A)" "$K" # the server now has the script
    for action in "--promote=$(name_of C)" "--remove=$(name_of A)" --clear; do
        rule cut steer= rst
        gives 0 -u "$PROXY_URL" queue --yes "$action" "$K"
        has "$PROXY/log" fired
    done
    says 'removed 2 waiters'
    goes 75 A B C
    gives 0 history --json "$K"
    jq -e '[.events[].event] == ["clear", "remove", "promote", "promote"]' <<<"$output"
    leave H
}

@test "a delayed --clear spares the waiters that have arrived since" {
    own_server
    start_proxy
    enter H "$K"
    line_up A "$K"
    rule late steer=
    background "$VLOCK_BIN" -u "$PROXY_URL" --reply-timeout 10m queue --clear --yes "$K"
    operator=$!
    until_true 20 has "$PROXY/log" fired
    line_up B "$K"
    touch "$PROXY/go"
    ends 0 "$operator"
    has err 'removed 1 waiter'
    was_removed A
    leave H
    gets_in B
    leave B
}

@test "a waiter that gets the lock while the request is on its way keeps it" {
    own_server
    start_proxy
    for action in --remove --promote; do
        rm -f "$PROXY/go" served
        enter H "$K"
        line_up A "$K"
        rule late steer=
        background "$VLOCK_BIN" -u "$PROXY_URL" --reply-timeout 10m queue $action "$(name_of A)" "$K"
        operator=$!
        until_true 20 has "$PROXY/log" fired
        leave H
        gets_in A
        touch "$PROXY/go"
        ends 79 "$operator"
        has err 'has the lock already'
        leave A
    done
}

@test "the advised user may promote, remove and clear, also if it is confined to a prefix" {
    own_server
    # shellcheck disable=SC2046 # one word for each permission
    cli acl setuser vlock on '>secret' '~locks:*' '~{locks:*}:vlock:*' '&vlock:*' $(documented_permissions)
    export VLOCK_USER=vlock VLOCK_PASSWORD=secret VLOCK_PREFIX=locks:
    enter H "$K"
    for label in A B C; do AT=locks:$K line_up $label "$K"; done
    gives 0 queue --promote "$(name_of C)" "$K"
    gives 0 queue --remove "$(name_of A)" "$K"
    was_removed A
    pids_are C B
    gives 0 queue --clear --yes "$K"
    was_removed B
    was_removed C
    leave H
    [ -z "$(cli acl log)" ]
}
