# queues.bash - helpers that queue waiters for a lock, and check in which order they acquire it.
#
#     stand A; stand B -w 20s      queues the runs A and B for $K, in this order
#     all_served A B               checks that A and then B acquired the lock, with increasing fences
# shellcheck shell=bash

# beside KEY SUFFIX: prints the name of an auxiliary key of the lock KEY, such as its `queue` or `fence` key.
beside() {
    if [[ $1 =~ ^[^{]*\{[^}]+\} ]]; then
        echo "$1:vlock2:$2"
    elif [[ $1 == *\}* ]]; then
        echo "{$(tag_of "$1")}:vlock3:$1:$2"
    else
        echo "{$1}:vlock:$2"
    fi
}

# tag_of KEY: prints the smallest number that hashes to the same cluster slot as the whole KEY.
tag_of() {
    python - "$1" <<'PY'
import binascii, itertools, os, sys
slot = lambda text: binascii.crc_hqx(text, 0) % 16384
wanted = slot(os.fsencode(sys.argv[1]))
print(next(n for n in itertools.count() if slot(b"%d" % n) == wanted))
PY
}

# bell_of KEY [N]: prints the bell (notification channel) of the waiter at position N in the queue of KEY.
bell_of() {
    local id
    id=$(line_of "$1" | sed -n "$((${2-0} + 1))p")
    cli hget "$(beside "$1" waiters)" "$id" | cut -d' ' -f4
}

# waiting KEY: prints the number of waiters for the lock KEY.
waiting() {
    if on_server; then
        cli_without_fork zcard "$(beside "$1" queue)"
    else
        [[ $("$VLOCK_BIN" status --json -- "$1") =~ \"waiting\":([0-9]+) ]] && echo "${BASH_REMATCH[1]}"
    fi
}

# wait_for_it KEY N: succeeds if the lock KEY has exactly N waiters.
wait_for_it() { [ "$(waiting "$1")" = "$2" ]; }

# stand LABEL [OPTION...]: starts `vlock run OPTION... $K` in the background, and waits until it is queued. Its
# command appends `LABEL FENCE MILLISECONDS` to ./served, and then runs while the file hold.LABEL exists. Its PID is
# in ${WAITER[LABEL]}, and its output in out.LABEL and err.LABEL.
stand() {
    local label=$1 before
    shift
    before=$(waiting "$K")
    serve_later "$label" "$@"
    until_true 20 wait_for_it "$K" $((before + 1)) || {
        cat "err.$label"
        return 1
    }
}

# serve_later LABEL [OPTION...]: starts a background run on $K as `stand` does, but returns at once.
serve_later() {
    local label=$1
    shift
    declare -gA WAITER
    without "out.$label" "err.$label"
    setpriv --pdeathsig KILL env --default-signal=HUP,INT,QUIT,PIPE "$VLOCK_BIN" run "$@" "$K" -- \
        sh -c 'echo "$1 $VLOCK_FENCE $(date +%s%3N)" >>served
            while [ -e "hold.$1" ]; do sleep 0.1; done' turn "$label" \
        >"out.$label" 2>"err.$label" 3>&- &
    WAITER[$label]=$!
}

# lease_for N: sets LEASE_MS to a lease that is long enough to queue N waiters, by timing one waiter now. It is
# capped so that a stall during the measurement cannot make a test time out.
lease_for() {
    local begun=${EPOCHREALTIME/./} K=$K-trial
    take -t 10m "$K"
    stand trial
    gives 0 release --token "$TOKEN" "$K"
    all_served trial
    rm -f served
    # shellcheck disable=SC2034 # read by the caller
    LEASE_MS=$((4000 + ($1 + 1) * (${EPOCHREALTIME/./} - begun) / 1000))
    ((LEASE_MS <= 200000)) || LEASE_MS=200000
}

# mark_all LABEL...: remembers the current end of these waiters' stderr, from where told() and asked() count. The
# waiters must run with -qvv.
mark_all() {
    local label
    declare -gA MARK
    for label; do MARK[$label]=$(wc -l <"err.$label"); done
}

# stderr_since_mark LABEL: prints what this waiter has written to stderr since mark_all.
stderr_since_mark() { tail -n +$((MARK[$1] + 1)) "err.$1"; }

# told TEXT LABEL...: counts the server messages that begin with TEXT in the -vv logs of these waiters, since
# mark_all.
told() {
    local text=$1 label
    shift
    for label; do stderr_since_mark "$label"; done | grep -c -e "^vlock: .*< $text" || true
}

# asked LABEL...: counts the replies to acquire requests that these waiters have received since mark_all.
asked() { told 'acquire: verdict' "$@"; }

# stop_them LABEL...: sends SIGSTOP to these runs and their guard processes, and waits until all have stopped.
stop_them() {
    local pid
    signal_both STOP "$@"
    for pid in "${SIGNALLED[@]}"; do until_true 30 has_stopped "$pid"; done
}
has_stopped() { state_is "$1" Tt || is_no_more "$1"; }

# go_on LABEL...: resumes these runs and their guard processes with SIGCONT.
go_on() { signal_both CONT "$@"; }

# signal_both SIGNAL LABEL...: sends SIGNAL to these runs and their guard processes. Sets SIGNALLED to the PIDs.
signal_both() {
    local signal=$1 label
    shift
    SIGNALLED=()
    for label; do
        # shellcheck disable=SC2207 # split into words on purpose
        SIGNALLED+=("${WAITER[$label]}" $(pgrep -P "${WAITER[$label]}" || :))
    done
    kill -"$signal" "${SIGNALLED[@]}"
}

# was_served LABEL: the run LABEL has acquired the lock (and may have released it since).
was_served() { grep -qs "^$1 " served; }

# order_is LABEL...: exactly these runs acquired the lock, in this order, with increasing fences.
order_is() {
    local order
    order=$(cut -d' ' -f1 served | xargs)
    [ "$order" = "$*" ] || { echo "served: $order; wanted: $*" && return 1; }
    fences_grow
}

fences_grow() {
    cut -d' ' -f2 served | sort -C -n -u || { echo "fences:" && cat served && return 1; }
}

# each_served_once LABEL...: exactly these runs acquired the lock, once each, in any order.
each_served_once() {
    [ "$(cut -d' ' -f1 served | sort | xargs)" = "$(printf '%s\n' "$@" | sort | xargs)" ] &&
        fences_grow
}

# granted_ms LABEL: prints when this run was granted the lock, in ms. A fence is the time of its grant in µs.
granted_ms() { awk -v label="$1" '$1 == label { printf "%.0f\n", $2 / 1000 }' served; }

# one_was_late: succeeds if a waiter was too slow to confirm a hand-off, and so lost its turn. That shows as a gap
# of one claim (2 s) between a command's start or the release (FREED_MS) and the next grant.
one_was_late() {
    awk -v freed="${FREED_MS-0}" 'freed > at && freed <= $2 / 1000 { at = freed }
        at > 0 && $2 / 1000 - at >= 1900 { late = 1 } { at = $3 }
        END { exit !late }' served
}

# poller_missed_turn: succeeds if the MONITOR log (listen_in) shows a polling waiter that sent no request for a
# second. The scripts consider such a waiter dead, so it may have lost its turn.
poller_missed_turn() {
    [ -e pushes ] && flush_monitor_log && awk '!/ lua\] / && /"[a-z,]*poll[a-z,]*"/ && match($0, /:gone:[0-9a-f]+/) {
        id = substr($0, RSTART, RLENGTH)
        if (id in seen && $1 - seen[id] >= 0.99) late = 1
        seen[id] = $1
    } END { exit !late }' pushes
}

# all_served LABEL...: waits for these runs to exit with 0, and checks that only they acquired the lock, in this
# order. Another order passes only if a waiter was provably too slow for its turn.
all_served() {
    local label
    for label; do
        until_true 60 is_over "${WAITER[$label]}" || kill -KILL "${WAITER[$label]}"
        wait "${WAITER[$label]}" || { cat served "err.$label" && return 1; }
    done
    order_is "$@" || { { one_was_late || poller_missed_turn; } && each_served_once "$@"; } || return
    FREED_MS=0
}

# served_somehow LABEL...: waits for these runs to exit with 0, and checks that each acquired the lock once, in any
# order.
served_somehow() {
    local label
    for label; do ends 0 "${WAITER[$label]}"; done
    each_served_once "$@" || { cat served && return 1; }
}

# gives_in_time STATUS ARG...: like `gives`, for a command with a short -w. Retries after status 69, which means
# that the store did not reply within the wait.
gives_in_time() {
    local wanted=$1 try
    shift
    for try in 1 2 3 4 5; do
        vlock "$@"
        [ "$status" -eq 69 ] || break
    done
    [ "$status" -eq "$wanted" ] || { echo "wanted status $wanted, tried $try times"; return 1; }
}

# questions: prints the number of EVAL and EVALSHA calls since `cli config resetstat`.
questions() {
    cli info commandstats | sed -n 's/^cmdstat_eval\(sha\)\?:calls=\([0-9]*\),.*/\2/p' |
        awk '{ sum += $1 } END { print sum + 0 }'
}

# Waits until no client has run a script for 0.7 s, and then resets the server's command statistics.
until_quiet() {
    until_true 20 no_script_calls_for_a_while
    cli config resetstat >/dev/null
}

no_script_calls_for_a_while() {
    local before
    before=$(questions)
    sleep 0.7
    [ "$(questions)" = "$before" ]
}

# --- servers ---------------------------------------------------------------------------------

# server_of_this_file: like store_of_this_file, for suites that need a server. The default is valkey.
server_of_this_file() {
    local store
    store=$(store_of_this_file)
    [ "$store" = local ] && echo valkey || echo "$store"
}

# own_server [ARG...]: starts a server for this test alone, and points VLOCK_URL to it.
own_server() {
    if [ "${STORE-}" = valkey-tls ]; then
        start_server valkey --tls "$@"
        export VLOCK_URL=valkeys://localhost:$TLS_PORT VLOCK_CACERT=$CERTS/ca.crt
    else
        start_server "$SERVER" "$@"
        export VLOCK_URL=redis://127.0.0.1:$PORT
    fi
}

# start_again [ARG...]: restarts the server after stop_server, with the same port, socket and directory.
start_again() {
    local program=("$SERVER_KIND-server" --bind 127.0.0.1 -::1)
    [ "$SERVER" != old-redis ] || program=("$OLD_REDIS" --bind 127.0.0.1)
    cluster_bus_options "${program[0]}" "$@"
    setpriv --pdeathsig KILL "${program[@]}" --port "$PORT" "${BUS_OPTIONS[@]}" \
        --unixsocket "$SOCK" --save '' --dir "${SOCK%/*}" "${SERVER_TLS[@]}" "$@" \
        >>"${SOCK%/*}/log" 2>&1 3>&- &
    export SERVER_PID=$!
    until_true 10 answers_ping
}

answers_ping() { [ "$(cli ping 2>&1)" = PONG ]; }

# line_of KEY: prints the IDs in the queue of the lock KEY, in order.
line_of() { cli zrange "$(beside "$1" queue)" 0 -1 | xargs; }

# listeners KEY: prints how many waiters for KEY are subscribed to their notification channel (bell).
listeners() {
    local bells
    bells=$(cli hvals "$(beside "$1" waiters)" | cut -d' ' -f4 | sed 's/^/vlock:bell:/')
    # shellcheck disable=SC2086 # split into words on purpose
    cli pubsub shardnumsub $bells | grep -cx 1 || true
}

# listen_in: starts logging all server commands to ./pushes with MONITOR. PSUBSCRIBE would not see the waiters'
# shard channels.
listen_in() {
    setpriv --pdeathsig KILL "$SERVER_KIND-cli" -s "$SOCK" monitor >pushes 2>&1 3>&- &
    until_true 10 has pushes OK
}
flush_monitor_log() {
    local mark="that was all at $EPOCHREALTIME"
    cli echo "$mark" >/dev/null
    until_true 10 has pushes "$mark"
}

# handed_on: prints the number of hand-off notifications in the MONITOR log (see listen_in).
handed_on() {
    flush_monitor_log
    grep -c '"granted [0-9a-f]\{32\}"$' pushes || true
}

# line_is KEY IDS: the queue of the lock KEY consists of these IDs, in order.
line_is() { [ "$(line_of "$1")" = "$2" ]; }

# all_listen KEY N: exactly N waiters for KEY are subscribed to their notification channels.
all_listen() { [ "$(listeners "$1")" = "$2" ]; }

# joined FORM: prints a Lua script as it is sent to the server. FORM is, for example, acquire, renew.old or
# release.group.
joined() { cat "$(script_forms_dir)/$1.lua"; }

# script_forms_dir: assembles every variant of every Lua script, once per suite, and prints their directory.
script_forms_dir() {
    [ -d "$BATS_FILE_TMPDIR/forms" ] || cmake "-DDIRECTORY=${VLOCK_TEST_LUA:-$TESTS/../src/store/valkey/scripts}" \
        "-DFORMS=$BATS_FILE_TMPDIR/forms" -P "$TESTS/../cmake/embed.cmake" >&2
    echo "$BATS_FILE_TMPDIR/forms"
}
