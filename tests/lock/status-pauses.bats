#!/usr/bin/env bats
# What status says about a pause that lies under the present holder.
# also on: valkey

load ../lib/helpers

setup_file() { start_store "$(store_of_this_file)"; }

@test "status says that a pause goes on after a run with --during-pause, and of no other run" {
    gives 0 run "$K" -- "$VLOCK_BIN" status "$K"
    hides 'goes on after'
    gives 0 pause --for 5h "$K"
    gives 0 run --during-pause "$K" -- "$VLOCK_BIN" status "$K"
    grep -E '^  pause +goes on after this run, .*[45]h' <<<"$output"
}
