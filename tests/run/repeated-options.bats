#!/usr/bin/env bats
# A nested run warns of an option that only the holder of its lock can apply, unless the holder has it too.
# also on: valkey quorum
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# write_script OPTION...: ./script locks itself with these options, and prints `ran`.
write_script() { printf '%s\n' "eval \"\$(\"\$VLOCK_BIN\" script $* \$K) exit 1\"" 'echo ran' >script; }

@test "an option that the outer run has too gets no warning, also with another run in between" {
    local options=(--on-lost=warn --signal=INT --kill-after=3s --leave-children --once=1h --hold-for=1h --pause-on-failure=1h)
    on_quorum || options+=(--latest --serial=9 --preempt --pause-unless-done=1h)
    for option in "${options[@]}"; do
        K=$K+
        write_script "$option"
        gives 0 run "$option" "$K" -- sh -c 'sh script && "$VLOCK_BIN" run --reenter "$K" -- sh script'
        prints $'ran\nran'
        [ -z "$stderr" ]
    done
}

@test "an option with another value, or that only a run of another lock has, still gets its warning" {
    write_script --kill-after=9s --once=1h --on-lost=warn --leave-children
    gives 0 run --leave-children "$K-other" -- \
        "$VLOCK_BIN" run --kill-after=3s --once=1h --on-lost=stop "$K" -- sh script
    says {--kill-after,--on-lost,--leave-children}' has no effect'
    hides --once
}

@test "--pause-unless-done gets no warning under an acquire with the same pause" {
    on_quorum && skip 'a quorum has no such pause'
    take -t 1h --pause-unless-done 1d "$K"
    write_script --pause-unless-done 24h
    VLOCK_TOKEN=$TOKEN observe sh script
    prints ran
    [ -z "$stderr" ]
    write_script --pause-unless-done 2d
    VLOCK_TOKEN=$TOKEN observe sh script
    says '--pause-unless-done has no effect'
}
