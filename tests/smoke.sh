#!/bin/sh
# smoke.sh PROGRAM: the test that plain `ctest` runs. It tries the main job on locks in a temporary
# directory, and needs no server, no network, no root, and no package beyond a shell.
# shellcheck disable=SC2016 # the inner shell expands the variables
set -eu
program=$(realpath "$1")
for name in $(env | sed -n 's/^\(VLOCK_[A-Z_]*\)=.*/\1/p'); do unset "$name"; done
work=$(mktemp -d)
# Ctrl-C does not reach the workers, which run in the background. They ignore the other signals too, and
# their directory stays until they have ended.
ignore_signals() { trap '' HUP INT TERM; }
trap 'ignore_signals; wait; rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
cd "$work"
mkdir -m 700 locks
export HOME="$work" XDG_CONFIG_HOME="$work" VLOCK_URL="local:$work/locks"

fail() {
    echo "smoke test: $*" >&2
    exit 1
}

# gives STATUS ARG...: the program ends with STATUS.
gives() {
    wanted=$1 status=0
    shift
    "$program" "$@" || status=$?
    [ $status -eq "$wanted" ] || fail "$*: status $status, expected $wanted"
}

# run passes on the output and the status of its command, and holds the lock meanwhile.
gives 7 run job -- sh -c 'echo "$VLOCK_NAME"; "$0" locked job && exit 7' "$program" >output
[ "$(cat output)" = job ] || fail "the command did not print the name of its lock"
gives 1 locked job

# A lock that outlives a command keeps others out until it is released.
gives 0 acquire --ttl 10m --token-file token job
gives 75 run --nonblock job -- touch ran
[ ! -e ran ] || fail "a command ran without its lock"
gives 0 release --token-file token job
gives 1 locked job

# Four workers add one to a file, ten times each. Two at a time would lose an increment.
echo 0 >counter
workers=''
for _ in 1 2 3 4; do
    ignore_signals && for _ in 1 2 3 4 5 6 7 8 9 10; do
        gives 0 run counter -- sh -c 'n=$(cat counter); echo $((n + 1)) >counter'
    done &
    workers="$workers $!"
done
failed=''
for worker in $workers; do wait "$worker" || failed=yes; done
[ -z "$failed" ] || fail "a worker failed"
[ "$(cat counter)" = 40 ] || fail "the counter is $(cat counter), expected 40"
echo "smoke test: passed"
