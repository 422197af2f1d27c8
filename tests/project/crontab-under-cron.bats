#!/usr/bin/env bats
# vlock crontab under Debian's cron and BusyBox's: three hosts with the converted crontab do what one host does
# with the original.
# bats file_tags=all,once,long

load ../lib/helpers
load ../lib/crons

CRONS='debian busybox'

# write_jobs WHEN: ./jobs is a user's crontab, ./few that of a second user, and ./system a file for /etc/cron.d.
write_jobs() {
    sed "s/^@/$1/" >./jobs <<'TAB'
MAILTO=ann
GREETING=hello
@ cd app && echo dump >dump && pwd >>directory
@ echo one two | tr a-z A-Z >>pipe; echo "it's" 'a  "b"' c\\d \$e >>quotes
@ echo 100\% "$(date -ud @0 +\%Y)" >>percent   # it's a comment
@ A='1 2' printenv A >>variable; echo "$0 $SHELL $LOGNAME $GREETING $PATH [$(cat)]" >>variable
@ sh /run/percent
@ echo to stdout; echo to stderr >&2
@ (sleep 2; echo late >>background) &
@ echo twice >>repeated
@ echo twice >>repeated
@ echo "$LOGNAME" >>users
SHELL=/bin/bash
MAILTO=bob
@ [[ $BASH_VERSION ]] && echo {a,b} &>>bash; echo from bash
# vlock: each host
@ echo tick >>/run/ticks
TAB
    grep '>>users' ./jobs >few
    sed "s/^@/$1/" >system <<'TAB'
MAILTO=carl
@	root	cd app && id -un >>../system
@	worker	cd app && id -un | tee -a ../system
TAB
}

# write_converting_host: a host with VLOCK converts its crontabs first.
write_converting_host() {
    write_host_script <<'SH'
convert() { if [ -n "$vlock" ]; then /run/vlock crontab -u unix:///run/store/sock "$@"; else cat; fi; }
echo 'date -ud @0 "+%Y" >>script' >/run/percent
tabs=/var/spool/cron/crontabs
mkdir $tabs
convert <jobs >$tabs/root
convert <few >$tabs/worker
convert --system <system >/etc/cron.d/jobs
chmod 600 $tabs/*
if [ "$cron" = debian ]; then
    chown 4242 $tabs/worker
    set -- cron -f -L 0
else
    set -- busybox crond -f -L /dev/null -c $tabs
fi
env -i PATH=/usr/sbin:/usr/bin:/bin "$@" &
until [ -s /run/crond.pid ] || pgrep -x busybox >/dev/null; do sleep 0.1; done
echo ready
until [ "$(cat /run/ticks 2>/dev/null | wc -l)" = 2 ]; do sleep 1; done
# BusyBox's cron sends the mail when it next looks at its jobs. Then only this shell, cron and ps are left.
until ps -e --no-headers >/run/left && [ "$(wc -l </run/left)" = 3 ] && [ "$(ls /var/spool/cron)" = crontabs ]; do
    sleep 1
done
SH
}

# dump_files FOLDER: prints every line of every file in FOLDER, sorted.
dump_files() { (cd "$1" && grep -r '' . | sort); }

@test "three hosts with a converted crontab run each job once per tick, with the same files and mail as one host" {
    needs_cron
    busybox --list | grep -qx crond || skip 'there is no BusyBox with crond here'
    first=$(((EPOCHSECONDS + 20) / 60 * 60 + 60)) HOSTS=()
    write_jobs "$(env -u TZ date -d @$first +%-M),$(env -u TZ date -d @$((first + 60)) +%-M) * * * *"
    write_converting_host
    for cron in $CRONS; do
        start_server_for_hosts
        start_host "$cron" before
        for _ in 1 2 3; do start_host "$cron" after "$VLOCK_BIN"; done
    done
    for i in "${!HOSTS[@]}"; do until_true 3 has "said$i" ready || { cat "said$i" && false; }; done
    ((EPOCHSECONDS < first - 1)) || skip 'the machine is too slow to start the crons before their first tick'
    for host in "${HOSTS[@]}"; do
        until_true 60 is_over "$host"
        wait "$host"
    done
    for cron in $CRONS; do
        dump_files "$cron-before" | tee before
        dump_files "$cron-after" | diff before -
        for line in app/directory:/run/home/app 'pipe:ONE TWO' 'percent:100% 1970' 'variable:1 2' background:late \
            script:1970 users:root users:worker 'bash:a b' 'mail:To: ann|to stdout|to stderr|' 'mail:To: bob|from bash|'; do
            [ "$(grep -cxF "./$line" before)" = 2 ]
        done
        [ "$(grep -c repeated:twice before)" = 4 ]
        has "$cron-after/app/dump" dump
    done
    [ "$(sort debian-after/system | xargs)" = 'root root worker worker' ]
}

# At the first of two ticks, the job `early` starts 3 s late. At each tick, three jobs take turns with `disk`.
@test "a job with --once 1m runs in each minute although it comes early, and a planned wait sends no mail" {
    needs_cron
    busybox --list | grep -qx crond || skip 'there is no BusyBox with crond here'
    cat >./jobs <<'TAB'
MAILTO=ann
* * * * * mkdir late 2>/dev/null && sleep 3; sh /run/vlock.sh -n -E 0 --once 1m early -c 'echo ran >>runs'; echo >>ticks
* * * * * sh /run/vlock.sh disk sleep 4
* * * * * sh /run/vlock.sh disk sleep 4
* * * * * TERM=linux sh /run/vlock.sh disk sleep 4
TAB
    write_host_script <<'SH'
echo 'exec /run/vlock run -u unix:///run/store/sock --restart-grace 0 "$@"' >/run/vlock.sh
tabs=/var/spool/cron/crontabs
mkdir $tabs
install -m 600 jobs $tabs/root
ln -s "$(command -v busybox)" /run/crond
if [ "$cron" = debian ]; then set -- cron -f -L 0; else set -- /run/crond -f -L /dev/null -c $tabs; fi
env -i PATH=/usr/sbin:/usr/bin:/bin "$@" &
until [ "$(cat /run/home/ticks 2>/dev/null | wc -l)" = 2 ]; do sleep 1; done
# Then only this shell, cron and ps are left.
until ps -e --no-headers >/run/left && [ "$(wc -l </run/left)" = 3 ] && [ "$(ls /var/spool/cron)" = crontabs ]; do
    sleep 1
done
SH
    HOSTS=()
    for cron in $CRONS; do
        start_server_for_hosts
        start_host "$cron" early "$VLOCK_BIN"
    done
    for host in "${HOSTS[@]}"; do
        until_true 60 is_over "$host"
        wait "$host"
    done
    for cron in $CRONS; do
        not grep . "$cron-early/mail"
        [ "$(xargs <"$cron-early/runs")" = 'ran ran' ]
    done
}
