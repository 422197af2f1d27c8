#!/bin/sh
# section.sh DIR DEED MODE NAME...: the job that the soak runs under vlock. It prints "in", answers each line of
# its input with "here", and exits with N at the line "exit N". At the lines "reenter" and "script" it runs
# such a step of $VLOCK_BIN under its first lock, and answers "stepped STATUS FENCE".
# To detect overlaps, the job and its children hold a flock(1) lock in MODE for each NAME, and one for
# each of up to three slots. It prints "crowded NAME" if another job holds such a lock.
# With a DEED such as group-hup, it traps INT, TERM and HUP: it prints "interrupted", and exits with 0.
dir=$1 deed=$2 mode=$3
shift 3
exec 8>>"$dir/$1"
flock -n "$mode" 8 || echo "crowded $1"
if [ $# -gt 1 ]; then
    exec 9>>"$dir/$2"
    flock -n "$mode" 9 || echo "crowded $2"
fi
fd=7 slots=${VLOCK_SLOT:+$VLOCK_SLOT,}
while [ -n "$slots" ]; do
    eval "exec $fd>>\"\$dir/\$1 slot ${slots%%,*}\""
    flock -n -x $fd || echo "crowded $1"
    fd=$((fd - 1)) slots=${slots#*,}
done
case $deed in
stubborn) trap '' TERM ;;
stray) setsid sleep 600 & ;;
deaf) (trap '' TERM && exec setsid sleep 600) & ;;
daemon) (setsid sleep 600 &) ;;
esac >/dev/null 2>&1
echo "in ${VLOCK_SLOT:-0} ${VLOCK_FENCES:-$1=$VLOCK_FENCE}"
case $deed in group-*) trap 'echo interrupted; exit 0' INT TERM HUP ;; esac
while read -r word status; do
    # shellcheck disable=SC2016 # the generated script expands these
    case $word in
    reenter)
        fence=$("$VLOCK_BIN" run -q --reenter "$1" -- printenv VLOCK_FENCE)
        echo "stepped $? $fence"
        ;;
    script)
        echo 'eval "$("$VLOCK_BIN" script -q "$1") exit 1"; echo "$VLOCK_FENCE"' >"$dir/$1 script"
        fence=$(sh "$dir/$1 script" "$1")
        echo "stepped $? $fence"
        ;;
    *) echo here ;;
    esac </dev/null
    [ "$word" != exit ] || exit "$status"
done
exit 1
