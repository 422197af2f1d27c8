#!/usr/bin/env bats
# The 'too early' warning of --once, for a calendar period and a cron schedule.

load ../lib/helpers
load ../lib/clock

setup_file() { start_store local; }

# tomorrow_at_hour HOUR CMD...: runs CMD with the clock at that hour of tomorrow, in UTC. The local store uses the
# same clock.
tomorrow_at_hour() { TZ=UTC shifted $((TOMORROW + $1 * 3600 - EPOCHSECONDS)) "${@:2}"; }

# warns_late_in_the_day WHEN ADVICE: a job succeeds at 01:00, and its next try comes at 23:00.
warns_late_in_the_day() {
    local TOMORROW=$(((EPOCHSECONDS / 86400 + 1) * 86400))
    tomorrow_at_hour 1 gives 0 run --once "$1" "$K" echo ran
    prints ran
    tomorrow_at_hour 23 gives 0 run -q --once "$1" "$K" echo ran
    prints ''
    says "too early for --once '$1'" "$2"
    tomorrow_at_hour 23 gives 0 run --once "$1" "$K" echo ran # as from another host
    prints ''
    hides 'too early'
}

@test "--once day warns, even with -q, if it skips the first attempt in 22 hours" {
    warns_late_in_the_day day 'set TZ to that zone'
}

@test "a daily schedule warns, even with -q, if it skips the first attempt in 22 hours" {
    warns_late_in_the_day '0 0 * * *' 'begin them with CRON_TZ=ZONE'
}
