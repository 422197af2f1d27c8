#!/usr/bin/env bats
# The manual's advice for the limits of signals and tokens works, each under the program that it names.
# shellcheck disable=SC2016 # the scripts expand their own variables
# bats file_tags=once

load ../lib/helpers

setup_file() { start_store local; }

# start_step LINE [OPTION...]: starts a script as the process group $SCRIPT, whose step runs LINE. ./worker cleans up
# only after TERM.
start_step() {
    without began cleaned token
    echo 'trap "trap \"\" TERM; : >cleaned; exit 1" TERM; : >began; while :; do sleep 0.1; done' >worker
    echo "$1" >step
    background setsid sh -c '"$VLOCK_BIN" acquire --keep-alive=$$ --token-file token "$K"
        "$VLOCK_BIN" run "$@" --token-file token "$K" -- sh step; :' sh "${@:2}"
    SCRIPT=$!
    until_true 30 test -e began
}

# cancel_cleans_up SIGNAL: after this signal to the script's group, the worker cleans up before the next holder begins.
cancel_cleans_up() {
    kill -s "$1" -- "-$SCRIPT"
    gives 0 run -w 10m "$K" -- test -e cleaned
    wait "$SCRIPT" || :
    await_keepers
}

@test "a step's trap stops a worker under timeout(1), which each kind of cancel misses" {
    for signal in TERM HUP INT; do
        start_step 'trap "kill \$worker; wait \$worker; exit 1" TERM HUP INT
            timeout 1000 sh -c "until [ -e known ]; do sleep 0.1; done; exec sh worker" &
            worker=$!; : >known; wait'
        cancel_cleans_up $signal
        rm known
    done
}

# bats test_tags=all
@test "with --kill-after, a tool that has missed the cancel gets its signal" {
    start_step 'trap "exit 1" TERM; timeout 1000 sh worker' --kill-after 20s
    cancel_cleans_up TERM
}

@test "under a run of another lock, a command extends its script's lock only with a token that it names" {
    export VLOCK_TOKEN_FILE=$PWD/token
    take -t 1h "$K"
    gives 66 run "$K-other" -- "$VLOCK_BIN" extend "$K" 1h
    ttl_between "$K" 1 3600000
    gives 0 run "$K-other" -- "$VLOCK_BIN" extend --token-file token "$K" 1h
    ttl_between "$K" 3600001 7200000
}

# ssh starts its own sshd on a pipe, so nothing listens on a port.
# bats test_tags=all
@test "if the window of ssh -t closes, the advised prompt takes no default, and the advised trap runs to its end" {
    [ -x /usr/sbin/sshd ] || skip 'there is no sshd here'
    [ "$UID" -ne 0 ] || mkdir -p /run/sshd # as root, sshd needs this empty directory
    ssh-keygen -q -t ed25519 -N '' -f key
    printf '%s\n' "HostKey $PWD/key" "AuthorizedKeysFile $PWD/key.pub" 'StrictModes no' "SetEnv HOME=$PWD" >sshd.conf
    printf '%s\n' "IdentityFile $PWD/key" 'IdentityAgent none' 'UserKnownHostsFile /dev/null' 'BatchMode yes' \
        'StrictHostKeyChecking no' "ProxyCommand setsid /usr/sbin/sshd -i -f $PWD/sshd.conf" >ssh.conf
    ssh -n -F ssh.conf web true || skip 'sshd does not let this user log in'
    cat >script <<'SH'
trap 'trap "" HUP; sleep 0.2; : >cleaned' EXIT
read -r -p 'Go on? [Y/n] ' answer || exit
[ "$answer" = n ] || : >deployed
SH
    mkfifo keys
    exec {keys}<>keys
    for _ in 1 2 3 4 5; do
        without cleaned
        background sh -c 'exec ssh -tt -F ssh.conf web "cd $PWD && exec $VLOCK_BIN -u $VLOCK_URL run $K -- bash script" <keys'
        until_true 30 has out 'Go on?'
        kill -HUP $!
        wait $! || :
        gives 0 run -w 10m "$K" -- test -e cleaned
        [ ! -e deployed ]
    done
    exec {keys}>&-
}
