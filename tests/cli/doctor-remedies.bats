#!/usr/bin/env bats
# vlock doctor says on which servers a remedy is needed.

load ../lib/helpers
load ../lib/doctor

has_replica() { [[ $(cli_raw info replication) == *state=online* ]]; }

@test "doctor asks to change a setting on every server only if the server has a replica" {
    start_server valkey --maxmemory 1gb --maxmemory-policy allkeys-lru --repl-diskless-sync-delay 0
    export VLOCK_URL=valkey://127.0.0.1:$PORT
    doctor
    [[ $output == *'CONFIG SET maxmemory-policy'* ]]
    hides 'the same on every server'
    primary=$SOCK
    start_server valkey --replicaof 127.0.0.1 "$PORT"
    SOCK=$primary until_true 30 has_replica
    doctor
    [[ $output == *'the same on every server'* ]]
}
