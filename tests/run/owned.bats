#!/usr/bin/env bats
# run --owned and run --token-file run a command (a step) under a lock that the given token already holds, or not at
# all.
# also on: valkey cluster sentinel quorum!
# shellcheck disable=SC2016,SC2030,SC2031 # an inner shell expands the quoted code; each test has its own variables
# bats file_tags=quick,both

load ../lib/helpers
load ../lib/trees

setup_file() { start_store "$(store_of_this_file)"; }

# acquire_with_token_file [OPTION...]: acquires $K into the file `token`, and its token into $TOKEN.
acquire_with_token_file() {
    gives 0 acquire -t 1h --token-file token "$@" "$K"
    TOKEN=$(sed -n 's/^token=//p' token)
}

# each_token_form_gives STATUS CMD...: runs CMD as a step with each way of passing the token, and expects STATUS.
each_token_form_gives() {
    local wanted=$1
    shift
    gives "$wanted" run --token-file token "$K" -- "$@"
    gives "$wanted" run --token-file /dev/fd/7 "$K" -- "$@" 7<token
    VLOCK_TOKEN_FILE=token gives "$wanted" run --owned "$K" -- "$@"
    VLOCK_TOKEN=$TOKEN gives "$wanted" run --owned "$K" -- "$@"
    MINE=$TOKEN gives "$wanted" run --owned --token-env MINE "$K" -- "$@"
    VLOCK_TOKEN=$TOKEN gives "$wanted" run --owned --reenter -q -n -E 0 "$K" -- "$@"
}

# bats test_tags=asan
@test "a step runs under its token's lock, says nothing, and leaves the lock held" {
    acquire_with_token_file
    each_token_form_gives 4 sh -c '[ "$VLOCK_TOKEN" = "$0" ] && "$VLOCK_BIN" run --owned "$K" -- sh -c "exit 4"' "$TOKEN"
    gives 0 run --token-file token "$K" -- printenv VLOCK_TTL
    prints 1h
    [ -z "$stderr" ]
    gives 0 release --token-file token "$K"
}

@test "a step with an expired token exits with 79, whether the lock is now free or held by another" {
    acquire_with_token_file
    gives 0 extend --token-file token --replace "$K" 10ms
    until_true 30 is_free "$K"
    each_token_form_gives 79 touch ran
    says 'not run' 'it has expired'
    gives 0 acquire -t 1h --token-file other "$K"
    each_token_form_gives 79 touch ran
    says 'held by'
    gives 0 release --token-file other "$K"
    each_token_form_gives 79 touch ran
    [ ! -e ran ]
    is_free "$K"
}

@test "without a token for this lock the status is 66, and nothing is acquired" {
    gives 66 run --owned -n -E 0 "$K" -- touch ran
    says 'no token'
    gives 66 run --token-file missing "$K" -- touch ran
    says missing
    VLOCK_TOKEN_FILE=missing gives 66 run --owned "$K" -- touch ran
    says "'missing' is missing"
    gives 66 run "$K-outer" -- "$VLOCK_BIN" run --owned "$K" -- touch ran
    acquire_with_token_file
    gives 65 run --token-file token "$K-other" -- touch ran
    VLOCK_TOKEN_FILE=token gives 66 run --owned "$K-other" -- touch ran
    gives 65 run --token-file token --prefix other: "$K" -- touch ran
    VLOCK_TOKEN_FILE=token gives 79 run --owned --prefix other: "$K" -- touch ran
    [ ! -e ran ]
}

@test "with --token-file, inherited tokens for the same lock are ignored, but those for other locks still work" {
    acquire_with_token_file
    cp token stale
    gives 0 release --token-file token "$K"
    acquire_with_token_file
    VLOCK_TOKEN=$TOKEN VLOCK_TOKEN_FILE=token gives 79 run --token-file stale "$K" -- touch ran
    gives 79 run --token-file token "$K" -- "$VLOCK_BIN" run --token-file stale "$K" -- touch ran
    [ ! -e ran ]
    gives 0 acquire -t 1h --token-file second "$K-second"
    VLOCK_TOKEN_FILE=second gives 4 run --token-file token "$K" -- \
        "$VLOCK_BIN" run --owned "$K-second" -- "$VLOCK_BIN" run --owned "$K" -- sh -c 'exit 4'
}

@test "the token file gives the step its store and prefix, unless others can write it" {
    acquire_with_token_file --prefix ci:
    unset VLOCK_URL
    gives 0 run --token-file token "$K" -- "$VLOCK_BIN" owned "$K"
    [ -z "$stderr" ]
    chmod g+w token
    gives 77 run --token-file token --prefix ci: "$K" -- touch ran
    [ ! -e ran ]
}

@test "a break stops the step, and a release waits for its end" {
    for end in 'break --yes' 'release --token-file token'; do
        acquire_with_token_file
        without began
        supervised "$VLOCK_BIN" run --token-file token "$K" -- sh -c 'setsid sleep 300 & echo $! >child; : >began; wait'
        until_true 30 test -e began
        # shellcheck disable=SC2086 # split into words on purpose
        gives 0 $end "$K"
        [[ $end == break* ]] || is_no_more "$(<child)"
        ends 79 "$MAIN"
        nothing_left
    done
}

@test "a step in the background ends before the run around it releases the lock" {
    gives 0 run --leave-children "$K" -- sh -c '
        "$VLOCK_BIN" run --owned "$K" -- sh -c "echo \$\$ >child; : >began; exec sleep 300" >/dev/null 2>&1 &
        until [ -e began ]; do sleep 0.05; done'
    says 'step running under its lock'
    is_no_more "$(<child)"
    is_free "$K"
}

# bats test_tags=same
@test "--once, --hold-for and -l are refused with --owned or --token-file, and the error names the option as typed" {
    acquire_with_token_file
    gives 64 run --token-file token --once day "$K" -- touch ran
    says '--once and --token-file'
    gives 64 run --owned --hold-for 1h "$K" -- touch ran
    says '--hold-for and --owned'
    gives 64 run --owned -l "$K" -l other -- touch ran
    hides --reenter
    [ ! -e ran ]
}

@test "a step exits with 66 if VLOCK_TOKEN holds a whole token file, and does not print it" {
    gives 0 acquire -t 1h --token-file token "$K"
    VLOCK_NAME=other VLOCK_TOKEN=$(<token) gives 66 run --owned "$K" -- touch ran
    says 'not run: VLOCK_TOKEN holds the content of a token file'
    hides vl1:
    [ ! -e ran ]
}

@test "a step exits with 64 if its --kill-after does not fit into the TTL of its token file" {
    gives 0 acquire -t 10m --token-file token "$K"
    VLOCK_TTL=10h VLOCK_TOKEN_FILE=token gives 64 run --owned --kill-after 1h "$K" -- touch ran
    says --kill-after
    [ ! -e ran ]
    gives 0 owned --token-file token "$K"
}
