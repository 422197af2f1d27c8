#!/usr/bin/env bats
# A run whose command is being stopped for one reason when a second one arrives.
# also on: valkey
# bats file_tags=asan

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store "$(store_of_this_file)"; }

# The command inherits the ignored signal, so it survives --max-runtime however late it starts.
@test "a lock that is lost after --max-runtime gives status 79, not 124" {
    mkfifo end
    background env --ignore-signal=USR1 "$VLOCK_BIN" run -t 1h --max-runtime 100ms --signal USR1 --kill-after 10m \
        "$K" -- cat end
    run=$!
    until_true 30 has err --max-runtime
    gives 0 break --yes "$K"
    until_true 30 has err 'stopping the command'
    : >end
    ends 79 "$run"
}

@test "kill -9 of lock-guard after vlock stop frees the lock, despite --hold-for and a chosen token" {
    STUBBORN=yes enter A -t 1h --kill-after 10m --hold-for 1h --token chosen "$K"
    background "$VLOCK_BIN" stop --yes "$K"
    stopper=$!
    until_true 30 has err.A 'stopping the command'
    kill -KILL "$(guard_of_run A)"
    goes 137 A
    ends 0 "$stopper"
    is_free "$K"
}
