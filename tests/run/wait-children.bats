#!/usr/bin/env bats
# vlock run --wait-children: the lock is held until all that CMD has started has ended by itself.
# also on: valkey
# shellcheck disable=SC2016 # for the shells inside
# bats file_tags=same

load ../lib/helpers
load ../lib/queues
load ../lib/trees

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# It says its pid once CMD ($1) is gone, and then works until there is a file `end`.
CHILD='while kill -0 $1 2>/dev/null; do sleep 0.02; done; echo $$ >child.pid
    until [ -e end ]; do sleep 0.02; done; : >finished'

# awaits OPTION...: starts a run whose CMD, after $FIRST, exits with $EXIT, and returns when only its
# child is left. $AROUND is what starts vlock.
awaits() {
    without child.pid end finished
    # shellcheck disable=SC2086 # words
    supervised ${AROUND-} "$VLOCK_BIN" run --wait-children -t 10m "$@" "$K" -- \
        sh -c "${FIRST-}"' sh -c "$0" child $$ & exit $1' "$CHILD" "${EXIT-0}"
    until_true 30 test -s child.pid
}

finishes() {
    touch end
    ends "$1" "$FRONT"
    [ -e finished ]
}

# is_cut_short STATUS OUTCOME: the run ends so, the child is gone, and there is no success.
is_cut_short() {
    ends "$1" "$FRONT"
    until_true 30 nothing_lives
    until_true 30 is_free "$K"
    [ ! -e finished ]
    gives 0 status --json "$K"
    jq -e --arg outcome "$2" '.last_run.outcome == $outcome and .last_success == null' <<<"$output"
}

# bats test_tags=asan
@test "the lock is held until a child or a daemon has ended, and the status is that of CMD" {
    for FIRST in '' setsid; do
        EXIT=5 awaits
        gives 75 run -n "$K" -- true
        kill -USR1 "$FRONT"
        finishes 5
        [ ! -s err ]
        is_free "$K"
    done
    gives 0 run --wait-children "$K" -- bash -c 'seq 1000 > >(sleep 0.3; cat >dump)'
    [ -z "$stderr" ]
    [ "$(wc -l <dump)" -eq 1000 ]
}

@test "the success of --once, the other locks and --hold-for wait for the child, too" {
    awaits --once 1d -l "$K-other"
    gives 0 locked "$K-other"
    gives 0 status --json "$K"
    jq -e '.last_success == null' <<<"$output"
    finishes 0
    gives 0 run --once 1d "$K" -- false
    awaits --hold-for 1ms
    gives 0 locked "$K"
    finishes 0
    is_free "$K"
}

@test "a signal stops the child, and the run is no success" {
    for signal in TERM INT HUP QUIT; do
        awaits --once 1d -q
        kill -$signal "$FRONT"
        is_cut_short $((128 + $(kill -l $signal))) stopped
        has err 'stopping it (vlock got a signal)'
    done
}

@test "a signal to the whole group is no success, even if the child ends before vlock has read it" {
    AROUND=setsid awaits --once 1d
    guard=$(guard_of "$FRONT")
    freeze "$FRONT"
    kill -TERM -- "-$FRONT"
    until_true 30 is_no_more "$guard"
    is_cut_short 143 stopped
}

@test "after a signal that has ended CMD vlock does not wait, but after a reload it does" {
    for signal in TERM HUP; do
        without there
        supervised "$VLOCK_BIN" run --wait-children "$K" -- sh -c 'sleep 300 & : >there; wait'
        until_true 30 test -e there
        kill -$signal "$FRONT"
        is_cut_short $((128 + $(kill -l $signal))) stopped
    done
    FIRST='trap "again=1" HUP; kill -HUP $(ps -o ppid= $PPID); until [ -n "$again" ]; do sleep 0.02; done;' awaits
    finishes 0
}

@test "--max-runtime, a stop and a lost lock stop the child, and --on-lost has its say" {
    supervised "$VLOCK_BIN" run --wait-children --max-runtime 300ms "$K" -- sh -c 'sleep 300 &'
    is_cut_short 124 stopped
    awaits
    gives 0 stop --yes "$K"
    is_cut_short 79 lost
    awaits --on-lost 'exec:echo "[$VLOCK_PID]" >hooked'
    gives 0 break --yes "$K"
    ends 79 "$FRONT"
    nothing_left
    [ "$(<hooked)" = '[]' ]
    awaits --on-lost warn
    gives 0 break --yes "$K"
    until_true 30 has err 'goes on without it'
    finishes 79
}

@test "after kill -9 of either process the child is killed, and the run is no success" {
    awaits --once 1d -q
    kill -KILL "$FRONT"
    is_cut_short 137 stopped
    has err 'vlock was killed'
    awaits --once 1d -q
    kill -KILL "$(guard_of "$FRONT")"
    is_cut_short 137 stopped
    has err 'lock-guard was killed'
}

@test "with --reenter it waits under the lock of an outer run, or of a token" {
    AROUND="$VLOCK_BIN run $K --" awaits --reenter
    finishes 0
    [ ! -s err ]
    take -t 10m "$K"
    VLOCK_TOKEN=$TOKEN awaits --reenter
    finishes 0
    [ ! -s err ]
    gives 0 owned --token "$TOKEN" "$K"
}
