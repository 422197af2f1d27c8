#!/usr/bin/env bats
# A sharer keeps its lease while the keys of its group are on two nodes of a cluster.

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_cluster --replicas 0; }

key_of() { if [ "$1" = lock ]; then echo "$K"; else beside "$K" "$1"; fi; }

# on_node_of_key WHAT COMMAND [ARG...]: runs COMMAND on the key WHAT (lock, shares, ...), on whichever node has it
# now.
on_node_of_key() {
    local key
    key=$(key_of "$1")
    if rig unmoved "$K" | grep -qxF "$key"; then
        "$SERVER-cli" -p "$SOURCE" "$2" "$key" "${@:3}"
    else
        printf 'ASKING\n%s %s %s\n' "$2" "$key" "${*:3}" | "$SERVER-cli" -p "$TARGET" | tail -n 1
    fi
}

migrate_only() {
    local what
    SOURCE=$(rig primary "$K")
    TARGET=$(rig begin-move "$K")
    for what; do rig move-key "$(key_of "$what")"; done
}

@test "reacquire renews all three keys of a share, however they are split" {
    use_rig
    local stem=$K moved what
    for moved in lock shares sharers fence 'lock shares' 'lock sharers' 'shares sharers' \
        'lock shares sharers'; do
        K=$stem-${moved// /-}
        gives 0 -q acquire -t 10m --slots 3 --token A "$K"
        gives 0 -q acquire -t 10m --slots 3 --token B "$K"
        # shellcheck disable=SC2086 # split into words on purpose
        migrate_only $moved
        gives_in_time 0 reacquire --token B -t 1h "$K"
        gives_in_time 79 reacquire --token X -t 2h "$K"
        for what in lock shares sharers; do (($(on_node_of_key $what pttl) > 3500000)); done
        rig end-move "$K"
        is_so "$K" '[.holders[].ttl_ms > 3000000] == [false, true]'
    done
}

renewal_count() { grep -c '< renew: verdict 1' "err.$1" || :; }
has_renewed() { (($(renewal_count "$1") >= $2)); }

@test "a run renews its share in a half-migrated slot, and notices when the share is deleted" {
    use_rig
    enter A -vv -t 1h --shared "$K"
    enter B -vv -t 1h --shared "$K"
    until_true 30 has err.A 'CLIENT CACHING'
    migrate_only shares lock
    until_true 30 has_renewed A 6 # three scripts make one renewal
    on_node_of_key shares zrem "$(variable B VLOCK_TOKEN)"
    goes 79 B
    on_node_of_key lock del
    goes 79 A
    rig end-move "$K"
}

has_no_expiry() { [ "$(on_node_of_key "$1" pttl)" = -1 ]; }

@test "in a half-migrated slot, a share with -t none gets no expiry from reacquire, and its run removes a foreign one" {
    use_rig
    enter A -vv -t none --token A --shared "$K"
    until_true 30 has err.A 'CLIENT CACHING'
    migrate_only shares
    gives_in_time 65 reacquire --token A -t 1h "$K"
    for what in shares sharers lock; do [ "$(on_node_of_key $what pexpire 3600000)" = 1 ]; done
    for what in shares sharers lock; do until_true 30 has_no_expiry $what; done
    rig end-move "$K"
    is_so "$K" '[.holders[].ttl_ms] == [null]'
    leave A
}

@test "in a half-migrated slot, a run notices that its share was shortened, and renews it" {
    use_rig
    enter A -vv -t 10h --token A --shared "$K"
    until_true 30 has err.A 'CLIENT CACHING'
    migrate_only shares
    gives_in_time 0 extend --replace --token A "$K" 1h
    until_true 30 share_outlasts A 7200
    rig end-move "$K"
    leave A
}
share_outlasts() { (($(on_node_of_key shares zscore "$1") > (EPOCHSECONDS + $2) * 1000)); }

@test "in a half-migrated slot, the renewal of a short share does not let the lock expire before a long one" {
    use_rig
    gives 0 -q acquire -t 10h --token long --shared "$K"
    gives 0 -q acquire -t 1h --token short --shared "$K"
    migrate_only shares
    gives_in_time 0 reacquire --token short -t 2h "$K"
    for what in lock shares sharers; do (($(on_node_of_key $what pttl) > 10 * 3600000)); done
    rig end-move "$K"
    is_so "$K" '[.holders[].ttl_ms / 3600000 | round] | sort == [2, 10]'
}

@test "in a half-migrated slot, a step inside a run with -t none gives the run's share no expiry" {
    use_rig
    enter A -t none --shared "$K"
    token=$(variable A VLOCK_TOKEN)
    stop_them A # or it would remove the expiry again
    migrate_only shares
    mapfile -t inherited < <(grep '^VLOCK_' env.A)
    observe env "${inherited[@]}" "$VLOCK_BIN" reacquire -t 1h "$K"
    [ "$status" = 65 ]
    [ "$(on_node_of_key shares zscore "$token")" = inf ]
    rig end-move "$K"
    go_on A
    leave A
}
