# helpers.bash - what every suite needs: the runner, and with stores.bash real servers and facts about
# a key.
#
#     gives 75 acquire -n "$K"     runs vlock, fails unless it ends with 75
#     says "busy"                  fails unless vlock's stderr holds each of these texts
#     until_true 5 cmd             waits for a fact, never for a time
#
# Whatever runs beside a test (servers, proxies, vlocks in the background) dies with the process
# that started it, an interrupted one included: the kernel sees to that (setpriv --pdeathsig).
# So none of it may be started from a subshell.
# shellcheck shell=bash

bats_require_minimum_version 1.8.0

TESTS=$(cd "${BASH_SOURCE[0]%/*}/.." && pwd)
export TESTS BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-1200}
# shellcheck source=processes.sh
. "$TESTS/lib/processes.sh"
# shellcheck source=stores.bash
. "$TESTS/lib/stores.bash"
VLOCK_BIN=${VLOCK_BIN:-$TESTS/../build/dev/vlock}
[[ $VLOCK_BIN == /* ]] || VLOCK_BIN=$PWD/$VLOCK_BIN
export VLOCK_BIN

# Some tests start vlock as another user, who may be unable to enter the checkout. In that case VLOCK_BIN
# becomes a copy that every user can run, with links to the rest of the build directory beside it. bats
# removes the copy with its other files, and the directories of the tests stay closed.
open_program_to_all() {
    local build=${VLOCK_BIN%/*} name=${VLOCK_BIN##*/} open
    ((EUID == 0)) && [ -x "$VLOCK_BIN" ] || return 0
    ! setpriv --reuid 65534 --regid 65534 --clear-groups test -x "$VLOCK_BIN" 2>/dev/null || return 0
    open=$BATS_RUN_TMPDIR/open/${build##*/}
    if [ ! -d "$open" ]; then
        install -d -m 700 "$BATS_RUN_TMPDIR"/{suite,file,test}
        install -D -m 755 "$VLOCK_BIN" "$open/$name"
        find "$build/" -mindepth 1 -maxdepth 1 ! -name "$name" -exec ln -s -t "$open" {} +
        chmod go+x "$BATS_RUN_TMPDIR"
    fi
    VLOCK_BIN=$open/$name
}
[ -n "${BATS_TEST_TMPDIR-}" ] || open_program_to_all # once for a file: its tests inherit the result

# Nothing of the caller's environment decides what a test sees.
clean_environment() {
    local name
    for name in "${!VLOCK_@}" "${!XDG_@}" "${!GITHUB_@}" NO_COLOR CI_JOB_URL BUILDKITE_BUILD_URL \
        BUILD_URL CIRCLE_BUILD_URL; do
        case $name in
        VLOCK_BIN | VLOCK_TEST_*) ;;
        *) unset "$name" ;;
        esac
    done
    export HOME=${BATS_TEST_TMPDIR:-${BATS_FILE_TMPDIR:-/nonexistent}} LC_ALL=C.UTF-8
    export VLOCK_RESTART_GRACE=0 # each suite has a new server. server/reclaim.bats tests the default
    umask 022
}
clean_environment

# trace_less: bats notes where it is before each command, in every function: half a millisecond each,
# a sixth of what all tests cost. Within functions it need not: the place of a failure is noted here.
trace_less() {
    set +T
    trap 'note_failure $? || bats_error_trap' ERR
}
note_failure() { # STATUS
    local i file
    ((BASH_SUBSHELL == 0)) && [ -z "${FAILED_AT-}" ] || return "$1"
    for ((i = 1; i < ${#FUNCNAME[@]}; i++)); do
        file=${BASH_SOURCE[i]##*/}
        [[ $file != bats.*.src ]] || file=${BATS_TEST_FILENAME##*/}
        FAILED_AT+="failed at $file:${BASH_LINENO[i - 1]}"$'\n'
        [ "${FUNCNAME[i]}" != "$BATS_TEST_NAME" ] || break
    done
    return "$1"
}

# A name of its own for each test, a mark for its processes, and the store of the file if it has one.
setup() {
    trace_less
    clean_environment
    cd "$BATS_TEST_TMPDIR" || return 1
    export TEST_MARK=${TEST_MARK:-$BATS_SUITE_TMPDIR}.$BATS_TEST_NUMBER
    export K=test${STORE_NAME_PART-}-$BATS_TEST_NUMBER
    [ -z "${STORE_MISSING-}" ] || skip "there is no server for $STORE_MISSING here"
    if [ -n "${STORE_URL-}" ]; then
        export VLOCK_URL=$STORE_URL
        [ -z "${STORE_CACERT-}" ] || export VLOCK_CACERT=$STORE_CACERT
    fi
}

# bats (1.8) ends the countdown of BATS_TEST_TIMEOUT with a signal. If a test is over before the countdown
# has set its trap for that, the sleep of the countdown lives on, and bats waits for its end.
await_countdown() {
    local pid=${BATS_killer_pid:-${killer_pid:-0}} # the second where the test has failed
    until { has_child "$pid" && catches_abort "$pid"; } || is_no_more "$pid"; do pause 0.01; done
}
# Before it has its sleep, the traps are those that it was born with.
has_child() {
    local child='' children=/proc/$1/task/$1/children
    [ ! -e "$children" ] || { read -r child <"$children" || :; } 2>/dev/null
    [ ! -e "$children" ] || [ -n "$child" ]
}
catches_abort() { # SIGABRT, or SIGTERM since bats 1.13
    local caught
    status_field "$1" SigCgt caught || { state_is "$1" S; return; } # gVisor has no such line
    ((16#$caught & (1 << 5 | 1 << 14)))
}

# status_field PID NAME VARIABLE: sets it to what /proc/PID/status says, without a process for that.
status_field() {
    local text=''
    { IFS= read -rd '' text <"/proc/$1/status" || :; } 2>/dev/null
    [[ $text =~ $'\n'"$2":$'\t'([^$'\n']*) ]] && printf -v "$3" %s "${BASH_REMATCH[1]}"
}

# A test that failed leaves nothing running, stopped or frozen; of one that passed nothing is left, or
# one.sh says so. A teardown() of a suite's own ends with this.
end_processes() {
    await_countdown
    [ -z "${BATS_TEST_COMPLETED-}" ] || return 0
    printf %s "${FAILED_AT-}"
    export -n TEST_MARK
    disown -a # the shell has nothing to say about their end
    cd /
    end_marked "$TEST_MARK" "$BATS_TEST_TMPDIR"
}
teardown() { end_processes; }

# keepers: prints the pids of this test's keepers (acquire --keep-alive). A keeper is nobody's child.
# One that is slow, or waits to reconnect, may not hear of a release before the server ends. It then
# tries to release the lock for the rest of the lease. So a keeper must end before its server does:
# await it where it is under test, and end it where it only holds a lock for the test.
keepers() {
    local pid
    for pid in $(pgrep -x lock-keeper); do
        ! grep -qzsxF "TEST_MARK=$TEST_MARK" "/proc/$pid/environ" || echo "$pid"
    done
}
has_no_keeper() { [ -z "$(keepers)" ]; }
await_keepers() { until_true 30 has_no_keeper; }
end_keepers() {
    local pid
    for pid in $(keepers); do kill -KILL "$pid" 2>/dev/null || :; done
}

# rounds FEW MANY: how often something is tried that goes wrong only now and then: FEW times by
# default, MANY with run.sh --all. The sanitizers see in FEW what they can see, and are slow.
rounds() {
    if [ -n "${VLOCK_TEST_FULL-}" ] && [[ $VLOCK_BIN != */asan/* ]]; then echo "$2"; else echo "$1"; fi
}

# again FILE [WRAPPER...]: passes the tests of that file, with the variables that the caller has changed. That is
# bats inside bats, which must see nothing of the outer one.
again() (
    unset "${!BATS_@}"
    PATH=${PATH#*:}
    exec 3>&- "${@:2}" bats --tap "$1"
)

# --- running ---------------------------------------------------------------------------------

# Runs a command as bats' `run --separate-stderr` does, with fewer processes: $status, $output
# and ${lines[@]} (stdout), $stderr; shown if the test fails. A command that hangs ends with 124 (or
# 137).
observe() {
    local errors=${BATS_TEST_TMPDIR-$BATS_FILE_TMPDIR}.stderr
    status=0
    # Not exec: bash would take a SIGINT that its child died of for one to itself.
    output=$(timeout -k 5 300 "$@" 2>"$errors" || exit $?) || status=$?
    IFS= read -rd '' stderr <"$errors" || :
    while [[ $stderr == *$'\n' ]]; do stderr=${stderr%$'\n'}; done
    # shellcheck disable=SC2034 # for the suites
    IFS=$'\n' read -rd '' -a lines <<<"$output" || :
    printf '$ %s\nstatus %s\n' "$*" "$status"
    printf 'stdout: %s\n' "${output//$'\n'/$'\n'stdout: }"
    printf 'stderr: %s\n' "${stderr//$'\n'/$'\n'stderr: }"
}

vlock() { observe "$VLOCK_BIN" "$@"; }

# gives STATUS ARG...: vlock ARG... ends with STATUS. Notes when a lock became free (queues.bash).
gives() {
    local wanted=$1
    shift
    # shellcheck disable=SC2034 # for one_was_late
    [[ " $* " != *' release '* ]] || FREED_MS=$((${EPOCHREALTIME/./} / 1000))
    vlock "$@"
    [ "$status" -eq "$wanted" ] || { echo "wanted status $wanted"; return 1; }
}

# waits_out STATUS COMMAND ARG...: gives, with a short -w. On a slow machine that may end before the
# store has answered (69), so it is made longer until the store has.
waits_out() {
    local wait
    for wait in 50ms 500ms 5s 50s; do
        vlock "$2" -w $wait "${@:3}"
        [ "$status" -eq 69 ] || break
    done
    [ "$status" -eq "$1" ] || { echo "wanted status $1"; return 1; }
}

# take ARG...: acquires, and keeps the token in $TOKEN.
take() {
    gives 0 -q acquire "$@"
    TOKEN=$output
    [ -n "$TOKEN" ]
}

# says TEXT...: the last command's stderr holds every TEXT.
says() {
    local text
    for text; do
        [[ $stderr == *"$text"* ]] || { echo "stderr lacks: $text"; return 1; }
    done
}

# hides TEXT...: neither stdout nor stderr of the last command holds any TEXT.
hides() {
    local text
    for text; do
        [[ $output$stderr != *"$text"* ]] || { echo "shown: $text"; return 1; }
    done
}

# prints TEXT: the last command's stdout is TEXT, not a byte of trailing white space aside.
prints() { [ "$output" = "$1" ] || { echo "wanted stdout: $1"; return 1; }; }

# until_true SECONDS CMD...: waits until CMD succeeds. SECONDS is more than enough on a machine with
# nothing else to do, and a bound against hanging alone: a slow machine is given ten times that.
until_true() {
    local last=$((SECONDS + 10 * $1)) ms=15 span
    shift
    until "$@"; do
        ((SECONDS <= last)) || { echo "never came true: $*"; return 1; }
        # What takes long is looked at less and less often: others are at work here, too.
        printf -v span 0.%03d $ms
        pause "$span"
        ((ms >= 150)) || ((ms += ms / 2))
    done
}

# pause SECONDS: as sleep, without a process of its own: nobody writes to this pipe.
pause() {
    local pipe=$BATS_RUN_TMPDIR/pause
    [ -p "$pipe" ] || mkfifo "$pipe"
    [ -n "${PAUSE-}" ] || exec {PAUSE}<>"$pipe"
    read -rt "$1" -u "$PAUSE" || :
}

# not CMD...: CMD fails, and not because it is missing or cannot be run.
not() {
    local result=0
    "$@" || result=$?
    ((result != 0 && result != 126 && result != 127))
}

# without FILE...: removes what an earlier one has said, if there was one: that is worth no process.
without() {
    local file
    for file; do
        [ ! -e "$file" ] || { rm -f "$@" && return; }
    done
}

# background CMD...: starts CMD with its usual signals; its id is in $!. Output goes to files
# `out` and `err` in the test's directory unless it is redirected.
background() {
    without out err
    setpriv --pdeathsig KILL env --default-signal=HUP,INT,QUIT,PIPE "$@" >out 2>err 3>&- &
}

# sits_waiting PID: this vlock has its signals in hand (SIGTERM is blocked, for a signalfd) and
# sleeps.
sits_waiting() {
    local blocked
    status_field "$1" SigBlk blocked && ((16#$blocked & 1 << 14)) && state_is "$1" S
}

# is_over PID: it has ended. A dead child that this shell has not taken note of counts, too: while
# it runs nothing but its own commands, it can miss that for minutes.
is_over() {
    local stat
    kill -0 "$1" 2>/dev/null || return 0
    { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 0
    stat=${stat##*) }
    [ "${stat%% *}" = Z ]
}

# is_no_more PID: it has ended, whether its parent (init) has noticed or not.
is_no_more() { ! [ -e "/proc/$1" ] || state_is "$1" Z; }

# state_is PID LETTERS: the process is in one of these states, as ps shows them
state_is() {
    local state
    status_field "$1" State state && [[ $state == [$2]* ]]
}

# freeze PID: SIGSTOP, and it has stopped. (A process that is running now goes on for a moment.)
freeze() { kill -STOP "$1" && until_true 30 state_is "$1" Tt; }

# lose_host PID: both processes of this run die, and neither releases. The end of one wakes the other, even
# if that is frozen. So the one that dies second is left without a file descriptor to reach the store.
lose_host() {
    freeze "$1"
    prlimit --pid "$1" --nofile=0
    pkill -KILL -P "$1" -x lock-guard
    kill -KILL "$1" || : # it may have given up already
    wait "$1" || :
}

# plight PID: what it and all that descends from it are doing, for who reads why a test failed.
plight() {
    local pid
    echo "what $1 was doing:"
    for pid in "$1" $(pgrep -P "$1"); do
        ps -o pid,ppid,pgid,sid,stat,wchan:16,etimes,args --no-headers -p "$pid" | cut -c1-150
        sed -n 's/^\(...Pnd\|SigBlk\):\s*0*/\1 /p' "/proc/$pid/status" | tr '\n' ' '
        cat "/proc/$pid/syscall"
        [ "$pid" = "$1" ] || ps -o pid,ppid,stat,wchan:16,args --no-headers --ppid "$pid" |
            cut -c1-150
    done 2>/dev/null
}

# ends STATUS PID: the background command ends by itself, with STATUS.
ends() {
    if ! until_true 30 is_over "$2"; then
        plight "$2"
        kill -KILL "$2" || true # it may have ended meanwhile
    fi
    status=0
    wait "$2" || status=$?
    [ "$status" -eq "$1" ] || {
        echo "background command: status $status, wanted $1"
        head -c 2000 out err 2>/dev/null
        return 1
    }
}

# has FILE TEXT: FILE exists and holds TEXT.
has() {
    local parts=() # between NULs, which no variable can hold
    { mapfile -td '' parts <"$1" || :; } 2>/dev/null
    [[ "${parts[*]}" == *"$2"* ]]
}

# link_programs_except DIR REGEX: fills DIR with links to the system's programs, except those whose whole name
# matches REGEX. With PATH=DIR, those programs seem not to be installed. Files that DIR has already stay.
link_programs_except() {
    mkdir -p "$1"
    printf '%s\n' /usr/bin/* /usr/sbin/* | grep -vE "/($2)\$" | xargs ln -s -t "$1" 2>/dev/null || :
}

# find_python: sets PYTHON to one that can import redis (another may come first in PATH).
find_python() {
    local known=$BATS_RUN_TMPDIR/python
    export PYTHON
    [ -z "${PYTHON-}" ] || return 0
    if [ ! -s "$known" ]; then
        for PYTHON in /usr/bin/python3 python3; do
            "$PYTHON" -c 'import importlib.util as u; exit(not u.find_spec("redis"))' && break
            PYTHON=
        done
        echo "${PYTHON:?no python3 can import redis}" >"$known"
    fi
    PYTHON=$(<"$known")
}
python() { find_python && "$PYTHON" "$@"; }

# The commands of vlock, and those among them that work on a lock.
commands() { "$VLOCK_BIN" completion zsh | sed -n "/names=(/,/^    )/s/^ *'\([a-z]*\):.*/\1/p"; }
commands_on_locks() { commands | grep -vx 'help\|completion\|version'; }
commands_with_name() { commands_on_locks | grep -vx 'script\|session\|list\|doctor\|config\|repair\|crontab'; }
