#!/usr/bin/env bats
# The warning that --once has left out a scheduled run, for a word and a schedule. periods.bats has that for a DUR.

load ../lib/helpers
load ../lib/clock

setup_file() { start_store local; }

# at HOURS CMD...: CMD has a clock that is so many hours into tomorrow, in UTC. So has the directory.
at() { TZ=UTC shifted $((TOMORROW + $1 * 3600 - EPOCHSECONDS)) "${@:2}"; }

# warns_late_in_the_day WHEN ADVICE: a job succeeds at 01:00, and its next try comes at 23:00.
warns_late_in_the_day() {
    local TOMORROW=$(((EPOCHSECONDS / 86400 + 1) * 86400))
    at 1 gives 0 run --once "$1" "$K" echo ran
    prints ran
    at 23 gives 0 run -q --once "$1" "$K" echo ran
    prints ''
    says "too early for --once '$1'" "$2"
    at 23 gives 0 run --once "$1" "$K" echo ran # as from another host
    prints ''
    hides 'too early'
}

@test "--once day warns, also with -q, if it leaves out the first try in 22 hours" {
    warns_late_in_the_day day 'set TZ to that zone'
}

@test "a daily schedule warns, also with -q, if it leaves out the first try in 22 hours" {
    warns_late_in_the_day '0 0 * * *' 'begin them with CRON_TZ=ZONE'
}
