#!/usr/bin/env bats
# In `vlock run NAME -- dump >file` the shell empties the file, even if the command does not run.
# shellcheck disable=SC2016 # of the shell inside

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store local; }

# redirected STATUS SCRIPT OPTION...: in SCRIPT, "$@" is a quiet run of $K with these options.
redirected() {
    observe sh -c "$2" sh "$VLOCK_BIN" run -q "${@:3}" "$K" -- echo dump
    [ "$status" -eq "$1" ]
}

# warns STATUS OPTION...
warns() {
    redirected "$1" '"$@" >file' "${@:2}"
    says "not run, but a '>' may have emptied $PWD/file" "-c '" '>>'
}

# is_silent SCRIPT: of a run that finds the lock busy.
is_silent() {
    redirected 0 "$1" -n -E 0
    [ -z "$stderr" ]
}

@test "a run that finds its lock busy warns of the file that its shell has emptied" {
    take -t 10m "$K"
    warns 75 -n
    warns 0 -n -E 0
    warns 127 -n -E 127
    warns 75 -w 50ms
    warns 0 -n -E 0 --once 1h
    warns 75 -n -l "$K-disk"
    warns 75 -n --slots 4 --take 2
    warns 75 -w 200ms --slots 4 --take 2
}

@test "so does a run that --once, --hold-for or a greater --serial keeps out" {
    for option in --once=1h --hold-for=1h --serial=2; do
        K=$K+
        redirected 0 '"$@" >file' $option
        [ -z "$stderr" ]
        has file dump
        warns 0 -n -E 0 "${option/=2/=1}"
    done
    gives 0 run --once 1h "$K" -- true
    warns 0 --once 1h -l "$K-disk"
    says "vlock: $K: not run"
}

@test "the warning comes although the holder has written to the file again" {
    take -t 10m "$K"
    redirected 0 'exec 4>file; echo first >&4; { echo second >&4; "$@"; } >file' -n -E 0
    says "emptied $PWD/file"
}

@test "a store that is down and a signal in the wait leave the same empty file" {
    warns 69 -u "unix://$PWD/nothing"
    take -t 10m "$K"
    line_up R -q "$K"
    kill -TERM "${WAITER[R]}"
    goes 143 R
    has err.R "emptied $PWD/out.R"
}

@test "a skipped run says nothing of a log, of cron's file without a name, or of an output that is in use" {
    take -t 10m "$K"
    echo kept >full
    for how in '' '>>log' '>log 2>&1' '>log 2>log' '1<>full' '>/dev/null' '| cat >file' '>&-'; do
        is_silent '"$@" '"$how"
        [ ! -s log ]
    done
    is_silent 'exec >mail; rm mail; "$@"'
    is_silent 'exec >report; echo begun; "$@"'
}

@test "systemd's StandardOutput=file: empties nothing, but a shell in a unit does" {
    take -t 10m "$K"
    export SYSTEMD_EXEC_PID
    is_silent 'exec >log; echo earlier >>log; touch -d "1 hour ago" log; SYSTEMD_EXEC_PID=$$ exec "$@"'
    redirected 0 'SYSTEMD_EXEC_PID=$$; exec >log; touch -d "1 hour" log; exec "$@"' -n -E 0
    says emptied
}

@test "acquire, and a command that cannot start, get no such warning" {
    observe sh -c '"$@" >file' sh "$VLOCK_BIN" run "$K" -- ./missing
    [ "$status" -eq 127 ]
    hides emptied
    take -t 10m "$K"
    observe sh -c '"$@" >file' sh "$VLOCK_BIN" acquire -n "$K"
    [ "$status" -eq 75 ]
    hides emptied
}
