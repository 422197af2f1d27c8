#!/usr/bin/env bats
# The README's crontab for a nightly job under the installed cron(8), on one host and on three: good and bad nights, outages
# of the lock server, and daylight saving time. cron-recipes.bats checks that cron.md has the same line.
# bats file_tags=all,once,long

load ../lib/helpers
load ../lib/clock
load ../lib/queues
load ../lib/recipes
load ../lib/stepped-cron

teardown() {
    stop_crons
    end_processes
}

# start_hosts N DATE: starts N hosts in Berlin with the README's crontab, and lets them make the backup of that night.
start_hosts() {
    start_cron "$2 01:50" "$1" Europe/Berlin
    { echo SLEPT=/run/test/slept && readme_recipe 'Guard a cron job' 2; } >table
    install_table
    time_passes_until 05:00
    backup_started_at 02:30
}

# night_begins DATE: sets the clock to a time before the first try, and before any change of daylight saving time.
night_begins() { run_cron_at "$1 01:50"; }

# backup_started_at TIME...: the job has started at just these times in this night.
backup_started_at() { diff <(cut -d' ' -f2 log) <(printf '%s\n' "$@"); }

# on_each_host TIME...: prints each time once for each host.
on_each_host() {
    local time
    for time; do for _ in "${HOSTS[@]}"; do echo "$time"; done; done
}

# night_ends_in_silence DATE: neither the job's line nor the alert mails anything until noon.
night_ends_in_silence() {
    not grep . mail
    run_cron_at "$1 06:00" "$1 12:00"
    jobs_ran
}

# good_night DATE [TIME]: the backup is made once, at 02:30 or at TIME.
good_night() {
    night_begins "$1"
    time_passes_until 05:00
    backup_started_at "${2:-02:30}"
    night_ends_in_silence "$1"
}

# bad_night DATE TIME...: the job always fails. Each host starts it at these times, and the alert mails at noon.
bad_night() {
    night_begins "$1"
    touch broken
    time_passes_until 05:00
    rm broken
    backup_started_at "$(on_each_host "${@:2}")"
    not grep . mail
    run_cron_at "$1 12:00"
    grep '^backup .* exit 1 ' mail
}

survives_failures() {
    start_hosts "$1" 2030-04-01
    bad_night 2030-04-02 02:30 03:30 04:30
    night_begins 2030-04-03
    touch broken
    time_passes_until 02:50
    rm broken
    time_passes_until 05:00
    backup_started_at "$(on_each_host 02:30)" 03:30
    night_ends_in_silence 2030-04-03
}

all_hosts_wait() {
    local init pid
    for init in "${INITS[@]}"; do
        pid=$(pgrep --ns "$init" --nslist pid -ox vlock) && sits_waiting "$pid" || return
    done
}

# outage_begins DATE TIME: stops the server at TIME. Returns at 02:35, when each host's vlock has waited for five minutes.
outage_begins() {
    night_begins "$1"
    time_passes_until "$2"
    stop_lock_server
    time_passes_until 02:25
    five_minutes_pass
    until_true 30 all_hosts_wait
    five_minutes_pass
}

survives_outages() {
    start_hosts "$1" 2030-04-01
    outage_begins 2030-04-02 02:15
    start_lock_server
    time_passes_until 05:00
    backup_started_at 02:35
    : >mail # a host that has waited says so
    night_ends_in_silence 2030-04-02

    outage_begins 2030-04-03 02:25
    five_minutes_pass
    time_passes_until 02:45
    [ "$(grep -c '^Subject: ' mail)" -eq "$1" ]
    has mail 'cannot connect'
    : >mail
    start_lock_server
    time_passes_until 05:00
    backup_started_at 03:30
    night_ends_in_silence 2030-04-03
}

# In spring the clocks jump from 2:00 to 3:00. In autumn they go back from 3:00 to 2:00.
survives_daylight_saving_time() {
    start_hosts "$1" 2030-03-30
    good_night 2030-03-31 03:00
    good_night 2030-04-01
    good_night 2030-10-26
    good_night 2030-10-27
    good_night 2030-10-28
    bad_night 2031-03-30 03:00 03:30 04:30
    bad_night 2031-10-26 02:30 03:30 04:30
}

@test "one host tries a failing job three times, and makes one backup if the fault ends" { survives_failures 1; }

@test "three hosts each try a failing job three times, and make one backup if the fault ends" { survives_failures 3; }

@test "one host makes one backup although the lock server is down for 20 minutes" { survives_outages 1; }

@test "three hosts make one backup although the lock server is down for 20 minutes" { survives_outages 3; }

@test "one host makes one backup in each night around both changes of daylight saving time" {
    survives_daylight_saving_time 1
}

@test "three hosts make one backup in each night around both changes of daylight saving time" {
    survives_daylight_saving_time 3
}
