#!/usr/bin/env bats
# A lock that shell steps share: what the commands say and do when a step goes wrong.
# also on: valkey
# bats file_tags=quick

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

@test "the error for a missing token file does not guess why it is missing" {
    gives 0 acquire -t 10m --token-file token "$K"
    mkdir elsewhere
    cd elsewhere
    for command in release owned reacquire; do
        gives 66 $command --token-file token "$K"
        says "no token file 'token' in the working directory" "'vlock status'"
    done
}

@test "a token file that the user may not read is refused with 77" {
    gives 0 acquire -t 10m --token-file token "$K"
    chmod 000 token
    as=()
    ((EUID != 0)) || as=(setpriv --bounding-set '-dac_override,-dac_read_search')
    observe "${as[@]}" "$VLOCK_BIN" release --token-file token "$K"
    [ "$status" -eq 77 ]
    says 'only the user who acquired it'
}

# write_hook OPTION: writes ./hook, which sets an EXIT trap with `vlock release OPTION`, and then acquires $K.
write_hook() {
    cat >hook <<SH
set -e
export VLOCK_TOKEN_FILE=$PWD/hook.token
trap '"$VLOCK_BIN" release $1 "$K"' EXIT
"$VLOCK_BIN" acquire -t 60 -n --token-file "\$VLOCK_TOKEN_FILE" "$K"
SH
}

@test "the release trap of a script whose acquire failed does not release its caller's lock" {
    gives 0 acquire -t 60 --token-file stale "$K"
    gives 0 break --yes "$K"
    for option in --if-held ''; do
        write_hook "$option"
        for file in 'rm -f hook.token' ': >hook.token' 'cp stale hook.token'; do
            gives 0 run "$K" -- sh -c "$file; ! sh hook && '$VLOCK_BIN' owned $K"
            # shellcheck disable=SC2016 # an inner shell expands the quoted code
            observe sh -c 'eval "$("$0" acquire -t 1h --format shell "$K")"; '"$file"'
                ! sh hook && "$0" owned "$K" && "$0" release "$K"' "$VLOCK_BIN"
            [ "$status" -eq 0 ]
        done
    done
}

@test "release without a token suggests vlock break, but release with a missing token file does not" {
    take -t 1h "$K"
    gives 66 release "$K"
    says "use 'vlock break'"
    gives 66 release --token-file missing "$K"
    hides break
}
