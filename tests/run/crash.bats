#!/usr/bin/env bats
# The warning for a command that a signal has killed, and the ends of a command that get none.
# also on: valkey cluster sentinel quorum
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/recipes

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() {
    start_store "$(store_of_this_file)"
    ulimit -S -c 0
}

SLEEPS='echo $$ >pid; exec sleep 600'

# warning_for SIGNAL: prints a pattern for the whole warning. The C libraries differ in most names of signals.
warning_for() {
    local -A names=([KILL]=Killed [SEGV]='Segmentation fault' [ABRT]=Aborted)
    echo "vlock: $K: the command was killed by signal $(kill -l "$1") (${names[$1]-*})"
}

# warned_of SIGNAL: the last command has printed that warning, and nothing else.
warned_of() {
    # shellcheck disable=SC2053 # a pattern
    [[ $stderr == $(warning_for "$1") && $stderr != *$'\n'* ]]
}

# start_job ARG...: starts `vlock run ARG...` in a process group of its own, and waits for its command to write ./pid.
start_job() {
    without pid
    background setsid "$VLOCK_BIN" run "$@"
    JOB=$!
    until_true 30 test -s pid
}

# bats test_tags=quick,asan
@test "a job that is killed under the README's cron line prints a warning, and a job that succeeds prints nothing" {
    line=$(readme_recipe 'Guard a cron job' 1 | cron_commands | sed -n 's/-u local: //; s/ sync -- sync-orders$//p' | grep .)
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    printf '#!/bin/sh\necho ran >>log\n[ -z "$SIGNAL" ] || kill -s "$SIGNAL" $$\n' >bin/sync-orders
    chmod +x bin/sync-orders
    for signal in KILL SEGV; do
        observe env PATH="$PWD/bin:$PATH" SIGNAL=$signal sh -c "exec $line '$K' -- sync-orders"
        [ "$status/$output" = $((128 + $(kill -l $signal)))/ ]
        warned_of $signal
        gives 1 -q locked "$K"
    done
    observe env PATH="$PWD/bin:$PATH" SIGNAL= sh -c "$line '$K' -- sync-orders"
    [ "$status/$output$stderr" = 0/ ]
    [ "$(wc -l <log)" = 3 ]
}

@test "each other fatal signal is named, also with -q, and vlock dies of it" {
    for signal in QUIT ILL ABRT BUS FPE USR1 ALRM XCPU XFSZ RTMIN+2; do
        observe env --default-signal python3 -c 'import subprocess, sys; print(subprocess.call(sys.argv[1:]))' \
            env --default-signal "$VLOCK_BIN" run -q "$K" -- sh -c "kill -$(kill -l $signal) \$\$"
        prints "-$(kill -l $signal)"
        warned_of $signal
    done
}

# bats test_tags=same
@test "vlock leaves no core when it dies of its command's signal" {
    observe env --default-signal python3 -c 'import os, resource, sys
resource.setrlimit(resource.RLIMIT_CORE, 2 * resource.getrlimit(resource.RLIMIT_CORE)[1:])
status = os.waitpid(os.spawnvp(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0)[1]
print(os.WTERMSIG(status), os.WCOREDUMP(status))' "$VLOCK_BIN" run "$K" -- sh -c 'ulimit -c 0; kill -QUIT $$'
    prints '3 False'
}

# bats test_tags=same
@test "make removes the target of a killed command, and xargs stops, as without vlock" {
    printf 'dump:\n\t$(WRAP) sh tool\n' >Makefile
    echo 'echo half >>dump; kill -KILL $$' >tool
    for wrap in '' "$VLOCK_BIN run $K --"; do
        not make WRAP="$wrap"
        [ ! -e dump ]
        observe sh -c "seq 3 | xargs -n 1 $wrap sh tool"
        [ "$status/$(<dump)" = 125/half ]
        rm dump
    done
    is_free "$K"
}

# bats test_tags=same
@test "ALRM and PWR reach the command, which keeps its lock" {
    start_job "$K" -- bash -c 'trap ": >ALRM" ALRM; trap ": >PWR" PWR; echo $$ >pid; while [ -e pid ]; do sleep 0.05; done'
    for signal in ALRM PWR; do
        kill -s $signal "$JOB"
        until_true 30 test -e $signal
        gives 0 locked "$K"
    done
    rm pid
    ends 0 "$JOB"
    [ ! -s err ]
    start_job "$K" -- sh -c "$SLEEPS"
    kill -ALRM "$JOB"
    ends 142 "$JOB"
    [ ! -s err ]
    observe python3 -c 'import os, signal, sys; signal.alarm(1); os.execv(sys.argv[1], sys.argv[1:])' \
        "$VLOCK_BIN" run "$K" -- sleep 100
    [ "$status" -eq 142 ]
    is_free "$K"
}

@test "with --json, the warning is an object" {
    gives 139 run --json "$K" -- sh -c 'kill -SEGV $$'
    jq -e '.message | contains("signal 11")' <<<"$stderr"
}

@test "a command that dies by itself of the signal of --signal gets the warning" {
    for signal in ABRT QUIT USR1; do
        observe env --default-signal "$VLOCK_BIN" run -q --max-runtime 1h --signal $signal "$K" -- sh -c "kill -$signal \$\$"
        [ "$status" -eq $((128 + $(kill -l $signal))) ]
        warned_of $signal
    done
}

@test "a step, a script and each of two nested runs print the warning" {
    gives 0 acquire -t 10m --token-file token "$K"
    gives 137 run --token-file token "$K" -- sh -c 'kill -KILL $$'
    warned_of KILL
    gives 0 release --token-file token "$K"

    printf '%s\n' 'eval "$("$VLOCK_BIN" script "$K") exit 1"' 'kill -SEGV $$' >script
    observe sh script
    [ "$status" -eq 139 ]
    warned_of SEGV

    for outer in "$K" "$K-outer"; do
        gives 134 run "$outer" -- "$VLOCK_BIN" run --reenter "$K" -- sh -c 'kill -ABRT $$'
        [ "$(grep -c 'the command was killed by signal 6 (Aborted)$' <<<"$stderr")" = 2 ]
    done
}

@test "a crash is named although the status reports a lost lock" {
    start_job -t 10m --on-lost warn "$K" -- sh -c "$SLEEPS"
    gives 0 break --yes "$K"
    until_true 30 has err 'the command goes on without it'
    kill -KILL "$(<pid)"
    ends 79 "$JOB"
    has err 'killed by signal 9 '
}

# bats test_tags=same
@test "a crash in the clean-up after vlock's own signal is named" {
    for signal in SEGV KILL; do
        start_job -t 10m --kill-after 1m "$K" -- sh -c "trap 'kill -$signal \$\$' TERM; echo \$\$ >pid; while :; do sleep 0.05; done"
        gives 0 break --yes "$K"
        ends 79 "$JOB"
        has err "killed by signal $(kill -l $signal) "
    done
}

# bats test_tags=same
@test "a crash is named although a cancel has then ended the wait of --wait-children" {
    start_job --wait-children "$K" -- sh -c "sleep 600 & $SLEEPS"
    kill -SEGV "$(<pid)"
    until_true 30 test ! -e "/proc/$(<pid)"
    kill -TERM "$JOB"
    ends 143 "$JOB"
    has err 'killed by signal 11 '
}

# --- no warning ------------------------------------------------------------------------------

@test "a command that only exits with such a status gets no warning" {
    for code in 137 139; do
        gives $code run "$K" -- sh -c "exit $code"
        [ -z "$output$stderr" ]
    done
}

@test "a command that dies of HUP, INT, PIPE or TERM gets no warning" {
    for signal in HUP INT PIPE TERM; do
        start_job "$K" -- sh -c "$SLEEPS"
        kill -s $signal "$(<pid)"
        ends $((128 + $(kill -l $signal))) "$JOB"
        [ ! -s err ]
    done
}

@test "a signal that vlock has got too gets no warning" {
    for signal in QUIT USR1 USR2; do
        for group in '' -; do
            start_job "$K" -- sh -c "$SLEEPS"
            kill -s $signal -- "$group$JOB"
            ends $((128 + $(kill -l $signal))) "$JOB"
            [ ! -s err ]
        done
    done
}

# bats test_tags=same
@test "a signal with which vlock or an outer vlock stops the command gets no warning" {
    for inner in env "$VLOCK_BIN run $K-inner --"; do
        for signal in USR1 KILL TERM; do # the command ignores TERM, so KILL follows
            # shellcheck disable=SC2086 # a command and its arguments
            start_job -t 10m --signal $signal --kill-after 1s "$K" -- $inner sh -c "trap '' TERM; $SLEEPS"
            gives 0 break --yes "$K"
            ends 79 "$JOB"
            not has err 'killed by signal'
            gives 0 break --yes "$K-inner" || [ "$status" -eq 1 ]
        done
    done
    gives 124 run --max-runtime 100ms --signal ABRT "$K" -- sleep 600
    hides 'killed by signal'
}

# bats test_tags=same
@test "kill -9 of the whole job is not reported as a crash of the command" {
    for _ in {1..10}; do
        start_job "$K" -- sh -c "$SLEEPS"
        guard=$(pgrep -P "$JOB" -x lock-guard)
        until_true 30 eval '[ "$(ps -o sid= -p "$guard")" -eq "$guard" ]' # only then does the guard survive
        kill -KILL -- "-$JOB"
        ends 137 "$JOB"
        until_true 30 is_no_more "$guard"
        not has err 'killed by signal'
    done
}
