#!/usr/bin/env bats
# After the death of its guard, vlock releases a lock only if nothing of the command is left.
# bats file_tags=quick

load ../lib/helpers

setup_file() { start_store valkey; }

@test "if the guard is killed, a process that vlock cannot kill keeps the lock held" {
    [ "$(id -u)" -eq 0 ] || skip 'only root can start what another cannot kill'
    nobody=(setpriv --reuid 65534 --clear-groups)
    install -m 4755 "$(command -v setpriv)" rooted
    chmod 777 .
    "${nobody[@]}" ./rooted --reuid 0 true || skip 'no setuid programs here'
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    background "${nobody[@]}" "$VLOCK_BIN" run -t 1h "$K" -- sh -c '
        ./rooted --reuid 0 sh -c "echo \$\$; exec sleep 600" &
        wait'
    front=$!
    until_true 30 test -s out
    kill -KILL "$(pgrep -P "$front" -x lock-guard)"
    ends 137 "$front"
    has err 'part of the command could not be killed'
    is_held "$K"
    kill -KILL "$(<out)"
}
