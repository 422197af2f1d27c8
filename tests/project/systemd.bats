#!/usr/bin/env bats
# The units of packaging/systemd and docs/services.md, under a real systemd (../lib/systemd.bash).
# shellcheck disable=SC2016 # for the shells inside
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes
load ../lib/systemd

UNITS=$TESTS/../packaging/systemd

teardown() {
    end_systemd
    end_processes
}

# program NAME LINE...: a script that the units find.
program() { printf '%s\n' '#!/bin/sh' "${@:2}" | install /dev/stdin "bin/$1"; }

# A program that has a child which ignores SIGTERM. Both hold the file `alive`. $1 is its own trap.
stubborn() {
    program "$1" 'exec 9>alive; flock 9' "trap '$2' TERM" \
        '(trap "" TERM; : >runs; exec sleep 300) &' 'while :; do sleep 300 & wait $!; done'
}

# --- leader and standby ----------------------------------------------------------------------

# with_leader [SED]: installs the recipe as scheduler.service.
with_leader() {
    start_systemd
    recipe 'Leader and standby' | sed "${1-}" >units/scheduler.service
}

leads() {
    rm -f runs
    ctl start scheduler
    until_true 30 test -e runs
}

# A standby on another host. It fails if anything of the leader is left when it takes over.
standby() { second_copy scheduler "$VLOCK_BIN" run scheduler -- flock -n alive true; }

# The lease is so long that only a release lets the standby in.
ONLY_RELEASED='s/-t 15s/-t 1h --kill-after 100ms/; /^Restart=/d'

@test "a stop leaves the unit of a leader as it would be without vlock, and that of a standby clean" {
    with_leader "$ONLY_RELEASED"
    sed 's/^ExecStart=.* -- /ExecStart=/' units/scheduler.service >units/bare.service
    for trap in - 'exit 0' 'exit 143'; do
        program run-scheduler "trap '$trap' TERM" 'sleep 300 &' ': >runs' wait
        for unit in bare scheduler; do
            rm -f runs
            ctl start $unit
            until_true 30 test -e runs
            ctl stop $unit
        done
        [ "$(property scheduler ActiveState Result)" = "$(property bare ActiveState Result)" ]
        gives 1 locked scheduler
    done
    take -t 1h scheduler
    ctl start scheduler
    until_true 30 has_waiter scheduler
    ctl stop scheduler
    [ "$(property scheduler ActiveState Result)" = 'inactive success' ]
    not has_waiter scheduler
}

@test "the service gets each signal once, and a stop that times out still releases the lock" {
    with_leader "$ONLY_RELEASED; /^KillMode/a TimeoutStopSec=5s"
    stubborn run-scheduler 'echo TERM >>log'
    sed -i '2i for name in HUP INT QUIT USR1 USR2 WINCH; do trap "echo $name >>log" $name; done' bin/run-scheduler
    leads
    standby
    for name in HUP INT QUIT USR1 USR2 WINCH; do
        ctl kill --kill-who=main -s $name scheduler
        until_true 30 has log $name
    done
    ctl stop scheduler
    ends 0 "$SECOND"
    logged HUP INT QUIT USR1 USR2 WINCH TERM
    [ "$(property scheduler Result)" = timeout ]
}

@test "after kill -9 of vlock or its guard a standby takes over at once, and after both nothing is left" {
    with_leader "$ONLY_RELEASED"
    stubborn run-scheduler -
    for victims in '$0' '$(pgrep -x lock-guard)' '$(pgrep -x lock-guard) $0'; do
        leads
        if [[ $victims == *' $0' ]]; then
            # Neither may have time to clean up after the other. SIGSTOP would not do: one's death continues the other.
            while_frozen inside sh -c "kill -KILL $victims" "$(property scheduler MainPID)"
        else
            standby
            inside sh -c "kill -KILL $victims" "$(property scheduler MainPID)"
            ends 0 "$SECOND"
        fi
        until_true 30 has_ended scheduler
        flock -n alive true
    done
    has journal 'vlock was killed'
    gives 0 locked scheduler
}

@test "a leader that is rebooted releases the lock before the network goes down" {
    with_leader "$ONLY_RELEASED"
    stubborn run-scheduler 'sleep 0.3; exit 0'
    # The order of ifupdown and NetworkManager.
    printf '%s\n' '[Unit]' Wants=network.target 'Before=network.target network-online.target' '[Service]' \
        Type=oneshot RemainAfterExit=yes ExecStart=true "ExecStop=$(command -v ip) link set lo down" >units/net.service
    printf '%s\n' '[Unit]' 'Conflicts=net.service scheduler.service network.target network-online.target' \
        'After=net.service scheduler.service' >units/down.target
    ctl start net
    leads
    ctl start down.target
    has_ended net
    gives 1 locked scheduler
}

@test "a leader that loses the network or the lock stops, and leads again when it can" {
    with_leader 's/-t 15s/-t 4s/; s/^RestartSec=.*/RestartSec=200ms/'
    stubborn run-scheduler -
    leads
    standby
    inside ip link set lo down
    ends 0 "$SECOND"
    rm runs
    inside ip link set lo up
    until_true 30 test -e runs
    rm runs
    gives 0 break --yes scheduler
    until_true 30 test -e runs
}

# --- vlock@.service --------------------------------------------------------------------------

# as_installed: what an administrator makes of a file.
as_installed() { sed 's|/etc/vlock|/run/test|g; s|/usr/local/bin/|/usr/local/sbin/|'; }

with_units() {
    start_systemd --requirepass sesame
    export VLOCK_PASSWORD=sesame SERVER_PASSWORD=sesame
    (umask 077 && echo sesame >password)
    as_installed <"$UNITS/vlock@.service" >units/vlock@.service
    cp "$UNITS/vlock@.timer" units
    program backup 'echo "$VLOCK_NAME: $*" >>log'
}

# job NAME LINE...: writes the file of a job.
job() { printf '%s\n' "${@:2}" >"$1.env"; }

@test "the timer runs the job of the recipe, and a second start in that period is no failure" {
    with_units
    sed -n 's/^#     \([A-Z_]*=\)/\1/p' "$UNITS/vlock@.service" | diff - <(recipe systemd)
    grep -qF "$(recipe systemd | grep ^OPTIONS=) " "$UNITS/vlock@.timer"
    # A zone in which the hour has just begun.
    { recipe systemd | as_installed && date -u +TZ=XXX0:%M; } >backup.env
    mkdir units/vlock@backup.timer.d
    printf '%s\n' '[Timer]' OnActiveSec=1ms AccuracySec=1ms >units/vlock@backup.timer.d/now.conf
    ctl start vlock@backup.timer
    until_true 30 test -s log
    until_true 30 has_ended vlock@backup
    ctl start vlock@backup
    logged 'backup: --full'
    [ ! -s journal ]
}

@test "each schedule of the timer's comment reaches vlock whole, and is due when the timer is" {
    with_units
    sed -n 's/^#     OnCalendar=\(.*[^ ]\)   *--once /\1|/p' "$UNITS/vlock@.timer" >pairs
    [ -s pairs ]
    while IFS='|' read -r calendar when; do
        job backup COMMAND=backup "OPTIONS=-n --once $when" TZ=UTC
        before=$(TZ=UTC systemd-analyze calendar "$calendar" | sed -n 's/.*Next elapse: //p')
        ctl start vlock@backup </dev/null
        gives 0 status --json backup
        [ "$(jq -r .once <<<"$output")" = "${when//\"/}" ]
        due=$(date -d "$(jq -r .due <<<"$output")" +%s)
        ((due == $(date -d "$before" +%s) || $(date +%s) + 2 >= $(date -d "$before" +%s)))
        gives 0 forget --yes backup
    done <pairs
}

@test "a job's file may have quotes, backslashes and a PATH, as the unit's comment says" {
    with_units
    mkdir 'my app'
    program words 'printf "[%s]" "$PATH" "$@" >log; echo >>log'
    cp bin/words 'my app/run'
    printf '#!/bin/sh\nexit 1\n' | install /dev/stdin none/vlock
    job backup PATH=/run/test/none 'COMMAND=/usr/local/sbin/words "a b" '\''c "d"'\'' e\\\\f "g\\\\h" $HOME * 5% ""'
    ctl start vlock@backup
    logged '[/run/test/none][a b][c "d"][e\f][g\h][$HOME][*][5%][]'
    # vlock is only in the job's PATH.
    mv bin/vlock 'my app'
    job backup 'PATH=/run/test/my app' "$(grep -o "COMMAND='.*'" "$UNITS/vlock@.service" | sed 's|/opt|/run/test|')"
    ! PATH=/usr/local/bin:/usr/sbin:/usr/bin type -P vlock || skip 'this machine has a vlock of its own'
    ctl start vlock@backup
    logged '[/run/test/my app][--full][a\b]'
}

@test "the files of earlier releases still work: a busy lock is no failure, but a job's 75 is" {
    with_units
    job backup 'COMMAND=backup --full'
    take -t 1h backup
    ctl start vlock@backup
    gives 0 release --token "$TOKEN" backup
    job backup 'COMMAND=backup --full' 'OPTIONS=-n --once hour' VLOCK_NAME=other
    ctl start vlock@backup
    logged 'other: --full'
    cp -p password own
    job backup 'COMMAND=sh -c "echo $VLOCK_PASSWORD_FILE >log; exit 75"' VLOCK_PASSWORD_FILE=/run/test/own
    not ctl start vlock@backup
    [ "$(property vlock@backup Result ExecMainStatus)" = 'exit-code 75' ]
    logged /run/test/own
}

@test "the job's lock is released after kill -9 of vlock, and its --on-lost command can finish" {
    with_units
    stubborn backup -
    program page 'sleep 0.5; : >paged'
    job backup COMMAND=backup 'OPTIONS=-n -t 1h --kill-after 100ms --on-lost exec:page'
    for blow in 'ctl kill --kill-who=main -s KILL vlock@backup' 'gives 0 break --yes backup'; do
        rm -f runs
        ctl start --no-block vlock@backup
        until_true 30 test -e runs
        $blow
        until_true 30 has_ended vlock@backup
        flock -n alive true
        gives 1 locked backup
    done
    [ -e paged ]
    [ "$(property vlock@backup ExecMainStatus)" = 79 ]
}

@test "a job with User= gets a copy of the password, and follows a renewed one if its group may read it" {
    with_units
    mkdir units/vlock@backup.service.d
    mkdir -m 777 open
    printf '%s\n' '[Service]' User=nobody Environment=HOME=/nonexistent >units/vlock@backup.service.d/user.conf
    job backup 'COMMAND=printenv VLOCK_PASSWORD_FILE'
    ctl start vlock@backup
    has journal /credentials/vlock@backup.service/password
    chgrp "$(id -g nobody)" password
    chmod 640 password
    program backup ': >open/runs; while [ -e open/runs ]; do sleep 0.05; done'
    program print-token 'echo second'
    job backup COMMAND=backup PATH=/usr/local/sbin:/bin 'OPTIONS=-t 1h'
    ctl start --no-block vlock@backup
    until_true 30 test -e open/runs
    inside env PATH=/usr/local/sbin:/bin sh -c "$(recipe 'A login that expires' | as_installed)"
    cli config set requirepass second
    SERVER_PASSWORD=second VLOCK_PASSWORD=second
    cli client kill user default
    rm open/runs
    until_true 30 has_ended vlock@backup
    [ "$(property vlock@backup Result)" = success ]
    gives 1 locked backup
}
