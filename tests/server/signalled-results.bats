#!/usr/bin/env bats
# A result that later runs depend on, if the run has received a signal and the store fails at the command's end.

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store "$(server_of_this_file)"; }

# start_run LABEL STATUS ARG...: starts a run of the lock LABEL. Its command survives each signal, notes it in the file
# got.LABEL, and exits with STATUS after the test has unlocked the file `gate`.
start_run() {
    declare -gA WAITER
    # shellcheck disable=SC2016 # the inner shell expands the quoted code
    setpriv --pdeathsig KILL env --default-signal=HUP,INT,QUIT "$VLOCK_BIN" run -t 1h "${@:3}" "$1" -- sh -c '
        trap ": >got.$1" HUP QUIT INT TERM
        (trap "" HUP QUIT INT TERM; : >"began.$1"; exec flock -s gate true) &
        while kill -0 $! 2>/dev/null; do wait; done
        exit "$2"' command "$1" "$2" >/dev/null 2>"err.$1" 3>&- 8>&- &
    WAITER[$1]=$!
    until_true 30 test -e "began.$1"
}
close_gate() { exec 8>gate && flock 8; }
open_gate() { flock -u 8; }
send_signal() { kill "-$1" "${WAITER[$2]}" && until_true 30 test -e "got.$2"; }

# Takes longer than the two seconds for which a run retries after TERM. The server must be down.
outlast_short_retries() { gives 69 wait -w 4s "$K"; }

@test "each result outlasts an outage after no signal, HUP or QUIT, and is given up with a warning after INT or TERM" {
    local -A options=([once]=--once=1d [failure]=--pause-on-failure=1d [undone]=--pause-unless-done=1d
        [success]=--pause-unless-done=1d [hold]=--hold-for=1d [serial]=--serial=7)
    local -A statuses=([once]=0 [failure]=3 [undone]=3 [success]=0 [hold]=0 [serial]=0)
    local -A recorded=([once]='(.held | not)' [failure]=.paused [undone]=.paused [success]='(.held | not)'
        [hold]='.ttl_ms > 3600000' [serial]='(.held | not)')
    # With --once, a run is no success after any of the signals, so later runs do not depend on its result.
    local giving_up=({failure,undone,success,hold,serial}-{INT,TERM} once-{HUP,QUIT,INT,TERM})
    local retrying=({failure,undone,success,hold,serial}-{none,HUP,QUIT} once-none)
    own_server --appendonly yes
    close_gate
    for label in "${giving_up[@]}" "${retrying[@]}"; do
        start_run "$label" "${statuses[${label%-*}]}" "${options[${label%-*}]}"
        [[ $label == *-none ]] || send_signal "${label#*-}" "$label"
    done
    stop_server
    open_gate
    for label in "${giving_up[@]}"; do
        goes "${statuses[${label%-*}]}" "$label"
        has "err.$label" 'could not be released'
    done
    for label in "${retrying[@]}"; do # a second signal, during the retries, does not end them either
        until_true 30 grep -q 'has not confirmed\|could not be released' "err.$label"
        [[ $label == *-none ]] || kill "-${label#*-}" "${WAITER[$label]}"
    done
    outlast_short_retries
    start_again --appendonly yes
    for label in "${retrying[@]}"; do
        kind=${label%-*}
        goes "${statuses[$kind]}" "$label"
        wanted=${recorded[$kind]}
        [[ $label != success-@(HUP|QUIT) ]] || wanted=.paused # a cancel is no success
        not has "err.$label" 'could not be released'
        is_so "$label" "$wanted and .last_run.status == ${statuses[$kind]}"
    done
    gives 0 run --once 1d once-none -- false
}

@test "HUP does not end the retries for a pause after lock-guard was killed" {
    own_server --appendonly yes
    enter A -t 1h --pause-on-failure 1d "$K"
    stop_server
    kill -KILL "$(guard_of_run A)"
    until_true 30 has err.A 'has not confirmed'
    kill -HUP "${WAITER[A]}"
    outlast_short_retries
    start_again --appendonly yes
    until_true 30 is_over "${WAITER[A]}"
    is_so "$K" .paused
}

@test "after HUP, a run still waits for a new password in its file to record a pause" {
    own_server
    cli acl setuser app on '>first' '~*' '&*' +@all
    echo first >password
    close_gate
    VLOCK_USER=app start_run job 3 --password-file password --pause-on-failure 1d
    send_signal HUP job
    cli acl setuser app resetpass '>second'
    cli client kill user app
    open_gate
    until_true 30 grep -q 'has not confirmed\|could not be released' err.job
    echo second >new
    mv new password
    goes 3 job
    is_so job .paused
}
