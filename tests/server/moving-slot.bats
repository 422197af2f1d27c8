#!/usr/bin/env bats
# Calls the Lua scripts directly on cluster nodes: with shard channels in the
# lock's slot, and with fewer keys during a slot migration.
# also on: redis newest-valkey newest-redis

load ../lib/helpers
load ../lib/recipes
load ../lib/queues
load ../lib/holders

setup_file() {
    local kind programs
    kind=$(server_of_this_file)
    programs=$TESTS/../build/newest/${kind#newest-}/bin
    if [[ $kind == newest-* ]]; then
        [ -d "$programs" ] || skip "there is no $kind here"
        PATH=$programs:$PATH
    fi
    VLOCK_TEST_SERVER=${kind#newest-} start_cluster --replicas 0
}

# run_script PORT [asking|lasting] SCRIPT KEY_COUNT TOKEN ID MS WORDS [ARG...]: runs SCRIPT on $K, and prints the
# reply on one line. `asking` sends ASKING first. `lasting` extends the lock to ten minutes in the same transaction,
# because a hand-off expires after two seconds.
run_script() {
    local port=$1 before='' after='' first=1 keys stem
    case $2 in
    asking) before=ASKING first=2 && shift ;;
    lasting) before=MULTI after="PEXPIRE $K 600000"$'\nEXEC' first=4 && shift ;;
    esac
    stem=$(beside "$K" '')
    keys=("$K" "${stem}fence" "${stem}gone:$5" "${stem}queue" "${stem}waiters")
    {
        [ -z "$before" ] || echo "$before"
        jq -rn '$ARGS.positional | map(tojson) | join(" ")' --args -- \
            EVAL "$(joined "$2")" "$3" "${keys[@]:0:$3}" "${@:4:4}" '' "${@:8}"
        [ -z "$after" ] || echo "$after"
    } | "$SERVER-cli" -p "$port" | tail -n +$first | paste -sd' '
}

# script_reply_matches PATTERN ARG...: the reply to `run_script ARG...` matches the glob PATTERN.
script_reply_matches() {
    local answer
    answer=$(run_script "${@:2}")
    # shellcheck disable=SC2053 # a pattern
    [[ $answer == $1 ]] || { echo "${*:2}: $answer" && return 1; }
}

# hold_with_waiter: A holds $K on the node $SOURCE. B waits, and its messages go to the file `rung`.
hold_with_waiter() {
    BELL="0123456789abcdef{$(tag_of "$K")}" SOURCE=$(rig primary "$K")
    script_reply_matches '1 * A 10 * boot *' "$SOURCE" acquire 5 A a 600000 '' 0 '' 0 '' 0 - 0
    : >rung
    setpriv --pdeathsig KILL "$SERVER-cli" -p "$SOURCE" ssubscribe "vlock:bell:$BELL" >rung 2>&1 3>&- &
    LISTENER=$!
    until_true 30 has rung ssubscribe
    script_reply_matches '0 * A 2 * 0  1' "$SOURCE" acquire 5 B b 600000 bell 0 '' 0 '' 0 "$BELL" 0
}

end_listener() {
    kill "$LISTENER" 2>/dev/null || :
    wait "$LISTENER" || :
}

@test "a release notifies the waiter on a channel in the lock's slot, whatever braces the name has" {
    for K in "$K" "$K}b" "{}$K"; do
        hold_with_waiter
        script_reply_matches '1 * A 2 1 * B 1' "$SOURCE" peek 5 '' '' 0 '' 9
        script_reply_matches '1 *' "$SOURCE" lasting release 5 A a 0 ''
        until_true 30 has rung 'granted b'
        script_reply_matches '1 * B 10 boot *' "$SOURCE" confirm 2 B b 600000 ''
        script_reply_matches '1 * -2  0' "$SOURCE" break 5 B '' 0 ''
        end_listener
    done
}

@test "on a migration's source node, release and break with two keys free the lock and keep the queue" {
    for script in release break; do
        K=$K-$script
        hold_with_waiter
        rig begin-move "$K" >/dev/null
        script_reply_matches 'TRYAGAIN *' "$SOURCE" "$script" 5 A '' 0 ''
        script_reply_matches '0 * A 2' "$SOURCE" "$script" 2 X '' 0 ''
        script_reply_matches '1 * -2  0' "$SOURCE" "$script" 2 A '' 0 ''
        rig end-move "$K"
        is_free "$K"
        line_is "$K" b
        [ -z "$(cli hget "$(beside "$K" fence)" grant)" ]
        end_listener
    done
}

@test "during a migration a lock is renewed and read on either node, without creating unmigrated keys on the target" {
    K="$K}b"
    hold_with_waiter
    target=$(rig begin-move "$K")
    script_reply_matches '1 0 * A 0' "$SOURCE" renew 1 A a 700000 ''
    rig move-key "$K"
    script_reply_matches 'TRYAGAIN *' "$target" asking renew 2 A a 800000 ''
    script_reply_matches 'ASK *' "$SOURCE" renew 1 A a 800000 ''
    script_reply_matches '1 0 * A 0' "$target" asking renew 1 A a 800000 ''
    script_reply_matches '0 0 * A 0' "$target" asking renew 1 X a 900000 ''
    script_reply_matches '1 0 * A 0' "$target" asking reset 1 A '' 800000 ''
    script_reply_matches '1 0 * A 0 0  0' "$target" asking peek 1 '' '' 0 '' 9
    script_reply_matches '1 0 -2  0 0 *' "$SOURCE" list 0 '' '' 0 0 1000 "$K"
    rig move-key "$(beside "$K" fence)"
    script_reply_matches '1 [1-9]* A 10 boot *' "$target" asking renew 2 A a 800000 ''
    script_reply_matches '1 *' "$target" asking release 2 A '' 0 tell
    script_reply_matches '1 0 -2  0' "$target" asking peek 1 '' '' 0 ''
    rig end-move "$K" # MIGRATE refuses a key that is at the target already
    line_is "$K" b
    end_listener
}

# share_and_move N: $TOKEN has one of N shares of $K, and the slot begins to move.
share_and_move() {
    use_rig
    for _ in $(seq "$1"); do take --slots 2 -t 10m "$K"; done
    rig begin-move "$K" >/dev/null
}

@test "on a migration's source node, a share can be extended, released, broken and stopped, even the last one" {
    local name=$K shares
    for shares in 1 2; do
        for end in release break stop-break; do
            K=$name-$shares-$end
            share_and_move $shares
            gives 0 extend --replace --token "$TOKEN" "$K" 5m
            fence=$("$VLOCK_BIN" status --json "$K" | jq '[.holders[].fence] | max')
            [[ $end != stop* ]] || gives 75 stop --yes -w 0 --fence "$fence" "$K"
            case $end in
            release) gives 0 release --token "$TOKEN" "$K" ;;
            *) gives 0 break --yes --fence "$fence" "$K" ;;
            esac
            rig end-move "$K"
            [ "$("$VLOCK_BIN" status --json "$K" | jq '.holders | length')" = $((shares - 1)) ]
        done
    done
}

@test "on a migration's source node, stopping the run with the only share frees the lock" {
    use_rig
    enter A --slots 2 -t 10m "$K"
    rig begin-move "$K" >/dev/null
    gives 0 stop --yes "$K"
    goes 79 A
    rig end-move "$K"
    is_free "$K"
}

@test "the table of shares keeps its TTL after the only share is stopped" {
    use_rig
    take --slots 2 -t 10m "$K"
    gives 75 stop --yes -w 0 "$K"
    [ "$(cli pttl "$(beside "$K" shares)")" -gt 0 ]
}

@test "a withdrawal frees the lock during a migration if all five keys are still on the source node" {
    hold_with_waiter
    end_listener
    script_reply_matches '1 *' "$SOURCE" acquire 5 A a 600000 again 1 '' 0 '' 0 - 0
    rig begin-move "$K" >/dev/null
    script_reply_matches '1 * -2  0' "$SOURCE" withdraw 5 A a 0 ''
    rig end-move "$K"
    is_free "$K"
}

@test "the cluster ACL rule of server.md is enough during a slot migration" {
    local rule
    mapfile -t rule < <(documented_permissions)
    rig each acl setuser vlock on nopass resetchannels -@all '~*' '&vlock:*' "${rule[@]}" +asking '+cluster|slots'
    use_rig
    VLOCK_URL=${VLOCK_URL/:\/\//://vlock:any@}
    take -t 10m "$K"
    gives 0 list --names "$K"
    [ "$output" = "$K" ]
    rig begin-move "$K" >/dev/null
    rig move-key "$K"
    rig move-key "$(beside "$K" fence)"
    gives 0 release --token "$TOKEN" "$K"
    rig end-move "$K"
    is_free "$K"
}
