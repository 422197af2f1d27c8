#!/usr/bin/env bats
# replays all of docs/setup.md, as printed, with Debian's Valkey and cron. Each machine of the page is a set of
# namespaces with its own /etc, on a private network. Only systemctl and scp are stand-ins.
# bats file_tags=once

load ../lib/helpers
load ../lib/crons
load ../lib/recipes
load ../lib/transcripts

declare -gA MACHINE

# start_machine NAME: starts a simulated machine, where root's home is ./NAME. All machines share the network
# namespace of the first.
start_machine() {
    local network=(unshare --net)
    [ -z "${NETWORK-}" ] || network=(nsenter "--net=$NETWORK")
    mkdir "$1"
    setpriv --pdeathsig KILL "${network[@]}" unshare --mount --uts --pid --fork --mount-proc --kill-child \
        sh -e machine "$1" >"$1.log" 2>&1 </dev/null 3>&- &
    MACHINE[$1]=$!
    NETWORK=${NETWORK:-/proc/$!/ns/net}
    until_true 30 machine_up_or_exited "$1"
    cat "$1.log"
    [ -e "$1.up" ]
}
machine_up_or_exited() { [ -e "$1.up" ] || is_over "${MACHINE[$1]}"; }

write_machine_script() {
    cp "$TESTS/tools/transcript.py" .
    install -D "$VLOCK_BIN" bin/vlock
    install /dev/stdin bin/scp <<'SH'
#!/bin/sh
host=${3#root@}
cp "$1" "$2" "/run/test/${host%:}"
SH
    install /dev/stdin bin/systemctl <<'SH'
#!/bin/sh -e
[ "$*" = 'restart valkey-server' ]
old=$(cat /run/valkey/valkey-server.pid 2>/dev/null) && kill -KILL "$old"
while [ -n "$(ss -Hltn)" ]; do sleep 0.05; done
: >/var/log/valkey/valkey-server.log
chown -R valkey: /var/log/valkey
runuser -u valkey -- valkey-server /etc/valkey/valkey.conf
timeout 300 sh -c 'until grep -q "Ready to accept" /var/log/valkey/valkey-server.log; do sleep 0.05; done'
SH
    printf '#!/bin/sh\necho "$(id -un) on $(hostname)" >>/run/reports\n' | install /dev/stdin bin/send-report
    install -m 666 /dev/null reports
    cat >machine <<'SH'
hostname "$1"
ip link set lo up
ip address replace 192.0.2.7/32 dev lo # a server trusts 127.0.0.1 more than another host
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/test /run/upper /run/work
mount --bind . /run/test
touch /run/reports
mount --bind reports /run/reports
mount --bind bin /usr/local/bin
mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc
for folder in /var/spool/cron /var/log /var/lib/valkey; do mount -t tmpfs -o mode=755 tmpfs $folder; done
install -d -o valkey /var/lib/valkey /var/log/valkey /run/valkey
rm -rf /etc/vlock /etc/cron.d/* /etc/crontab /etc/localtime /etc/timezone /etc/hosts
printf '%s\n' '127.0.0.1 localhost' '192.0.2.7 locks.example' >/etc/hosts
printf '%s required pam_permit.so\n' auth account session >/etc/pam.d/cron
sed -i '/^\(shop\|vlock\):/d' /etc/passwd /etc/group /etc/shadow /etc/gshadow
useradd -d / shop
touch "$1.up"
while :; do sleep 1000 & wait; done
SH
}

# on_machine NAME COMMAND...: runs the command as root on that machine.
on_machine() {
    local ns=/proc/${MACHINE[$1]}/ns
    nsenter "--mount=$ns/mnt" "--uts=$ns/uts" "--net=$ns/net" "--pid=$ns/pid_for_children" \
        env -i -C "/run/test/$1" "HOME=/run/test/$1" PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 \
        "${@:2}" 3>&-
}

# follow TITLE NAME: runs the commands of that section of the docs on the machine NAME.
follow() { recipe "$1" | on_machine "$2" bash -e; }

# replay_on NAME [VARIABLE=VALUE...]: checks the transcript on stdin on the machine NAME.
replay_on() { on_machine "$1" env "${@:2}" python3 /run/test/transcript.py; }

# run_cron_job_on NAME: makes that machine's cron run the job now, and sets JOB_STATUS. The --once schedule is moved
# to a distant hour, so that no new period begins during the test.
run_cron_job_on() {
    on_machine "$1" sed -i "s/^30 2-4 \* \* \*/@reboot/; s/'30 2 /'30 $HOUR /; s|send-report\$|&; echo \$? >/run/lock/ended|" /etc/cron.d/shop
    on_machine "$1" sh -ec 'install -dm 777 /run/lock; rm -f /run/lock/ended /run/crond.reboot; cron'
    until_true 30 on_machine "$1" test -s /run/lock/ended
    on_machine "$1" sh -c 'kill -KILL "$(cat /run/crond.pid)"'
    JOB_STATUS=$(on_machine "$1" cat /run/lock/ended)
}

@test "following setup.md gives a cron job that runs once across two hosts, and a working login from CI" {
    needs_cron
    [ -e /etc/valkey/valkey.conf ] || skip "there is no Debian's valkey-server here"
    grep -qw overlay /proc/filesystems || skip 'there is no overlay file system here'
    write_machine_script
    for name in node1 web1 web2 ci1; do start_machine $name; done

    follow 'Create the certificates and passwords' node1
    follow 'Configure the server' node1
    transcript docs/setup.md 'Check the server' | replay_on node1
    follow 'Check the server' node1
    for name in web1 web2; do
        follow 'Configure each host' $name
        [ "$(on_machine $name sh -c 'cd /etc/vlock && stat -c "%n %U:%G %a" *' | xargs)" = \
            'ca.crt root:root 644 password root:vlock 640 vlock.conf root:root 644' ]
        transcript docs/setup.md 'Check each host' | replay_on $name
        follow 'Add the cron job' $name
    done

    transcript docs/setup.md 'Try a lock from both hosts' 1 | sed 's/60/3600/; $a$ await vlock locked demo' | replay_on web1
    transcript docs/setup.md 'Try a lock from both hosts' 2 | replay_on web2
    on_machine web2 vlock stop --yes demo

    HOUR=$((($(date -u +%-H) + 12) % 24))
    for name in web1 web2; do
        run_cron_job_on $name
        [ "$JOB_STATUS" = 0 ]
    done
    [ "$(<reports)" = 'shop on web1' ]
    on_machine node1 systemctl restart valkey-server # a crash, after which the history must be there
    transcript docs/setup.md 'Add the cron job' | sed "s/'30 2 /'30 $HOUR /" | replay_on web2
    on_machine web2 rm /etc/vlock/vlock.conf
    run_cron_job_on web2
    [ "$JOB_STATUS" = 78 ]
    [ "$(<reports)" = 'shop on web1' ]

    cp node1/locks/ca.crt ci1
    transcript docs/setup.md 'Log in from CI' | replay_on ci1 "LOCK_PASSWORD=$(<node1/locks/password)"
    for name in "${!MACHINE[@]}"; do kill -KILL "${MACHINE[$name]}"; done
    wait "${MACHINE[@]}" || true
}

# as USER COMMAND...: runs the command with that account on web1, through observe.
as() {
    local ns=/proc/${MACHINE[web1]}/ns
    observe nsenter "--mount=$ns/mnt" "--pid=$ns/pid_for_children" env -i -C / PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
        runuser -u "$1" -- "${@:2}"
}

# boot_with_disk: starts web1, with ./disk as its /var/lib, and the accounts shop and ann in the group deploy.
boot_with_disk() {
    start_machine web1
    on_machine web1 sh -ec 'mount --bind /run/test/disk /var/lib; groupadd -og 4242 deploy; usermod -ou 4243 -aG deploy shop
        useradd -d / -ou 4244 -G deploy ann'
    recipe 'One machine' | sed 's/^sudo //; s/| sudo /| /; s/GROUP/deploy/' | on_machine web1 bash -e
}

power_off() {
    kill -KILL "${MACHINE[web1]}"
    wait "${MACHINE[web1]}" || true
    rm -r web1 web1.up
    unset NETWORK
}

@test "One machine: the group's accounts share locks and their history, and a job that cleans the directory is stopped" {
    needs_cron
    [ -e /etc/valkey/valkey.conf ] || skip "there is no Debian's valkey-server here"
    grep -qw overlay /proc/filesystems || skip 'there is no overlay file system here'
    write_machine_script
    mkdir disk
    boot_with_disk
    as shop vlock run --once 1d report -- send-report
    [ "$status/$stderr" = 0/ ]
    as shop vlock pause --for 1d deploy
    for user in ann root; do
        as $user vlock run -n deploy -- true
        [ "$status" -eq 75 ]
    done
    as nobody vlock run -n report -- true
    says /var/lib/vlock
    [ "$status" -ne 0 ]

    power_off
    boot_with_disk
    as ann vlock run --once 1d report -- send-report
    [ "$status/$stderr" = 0/ ]
    [ "$(wc -l <reports)" -eq 1 ]
    as ann vlock resume deploy
    [ "$status" -eq 0 ]
    as root vlock run -t 3s clean -c 'rm -r /var/lib/vlock/*; exec sleep 600'
    [ "$status" -eq 79 ]
    power_off
}

@test "the ACL user of setup.md has the same permissions as the one in server.md" {
    acl_rules_in() { recipe "$1" | grep -oE ' [+&~][a-z|:*]+' | sort; }
    [ "$(acl_rules_in 'Configure the server' | wc -l)" -ge 25 ]
    diff <(acl_rules_in 'Configure the server') <(acl_rules_in 'A user for vlock')
}
