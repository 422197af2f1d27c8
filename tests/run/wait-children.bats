#!/usr/bin/env bats
# vlock run --wait-children: the lock is held until all that CMD has started has ended by itself.
# also on: valkey
# shellcheck disable=SC2016 # an inner shell expands the quoted code
# bats file_tags=same

load ../lib/helpers
load ../lib/queues
load ../lib/trees

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# A child that writes its PID to child.pid once its parent ($1) has exited, and then runs until ./end exists.
CHILD='while kill -0 $1 2>/dev/null; do sleep 0.02; done; echo $$ >child.pid
    until [ -e end ]; do sleep 0.02; done; : >finished'

# start_run_with_child OPTION...: starts a --wait-children run, through $WRAPPER if set. Its command runs $PRELUDE,
# starts a child and exits with $EXIT. Returns when only the child is left.
start_run_with_child() {
    without child.pid end finished
    # shellcheck disable=SC2086 # split into words on purpose
    supervised ${WRAPPER-} "$VLOCK_BIN" run --wait-children -t 10m "$@" "$K" -- \
        sh -c "${PRELUDE-}"' sh -c "$0" child $$ & exit $1' "$CHILD" "${EXIT-0}"
    until_true 30 test -s child.pid
}

finish_child_and_expect() {
    touch end
    ends "$1" "$MAIN"
    [ -e finished ]
}

# child_was_stopped STATUS OUTCOME: the run ends with this status and outcome, its child did not finish, and no
# success is recorded.
child_was_stopped() {
    ends "$1" "$MAIN"
    until_true 30 nothing_lives
    until_true 30 is_free "$K"
    [ ! -e finished ]
    gives 0 status --json "$K"
    jq -e --arg outcome "$2" '.last_run.outcome == $outcome and .last_success == null' <<<"$output"
}

# bats test_tags=asan
@test "the lock is held until a child or a daemon has ended, and the status is that of CMD" {
    for PRELUDE in '' setsid; do
        EXIT=5 start_run_with_child
        gives 75 run -n "$K" -- true
        kill -USR1 "$MAIN"
        finish_child_and_expect 5
        [ ! -s err ]
        is_free "$K"
    done
    gives 0 run --wait-children "$K" -- bash -c 'seq 1000 > >(sleep 0.3; cat >dump)'
    [ -z "$stderr" ]
    [ "$(wc -l <dump)" -eq 1000 ]
}

@test "the --once success is recorded, and -l and --hold-for locks are released, only after the child ends" {
    start_run_with_child --once 1d -l "$K-other"
    gives 0 locked "$K-other"
    gives 0 status --json "$K"
    jq -e '.last_success == null' <<<"$output"
    finish_child_and_expect 0
    gives 0 run --once 1d "$K" -- false
    start_run_with_child --hold-for 1ms
    gives 0 locked "$K"
    finish_child_and_expect 0
    is_free "$K"
}

@test "a signal stops the child, and no success is recorded" {
    for signal in TERM INT HUP QUIT; do
        start_run_with_child --once 1d -q
        kill -$signal "$MAIN"
        child_was_stopped $((128 + $(kill -l $signal))) stopped
        has err 'stopping it (vlock got a signal)'
    done
}

@test "a signal to the process group records no success, even if the child exits before vlock sees the signal" {
    WRAPPER=setsid start_run_with_child --once 1d
    await_monitoring "$MAIN" # or the end of the guard would not wake vlock
    guard=$(guard_of "$MAIN")
    freeze "$MAIN"
    kill -TERM -- "-$MAIN"
    until_true 30 is_no_more "$guard"
    child_was_stopped 143 stopped
}

@test "vlock does not wait for children after a signal has killed the command, but does after a handled SIGHUP" {
    for signal in TERM HUP; do
        without there
        supervised "$VLOCK_BIN" run --wait-children "$K" -- sh -c 'sleep 300 & : >there; wait'
        until_true 30 test -e there
        kill -$signal "$MAIN"
        child_was_stopped $((128 + $(kill -l $signal))) stopped
    done
    PRELUDE='trap "again=1" HUP; kill -HUP $(ps -o ppid= $PPID); until [ -n "$again" ]; do sleep 0.02; done;' start_run_with_child
    finish_child_and_expect 0
}

@test "--max-runtime, a stop and a lost lock stop the child, unless --on-lost is warn" {
    supervised "$VLOCK_BIN" run --wait-children --max-runtime 300ms "$K" -- sh -c 'sleep 300 &'
    child_was_stopped 124 stopped
    start_run_with_child
    gives 0 stop --yes "$K"
    child_was_stopped 79 lost
    start_run_with_child --on-lost 'exec:echo "[$VLOCK_PID]" >hooked'
    gives 0 break --yes "$K"
    ends 79 "$MAIN"
    nothing_left
    [ "$(<hooked)" = '[]' ]
    start_run_with_child --on-lost warn
    gives 0 break --yes "$K"
    until_true 30 has err 'goes on without it'
    finish_child_and_expect 79
}

@test "after kill -9 of vlock or its guard, the child is killed and no success is recorded" {
    start_run_with_child --once 1d -q
    kill -KILL "$MAIN"
    child_was_stopped 137 stopped
    has err 'vlock was killed'
    start_run_with_child --once 1d -q
    kill -KILL "$(guard_of "$MAIN")"
    child_was_stopped 137 stopped
    has err 'lock-guard was killed'
}

# A tracer holds the main process at its exit, as a busy machine does by chance.
@test "the warning after kill -9 is printed even if the guard acts before vlock has died" {
    need_attach
    start_run_with_child
    hold_at_exit "$MAIN"
    kill -KILL "$MAIN"
    until_true 30 has err 'vlock was killed'
    kill "$TRACER"
    child_was_stopped 137 stopped
}

@test "--wait-children with --reenter waits under the lock of an outer run, or of a token" {
    WRAPPER="$VLOCK_BIN run $K --" start_run_with_child --reenter
    finish_child_and_expect 0
    [ ! -s err ]
    take -t 10m "$K"
    VLOCK_TOKEN=$TOKEN start_run_with_child --reenter
    finish_child_and_expect 0
    [ ! -s err ]
    gives 0 owned --token "$TOKEN" "$K"
}
