#!/usr/bin/env bats
# A quorum of five real servers: every command, and what holds while members fail. cli/members.bats has
# its URLs, its logins and doctor.
# shellcheck disable=SC2016,SC2030,SC2031 # CMD expands its own variables; each test has its own

load ../lib/helpers
load ../lib/queues
load ../lib/crowds
load ../lib/session

# five [OPTION...]: this test's quorum. M has the ports of its members, in vlock's order.
five() {
    export STORE=quorum
    start_quorum "$@"
    use_rig
    mapfile -t M < <(rig nodes)
}

# is_on KEY PORT...: the key is on these running members, and on no other. vlock goes on when a majority
# has answered, so the other members may be late.
is_on() { [ "$(rig having "$1" | xargs)" = "${*:2}" ]; }
comes_to() { until_true 10 is_on "$@"; }

# put VALUE PORT...: another client's lock $K on these members.
put() {
    local port
    for port in "${@:2}"; do [ "$(rig on "$port" set "$K" "$1" px 600000)" = OK ]; done
}

# --- the commands ----------------------------------------------------------------------------

@test "the token commands, status, list, wait and break" {
    five
    take -t 10m --note deploy "$K"
    held_by "$K" "$TOKEN"
    gives 75 acquire -n "$K"
    says deploy
    gives 0 owned --token "$TOKEN" "$K"
    gives 1 owned --token other "$K"
    gives 0 locked "$K"
    gives 0 extend --token "$TOKEN" "$K" 10m
    gives 0 status --json "$K"
    json_has --arg url "$RIG_URL" '.held and .ttl_ms > 600000 and .fence > 0 and .store == $url'
    gives 0 reacquire -t 5m --token "$TOKEN" "$K"
    gives 0 list --json
    json_has --arg name "$K" '.complete and (.locks | length == 1) and
        (.locks[0] | .name == $name and .ttl_ms <= 300000)'
    gives 79 release --token other "$K"
    waits_out 75 wait "$K"
    background "$VLOCK_BIN" wait "$K"
    gives 0 release --token "$TOKEN" "$K"
    ends 0 $!
    is_free "$K"
    gives 1 locked "$K"
    gives 79 extend --token "$TOKEN" "$K" 1m
    take -t 10m "$K"
    gives 0 break --yes "$K"
    is_free "$K"
    gives 79 release --token "$TOKEN" "$K"
}

@test "run: CMD has the lock and the URLs, waiters follow, and a break stops CMD" {
    five
    gives 3 run "$K" -- sh -c '"$VLOCK_BIN" owned "$K" && "$VLOCK_BIN" run --reenter "$K" -- \
        sh -c "echo \$VLOCK_URL; exit 3"'
    prints "$RIG_URL"
    is_free "$K"
    hold
    serve_later A -t 10m
    serve_later B -t 10m
    until_true 20 has_waiters 2
    let_go
    served_somehow H A B
    rm served
    hold
    gives 0 break --yes "$K"
    ends 79 "${WAITER[H]}"
}
has_waiters() { [ "$("$VLOCK_BIN" status --json "$K" | jq .waiting)" = "$1" ]; }

@test "run -l holds several locks, and takes none if one is busy" {
    five
    gives 0 run --slots 1 -l "$K-b" "$K-a" -- "$VLOCK_BIN" list --names
    prints "$K-a"$'\n'"$K-b"
    take -t 10m "$K-b"
    gives 75 run -n -l "$K-b" "$K-a" -- touch ran
    [ ! -e ran ]
    is_free "$K-a"
}

@test "a session holds, renews and releases, and hears of a loss" {
    five
    session
    asks 0 acquired acquire -t 10m "$K"
    asks 0 acquired acquire -t 10m "$K-2"
    gives 75 acquire -n "$K"
    asks 0 yes owned "$K"
    asks 0 held status "$K"
    rig kill "${M[0]}" "${M[3]}"
    asks 0 extended extend "$K" 1m
    asks 0 reset reacquire "$K"
    gives 0 break --yes "$K-2"
    hear '!lost'
    asks 79 lost release "$K-2"
    asks 0 released release "$K"
    asks 0 acquired acquire "$K"
    hangs_up 0
    is_free "$K"
}

# breaks_in_turn: the holder hears of a break at the first member, and asks the others while the break
# is still on its way to them.
breaks_in_turn() {
    local round
    for round in $(seq "$(rounds 20 100)"); do
        asks 0 acquired acquire -t 1h "$K-$1-$round"
        gives 0 break --yes "$K-$1-$round"
        hear '!lost'
        asks 79 lost release "$K-$1-$round"
        comes_to "$K-$1-$round"
    done
}

# bats test_tags=all
@test "a break that races with the holder's renewal stops the holder, and leaves nothing" {
    five
    session
    breaks_in_turn all
    rig kill "${M[0]}" "${M[3]}"
    breaks_in_turn three
    hangs_up 0
}

# bats test_tags=all
@test "a keeper renews while two members are dead, and releases when its owner ends" {
    five
    keep_alive -t 15s
    rig kill "${M[0]}" "${M[1]}"
    until_true 10 expires_after "${M[4]}" "$(rig on "${M[4]}" pexpiretime "$K")"
    gives 0 owned --token-file token "$K"
    kill "$OWNER"
    await_keepers
    is_on "$K"
}
expires_after() { (($(rig on "$1" pexpiretime "$K") > $2)); }

# bats test_tags=all
@test "after a SIGKILL of the guard, vlock releases on the members" {
    five
    for option in --note=plain --token=given; do
        without served
        hold "$option"
        kill -KILL "$(pgrep -P "${WAITER[H]}" -x lock-guard)"
        until_true 30 is_over "${WAITER[H]}"
        is_free "$K"
    done
}

# bats test_tags=all
@test "after a SIGKILL of the guard, another's lock with the same token stays" {
    five
    background "$VLOCK_BIN" run --token same -t 1h --on-lost warn "$K" -- sh -c 'touch began; exec sleep 600'
    front=$!
    until_true 30 test -e began
    guard=$(pgrep -P "$front" -x lock-guard)
    kill -STOP "$guard"
    gives 0 break --yes "$K"
    gives 0 acquire --token same -t 10m "$K"
    kill -KILL "$guard"
    until_true 30 is_over "$front"
    held_by "$K" same
}

@test "what a quorum cannot do is 64, and nothing is taken" {
    five --members 3
    for option in --shared --slots=2 --once=1h --latest --preempt; do
        gives 64 run "$option" "$K" -- touch ran
        says quorum
    done
    [ ! -e ran ]
    for options in '-t none' '--shared' '--slots 2' '--min-replicas 1'; do
        # shellcheck disable=SC2086 # words
        gives 64 acquire $options "$K"
        says quorum
    done
    gives 64 reacquire --recover -t 1m --token lost "$K"
    says quorum
    gives 64 stop --yes "$K"
    says quorum
    session
    asks 64 usage acquire -t none "$K"
    asks 64 usage acquire -s "$K"
    hangs_up 0
    [ "$(rig each dbsize | sort -u)" = 0 ]
    VLOCK_MIN_REPLICAS=2 gives 0 run "$K" -- true
}

# --- members that fail -----------------------------------------------------------------------

# serves_without FAULT PORT PORT: a vlock that waited for a frozen member would never end here.
serves_without() {
    local patient=(--connect-timeout 1h --reply-timeout 1h)
    rig "$@"
    K=$K-$1-$2-$3 # a member that wakes up carries out what it was sent
    take "${patient[@]}" -t 10m "$K"
    gives 75 acquire "${patient[@]}" -n "$K"
    gives 0 extend "${patient[@]}" --token "$TOKEN" "$K" 1m
    gives 0 status "${patient[@]}" "$K"
    gives 0 release "${patient[@]}" --token "$TOKEN" "$K"
    gives 0 run "${patient[@]}" -n "$K" -- true
    rig heal
}

@test "the first two members may be frozen, and the last two dead" {
    five
    K=$K serves_without freeze "${M[0]}" "${M[1]}"
    K=$K serves_without kill "${M[3]}" "${M[4]}"
}

# bats test_tags=all
@test "any two members may be dead, frozen or cut off" {
    five
    for fault in kill freeze cut-off; do
        for pair in 01 02 03 04 12 13 14 23 24 34; do
            K=$K serves_without $fault "${M[${pair:0:1}]}" "${M[${pair:1}]}"
        done
    done
}

# bats test_tags=all
@test "list and break do without two members" {
    five
    rig freeze "${M[0]}"
    rig kill "${M[2]}"
    take -t 10m "$K"
    gives 0 list --names
    prints "$K"
    gives 0 break --yes "$K"
    is_on "$K"
}

@test "without three members no command succeeds, and acquire leaves nothing on the other two" {
    five
    take -t 10m "$K-held"
    rig kill "${M[0]}" "${M[2]}" "${M[4]}"
    gives 69 run -n "$K" -- touch ran
    says '2 of 5' '3 are needed' "${M[0]}" "${M[2]}" "${M[4]}"
    [ ! -e ran ]
    comes_to "$K"
    for command in locked status; do gives 69 $command "$K"; done
    gives 69 list
    gives 69 extend --token "$TOKEN" "$K-held" 1m
}

# bats test_tags=all
@test "with three members frozen, acquire gives up at the end of -w" {
    five
    rig freeze "${M[1]}" "${M[2]}" "${M[3]}"
    gives 69 acquire -w 2s --reply-timeout 2s "$K"
    comes_to "$K"
    rig heal
    gives 0 run -w 2m "$K" -- true
}

# bats test_tags=all
@test "with three members cut off, CMD is stopped while they still keep the lease" {
    five
    cat >job <<SH
trap '$SERVER_KIND-cli -s "$RIG/${M[0]}/sock" pttl "$K" >left; exit' TERM
touch began
while :; do sleep 0.1; done
SH
    background "$VLOCK_BIN" run -t 18s --kill-after 6s "$K" -- sh job
    until_true 30 test -e began
    comes_to "$K" "${M[@]}"
    rig cut-off "${M[@]:0:3}"
    ends 79 $!
    (($(<left) > 0))
}

# bats test_tags=all
@test "a waiter gets the lock although the member where it waits dies, or freezes" {
    five
    for fault in kill freeze; do
        without served
        hold
        serve_later A -t 10m
        until_true 20 has_waiters 1
        rig $fault "${M[0]}"
        let_go
        served_somehow H A
        rig heal
        K=$K-again
    done
}

@test "a member that has missed a release blocks the lock when another one dies: it is split" {
    five --members 3 --durable
    take -t 10m "$K"
    put "$TOKEN" "${M[2]}"
    rig cut-off "${M[2]}"
    gives 0 release --token "$TOKEN" "$K"
    rig heal
    rig kill "${M[0]}"
    gives 75 acquire -v -n "$K"
    says split "127.0.0.1:${M[0]}"
    gives 0 break --yes "$K"
    gives 0 run -n "$K" -- true
}

@test "the next holder replaces what a member has kept of a released lock, but no other grant" {
    five --durable
    hold -t 1h
    until_true 10 has_adopted "${M[4]}"
    rig cut-off "${M[4]}"
    let_go
    served_somehow H
    rig heal
    comes_to "$K" "${M[4]}"
    gives 0 acquire -u "$(rig plain-url "${M[3]}")" -t 10m --token first-round "$K"
    rm served
    hold -t 10m
    until_true 10 has_value "${M[4]}" "$(rig on "${M[0]}" get "$K")"
    (($(rig on "${M[4]}" pttl "$K") <= 600000))
    has_value "${M[3]}" first-round
    rig kill "${M[0]}"
    let_go
    served_somehow H
    comes_to "$K" "${M[3]}"
}
has_adopted() { [ "$(rig on "$1" hexists "{$K}:vlock:fence" adopted)" = 1 ]; }
has_value() { [ "$(rig on "$1" get "$K")" = "$2" ]; }

@test "a holder goes on if two members lose its lock, and is stopped if three do" {
    five
    hold
    comes_to "$K" "${M[@]}"
    put other "${M[0]}" "${M[1]}"
    gives 0 owned --token "$(rig on "${M[4]}" get "$K")" "$K"
    not is_over "${WAITER[H]}"
    put other "${M[2]}"
    ends 79 "${WAITER[H]}"
    comes_to "$K" "${M[@]:0:3}"
}

# bats test_tags=all
@test "a holder repairs each member that restarts empty, so that restarts do not add up" {
    five
    hold -t 15s
    comes_to "$K" "${M[@]}"
    gives 0 status --json "$K"
    fence=$(jq .fence <<<"$output") token=$(value_of "$K")
    for port in "${M[@]}"; do
        rig restart "$port"
        comes_to "$K" "${M[@]}"
        [ "$(rig on "$port" get "$K")" = "$token" ]
    done
    gives 75 acquire -n "$K"
    gives 0 status --json "$K"
    json_has ".fence == $fence"
    let_go
    served_somehow H
}

# bats test_tags=all
@test "fences grow although the clock of one member is 5 s ahead, and that member comes and goes" {
    five
    rig set-clock "${M[0]}" 5
    (($(rig on "${M[0]}" time | head -1) >= $(date +%s) + 1))
    for round in 1 2 3; do
        rig cut-off "${M[3]}" "${M[4]}"
        gives 0 run "$K" -- sh -c 'echo "ahead $VLOCK_FENCE" >>served'
        rig heal
        rig cut-off "${M[0]}" "${M[round % 2 + 1]}"
        gives 0 run "$K" -- sh -c 'echo "behind $VLOCK_FENCE" >>served'
        rig heal
    done
    [ "$(wc -l <served)" = 6 ]
    fences_grow
}

# --- votes -----------------------------------------------------------------------------------

@test "a split vote gives nobody the lock, and a waiter has it once a majority is free" {
    five
    put "vl1:$(printf %032d 1):1:1:a:" "${M[0]}" "${M[1]}"
    put "vl1:$(printf %032d 2):1:1:b:" "${M[2]}" "${M[3]}"
    gives 75 acquire -n "$K"
    comes_to "$K" "${M[@]:0:4}"
    gives 0 list
    [[ $output == *split* ]]
    serve_later A -t 10m
    for port in "${M[2]}" "${M[3]}"; do rig on "$port" del "$K"; done
    served_somehow A
}

# contend LABEL: five runs on $K, each of which adds one to the file `count`.
contend() {
    setpriv --pdeathsig KILL sh -ec 'for _ in 1 2 3 4 5; do "$VLOCK_BIN" run "$K" -- sh -ec "
        mkdir inside; echo $1 \$VLOCK_FENCE >>served; sleep 0.02; rmdir inside"; done' sh "$1" 3>&- &
    CONTENDERS+=($!)
}

# bats test_tags=all
@test "clients that reach different members take turns" {
    five
    for client in 0 1 2 3 4; do
        # To each client two members are out of reach: they do not know its password.
        urls=$(for i in 0 1 2 3 4; do
            ((i == client || i == (client + 1) % 5)) && login=nobody:wrong@ || login=
            echo "valkey://${login}127.0.0.1:${M[i]}"
        done)
        VLOCK_URL=$urls contend "$client"
    done
    for pid in "${CONTENDERS[@]}"; do ends 0 "$pid"; done
    [ "$(wc -l <served)" = 25 ]
    fences_grow
}

# holds_with_three: $TOKEN has the lock on the first three members only. Then the third one restarts.
holds_with_three() {
    rig cut-off "${M[3]}" "${M[4]}"
    take -t 10m "$K"
    rig heal
    is_on "$K" "${M[@]:0:3}"
    rig restart "${M[2]}"
}

@test "the double vote: a member that restarts empty within the TTL lets a second holder in" {
    five
    holds_with_three
    first=$TOKEN
    take -w 5m "$K"
    held_by "$K" "$TOKEN"
    gives 79 extend --token "$first" "$K" 1m
}

# bats test_tags=all
@test "no double vote if the member keeps its data" {
    five --durable
    holds_with_three
    gives 75 acquire -n "$K"
    waits_out 75 acquire "$K"
    gives 0 extend --token "$TOKEN" "$K" 1m
}

@test "one server under two names never votes twice" {
    five --members 3
    rig kill "${M[1]}"
    export VLOCK_URL="valkey://127.0.0.1:${M[0]} unix://$RIG/${M[0]}/sock?db=1 valkey://127.0.0.1:${M[1]}"
    gives 78 run -n "$K" -- touch ran
    says 'same server'
    [ ! -e ran ]
    comes_to "$K"
}

# bats test_tags=all
@test "without INFO, two names of one database give one grant" {
    five --members 3
    rig kill "${M[1]}"
    rig on "${M[0]}" acl setuser default -info
    export VLOCK_URL="valkey://127.0.0.1:${M[0]} unix://$RIG/${M[0]}/sock valkey://127.0.0.1:${M[1]}"
    gives 75 run -n "$K" -- touch ran
    [ ! -e ran ]
    comes_to "$K"
}

# bats test_tags=all
@test "a node of a cluster is no member" {
    start_cluster --shards 1 --replicas 0
    node=$(rig plain-url "$PORT")
    five --members 3
    rig kill "${M[1]}"
    VLOCK_URL="$node $(rig plain-url "${M[0]}") $(rig plain-url "${M[1]}")" gives 78 run -n "$K" -- touch ran
    says "$node is a node of a cluster"
    [ ! -e ran ]
}
