# holders.bash - runs that stay inside their locks until the test lets them go. Needs queues.bash.
#
#     enter A --slots 2 "$K"       returns once the command of A runs
#     line_up B "$K"               returns once B waits for $K
#     leave A                      A's command ends, and A with 0
# shellcheck shell=bash

# arrive LABEL ARG...: starts `vlock run ARG...`, or with $PROGRAM another vlock. Its id is in
# ${WAITER[LABEL]}, its messages are in err.LABEL. The command writes its variables to env.LABEL, adds
# `LABEL FENCE` to `served`, and stays while there is a file hold.LABEL; then it exits with the number
# in exit.LABEL, or 0. With $STUBBORN it ignores SIGTERM. With $ALONE it adds its label to `overlaps`
# if anything of another such command still lives.
arrive() {
    local label=$1
    shift
    declare -gA WAITER
    : >"hold.$label"
    # shellcheck disable=SC2016 # of the shell inside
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

gets_in() { until_true 20 was_served "$1" || { cat "err.$1" && return 1; }; }
enter() { arrive "$@" && gets_in "$1"; }

# line_up LABEL ARG...: arrives, and waits for $K, or for $AT.
line_up() {
    local before
    before=$(waiting "${AT-$K}")
    arrive "$@"
    until_true 20 wait_for_it "${AT-$K}" $((before + 1)) || { cat "err.$1" && return 1; }
}

# goes STATUS LABEL...: these end by themselves, with STATUS.
goes() {
    local label
    for label in "${@:2}"; do ends "$1" "${WAITER[$label]}" || { cat "err.$label" && return 1; }; done
}

leave() {
    local label
    for label; do rm "hold.$label"; done
    goes 0 "$@"
}

# variable LABEL NAME: what its command has got
variable() { sed -n "s/^$2=//p" "env.$1"; }
# served_are LABEL...: exactly these have got in so far, in this order.
served_are() { [ "$(cut -d' ' -f1 served | xargs)" = "$*" ] || { cat served && return 1; }; }
guard_of_run() { pgrep -P "${WAITER[$1]}" -x lock-guard; }

# shows NAME FILTER: the jq FILTER is true of `vlock status --json NAME`.
shows() { "$VLOCK_BIN" status --json -- "$1" | jq -e "$2" >/dev/null; }
is_so() { shows "$@" || { "$VLOCK_BIN" status --json -- "$1" && return 1; }; }

# refused TEXT ARG...: vlock ARG... ends with 64, says TEXT, and has neither taken $K nor recorded a result.
refused() {
    gives 64 "${@:2}"
    says "$1"
    is_so "$K" '.holder == null and .last_run == null'
}
