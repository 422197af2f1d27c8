#!/usr/bin/env bats
# What a cancel does to the recipes of docs/ on GitHub, Buildkite and Jenkins (imitated), and in Ansible (real, over ssh).
# bats file_tags=once

load ../lib/helpers
load ../lib/queues
load ../lib/recipes
load ../lib/terminal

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

# start_github_step TEXT: starts a step as GitHub's runner does, as $STEP.
start_github_step() {
    echo "$1" >step
    RUNNER_TRACKING_ID=$TEST_MARK background bash -e step
    STEP=$!
}

# cancel_github_step: sends INT and then TERM to the step's first process, and to no other.
cancel_github_step() {
    kill -INT $STEP
    until_true 30 has_taken_signal $STEP
    kill -TERM $STEP 2>/dev/null || : # INT may have ended it
}

# end_github_job: kills each process that has the runner's variable.
end_github_job() {
    grep -lzsxF "RUNNER_TRACKING_ID=$TEST_MARK" /proc/[0-9]*/environ | cut -d/ -f3 | xargs -r kill -KILL || :
}

# write_makefile: `make deploy` runs a witness. The real make is needed, because it does not pass INT on.
write_makefile() {
    unset MAKEFLAGS MAKELEVEL
    witness tool
    printf 'deploy:\n\t./tool\n' >Makefile
}

# cancel_hanging_github_step TEXT: the step's program gets TERM, ignores it, and is gone before the job ends.
cancel_hanging_github_step() {
    rm -f asked held
    touch hold-
    start_github_step "$1"
    until_true 30 test -e held
    cancel_github_step
    until_true 30 is_asked_or_left_alone
    [ -e asked ]
    kill -KILL $STEP
    ends 137 $STEP
    until_true 30 flock -n inside true
}
is_asked_or_left_alone() { [ -e asked ] || is_over $STEP; }

@test "github: a cancelled step leaves the queue, and does not deploy when the lock is resumed" {
    prepare_job
    write_makefile
    gives 0 pause --for 1h deploy
    start_github_step "$(recipe 'Cancel a GitHub step' | read_yaml '.[0].run')"
    until_true 30 wait_for_it deploy 1
    cancel_github_step
    until_true 30 is_over $STEP
    wait_for_it deploy 0
    gives 0 resume deploy
    end_github_job
    is_free deploy
    [ ! -e log ]
}

@test "github: a cancelled step that hangs gets TERM, and leaves a pause without waiting for its TTL" {
    prepare_job
    write_makefile
    VLOCK_TTL=1h cancel_hanging_github_step "$(recipe 'Cancel a GitHub step' | read_yaml '.[0].run')"
    until_true 30 has_pause deploy
    end_github_job
    logged 'tool under deploy'
}

@test "github: with the advised traps, a script passes the cancel on to its program" {
    prepare_job
    witness tool
    # shellcheck disable=SC2016 # backquotes of Markdown
    sed -n '/^## Cancel a GitHub/,/^## /s/.*`\(trap [^`]*\)`.*/\1/p' "$TESTS/../docs/ci.md" >both
    tail -n 1 both >last
    for script in both last; do
        VLOCK_TTL=1h cancel_hanging_github_step "exec vlock run --kill-after 10m $script -- bash $script"
        end_github_job
    done
}

@test "github: a cancel reaches each printed step that runs under the action's lock" {
    prepare_job
    write_makefile
    {
        github_step 'make deploy' | read_yaml '.[0].run'
        recipe 'One lock over several GitHub jobs' | read_yaml '.jobs.deploy.steps[-1].run'
        read_yaml '.jobs.deploy.steps[-1].run' <"$TESTS/../docs/examples/deploy.yml" | sed 's/\${{.*}}/production/'
    } >steps
    mapfile -t steps <steps
    for name in deploy staging production; do
        gives 0 acquire -t 1h --token-file "$PWD/token" $name
        VLOCK_NAME=$name VLOCK_TOKEN_FILE=$PWD/token cancel_hanging_github_step "${steps[0]}"
        gives 0 release --token-file token $name
        end_github_job
        steps=("${steps[@]:1}")
    done
    logged 'tool under '{deploy,staging,production}
}

# cancel_buildkite_job COMMAND: runs COMMAND as Buildkite's agent does, in a shell that leads the session of a terminal,
# and sends TERM to its process group. The running `make` must be able to finish its clean-up, which HUP would end.
cancel_buildkite_job() {
    local leader
    rm -f log held asked
    install /dev/stdin make <<'SH'
#!/bin/sh
[ "$1" != build ] || exit 0
trap ': >asked; while [ -e held ]; do sleep 0.05; done; echo cleaned >>log; exit 1' TERM
: >held
while :; do sleep 0.05; done
SH
    TMPDIR=$PWD open_terminal bash -e -c "$1"
    until_true 30 test -e held
    leader=$(<"$TTY/leader")
    kill -TERM -- "-$leader"
    until_true 30 has_taken_signal "$leader"
    not is_over "$leader"
    until_true 30 test -e asked
    rm held
    until_true 30 is_over "$leader"
    logged cleaned
    await_keepers
    close_terminal
}

advised_trap() { sed -n 's/.*make `\(trap [^`]*\)` the first.*/\1/p' "$TESTS/../docs/ci.md" | grep .; }

@test "buildkite: with the advised trap, the step of a cancelled script cleans up, and the lock is released" {
    prepare_job
    for shell in sh bash; do
        {
            recipe 'A lock for a part of a script' | sed "1s/sh/$shell/; /^vlock acquire/q"
            advised_trap
            recipe 'A lock for a part of a script' | sed '1,/^vlock acquire/d'
        } | install /dev/stdin deploy.sh
        cancel_buildkite_job ./deploy.sh
        is_free deploy
    done
}

@test "buildkite: a cancelled deploy cleans up and leaves a pause, also as one of several commands" {
    prepare_job
    deploy=$(recipe Buildkite | read_yaml '.steps[0].command')
    advice=$(advised_trap)
    for command in "$deploy" "$advice"$'\n'"$deploy"$'\n''make report'; do
        cancel_buildkite_job "$command"
        has_pause deploy
        gives 0 resume deploy
    done
}

@test "buildkite: a cancelled deploy of several steps cleans up, and pauses the lock at once" {
    prepare_job
    for form in {sh,bash}:'A deploy '{'of several steps','in a part of a script'}; do
        recipe "${form#*:}" | sed "1s/sh/${form%:*}/; s/^vlock run/& --kill-after 10m/" | install /dev/stdin deploy.sh
        VLOCK_TTL=1h cancel_buildkite_job ./deploy.sh
        has_pause deploy
        gives 0 resume deploy
    done
}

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
