#!/usr/bin/env bats
# What an uncontended run asks of the kernel for its lock. On the release build, as the sanitizers add
# calls of their own.
# also on: valkey

load ../lib/helpers

setup_file() { start_store "$(store_of_this_file)"; }

# traced CALLS WANTED: in some run, one that no busy machine has held up, vlock makes these system calls
# in this order.
traced() {
    local last=$((SECONDS + 60)) seen
    strace -o /dev/null true || skip 'nothing can be traced here'
    gives 0 run "$K" -- true
    while ((SECONDS < last)); do
        strace -f --seccomp-bpf -o trace -e "trace=$1" "$VLOCK_BIN" -q run "$K" -- true
        seen=$(sed -n 's/^[0-9]* *\([a-z0-9]*\)(.*/\1/p' trace | xargs)
        [ "$seen" != "$2" ] || return 0
    done
    echo "seen:   $seen"
    echo "wanted: $2"
    return 1
}

@test "a run makes one connection, and asks twice" {
    on_server || skip 'does not apply to a directory'
    # The look (MSG_PEEK) is whether the connection still stands.
    traced 'socket,setsockopt,connect,getsockopt,sendto,recvfrom' 'socket setsockopt setsockopt setsockopt setsockopt connect getsockopt setsockopt sendto recvfrom recvfrom sendto recvfrom'
}

@test "a run enters the lock's file twice, writes it twice, and writes its event once" {
    ! on_server || skip 'there is no file here'
    # The first is on the directory, against tidy-up daemons.
    traced 'flock,pwrite64' 'flock flock pwrite64 flock flock pwrite64 pwrite64 flock'
}

# Until then, a SIGSTOP or SIGKILL to the group hits both of vlock's processes.
@test "the guard leaves vlock's process group as its first step after starting the command" {
    strace -o /dev/null true || skip 'nothing can be traced here'
    strace -ff -o trace -e 'trace=!%memory' "$VLOCK_BIN" run "$K" -- true # the sanitizers map some
    grep -h -A 1 -e '^vfork(' -e CLONE_VFORK trace.* | tail -n 1 | grep '^setsid('
}

@test "a run reads the user's name once, for the store, the event and the log" {
    strace -o /dev/null true || skip 'nothing can be traced here'
    strace -f -o trace -e trace=%file "$VLOCK_BIN" run --note x --log log "$K" -- true
    [ "$(grep -c /etc/passwd trace)" = 1 ]
}

@test "a configuration file that goes between two calls counts as absent" {
    strace -o /dev/null true || skip 'nothing can be traced here'
    mkdir vlock
    : >vlock/vlock.conf
    env -u VLOCK_CONFIG XDG_CONFIG_HOME="$PWD" strace -o trace -P "$PWD/vlock/vlock.conf" \
        -e 'inject=/^open:error=ENOENT' "$VLOCK_BIN" run "$K" -- true
    grep -q INJECTED trace
}
