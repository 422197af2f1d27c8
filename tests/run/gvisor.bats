#!/usr/bin/env bats
# vlock under gVisor, which imitates Linux with fewer system calls and a smaller /proc. The sandbox has no
# network, and what it writes stays inside.
# bats file_tags=all,once,long

load ../lib/helpers

export BATS_TEST_TIMEOUT=3600

# need_gvisor SECONDS: sets SANDBOX to a command prefix that runs under gVisor, or skips the test. The timeout uses
# SIGKILL, since nothing else ends a frozen sandbox. runsc changes the owner of its standard streams, even if one is the
# machine's /dev/null or a terminal. So it gets three pipes of its own, and no input.
need_gvisor() {
    SANDBOX=(timeout -s KILL "$1" bash -o pipefail -c ': | { "$@" 2>&1 >&3 3>&- | cat >&2; } 3>&1 | cat' bash
        "$TESTS/../build/gvisor/runsc" --root "$PWD/state" --network=none --ignore-cgroups
        'do' env --default-signal TMPDIR=/tmp sh -c '"$@"; exit' sh) # the shell reaps orphans
    ! grep -q __asan_init "$VLOCK_BIN" || skip 'the sanitizers need calls of their own'
    "${SANDBOX[@]}" true || skip 'runsc cannot start here (tests/fetch/get-runsc.sh)'
}

# run_in_gvisor: runs the script on stdin under gVisor with a local store, and checks that it succeeds.
run_in_gvisor() {
    cat >scene
    need_gvisor 240
    VLOCK_URL=local:$PWD/locks observe "${SANDBOX[@]}" bash -e scene
    [ "$status" -eq 0 ]
}

suite_passes_in_gvisor() { # SUITE
    need_gvisor 3000
    run again "$TESTS/$1.bats" "${SANDBOX[@]}"
    echo "$output"
    [ "$status" -eq 0 ]
}

@test "the sandbox passes on output and status, and leaves the owner of its caller's streams alone" {
    ((EUID == 0)) || skip 'only root can change the owner of a file'
    need_gvisor 240
    touch in out err
    chown 4242 in out err
    "${SANDBOX[@]}" sh -c 'echo output; echo error >&2; exit 3' <in >out 2>err || echo $? >status
    [ "$(cat out err status | xargs)" = 'output error 3' ]
    [ "$(stat -c %u in out err | uniq)" = 4242 ]
}

@test "in an orphaned group, as under cron, the guard gets its own session, and nothing freezes" {
    run_in_gvisor <<'SH'
setsid -w "$VLOCK_BIN" run "$K" -- sh -c 'until [ $(ps -o sid= $PPID) = $PPID ]; do sleep 0.05; done; echo ran'
SH
    prints ran
}

@test "stopping a command's leftover processes sends no SIGHUP to vlock's caller" {
    run_in_gvisor <<'SH'
trap 'echo hung up' HUP
sleep 3000 &
kill -STOP $!
for _ in 1 2 3; do
    "$VLOCK_BIN" run "$K" -- sh -c 'until [ $(ps -o pgid= $PPID) = $PPID ]; do sleep 0.05; done; sleep 3000 &'
done
echo over
SH
    prints over
}

@test "a cancelled run stops a background process that ignores the signal" {
    run_in_gvisor <<'SH'
mkfifo ready
echo '(trap "" TERM; echo >ready; exec sleep 3000) & exec sleep 3000' >job
for signal in INT TERM; do
    env --default-signal "$VLOCK_BIN" run --kill-after 1s "$K" -- sh job &
    read -r <ready
    kill -$signal $!
    wait $! || echo $?
    "$VLOCK_BIN" run -n "$K" -- sh -c '! pgrep -x sleep'
done
SH
    [ "${lines[*]}" = '130 143' ]
}

@test "without a terminal, vlock keeps running when its command gets SIGSTOP" {
    run_in_gvisor <<'SH'
"$VLOCK_BIN" run --max-runtime 3s "$K" -- sh -c 'kill -STOP $$' &
while state=$(ps -o state= $!); do [ "$state" != T ]; sleep 0.05; done
wait $! || echo $?
SH
    prints 124
}

@test "vlock script finds the script's shell when it is called through a shell function" {
    run_in_gvisor <<'SH'
echo 'v() { "$VLOCK_BIN" "$@" || return; }; eval "$(v script "$K") exit 1"; v owned "$K" && echo locked' >job
for shell in dash bash mksh; do $shell job; done
SH
    [ "${lines[*]}" = 'locked locked locked' ]
}

@test "a token file and a lock's file can be made again after they were removed" {
    run_in_gvisor <<'SH'
for round in 1 2; do
    "$VLOCK_BIN" acquire -t 10m --token-file token "$K"
    "$VLOCK_BIN" release --token-file token "$K"
    rm "locks/$K"
    echo $round
done
SH
    [ "${lines[*]}" = '1 2' ]
}

@test "a test that fails under gVisor is reported" {
    need_gvisor 240
    printf '%s\n' 'load "$TESTS/lib/helpers"' '@test fails { false; }' >failing.bats
    run -1 again failing.bats "${SANDBOX[@]}"
    [[ $output == *'not ok 1 fails'* ]]
}

@test "under gVisor, a command's leftover processes are stopped" { suite_passes_in_gvisor run/supervise-tree; }

@test "under gVisor, a killed run leaves no process behind" { suite_passes_in_gvisor run/supervise-kill; }

@test "a lost lock stops the command" { suite_passes_in_gvisor run/supervise-lost; }

@test "the time limits of a run are enforced" { suite_passes_in_gvisor run/supervise-limits; }

@test "under gVisor, a keeper holds the lock as long as its process lives" { suite_passes_in_gvisor lock/keepalive; }
