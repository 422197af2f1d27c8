#!/usr/bin/env bats
# Runs the flock and vlock columns of the table in docs/flock.md, and tests the errors that point to that page.
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes

# write_script_for TOOL LINE: writes TOOL/script, which runs LINE, and TOOL/job, which prints whether a writer and a
# reader could take the lock.
write_script_for() {
    install -dm 700 "$1" "$1/locks"
    printf '#!/bin/bash\n%s\n' "$2" | install /dev/stdin "$1/script"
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
    [ "$(wc -l <rows)" -eq 11 ]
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

@test "the documented locked block keeps the script's variables and set -e, in bash and in sh" {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    export PATH=$PWD/bin:$PATH VLOCK_URL=local:$PWD/locks
    block=$(sed -n 's/^| a block .* | `\(.*\)` |$/\1/p' "$TESTS/../docs/flock.md" | sed 's/\\|/|/g')
    block=${block/.\/job/'vlock locked job; echo $word; false; echo late'}
    for shell in bash sh; do
        observe $shell -ec "word=seen; $block; echo later"
        [ "$status/$output/$stderr" = 1/seen/ ]
        await_keepers
        block=${block/\$BASHPID/$(sed -n 's/.*in sh, write `\(.*\)`.*/\1/p' "$TESTS/../docs/flock.md")}
    done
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
