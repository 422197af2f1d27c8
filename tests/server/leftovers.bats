#!/usr/bin/env bats
# What a lock leaves on a server: results that outlast a long month, and no marker or table for ever.
# also on: redis old-redis

load ../lib/helpers
load ../lib/queues

setup_file() { start_store "$(server_of_this_file)"; }

# endless OPTION...: a run without a TTL in the background, once its command has begun.
endless() {
    setpriv --pdeathsig KILL "$VLOCK_BIN" run -t none "$@" "$K" -- sh -c ': >began; exec sleep 600' 3>&- &
    RUN=$!
    until_true 30 test -e began
}

@test "a result and a success are kept for more than 35 days" {
    gives 0 run --once 1h "$K" -- true
    ttl_between "$(beside "$K" fence)" 3024000000 3110400000
}

@test "a stopped run frees its lock, although the fence hash was gone before the stop" {
    endless
    cli del "$(beside "$K" fence)" >/dev/null
    vlock stop --yes -w 0 "$K"
    [[ $status == @(0|75) ]]
    cli client kill type normal >/dev/null # a holder that cannot be told looks when it connects anew
    wait "$RUN" || [ $? = 79 ]
    [ "$(cli exists "$K")" = 0 ]
}

@test "a sharer without a TTL whose marker was deleted leaves no table" {
    endless --shared
    [ "$(cli exists "$(beside "$K" shares)" "$(beside "$K" sharers)")" = 2 ]
    cli del "$K" >/dev/null
    cli client kill type normal >/dev/null
    wait "$RUN" || [ $? = 79 ]
    [ "$(cli exists "$(beside "$K" shares)" "$(beside "$K" sharers)")" = 0 ]
}

@test "a stop takes a grant that the first vlock has not counted for one under which work goes on" {
    gives 0 run "$K" -- true
    gives 0 acquire -t 1h "$K"
    cli hincrby "$(beside "$K" fence)" grants -1 >/dev/null
    gives 75 stop --yes -w 0 "$K"
    [[ $(cli get "$K") == vlock:stopping:* ]]
}
