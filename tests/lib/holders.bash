# holders.bash - background runs that hold their locks until the test ends them. Needs queues.bash.
#
#     enter A --slots 2 "$K"       starts a run with the label A, and waits until its command runs
#     line_up B "$K"               starts the run B, and waits until it is queued for $K
#     leave A                      ends the command of A, and checks that A exits with 0
# shellcheck shell=bash

# arrive LABEL ARG...: starts `vlock run ARG...` in the background ($PROGRAM selects another vlock binary). Its PID
# is in ${WAITER[LABEL]}, and its stderr in err.LABEL.
# The command writes its environment to env.LABEL, appends `LABEL FENCE` to ./served, and runs while the file
# hold.LABEL exists. It then exits with the number in exit.LABEL, or with 0.
# If $STUBBORN is set, the command ignores SIGTERM. If $ALONE is set, it appends LABEL to ./overlaps when a process
# of another such command is still alive.
arrive() {
    local label=$1
    shift
    declare -gA WAITER
    : >"hold.$label"
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    setpriv --pdeathsig KILL env --default-signal=HUP,INT,QUIT,PIPE "${PROGRAM-$VLOCK_BIN}" run "$@" -- sh -c '
        [ -z "$2" ] || trap "" TERM
        [ -z "$3" ] || { exec 9>>alone; flock -n 9 || echo "$1" >>overlaps; }
        env >"env.$1"
        echo "$1 $VLOCK_FENCE" >>served
        while [ -e "hold.$1" ]; do sleep 0.05; done
        [ ! -e "exit.$1" ] || exit "$(cat "exit.$1")"' inside "$label" "${STUBBORN-}" "${ALONE-}" \
        >"out.$label" 2>"err.$label" 3>&- &
    WAITER[$label]=$!
}

# gets_in LABEL: waits until the run LABEL has acquired its lock and started its command.
gets_in() { until_true 20 was_served "$1" || { cat "err.$1" && return 1; }; }

# enter LABEL ARG...: starts `vlock run ARG...` in the background, and waits until it holds the lock.
enter() { arrive "$@" && gets_in "$1"; }

# line_up LABEL ARG...: starts `vlock run ARG...` in the background, and waits until it is queued for the lock $AT
# (default: $K).
line_up() {
    local before
    before=$(waiting "${AT-$K}")
    arrive "$@"
    until_true 20 wait_for_it "${AT-$K}" $((before + 1)) || { cat "err.$1" && return 1; }
}

# goes STATUS LABEL...: waits for these runs to exit, and checks that each exits with STATUS.
goes() {
    local label
    for label in "${@:2}"; do ends "$1" "${WAITER[$label]}" || { cat "err.$label" && return 1; }; done
}

# leave LABEL...: lets the commands of these runs finish, and checks that each run exits with 0.
leave() {
    local label
    for label; do rm "hold.$label"; done
    goes 0 "$@"
}

# variable LABEL NAME: prints the environment variable NAME of the command of the run LABEL.
variable() { sed -n "s/^$2=//p" "env.$1"; }
# served_are LABEL...: exactly these runs have acquired the lock so far, in this order.
served_are() { [ "$(cut -d' ' -f1 served | xargs)" = "$*" ] || { cat served && return 1; }; }
guard_of_run() { pgrep -P "${WAITER[$1]}" -x lock-guard; }

# shows NAME FILTER: the jq FILTER is true of `vlock status --json NAME`.
shows() { "$VLOCK_BIN" status --json -- "$1" | jq -e "$2" >/dev/null; }

# is_so NAME FILTER: asserts the jq FILTER on `vlock status --json NAME`, and prints the JSON on failure.
is_so() { shows "$@" || { "$VLOCK_BIN" status --json -- "$1" && return 1; }; }

# refused TEXT ARG...: vlock ARG... ends with 64, says TEXT, and has neither taken $K nor recorded a result.
refused() {
    gives 64 "${@:2}"
    says "$1"
    is_so "$K" '.holder == null and .last_run == null'
}
