#!/usr/bin/env bats
# vlock queue: the list of waiters, and what --promote, --remove and --clear do to them.
# ../server/queue-faults.bats has lost messages, reconnects and restarts.
# also on: valkey cluster! sentinel! quorum! old-redis dragonfly

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/releases
load ../lib/session

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# Overrides `waiting` of queues.bash, because in a quorum only one member has the queue.
waiting() { "$VLOCK_BIN" status --json -- "$1" | jq .waiting; }

steers() { ! on_quorum || skip 'a quorum only lists its waiters'; }

# name_of LABEL: prints the HOST:PID of the run LABEL.
name_of() { echo "$(uname -n):${WAITER[$1]}"; }

# name_at PLACE: prints the name that the table has for this place in the queue of $K.
name_at() { "$VLOCK_BIN" queue "$K" | awk -v place="$1" '$1 == place { print $2 }'; }

# queue_is LABEL...: exactly these runs wait for $K, in this order.
queue_is() {
    local label wanted=()
    for label; do wanted+=("${WAITER[$label]}"); done
    gives 0 queue --json "$K"
    [ "$(jq '.waiters[].pid' <<<"$output" | xargs)" = "${wanted[*]}" ]
}

# was_removed LABEL: the run has ended with 75, has named the operator, and has not run its command.
was_removed() {
    goes 75 "$1"
    has "err.$1" "removed from the queue by $(id -un) on $(uname -n)"
    not was_served "$1"
}

# pause_waits: starts a `vlock pause` of $K, whose PID is in ${WAITER[pause]}, and waits until it is queued.
pause_waits() {
    local before
    before=$(waiting "$K")
    declare -gA WAITER
    background "$VLOCK_BIN" pause --for 1h "$K"
    WAITER[pause]=$!
    until_true 20 wait_for_it "$K" $((before + 1))
}

# pass_through LABEL...: the runs get the lock in this order, and each ends before the next begins.
pass_through() {
    local label
    for label; do
        gets_in "$label"
        leave "$label"
    done
}

@test "the table lists the waiters in order, and the JSON has the waiters of status" {
    enter H "$K"
    line_up A --note 'nightly build' "$K"
    line_up B "$K"
    gives 0 queue "$K"
    [ -z "$stderr" ]
    [ "$(xargs <<<"${lines[0]}")" = 'PLACE WAITER USER WAITED NOTE' ]
    [[ ${lines[1]} =~ ^1\ +$(name_of A)\ +$(id -un)\ +[0-9][0-9.a-z]+\ +nightly\ build$ ]]
    [[ ${lines[2]} =~ ^2\ +$(name_of B)\  ]]
    [ "${#lines[@]}" = 3 ]
    gives 0 queue --json "$K"
    jq -e --arg name "$K" '.version == 1 and .name == $name and .waiting == 2' <<<"$output"
    [[ $(jq -r '.waiters[1].waiter' <<<"$output") == "$(name_of B)"/???????? ]]
    is_so "$K" ".waiters == $(jq -c .waiters <<<"$output")"
    leave H
    pass_through A B
    gives 0 queue "$K"
    prints ''
    says 'nobody is waiting'
    gives 0 queue --json "$K-unknown"
    jq -e '.waiting == 0 and .waiters == []' <<<"$output"
}

@test "a quorum refuses to promote, remove and clear" {
    on_quorum || skip 'this is no quorum'
    enter H "$K"
    line_up A "$K"
    for action in "--promote=$(name_of A)" "--remove=$(name_of A)" --clear; do
        gives 64 queue --yes "$action" "$K"
        says 'a quorum can only list its waiters'
    done
    leave H
    pass_through A
}

@test "a promoted waiter is next, keeps its time in the queue, and the others keep their order" {
    steers
    enter H "$K"
    for label in A B C D; do line_up $label "$K"; done
    gives 0 queue --json "$K"
    before=$output
    gives 0 queue --promote "$(name_of C)" "$K"
    says "promoted $(name_of C)" '2 waiters that came earlier will still run'
    gives 0 queue --promote "$(name_of A)" "$K"
    hides earlier
    gives 0 queue --promote "$(name_of D)" "$K"
    says '3 waiters that came earlier'
    gives 0 queue --promote "$(name_of C)" "$K"
    gives 0 queue --promote "$(name_of C)" "$K"
    says '2 waiters that came earlier'
    queue_is C D A B
    jq -e --argjson before "$before" '(.waiters | sort_by(.pid)) == ($before.waiters | sort_by(.pid))' <<<"$output"
    is_so "$K" ".holder.pid == ${WAITER[H]}"
    leave H
    pass_through C D A B
    served_are H C D A B
}

@test "a promoted waiter passes neither a waiting pause nor a pause" {
    steers
    enter H "$K"
    line_up A "$K"
    line_up B "$K"
    line_up C "$K"
    pause_waits
    gives 0 queue --promote "$(name_of B)" "$K"
    says '1 waiter that came earlier'
    queue_is pause B A C
    leave H
    ends 0 "${WAITER[pause]}"
    gives 0 queue --promote "$(name_of C)" "$K"
    queue_is C B A
    is_so "$K" .paused
    served_are H
    gives 0 resume "$K"
    pass_through C B A
}

@test "nobody is promoted where a lock is shared" {
    steers
    enter H --slots 2 "$K"
    line_up A "$K"
    line_up B "$K"
    gives 64 queue --promote "$(name_of B)" "$K"
    says 'could deadlock'
    leave H
    gets_in A
    line_up C --shared "$K"
    line_up D "$K"
    for label in C D; do gives 64 queue --promote "$(name_of $label)" "$K"; done
    queue_is B C D
    leave A
    pass_through B C D
    gives 0 history --json "$K"
    jq -e 'all(.events[]; .event == "run")' <<<"$output"
}

@test "a removed run gives up with 75 or the status of -E, even a quiet one, and is neither a skip nor a failure" {
    steers
    enter H "$K"
    line_up A --log log "$K"
    line_up B -E 0 "$K"
    line_up C -q -E 9 "$K"
    line_up D --json --latest "$K"
    line_up E "$K"
    for label in A B C D; do
        gives 0 queue --remove "$(name_of $label)" "$K"
        says "removed $(name_of $label)"
    done
    was_removed A
    jq -e '.outcome == "removed" and .status == 75' log
    goes 0 B
    has err.B 'removed from the queue by'
    goes 9 C
    has err.C 'removed from the queue by'
    was_removed D
    jq -se '.[-1] | .removed == true and .status == 75' err.D
    queue_is E
    is_so "$K" ".holder.pid == ${WAITER[H]} and .skips == 0 and .last_run == null"
    leave H
    pass_through E
    served_are H E
    on_server || [ -z "$(find "${STORE_URL#local:}" -name '.removed-*')" ]
}

@test "a holder, and a waiter that has left, are neither promoted nor removed" {
    steers
    enter H "$K"
    line_up A "$K"
    kill "${WAITER[A]}"
    goes 143 A
    for action in --promote --remove; do
        gives 79 queue $action "$(name_of H)" "$K"
        says 'has the lock already'
        gives 79 queue $action "$(name_of A)" "$K"
        says 'is not in the queue'
    done
    gives 0 queue --clear --yes "$K"
    says 'nobody is waiting'
    leave H
    gives 0 history --json "$K"
    jq -e '[.events[].event] == ["run"]' <<<"$output"
}

@test "acquire, a locked script, a session and a waiting pause can be removed" {
    steers
    enter H "$K"
    # shellcheck disable=SC2016 # the script expands this
    printf '%s\n' 'eval "$("$VLOCK_BIN" script "$1") exit 1"' 'touch ran' >script
    for command in "$VLOCK_BIN acquire -t 10m --token-file file" "$VLOCK_BIN acquire --keep-alive $$" 'sh script' \
        "$VLOCK_BIN pause --for 1h"; do
        # shellcheck disable=SC2086 # split into words on purpose
        background $command "$K"
        until_true 20 wait_for_it "$K" 1
        gives 0 queue --remove "$(name_at 1)" "$K"
        ends 75 $!
        has err "removed from the queue by $(id -un) on"
        [ ! -s out ]
    done
    [ ! -e ran ]
    [ ! -e file ]
    session --log log
    asks 0 acquired acquire "$K-other"
    tell 1 acquire "$K"
    until_true 20 wait_for_it "$K" 1
    gives 0 queue --remove "$(name_at 1)" "$K"
    hear 1
    [ "$status $word" = '75 busy' ]
    has err "removed from the queue by $(id -un) on"
    jq -se '.[-1].outcome == "removed"' log
    wait_for_it "$K" 0
    asks 0 yes owned "$K-other"
    tell 2 acquire "$K"
    until_true 20 wait_for_it "$K" 1
    leave H
    hear 2
    [ "$status" = 0 ]
    hangs_up 0
}

@test "a removed run with -l releases its other locks" {
    steers
    enter H "$K-2"
    AT=$K-2 line_up A -l "$K-1" -l "$K-2"
    gives 0 locked "$K-1"
    gives 0 queue --remove "$(name_of A)" "$K-2"
    was_removed A
    is_so "$K-1" '.held == false and .last_run == null'
    leave H
}

@test "an empty queue says that a job with -l may wait for another lock, and list shows that lock" {
    steers
    enter H "$K-1"
    AT=$K-1 line_up A -l "$K-1" -l "$K-2"
    for known in no yes; do
        [ $known = no ] || gives 0 run "$K-2" -- true
        gives 0 queue --clear --yes "$K-2"
        says 'job with -l may wait for another lock' "'vlock list'"
    done
    gives 0 list --json "$K-*"
    gives 0 queue --clear --yes "$(jq -r '.locks[] | select(.waiting > 0).name' <<<"$output")"
    was_removed A
    leave H
}

@test "a removed run with --take gives up all its slots and places, and the next waiter gets a slot" {
    steers
    enter H --slots 3 --take 2 "$K"
    arrive A --slots 3 --take 3 "$K"
    until_true 20 shows "$K" '.holding == 3 and .waiting == 2'
    line_up B --slots 3 "$K"
    [ "$(name_at 1) $(name_at 2)" = "$(name_of A) $(name_of A)" ]
    gives 0 queue --remove "$(name_of A)" "$K"
    was_removed A
    gets_in B
    is_so "$K" '.holding == 3 and .waiting == 0 and .skips == 0'
    leave H B
    gives 0 history --json "$K"
    jq -e '[.events[].event] == ["run", "run", "remove"] and .unseen == 0 and all(.events[]; .unseen == 0)' <<<"$output"
}

@test "when a writer is removed, the readers behind it join the holders" {
    steers
    enter H --shared "$K"
    line_up A "$K"
    line_up B --shared "$K"
    gives 0 queue --remove "$(name_of A)" "$K"
    was_removed A
    gets_in B
    leave H B
}

@test "a run with --any that is removed from one queue leaves the others" {
    steers
    enter H "$K"
    enter I "$K-2"
    line_up A --any "$K,$K-2"
    until_true 20 wait_for_it "$K-2" 1
    gives 0 queue --remove "$(name_of A)" "$K-2"
    was_removed A
    has err.A "$K-2: removed"
    wait_for_it "$K" 0
    is_so "$K" '.skips == 0'
    leave H I
}

@test "a suspended waiter that was removed does not take the lock that has become free" {
    steers
    [ "$STORE" != old-redis ] || skip 'a waiter that does not poll counts as dead'
    enter H "$K"
    enter I "$K-2"
    line_up A "$K"
    line_up B --any "$K,$K-2"
    until_true 20 wait_for_it "$K-2" 1
    stop_them A B
    gives 0 queue --clear --yes "$K"
    says 'removed 2 waiters'
    leave H I
    gives 0 forget --yes "$K"
    # Take the messages from the waiters of a local store.
    on_server || find "${STORE_URL#local:}" -name '.bell-*' -exec dd if={} of=/dev/null iflag=nonblock \; 2>/dev/null
    go_on A B
    was_removed A
    was_removed B
    is_so "$K" '.held == false'
    is_so "$K-2" '.held == false and .last_run.status == 0'
}

@test "--clear needs --yes without a terminal, and leaves the holder and a waiting pause alone" {
    steers
    enter H "$K"
    line_up A "$K"
    line_up B --shared "$K"
    pause_waits
    gives 64 queue --clear "$K" </dev/null
    says '2 waiting' 'add --yes'
    queue_is pause A B
    gives 0 queue --clear --yes "$K"
    was_removed A
    was_removed B
    queue_is pause
    gives 0 queue --clear "$K" </dev/null
    says 'only a pause is waiting'
    leave H
    ends 0 "${WAITER[pause]}"
    is_so "$K" .paused
}

# clear_on_terminal: starts `vlock queue --clear $K` on a terminal, and waits for its question.
clear_on_terminal() {
    rm -f keys screen
    mkfifo keys
    setpriv --pdeathsig KILL env SHELL=/bin/sh script -qefc "exec '$VLOCK_BIN' queue --clear $K" /dev/null \
        <keys >screen 2>&1 3>&- &
    TERMINAL=$!
    exec 7>keys
    until_true 20 has screen 'y/N'
}

@test "--clear shows the waiters and asks, and spares those that arrive meanwhile" {
    steers
    enter H "$K"
    line_up A --note old-build "$K"
    clear_on_terminal
    has screen "$(name_of A)"
    has screen old-build
    echo n >&7
    ends 75 "$TERMINAL"
    queue_is A
    clear_on_terminal
    line_up B "$K" 7>&-
    echo y >&7
    ends 0 "$TERMINAL"
    was_removed A
    queue_is B
    leave H
    pass_through B
}

@test "waiters that HOST:PID does not tell apart have longer names" {
    steers
    enter H "$K"
    line_up A --token "vl1:$(printf %032d 1):0:1:github-actions:run-1" "$K"
    line_up B --token "vl1:$(printf %032d 2):0:1:github-actions:run-2" "$K"
    line_up C --token a-secret-of-its-own "$K"
    gives 0 queue "$K"
    [[ $output != *secret* ]]
    gives 64 queue --remove github-actions:1 "$K"
    says 'several waiters'
    [[ $(name_at 2) == github-actions:1/* ]]
    gives 0 queue --json "$K"
    mapfile -t names < <(jq -r '.waiters[].waiter' <<<"$output")
    [ "${names[*]}" = "$(name_at 1) $(name_at 2) $(name_at 3)" ]
    gives 0 queue --remove "${names[1]}" "$K"
    was_removed B
    [ "$(name_at 1)" = github-actions:1 ]
    gives 0 queue --promote "${names[0]}" "$K"
    gives 0 queue --promote "$(name_at 2)" "$K"
    leave H
    pass_through C A
}

@test "each action leaves an event with the operator's name" {
    steers
    enter H "$K"
    for label in A B C; do line_up $label "$K"; done
    gives 0 queue --promote "$(name_of B)" "$K"
    SUDO_USER=alice gives 0 queue --remove "$(name_of A)" "$K"
    goes 75 A
    has err.A "removed from the queue by $(id -un)(alice) on"
    gives 0 queue --clear --yes "$K"
    goes 75 B C
    leave H
    gives 0 history --json "$K"
    jq -e --arg user "$(id -un)" --arg host "$(uname -n)" --arg waiter "$(name_of B)" '
        (.events | map(select(.event != "run"))) as $actions | (.events | length) == 4 and
        ($actions | map([.event, .user, .sudo_user, .host]) ==
            [["clear", $user, null, $host], ["remove", $user, "alice", $host], ["promote", $user, null, $host]]) and
        ($actions[2].note | endswith($waiter)) and .unseen == 0 and all(.events[]; .unseen == 0)' <<<"$output"
    gives 0 history "$K"
    grep -E "promote +$(uname -n) +$(id -un) " <<<"$output"
}

@test "texts from the store stay text in the table, the JSON and the removed waiter's message" {
    steers
    enter H "$K"
    line_up A --token "vl1:$(printf %032d 1):1:7:a%1B%5B2J%0Ab:%25s%E2%80%AE%22" "$K"
    gives 0 queue "$K"
    [ "${#lines[@]}" = 2 ]
    [[ $output != *[$'\e\u202e']* ]]
    gives 0 queue --json "$K"
    jq -e '.waiters | length == 1' <<<"$output"
    SUDO_USER=$'%n\e[2J\nvlock: b' gives 0 queue --remove "$(name_at 1)" "$K"
    goes 75 A
    has err.A '%n'
    not has err.A $'\e'
    not grep '^vlock: b' err.A
    leave H
}

@test "the last release hands the lock to a promoted waiter, and never to a removed one" {
    steers
    use_release "$LAST"
    PROGRAM=$OLD enter H "$K"
    PROGRAM=$OLD line_up A "$K"
    PROGRAM=$OLD line_up B "$K"
    line_up C "$K"
    since=$("$VLOCK_BIN" queue --json "$K" | jq '.waiters[2].since')
    [ "$STORE" = old-redis ] || stop_them A
    gives 0 queue --remove "$(name_of A)" "$K"
    gives 0 queue --promote "$(name_of C)" "$K"
    PROGRAM=$OLD line_up D "$K"
    old is_so "$K" "[.waiters[].pid] == [${WAITER[C]}, ${WAITER[B]}, ${WAITER[D]}] and .waiters[0].since == $since"
    old gives 0 history "$K"
    hides damage
    leave H
    pass_through C B D
    [ "$STORE" = old-redis ] || go_on A
    was_removed A
    served_are H C B D
}

@test "mistakes on the command line are explained" {
    gives 64 queue --promote a:1 --remove a:2 "$K"
    says 'use one of them'
    gives 64 queue --remove a:1 --clear "$K"
    gives 64 queue --remove 4242 "$K"
    says 'use HOST:PID'
    gives 64 cancel "$K"
    says 'vlock queue --remove HOST:PID NAME'
    gives 64 run --priority 1 "$K" -- true
    says 'vlock queue --promote HOST:PID NAME'
}
