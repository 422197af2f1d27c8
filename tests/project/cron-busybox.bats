#!/usr/bin/env bats
# The crontabs of the README and cron.md under BusyBox's crond, with the changes that cron.md names for it.
# bats file_tags=all,once,long

load ../lib/helpers
load ../lib/crons
load ../lib/recipes

# write_crontab: ./crontab has each job of both pages, due in every minute, and changed as the example is. All use the
# configured store. Lines that are alternatives for one job get different names.
write_crontab() {
    local begin
    recipe "BusyBox's cron" >example
    begin=$(grep -o 'export [^;]*;' example)
    {
        grep '^MAILTO=' example
        sed -n '/^```cron/,/^```$/p' "$TESTS"/../{README.md,docs/cron.md} | grep -vFf example |
            sed -E '/-u local:/{s/-u local: //; s/ -- /-alone&/}; s/backup -c /watched -c /; /-eq 69/s/backup -- /needed -- /' |
            sed -En "s|^([^ =]+ ){5} *|* * * * * $begin |p" | sed -E 's|cd /[-a-z/]+|cd /run/home|' | sort -u
    } >./crontab
}

# write_busybox_host: in the scenario `unconfigured`, the host lacks vlock.conf. In the scenario `configured`, crond's own
# PATH lacks /usr/local/bin, as under BusyBox's init. The host ends when each job has run, and its mail is sent.
write_busybox_host() {
    write_host_script <<'SH'
mkdir /run/upper /run/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc
cp passwd /etc
rm -rf /etc/vlock
mount --bind bin /usr/local/bin
path=/usr/local/bin:/usr/sbin:/usr/bin:/bin
if [ "$home" = busybox-configured ]; then
    mkdir /etc/vlock
    echo 'url = unix:///run/store/sock' >/etc/vlock/vlock.conf
    path=${path#*:}
fi
tabs=/var/spool/cron/crontabs
mkdir $tabs
{ cat crontab && echo "* * * * * rm $tabs/root"; } | install -m 600 /dev/stdin $tabs/root
env -i PATH="$path" busybox crond -f -L /dev/null -c $tabs &
while [ -e $tabs/root ]; do sleep 1; done
# Then only this shell, cron and ps are left.
until ps -e --no-headers >/run/left && [ "$(wc -l </run/left)" = 3 ] && [ "$(ls /var/spool/cron)" = crontabs ]; do
    sleep 1
done
SH
}

@test "with the changes of cron.md, the jobs use the configured store or do not run, and failures and alerts are mailed" {
    needs_cron
    busybox --list | grep -qx crond || skip 'there is no BusyBox with crond here'
    grep -qw overlay /proc/filesystems || skip 'there is no overlay file system here'
    write_crontab
    write_busybox_host
    install -D "$VLOCK_BIN" bin/vlock
    for job in bin/{sync-orders,pg_dump,import-orders,incremental-backup,full-backup,send-report} \
        bin/{backup.sh,curl,fetch-statements,send-invoices,certbot,rsync}; do
        install /dev/stdin "$job" <<'SH'
#!/bin/sh
echo "${0##*/} $(vlock config | grep -c unix:///run/store/sock)" >>/run/home/ran
[ "${0##*/}" != full-backup ] || { echo 'the disk is full' && exit 3; }
SH
    done
    start_server_for_hosts
    export VLOCK_URL=unix://$SOCK
    TZ=UTC0 gives 1 run --once "0 $((($(date -u +%-H) + 12) % 24)) * * *" overdue -- false
    HOSTS=()
    for scenario in configured unconfigured; do start_host busybox $scenario; done
    for host in "${HOSTS[@]}"; do
        until_true 60 is_over "$host"
        wait "$host"
    done
    tail said* busybox-*/{ran,mail,vlock.err} || :

    cd busybox-configured
    jobs=(backup.sh certbot curl fetch-statements full-backup import-orders incremental-backup pg_dump rsync send-invoices
        send-report sync-orders)
    diff <(sort -u ran) <(printf '%s 1\n' "${jobs[@]}")
    gives 0 list -a --names
    names=(backup "certbot-$(hostname)" disk dump full import{,-alone} incremental invoices mirror needed orders{,-0400,-0730}
        overdue production:mail report staging:mail statements sync{,-alone} watched)
    [ "${lines[*]}" = "${names[*]}" ]
    grep '^To: root|.*|overdue .* exit 1 ' mail
    grep '^To: root|the disk is full|$' mail
    not grep -v -e overdue -e 'the disk is full' mail
    grep '^vlock_due_timestamp_seconds{name="overdue"}' vlock.prom

    cd ../busybox-unconfigured
    [ ! -e ran ]
    has vlock.err /etc/vlock/vlock.conf
    (($(grep -c '^To: root|.*/etc/vlock/vlock.conf' mail) >= $(grep -c '; vlock ' ../crontab)))
    stop_server
}

@test "a line with --overlap starts beside its last run only if it ends as cron.md says" {
    needs_cron
    busybox --list | grep -qx crond || skip 'there is no BusyBox with crond here'
    ending=$(inline_code docs/cron.md "BusyBox's cron" FILE)
    mkdir tabs spool locks
    line="* * * * * cd $PWD; $VLOCK_BIN -u local:$PWD/locks run -n -E 0 --overlap --once '* * * * *'"
    install -m 600 /dev/stdin tabs/root <<EOF
$line plain -c 'echo started >>plain; sleep 600'
$line changed -c 'echo started; sleep 600' ${ending/FILE/changed}
EOF
    background unshare --mount --net --pid --fork --mount-proc --kill-child \
        sh -c 'mount --bind spool /var/spool/cron && exec busybox crond -f -L "$PWD/log" -c "$PWD/tabs"'
    cron=$!
    until_true 30 grep -s 'process already running: .* plain -c' log
    until_true 30 has_started_twice changed
    [ "$(<plain)" = started ]
    kill -KILL $cron
    ends 137 $cron
}
has_started_twice() { (($(grep -c started "$1") >= 2)); }
