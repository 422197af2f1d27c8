#!/usr/bin/env bats
# vlock run --once --overlap: claims the period, and runs CMD without the lock.
# also on: valkey quorum
# shellcheck disable=SC2016 # an inner shell expands the quoted code
# bats file_tags=quick

load ../lib/helpers
load ../lib/queues
load ../lib/trees

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

@test "--overlap passes on the command's input, output and status, and does not retry a failure in the same period" {
    gives 3 run -n -E 0 --overlap --once 1h "$K" -c 'cat; echo err >&2; exit 3' <<<out
    [ "$output $stderr" = 'out err' ]
    gives 0 run -n -E 0 --overlap --once 1h "$K" -- touch again
    [ ! -e again ]
}

@test "with --overlap the lock is free while the command runs, so the next period's run can start" {
    grow --overlap --once 1h -- plain
    is_free "$K"
    gives 0 run -n --overlap --once 1h "$K" -- echo again
    prints ''
    gives 0 run -n --overlap --once 1ms "$K" -- echo next
    prints next
    take -t 10m "$K"
    lives root
    touch family/end
    ends 5 "$MAIN"
    [ ! -s err ]
    held_by "$K" "$TOKEN"
    lives plain
}

@test "of eight concurrent --overlap runs, exactly one runs the command" {
    pids=()
    for _ in {1..8}; do
        "$VLOCK_BIN" run -q --overlap --once 1h "$K" -c 'echo ran >>log' 3>&- &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do ends 0 "$pid"; done
    [ "$(<log)" = ran ]
}

@test "a held lock blocks an --overlap run without using up the period" {
    take -t 10m "$K"
    gives 75 run -n --overlap --once 1h "$K" -- echo ran
    gives 0 release --token "$TOKEN" "$K"
    gives 0 run -n --overlap --once 1h "$K" -- echo ran
    prints ran
}

@test "with --overlap, --max-runtime and a killed guard still stop the command, and the period stays done" {
    gives 124 run --overlap --once 1h --max-runtime 100ms "$K-slow" -- sleep 300
    grow --overlap --once 1h -- plain
    take -t 10m "$K"
    kill -KILL "$(guard_of "$MAIN")"
    until_true 30 is_over "$MAIN"
    nothing_left
    [ "$(wc -l <err)" = 1 ]
    gives 0 release --token "$TOKEN" "$K"
    gives 0 run --overlap --once 1h "$K" -- echo again
    prints ''
}

@test "the command does not need the store once it runs" {
    [ "$STORE" = valkey ] || skip 'applies only to a single server'
    own_server
    grow --overlap --once 1h -- plain
    stop_server
    touch family/end
    ends 5 "$MAIN"
    [ ! -s err ]
}

@test "--overlap is refused without --once, and with -l or --on-lost" {
    gives 64 run --overlap "$K" -- true
    says 'add --once'
    gives 64 run --overlap --once 1h -l other "$K" -- true
    gives 64 run --overlap --once 1h --on-lost warn "$K" -- true
    says 'without a lock'
}
