#!/usr/bin/env bats
# Converted crontabs on three hosts whose Debian cron runs with a TZ: overlapping jobs, vlock stop, --undo and
# --zone.
# bats file_tags=all,once,long

load ../lib/helpers
load ../lib/crons

ZONE=NPT-5:45

# write_jobs WHEN: writes the crontabs with the schedule WHEN. The first two jobs keep running until their second
# start.
write_jobs() {
    sed "s/^@/$1/" >./jobs <<'TAB'
MAILTO=ann
TZ=JST-9
# vlock: overlap
@ sh artisan marked; echo it has failed; exit 3
@ sh artisan schedule:run
@ echo tick >>zone
@ flock -n alive sh -c 'echo began >>stopped; exec sleep 600' || echo beside >>stopped
@	echo tick >>marked-back
TAB
    echo "$1  root	echo tick >>undone " >system
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    echo 'echo began >>"$1"; until [ "$(wc -l <"$1")" -ge 2 ]; do sleep 1; done' >debian-after/artisan
}

# Each host converts its crontab twice. In between, one line is changed to the format of 1.1.0, and one is marked
# `each host`.
write_reconverting_host() {
    echo "$ZONE" >zone
    write_host_script <<'SH'
convert() { /run/vlock crontab -q -u unix:///run/store/sock "$@"; }
tabs=/var/spool/cron/crontabs
mkdir $tabs
convert --zone "$(cat zone)" <jobs >/run/first
sed '/sleep 600/s/stop-if-taken --hide-store/warn/; /marked-back/i# vlock: each host' /run/first | convert >$tabs/root
convert --system <system | convert --undo >/etc/cron.d/jobs
cmp system /etc/cron.d/jobs
chmod 600 $tabs/*
env -i PATH=/usr/sbin:/usr/bin:/bin TZ="$(cat zone)" cron -f -L 0 &
until [ -s /run/crond.pid ]; do sleep 0.1; done
echo ready
until [ -e /run/home/over ] && ps -e --no-headers >/run/left && [ "$(wc -l </run/left)" = 3 ]; do sleep 1; done
SH
}

count_lines() { grep -c "${2-}" "debian-after/$1"; }
has_lines() { [ -e "debian-after/$1" ] && (($(count_lines "$1") >= $2)); }

# stop_job_after_tick TICK: waits until all hosts have tried the job for the TICK-th time, and then ends it with
# vlock stop.
stop_job_after_tick() {
    until_true 15 has_lines stopped "$1"
    gives 0 -u "unix://$SOCK" list --names 'flock-*'
    name=$output
    until_true 15 has_skips "$name" $((2 * $1))
    gives 0 -u "unix://$SOCK" stop --yes "$name"
    flock -n debian-after/alive true
}
has_skips() { "$VLOCK_BIN" -u "unix://$SOCK" status --json "$1" | jq -e ".skips >= $2" >/dev/null; }

@test "converted cron jobs miss no tick despite long runs and cron's TZ, can be stopped, and run on every host after --undo" {
    needs_cron
    first=$(((EPOCHSECONDS + 20) / 60 * 60 + 60)) HOSTS=()
    field_of_both_ticks() { echo "$(TZ=$ZONE date -d @$first "+%-$1"),$(TZ=$ZONE date -d @$((first + 60)) "+%-$1")"; }
    mkdir debian-after
    write_jobs "$(field_of_both_ticks M) $(field_of_both_ticks H) * * *"
    write_reconverting_host
    start_server_for_hosts
    for _ in 1 2 3; do start_host debian after "$VLOCK_BIN"; done
    for i in "${!HOSTS[@]}"; do until_true 3 has "said$i" ready || { cat "said$i" && false; }; done
    ((EPOCHSECONDS < first - 1)) || skip 'the machine is too slow to start the crons before their first tick'
    stop_job_after_tick 1
    stop_job_after_tick 2
    until_true 15 has_lines undone 6
    touch debian-after/over
    for host in "${HOSTS[@]}"; do
        until_true 30 is_over "$host"
        wait "$host"
    done
    grep -r '' debian-after
    [ "$(count_lines marked) $(count_lines schedule:run) $(count_lines mail 'it has failed')" = '2 2 2' ]
    [ "$(count_lines zone)" = 2 ]
    [ "$(count_lines stopped began) $(count_lines stopped) $(count_lines mail 'stopping the command') $(count_lines mail)" = '2 2 2 4' ]
    [ "$(count_lines marked-back) $(count_lines undone)" = '6 6' ]
}
