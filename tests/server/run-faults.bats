#!/usr/bin/env bats
# Runs that need several requests for their locks (-l, --any, --take, --overlap, steps), when the server refuses
# one of those requests, or a signal arrives before its reply.
# bats file_tags=asan

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store valkey; }

# permit PATTERN: lets the user in USER_URL use only the keys that contain PATTERN, also on open connections.
permit() {
    cli acl setuser "$K" on '>password' resetkeys "~*$1*" '&*' +@all
    USER_URL=redis://$K:password@127.0.0.1:$PORT
}

# run_with_fault RULE ARG...: starts `vlock run ARG... -- touch ran` behind a proxy with this rule, and sets RUN to
# its PID. Request 1 is HELLO. A first run loads the scripts, so that no request is sent twice.
run_with_fault() {
    [ -n "${PROXY-}" ] || start_proxy
    gives 0 run --prefix first: -t 1h "${@:2}" -- true
    rule "$1"
    background "$VLOCK_BIN" run -u "$PROXY_URL" --reply-timeout 10m -t 1h "${@:2}" -- touch ran
    RUN=$!
    until_true 30 has "$PROXY/log" fired
}

ends_without_command() { ends "$1" "$RUN" && [ ! -e ran ]; }

# --- refused requests ------------------------------------------------------------------------

@test "--any exits with 77 and takes no lock if it may not read one of its locks" {
    permit "$K-a"
    gives 77 run -u "$USER_URL" --any "$K-a,$K-b" -- touch ran
    says "$K-b"
    [ ! -e ran ]
    is_free "$K-a"
}

@test "--any with -n reports a refused acquire with 77, and not as busy" {
    run_with_fault 'instead 4 NOPERM no' -n --any "$K-a,$K-b"
    ends_without_command 77
}

@test "--take with -n reports a refused read of the semaphore with 77, and not as busy" {
    permit nothing
    gives 77 run -u "$USER_URL" -n --slots 3 --take 2 "$K" -- true
}

@test "--take releases its first slot if the request for the second is refused" {
    run_with_fault 'instead 3 NOPERM no' --slots 3 --take 2 "$K"
    ends_without_command 77
    is_free "$K"
}

@test "--take with --reenter does not run if it cannot check each slot of its caller" {
    start_proxy
    inner=("$VLOCK_BIN" run -u "$PROXY_URL" --reenter --slots 3 --take 2 "$K" --)
    gives 0 run -t 1h --slots 3 --take 2 "$K" -- "${inner[@]}" true # loads the scripts
    : >"$PROXY/log"
    gives 0 run -t 1h --slots 3 --take 2 "$K" -- "${inner[@]}" true
    rule "instead $(grep -cv '^error' "$PROXY/log") NOPERM no" # the last request
    gives 77 run -t 1h --slots 3 --take 2 "$K" -- "${inner[@]}" touch ran
    [ ! -e ran ]
}

@test "-l does not begin again if it cannot release a lock without expiry, and names that lock" {
    take -t 1h "$K-c"
    permit "$K"
    AT=$K-c line_up A -u "$USER_URL" -t none -l "$K-a" -l "$K-b" -l "$K-c"
    permit "$K-[ac]"
    gives 0 break --yes "$K-a"
    goes 77 A
    not was_served A
    has err.A "$K-b could not be released"
}

@test "-l does not rely on a lock whose release during a pause has failed" {
    take -t 1h "$K-b"
    permit "$K"
    AT=$K-b line_up A -u "$USER_URL" -v -t 1h -l "$K-a" -l "$K-b"
    permit "$K-b"
    gives 0 release --pause 1h --token "$TOKEN" "$K-b"
    until_true 30 has err.A 'releasing the other locks'
    gives 0 resume "$K-b"
    goes 77 A
    not was_served A
    is_free "$K-b"
}

# choose_first_lock: the run A waits for two locks and gets the first. It cannot leave the second one's queue,
# because a withdrawal uses EVAL.
choose_first_lock() {
    gives 0 run --any "$K-a,$K-b" -- true # loads the scripts
    take -t 1h "$K-b"
    take -t 1h "$K-a"
    permit "$K"
    AT=$K-b line_up A -u "$USER_URL" -t 1h --any "$K-a,$K-b"
    cli acl setuser "$K" -eval
    gives 0 release --token "$TOKEN" "$K-a"
    gets_in A
    until_true 30 was_refused
}
was_refused() { cli acl log | grep -qx "$K"; }

@test "--any withdraws a request again if the first withdrawal has failed" {
    choose_first_lock
    permit "$K"
    leave A
    [ -z "$(line_of "$K-b")" ]
    not has err.A withdrawn
}

@test "--any warns, and keeps the command's status, if each withdrawal fails" {
    choose_first_lock
    leave A
    has err.A "$K-b: the request for the lock could not be withdrawn"
}

@test "after kill -9 of lock-guard, vlock warns if it cannot withdraw the request" {
    run_with_fault 'hold 2' "$K"
    rule 'instead =EVAL NOPERM no'
    kill -KILL "$(pgrep -P "$RUN" -x lock-guard)"
    ends_without_command 137
    has err 'the request for the lock could not be withdrawn'
}

@test "after kill -9 of lock-guard, vlock retries the withdrawal of a lock without expiry" {
    run_with_fault 'hold 3' -t none "$K"
    rule 'instead =EVAL LOADING the data set'
    kill -KILL "$(pgrep -P "$RUN" -x lock-guard)"
    ends_without_command 137
    has "$PROXY/log" fired
    is_free "$K"
}

@test "--latest with a missing command reports a refused acquire with 77" {
    permit nothing
    gives 77 run -u "$USER_URL" --latest "$K" -- ./missing
}

@test "a step keeps its command's status, and warns, if the last renewal is refused" {
    permit "$K"
    take -t 1h "$K"
    VLOCK_TOKEN=$TOKEN enter A -u "$USER_URL" --owned "$K"
    permit nothing
    echo 5 >exit.A
    rm hold.A
    goes 5 A
    has err.A 'the lease could not be renewed'
    held_by "$K" "$TOKEN"
}

# shellcheck disable=SC2016 # the dollar signs belong to the protocol
@test "a run exits with 76 if the server calls every new request withdrawn" {
    start_scripted 'ON HELLO %1\r\n$4\r\nrole\r\n$6\r\nmaster\r\n' \
        'ON * *5\r\n:4\r\n$1\r\n0\r\n:-2\r\n$0\r\n\r\n:0\r\n' SERVE
    gives 76 run -u "redis://127.0.0.1:$SCRIPTED_PORT" --reply-timeout 10m "$K" -- touch ran
    says 'withdrawn'
    [ ! -e ran ]
    [ "$(grep EVALSHA "$SCRIPTED/requests" | sort -u | wc -l)" -eq 4 ]
}

# --- late requests ---------------------------------------------------------------------------

@test "--overlap does not run the command if the lock is lost before the period is claimed" {
    run_with_fault 'hold 2' --overlap --once 1d "$K"
    until_true 30 is_held "$K"
    gives 0 break --yes "$K"
    : >"$PROXY/go"
    ends_without_command 79
    gives 0 run --overlap --once 1d "$K" -- touch ran
    [ -e ran ]
}

@test "-l exits with 79 if vlock stop has revoked a lock that it releases for a pause" {
    gives 0 pause --for 1h "$K-b"
    run_with_fault 'hold 3' -l "$K-a" -l "$K-b"
    "$VLOCK_BIN" stop --yes "$K-a" 3>&- &
    until_true 30 shows "$K-a" .stopping
    : >"$PROXY/go"
    ends_without_command 79
    ends 0 $!
}

has_run_scripts() { (($(questions) >= $1)); }

# The guard reads the grant of the second lock and the renewal of the first only after the first is lost.
@test "-l does not rely on a renewal that it sent before it learned of its last grant" {
    run_with_fault 'hold 3' -vv -t 20s -l "$K-a" -l "$K-b"
    before=$(questions)
    until_true 30 has err '> EVALSHA renew'
    guard=$(pgrep -P "$RUN" -x lock-guard)
    until_true 30 sits_waiting "$guard"
    freeze "$guard"
    : >"$PROXY/go"
    until_true 30 has_run_scripts $((before + 1))
    cli set "$K-a" other
    kill -CONT "$guard"
    until_true 30 wait_for_it "$K-a" 1
    [ ! -e ran ]
    cli del "$K-a"
    ends 0 "$RUN"
}

@test "a signal ends --overlap while it claims the period" {
    run_with_fault 'hold 3' --overlap --once 1d "$K"
    kill -TERM "$RUN"
    ends_without_command 143
    until_true 30 is_free "$K"
}

@test "a signal ends --any while it reads its locks" {
    run_with_fault 'hold 2' --any "$K-a,$K-b"
    kill -TERM "$RUN"
    ends_without_command 143
    is_free "$K-a"
    is_free "$K-b"
}

# The run has waited for the second lock, so it renews the first to see that it still holds it.
@test "a signal ends -l during the last check of its locks, and both are released" {
    gives 0 run -l "$K-a" -l "$K-b" -- true # loads the scripts
    take -t 1h "$K-b"
    start_proxy
    AT=$K-b line_up A -u "$PROXY_URL" -vv --reply-timeout 10m -t 1h -l "$K-a" -l "$K-b"
    until_true 30 has "$PROXY/log" HGET # the last request with which it watches the first lock
    rule "hold $K-a"
    gives 0 release --token "$TOKEN" "$K-b"
    until_true 30 has "$PROXY/log" fired
    kill -TERM "${WAITER[A]}"
    until_true 30 has err.A '> EVALSHA release'
    : >"$PROXY/go"
    goes 143 A
    not was_served A
    proxy_settles
    is_free "$K-a"
    is_free "$K-b"
}

@test "a signal ends the check of -l after the command, and the command's status counts" {
    start_proxy
    enter A -u "$PROXY_URL" -vv --reply-timeout 10m -t 1h -l "$K-a" -l "$K-b"
    until_true 30 has "$PROXY/log" HGET # from now on, vlock prints the guard's messages at once
    rule 'hold =EVALSHA'
    echo 5 >exit.A
    rm hold.A
    until_true 30 has "$PROXY/log" fired
    kill -TERM "${WAITER[A]}"
    until_true 30 has err.A '> EVALSHA release'
    : >"$PROXY/go"
    goes 5 A
}

# --- second attempts -------------------------------------------------------------------------

# start_two_proxies RULE: starts a proxy with this rule, whose directory is in SECOND, and the usual one in front of it.
start_two_proxies() {
    start_proxy
    rule "$1"
    SECOND=$PROXY
    PORT=$(<"$SECOND/port") start_proxy
}

# take_after_others COUNT: starts a run that wants both slots and does not wait. After it has seen them free,
# other clients take COUNT of them. The run goes on once $PROXY/go exists.
take_after_others() {
    local n
    run_with_fault 'hold 2' -vv -n --slots 2 --take 2 "$K"
    for ((n = 0; n < $1; n++)); do take -t 1h --slots 2 "$K"; done
}

@test "--take with -n begins again if it gets its second slot after the first was busy" {
    start_two_proxies 'late 4'
    take_after_others 2
    : >"$PROXY/go"
    until_true 30 has "$SECOND/log" fired
    until_true 30 has err '< acquire'
    for fence in $("$VLOCK_BIN" status --json "$K" | jq -r '.holders[].fence'); do
        gives 0 break --fence "$fence" "$K"
    done
    cli client kill type normal # the second request is sent again
    ends 0 "$RUN"
    has err 'giving 1 of 2 slots back'
    [ -e ran ]
    is_free "$K"
}

@test "--take does not count a slot whose release between two attempts has failed" {
    start_two_proxies 'instead 5 NOPERM no'
    take_after_others 1
    : >"$PROXY/go"
    ends_without_command 75
    has "$SECOND/log" fired
    has err 'giving 1 of 2 slots back'
}

@test "--take exits with 79 and does not begin again if vlock stop has revoked the slot that it gives back" {
    start_two_proxies 'hold 3'
    take_after_others 1
    : >"$PROXY/go"
    until_true 30 has "$SECOND/log" fired
    "$VLOCK_BIN" stop --fence "$("$VLOCK_BIN" status --json "$K" | jq '.holders | map(.fence) | max')" "$K" 3>&- &
    until_true 30 shows "$K" 'any(.holders[]; .stopping)'
    : >"$SECOND/go"
    ends_without_command 79
    ends 0 $!
    is_so "$K" '.holding == 1'
}

# The broken slot goes to one of the two queued requests, so the other one must be withdrawn.
@test "--take does not begin again after a lost slot if it cannot withdraw its other request" {
    gives 0 run --slots 3 --take 3 "$K" -- true # loads the scripts
    take -t 1h --slots 3 "$K"
    take -t 1h --slots 3 "$K"
    gives 0 reacquire --token "$TOKEN" "$K"
    permit "$K"
    arrive A -u "$USER_URL" -t 1h --slots 3 --take 3 "$K"
    until_true 30 wait_for_it "$K" 2
    cli acl setuser "$K" -eval
    gives 0 break --fence "$("$VLOCK_BIN" status --json "$K" | jq '.holders | map(.fence) | max')" "$K"
    goes 79 A
    not was_served A
}

# reenter_before_reclaim ARG...: starts a run with --reenter and the lock's token. The key is missing when the run
# checks that token, and is back when the run tries to acquire the lock.
reenter_before_reclaim() {
    take -t 1h "$K"
    VLOCK_TOKEN=$TOKEN gives 0 run --owned "$K" -- true # loads the scripts
    cli rename "$K" "$K-away"
    VLOCK_TOKEN=$TOKEN run_with_fault 'hold 2' --reenter "$@" "$K"
    cli rename "$K-away" "$K"
    : >"$PROXY/go"
}

@test "--reenter uses a lock that its script has reclaimed since the first check, also with no time left to wait" {
    for wait in none 0; do
        reenter_before_reclaim -w $wait
        ends 0 "$RUN"
        rm ran "$PROXY/go"
        gives 0 release --token "$TOKEN" "$K"
    done
}

@test "--reenter does not run if the reclaimed lock is gone again at the second check" {
    start_two_proxies 'hold 3'
    reenter_before_reclaim
    until_true 30 has "$SECOND/log" fired
    gives 0 break --yes "$K"
    : >"$SECOND/go"
    ends_without_command 75
    is_free "$K"
}
