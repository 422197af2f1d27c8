#!/usr/bin/env bats
# The stamp that lets a lock outlast a reboot is written again only if it is outdated. local-reboot.bats tests its effect.

load ../lib/helpers

setup_file() { start_store local; }

@test "a refused request does not rewrite the file of a lease, a share or a pause" {
    take -t 1h "$K-lease"
    take -t 1h --shared "$K-share"
    gives 0 pause --for 1h "$K-pause"
    for name in "$K"-{lease,share,pause}; do
        touch -d @0 "${VLOCK_URL#local:}/$name"
        gives 79 extend --token wrong "$name" 1h
        [ "$(stat -c %Y "${VLOCK_URL#local:}/$name")" -eq 0 ]
    done
}
