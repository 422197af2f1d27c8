#!/usr/bin/env bats
# A release finds the step of a token in a variable through the user's private directory, whatever the environment.
# shellcheck disable=SC2016 # code for an inner shell

load ../lib/helpers

setup_file() { start_store local; }

# Writes ./scene. It runs a step and a release, behind the commands in $STEP and $RELEASE, and $BETWEEN in between. It
# fails unless the step has cleaned up when the release returns.
write_scene() {
    cat >scene <<'SH'
set -e
VLOCK_TOKEN=$("$VLOCK_BIN" acquire -t 1h "$K")
export VLOCK_TOKEN
rm -f began cleaned
$STEP "$VLOCK_BIN" run --owned "$K" -- sh -c 'trap "\"$VLOCK_BIN\" owned $K && : >cleaned; exit 1" TERM
    : >began; while :; do sleep 0.05 & wait; done' &
until [ -e began ]; do sleep 0.05; done
eval "$BETWEEN"
$RELEASE "$VLOCK_BIN" release "$K"
test -e cleaned || { wait; exit 1; }
wait
SH
}

# on_own_host SHELL-CODE: runs the code, and then ./scene, with an empty /run/lock and /dev/shm.
on_own_host() {
    unshare -m mount -t tmpfs tmpfs /run/lock || skip 'this needs namespaces'
    write_scene
    observe unshare -m sh -ec 'mount -t tmpfs -o size=64k,mode=1777 tmpfs /run/lock
        mount -t tmpfs -o mode=1777 tmpfs /dev/shm; own=/run/lock/vlock-$(id -u); '"$1"'
        sh scene; find /run/lock /dev/shm -mindepth 2'
}

@test "cron and a login shell meet, whatever their HOME, TMPDIR and XDG_RUNTIME_DIR" {
    write_scene
    mkdir other
    STEP="env HOME=$PWD/other TMPDIR=$PWD/other XDG_RUNTIME_DIR=$PWD/other" RELEASE='env -u HOME -u TMPDIR' sh scene
}

@test "the directory stays empty, so it may be full or read-only" {
    on_own_host 'head -c 1M /dev/zero >/run/lock/filler || :'
    [ "$status/$output" = 0/ ]
    on_own_host 'mkdir -m 700 $own; mount -o remount,ro /run/lock'
    [ "$status/$output" = 0/ ]
}

@test "if /run/lock cannot be used, the step is found in /dev/shm, even after /run/lock has become writable" {
    on_own_host 'mkdir $own; chown 65534 $own'
    [ "$status" -eq 0 ]
    BETWEEN='mount -o remount,rw /run/lock' on_own_host 'mount -o remount,ro /run/lock'
    [ "$status" -eq 0 ]
}

@test "a step warns if it has no private directory, unless it has a token file" {
    unshare -m mount -t tmpfs tmpfs /run/lock || skip 'this needs namespaces'
    cp "$VLOCK_BIN" copy
    mkdir locks
    export VLOCK_URL=local:/mnt/locks
    # The test's directory may be in /tmp, so it moves to /mnt.
    without_directory=(unshare -m sh -ec 'mount --bind . /mnt; cd /mnt
        for parent in /run/lock /dev/shm /tmp; do mount -t tmpfs -r tmpfs $parent; done; exec ./copy "$@"' sh)
    "${without_directory[@]}" acquire -t 1h --token-file token "$K"
    VLOCK_TOKEN=$(sed -n s/^token=//p token) observe "${without_directory[@]}" run --owned "$K" -- true
    [ "$status" -eq 0 ]
    says 'a release cannot wait for this step' 'in a file'
    observe "${without_directory[@]}" run --token-file token "$K" -- true
    [ "$status/$stderr" = 0/ ]
}

@test "the token file reaches a step of another user, as under sudo" {
    as_nobody='setpriv --reuid 65534 --regid 65534 --clear-groups'
    $as_nobody true || skip 'only root can change its user'
    shared=$(mktemp -d)
    chmod 1777 "$shared"
    cd "$shared"
    install -d -m 1777 locks
    write_scene
    sed -i 's/^export VLOCK_TOKEN$/echo "$VLOCK_TOKEN" >token; export VLOCK_TOKEN_FILE=$PWD\/token/' scene
    VLOCK_URL=local:$shared/locks HOME=$shared STEP=$as_nobody sh scene
    rm -r "$shared"
}

# as_user_on_own_host SHELL-CODE: runs the code as root in a copy of this directory, with an empty /run/lock, /dev/shm
# and /tmp. $as_nobody runs a command as another user.
as_user_on_own_host() {
    export as_nobody='setpriv --reuid 65534 --regid 65534 --clear-groups'
    unshare -m setpriv --reuid 65534 true || skip 'only root can change its user'
    write_scene
    cp "$VLOCK_BIN" copy
    observe unshare -m sh -ec 'mount -t tmpfs -o mode=1777 tmpfs /mnt; install -m 755 copy scene /mnt; cd /mnt
        for parent in /run/lock /dev/shm /tmp; do mount -t tmpfs -o mode=1777 tmpfs $parent; done
        export HOME=/mnt TMPDIR=/mnt VLOCK_BIN=/mnt/copy VLOCK_URL=local:/mnt/locks; '"$1"
}

@test "without /run/lock, a release finds its step after a logout has emptied /dev/shm" {
    BETWEEN='rmdir /dev/shm/vlock-*' as_user_on_own_host 'chmod 755 /run/lock; $as_nobody sh scene'
    [ "$status" -eq 0 ]
}

# pretends_to_be_root COMMAND: a user who runs vlock behind that command meets the same user without it, and leaves
# root's directory alone.
pretends_to_be_root() {
    as_user_on_own_host 'for side in STEP RELEASE; do $as_nobody env "$side='"$1"'" sh scene; done
        export VLOCK_URL=local:
        $as_nobody '"$1"' ./copy acquire -t 1h --token-file token "$K"
        $as_nobody ./copy locked "$K"
        ./copy run -n "$K" -- stat -c "%n %u" /run/lock/vlock-0 /run/lock/vlock-65534'
    [ "$status/${lines[*]}" = '0//run/lock/vlock-0 0 /run/lock/vlock-65534 65534' ]
}

@test "under fakeroot, the private directory is the user's own" {
    command -v fakeroot || skip 'fakeroot is not installed'
    ! grep -q __asan_init "$VLOCK_BIN" || skip 'the sanitizers must be loaded before any other library'
    pretends_to_be_root fakeroot
}

@test "under unshare -r, the private directory is the user's own" {
    setpriv --reuid 65534 unshare -r true || skip 'this needs user namespaces'
    pretends_to_be_root 'unshare -r'
}

@test "a release waits for its step if the kernel has only the locks of a process, as an older gVisor" {
    write_scene
    start_server "${VLOCK_TEST_SERVER:-valkey}"
    export VLOCK_URL=unix://$SOCK
    # 36 and 37 are F_OFD_GETLK and F_OFD_SETLK.
    python3 "$TESTS/tools/refuse.py" fcntl::36 EINVAL python3 "$TESTS/tools/refuse.py" fcntl::37 EINVAL sh scene
}
