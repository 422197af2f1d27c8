#!/bin/sh
# roots.sh [RELEASE[/USER]...] [-- COMMAND...]: tests the set-up on fresh systems. Makes minimal
# roots of Debian releases (default: bookworm trixie) with debootstrap, from the mirror that this
# machine's apt knows, and runs COMMAND (default: sh tests/project/newcomer.sh) in a copy of this checkout
# there: as root, and as a user with sudo and umask 002 (USER: `root` or `user`, default both), each in
# a fresh root. A user must not have to call sudo more than once to build and once to test, except to
# install vlock itself.
#
# Each root has its own PID and mount namespaces, so no process or mount outlives it, and a read-only /proc/sys.
# The roots are removed.
#
#   VLOCK_TEST_ROOTS  the absolute path of a directory that keeps what debootstrap made, which saves most
#                     of a minute for each release. Runs may share it at the same time. run.sh sets it
#                     to a directory of its own.
#
# The last line has the totals. The script needs root, debootstrap and namespaces; without them, it prints the
# reason and exits with 77.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../packaging/lib.sh"
. "$here/../lib/machine.sh"
cd "$here/../.."
umask 022 # the user in a root reads the files that this script writes

releases=''
while [ $# -gt 0 ]; do
    case $1 in
        --) shift; break ;;
        -*) die "usage: roots.sh [RELEASE[/USER]...] [-- COMMAND...]" ;;
        *) releases="$releases $1" ;;
    esac
    shift
done
[ -n "$releases" ] || releases='bookworm trixie'
[ $# -gt 0 ] || set -- sh tests/project/newcomer.sh

exit_skipped() { say "$*"; exit 77; }
[ "$(id -u)" -eq 0 ] || exit_skipped 'only root can make a root'
have debootstrap || exit_skipped 'debootstrap is not installed'
[ "$(. /etc/os-release && say "$ID")" = debian ] || exit_skipped 'the mirror is taken from a Debian'
unshare --mount --pid --fork true 2>/dev/null || exit_skipped 'no namespaces can be made here'
uri=$(mirror) || exit_skipped "apt's configuration names no mirror: run apt-get update"

parent=$(find_temporary_parent)
work=$(mktemp -d "$parent/vlock-roots.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM
bases=${VLOCK_TEST_ROOTS:-$work}
mkdir -p "$bases"

# Prints this machine's network settings for apt, such as proxies, for use inside a root.
apt_settings() { apt-config dump | grep '^Acquire::' || :; }

# make_base_root RELEASE: creates a root with only Debian's required packages, apt and sudo, unless it exists.
make_base_root() {
    [ ! -e "$bases/$1" ] || return 0
    rm -rf --one-file-system "$bases/$1.new"
    # debootstrap mounts /proc there, and leaves it mounted if it is killed.
    unshare --mount --pid --fork --kill-child \
        debootstrap --variant=minbase --include=sudo,ca-certificates \
        --keyring=/usr/share/keyrings/debian-archive-keyring.gpg "$1" "$bases/$1.new" "$uri" \
        >"$work/$1.log" 2>&1 || {
        tail -n 5 "$work/$1.log"
        rm -rf --one-file-system "$bases/$1.new"
        return 1
    }
    apt_settings >"$bases/$1.new/etc/apt/apt.conf.d/99-as-on-the-host"
    # Remove apt's package lists, which a fresh machine does not have.
    rm -rf "$bases/$1.new/var/lib/apt/lists"/*
    chroot "$bases/$1.new" useradd -m -s /bin/bash newcomer
    echo 'newcomer ALL=(ALL) NOPASSWD: ALL' >"$bases/$1.new/etc/sudoers.d/newcomer"
    echo 'Defaults logfile=/var/log/sudo.log, loglinelen=0' >>"$bases/$1.new/etc/sudoers.d/newcomer"
    mv "$bases/$1.new" "$bases/$1"
}

# What runs in the namespaces: enter.sh ROOT USER COMMAND...
cat >"$work/enter.sh" <<'ENTER'
set -eu
root=$1 user=$2
shift 2
mount --make-rprivate /
mount -t proc proc "$root/proc"
mount --bind -o ro "$root/proc/sys" "$root/proc/sys" # a package such as procps would change the host's settings
mount -t sysfs -o ro sysfs "$root/sys"
mount --rbind /dev "$root/dev"
mount -t tmpfs -o mode=1777 tmpfs "$root/dev/shm"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mkdir -m 1777 "$root/run/lock"
export HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8
# These name directories and programs of the host, such as ccache, which a fresh root lacks.
unset TMPDIR CC CFLAGS CPPFLAGS LDFLAGS CMAKE_C_COMPILER_LAUNCHER CMAKE_GENERATOR
if [ "$user" = root ]; then
    exec chroot "$root" sh -c 'umask 022; cd /root/vlock; exec "$@"' sh "$@"
fi
# Without the --, su would parse the command's options.
exec chroot "$root" su -c 'umask 002; cd ~/vlock; exec "$0" "$@"' -- newcomer "$@"
ENTER

# run_in_fresh_root RELEASE USER COMMAND...: runs COMMAND as USER in a new copy of the release's root, and prints the result.
run_in_fresh_root() {
    release=$1 user=$2 root=$work/$1-$2
    shift 2
    case $user in
        root) home=/root ;;
        *) home=/home/newcomer ;;
    esac
    cp -a "$bases/$release" "$root"
    for file in resolv.conf hosts; do
        cp "/etc/$file" "$root/etc/$file"
    done
    mkdir "$root$home/vlock"
    tar -c --exclude=./build --exclude=./.git . | tar -x --no-same-owner -C "$root$home/vlock"
    chmod 700 "$root$home" # as in a new account: other users cannot enter the checkout
    [ "$user" = root ] || chroot "$root" chown -R newcomer:newcomer "$home/vlock"
    status=0
    unshare --mount --pid --fork --kill-child sh "$work/enter.sh" "$root" "$user" "$@" \
        >"$work/$release-$user.log" 2>&1 </dev/null || status=$?
    sudo_calls=$(grep 'COMMAND=' "$root/var/log/sudo.log" 2>/dev/null | grep -vc 'cmake --install\|/etc/vlock\|vlock config') || :
    rm -rf --one-file-system "$root"
    if [ "$status" -ne 0 ]; then
        say "FAILED  $release, $user: $* (status $status)"
        tail -n 40 "$work/$release-$user.log" | sed 's/^/    /'
    elif [ "${sudo_calls:-0}" -gt 2 ]; then
        say "FAILED  $release, $user: $*: sudo was called $sudo_calls times"
        status=1
    else
        say "ok      $release, $user: $*"
        grep -e '^-- vlock: ' -e '^measured: ' -e ' passed, ' "$work/$release-$user.log" | sed 's/^/    /' || :
    fi
    return "$status"
}

passed=0 failed=0
for wanted in $releases; do
    release=${wanted%/*}
    case $wanted in
        */*) users=${wanted#*/} ;;
        *) users='root user' ;;
    esac
    if ! { flock 9 && make_base_root "$release"; } 9>"$bases/$release.lock"; then
        say "FAILED  $release: debootstrap"
        failed=$((failed + 1))
        continue
    fi
    for user in $users; do
        if run_in_fresh_root "$release" "$user" "$@"; then passed=$((passed + 1)); else failed=$((failed + 1)); fi
    done
done
say "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
