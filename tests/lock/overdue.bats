#!/usr/bin/env bats
# When a job is due, as list --late, status, JSON and the metrics tell it.
# also on: valkey! cluster sentinel quorum
# shellcheck disable=SC2016 # jq or an inner shell expands the quoted code

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

has_line() { grep -qE "^$1\$" <<<"$output" || { echo "no line: $1"; return 1; }; }

# Sets TZ to a zone in which it is now between 12:00 and 13:00.
set_zone_to_noon() { export TZ=NOON$((EPOCHSECONDS / 3600 % 24 - 12)); }

@test "list --late DUR shows a job that is overdue by more than DUR until it succeeds, even while it runs" {
    set_zone_to_noon
    gives 3 run --once @daily "$K-failed" -- sh -c 'exit 3'
    gives 0 run --once @daily "$K-done" true
    gives 3 run --once day "$K-word" -- sh -c 'exit 3'
    gives 1 list --late 11h "$K-*"
    has_line 'NAME +STATE +DUE +HOST +STARTED +TOOK +RESULT +SUCCESS +SKIPS +NOTE'
    has_line "$K-failed +free +1[23]h[0-9m]* ago +$HOSTNAME .* exit 3 +- +0 .*"
    [ "${#lines[@]}" -eq 2 ]
    gives 1 list --late 11h --json "$K-*"
    jq -e ".complete and (.locks | map([.name, .once]) == [[\"$K-failed\", null]])" <<<"$output"
    gives 0 list --late 14h "$K-*"
    [ -z "$output$stderr" ]
    gives 0 run --once @daily "$K-failed" -- sh -c '"$0" list --late 11h --names "$1"; [ $? = 1 ]' "$VLOCK_BIN" "$K-*"
    prints "$K-failed"
    gives 0 list --late 0 --json "$K-*"
    jq -e '.complete and .locks == []' <<<"$output"
}

@test "list --late exits with 78 if no job with a schedule matches" {
    gives 0 run --once 1h "$K-span" true
    gives 0 run --once @daily "$K-retired" true
    gives 0 forget --yes "$K-retired"
    gives 78 list -q --late 1h "$K-*"
    says "no job with a schedule matches '$K-*'"
    prints ''
    gives 64 list --late soon
    gives 64 list --late 1h --openmetrics
}

@test "on a terminal, status prints the --once value and the due time without repeating either" {
    set_zone_to_noon
    status_on_terminal() { output=$(script -qec "exec '$VLOCK_BIN' status $1" /dev/null | tr -d '\r'); }
    gives 0 run --once @daily "$K" true
    status_on_terminal "$K"
    has_line '  once +@daily'
    has_line "  due +$(date -d tomorrow +%F) 00:00:00 .*"
    [ "$(grep -cE 'once|due|until' <<<"$output")" -eq 2 ]
    gives 0 run --once day "$K-word" true
    status_on_terminal "$K-word"
    has_line "  once +day, done until $(date -d tomorrow +%F) 00:00:00 .*"
    [ "$(grep -cE 'once|due|until' <<<"$output")" -eq 1 ]
    gives 3 run --once @daily "$K-failed" -- sh -c 'exit 3'
    status_on_terminal "$K-failed"
    has_line "  due +$(date +%F) 00:00:00 .* ago\)"
    [ "$(grep -cE 'once|due|until' <<<"$output")" -eq 1 ]
    gives 0 status "$K"
    has_line '  --once +is done until .*'
}

@test "status, JSON and the metrics show the schedule of the last success, and when the next run is due" {
    set_zone_to_noon
    due=$(date -d 'tomorrow 04:00' +%s)
    gives 0 run --once $'0\t4 * * *' "$K" true
    gives 0 status "$K"
    has_line '  once +0 4 \* \* \*'
    has_line "  due +$(date -d "@$due" '+%F %T') \(in 1[456]h[0-9m]*\)"
    gives 0 status --json "$K"
    jq -e '.once == "0\t4 * * *" and .due == $due' --arg due "$(date -ud "@$due" +%FT%T.000Z)" <<<"$output"
    gives 0 list --runs --openmetrics "$K"
    has_line "vlock_due_timestamp_seconds.name=\"$K\". $due"
    gives 0 run --once $'TZ=<\xe2\x80\xae>0 @daily' "$K-odd" true
    gives 0 status "$K-odd"
    has_line '  once +TZ=<\\xe2\\x80\\xae>0 @daily'
}
