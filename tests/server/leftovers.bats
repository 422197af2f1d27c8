#!/usr/bin/env bats
# What a lock leaves on a server: results are kept for over a month, and no marker or table of shares stays forever.
# also on: redis old-redis

load ../lib/helpers
load ../lib/queues

setup_file() { start_store "$(server_of_this_file)"; }

# start_run_without_ttl OPTION...: starts a `run -t none` ($RUN), and waits until its command runs.
start_run_without_ttl() {
    setpriv --pdeathsig KILL "$VLOCK_BIN" run -t none "$@" "$K" -- sh -c ': >began; exec sleep 600' 3>&- &
    RUN=$!
    until_true 30 test -e began
}

@test "a result and a success are kept for more than 35 days" {
    gives 0 run --once 1h "$K" -- true
    ttl_between "$(beside "$K" fence)" 3024000000 3110400000
}

@test "a stopped run frees its lock, although the fence hash was gone before the stop" {
    start_run_without_ttl
    cli del "$(beside "$K" fence)" >/dev/null
    vlock stop --yes -w 0 "$K"
    [[ $status == @(0|75) ]]
    cli client kill type normal >/dev/null # without tracking, a holder checks its lock on reconnect
    wait "$RUN" || [ $? = 79 ]
    [ "$(cli exists "$K")" = 0 ]
}

@test "a shared run with -t none removes the table of shares if the lock's key was deleted" {
    start_run_without_ttl --shared
    [ "$(cli exists "$(beside "$K" shares)" "$(beside "$K" sharers)")" = 2 ]
    cli del "$K" >/dev/null
    cli client kill type normal >/dev/null
    wait "$RUN" || [ $? = 79 ]
    [ "$(cli exists "$(beside "$K" shares)" "$(beside "$K" sharers)")" = 0 ]
}
