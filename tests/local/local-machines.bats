#!/usr/bin/env bats
# Two machines use one directory by mistake. Neither can know whether the other's job has ended. A machine is imitated
# by its own boot id and machine id.
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/clock

setup_file() { start_store local; }

# make_machine NAME SECONDS: writes the program ./NAME, which is vlock on a machine whose wall clock is SECONDS ahead.
make_machine() {
    unshare -m true 2>/dev/null || skip 'only root can stand in for the boot id'
    [ -e /etc/machine-id ] || skip 'there is no machine id to stand in for'
    cat /proc/sys/kernel/random/uuid >"$1.boot"
    tr -d - </proc/sys/kernel/random/uuid >"$1.machine"
    {
        echo '#!/bin/sh'
        shifted "$2" sh -c 'export -p' | grep -E '^export (SHIFT|LD_PRELOAD|ASAN_OPTIONS)='
        echo "exec unshare -m sh -c 'mount --bind $PWD/$1.boot /proc/sys/kernel/random/boot_id &&
            mount --bind $PWD/$1.machine /etc/machine-id && exec \"\$@\"' - $VLOCK_BIN \"\$@\""
    } | install /dev/stdin "$1"
}

@test "a machine takes no lease, share or pause of another for one from its own earlier boot" {
    make_machine first 0
    make_machine soon 60
    make_machine late 86400
    ./first acquire -t 1h "$K-lease"
    ./first acquire -t 1h --shared "$K-share"
    ./first pause --for 1h "$K-pause"
    for name in "$K"-{lease,share,pause}; do
        VLOCK_BIN=./soon gives 71 run -n "$name" -- true
        VLOCK_BIN=./late gives 71 run -n "$name" -- true
        VLOCK_BIN=./first gives 75 run -n "$name" -- true
    done
}

@test "a run during a pause keeps its lock from another machine, also when that pause is over" {
    make_machine first 0
    make_machine late 7200
    ./first pause --for 1h "$K"
    background ./first run -t 10h --during-pause "$K" -- sh -c 'echo $$ >began; exec sleep 1000'
    until_true 30 test -s began
    simulate_host_crash $! # a real second machine would not see the holder's file locks either
    kill -KILL "$(<began)" || :
    VLOCK_BIN=./late gives 71 run -n "$K" -- true
}
