#!/usr/bin/env bats
# The leader of docs/services.md under a real supervisord.
# bats file_tags=once

load ../lib/helpers
load ../lib/queues
load ../lib/recipes

setup_file() { start_store valkey; }

# start_leader: starts a server of its own, and the recipe under supervisord ($SUPERVISOR). The leader creates ./leads.
start_leader() {
    command -v supervisord || skip 'there is no supervisord here'
    own_server
    ln -s "$VLOCK_BIN" vlock
    printf '%s\n' '#!/bin/sh' ': >leads' 'exec sleep 1000' | install /dev/stdin run-scheduler
    {
        recipe 'A leader under supervisord'
        printf '%s\n' '[supervisord]' logfile=log childlogdir=.
    } >conf
    PATH=$PWD:$PATH background supervisord -n -c conf
    SUPERVISOR=$!
    until_true 30 rm leads
}

# leads_again: the leader comes back, and frees the lock when supervisord ends.
leads_again() {
    until_true 30 test -e leads
    kill "$SUPERVISOR"
    ends 0 "$SUPERVISOR"
    until_true 30 is_free scheduler
}

# has_restarted: supervisord has judged the start that followed the loss of the lock.
has_restarted() { [[ $(<log) =~ 'exit status 79'.*'entered '(RUNNING|FATAL) ]]; }

# is_past_its_retries: supervisord has given up, or has seen more refusals than its three startretries allow.
is_past_its_retries() { has log FATAL || (($(grep -c 'exit status 77' log) > 4)); }

@test "the leader is back after an outage that has stopped it" {
    start_leader
    stop_server
    until_true 30 has log 'exit status 79'
    until_true 30 has_restarted
    start_again
    leads_again
    not has log 'exit status 69'
}

@test "the leader is back after the server has refused writes for a while" {
    start_leader
    mkdir "${SOCK%/*}/dump.rdb" # a snapshot cannot take its place
    cli config set save '3600 1'
    cli bgsave
    until_true 90 is_past_its_retries
    not has log FATAL
    cli config set save ''
    leads_again
}

@test "with --keep-output, the history has a failed program's last lines, and its logs are as without it" {
    command -v supervisord || skip 'there is no supervisord here'
    printf '%s\n' '[supervisord]' logfile=log childlogdir=. >conf
    for keep in no yes; do
        printf '%s\n' "[program:$keep]" "environment=VLOCK_KEEP_OUTPUT=$keep" startsecs=0 autorestart=false \
            "command=$VLOCK_BIN run $K-$keep -c 'seq 20000; echo no space left >&2; exit 3'" \
            "stdout_logfile=$keep.out" "stderr_logfile=$keep.err" >>conf
    done
    background supervisord -n -c conf
    for keep in no yes; do until_true 30 has log "exited: $keep (exit status 3"; done
    kill $!
    ends 0 $!
    cmp no.out yes.out
    cmp no.err yes.err
    has yes.err 'no space left'
    gives 0 history --failed "$K-yes"
    [[ $output == *'| no space left' ]]
}
