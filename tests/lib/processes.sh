# processes.sh - finds and kills the processes of a test run, a suite or a single test. POSIX sh, sourced by
# run.sh, one.sh and helpers.bash.
#
# Each process inherits the variable TEST_MARK, whose value is RUN, RUN.JOB or RUN.JOB.TEST. The name does not
# begin with VLOCK_, because the tests unset such variables. A process with an empty environment is recognized
# by its working directory.
# shellcheck shell=sh

# list_marked_processes MARK [DIRECTORY]: prints the PID of each process whose TEST_MARK is MARK or MARK.*, or whose working
# directory is in DIRECTORY. The caller itself must match neither.
list_marked_processes() {
    {
        grep -lzs "^TEST_MARK=$1\(\.\|$\)" /proc/[0-9]*/environ || :
        [ -z "${2-}" ] || find /proc/[0-9]*/cwd -prune \( -lname "$2" -o -lname "$2/*" \) 2>/dev/null || :
    } | cut -d / -f 3 | sort -u
}

# kill_marked_processes MARK [DIRECTORY]: kills those processes, and repeats that for any that they have started meanwhile.
# It uses SIGKILL, because a stopped process or a supervisor might survive SIGTERM.
kill_marked_processes() {
    for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
        set -- "$1" "${2-}" "$(list_marked_processes "$1" "${2-}")"
        [ -n "$3" ] || return 0
        # shellcheck disable=SC2086 # a list of pids
        kill -s KILL $3 2>/dev/null || :
        sleep 0.1
    done
}
