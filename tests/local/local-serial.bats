#!/usr/bin/env bats
# In a directory, a raised --serial or a pause is on the disk before the work begins, and a slow disk delays nobody else.
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers

# The library logs each fsync(2) in ./syncs, blocks it while ./slow exists, and fails it if ./broken exists.
setup_file() {
    start_store local
    cc -shared -fPIC -o "$BATS_FILE_TMPDIR/disk.so" -x c - <<'END'
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
int fsync(int fd) {
    FILE *log = fopen("syncs", "a");
    struct stat file;
    fstat(fd, &file);
    fputs(S_ISDIR(file.st_mode) ? "directory\n" : "file\n", log);
    fclose(log);
    while (access("slow", F_OK) == 0)
        usleep(10000);
    return access("broken", F_OK) == 0 ? (errno = EIO, -1) : 0;
}
END
}

# on_test_disk HELPER ARG...: has HELPER start vlock ARG... with that library.
on_test_disk() {
    "$1" env LD_PRELOAD="$BATS_FILE_TMPDIR/disk.so" ASAN_OPTIONS="${ASAN_OPTIONS-}:verify_asan_link_order=0" \
        "$VLOCK_BIN" "${@:2}"
}

has_synced_or_ended() { [ -s syncs ] || is_over "$SYNCER"; }
is_overdue() { "$VLOCK_BIN" status --json "$K" | grep -q '"overdue":true'; }

# block_in_sync ARG...: starts vlock ARG... as $SYNCER, and returns when it waits for the disk.
block_in_sync() {
    rm -f syncs
    touch slow
    on_test_disk background "$@"
    SYNCER=$!
    until_true 30 has_synced_or_ended
    [ -s syncs ]
}

@test "the first serial and a raised one survive a power cut at the start of the command" {
    mkdir before after
    mke2fs -q -t ext4 disk 16M || skip 'this needs mke2fs'
    unshare -m mount -o loop disk before || skip 'this needs a loop device'
    for serial in 10 20; do
        SERIAL=$serial observe unshare -m sh -ec 'mount -o loop disk before
            "$VLOCK_BIN" -u "local:$PWD/before/locks" run --serial $SERIAL "$K" -- cp disk cut$SERIAL
            mount -o loop cut$SERIAL after
            cat /proc/sys/kernel/random/uuid >id
            mount --bind id /proc/sys/kernel/random/boot_id
            "$VLOCK_BIN" -u "local:$PWD/after/locks" run -n --serial $((SERIAL - 1)) "$K" -- true'
        [ "$status" -eq 75 ]
        says "its serial is $serial"
    done
}

@test "only a run that raises the serial syncs, also if the lock is handed to it" {
    take -t 1h "$K"
    on_test_disk background run --serial 2 "$K" -- mv syncs seen
    until_true 30 sh -c '"$VLOCK_BIN" status --json "$K" | grep -q "\"waiting\":1"'
    gives 0 release --token "$TOKEN" "$K"
    ends 0 $!
    [ "$(xargs <seen)" = 'file directory' ]
    for row in 0/--serial=2 75/--serial=1 0/--latest 0/--once=1h 0/-n; do
        on_test_disk observe run "${row#*/}" "$K" -- true
        [ "$status" -eq "${row%/*}" ]
        [ ! -e syncs ]
    done
}

@test "a sync that outlasts the lease blocks no other command, and costs acquire neither its lock nor its lease" {
    block_in_sync acquire -t 5s --pause-unless-done 1h --serial 1 "$K"
    until_true 30 is_overdue
    gives 0 run -n -E 0 "$K" -- echo ran
    [ -z "$output$stderr$(<out)" ]
    rm slow
    ends 0 "$SYNCER"
    [ -s out ]
    [ ! -s err ]
}

@test "a run that is stopped or broken during the sync does not start its command" {
    serial=0
    for row in '75 stop -w 0' '0 break'; do
        block_in_sync run -t 1h --serial $((++serial)) "$K" -- touch ran
        # shellcheck disable=SC2086 # words
        gives $row --yes "$K"
        rm slow
        ends 79 "$SYNCER"
        [ ! -e ran ]
        gives 1 locked "$K"
    done
}

@test "a stop during the sync leaves the pause of --pause-unless-done" {
    block_in_sync run -t 1h --pause-unless-done 1h --serial 1 "$K" -- true
    gives 75 stop -w 0 --yes "$K"
    rm slow
    ends 79 "$SYNCER"
    gives 75 run -n "$K" -- true
    says paused
}

@test "a signal during the sync frees the lock" {
    block_in_sync acquire -t 1h --serial 1 "$K"
    kill "$SYNCER"
    rm slow
    ends 143 "$SYNCER"
    gives 1 locked "$K"
}

@test "if the lock's file stays flocked after the sync, acquire says that the lock may be held" {
    block_in_sync acquire -n -t 1h --serial 1 "$K"
    exec {file}<"${VLOCK_URL#local:}/$K"
    flock "$file"
    rm slow
    ends 69 "$SYNCER"
    has err 'if it was acquired after all'
}

@test "if the sync fails, nothing is granted, and the next attempt syncs again" {
    touch broken
    for option in --serial=1 --pause-unless-done=1h; do
        on_test_disk observe run $option "$K" -- echo ran
        [ "$status/$output" = 73/ ]
        says 'to the disk of' 'Input/output error'
        gives 1 locked "$K"
    done
    on_test_disk observe pause --for 1h "$K-paused"
    [ "$status" -eq 73 ]
    rm broken syncs
    on_test_disk observe run --serial 1 "$K" -- cat syncs
    [ "$status/$(xargs <<<"$output")" = '0/file directory' ]
}

@test "a serial that cannot be synced does not make vlock forget the earlier one" {
    gives 0 run --serial 10 "$K" -- true
    touch broken
    on_test_disk observe run --serial 20 "$K" -- true
    [ "$status" -eq 73 ]
    gives 0 run --latest "$K" -- true # the last grant has no serial now
    gives 75 run -n --serial 9 "$K" -- true
    says 'its serial is 10'
    gives 0 run -n --serial 15 "$K" -- true
}

@test "if the serial cannot be saved, the run exits with 73, and the lock goes to the next waiter" {
    unshare -m true 2>/dev/null || skip 'only root can mount a small disk'
    mkdir disk
    observe unshare -m sh -ec 'mount -t tmpfs -o size=256k none disk
        export VLOCK_URL=local:$PWD/disk/locks
        waiting() { until "$VLOCK_BIN" status --json job | grep -q "\"waiting\":$1"; do sleep 0.1; done; }
        token=$("$VLOCK_BIN" acquire -t 1h job)
        { "$VLOCK_BIN" run --serial 42 job -- echo 42 || echo $? >refused; } &
        waiting 1
        "$VLOCK_BIN" run job -- echo next &
        waiting 2
        cat /dev/zero >disk/filler || :
        "$VLOCK_BIN" release --token "$token" job
        wait
        rm disk/filler
        "$VLOCK_BIN" run -n --serial 42 job -- echo 42'
    [ "$(<refused)/$(xargs <<<"$output")" = '73/next 42' ]
    says 'cannot save the serial' 'free some space'
}

@test "a run or acquire that cannot save its serial leaves a free lock free" {
    unshare -m true 2>/dev/null || skip 'only root can mount a small disk'
    mkdir disk
    observe unshare -m sh -ec 'mount -t tmpfs -o size=256k none disk
        export VLOCK_URL=local:$PWD/disk/locks
        "$VLOCK_BIN" run job -- true
        for command in "run --serial 42 -t 1h job -- echo ran" "acquire --serial 42 -t 1h job"; do
            cat /dev/zero >disk/filler || :
            "$VLOCK_BIN" $command || echo $?
            rm disk/filler
            "$VLOCK_BIN" run -n job -- echo free
        done'
    [ "$(xargs <<<"$output")" = '73 free 73 free' ]
}

@test "a run that has saved a serial or a pause keeps no more files open than a plain run" {
    count='ls -l /proc/$PPID/fd | grep -c "${VLOCK_URL#local:}"'
    gives 0 run "$K" -c "$count"
    plain=$output
    for option in --serial=1 --serial=2 --pause-unless-done=1h; do
        gives 0 run $option "$K" -c "$count"
        prints "$plain"
    done
}
