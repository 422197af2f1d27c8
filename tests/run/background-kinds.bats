#!/usr/bin/env bats
# The tables on background processes in docs/limits.md and vlock-run(1): each example at each end of the command, with
# real programs.
# also on: valkey
# bats file_tags=long
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/recipes
load ../lib/trees

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

# The table's columns, and a stop, which ends every kind.
ENDS=(success failure cancel rollback stop)

setup_file() { start_store "$(store_of_this_file)"; }

teardown() {
    local scene
    for scene in "${!MAINS[@]}"; do (cd "$SCENES/$scene" && fell); done
    end_processes
    [ -z "${SCENES-}" ] || rm -rf "$SCENES"
}

# Prints the rows of the full table, with tabs between the cells: the line, its kind, and a cell for each of ENDS.
table() {
    page_section docs/limits.md 'Background processes' | sed -n '/^| `/{s/^| //; s/$/ stop/; s/ | /\t/g; s/`//g; s/\\|/|/g; p}'
}

# The programs of the examples. The first two never end, and write their PID to NAME.pid once they are ready.
install_programs() {
    find_python
    mkdir -m 755 "$SCENES/bin"
    cp "$VLOCK_BIN" "$SCENES/bin/vlock"
    printf '%s\n' '#!/bin/sh' 'echo $$ >work.pid; exec sleep 1000' | install /dev/stdin "$SCENES/bin/work"
    install /dev/stdin "$SCENES/bin/server" <<PY
#!$PYTHON -S
import os, socket, time
listener = socket.create_server(("127.0.0.1", 0))
print(os.getpid(), file=open("server.pid", "w"), flush=True)
time.sleep(1000)
PY
    printf '%s\n' '#!/bin/sh' 'echo data' | install /dev/stdin "$SCENES/bin/dump"
    PATH=$SCENES/bin:$PATH
}

# write_job EXAMPLE END: ./job starts the example, and then ends in that way or waits for it.
write_job() {
    local ready='until true' name
    for name in work server; do [[ $1 != *$name* ]] || ready+=" && [ -s $name.pid ]"; done
    echo 'su() { command su -s /bin/sh nobody "${@:2}"; }'
    printf '%s\n' 'start() {' "$1" "$ready; do sleep 0.1; done" '}'
    case $2 in
    success) echo 'start' ;;
    failure) echo 'start; exit 3' ;;
    # A process from the last quarter of a second before a signal may count as a rollback, and vice versa.
    rollback) echo 'trap "sleep 0.5; start; exit 1" TERM; : >ready; while :; do sleep 1; done' ;;
    *) echo 'start; sleep 0.5; : >ready; while :; do sleep 1; done' ;;
    esac
} >job

# start_scene FORM LOCK: runs ./job, as $AS. ./span gets the times at which the run began and ended.
start_scene() {
    local command=(vlock run -q -t 10m "$2" -- bash job)
    case $1 in
    script)
        sed -i "1i eval \"\$(vlock script -q -t 10m $2) exit 1\"" job
        command=(bash job)
        ;;
    step)
        "${AS[@]}" vlock acquire -t 10m --token-file token "$2"
        command=(vlock run -q --token-file token "$2" -- bash job)
        ;;
    esac
    "${AS[@]}" sh -c 'date +%s >span; "$@" & echo $! >main; wait $!; echo $? >status; date +%s >>span' \
        sh "${command[@]}" >out 2>err 3>&- &
}

# check_scene EXAMPLE END CELL: the last program of the example has got what the cell says.
check_scene() {
    local subject=server began ended
    local -A statuses=([success]=0 [failure]=3 [cancel]=143 [stop]=79 [rollback]=1)
    [[ $1 != *work* ]] || subject=work
    { read -r began && read -r ended; } <span
    cat err
    [ "$(<status)" = "${statuses[$2]}" ]
    if [[ $3 == *stop ]]; then is_no_more "$(<$subject.pid)"; else not is_no_more "$(<$subject.pid)"; fi
    if [[ $3 == wait* ]]; then ((ended - began >= 30)); fi
    case $2:$3 in
    success:1s* | *:leave) not has err vlock: ;;
    *stop) not has err "$subject (pid $(<$subject.pid)) running, which goes on" ;;
    *) has err 'goes on without the lock' ;;
    esac
}

# follows_table FORM: the scenes run side by side, so that the test waits only once.
follows_table() {
    local row column scene end number=0
    local -A examples cells
    declare -gA MAINS
    need_processes 400
    SCENES=$(mktemp -d)
    chmod 755 "$SCENES"
    install_programs
    [ "$(table | wc -l)" = 10 ]
    while IFS=$'\t' read -ra row; do
        [[ ${row[0]} != su* ]] || [ "$("${AS[@]}" id -u)" = 0 ] || continue # others need a password
        ((++number))
        for column in "${!ENDS[@]}"; do
            scene=${row[1]}$number-${ENDS[column]}
            examples[$scene]=${row[0]} cells[$scene]=${row[column + 2]}
            mkdir -m 777 "$SCENES/$scene" && cd "$SCENES/$scene" || return
            write_job "${row[0]}" "${ENDS[column]}"
            start_scene "$1" "$K-$scene"
            MAINS[$scene]=$!
        done
    done < <(table)
    for scene in "${!MAINS[@]}"; do
        cd "$SCENES/$scene" || return
        end=${scene#*-}
        [[ $end == success || $end == failure ]] || until_true 30 test -e ready
        [[ $end != cancel && $end != rollback ]] || kill "$(<main)"
        [[ $end != stop ]] || "${AS[@]}" vlock stop -q --yes -w 0 "$K-$scene" 2>/dev/null || [ $? = 75 ]
    done
    for scene in "${!MAINS[@]}"; do
        echo "$scene: ${examples[$scene]}: ${cells[$scene]}"
        cd "$SCENES/$scene" || return
        until_true 60 is_over "${MAINS[$scene]}"
        check_scene "${examples[$scene]}" "${scene#*-}" "${cells[$scene]}"
    done
}

@test "a run follows the table" { follows_table run; }

# bats test_tags=all
@test "a locked script follows the table" { follows_table script; }

# bats test_tags=all
@test "a step follows the table" { follows_table step; }

# bats test_tags=same
@test "the run of an ordinary user follows the table" {
    [ "$(id -u)" = 0 ] || skip 'the other tests have an ordinary user already'
    AS=(setpriv --reuid 65534 --regid 65534 --clear-groups)
    VLOCK_URL=local:$(mktemp -d)
    chown 65534 "${VLOCK_URL#local:}"
    follows_table run
}

# --- vlock-run(1) ----------------------------------------------------------------------------

man_section() { sed -n '/^\.Sh BACKGROUND/,/^\.Sh /p' "$TESTS/../man/vlock-run.1"; }

# Prints the rows of its small table, with tabs between the cells: the interruption, and a cell for each of its three examples.
small_table() { man_section | sed -n '/^\.Bl -column/,/^\.El/{/^\.It Sy/d; s/ Ta /\t/g; s/^\.It //p}'; }

# bats test_tags=same
@test "the table of vlock-run(1) fits 80 columns" {
    command -v mandoc >/dev/null || skip 'there is no mandoc here'
    mandoc -T ascii "$TESTS/../man/vlock-run.1" | sed 's/.\x08//g' | sed -n '/^ *interrupted by /,/^$/p' >rendered
    [ "$(grep -c . rendered)" = $(($(small_table | wc -l) + 1)) ]
    not grep -E '.{81}' rendered
}

# interrupt HOW: runs ./job until HOW ends it. A --max-runtime that has come before the job was ready is tried again, longer.
interrupt() {
    local limit run
    if [ "$1" = max-runtime ]; then
        for limit in 3s 30s 300s; do
            fell
            rm -f ready ./*.pid
            gives 124 run --max-runtime $limit "$K" -- bash job
            [ ! -e ready ] || break
        done
        return
    fi
    rm -f ready ./*.pid
    background setsid "$VLOCK_BIN" run -t 10m "$K" -- bash job
    run=$!
    until_true 30 test -e ready
    case $1 in
    Ctrl-C) kill -INT -- -$run && ends 130 $run ;;
    TERM) kill $run && ends 143 $run ;;
    stop) gives 0 stop --yes "$K" && ends 79 $run ;;
    lost) gives 0 break --yes "$K" && ends 79 $run ;;
    *) false ;;
    esac
}

# bats test_tags=same
@test "each interruption does to the three examples of vlock-run(1) what its table says" {
    local names=(gzip api worker) tried=()
    find_python
    mkdir bin
    printf '%s\n' '#!/bin/sh' 'echo $$ >"${0##*/}.pid"; exec sleep 1000' | install /dev/stdin worker
    cp worker bin/gzip
    install /dev/stdin api <<PY
#!$PYTHON -S
import os, socket, time
listener = socket.create_server(("127.0.0.1", 0))
print(os.getpid(), file=open("api.pid", "w"), flush=True)
time.sleep(1000)
PY
    {
        echo 'PATH=$PWD/bin:$PATH'
        man_section | sed -n 's/^\.It .* Ql //p'
        echo 'until [ -s gzip.pid ] && [ -s api.pid ] && [ -s worker.pid ]; do sleep 0.1; done'
        echo 'sleep 0.5; : >ready; while :; do sleep 1; done'
    } >job
    while IFS=$'\t' read -ru 7 -a row; do
        mapfile -t hows < <(grep -oE 'Ctrl-C|TERM|max-runtime|stop|lost' <<<"${row[0]}")
        for how in "${hows[@]}"; do
            interrupt "$how"
            for column in "${!names[@]}"; do
                is_no_more "$(<"${names[column]}.pid")" && found=stopped || found='keeps running'
                echo "$how: ${names[column]}: $found"
                [ "$found" = "${row[column + 1]}" ]
            done
            fell
            tried+=("$how")
        done
    done 7< <(small_table)
    [ "${tried[*]}" = 'Ctrl-C TERM max-runtime stop lost' ]
}
