#!/usr/bin/env bats
# The file that acquire prepares while it waits, and that becomes the token file.

load ../lib/helpers
load ../lib/session

setup_file() { start_store local; }

@test "acquire keeps the file flocked until it has ended, so that no release reads it too early" {
    take -t 1h "$K"
    background "$VLOCK_BIN" acquire -t 1h --token-file token "$K"
    until_true 30 waits_in_line "$K" 1
    flocked .token.vlock-*
    gives 0 release --token "$TOKEN" "$K"
    ends 0 $!
    not flocked token
}
