#!/usr/bin/env bats
# The steps of a job's life in docs/cron.md, and the README's crontabs, under the installed cron(8) and with the alert.
#
# That cron has mounts, processes and a network of its own, so it sees no crontab of the machine. In there the
# test's directory is /run/test, sendmail writes to ./mail, and the test sets the clock.
# bats file_tags=all,once,long
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/recipes

CRON=/usr/sbin/cron
NAMESPACES=(--mount --net --pid)

# Builds a preload library that advances the wall clock by the seconds in ./ahead. It also shortens cron's sleeps,
# and writes the last minute that cron has processed to ./served.
build_fake_clock() {
    gcc -shared -fPIC -o clock.so -xc - <<'C'
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>
static time_t last;
int clock_gettime(clockid_t id, struct timespec *now) {
    int result = (int)syscall(SYS_clock_gettime, id, now), file;
    char text[32] = "";
    if (id == CLOCK_REALTIME && (file = open("/run/test/ahead", O_RDONLY | O_CLOEXEC)) >= 0) {
        if (read(file, text, sizeof text - 1) > 0)
            now->tv_sec += atoll(text);
        close(file);
    }
    return result;
}
int gettimeofday(struct timeval *now, void *zone) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
    return 0;
}
time_t time(time_t *out) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    return out ? (*out = exact.tv_sec) : (last = exact.tv_sec);
}
unsigned sleep(unsigned seconds) {
    static time_t before;
    int file;
    if (strcmp(program_invocation_short_name, "cron") != 0)
        return (unsigned)nanosleep(&(struct timespec){seconds, 0}, NULL);
    /* cron has looked at the clock between two sleeps of the same minute. */
    if (before / 60 == last / 60 && (file = open("/run/test/served", O_WRONLY | O_CREAT, 0644)) >= 0) {
        dprintf(file, "%lld\n", (long long)last / 60);
        close(file);
    }
    before = last;
    usleep(20000);
    return 0;
}
C
}

start_cron() {
    [ -x $CRON ] || skip 'there is no cron here'
    unshare "${NAMESPACES[@]}" --fork --mount-proc true 2>/dev/null || skip 'this user cannot make namespaces'
    build_fake_clock
    mkdir bin
    cp "$VLOCK_BIN" bin/vlock
    printf '#!/bin/sh\ncat >>/run/test/mail\n' | install /dev/stdin sendmail
    printf '#!/bin/sh\ndate "+%%a %%R $VLOCK_NAME" >>/run/test/log\n[ ! -e /run/test/broken ]\n' | install /dev/stdin bin/backup
    cat >boot <<'SH'
mount -t tmpfs tmpfs /run
mkdir /run/test /run/layers
mount --bind . /run/test
cd /run/test
for folder in etc usr/sbin; do
    mkdir -p "/run/layers/$folder/upper" "/run/layers/$folder/work"
    mount -t overlay -o "lowerdir=/$folder,upperdir=/run/layers/$folder/upper,workdir=/run/layers/$folder/work" \
        overlay "/$folder"
done
mount --bind bin /usr/local/bin
mount -t tmpfs tmpfs /var/spool/cron
mount -t tmpfs tmpfs /var/tmp
mkdir -m 1730 /var/spool/cron/crontabs
rm -rf /etc/crontab /etc/cron.d /etc/cron.allow /etc/cron.deny /etc/vlock /etc/localtime /etc/timezone /usr/sbin/sendmail
mkdir /etc/cron.d /etc/vlock
cp sendmail /usr/sbin/sendmail
printf '%s required pam_permit.so\n' auth account session >/etc/pam.d/cron
echo 'url = unix:///run/test/sock' >/etc/vlock/vlock.conf
echo /run/test/clock.so >/etc/ld.so.preload
: >booted
"$1" --port 0 --unixsocket /run/test/sock --save '' --appendonly yes >server.log &
exec env -i "$2" -f
SH
    set_clock "$1"
    setpriv --pdeathsig KILL unshare "${NAMESPACES[@]}" --fork --mount-proc --kill-child \
        sh -e boot "$(realpath -s "$(command -v "${VLOCK_TEST_SERVER:-valkey}-server")")" $CRON >boot.log 2>&1 3>&- &
    HOST=$!
    until_true 30 eval "[ -e booted ] || is_over $HOST"
    [ -e booted ] || skip "cron cannot have a place of its own here: $(tail -1 boot.log)"
    INIT=$(pgrep -P $HOST)
    until_true 30 test -S sock
    run_cron_at "$1"
}

teardown() {
    [ -z "${INIT-}" ] || { kill -KILL "$INIT" && wait "$HOST"; } || :
    end_processes
}

# set_clock 'DAY TIME': sets the fake clock to that day of April 2030, in which day 01 is a Monday.
set_clock() {
    NOW=$(date -ud "2030-04-$1:01" +%s)
    echo $((NOW - EPOCHSECONDS)) >ahead.new
    mv ahead.new ahead
}

cron_processed_minute() { [ -s served ] && (($(<served) >= NOW / 60)); }
has_no_job() { ! pgrep -P "$INIT" -ix cron >/dev/null; }

# run_cron_at 'DAY TIME'...: sets the clock to each time in turn, and waits for cron's jobs of that minute. ./log
# and ./mail then have their runs and mail.
run_cron_at() {
    local time
    : >log
    : >mail
    for time; do
        set_clock "$time"
        until_true 30 cron_processed_minute
        until_true 30 has_no_job
    done
    cat log mail
}

# jobs_ran LINE...: the job log is exactly these lines, and cron sent no mail.
jobs_ran() {
    [ "$(<log)" = "$(printf '%s\n' "$@")" ]
    [ ! -s mail ]
}

# run_as_operator CODE: runs the shell CODE in cron's namespaces, and checks that it succeeds.
run_as_operator() {
    observe nsenter -t "$INIT" "${NAMESPACES[@]}" \
        env -i HOME=/run/test PATH=/usr/local/bin:/usr/bin:/bin sh -ec "cd; $1"
    [ "$status" -eq 0 ]
}

# install_table: installs ./table as the crontab. It sets the file's mtime, by which cron detects a change.
install_table() { run_as_operator 'crontab table; touch /var/spool/cron/crontabs /var/spool/cron/crontabs/root -d @'"$NOW"; }

# install_crontab SED_SCRIPT: installs the alert and the nightly job, edited by SED_SCRIPT.
install_crontab() {
    {
        recipe 'One host' | grep '^PATH='
        recipe 'A nightly job that is retried later' | sed "$1"
        recipe 'One alert for all jobs, by mail'
    } >table
    install_table
}

@test "the crontabs for one host find vlock in /usr/local/bin, and start their jobs without a configured store" {
    start_cron '01 04:10'
    run_as_operator 'rm /etc/vlock/vlock.conf; mkdir -m 1777 /run/lock'
    for job in sync-orders import-orders; do cp bin/backup bin/$job; done
    readme_recipe 'Guard a cron job' 1 >table
    install_table
    run_cron_at '01 04:15' '01 04:20' '01 04:30'
    jobs_ran 'Mon 04:15 sync' 'Mon 04:30 sync'
    recipe 'One host' >table
    install_table
    run_cron_at '01 04:40' '01 04:45' '01 04:50'
    jobs_ran 'Mon 04:40 import' 'Mon 04:50 import'
}

# The job's line stands in the crontab twice, as if for two hosts.
@test "the README's crontab for many hosts makes one backup each night, and mails after a night in which all hosts fail" {
    start_cron '01 02:20'
    cp bin/backup bin/backup.sh
    readme_recipe 'Guard a cron job' 2 | sed /backup/p >table
    install_table
    run_cron_at '01 02:30' '01 12:00' '02 02:30' '02 12:00'
    jobs_ran {Mon,Tue}' 02:30 backup'
    touch broken
    run_cron_at '03 02:30' '03 06:00'
    jobs_ran 'Wed 02:30 backup'{,}
    run_cron_at '03 12:00'
    grep '^backup .* exit 1 ' mail
}

@test "a job is installed, changed, run by hand, paused, renamed and retired, and the alert is always right" {
    start_cron '01 04:10'
    run_as_operator "vlock run --once @yearly another -- true" # or the alert would say that it has no job

    echo '# a line with extra tries runs at its first try, unless its period has a success'
    install_crontab ''
    run_cron_at '01 04:20'
    jobs_ran 'Mon 04:20 backup'
    run_as_operator "$(recipe 'Retire a job')"
    run_as_operator "$(recipe 'Install a job')"
    [ -z "$stderr" ]
    run_cron_at '01 04:40' '01 12:00' '02 04:00' '02 04:20' '02 12:00'
    jobs_ran 'Tue 04:00 backup'

    echo '# less often'
    install_crontab 's/4 \* \* \*/4 * * sun/g'
    run_cron_at '03 04:00' '03 12:00'
    has mail backup
    run_as_operator "$(recipe 'Change its schedule')"
    run_cron_at '03 18:00' '06 12:00' '07 04:00' '07 04:20' '07 12:00'
    jobs_ran 'Sun 04:00 backup'

    echo '# more often, and it fails'
    install_crontab ''
    touch broken
    run_cron_at '08 04:00' '08 04:20' '08 04:40'
    has mail 'other periods'
    run_cron_at '08 12:00'
    grep '^backup .* exit 1 ' mail

    echo '# by hand'
    rm broken
    run_as_operator "$(recipe 'Run a job by hand' | sed "s/--once '.*'//")"
    run_cron_at '08 18:00'
    grep '^backup .* exit 0 .* does not count' mail
    run_as_operator "$(recipe 'Run a job by hand')"
    has log 'Mon 18:00 backup'
    run_cron_at '09 00:00'
    jobs_ran

    echo '# a pause that is forgotten'
    run_as_operator "$(recipe 'Pause a job' | sed 1q)"
    run_cron_at '09 04:00' '09 04:20' '09 04:40'
    jobs_ran
    run_cron_at '09 12:00'
    grep '^backup .*paused.*disk swap' mail
    run_cron_at '10 00:01'
    run_as_operator 'vlock status backup'
    grep '^backup: free' <<<"$output"
    not grep died <<<"$output"
    run_as_operator "$(recipe 'Run a job by hand')"

    echo '# a pause that is resumed, or broken'
    for day in 10 11; do
        run_cron_at "$day 00:02"
        run_as_operator "$(recipe 'Pause a job' | sed 1q)"
        [ -z "$stderr" ]
        run_cron_at "$day 04:00"
        jobs_ran
        if ((day == 10)); then run_as_operator "$(recipe 'Pause a job' | sed 1d)"; else run_as_operator 'vlock break --yes backup'; fi
        run_cron_at "$day 04:20" "$day 12:00"
        jobs_ran "$(date -d "2030-04-$day" +%a) 04:20 backup"
    done

    echo '# renamed'
    run_cron_at '12 04:00'
    install_crontab 's/ backup -- / shop-backup -- /'
    run_as_operator "$(recipe 'Rename a job')"
    run_cron_at '12 04:20' '12 12:00' '13 04:00' '13 12:00'
    jobs_ran 'Sat 04:00 shop-backup'

    echo '# retired'
    install_crontab /backup/d
    run_cron_at '14 04:00' '14 12:00'
    has mail shop-backup
    run_as_operator "$(recipe 'Retire a job' | sed 's/backup/shop-&/')"
    run_cron_at '14 18:00' '15 04:00' '15 12:00'
    jobs_ran
}
