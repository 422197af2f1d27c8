#!/usr/bin/env bats
# The stages that renew a lease one key at a time during a slot migration (prolong.lua). Each stage uses only one key,
# so these tests call the script directly on one server. group-migration.bats and unless-done-faults.bats have vlock
# run the stages on a cluster.
# also on: redis

load ../lib/helpers
load ../lib/queues

setup_file() { start_store "$(server_of_this_file)"; }

HOUR_MS=3600000
NO=0 YES=1 ENDLESS=2

key_of() {
    case $1 in
    marker) echo "$K" ;;
    armed) beside "$K" fence ;;
    *) beside "$K" "$1" ;;
    esac
}

# call_stage STAGE TOKEN ID HOURS [FLAGS]: runs the stage on its key, as the user $LOGIN if that is set. ${REPLIED[@]}
# gets the verdict, the fence, the TTL, the token or marker, the bits, and then the named values.
call_stage() {
    mapfile -t REPLIED < <(cli ${LOGIN:+--no-auth-warning --user "$LOGIN" --pass any} \
        eval "$(joined prolong)" 1 "$(key_of "$1")" "$2" "$3" $(($4 * HOUR_MS)) "$1" '' "${5-}" "${MARKER-}")
    echo "$*: ${REPLIED[*]}"
}

# stage_gives VERDICT ARG...: `call_stage ARG...` replies with this verdict.
stage_gives() {
    call_stage "${@:2}"
    [ "${REPLIED[0]}" = "$1" ]
}

# is_hours HOURS MS: MS is HOURS, to the nearest hour. HOURS is `endless` for a TTL of -1.
is_hours() {
    if [ "$1" = endless ]; then [ "$2" = -1 ]; else (($2 > 0 && ($2 + HOUR_MS / 2) / HOUR_MS == $1)); fi ||
        { echo "$2 ms, wanted hours: $1" && return 1; }
}
reply_lasts() { is_hours "$1" "${REPLIED[2]}"; }
key_lasts() { is_hours "$2" "$(pttl_of "$(key_of "$1")")"; }
share_lasts() {
    local end_ms
    end_ms=$(cli zscore "$(key_of shares)" "$1")
    if [ "$end_ms" = inf ]; then is_hours "$2" -1; else is_hours "$2" $((end_ms - EPOCHSECONDS * 1000)); fi
}

write_count() { cli info persistence | sed -n 's/^rdb_changes_since_last_save:\([0-9]*\).*/\1/p'; }
# writes_nothing CMD...: CMD succeeds, and the server counts no write meanwhile.
writes_nothing() {
    local before
    before=$(write_count)
    "$@"
    [ "$(write_count)" = "$before" ] || { echo "$*: has written" && return 1; }
}

# acquire_share TOKEN TTL [OPTION...]: takes a share of $K. Sets ID to its request ID, and MARKER to the group's marker.
acquire_share() {
    (($# > 2)) || set -- "$@" --shared
    gives 0 -q acquire --token "$1" -t "$2" "${@:3}" "$K"
    ID=$(cli hget "$(key_of sharers)" "@$1" | cut -d' ' -f1) MARKER=$(value_of "$K")
}

# --- the expiry times of the shares ------------------------------------------------------------

@test "a renewal only lengthens a share, a reset also shortens it, and neither shortens the table's TTL" {
    acquire_share A 6h
    stage_gives $YES shares A "$ID" 12
    reply_lasts 12
    share_lasts A 12
    key_lasts shares 18
    stage_gives $YES shares A '' 2
    reply_lasts 12
    share_lasts A 12
    stage_gives $YES shares A '' 2 reset
    reply_lasts 2
    share_lasts A 2
    key_lasts shares 18
}

@test "a share that is missing or has expired is not renewed" {
    acquire_share A 6h
    writes_nothing stage_gives $NO shares B '' 12
    cli zadd "$(key_of shares)" 1 A
    writes_nothing stage_gives $NO shares A "$ID" 12
}

@test "only a renewal by its holder gives an expiry to a share that has none" {
    acquire_share A none
    writes_nothing stage_gives $ENDLESS shares A '' 2
    writes_nothing stage_gives $ENDLESS shares A "$ID" 2 reset
    stage_gives $YES shares A "$ID" 2
    reply_lasts 2
    share_lasts A 2
}

@test "the renewal of a share with -t none removes an expiry from the share and from all three keys" {
    acquire_share A none
    cli zadd "$(key_of shares)" $((EPOCHSECONDS * 1000 + HOUR_MS)) A
    for stage in shares sharers marker; do
        cli pexpire "$(key_of $stage)" $HOUR_MS
        stage_gives $YES $stage A "$ID" 0 endless
        reply_lasts endless
        key_lasts $stage endless
    done
    share_lasts A endless
}

@test "the renewal of a share gives no expiry to the keys of a lock that also has a share with -t none" {
    acquire_share A none
    acquire_share B 6h
    for stage in shares sharers marker; do
        stage_gives $YES $stage B "$ID" 12
        key_lasts $stage endless
    done
    share_lasts B 12
}

@test "without TIME a share is renewed by the table's TTL, and the renewal fails if the table has none" {
    cli acl setuser timeless on nopass '~*' +@all -time
    acquire_share A 6h
    LOGIN=timeless stage_gives $YES shares A "$ID" 12
    share_lasts A 12
    acquire_share B none
    LOGIN=timeless writes_nothing call_stage shares A '' 24
    [[ ${REPLIED[0]} == @(ERR|NOPERM)\ * ]]
}

# --- the hash of holders -----------------------------------------------------------------------

@test "the hash of holders is renewed only for a token that it lists, and only if its header is whole" {
    acquire_share A 6h
    hash=$(key_of sharers)
    writes_nothing stage_gives $NO sharers B '' 12
    for field in group count limits cuts; do
        value=$(cli hget "$hash" $field)
        cli hdel "$hash" $field
        writes_nothing stage_gives $NO sharers A "$ID" 12
        if [[ $field == @(group|cuts) ]]; then
            cli hset "$hash" $field damaged
            writes_nothing stage_gives $NO sharers A "$ID" 12
        fi
        cli hset "$hash" $field "$value"
    done
    stage_gives $YES sharers A "$ID" 12
    key_lasts sharers 18
}

@test "a renewal needs the share's request ID or none, and only a reset counts as a revocation" {
    acquire_share A 6h
    writes_nothing stage_gives $NO sharers A other 12
    for id in "$ID" ''; do stage_gives $YES sharers A "$id" 12; done
    [ "$(cli hget "$(key_of sharers)" cuts)" = 0 ]
    stage_gives $YES sharers A other 2 reset
    [ "$(cli hget "$(key_of sharers)" cuts)" = 1 ]
}

@test "the renewal of the hash of holders reports their number and their smallest limit, or 0 if none has a limit" {
    acquire_share A 6h
    stage_gives $YES sharers A '' 12
    [ "${REPLIED[*]:5:2}" = "group 1 0 $((12 * HOUR_MS)) 0" ]
    acquire_share B 6h --slots 5
    acquire_share C 6h --slots 7
    stage_gives $YES sharers A '' 12
    [ "${REPLIED[*]:5:2}" = "group 3 5 $((12 * HOUR_MS)) 0" ]
}

# --- the lock's key ----------------------------------------------------------------------------

@test "the key of a shared lock is renewed only if it has the group's marker and would expire before the share" {
    acquire_share A 6h
    MARKER=vlock:shared:earlier writes_nothing stage_gives $NO marker A "$ID" 12
    writes_nothing stage_gives $YES marker A "$ID" 2
    stage_gives $YES marker A "$ID" 12
    key_lasts marker 16
}

@test "with the flag touch, the key of a shared lock is written although it keeps its value and TTL" {
    acquire_share A 6h
    before=$(write_count)
    stage_gives $YES marker A '' 2 touch
    (($(write_count) > before))
    held_by "$K" "$MARKER"
    key_lasts marker 8
}

# --- the lease of --pause-unless-done ----------------------------------------------------------

acquire_armed() { gives 0 -q acquire --token A -t 6h --pause-unless-done 10h "$K"; }
armed_lease_lasts() { is_hours "$1" $(($(cli hget "$(key_of armed)" unless | cut -d' ' -f3) - EPOCHSECONDS * 1000)); }

@test "a renewal only lengthens a lease with --pause-unless-done, and a reset also shortens it" {
    acquire_armed
    stage_gives $YES armed A '' 12
    reply_lasts 12
    armed_lease_lasts 12
    stage_gives $YES armed A '' 2
    reply_lasts 12
    armed_lease_lasts 12
    stage_gives $YES armed A '' 2 reset
    reply_lasts 2
    armed_lease_lasts 2
}

@test "with the flag look, a lease with --pause-unless-done is reported and not written" {
    acquire_armed
    for flags in look reset,look; do
        writes_nothing stage_gives $YES armed A '' 12 $flags
        reply_lasts 6
    done
}

@test "the lease in the fence hash is not renewed for another token, or for a grant without --pause-unless-done" {
    acquire_armed
    writes_nothing stage_gives $NO armed B '' 12
    [ -z "${REPLIED[3]}" ]
    gives 0 release --token A "$K"
    gives 0 -q acquire --token A -t 6h "$K"
    writes_nothing stage_gives $NO armed A '' 12
    [ -z "${REPLIED[3]}" ]
}

@test "an expired lease with --pause-unless-done is not renewed, and the reply has the rest of its pause" {
    acquire_armed
    read -r fence holder _ pause_ms pause_token < <(cli hget "$(key_of armed)" unless)
    cli hset "$(key_of armed)" unless "$fence $holder $((EPOCHSECONDS * 1000 - 3 * HOUR_MS)) $pause_ms $pause_token"
    writes_nothing stage_gives $NO armed A '' 12
    reply_lasts 7
    [ "${REPLIED[3]}" = "$pause_token" ]
}
