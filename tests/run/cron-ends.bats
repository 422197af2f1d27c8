#!/usr/bin/env bats
# Under Debian's cron, a job keeps its background work: an archive is whole, and a server that a deploy starts lives.
# bats file_tags=all,once,long

load ../lib/helpers
load ../lib/crons

@test "under cron, a compressor finishes, and servers that are started in three ways keep running" {
    needs_cron
    [ -x /sbin/start-stop-daemon ] || skip 'there is no start-stop-daemon here'
    start_server_for_hosts
    cat >./jobs <<'TAB'
SHELL=/bin/bash
PATH=/run:/run/home:/usr/bin:/bin
VLOCK_URL=unix:///run/store/sock
@ vlock run -n -E 0 --once '* * * * *' dump -c 'seq 100000 > >(sleep 2; gzip >dump.gz)'; gzip -dc dump.gz | wc -l >lines
@ vlock run own -- server --daemon own; echo $? >own.status
@ vlock run debian -- start-stop-daemon -Sb -d /run/home -p /run/none -a /run/home/server -- debian; echo $? >debian.status
@ vlock run nohup -c 'nohup server nohup >/dev/null 2>&1 &' 2>warning; echo $? >nohup.status
TAB
    install -dm 777 debian-ends
    cp /sbin/start-stop-daemon debian-ends
    install /dev/stdin debian-ends/server <<'SH'
#!/bin/sh
[ "$1" != --daemon ] || exec setsid -f "$0" "$2" >/dev/null 2>&1
until [ -e ask ]; do sleep 0.1; done
: >"$1.answer"
SH
    write_host_script <<'SH'
mkdir /var/spool/cron/crontabs
sed 's/^@/@reboot/' jobs >/var/spool/cron/crontabs/root
chmod 600 /var/spool/cron/crontabs/root
exec env -i PATH=/usr/sbin:/usr/bin:/bin cron -f -L 0
SH
    start_host debian ends "$VLOCK_BIN"
    cd debian-ends
    until_true 60 test -s lines -a -s own.status -a -s debian.status -a -s nohup.status
    touch ask
    until_true 30 test -e own.answer -a -e debian.answer -a -e nohup.answer
    [ "$(cat lines ./*.status | xargs)" = '100000 0 0 0' ]
    has warning 'goes on without the lock'
    [ ! -s mail ]
    kill -KILL "${HOSTS[@]}"
    wait "${HOSTS[@]}" || :
}
