#!/usr/bin/env bats
# The leader of docs/services.md under a real supervisord.
# bats file_tags=once

load ../lib/helpers
load ../lib/queues
load ../lib/recipes

setup_file() { start_store valkey; }

# has_restarted: supervisord has judged the start that followed the loss of the lock.
has_restarted() { [[ $(<log) == *'exit status 79'*'entered '@(RUNNING|FATAL)* ]]; }

@test "the leader is back after an outage that has stopped it" {
    command -v supervisord || skip 'there is no supervisord here'
    own_server
    ln -s "$VLOCK_BIN" vlock
    printf '%s\n' '#!/bin/sh' ': >leads' 'exec sleep 1000' | install /dev/stdin run-scheduler
    {
        recipe 'A leader under supervisord'
        printf '%s\n' '[supervisord]' logfile=log childlogdir=.
    } >conf
    PATH=$PWD:$PATH background supervisord -n -c conf
    supervisor=$!
    until_true 30 rm leads
    stop_server
    until_true 30 has log 'exit status 79'
    until_true 30 has_restarted
    not has log 'exit status 69'
    start_again
    until_true 30 test -e leads
    kill $supervisor
    ends 0 $supervisor
    until_true 30 is_free scheduler
}
