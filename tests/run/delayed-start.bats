#!/usr/bin/env bats
# A run that gets Ctrl-Z after it has acquired its locks, and before it starts its command. If the lease runs out
# meanwhile, the run acquires the locks again. On the local store a live holder has no lease that could run out.
# bats file_tags=asan

load ../lib/helpers
load ../lib/clock
load ../lib/queues
load ../lib/holders

# The interval lasts microseconds, so a preloaded library sends the SIGTSTP: when the guard first checks for that
# signal, in guard_prepare_start(). vlock gets a process group of its own, because the kernel does not stop an
# orphaned one.
setup_file() {
    start_store valkey
    build_suspendable_clock
    gcc -shared -fPIC -o "$BATS_FILE_TMPDIR/ctrl-z.so" -xc - -ldl <<'C'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>
__attribute__((constructor)) static void begin(void) {
    unsetenv("LD_PRELOAD");
    setpgid(0, 0);
}
int sigtimedwait(const sigset_t *set, siginfo_t *info, const struct timespec *timeout) {
    static int calls;
    if (sigismember(set, SIGTSTP) && !calls++) {
        kill(getppid(), SIGTSTP);
        timeout = NULL;
    }
    return ((__typeof__(&sigtimedwait))dlsym(RTLD_NEXT, "sigtimedwait"))(set, info, timeout);
}
C
    # shellcheck disable=SC2016 # the script expands the variables
    printf '%s\n' '#!/bin/sh' 'LD_PRELOAD=$LD_PRELOAD:${0%/*}/ctrl-z.so exec "$VLOCK_BIN" "$@"' |
        install /dev/stdin "$BATS_FILE_TMPDIR/stopping-vlock"
}

# stop_before_command ARG...: starts the run A with a TTL of an hour, and waits until Ctrl-Z has stopped it.
stop_before_command() {
    PROGRAM=$BATS_FILE_TMPDIR/stopping-vlock with_suspendable_clock arrive A -t 1h "$@"
    until_true 30 state_is "${WAITER[A]}" T
}

# expire KEY...: lets two hours pass for the run A, and ends these leases on the server.
expire() {
    local key
    suspend_for 120
    for key; do [ "$(cli pexpire "$key" 0)" = 1 ]; done
}

resume() { kill -CONT "${WAITER[A]}"; }

# waits_behind_other_run KEY WAITERS: continues A while B holds KEY. A must queue, and run only after B.
waits_behind_other_run() {
    resume
    until_true 30 wait_for_it "$1" "$2"
    served_are B
    leave B
    gets_in A
}

@test "a run whose lease has expired waits for the new holder, and gets a greater fencing token" {
    stop_before_command "$K"
    expire "$K"
    enter B -t 1h "$K"
    waits_behind_other_run "$K" 1
    held_by "$K" "$(variable A VLOCK_TOKEN)"
    leave A
    order_is B A
    is_free "$K"
}

@test "it takes the lock again if that is still free" {
    stop_before_command "$K"
    expire "$K"
    resume
    gets_in A
    held_by "$K" "$(variable A VLOCK_TOKEN)"
    leave A
}

# The second acquire has half a second, so try again if the store was late.
@test "with -n, it exits with 75 if the lock has a new holder" {
    for name in "$K"-{1..10}; do
        stop_before_command -n "$name"
        expire "$name"
        take -t 1h "$name"
        resume
        goes 75 A && break
        [ "$status" -eq 69 ]
    done
    [ "$status" -eq 75 ]
    not was_served A
    held_by "$name" "$TOKEN"
}

@test "a grant that the server still has is renewed before the command starts" {
    stop_before_command "$K"
    fence=$("$VLOCK_BIN" status --json "$K" | jq -r .fence)
    suspend_for 120
    cli pexpire "$K" 600000
    resume
    gets_in A
    ttl_between "$K" 600001 3600000
    [ "$(variable A VLOCK_FENCE)" = "$fence" ]
    leave A
}

@test "with --once, it skips a job that another run has done meanwhile" {
    stop_before_command --once 1d "$K"
    expire "$K"
    gives 0 run --once 1d "$K" -- true
    resume
    goes 0 A
    not was_served A
    is_free "$K"
}

@test "with --tries, it uses no try if it is killed then" {
    stop_before_command --tries 1 --once 1d "$K"
    kill -KILL "${WAITER[A]}"
    goes 137 A
    until_true 30 is_free "$K"
    not was_served A
    is_so "$K" '.last_run.outcome == "not-started"'
    gives 3 run --tries 1 --once 1d "$K" -c 'exit 3'
}

@test "with -l, it releases the later lock while it waits for the earlier one, and then holds both" {
    stop_before_command -l "$K-a" -l "$K-b"
    expire "$K-a"
    enter B -t 1h "$K-a"
    resume
    until_true 30 wait_for_it "$K-a" 1
    is_free "$K-b"
    waits_behind_other_run "$K-a" 1
    held_by "$K-a" "$(variable A VLOCK_TOKEN)"
    held_by "$K-b" "$(variable A VLOCK_TOKEN)"
    leave A
}

@test "with -l, it tries its locks once more although -w has ended meanwhile" {
    stop_before_command -w 1h -l "$K-a" -l "$K-b"
    expire "$K-a" "$K-b"
    resume
    gets_in A
    held_by "$K-a" "$(variable A VLOCK_TOKEN)"
    held_by "$K-b" "$(variable A VLOCK_TOKEN)"
    leave A
}

@test "with -l and --once, releasing the locks to begin again does not count as a success" {
    stop_before_command --once 1d -l "$K-b" "$K-a"
    expire "$K-b"
    resume
    gets_in A
    leave A
}

@test "with --take, it waits until it has all its slots again" {
    stop_before_command --slots 2 --take 2 "$K"
    suspend_for 120
    for fence in $("$VLOCK_BIN" status --json "$K" | jq -r '.holders[].fence'); do
        gives 0 break --fence "$fence" "$K"
    done
    enter B -t 1h "$K"
    waits_behind_other_run "$K" 2
    [ "$(variable A VLOCK_SLOT)" = 1,2 ]
    gives 75 run -n --slots 2 "$K" -- true
    leave A
    is_free "$K"
}

@test "with --any, it waits for the lock that it has chosen" {
    take -t 1h "$K-other"
    stop_before_command --any "$K-other,$K"
    expire "$K"
    enter B -t 1h "$K"
    waits_behind_other_run "$K" 1
    [ "$(variable A VLOCK_NAME)" = "$K" ]
    leave A
}

@test "a step exits with 79 if its script's lock has expired, and does not acquire it" {
    take -t 1h "$K"
    VLOCK_TOKEN=$TOKEN stop_before_command --owned "$K"
    expire "$K"
    resume
    goes 79 A
    not was_served A
    is_free "$K"
}

@test "if the stopped vlock is killed, the lock is released and the command never starts" {
    stop_before_command "$K"
    guard=$(guard_of_run A)
    is_held "$K"
    kill -KILL "${WAITER[A]}"
    goes 137 A
    until_true 30 is_no_more "$guard"
    not was_served A
    is_free "$K"
}

@test "with -l, it exits with 79 and does not begin again if vlock stop has revoked a lock" {
    stop_before_command -l "$K-a" -l "$K-b"
    background "$VLOCK_BIN" stop --yes "$K-b"
    stopper=$!
    until_true 30 shows "$K-b" .stopping
    expire "$K-a"
    resume
    goes 79 A
    ends 0 "$stopper"
    not was_served A
    is_free "$K-a"
    is_free "$K-b"
}
