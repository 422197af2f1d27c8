#!/usr/bin/env bats
# `vlock list NAME`, without a wildcard, shows what a scan would find, but does not scan the server.
# also on: cluster! quorum! sentinel old-redis

load ../lib/helpers

setup_file() { start_store "${VLOCK_TEST_STORE:-valkey}"; }

# list_as_json OPTION PATTERN: the list, without the values that change with time or count the scanned keys.
list_as_json() {
    "$VLOCK_BIN" list --json "$@" | jq -ce 'del(.scanned, .at, .locks[].pause.until) |
        walk(if type == "number" then . > 0 else . end)'
}

@test "a plain name gives the same list as a pattern for it, whatever its key holds" {
    take -t 1h "$K-held"
    gives 0 run "$K-free" -- true
    gives 0 pause --for 1h "$K-paused"
    cli set "$K-foreign" value
    cli set "$K-skipped" value px 3600000
    vlock run -n "$K-skipped" -- true
    cli set "$K-broken" value
    gives 0 break --yes --foreign "$K-broken"
    cli rpush "$K-data" value
    for name in held free paused foreign skipped broken data unknown; do
        for option in -q --all --foreign; do
            by_name=$(list_as_json $option "$K-$name")
            diff <(echo "$by_name") <(list_as_json $option "$K-$name*")
        done
    done
}

@test "a plain name sends no request to scan the keys" {
    take -t 1h "$K"
    gives 0 list -vv --names "$K*"
    says '< list'
    for name in "$K-unknown" "$K"; do
        gives 0 list -vv --names "$name"
        hides '< list'
    done
    prints "$K"
}
