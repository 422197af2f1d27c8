#!/usr/bin/env bats
# Under Debian's cron, a job keeps its background work: an archive is whole, and a server that a deploy starts lives.
# And --keep-output reads what cron collects for its mail.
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

@test "under cron, --keep-output finds a failed job's text, and the mail is as without it" {
    needs_cron
    start_server_for_hosts
    cat >./jobs <<'TAB'
PATH=/run:/usr/bin:/bin
VLOCK_URL=unix:///run/store/sock
@reboot root vlock run --keep-output root -c 'echo out; echo why >&2; exit 3'
@reboot worker vlock run --keep-output worker -c 'echo out; echo why >&2; exit 3'
@reboot worker vlock run --keep-output logged -c 'echo out; echo why >&2; exit 3' >>log 2>&1
@reboot worker vlock run plain -c 'echo out; echo why >&2; exit 3'
TAB
    write_host_script <<'SH'
install -m 600 jobs /etc/cron.d/jobs
exec env -i PATH=/usr/sbin:/usr/bin:/bin cron -f -L 0
SH
    start_host debian output "$VLOCK_BIN"
    is_over_for_all() {
        gives 0 -u "unix://$SOCK" history --failed --json
        jq -e '.events | length == 4' <<<"$output" && [ "$(wc -l <debian-output/mail)" = 3 ]
    }
    until_true 60 is_over_for_all
    jq -e '[.events[] | {(.name): .output}] | add == {root: "out\nwhy", worker: "out\nwhy", logged: "out\nwhy", plain: null}' \
        <<<"$output"
    [ "$(sort debian-output/mail | xargs)" = 'To: root|out|why| To: worker|out|why| To: worker|out|why|' ]
    kill -KILL "${HOSTS[@]}"
    wait "${HOSTS[@]}" || :
}

@test "under cron, a backup under su and timeout overlaps no other, and a site is up after each end of its deploy" {
    needs_cron
    find_python
    start_server_for_hosts
    cat >./jobs <<'TAB'
SHELL=/bin/bash
PATH=/run:/run/home:/usr/bin:/bin
VLOCK_URL=unix:///run/store/sock
@ vlock run -q backup -- timeout 2 su worker -c '/run/home/dump | cat >/dev/null' 2>/dev/null; echo $? >>backups
@ vlock run -q backup -- timeout 2 su worker -c '/run/home/dump | cat >/dev/null' 2>/dev/null; echo $? >>backups
@ vlock run success -- deploy success; echo $? >success.status
@ vlock run failure -- deploy failure 2>/dev/null; echo $? >failure.status
@ setsid vlock run cancel -- deploy cancel 2>/dev/null & until [ -e began ]; do sleep 0.1; done; kill -- -$!; wait $!; echo $? >cancel.status
TAB
    install -dm 777 debian-sites
    install /dev/stdin debian-sites/dump <<'SH'
#!/bin/sh
mkdir /run/home/dumping || : >/run/home/overlap
sleep 8
rmdir /run/home/dumping
SH
    install /dev/stdin debian-sites/deploy <<SH
#!/bin/bash
serve() {
    nohup $PYTHON -u -m http.server -b 127.0.0.1 0 >"\$1.log" 2>&1 &
    until grep -qs port "\$1.log"; do sleep 0.1; done
}
trap 'sleep 0.5; serve \$1; exit 1' ERR TERM
case \$1 in
success) serve success ;;
failure) false ;;
cancel) sleep 0.5; : >began; while :; do sleep 0.1 || :; done ;;
esac
SH
    write_host_script <<'SH'
mkdir /var/spool/cron/crontabs
mount --bind pam /etc/pam.d/su
busybox ip link set lo up
sed 's/^@/@reboot/' jobs >/var/spool/cron/crontabs/root
chmod 600 /var/spool/cron/crontabs/root
env -i PATH=/usr/sbin:/usr/bin:/bin cron -f -L 0 &
cd /run/home
until [ -e ask ]; do sleep 0.1; done
for end in success failure cancel; do
    busybox wget -qO /dev/null "$(grep -om1 'http://[0-9.:]*' $end.log)" && echo $end || :
done >answers.new
mv answers.new answers
wait
SH
    start_host debian sites "$VLOCK_BIN"
    cd debian-sites
    has_two_backups() { [ -e backups ] && [ "$(wc -l <backups)" = 2 ]; }
    until_true 60 has_two_backups
    until_true 60 test -s success.status -a -s failure.status -a -s cancel.status
    touch ask
    until_true 30 test -e answers
    [ "$(xargs <answers)" = 'success failure cancel' ]
    [ "$(cat backups success.status failure.status cancel.status | xargs)" = '124 124 0 1 1' ]
    [ ! -e overlap ]
    [ ! -s mail ] || { cat mail && false; }
    kill -KILL "${HOSTS[@]}"
    wait "${HOSTS[@]}" || :
}
