# crons.bash - hosts with a real cron. A host is a cron in namespaces of its own, which sees no crontab or mailer of
# this machine. It has its home in /run/home, the server in /run/store/sock, and vlock in /run/vlock.
# shellcheck shell=bash

needs_cron() {
    [ -x /usr/sbin/cron ] || skip "there is no Debian's cron here"
    [ "$(id -u)" = 0 ] || skip 'a cron needs root'
    unshare --mount --net --pid --fork --mount-proc true || skip 'no namespaces can be made here'
}

# start_server_for_hosts: starts a server that every user of a host can reach, with real-time priority if that is allowed.
# Each cron job has a session of its own, and with autogroup scheduling gets as much processor time as all suites
# together. An ordinary server can then stall for seconds at a tick, which vlock reports in the jobs' mail.
start_server_for_hosts() {
    start_server valkey --unixsocketperm 777
    chmod 755 "${SOCK%/*}"
    chrt --rr --pid 1 "$SERVER_PID" || :
}

# write_host_script: writes the script `./host CRON HOME [VLOCK]`, which sets up the mounts of a simulated host.
# This function's stdin is appended to the script.
write_host_script() {
    install -D /dev/stdin sbin/sendmail <<'SH'
#!/bin/sh
echo "$(sed -n '1,/^$/{/^To:/p;d}; p' | tr '\n' '|')" >>/run/home/mail
SH
    cp /usr/sbin/cron sbin
    printf '%s:x:%s::/run/home:/bin/sh\n' root 0:0 worker 4242:4242 >passwd
    printf '%s required pam_permit.so\n' auth account session >pam
    cat >host <<'SH'
cron=$1 home=$2 vlock=${3-}
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/home /run/store
mount --bind "$home" /run/home
mount --bind "${SOCK%/*}" /run/store
[ -z "$vlock" ] || cp "$vlock" /run/vlock
for folder in /var/spool/cron /etc/cron.d /etc/vlock; do
    [ ! -d $folder ] || mount -t tmpfs -o mode=755 tmpfs $folder
done
for file in /etc/crontab /dev/log; do
    [ ! -e $file ] || mount --bind /dev/null $file
done
mount --bind passwd /etc/passwd
mount --bind pam /etc/pam.d/cron
mount --bind sbin /usr/sbin
SH
    cat >>host
}

# start_host CRON SCENARIO [VLOCK]: starts a simulated host. Hosts with the same CRON and SCENARIO share their home
# directory and their mail.
start_host() {
    local home=$1-$2
    install -dm 777 "$home" "$home/app"
    for file in users system mail; do [ -e "$home/$file" ] || install -m 666 /dev/null "$home/$file"; done
    setpriv --pdeathsig KILL unshare --mount --net --pid --fork --mount-proc --kill-child \
        sh -e host "$1" "$home" "${@:3}" >"said${#HOSTS[@]}" 2>&1 </dev/null 3>&- &
    HOSTS+=($!)
}
