#!/usr/bin/env bats
# Each part of the GitLab template shares its shell with the job's own lines, which may change IFS and options.
# bats file_tags=once

load ../lib/helpers
load ../lib/ci
load ../lib/queues

setup_file() { start_store valkey; }

teardown() {
    end_processes
    await_keepers
}

# write_part JOB [LINE...] -- [VARIABLE=VALUE...]: writes ./script and ./after_script for a job that extends JOB.
write_part() {
    python "$TESTS/tools/gitlab.py" "$TESTS/../packaging/gitlab/vlock.yml" "$@" VLOCK_NAME="$K" VLOCK_TTL=10m
}

# exits_with STATUS FILE: runs FILE under $JOB_SHELL after the lines $PRELUDE. Like GitLab's runner, it sets
# pipefail only in a shell that has it.
exits_with() {
    { echo "$PRELUDE" && sed '1s/set -o pipefail/(&) 2>\/dev\/null \&\& &/' "$2"; } >prepared
    observe "${JOB_SHELL[@]}" <prepared
    [ "$status" -eq "$1" ]
    [ "$1" != 0 ] || [ "${CI_JOB_STATUS-}" = failed ] || [ -z "$stderr" ]
}

check_lock_of_job() {
    local variable
    for variable in VLOCK_OPTIONAL=false VLOCK_PAUSE_{UNLESS_DONE,ON_FAILURE}=1d; do
        write_part .vlock '[ "$IFS" = "$own_ifs" ]' 'vlock run --owned "$VLOCK_NAME" -- "$STEP"' -- \
            "$variable" 'VLOCK_OPTIONS=--note a:b'
        STEP=true exits_with 0 script
        CI_JOB_STATUS=success exits_with 0 after_script
        is_free "$K"
        await_keepers
        STEP=false exits_with 1 script
        CI_JOB_STATUS=failed exits_with 0 after_script
        if [[ $variable == VLOCK_PAUSE_* ]]; then
            gives 0 resume "$K"
            says 'after a failure'
        fi
        is_free "$K"
        await_keepers
        no_token_left
    done
}

check_lock_of_pipeline() {
    write_part .vlock-acquire -- 'VLOCK_OPTIONS=--slots 2'
    exits_with 0 script
    exits_with 75 script
    write_part .vlock-check '[ "$IFS" = "$own_ifs" ]' '[ "$VLOCK_SLOT" = 1 ]' --
    mv script check
    exits_with 0 check
    write_part .vlock-release --
    exits_with 0 script
    is_free "$K"
    exits_with 79 check
    exits_with 79 script
}

# check_all_parts SHELL [ARGUMENT...]
check_all_parts() {
    local setting
    command -v "$1" || skip "there is no $1 here"
    JOB_SHELL=("$@")
    ln -s "$VLOCK_BIN" vlock
    PATH=$PWD:$PATH
    for setting in 'set -euf' $'set -euf; IFS="\n\t"' IFS=: IFS= 'readonly IFS'; do
        PRELUDE="$setting; own_ifs=\$IFS"
        echo "after: $setting"
        check_lock_of_job
        check_lock_of_pipeline
    done
}

@test "gitlab: each part works with a changed IFS and set -euf, under bash" { check_all_parts bash; }

@test "gitlab: each part works with a changed IFS and set -euf, under dash" { check_all_parts dash; }

@test "gitlab: each part works with a changed IFS and set -euf, under busybox" { check_all_parts busybox sh; }

# bats test_tags=all
@test "gitlab: each part works with a changed IFS and set -euf, under mksh" { check_all_parts mksh; }

# bats test_tags=all
@test "gitlab: each part works with a changed IFS and set -euf, under ksh" { check_all_parts ksh; }

# bats test_tags=all
@test "gitlab: each part works with a changed IFS and set -euf, under zsh as sh" { check_all_parts zsh --emulate sh; }
