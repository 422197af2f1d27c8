# helpers.bash - the functions that every suite uses to run vlock, check its output and wait for processes. It
# also loads stores.bash, which starts servers.
#
#     gives 75 acquire -n "$K"     runs vlock, fails unless it ends with 75
#     says "busy"                  fails unless vlock's stderr holds each of these texts
#     until_true 5 cmd             repeats cmd until it succeeds; use it instead of sleep
#
# The kernel kills a test's servers, proxies and background commands when their parent ends, even after an
# interrupt (setpriv --pdeathsig). So do not start them from a subshell.
# shellcheck shell=bash

# These replace two functions of bats, which would take a third of the time of a short test.
# The first runs before each command, to note the line for the report of a failure.
if ((${BATS_TRACE_LEVEL:-0} == 0)); then
    # shellcheck disable=SC2034,SC2317 # for bats
    bats_debug_trap() {
        [[ $1 == "${BATS_TEST_SOURCE-}" && ${BASH_LINENO[0]} != 1 && -z ${BATS_TIMED_OUT-}${BATS_INTERRUPTED-} ]] || return 0
        BATS_DEBUG_LASTLAST_STACK_TRACE=("${BATS_DEBUG_LAST_STACK_TRACE[@]}")
        BATS_DEBUG_LAST_STACK_TRACE=("${BASH_LINENO[0]} ${FUNCNAME[1]} $1")
    }
fi
if [[ $BATS_VERSION == 1.8.* ]]; then # later versions call it with a variable
    get_mills_since_epoch() { echo $((${EPOCHREALTIME/[^0-9]/} / 1000)); }
fi

bats_require_minimum_version 1.8.0

unset CDPATH # with it, cd prints the directory, and may choose another one
[[ ${TESTS-} == /* && $TESTS/lib -ef ${BASH_SOURCE[0]%/*} ]] || TESTS=$(cd "${BASH_SOURCE[0]%/*}/.." && pwd)
export TESTS BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-1200}
# shellcheck source=machine.sh
. "$TESTS/lib/machine.sh"
# shellcheck source=processes.sh
. "$TESTS/lib/processes.sh"
# shellcheck source=stores.bash
. "$TESTS/lib/stores.bash"
if [ -z "${VLOCK_BIN-}" ]; then
    for VLOCK_BIN in "$TESTS"/../build/{dev/,,release/}vlock; do [ ! -x "$VLOCK_BIN" ] || break; done
fi
[[ $VLOCK_BIN == /* ]] || VLOCK_BIN=$PWD/$VLOCK_BIN
export VLOCK_BIN

# Some tests start vlock as another user, who may be unable to enter the checkout. In that case VLOCK_BIN
# becomes a copy that every user can run, with links to the rest of the build directory beside it. bats
# removes the copy with its other files, and the directories of the tests stay closed.
make_program_runnable_by_all() {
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

# Checks what run.sh would have provided.
check_start_by_hand() {
    if ! can_run_programs_in "$BATS_RUN_TMPDIR"; then
        echo "programs cannot run in $BATS_RUN_TMPDIR: set TMPDIR to a directory that is not mounted noexec"
        return 1
    elif [ ! -x "$VLOCK_BIN" ]; then
        echo "there is no vlock to test: run 'cmake -B build && cmake --build build', or set VLOCK_BIN to its path"
        return 1
    fi
}

# Once for a file, whose tests inherit the result. bats 1.11 also loads each file before it creates its directories.
if [ -z "${BATS_TEST_TMPDIR-}" ] && [ -d "${BATS_SUITE_TMPDIR-}" ]; then
    [ -n "${VLOCK_TEST_TEMPORARY-}" ] || check_start_by_hand >&2 || return 1
    make_program_runnable_by_all
fi

# Removes the caller's variables that would change the behaviour of vlock or of other programs, and sets fixed defaults.
clean_environment() {
    local name
    for name in "${!VLOCK_@}" "${!XDG_@}" "${!GITHUB_@}" "${!FORGEJO_@}" NO_COLOR CI_JOB_URL BUILDKITE_BUILD_URL \
        BUILD_URL CIRCLE_BUILD_URL LANG LANGUAGE "${!LC_@}"; do
        case $name in
        VLOCK_BIN | VLOCK_TEST_*) ;;
        *) unset "$name" ;;
        esac
    done
    export HOME=${BATS_TEST_TMPDIR:-${BATS_FILE_TMPDIR:-/nonexistent}} LC_ALL=C.UTF-8
    export TERM=${TERM:-dumb}    # without it, vlock takes a user's job for one of cron, and reports no wait
    export VLOCK_RESTART_GRACE=0 # each suite has a new server. server/reclaim.bats tests the default
    umask 022
}
clean_environment

# trace_less: turns off bats' tracing inside functions, where most commands run. record_failure_location shows where
# a test failed instead.
trace_less() {
    set +T
    trap 'record_failure_location $? || bats_error_trap' ERR
}
record_failure_location() { # STATUS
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

# Gives each test its own lock name ($K), a TEST_MARK that identifies its processes, and the suite's store.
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

# Waits until bats' timeout process can be cancelled. bats 1.8 cancels it with a signal. If a test ends before
# that process has set its trap, its sleep keeps running, and bats waits for the whole BATS_TEST_TIMEOUT.
await_countdown() {
    local pid=${BATS_killer_pid:-${killer_pid:-0}} # bats uses the second name after a failure
    until { has_child "$pid" && has_cancel_trap "$pid"; } || is_no_more "$pid"; do pause 0.01; done
}
# Until the timeout process has started its sleep, /proc shows only the traps that it has inherited.
has_child() {
    local child='' children=/proc/$1/task/$1/children
    [ ! -e "$children" ] || { read -r child <"$children" || :; } 2>/dev/null
    [ ! -e "$children" ] || [ -n "$child" ]
}
has_cancel_trap() { # SIGABRT, or SIGTERM since bats 1.13
    local caught
    if read_proc_status_field "$1" SigCgt caught; then
        ((16#$caught & (1 << 5 | 1 << 14)))
    else
        state_is "$1" S # gVisor has no such line
    fi
}

# read_proc_status_field PID NAME VARIABLE: sets VARIABLE to the field NAME of /proc/PID/status, without forking.
read_proc_status_field() {
    local text=''
    { IFS= read -rd '' text <"/proc/$1/status" || :; } 2>/dev/null
    [[ $text =~ $'\n'"$2":$'\t'([^$'\n']*) ]] && printf -v "$3" %s "${BASH_REMATCH[1]}"
}

# Kills all processes of a test that has failed. A test that passes must end its own, which one.sh checks. If a
# suite defines its own teardown(), that must call this function last.
end_processes() {
    await_countdown
    [ -z "${BATS_TEST_COMPLETED-}" ] || return 0
    printf %s "${FAILED_AT-}"
    export -n TEST_MARK
    disown -a # so that bash prints no "Killed" messages
    cd /
    kill_marked_processes "$TEST_MARK" "$BATS_TEST_TMPDIR"
}
teardown() { end_processes; }

# own_pgrep ARG...: like pgrep, but finds only this test's processes. Another test or a container on this machine
# may have a process with the same title.
own_pgrep() {
    local pid result=1
    for pid in $(pgrep "$@"); do
        grep -qzsxF "TEST_MARK=$TEST_MARK" "/proc/$pid/environ" || continue
        echo "$pid"
        result=0
    done
    return $result
}

# keepers: prints the PIDs of this test's keepers, the daemons of acquire --keep-alive. A keeper must end before
# its server does: if it misses the release, it keeps trying to release the lock until the lease ends. Call
# await_keepers if the keeper is under test, and end_keepers if it only holds a lock for the test.
keepers() { own_pgrep -x lock-keeper || :; }
# keepers_of PID [NAME]: prints those that keep a lock for this process, and fails if there is none.
keepers_of() { LC_ALL=C own_pgrep -fx "lock-keeper: keeps ${2:-.*} for process $1"; }
has_no_keeper() { [ -z "$(keepers)" ]; }
await_keepers() { until_true 30 has_no_keeper; }
end_keepers() {
    local pid
    for pid in $(keepers); do kill -KILL "$pid" 2>/dev/null || :; done
}

# rounds FEW MANY: prints how often to repeat a test of a race: MANY with run.sh --all, and otherwise FEW. The
# sanitizer build always gets FEW, because it is slow and more rounds show it nothing new.
rounds() {
    if [ -n "${VLOCK_TEST_FULL-}" ] && [[ $VLOCK_BIN != */asan/* ]]; then echo "$2"; else echo "$1"; fi
}

# need_processes COUNT: skips the test unless a crowd of COUNT processes leaves room for the suites beside it.
need_processes() {
    (($1 <= $(process_limit) / 4)) || skip 'the limit of processes is too low (ulimit -u, or pids.max)'
}

# need_view_of_others CMD...: skips the test if /proc hides root's processes under CMD, which changes the user.
need_view_of_others() { "$@" test -r /proc/$$/comm || skip "/proc hides other users' processes (hidepid)"; }

# again FILE [WRAPPER...]: runs the suite FILE in a nested bats, with the caller's variables. The variables of
# the outer bats are removed first, because they would confuse the inner one.
again() (
    unset "${!BATS_@}"
    PATH=${PATH#*:}
    exec 3>&- "${@:2}" bats --tap "$1"
)

# --- running ---------------------------------------------------------------------------------

# observe CMD...: runs CMD, and sets $status, $output, ${lines[@]} and $stderr. It is like bats' `run
# --separate-stderr`, but forks less, and shows the results if the test fails. A command that hangs is killed,
# which gives status 124 or 137.
observe() {
    local errors=${BATS_TEST_TMPDIR-$BATS_FILE_TMPDIR}.stderr
    status=0
    # `|| exit` keeps the subshell alive. If bash's own child died of SIGINT, bash would interrupt itself.
    output=$(timeout -k 5 300 "$@" 2>"$errors" || exit $?) || status=$?
    IFS= read -rd '' stderr <"$errors" || :
    while [[ $stderr == *$'\n' ]]; do stderr=${stderr%$'\n'}; done
    split_output
    printf '$ %s\nstatus %s\n' "$*" "$status"
    print_labelled stdout "$output"
    print_labelled stderr "$stderr"
}
split_output() {
    local - IFS=$'\n'
    set -f
    # shellcheck disable=SC2034,SC2206 # for the suites; `read` would make a system call for each byte
    lines=($output)
}
# print_labelled LABEL TEXT: a long text gets the label only once, because replacing takes quadratic time.
print_labelled() {
    if ((${#2} > 2000)); then echo "$1: $2"; else echo "$1: ${2//$'\n'/$'\n'$1: }"; fi
}

vlock() { observe "$VLOCK_BIN" "$@"; }

# gives STATUS ARG...: runs vlock ARG..., and fails unless it exits with STATUS. For `release`, it also stores
# the time in FREED_MS, which queues.bash reads.
gives() {
    local wanted=$1
    shift
    # shellcheck disable=SC2034 # for one_was_late
    [[ " $* " != *' release '* ]] || FREED_MS=$((${EPOCHREALTIME/./} / 1000))
    vlock "$@"
    [ "$status" -eq "$wanted" ] || { echo "wanted status $wanted"; return 1; }
}

# waits_out STATUS COMMAND ARG...: like `gives`, but adds a short -w. If the wait ends before the store has
# answered (status 69), it tries again with a longer one.
waits_out() {
    local wait
    for wait in 50ms 500ms 5s 50s; do
        vlock "$2" -w $wait "${@:3}"
        [ "$status" -eq 69 ] || break
    done
    [ "$status" -eq "$1" ] || { echo "wanted status $1"; return 1; }
}

# take ARG...: runs vlock acquire ARG..., which must succeed, and stores the token in $TOKEN.
take() {
    gives 0 -q acquire "$@"
    TOKEN=$output
    [ -n "$TOKEN" ]
}

# says TEXT...: fails unless the last command's stderr contains every TEXT.
says() {
    local text
    for text; do
        [[ $stderr == *"$text"* ]] || { echo "stderr lacks: $text"; return 1; }
    done
}

# hides TEXT...: fails if the last command's stdout or stderr contains any TEXT.
hides() {
    local text
    for text; do
        [[ $output$stderr != *"$text"* ]] || { echo "shown: $text"; return 1; }
    done
}

# prints TEXT: fails unless the last command's stdout is exactly TEXT, apart from final newlines.
prints() { [ "$output" = "$1" ] || { echo "wanted stdout: $1"; return 1; }; }

# jq ARG...: as jq, but -e fails on empty input, so that a check cannot pass because vlock has printed nothing.
# jq 1.6 succeeds there, and with -s, so does all() in each version.
jq() {
    local options=() letters='' filter result code=0
    while [[ ${1-} == -* ]]; do
        case $1 in
        --arg | --argjson | --slurpfile | --rawfile) options+=("$1" "$2") && shift 2 ;;
        -[!-]*) letters+=$1 ;;
        esac
        options+=("$1") && shift
    done
    [[ $letters == *e* ]] || { command jq "${options[@]}" "$@" || return $?; return 0; }
    filter=${1-.}
    [[ $letters != *s* ]] || filter="select(length > 0) | $filter"
    result=$(command jq "${options[@]}" "$filter" "${@:2}" && echo .) || code=$?
    printf %s "${result%.}"
    [ "$result" != . ] || code=4
    return $code
}

# until_true SECONDS CMD...: repeats CMD until it succeeds. Choose SECONDS generously for an idle machine. The
# real limit is ten times as long, so that only a hang fails the test.
until_true() {
    local deadline=$((SECONDS + 10 * $1)) ms=15 delay_s
    shift
    until "$@"; do
        ((SECONDS <= deadline)) || { echo "never came true: $*"; return 1; }
        # Poll less and less often, to leave the processors to the other suites.
        printf -v delay_s 0.%03d $ms
        pause "$delay_s"
        ((ms >= 150)) || ((ms += ms / 2))
    done
}

# pause SECONDS: sleeps without forking, by reading with a timeout from a pipe that nobody writes to.
pause() {
    local pipe=$BATS_RUN_TMPDIR/pause
    [ -p "$pipe" ] || mkfifo "$pipe"
    [ -n "${PAUSE-}" ] || exec {PAUSE}<>"$pipe"
    read -rt "$1" -u "$PAUSE" || :
}

# not CMD...: succeeds if CMD fails, unless CMD was not found or could not be executed.
not() {
    local result=0
    "$@" || result=$?
    ((result != 0 && result != 126 && result != 127))
}

# without FILE...: removes the files. To save a process, it starts rm only if one of them exists.
without() {
    local file
    for file; do
        [ ! -e "$file" ] || { rm -f "$@" && return; }
    done
}

# background CMD...: starts CMD in the background with default signal handling; its PID is in $!. Its stdout and
# stderr go to the files `out` and `err` in the current directory.
background() {
    without out err
    setpriv --pdeathsig KILL env --default-signal=HUP,INT,QUIT,PIPE "$@" >out 2>err 3>&- &
}

# sits_waiting PID: succeeds if this vlock sleeps and is ready for signals, which it shows by blocking SIGTERM
# for its signalfd.
sits_waiting() {
    local blocked
    read_proc_status_field "$1" SigBlk blocked && ((16#$blocked & 1 << 14)) && state_is "$1" S
}

# is_over PID: succeeds if the process has ended. A zombie counts as ended, because bash may not reap a child
# for minutes while it runs only builtins.
is_over() {
    local stat
    kill -0 "$1" 2>/dev/null || return 0
    { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 0
    stat=${stat##*) }
    [ "${stat%% *}" = Z ]
}

# is_no_more PID: succeeds if the process is gone or is a zombie.
is_no_more() { ! [ -e "/proc/$1" ] || state_is "$1" Z; }

# state_is PID LETTERS: the process is in one of these states, as ps shows them
state_is() {
    local state
    read_proc_status_field "$1" State state && [[ $state == [$2]* ]]
}

# freeze PID: sends SIGSTOP, and waits until the process has really stopped.
freeze() { kill -STOP "$1" && until_true 30 state_is "$1" Tt; }

# expire_timeout PID: tells this timeout(1) that its time is up. Until it sleeps, it may not yet know the PID of its
# running command, and would exit with 143 without signalling it.
expire_timeout() { until_true 30 state_is "$1" S && kill -ALRM "$1"; }

# await_monitoring PID: waits until the guard of this `vlock run` has called guard_start_monitoring(), a moment after
# the command's start. lock-ear appears then. Before that, the guard may still be in vlock's process group, its end
# does not wake a stopped vlock, and its messages are held back.
await_monitoring() { until_true 30 pgrep -P "$1" -x lock-ear; }

# simulate_host_crash PID: simulates a crash of the host: kills this `vlock run` and its guard so that neither releases
# the lock. The guard's death wakes vlock even if it is stopped, so prlimit first keeps it from opening the
# store.
simulate_host_crash() {
    freeze "$1"
    prlimit --pid "$1" --nofile=0
    pkill -KILL -P "$1" -x lock-guard
    kill -KILL "$1" || : # it may have given up already
    wait "$1" || :
}

# print_process_states PID: prints the state, signals and system call of the process and its children, to help
# explain a failure.
print_process_states() {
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

# ends STATUS PID: waits for the background command, and fails unless it exits with STATUS.
ends() {
    if ! until_true 30 is_over "$2"; then
        print_process_states "$2"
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

# has FILE TEXT: succeeds if FILE exists and contains TEXT.
has() {
    local parts=() # split at NUL bytes, which a variable cannot contain
    { mapfile -td '' parts <"$1" || :; } 2>/dev/null
    [[ "${parts[*]}" == *"$2"* ]]
}

# link_programs_except DIR REGEX: fills DIR with links to the system's programs, except those whose whole name
# matches REGEX. With PATH=DIR, those programs seem not to be installed. Files that DIR has already stay.
link_programs_except() {
    mkdir -p "$1"
    printf '%s\n' /usr/bin/* /usr/sbin/* | grep -vE "/($2)\$" | xargs ln -s -t "$1" 2>/dev/null || :
}

# find_python: sets PYTHON to an interpreter that has the module redis. The first one in PATH may lack it.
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

# These print vlock's commands: all, those that use a store, and those that take the name of a lock.
commands() { "$VLOCK_BIN" completion zsh | sed -n "/names=(/,/^    )/s/^ *'\([a-z]*\):.*/\1/p"; }
commands_on_locks() { commands | grep -vx 'help\|completion\|version'; }
commands_with_name() { commands_on_locks | grep -vx 'script\|session\|list\|doctor\|config\|repair\|crontab'; }
