#!/usr/bin/env bats
# What a cancel does to the recipes of docs/ci.md for Jenkins (imitated) and Ansible (real, over ssh).
# bats file_tags=once

load ../lib/helpers
load ../lib/queues
load ../lib/recipes

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey-unix
}

prepare_job() {
    ln -s "$VLOCK_BIN" vlock
    PATH=$PWD:$PATH
    cli flushall >/dev/null # the recipes choose the names
}

has_pause() { "$VLOCK_BIN" status --json "$1" | jq -e .paused >/dev/null; }

# abort_build STATUS FIRST_LINE TOOL_TRAP: runs the recipe with a script that pipes a tool into tee, and expects STATUS.
# Jenkins signals one process at a time, children first, and waits for each. So the build can end after the first.
abort_build() {
    local build
    rm -f pid
    echo "trap '$3' TERM; echo \$\$ >pid; while :; do sleep 0.1; done" >tool
    printf '%s\n' '#!/bin/bash' "$2" 'sh tool | tee log' 'echo done' | install /dev/stdin deploy.sh
    background sh -ec "$(recipe Jenkins | sed -n "s/^ *sh '\(.*\)'\$/\1/p")"
    build=$!
    until_true 30 test -s pid
    kill "$(<pid)"
    ends "$1" $build
}

@test "jenkins: an abort pauses the lock only with the advised shell options, and if the tool fails on TERM" {
    prepare_job
    advice=$(grep -o 'set -e[^`]*' "$TESTS/../docs/ci.md")
    abort_build 0 'set -e' -
    is_free deploy
    abort_build 0 "$advice" 'exit 0'
    is_free deploy
    abort_build 143 "$advice" -
    has_pause deploy
}

# prepare_play: writes the recipe as a play for one host, whose inventory turns pipelining on.
# ssh starts its own sshd on a pipe, so nothing listens on a port.
prepare_play() {
    command -v ansible-playbook || skip 'there is no ansible-playbook here'
    [ -x /usr/sbin/sshd ] || skip 'there is no sshd here'
    [ "$UID" -ne 0 ] || mkdir -p /run/sshd # as root, sshd needs this empty directory
    prepare_job
    find_python
    ssh-keygen -q -t ed25519 -N '' -f key
    printf '%s\n' "HostKey $PWD/key" "AuthorizedKeysFile $PWD/key.pub" 'StrictModes no' \
        'Subsystem sftp internal-sftp' "SetEnv HOME=$PWD" >sshd.conf
    printf '%s\n' "IdentityFile $PWD/key" 'IdentityAgent none' 'UserKnownHostsFile /dev/null' \
        'StrictHostKeyChecking no' "ProxyCommand setsid /usr/sbin/sshd -i -f $PWD/sshd.conf" >ssh.conf
    ssh -n -F ssh.conf -o BatchMode=yes web true || skip 'sshd does not let this user log in'
    echo "web ansible_pipelining=true ansible_ssh_pipelining=true ansible_python_interpreter=$PYTHON" >inventory
    printf '%s\n' '- hosts: all' '  gather_facts: false' '  tasks:' >play.yml
    recipe Ansible | without_login -e "s|environment:|&\n      PATH: $PWD:/usr/bin:/bin|; s/^/  /" >>play.yml
    witness migrate-database
}

# start_play: starts Ansible as the process group $PLAY.
start_play() {
    background setsid env LC_ALL=C.UTF-8 ANSIBLE_SSH_ARGS="-F $PWD/ssh.conf" ANSIBLE_TIMEOUT=300 \
        ANSIBLE_HOME="$PWD/ansible" ANSIBLE_REMOTE_TMP="$PWD/remote" ansible-playbook -i inventory play.yml
    PLAY=$!
}

cancel_play() {
    kill -INT -- -$PLAY
    wait $PLAY || :
}

# bats test_tags=all
@test "ansible: a failed migration pauses the lock, and a cancelled play leaves no waiter" {
    prepare_play
    touch fail-
    start_play
    ends 2 $PLAY
    has_pause migrate
    rm fail-
    start_play
    until_true 30 wait_for_it migrate 1
    cancel_play
    until_true 30 wait_for_it migrate 0
    gives 0 resume migrate
    start_play
    ends 0 $PLAY
    logged 'migrate-database under migrate'{,}
}

# bats test_tags=all
@test "ansible: a cancel during the migration pauses the lock" {
    prepare_play
    touch hold-
    start_play
    until_true 30 test -e held
    cancel_play
    until_true 30 has_pause migrate
}
