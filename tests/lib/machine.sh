# machine.sh - finds out what a hardened machine allows the tests. POSIX sh, sourced by run.sh, one.sh, helpers.bash
# and other scripts that run programs from a temporary directory.
# shellcheck shell=sh

# can_run_programs_in DIRECTORY: succeeds if we can write a program there and run it, which noexec forbids.
can_run_programs_in() (
    probe=$(mktemp "$1/vlock-probe.XXXXXX") || exit
    trap 'rm -f "$probe"' EXIT
    echo '#!/bin/sh' >"$probe" && chmod 700 "$probe" && "$probe"
) 2>/dev/null

# is_open_to_others DIRECTORY: succeeds if other users may enter it. The path is absolute and has no links.
is_open_to_others() {
    [ -z "$1" ] || { [ -n "$(find "$1" -prune -perm -001)" ] && is_open_to_others "${1%/*}"; }
}

# find_temporary_parent: prints the directory in which to make a temporary directory, or says why there is none.
# The path must be short for unix sockets, and without spaces for the sanitizers' options. Root's tests change their
# user. A script that a test starts uses the same directory as the whole run.
find_temporary_parent() (
    outer=${VLOCK_TEST_TEMPORARY-}
    for parent in "${outer%/*}" "${TMPDIR-}" /tmp /var/tmp "${HOME-}" /var/lib; do
        case $parent in /*) parent=$(cd "$parent" 2>/dev/null && pwd -P) || continue ;; *) continue ;; esac
        case $parent in / | *[!/A-Za-z0-9._-]*) continue ;; esac
        [ ${#parent} -le 30 ] || continue
        [ "$(id -u)" -ne 0 ] || is_open_to_others "$parent" || continue
        if can_run_programs_in "$parent"; then echo "$parent" && exit; fi
    done
    echo "${0##*/}: found no place for temporary programs: set TMPDIR to a directory that you can write to, that is" \
        "not mounted noexec, and that every user can enter. Its path may have 30 letters, digits and /._- at most." >&2
    exit 1
)

# process_limit: prints how many processes and threads may exist: the lowest of `ulimit -u`, and of pids.max in our
# cgroup and its parents. The suites that run side by side get half of that (run.sh), and a test's crowd a quarter.
process_limit() (
    lowest=4194304 # the kernel's maximum
    lower_to() { case $1 in '' | *[!0-9]*) ;; *) [ "$1" -ge "$lowest" ] || lowest=$1 ;; esac; }
    while read -r _ resource soft _; do
        [ "$resource" != processes ] || lower_to "$soft"
    done </proc/self/limits || :
    while IFS=: read -r _ controllers group; do
        case $controllers in '' | pids) group=/sys/fs/cgroup/$controllers$group ;; *) continue ;; esac
        while [ "$group" != /sys/fs ]; do
            if read -r maximum <"$group/pids.max"; then lower_to "$maximum"; fi
            group=${group%/*}
        done
    done </proc/$$/cgroup || :
    echo "$lowest"
) 2>/dev/null
