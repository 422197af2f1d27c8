#!/usr/bin/env bats
# Runs the flock and vlock columns of the table in docs/flock.md, and tests the errors that point to that page.
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes
load ../lib/crons

# write_script_for TOOL LINE: writes TOOL/script, which runs LINE, and TOOL/job, which prints whether a writer and a
# reader could take the lock. TOOL/daemon starts that job as a daemon.
write_script_for() {
    install -dm 700 "$1" "$1/locks"
    printf '#!/bin/bash\n%s\n' "$2" | install /dev/stdin "$1/script"
    printf '#!/bin/sh\nexec setsid -f ./job\n' | install /dev/stdin "$1/daemon"
    install /dev/stdin "$1/job" <<SH
#!/bin/sh
unset VLOCK_HELD VLOCK_TOKEN
case $1 in
flock) try() { flock -n -E 75 "\$@" job.lock true; } ;;
vlock) try() { vlock run -n "\$@" job -- true 2>/dev/null; } ;;
esac
try; echo "a writer gets \$?"
try -s; echo "a reader gets \$?"
exit \$STATUS
SH
}

# run_script_of TOOL: prints the output and status of TOOL/script. The pipe to cat waits for background processes.
run_script_of() (
    cd "$1" || exit
    { VLOCK_URL=local:$PWD/locks ./script 2>errors && echo 0 >status || echo $? >status; } | cat
    echo "status $(<status)"
)

is_unlocked() { not "$VLOCK_BIN" -u "local:$PWD/vlock/locks" locked job; }

# scripts_agree: both scripts give the same result, which is then in ./found.
scripts_agree() {
    run_script_of flock >found
    run_script_of vlock | diff found -
}

# both_wait_for_release: neither job begins before its lock is released.
both_wait_for_release() {
    local first second
    run_script_of flock >found 3>&- &
    first=$!
    run_script_of vlock >other 3>&- &
    second=$!
    until_true 30 grep -qE -- "-> FLOCK .*:$(stat -c %i flock/job.lock) " /proc/locks
    VLOCK_URL=local:$PWD/vlock/locks until_true 30 has_waiter job
    [ ! -s found ]
    [ ! -s other ]
    release_both_locks
    wait $first $second
    diff found other
}

# The process that takes the flock must stay alive. In a PID namespace, /proc/locks omits a lock whose process has
# exited, and also the waiters for that lock.
hold_both_locks() {
    background flock -F flock/job.lock sleep 3000
    FLOCK_HOLDER=$!
    until_true 30 not flock -n flock/job.lock true
    take -u "local:$PWD/vlock/locks" -t 10m job
}

release_both_locks() {
    kill "$FLOCK_HOLDER"
    ends 143 "$FLOCK_HOLDER"
    gives 0 -u "local:$PWD/vlock/locks" release --token "$TOKEN" job
}

@test "the lines of flock in the table behave like their vlock equivalents, on a free and on a held lock" {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    export PATH=$PWD/bin:$PATH STATUS
    sed -n '/^## The usual lines/,/^## /s/^| [^|]* | `\(.*\)` | `\(.*\)` |$/\1\t\2/p' "$TESTS/../docs/flock.md" |
        sed 's/\\|/|/g' >rows
    [ "$(wc -l <rows)" -eq 12 ]
    while IFS=$'\t' read -ru 7 flock_line vlock_line; do
        echo "$flock_line"
        write_script_for flock "$flock_line"
        write_script_for vlock "$vlock_line"
        STATUS=3
        scripts_agree
        has found 'a writer gets 75'
        [ ! -s vlock/errors ]
        [[ $vlock_line != *BASHPID* ]] || await_keepers
        is_unlocked
        STATUS=0
        hold_both_locks
        if [[ $flock_line == *' -'[nw]' '* ]]; then
            scripts_agree
            not has found writer
            release_both_locks
        else
            both_wait_for_release
        fi
        await_keepers
    done 7<rows
}

# vlock_line_for WORDS: prints the vlock column of the row that begins with WORDS.
vlock_line_for() { sed -n "s/^| $1.* | \`\(.*\)\` |\$/\1/p" "$TESTS/../docs/flock.md" | sed 's/\\|/|/g'; }

@test "the documented locked block keeps the script's variables and set -e, in bash and in sh" {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    export PATH=$PWD/bin:$PATH VLOCK_URL=local:$PWD/locks
    block=$(vlock_line_for 'a block')
    block=${block/.\/job/'vlock locked job; echo $word; false; echo late'}
    for shell in bash sh; do
        observe $shell -ec "word=seen; $block; echo later"
        [ "$status/$output/$stderr" = 1/seen/ ]
        await_keepers
        block=${block/\$BASHPID/$(sed -n 's/.*in sh, write `\(.*\)`.*/\1/p' "$TESTS/../docs/flock.md")}
    done
}

@test "in the rows with a keeper, the job ends before the next holder begins if its shell is killed, and with a lost lock" {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    export PATH=$PWD/bin:$PATH VLOCK_URL=local:$PWD/locks
    printf '#!/bin/sh\necho $1 >shell\necho $$ >began\nexec sleep 3000\n' | install /dev/stdin job
    for row in 'a block' 'unlock before'; do
        line=$(vlock_line_for "$row")
        for end in TERM KILL break; do
            without began
            # The shell gives the job its PID, and has more to do after the job.
            background bash -c "${line/.\/job/./job \$BASHPID; :}"
            script=$!
            until_true 30 test -s began
            if [ $end = break ]; then
                gives 0 break --yes job
                until_true 30 is_no_more "$(<began)"
            else
                kill -s $end "$(<shell)"
                gives 0 run -w 10m job -- test ! -e "/proc/$(<began)"
            fi
            wait $script || :
            await_keepers
        done
    done
}

# bats test_tags=all,long
@test "under cron, the row for a daemon keeps one copy alive, and without --wait-children each tick starts one" {
    needs_cron
    start_server_for_hosts
    line=$(vlock_line_for 'one copy of a daemon')
    other=${line/--wait-children job/other}
    printf '%s\n' PATH=/run:/usr/bin:/bin VLOCK_URL=unix:///run/store/sock VLOCK_RESTART_GRACE=0 "* * * * * $line" \
        "* * * * * cd app && $other; echo >>ticks" >tab
    write_host_script <<'SH'
printf '#!/bin/sh\nexec setsid -f sh -c "echo \\$\\$ >>copies; exec sleep 3000" <&- >&- 2>&-\n' >/run/daemon
install /run/daemon /run/home
install /run/daemon /run/home/app
install -D -m 600 tab /var/spool/cron/crontabs/root
env -i PATH=/usr/sbin:/usr/bin:/bin cron -f -L 0 &
cd /run/home
has_lines() { until [ "$(cat "$2" 2>/dev/null | wc -l)" -ge "$1" ]; do sleep 1; done; }
has_lines 3 app/ticks
cp copies first
kill "$(cat copies)"
has_lines 2 copies
SH
    start_host debian daemon "$VLOCK_BIN"
    until_true 90 is_over "${HOSTS[0]}"
    ends 0 "${HOSTS[0]}"
    [ "$(wc -l <debian-daemon/first)" -eq 1 ]
    [ "$(wc -l <debian-daemon/app/copies)" -ge 2 ]
    not grep -v -e '--wait-children has waited' debian-daemon/mail
}

@test "flock's arguments given to vlock are refused with a pointer to docs/flock.md" {
    for line in '-n 9' 9 '-u 9' '-w 5 200' '-s 9' '-x 9' '-xn 9' '--unlock 9' '--timeout 5 9' '-o /tmp/x true' \
        '-n job.lock true' './x -c true' '/tmp/x ls -l'; do
        read -ra words <<<"$line"
        gives 64 "${words[@]}"
        says docs/flock.md
    done
    gives 64 /tmp/x.lock echo hi
    says 'vlock locks names, not files: use vlock run NAME -- CMD'
    for line in frobnicate 'run -x' --frob valkey://:sesame@host/0; do
        read -ra words <<<"$line"
        gives 64 "${words[@]}"
        hides flock sesame
    done
}
