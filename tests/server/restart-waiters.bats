#!/usr/bin/env bats
# Waiters that reconnect to a server which has lost data, and the order of readers and writers while they reconnect.
# also on: redis

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store "$(server_of_this_file)"; }

acquire_as() { gives 0 -q acquire -n --token "$1" "${@:2}" "$K"; }
# A waiter can be seen in the queue before the server has sent it its reply. After the ping, that has happened.
restart_server() { cli ping && stop_server && start_again; }
queue_pause_ms() { echo $(($(cli hget "$(beside "$K" fence)" pause | grep . || echo 0) - $(date +%s%3N))); }
in_grace_period() { (($(queue_pause_ms) > 3000000)); }
has_asked_again() { (($(asked "$1") > 0)); }

# snapshot_earlier_holder OPTION...: saves a snapshot in which E holds $K. Afterwards H holds it for an hour, and W
# waits.
snapshot_earlier_holder() {
    own_server
    acquire_as E -t 10m "$@"
    cli save
    gives 0 release --token E "$K"
    acquire_as H -t 1h
    line_up W -qvv "$K"
}

# waiter_stays_blocked: makes W retry, checks that the grace period blocks it and new clients, and ends W.
waiter_stays_blocked() {
    mark_all W
    cli client kill type pubsub
    until_true 30 has_asked_again W
    in_grace_period
    gives 75 acquire -t 60 -n "$K"
    gives 75 acquire -t 60 -n --shared "$K"
    not was_served W
    kill "${WAITER[W]}"
    wait "${WAITER[W]}" || :
}

# bats test_tags=quick
@test "releasing a stale holder restored from a snapshot does not admit a waiter" {
    snapshot_earlier_holder
    restart_server
    until_true 30 in_grace_period
    gives 0 release --token E "$K"
    is_free "$K"
    waiter_stays_blocked
}

# bats test_tags=quick
@test "the expiry of a stale holder restored from a snapshot does not admit a waiter, even after a second restart" {
    snapshot_earlier_holder
    restart_server
    until_true 30 in_grace_period
    mark_all W
    cli pexpire "$K" 500000
    until_true 30 has_asked_again W
    restart_server
    until_true 30 in_grace_period
    cli pexpire "$K" 1
    until_true 10 is_free "$K"
    waiter_stays_blocked
}

@test "releasing a stale share restored from a snapshot does not admit a waiter" {
    snapshot_earlier_holder --shared
    restart_server
    until_true 30 in_grace_period
    gives 0 release --token E "$K"
    waiter_stays_blocked
}

@test "a waiter starts a grace period even if another client has used the lock before it reconnected" {
    snapshot_earlier_holder
    stop_them W
    restart_server
    gives 0 release --token E "$K"
    gives 0 run "$K" -- true
    go_on W
    until_true 30 in_grace_period
    waiter_stays_blocked
}

@test "a waiter gives back a lock that was handed to it before the grace period began" {
    snapshot_earlier_holder
    restart_server
    until_true 30 in_grace_period
    until_true 30 all_listen "$K" 1
    stop_them W
    local fences end
    fences=$(beside "$K" fence)
    end=$(cli hget "$fences" pause)
    cli hdel "$fences" pause # so that the hand-off comes first
    gives 0 release --token E "$K"
    cli pexpire "$K" 600000
    cli hset "$fences" pause "$end"
    go_on W
    until_true 30 is_free "$K"
    waiter_stays_blocked
}

@test "a waiter starts no grace period if the server's state is newer than what it last saw" {
    own_server
    acquire_as E -t 1h
    line_up W "$K"
    stop_them W
    cli client kill type pubsub
    gives 0 release --token E "$K"
    acquire_as H -t 1h --shared
    cli save
    restart_server
    go_on W
    until_true 30 all_listen "$K" 1
    gives 0 release --token H "$K"
    gets_in W
    leave W
}

# hand_off_unreplicated OPTION...: hands the lock or a share to W, and freezes W while it waits for a replica to
# acknowledge.
hand_off_unreplicated() {
    own_server
    acquire_as H -t 1m
    line_up W -qvv -t 1h --min-replicas 1 "$@" "$K"
    gives 0 release --token H "$K"
    until_true 30 has err.W '< WAIT: 0'
    stop_them W
}

is_held_or_in_grace_period() { is_held "$K" || in_grace_period; }
restart_starts_grace_period() {
    restart_server
    go_on W
    until_true 30 is_held_or_in_grace_period
    in_grace_period
    gives 75 acquire -t 60 -n "$K"
    is_so "$K" '.grace_ms > 3000000'
    kill "${WAITER[W]}"
    wait "${WAITER[W]}" || :
}

@test "a waiter whose unused grant is lost takes the lock again, without a grace period" {
    hand_off_unreplicated
    restart_server
    go_on W
    until_true 30 is_held_or_in_grace_period
    not in_grace_period
    until_true 30 is_held "$K"
    gives 75 acquire -t 60 -n "$K"
    kill "${WAITER[W]}"
    wait "${WAITER[W]}" || :
}

@test "a waiter starts a grace period if its own share is lost, since others may hold shares too" {
    hand_off_unreplicated --slots 2
    acquire_as X -t 1h --slots 2
    restart_starts_grace_period
}

# extend_after_snapshot: saves a snapshot, and then extends the share B. The waiter W sees the longer lease.
extend_after_snapshot() {
    own_server
    acquire_as A -t 2h --slots 2
    acquire_as B -t 10m --slots 2
    line_up W -qvv --slots 2 "$K"
    until_true 30 has err.W 'CLIENT CACHING'
    until_quiet
    cli save
    mark_all W
    gives 0 extend --token B "$K" 1h
    until_true 30 has_asked_again W
}
share_has_long_lease() { (($(cli zscore "$(beside "$K" shares)" "$1") > $(date +%s%3N) + 3000000)); }

@test "a waiter restores a share's extension that the server has lost, and gets the slot at its release" {
    extend_after_snapshot
    restart_server
    until_true 30 share_has_long_lease B
    not was_served W
    gives 0 release --token B "$K"
    gets_in W
    leave W
}

@test "a share that expired because its extension was lost still blocks a waiter" {
    extend_after_snapshot
    stop_them W
    restart_server
    cli zadd "$(beside "$K" shares)" 1 B
    gives 0 extend --token A "$K" 1s # drops B
    go_on W
    until_true 30 in_grace_period
    not was_served W
    kill "${WAITER[W]}"
    wait "${WAITER[W]}" || :
}

# queue_reader_behind_writer: A holds a share, the writer W waits, and the reader R waits behind W. Both waiters are
# frozen.
queue_reader_behind_writer() {
    own_server
    acquire_as A -t 1h --shared
    line_up W "$K"
    line_up R --shared "$K"
    stop_them W R
}

# A slow machine cannot reconnect W within the short queue pause. So this only checks that no share is granted
# before the pause ends.
is_granted_after_queue_pause() {
    gets_in "$1"
    local end
    end=$(cli hget "$(beside "$K" fence)" pause)
    [ -n "$end" ]
    (($(variable "$1" VLOCK_FENCE) / 1000 >= end))
    leave "$1"
}

kill_waiters() {
    signal_both KILL "$@"
    for label; do wait "${WAITER[$label]}" || :; done
}

@test "a reader that reconnects leaves an earlier writer time to reconnect too" {
    queue_reader_behind_writer
    cli client kill type pubsub
    go_on R
    is_granted_after_queue_pause R
    kill_waiters W
}

@test "a reader whose queue was lost leaves an earlier writer time to join it again" {
    queue_reader_behind_writer
    cli del "$(beside "$K" queue)" "$(beside "$K" waiters)"
    cli client kill type pubsub
    go_on R
    is_granted_after_queue_pause R
    kill_waiters W
}

@test "after a restart, a new reader leaves an earlier writer time to come back" {
    queue_reader_behind_writer
    cli save
    restart_server
    arrive N --shared "$K"
    is_granted_after_queue_pause N
    kill_waiters W R
}

replication_says() { cli info replication | grep -q "$1"; }

@test "a holder and a waiter follow the move to a new server that docs/server.md describes" {
    own_server --repl-diskless-sync-delay 0
    old=$SOCK old_port=$PORT
    ln -s "$old" name
    export VLOCK_URL=unix://$PWD/name
    enter H -t 1h "$K"
    line_up W "$K"
    start_server "$(server_of_this_file)" --replicaof 127.0.0.1 "$old_port"
    export VLOCK_URL=unix://$PWD/name
    until_true 30 replication_says master_link_status:up
    SOCK=$old until_true 30 replication_says state=online
    [ "$(SOCK=$old cli failover)" = OK ]
    until_true 30 replication_says role:master
    gives 77 run -n "$K-other" -- true
    ln -sf "$SOCK" name
    gives 75 run -n "$K" -- true
    leave H
    SOCK=$old cli shutdown nosave
    gets_in W
    leave W
}
