#!/usr/bin/env bats
# A crowd with all kinds of limit on one lock, and a witness that counts who is inside
# (tools/sharers.py). releases.bats and last-release.bats have it beside the releases.
# also on: valkey redis cluster sentinel

load ../lib/helpers

setup_file() { start_store "$(store_of_this_file)"; }

@test "no limit is passed in a crowd of sharers of all sizes, plain runs and redis-py, with kills, stops and cuts" {
    local server=()
    ! on_server || server=(--port "$(if on_rig; then rig primary "$K"; else echo "$PORT"; fi)")
    python "$TESTS/tools/sharers.py" "$VLOCK_BIN" "$STORE_URL" "$K" "$(rounds 3 30)" "${server[@]}" 3>&-
}
