#!/usr/bin/env bats
# run --overlap when the reply to the release, which claims the period, is lost.
# bats file_tags=asan

load ../lib/helpers

setup_file() {
    start_store valkey
    "$VLOCK_BIN" -u "$STORE_URL" run --overlap --once 1d first true # loads the scripts
}

# claim_with FAULT: starts a run behind a proxy with this rule. Its requests are HELLO, acquire and release.
claim_with() {
    start_proxy
    rule "$1"
    background "$VLOCK_BIN" run -u "$PROXY_URL" --reply-timeout 10m -t 1h --overlap --once 1d "$K" -- touch ran
    RUN=$!
    until_true 30 has "$PROXY/log" fired
}

@test "the run is silent if the store has recorded the claim" {
    claim_with 'cut 3 rst'
    ends 0 "$RUN"
    [ -e ran ]
    [ ! -s err ]
    gives 0 run --overlap --once 1d "$K" -- false
}

@test "the run warns that the job may run again if the store has lost the lock instead" {
    claim_with 'late 3'
    cli del "$K"
    : >"$PROXY/go"
    ends 0 "$RUN"
    [ -e ran ]
    has err 'the next run with --once may run the command again'
}
