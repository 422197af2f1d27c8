#!/usr/bin/env bats
# When a job is due, as list --late, status, JSON and the metrics tell it.
# also on: valkey! cluster sentinel quorum
# shellcheck disable=SC2016 # for jq, and the shell inside

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

has_line() { grep -qE "^$1\$" <<<"$output" || { echo "no line: $1"; return 1; }; }

# A zone in which the day is 12 or 13 hours old.
at_noon() { export TZ=NOON$((EPOCHSECONDS / 3600 % 24 - 12)); }

@test "--late shows the jobs that have been due for longer, also while they run, until they succeed" {
    at_noon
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

@test "--late fails if it has checked no job" {
    gives 0 run --once 1h "$K-span" true
    gives 0 run --once @daily "$K-retired" true
    gives 0 forget --yes "$K-retired"
    gives 78 list -q --late 1h "$K-*"
    says "no job with a schedule matches '$K-*'"
    prints ''
    gives 64 list --late soon
    gives 64 list --late 1h --openmetrics
}

@test "on a terminal status says once what --once was, and once when the job is due" {
    at_noon
    shown() { output=$(script -qec "exec '$VLOCK_BIN' status $1" /dev/null | tr -d '\r'); }
    gives 0 run --once @daily "$K" true
    shown "$K"
    has_line '  once +@daily'
    has_line "  due +$(date -d tomorrow +%F) 00:00:00 .*"
    [ "$(grep -cE 'once|due|until' <<<"$output")" -eq 2 ]
    gives 0 run --once day "$K-word" true
    shown "$K-word"
    has_line "  once +day, done until $(date -d tomorrow +%F) 00:00:00 .*"
    [ "$(grep -cE 'once|due|until' <<<"$output")" -eq 1 ]
    gives 3 run --once @daily "$K-failed" -- sh -c 'exit 3'
    shown "$K-failed"
    has_line "  due +$(date +%F) 00:00:00 .* ago\)"
    [ "$(grep -cE 'once|due|until' <<<"$output")" -eq 1 ]
    gives 0 status "$K"
    has_line '  --once +is done until .*'
}

@test "status, JSON and the metrics tell the WHEN of the last success, and when the next is due" {
    at_noon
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
