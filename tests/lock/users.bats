#!/usr/bin/env bats
# Who holds a lock or waits for it: the user is named whatever the note says, and is never guessed.
# also on: valkey quorum cluster sentinel

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/releases
load ../lib/session

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

ME=$(id -un)

# as_user NAME: writes ./NAME.sh, a vlock whose user has that name in /etc/passwd. NAME may have escapes of printf.
as_user() {
    unshare -rm true 2>/dev/null || skip 'no mount namespace can stand in for /etc/passwd'
    printf '%b:x:0:0::/:/bin/sh\n' "${2-$1}" >"$1.passwd"
    cat >"$1.sh" <<SCRIPT
#!/bin/sh
exec unshare -rm sh -c 'mount --bind "$PWD/$1.passwd" /etc/passwd && exec "\$@"' sh "$VLOCK_BIN" "\$@"
SCRIPT
    chmod +x "$1.sh"
}

# queue_up PROGRAM OPTION...: PROGRAM waits for $K in the background, and then holds it until there is a file `end`.
queue_up() {
    local before
    before=$("$VLOCK_BIN" status --json "$K" | jq .waiting)
    "$1" run -q -w 10m "${@:2}" "$K" -- sh -c 'until [ -e end ]; do sleep 0.05; done' 3>&- &
    WAITERS+=($!)
    until_true 30 shows "$K" ".waiting > $before"
}

let_waiters_finish() {
    touch end
    for pid in "${WAITERS[@]}"; do wait "$pid"; done
}

@test "status, list and a refusal name the holder's user beside a note, in CI, and with --token" {
    long=$(printf 'n%.0s' {1..128})
    while IFS='|' read -r variable option note; do
        K+=+
        observe env "$variable" "$VLOCK_BIN" acquire -t 10m "$option" "$K"
        is_so "$K" "all(.holder, .holders[]; .user == \"$ME\" and (.note // \"\") == \"$note\")"
        gives 0 status "$K"
        grep -qx "  user  *$ME" <<<"$output"
        gives 0 list "$K"
        [[ ${lines[1]} == *"  $ME${note:+: }$note"* ]]
        gives 0 list --json "$K"
        jq -e ".locks[0].holder.user == \"$ME\"" <<<"$output"
        gives 75 run -n "$K" -- true
        says "($ME${note:+: }$note)"
        gives 75 run -n --json "$K" -- true
        jq -e ".holder.user == \"$ME\"" <<<"$stderr"
        gives 79 release --token other "$K"
        says "($ME${note:+: }$note)"
    done <<TABLE
A=b|--note=testing a branch|testing a branch
A=b|--note=bob: testing|bob: testing
A=b|--note=$long|$long
A=b|--note=|
CI_JOB_URL=https://ci.example/7|-q|https://ci.example/7
A=b|--token=chosen|
TABLE
}

@test "a default note, which begins with the user, does not repeat the user" {
    gives 75 run "$K" -- env -i "VLOCK_URL=$VLOCK_URL" VLOCK_RESTART_GRACE=0 "$VLOCK_BIN" run -n "$K" -- true
    says "($ME: "
    hides "$ME: $ME"
}

@test "each waiter has its own user, and keeps it when it gets the lock" {
    as_user alice
    as_user bob
    take -t 10m --note first "$K"
    queue_up ./alice.sh --note hotfix
    queue_up ./bob.sh --note ''
    is_so "$K" ".holder.user == \"$ME\" and [.waiters[] | .user, .note] == [\"alice\", \"hotfix\", \"bob\", null]"
    gives 0 status "$K"
    [[ $output == *' 1.  '*'(alice: hotfix)'*' 2.  '*'(bob)'* ]]
    gives 0 queue "$K"
    [ "$(awk '{ print $3 }' <<<"$output" | xargs)" = 'USER alice bob' ]
    gives 0 release --token "$TOKEN" "$K"
    until_true 30 shows "$K" '.holder.note == "hotfix"'
    is_so "$K" '.holder.user == "alice" and .waiters[0].user == "bob"'
    let_waiters_finish
}

@test "each holder of a shared lock has its own user" {
    ! on_quorum || skip 'a quorum has no shares'
    as_user alice
    ./alice.sh acquire -t 5m -s --note reads "$K"
    take -t 10m -s --note reads "$K"
    is_so "$K" "[.holders[].user] == [\"alice\", \"$ME\"] and .holder.user == \"alice\""
    gives 0 status "$K"
    [[ $output == *'(alice: reads)'*"($ME: reads)"* ]]
    gives 75 run -n "$K" -- true
    says '(alice: reads)'
}

@test "a session's lock has its user" {
    session
    asks 0 acquired acquire --note why "$K"
    is_so "$K" ".holder.user == \"$ME\""
    hangs_up 0
}

@test "history names the user of a lock with a note that somebody else has broken, or that has expired" {
    ! on_quorum || skip 'a quorum keeps no events'
    as_user alice
    ./alice.sh acquire -t 10m --note broken "$K"
    gives 0 break --yes "$K"
    token=$(./alice.sh acquire -t 10m --note expired "$K")
    gives 0 extend --token "$token" --replace "$K" 1ms
    gives 0 run -w 10m "$K" -- true
    gives 0 history --json "$K"
    jq -e '[.events[] | select(.user == "alice").note] == ["expired", "broken"]' <<<"$output"
}

@test "a foreign client has no user, even after a holder or beside a waiter that has one" {
    on_server || skip 'only vlock writes to a local store'
    ! on_quorum || skip 'quorum.bats has the foreign keys of a quorum'
    take -t 10m "$K"
    cli set "$K" foreign px 600000
    queue_up "$VLOCK_BIN" --note waits
    is_so "$K" "(.holder | has(\"user\") and .user == null) and .waiters[0].user == \"$ME\""
    gives 0 status "$K"
    not grep '^  user' <<<"$output"
    gives 0 break --yes --foreign "$K"
    let_waiters_finish
}

@test "a server keeps no name once the lock is free, and a holder brings its name back after a flush" {
    [ "$STORE" = valkey ] || skip 'one server is enough'
    start_server valkey
    export VLOCK_URL=unix://$SOCK
    gives 0 run --note why "$K" -- true
    [ "$(cli hkeys "{$K}:vlock:fence" | grep -c ^user:)" = 0 ]
    "$VLOCK_BIN" run -q --note why "$K" -- sh -c ': >began; until [ -e end ]; do sleep 0.05; done' 3>&- &
    WAITERS=($!)
    until_true 30 test -e began
    cli flushall
    until_true 30 shows "$K" ".holder.user == \"$ME\""
    let_waiters_finish
}

@test "a user's name stays text" {
    as_user odd 'a\033[2J"##[e] b'
    ./odd.sh acquire -t 10m --note why "$K"
    queue_up ./odd.sh --note why
    is_so "$K" 'all(.holder, .waiters[]; .user == "a\u001b[2J\"##[e] b")'
    for words in status list queue 'wait -n'; do
        # shellcheck disable=SC2086 # words
        vlock $words "$K"
        [[ $output$stderr == *'[2J'* ]]
        hides $'\033' '##['
    done
    gives 0 break --yes "$K"
    let_waiters_finish
}

# from_ldap UID LOGNAME ARG...: runs vlock as a user who is not in /etc/passwd.
from_ldap() {
    unshare --map-user="$1" true 2>/dev/null || skip 'no user namespace can stand in for another user'
    observe unshare --map-user="$1" env LOGNAME="$2" "$VLOCK_BIN" "${@:3}"
}

@test "a user who is not in /etc/passwd is shown by LOGNAME, unless that is somebody else's name or no name" {
    from_ldap 1234567 alice@corp acquire -t 10m "$K"
    is_so "$K" '.holder.user == "alice@corp" and (.holder.note | startswith("alice@corp: "))'
    for name in root '' a:b $'a\nb' "$(printf %064d 0)"; do
        K+=+
        from_ldap 1234567 "$name" acquire -t 10m "$K"
        is_so "$K" '.holder.user == "uid 1234567"'
    done
    LOGNAME=alice@corp take -t 10m "$K-2"
    is_so "$K-2" ".holder.user == \"$ME\""
}

@test "LOGNAME names the maker of a pause, but does not decide who may shorten it" {
    from_ldap 1234567 alice@corp pause --for 9h "$K"
    is_so "$K" '.pause.user == "alice@corp"'
    from_ldap 1234568 alice@corp pause --for 1h "$K"
    is_so "$K" '.ttl_ms > 8 * 3600000'
    from_ldap 1234567 '' pause --for 5h "$K"
    is_so "$K" '.ttl_ms <= 5 * 3600000 and .pause.user == "uid 1234567"'
    from_ldap 1234567 alice@corp pause --for 1h "$K"
    is_so "$K" '.ttl_ms <= 3600000'
}

@test "a pause is shown with the user who has made it" {
    as_user alice
    ./alice.sh pause --for 1h --note why "$K"
    is_so "$K" '.holder.user == "alice"'
    gives 0 list "$K"
    hides 'alice: paused'
}

@test "a waiting pause shows its own time, and not that of the waiter that it has passed" {
    take -t 10m "$K"
    queue_up "$VLOCK_BIN"
    typed=$(date -u +%FT%T.%3NZ)
    "$VLOCK_BIN" pause -q --for 1h "$K" 3>&- &
    pause=$!
    until_true 30 shows "$K" '.waiting == 2'
    is_so "$K" ".waiters[] | select(.pid == $pause) | .since >= \"$typed\" and .user == \"$ME\""
    kill "$pause"
    gives 0 release --token "$TOKEN" "$K"
    let_waiters_finish
}

@test "the last release reads the same notes and users, and passes a user on in a hand-off" {
    use_release "$LAST"
    as_user alice
    VLOCK_BIN=$OLD as_user old
    token=$(./alice.sh acquire -t 10m --note first "$K")
    queue_up ./old.sh --note 'bob: second'
    queue_up "$VLOCK_BIN" --note third
    VLOCK_BIN=$OLD is_so "$K" '[.holder, .waiters[] | .note] == ["first", "bob: second", "third"]'
    is_so "$K" "[.holder, .waiters[] | .user] == [\"alice\", \"old\", \"$ME\"]"
    "$OLD" release --token "$token" "$K"
    until_true 30 shows "$K" '.holder.note == "bob: second"'
    is_so "$K" '.holder.user == "old"'
    kill "${WAITERS[0]}"
    unset 'WAITERS[0]'
    until_true 30 shows "$K" ".holder | .note == \"third\" and .user == \"$ME\""
    let_waiters_finish
}

# bats test_tags=same,server
@test "a client that hands an expired lock to a waiter is not told that the earlier holder's user has it" {
    [ "$STORE" = valkey ] || skip 'one server is enough for this script'
    as_user alice
    ./alice.sh acquire -t 10m --note first "$K" >/dev/null
    queue_up "$VLOCK_BIN" --note second
    waiter=$(pgrep -P "${WAITERS[0]}" -x lock-guard) || waiter=${WAITERS[0]}
    freeze "$waiter"
    cli del "$K"
    gives 75 acquire -n -t 1m "$K"
    says 'second)'
    hides alice
    kill -CONT "$waiter"
    let_waiters_finish
}
