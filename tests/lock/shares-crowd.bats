#!/usr/bin/env bats
# Stress test: many clients with different slot limits use one lock, while tools/sharers.py counts the concurrent
# holders. last-release.bats repeats it beside the last release.
# also on: valkey redis cluster sentinel

load ../lib/helpers

setup_file() { start_store "$(store_of_this_file)"; }

@test "many shared, exclusive and redis-py clients never exceed a slot limit, despite kills, stops and disconnects" {
    local server=()
    ! on_server || server=(--port "$(if on_rig; then rig primary "$K"; else echo "$PORT"; fi)")
    python "$TESTS/tools/sharers.py" "$VLOCK_BIN" "$STORE_URL" "$K" "$(rounds 3 30)" "${server[@]}" 3>&-
}
