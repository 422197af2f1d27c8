#!/usr/bin/env bats
# run --keep-output with a pipe or a socket as stderr, which then passes through the process lock-copier.
# also on: valkey
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

STREAM=(python3 "$TESTS/tools/stream.py")
# More than the reader's pipe holds, and less than it holds together with the copier.
FILLS='seq 20000'

# through KIND CMD...: runs CMD with a stream of that kind, and with keep-output on. The stream ends up in ./log.
through() { VLOCK_KEEP_OUTPUT=yes "${STREAM[@]}" "$1" prompt "${@:2}"; }

# start_behind PACE CMD...: starts CMD with a pipe whose reader ($READER) has that pace, and with keep-output on.
start_behind() {
    without hurry pid status ended
    VLOCK_KEEP_OUTPUT=yes background "${STREAM[@]}" pipe "$@"
    READER=$!
    until_true 30 test -e pid
}

read_the_rest() { touch hurry && ends 0 "$READER"; }

# ended_with STATUS: waits until the command of `through` or `start_behind` has ended.
ended_with() {
    until_true 30 test -e status
    [ "$(<status)" = "$1" ] || { echo "status $(<status)" && tail log && return 1; }
}

helper() { pgrep -P "$(<pid)" -x "$1"; }

# await_end_of_job: the job has created ./ended as its last act, and vlock has seen its exit.
await_end_of_job() {
    until_true 30 test -e ended
    until_true 30 not pgrep -P "$(helper lock-guard)"
    until_true 30 state_is "$(helper lock-guard)" S
    until_true 30 state_is "$(helper lock-copier)" S
}

# frees_lock_before_reader: the lock is free before the slow reader has made room for the rest. Then reads all.
frees_lock_before_reader() {
    gives 0 wait -w 5m "$K"
    (($(wc -c <log) < 40000))
    read_the_rest
}

# kept_ends_with TEXT: so does the output of the newest run in the history.
kept_ends_with() {
    gives 0 history --json "$K"
    jq -e --arg text "$1" 'first(.events[] | select(.event == "run")).output | endswith($text)' <<<"$output"
}

has_no_copier() { not own_pgrep -x lock-copier; }

# bats test_tags=asan,quick
@test "a pipe and a socket get every byte before the caller's next line, and the history gets the last ones" {
    head -c 3000000 /dev/urandom >bytes
    for kind in pipe socket journal; do
        through $kind sh -c '"$VLOCK_BIN" run "$K" -c "cat bytes; echo out; echo $0 >&2; exit 3"; echo "status $?"' $kind
        cmp log <(cat bytes && printf 'out\n%s\nstatus 3\n' $kind)
        kept_ends_with $'out\n'$kind
        has_no_copier
    done
}

# bats test_tags=same
@test "a prompt arrives at once, copies of the stream keep their order, and a separate stdout stays as it is" {
    start_behind prompt "$VLOCK_BIN" run "$K" -c 'printf "go? " >&2; until [ -e answer ]; do sleep 0.05; done'
    until_true 30 has log 'go? '
    touch answer
    read_the_rest
    for kind in pipe journal; do
        through $kind bash -c 'exec 3>&1 10>&1; exec "$@"' - "$VLOCK_BIN" run "$K" -- bash -c \
            'while ((i < 900)); do for fd in 1 2 3 10; do echo $((++i)) >&$fd; done; done'
        cmp log <(seq 900)
    done
    through pipe sh -c '{ readlink /proc/self/fd/1; "$VLOCK_BIN" run "$K" -- readlink /proc/self/fd/1; } | uniq | wc -l'
    [ "$(<log)" = 1 ]
}

# bats test_tags=same
@test "stderr stays as it is without the option, and if it is a FIFO, a socket for datagrams, or also stdin" {
    same='[ "$(readlink /proc/$$/fd/2)" = "$REAL" ] && echo same; exit 3'
    line='REAL=$(readlink /proc/$$/fd/2) exec "$VLOCK_BIN" run "$K" -c "$0"'
    mkfifo fifo
    for form in 'pipe env -u VLOCK_KEEP_OUTPUT' datagram inetd; do
        # shellcheck disable=SC2086 # words
        through $form sh -c "$line" "$same"
        ended_with 3
        [ "$(<log)" = same ]
    done
    through pipe sh -c "cat fifo & exec 2>fifo; $line" "$same"
    [ "$(<log)" = same ]
    through pipe sh -c "$line" "$same"
    [ ! -s log ]
}

# bats test_tags=same
@test "the job can still read from a further descriptor of the socket" {
    observe python3 - <<'PY'
import os, socket, subprocess
near, far = socket.socketpair()
near.sendall(b"question\n")
subprocess.run(["sh", "-c", 'exec "$VLOCK_BIN" run --keep-output "$K" -c "head -n 1 <&3" 3>&2'], stderr=far, check=True)
PY
    prints question
}

# bats test_tags=same
@test "a service finds the journal in JOURNAL_STREAM, under run and under script" {
    check='[ "$(stat -Lc %d:%i /proc/self/fd/2)" = "$JOURNAL_STREAM" ] && echo found >&2; exit 3'
    printf '%s\n' 'eval "$("$VLOCK_BIN" script "$K") exit 1"' "$check" >job
    through journal sh job
    kept_ends_with found
    through journal "$VLOCK_BIN" run "$K" -c "$check"
    kept_ends_with found
}

# bats test_tags=same
@test "with and without root, the journal gets a large burst from a program that does not wait, such as Node.js" {
    ((EUID == 0)) || skip 'only root can make a socket like that of the journal'
    open=$(mktemp -d)
    chmod 777 "$open"
    # As with net.core.wmem_max = 212992, the default of most kernels, which no namespace can set.
    gcc -shared -fPIC -o "$open/small.so" -xc - <<'C'
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>
int setsockopt(int fd, int level, int name, const void *value, socklen_t bytes) {
    int is_size = level == SOL_SOCKET && name == SO_SNDBUF;
    return syscall(SYS_setsockopt, fd, level, name, is_size ? &(int){212992} : value, bytes);
}
C
    export ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0
    for uid in 0 65534; do
        VLOCK_URL=local:$open/$uid through journal setpriv --reuid $uid env -C / HOME=/ LD_PRELOAD="$open/small.so" \
            "$VLOCK_BIN" run "$K" -- sh -c 'c=$(pgrep -P "$(ps -o ppid= $PPID | xargs)" -x lock-copier); kill -STOP $c
                /usr/bin/python3 -c "$0"; kill -CONT $c' \
            'import os; os.set_blocking(2, False); os.write(2, (b"x" * 99 + b"\n") * 10000)'
        ended_with 0
        [ "$(wc -c <log)" = 1000000 ]
    done
    rm -r "$open"
}

# bats test_tags=same
@test "the user who owns the pipe can open /dev/stderr" {
    ((EUID == 0)) || skip 'only root can change its user'
    through pipe sh -c 'chown 65534 /proc/self/fd/2; exec "$@"' - "$VLOCK_BIN" run "$K" -- \
        setpriv --reuid 65534 --regid 65534 --clear-groups sh -c 'echo opened >/dev/stderr; exit 3'
    kept_ends_with opened
}

# bats test_tags=same
@test "the lines of parallel runs stay whole" {
    printf %s 'import os, sys; [os.write(2, sys.argv[1].encode() * 76 + b"\n") for _ in range(9000)]' >job.py
    for kind in pipe socket journal; do
        through $kind sh -c 'for name in a b c d; do "$VLOCK_BIN" run "$K$name" -- python3 job.py $name & done; wait'
        [ "$(grep -cxE 'a{76}|b{76}|c{76}|d{76}' log)" = 36000 ]
    done
}

# bats test_tags=same
@test "a job whose reader has ended gets SIGPIPE" {
    observe bash -c 'env --default-signal=PIPE "$VLOCK_BIN" run --keep-output "$K" -c "echo first; exec yes" 2>&1 | head -n 1
        exit "${PIPESTATUS[0]}"'
    [[ $status == 141 && $output == first ]]
    has_no_copier
}

# bats test_tags=same
@test "after a kill -9 of the copier, vlock's own messages still arrive" {
    start_behind prompt "$VLOCK_BIN" run "$K" -c ': >began; exec sleep 1000'
    until_true 30 test -e began
    copier=$(helper lock-copier)
    kill -KILL "$copier"
    until_true 30 is_over "$copier"
    gives 0 break --yes "$K"
    ended_with 79
    read_the_rest
    has log 'stopping the command'
}

# --- a reader that is behind -------------------------------------------------------------------

# bats test_tags=asan
@test "a job that has ended keeps its lock until a slow reader has its output, so the next holder's lines come after it" {
    start_behind slow sh -c '"$VLOCK_BIN" run "$K" -c "$0; : >ended" & until [ -e ended ]; do sleep 0.05; done
        "$VLOCK_BIN" run -q "$K" -c "echo next"; wait' "$FILLS"
    # That takes more than 10 s, and frees no page of the pipe.
    until_true 30 has log $'\n900\n'
    read_the_rest
    cmp log <($FILLS && echo next)
}

@test "a reader that stalls costs no renewal and no line, and the run ends without it" {
    start_behind stalled "$VLOCK_BIN" run -t 9s "$K" -c "$FILLS; echo why; exit 3"
    ended_with 3
    gives 1 locked "$K"
    kept_ends_with $'20000\nwhy'
    read_the_rest
    cmp log <($FILLS && echo why)
}

# bats test_tags=same
@test "a copier that is stopped keeps no lock" {
    start_behind prompt "$VLOCK_BIN" run "$K" -c ': >began; until [ -e go ]; do sleep 0.05; done; echo late; exit 3'
    until_true 30 test -e began
    copier=$(helper lock-copier)
    freeze "$copier"
    touch go
    ended_with 3
    gives 1 locked "$K"
    kill -CONT "$copier"
    read_the_rest
    [ "$(<log)" = late ]
}

# bats test_tags=asan
@test "a signal cancels a run that waits for its reader, the death of vlock or its guard keeps the result, and no line is lost" {
    for end in 'INT vlock stopped 130' 'TERM vlock stopped 143' 'KILL vlock done 3' 'KILL lock-guard done 3'; do
        read -r signal process outcome code <<<"$end"
        start_behind slow "$VLOCK_BIN" run "$K" -c "$FILLS; : >ended; exit 3"
        await_end_of_job
        if [ "$process" = vlock ]; then kill "-$signal" "$(<pid)"; else kill -KILL "$(helper lock-guard)"; fi
        frees_lock_before_reader
        [ "$signal" = KILL ] || ended_with $((128 - code)) # of that signal, so that a script ends too
        cmp <(grep -v vlock: log) <($FILLS)
        gives 0 history --json "$K"
        jq -e ".events[0] | .outcome == \"$outcome\" and .status == $code" <<<"$output"
    done
}

@test "--max-runtime ends the wait for the reader, and neither it nor a reload fails a job that has succeeded" {
    start_behind slow "$VLOCK_BIN" run --max-runtime 15s "$K" -c "$FILLS; : >ended"
    until_true 30 test -e ended
    has_no_job() { ! guard=$(helper lock-guard) || { ! pgrep -P "$guard" && state_is "$guard" S; }; }
    until_true 30 has_no_job
    kill -HUP "$(<pid)"
    frees_lock_before_reader
    ended_with 0
    gives 0 history --json "$K"
    jq -e '.events[0] | .outcome == "done" and .status == 0' <<<"$output"
}

@test "a lock that is broken before the output is read is a loss, starts the hook, and stops no daemon" {
    start_behind slow "$VLOCK_BIN" run --on-lost 'exec:: >hooked' "$K" -c \
        "setsid sh -c 'echo \$\$ >daemon; exec sleep 1000' >/dev/null 2>&1 & until [ -s daemon ]; do sleep 0.05; done
        $FILLS; : >ended"
    until_true 30 test -e ended
    guard=$(helper lock-guard)
    has_only_daemon() { [ "$(pgrep -P "$guard")" = "$(<daemon)" ]; }
    until_true 30 has_only_daemon
    until_true 30 state_is "$guard" S
    gives 0 break --yes "$K"
    until_true 30 is_over "$guard"
    read_the_rest
    ended_with 79
    has log "the command's output had not been read yet"
    until_true 30 test -e hooked
    kill "$(<daemon)"
}

# --- the copier is no process of the job ----------------------------------------------------------

# bats test_tags=asan
@test "a daemon keeps its stderr, also after a nested run, and its copier holds nothing and ends with it" {
    echo 'echo $$ >daemon; until [ -e go ]; do sleep 0.05; done; echo late >&2' >daemon.sh
    for outer in '' "$VLOCK_BIN run $K-outer --"; do
        without daemon go
        # shellcheck disable=SC2086 # words
        start_behind prompt $outer "$VLOCK_BIN" run "$K" -c 'setsid sh daemon.sh & until [ -s daemon ]; do sleep 0.05; done'
        ended_with 0
        gives 1 locked "$K"
        for copier in $(own_pgrep -x lock-copier); do
            [ "$(readlink "/proc/$copier/cwd")" = / ]
            [ -z "$(find "/proc/$copier/fd" -type l ! -lname 'pipe:*')" ]
        done
        touch go
        read_the_rest
        [ "$(<log)" = late ]
        until_true 30 has_no_copier
    done
}

# bats test_tags=same
@test "a trap can still write after TERM to every process, and kill -9 of the group loses no line" {
    start_behind prompt "$VLOCK_BIN" run "$K" -c \
        'trap "trap \"\" TERM; echo rolled back; exit 1" TERM; : >began; while :; do sleep 0.05; done'
    until_true 30 test -e began
    kill "$(helper lock-copier)" "$(<pid)"
    read_the_rest
    kept_ends_with 'rolled back'
    start_behind stalled "$VLOCK_BIN" run "$K" -c "$FILLS; : >ended; sleep 1000"
    until_true 30 test -e ended
    kill -KILL -- "-$(<pid)"
    read_the_rest
    cmp <(grep -v vlock: log) <($FILLS)
}

# bats test_tags=same
@test "an outer run waits for the work of an inner run in another session, and for the work that one leaves to it" {
    echo ': >began; sleep 1; : >done' >work
    for inner in '"$K-inner" -c "sh work" &' '--leave-children "$K-inner" -c "sh work &"'; do
        without began 'done'
        printf '%s\n' "env -u VLOCK_HELD \"\$VLOCK_BIN\" run $inner" 'until [ -e began ]; do sleep 0.05; done' >inner
        through pipe sh -c '"$VLOCK_BIN" run "$K" -- setsid -w sh inner && ls done'
        ended_with 0
    done
}

# bats test_tags=same
@test "an outer run also waits for the work of an inner run that has released its lock" {
    cat >inner <<'SH'
printenv VLOCK_TOKEN | "$VLOCK_BIN" release --token-file - "$K-inner"
sleep 1.5 # in which its run notices that
setsid sh -c '{ sleep 2; : >done; } &'
SH
    for kind in pipe socket; do
        without 'done'
        through $kind sh -c '"$VLOCK_BIN" run "$K" -- "$VLOCK_BIN" run "$K-inner" -- sh inner && ls done'
        ended_with 0
    done
}

# bats test_tags=same
@test "an outer run of another program does not wait for the copier of a daemon after a cancel" {
    cp "$VLOCK_BIN" other
    echo 'setsid sh -c "echo \$\$ >daemon; exec sleep 1000" </dev/null & exec sleep 1000' >inner
    start_behind prompt ./other run "$K" -- "$VLOCK_BIN" run "$K-inner" -- sh inner
    until_true 30 test -s daemon
    pause 0.3 # so that nothing counts as started by a trap
    kill "$(<pid)"
    ended_with -15
    kill "$(<daemon)"
    read_the_rest
    [ ! -s log ]
}

# bats test_tags=same
@test "process 1 waits for a stalled reader, also after a trap, until it gets a signal; and a process 1 that reaps nothing gets no zombie" {
    unshare --pid --fork --mount-proc true 2>/dev/null || skip 'no namespaces can be made here'
    start_behind stalled unshare --pid --fork --mount-proc "$VLOCK_BIN" run "$K" -c "$FILLS; echo why; : >ended; exit 255"
    until_true 30 test -e ended
    gives 0 wait -w 5m "$K"
    kept_ends_with why
    pause 11 # longer than vlock waits after a command that was killed
    read_the_rest
    ended_with 255
    cmp log <($FILLS && echo why)
    start_behind stalled unshare --pid --fork --mount-proc "$VLOCK_BIN" run "$K" -c \
        "trap '$FILLS; : >ended; exit 0' TERM; kill 1; while :; do sleep 0.05; done"
    until_true 30 test -e ended
    gives 0 wait -w 5m "$K"
    pause 3
    read_the_rest
    cmp log <($FILLS)
    start_behind slow unshare --pid --fork --mount-proc "$VLOCK_BIN" run "$K" -c \
        "trap '$FILLS; : >ended; exit 143' TERM; kill 1; while :; do sleep 0.05; done"
    until_true 30 test -e ended
    until_true 30 has log $'\n600\n' # which takes more than five seconds
    read_the_rest
    cmp log <($FILLS)
    start_behind stalled unshare --pid --fork --mount-proc "$VLOCK_BIN" run "$K" -c "$FILLS; : >ended"
    until_true 30 test -e ended
    gives 0 wait -w 5m "$K"
    init=$(pgrep -P "$(<pid)")
    until_true 30 not pgrep -P "$init" -x lock-guard
    kill "$init"
    ended_with 143
    read_the_rest
    cat >init.py <<'PY'
import glob, os, subprocess
for command in "true", "false", "./missing":
    subprocess.call([os.environ["VLOCK_BIN"], "run", os.environ["K"], "--", command])
print(glob.glob("/proc/[0-9]*"))
PY
    through pipe unshare --pid --fork --mount-proc /usr/bin/python3 init.py
    [ "$(tail -n 1 log)" = "['/proc/1']" ]
}

# bats test_tags=same
@test "run-parts reports a job of cron.daily as without the option, and the history has its text" {
    [[ $(run-parts --help 2>&1) == *--report* ]] || skip "there is no run-parts of Debian here"
    mkdir daily
    printf '%s\n' '#!/bin/sh' 'exec "$VLOCK_BIN" run "$K" -c "echo no space left >&2; exit 3"' | install /dev/stdin daily/backup
    for keep in no yes; do VLOCK_KEEP_OUTPUT=$keep not run-parts --report daily >$keep 2>&1; done
    has yes 'no space left'
    diff no yes
    kept_ends_with 'no space left'
}
