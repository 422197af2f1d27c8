# stepped-cron.bash - hosts with the installed cron(8) and a common server, on a clock that the test sets. Needs clock.bash.
#
# Each host has mounts, processes and a network of its own, so it sees no crontab of the machine. In there the test's
# directory is /run/test, and sendmail writes to ./mail. The job backup.sh writes to ./log, and fails if ./broken exists.
# shellcheck shell=bash disable=SC2016 # an inner shell expands the quoted code

CRON=/usr/sbin/cron
NAMESPACES=(--mount --net --pid --uts)

# Builds a preload library that advances the wall clock by the seconds in ./ahead. It also shortens cron's sleeps,
# and writes the last minute that cron has processed to /run/served.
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
    if (before / 60 == last / 60 && (file = open("/run/served", O_WRONLY | O_CREAT, 0644)) >= 0) {
        dprintf(file, "%lld\n", (long long)last / 60);
        close(file);
    }
    before = last;
    usleep(20000);
    return 0;
}
C
}

# start_cron TIME [HOSTS [ZONE]]: starts the server and that many hosts, by default one in UTC. TIME is as for set_clock.
# INITS has the PID of each host's cron.
start_cron() {
    local host
    [ -x $CRON ] || skip 'there is no cron here'
    unshare "${NAMESPACES[@]}" --fork --mount-proc true 2>/dev/null || skip 'this user cannot make namespaces'
    ZONE=${3:-UTC} HOSTS=() INITS=()
    [ "$ZONE" = UTC ] || [ -e "/usr/share/zoneinfo/$ZONE" ] || skip 'there is no tzdata here'
    build_fake_clock
    build_suspendable_clock
    cp "$BATS_FILE_TMPDIR/suspend.so" .
    write_boot_script
    mkdir bin
    cp "$VLOCK_BIN" bin/vlock
    printf '#!/bin/sh\ncat >>/run/test/mail\n' | install /dev/stdin sendmail
    printf '#!/bin/sh\ndate "+%%a %%R $VLOCK_NAME" >>/run/test/log\n[ ! -e /run/test/broken ]\n' |
        install /dev/stdin bin/backup.sh
    set_clock "$1"
    for ((host = 1; host <= ${2:-1}; host++)); do boot_host "web$host"; done
    start_lock_server
    run_cron_at "$1"
}

# boot_host NAME: starts a host, and adds it to HOSTS and INITS.
boot_host() {
    setpriv --pdeathsig KILL unshare "${NAMESPACES[@]}" --fork --mount-proc --kill-child \
        sh -e boot "$1" "$ZONE" $CRON >"$1.log" 2>&1 3>&- &
    HOSTS+=($!)
    until_true 30 eval "[ -e $1.booted ] || is_over $!"
    [ -e "$1.booted" ] || skip "cron cannot have a place of its own here: $(tail -1 "$1.log")"
    INITS+=("$(pgrep -P "${HOSTS[-1]}")")
}

# write_boot_script: writes `./boot NAME ZONE CRON`, which becomes the cron of a host.
write_boot_script() {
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
[ "$2" = UTC ] || ln -s "/usr/share/zoneinfo/$2" /etc/localtime
echo /run/test/suspend.so /run/test/clock.so >/etc/ld.so.preload
hostname "$1"
: >"$1.booted"
exec env -i "$3" -f
SH
}

# stop_crons: ends the hosts and the server. Call it in teardown.
stop_crons() {
    local init
    for init in "${INITS[@]}"; do kill -KILL "$init" || :; done
    [ -z "${INITS[*]}" ] || wait "${HOSTS[@]}" || :
}

# start_lock_server: starts the server on the first host. It keeps its data through stop_lock_server.
start_lock_server() {
    run_as_operator "$(realpath -s "$(command -v "${VLOCK_TEST_SERVER:-valkey}-server")") --daemonize yes --port 0 \
        --unixsocket /run/test/sock --pidfile /run/test/server.pid --save '' --appendonly yes"
    until_true 30 run_as_operator 'vlock list'
}

stop_lock_server() {
    run_as_operator 'kill "$(cat server.pid)"'
    until_true 30 test ! -e server.pid -a ! -e sock
}

# set_clock TIME: sets the hosts' clock, and NOW. TIME is 'DAY HH:MM' in April 2030, in which day 01 is a Monday, or a full
# date and time. Both are in the hosts' zone. It can also be @SECONDS.
set_clock() {
    local time=$1
    [[ $time != [0-9][0-9]' '* ]] || time=2030-04-$time
    NOW=$(TZ=$ZONE date -d "$time" +%s)
    echo $((NOW + 1 - EPOCHSECONDS)) >ahead.new
    mv ahead.new ahead
}

crons_have_served() {
    local init minute
    for init in "${INITS[@]}"; do
        read -r minute 2>/dev/null <"/proc/$init/root/run/served" && ((minute >= NOW / 60)) || return
    done
}

has_no_job() { ! pgrep -P "$(IFS=, && echo "${INITS[*]}")" -ix cron >/dev/null; }

# run_cron_at TIME...: sets the clock to each time in turn, and waits for cron's jobs of that minute. ./log
# and ./mail then have their runs and mail.
run_cron_at() {
    local time
    : >log
    : >mail
    for time; do
        set_clock "$time"
        until_true 30 crons_have_served
        until_true 30 has_no_job
    done
    cat log mail
}

# five_minutes_pass: advances the clock, and waits until cron has started the jobs that are due. The time also passes for the
# -w of a line whose crontab has SLEPT=/run/test/slept. A longer step would look to cron like a change of the clock.
five_minutes_pass() {
    suspend_for 5
    set_clock "@$((NOW + 300))"
    until_true 30 crons_have_served
}

# time_passes_until HH:MM: advances the clock to that time, and lets each job end on the way.
time_passes_until() {
    local time
    until_true 30 has_no_job
    while TZ=$ZONE printf -v time '%(%R)T' "$NOW" && [ "$time" != "$1" ]; do
        five_minutes_pass
        until_true 30 has_no_job
    done
}

# jobs_ran LINE...: the job log is exactly these lines, and cron sent no mail.
jobs_ran() {
    [ "$(<log)" = "$(printf '%s\n' "$@")" ]
    [ ! -s mail ]
}

# run_as_operator CODE [INIT]: runs the shell CODE on the first host, or on that one, and checks that it succeeds.
run_as_operator() {
    observe nsenter -t "${2:-${INITS[0]}}" "${NAMESPACES[@]}" \
        env -i HOME=/run/test PATH=/usr/local/bin:/usr/bin:/bin sh -ec "cd; $1"
    # shellcheck disable=SC2154 # set by observe
    [ "$status" -eq 0 ]
}

# install_table: installs ./table as the crontab of each host. It sets the file's mtime, by which cron detects a change.
install_table() {
    local init
    for init in "${INITS[@]}"; do
        run_as_operator "crontab table; touch -d @$NOW /var/spool/cron/crontabs /var/spool/cron/crontabs/root" "$init"
    done
}
