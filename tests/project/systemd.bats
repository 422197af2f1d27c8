#!/usr/bin/env bats
# The units of packaging/systemd and docs/services.md, under a real systemd (../lib/systemd.bash).
# shellcheck disable=SC2016 # an inner shell expands the quoted code
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes
load ../lib/systemd

UNITS=$TESTS/../packaging/systemd

teardown() {
    end_systemd
    end_processes
}

# write_program NAME LINE...: writes a shell script into the PATH of the units.
write_program() { printf '%s\n' '#!/bin/sh' "${@:2}" | install /dev/stdin "bin/$1"; }

# write_program_ignoring_term NAME TRAP: writes a program with TRAP for SIGTERM, and a child that ignores SIGTERM.
# Both hold a flock on ./alive.
write_program_ignoring_term() {
    write_program "$1" 'exec 9>alive; flock 9' "trap '$2' TERM" \
        '(trap "" TERM; : >runs; exec sleep 300) &' 'while :; do sleep 300 & wait $!; done'
}

# start_journal: runs systemd's journal beside the manager, with its files in that manager's /run.
start_journal() {
    [ -x "$SYSTEMD-journald" ] || skip 'there is no journald here'
    echo 0123456789abcdef0123456789abcdef >machine-id
    in_systemd_namespaces sh -ec 'mount -t tmpfs tmpfs /var/log; mount --bind /run/test/machine-id /etc/machine-id' ||
        skip 'the journal cannot have a place of its own here'
    printf '%s\n' '[Service]' "ExecStart=$SYSTEMD-journald" >units/journald.service
    user_systemctl start journald
    until_true 30 in_systemd_namespaces test -S /run/systemd/journal/stdout
}

# logged TAG: prints the priority and the text of each line that the journal has with this identifier.
logged() { in_systemd_namespaces journalctl -o json -t "$1" | jq -r '"\(.PRIORITY) \(.MESSAGE)"'; }

@test "with --keep-output, the history has the last lines of a hardened unit, and the journal is as without it" {
    start_systemd
    start_journal
    write_program job 'seq 500' '[ "$(stat -Lc %d:%i /proc/self/fd/2)" != "$JOURNAL_STREAM" ] || printf "<3>" >&2' \
        'echo "no space left" >&2' 'exit 3'
    has_logged_all() { [[ $(logged "$1") == *'no space left' ]]; }
    for user in root nobody; do
        for keep in no yes; do
            mkdir "units/$user-$keep.service.d"
            printf '%s\n' '[Service]' Type=oneshot User=$user "Environment=VLOCK_KEEP_OUTPUT=$keep" \
                SystemCallFilter=@system-service 'SystemCallFilter=~@privileged @resources' \
                "SyslogIdentifier=$user-$keep" "ExecStart=/usr/local/sbin/vlock run $user -- job" >"units/$user-$keep.service"
            printf '%s\n' '[Service]' StandardOutput=journal >"units/$user-$keep.service.d/z.conf"
            not user_systemctl start $user-$keep
            [ "$(unit_property $user-$keep ExecMainStatus)" = 3 ]
            until_true 30 has_logged_all $user-$keep
        done
        diff <(logged $user-no) <(logged $user-yes)
        [ "$(logged $user-yes | tail -n 1)" = '3 no space left' ]
        gives 0 history --failed $user
        [[ $output == *$'| 500\n    | <3>no space left'* ]]
    done
}

# --- leader and standby ----------------------------------------------------------------------

# install_leader_unit [SED]: installs the recipe as scheduler.service.
install_leader_unit() {
    start_systemd
    recipe 'Leader and standby' | sed "${1-}" >units/scheduler.service
}

start_leader() {
    rm -f runs
    user_systemctl start scheduler
    until_true 30 test -e runs
}

# Starts a standby outside systemd. It fails if any process of the leader is alive when it takes over.
start_standby() { second_copy scheduler "$VLOCK_BIN" run scheduler -- flock -n alive true; }

# The lease is so long that only a release lets the standby in.
LONG_LEASE_EDIT='s/-t 15s/-t 1h --kill-after 100ms/; /^Restart=/d'

@test "systemctl stop gives a leader's unit the same result as without vlock, and a standby's unit succeeds" {
    install_leader_unit "$LONG_LEASE_EDIT"
    sed 's/^ExecStart=.* -- /ExecStart=/' units/scheduler.service >units/bare.service
    for trap in - 'exit 0' 'exit 143'; do
        write_program run-scheduler "trap '$trap' TERM" 'sleep 300 &' ': >runs' wait
        for unit in bare scheduler; do
            rm -f runs
            user_systemctl start $unit
            until_true 30 test -e runs
            user_systemctl stop $unit
        done
        [ "$(unit_property scheduler ActiveState Result)" = "$(unit_property bare ActiveState Result)" ]
        gives 1 locked scheduler
    done
    take -t 1h scheduler
    user_systemctl start scheduler
    until_true 30 has_waiter scheduler
    user_systemctl stop scheduler
    [ "$(unit_property scheduler ActiveState Result)" = 'inactive success' ]
    not has_waiter scheduler
}

@test "the service gets each signal once, and a stop that times out still releases the lock" {
    install_leader_unit "$LONG_LEASE_EDIT; /^KillMode/a TimeoutStopSec=5s"
    write_program_ignoring_term run-scheduler 'echo TERM >>log'
    sed -i '2i for name in HUP INT QUIT USR1 USR2 WINCH; do trap "echo $name >>log" $name; done' bin/run-scheduler
    start_leader
    start_standby
    for name in HUP INT QUIT USR1 USR2 WINCH; do
        user_systemctl kill --kill-who=main -s $name scheduler
        until_true 30 has log $name
    done
    user_systemctl stop scheduler
    ends 0 "$SECOND"
    logged HUP INT QUIT USR1 USR2 WINCH TERM
    [ "$(unit_property scheduler Result)" = timeout ]
}

@test "after kill -9 of vlock or its guard a standby takes over at once, and killing both leaves no process" {
    install_leader_unit "$LONG_LEASE_EDIT"
    write_program_ignoring_term run-scheduler -
    for victims in '$0' '$(pgrep -x lock-guard)' '$(pgrep -x lock-guard) $0'; do
        start_leader
        if [[ $victims == *' $0' ]]; then
            # Freeze the cgroup, so that neither process can clean up after the other. SIGSTOP is not enough,
            # because the death of one resumes the other.
            while_frozen in_systemd_namespaces sh -c "kill -KILL $victims" "$(unit_property scheduler MainPID)"
        else
            start_standby
            in_systemd_namespaces sh -c "kill -KILL $victims" "$(unit_property scheduler MainPID)"
            ends 0 "$SECOND"
        fi
        until_true 30 unit_has_ended scheduler
        flock -n alive true
    done
    gives 0 locked scheduler
}

# An ordinary service may die of systemd's final signal first, and then the guard has nothing to kill or to report.
@test "after kill -9 of vlock, its guard kills a service that survives systemd's final signal, and says so" {
    install_leader_unit "$LONG_LEASE_EDIT; s/ -- / -- env --ignore-signal=STKFLT /"
    write_program_ignoring_term run-scheduler -
    start_leader
    start_standby
    in_systemd_namespaces kill -KILL "$(unit_property scheduler MainPID)"
    ends 0 "$SECOND"
    until_true 30 unit_has_ended scheduler
    has journal 'vlock was killed'
}

@test "a leader that is rebooted releases the lock before the network goes down" {
    install_leader_unit "$LONG_LEASE_EDIT"
    write_program_ignoring_term run-scheduler 'sleep 0.3; exit 0'
    # A network unit with the same ordering as ifupdown and NetworkManager.
    printf '%s\n' '[Unit]' Wants=network.target 'Before=network.target network-online.target' '[Service]' \
        Type=oneshot RemainAfterExit=yes ExecStart=true "ExecStop=$(command -v ip) link set lo down" >units/net.service
    printf '%s\n' '[Unit]' 'Conflicts=net.service scheduler.service network.target network-online.target' \
        'After=net.service scheduler.service' >units/down.target
    user_systemctl start net
    start_leader
    user_systemctl start down.target
    unit_has_ended net
    gives 1 locked scheduler
}

@test "a leader that loses the network or the lock stops, and leads again when it can" {
    install_leader_unit 's/-t 15s/-t 4s/; s/^RestartSec=.*/RestartSec=200ms/'
    write_program_ignoring_term run-scheduler -
    start_leader
    start_standby
    in_systemd_namespaces ip link set lo down
    ends 0 "$SECOND"
    rm runs
    in_systemd_namespaces ip link set lo up
    until_true 30 test -e runs
    rm runs
    gives 0 break --yes scheduler
    until_true 30 test -e runs
}

# --- vlock@.service --------------------------------------------------------------------------

# with_test_paths: replaces the installation paths on stdin with those of the test.
with_test_paths() { sed 's|/etc/vlock|/run/test|g; s|/usr/local/bin/|/usr/local/sbin/|'; }

install_job_units() {
    start_systemd --requirepass sesame
    export VLOCK_PASSWORD=sesame SERVER_PASSWORD=sesame
    (umask 077 && echo sesame >password)
    with_test_paths <"$UNITS/vlock@.service" >units/vlock@.service
    cp "$UNITS/vlock@.timer" units
    write_program backup 'echo "$VLOCK_NAME: $*" >>log'
}

# write_job_env NAME LINE...: writes NAME.env, the environment file of vlock@NAME.service.
write_job_env() { printf '%s\n' "${@:2}" >"$1.env"; }

@test "the timer runs the recipe's job, and a second start in the same period is skipped without failing" {
    install_job_units
    sed -n 's/^#     \([A-Z_]*=\)/\1/p' "$UNITS/vlock@.service" | diff - <(recipe systemd)
    grep -qF "$(recipe systemd | grep ^OPTIONS=) " "$UNITS/vlock@.timer"
    # A zone in which the hour has just begun.
    { recipe systemd | with_test_paths && date -u +TZ=XXX0:%M; } >backup.env
    mkdir units/vlock@backup.timer.d
    printf '%s\n' '[Timer]' OnActiveSec=1ms AccuracySec=1ms >units/vlock@backup.timer.d/now.conf
    user_systemctl start vlock@backup.timer
    until_true 30 test -s log
    until_true 30 unit_has_ended vlock@backup
    user_systemctl start vlock@backup
    logged 'backup: --full'
    [ ! -s journal ]
}

@test "each --once schedule listed in vlock@.timer is due at the same time as its OnCalendar value" {
    install_job_units
    sed -n 's/^#     OnCalendar=\(.*[^ ]\)   *--once /\1|/p' "$UNITS/vlock@.timer" >pairs
    [ -s pairs ]
    while IFS='|' read -r calendar when; do
        write_job_env backup COMMAND=backup "OPTIONS=-n --once $when" TZ=UTC
        before=$(TZ=UTC systemd-analyze calendar "$calendar" | sed -n 's/.*Next elapse: //p')
        user_systemctl start vlock@backup </dev/null
        gives 0 status --json backup
        [ "$(jq -r .once <<<"$output")" = "${when//\"/}" ]
        due=$(date -d "$(jq -r .due <<<"$output")" +%s)
        ((due == $(date -d "$before" +%s) || $(date +%s) + 2 >= $(date -d "$before" +%s)))
        gives 0 forget --yes backup
    done <pairs
}

@test "a job's file may have quotes, backslashes and a PATH, as the unit's comment says" {
    install_job_units
    mkdir 'my app'
    write_program words 'printf "[%s]" "$PATH" "$@" >log; echo >>log'
    cp bin/words 'my app/run'
    printf '#!/bin/sh\nexit 1\n' | install /dev/stdin none/vlock
    write_job_env backup PATH=/run/test/none 'COMMAND=/usr/local/sbin/words "a b" '\''c "d"'\'' e\\\\f "g\\\\h" $HOME * 5% ""'
    user_systemctl start vlock@backup
    logged '[/run/test/none][a b][c "d"][e\f][g\h][$HOME][*][5%][]'
    # vlock is only in the job's PATH.
    mv bin/vlock 'my app'
    write_job_env backup 'PATH=/run/test/my app' "$(grep -o "COMMAND='.*'" "$UNITS/vlock@.service" | sed 's|/opt|/run/test|')"
    ! PATH=/usr/local/bin:/usr/sbin:/usr/bin type -P vlock || skip 'this machine has a vlock of its own'
    user_systemctl start vlock@backup
    logged '[/run/test/my app][--full][a\b]'
}

@test "job files from earlier releases still work: a busy lock does not fail the unit, but a job that exits with 75 does" {
    install_job_units
    write_job_env backup 'COMMAND=backup --full'
    take -t 1h backup
    user_systemctl start vlock@backup
    gives 0 release --token "$TOKEN" backup
    write_job_env backup 'COMMAND=backup --full' 'OPTIONS=-n --once hour' VLOCK_NAME=other
    user_systemctl start vlock@backup
    logged 'other: --full'
    cp -p password own
    write_job_env backup 'COMMAND=sh -c "echo $VLOCK_PASSWORD_FILE >log; exit 75"' VLOCK_PASSWORD_FILE=/run/test/own
    not user_systemctl start vlock@backup
    [ "$(unit_property vlock@backup Result ExecMainStatus)" = 'exit-code 75' ]
    logged /run/test/own
}

@test "the job's lock is released after kill -9 of vlock, and its --on-lost command can finish" {
    install_job_units
    write_program_ignoring_term backup -
    write_program page 'sleep 0.5; : >paged'
    write_job_env backup COMMAND=backup 'OPTIONS=-n -t 1h --kill-after 100ms --on-lost exec:page'
    for disruption in 'user_systemctl kill --kill-who=main -s KILL vlock@backup' 'gives 0 break --yes backup'; do
        rm -f runs
        user_systemctl start --no-block vlock@backup
        until_true 30 test -e runs
        $disruption
        until_true 30 unit_has_ended vlock@backup
        flock -n alive true
        gives 1 locked backup
    done
    [ -e paged ]
    [ "$(unit_property vlock@backup ExecMainStatus)" = 79 ]
}

@test "a job with User= gets a copy of the password, and picks up a rotated one if its group can read the file" {
    install_job_units
    mkdir units/vlock@backup.service.d
    mkdir -m 777 open
    printf '%s\n' '[Service]' User=nobody Environment=HOME=/nonexistent >units/vlock@backup.service.d/user.conf
    write_job_env backup 'COMMAND=printenv VLOCK_PASSWORD_FILE'
    user_systemctl start vlock@backup
    has journal /credentials/vlock@backup.service/password
    chgrp "$(id -g nobody)" password
    chmod 640 password
    write_program backup ': >open/runs; while [ -e open/runs ]; do sleep 0.05; done'
    write_program print-token 'echo second'
    write_job_env backup COMMAND=backup PATH=/usr/local/sbin:/bin 'OPTIONS=-t 1h'
    user_systemctl start --no-block vlock@backup
    until_true 30 test -e open/runs
    in_systemd_namespaces env PATH=/usr/local/sbin:/bin sh -c "$(recipe 'A login that expires' | with_test_paths)"
    cli config set requirepass second
    SERVER_PASSWORD=second VLOCK_PASSWORD=second
    cli client kill user default
    rm open/runs
    until_true 30 unit_has_ended vlock@backup
    [ "$(unit_property vlock@backup Result)" = success ]
    gives 1 locked backup
}
