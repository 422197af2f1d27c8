#!/usr/bin/env bats
# vlock pause with a name that may be wrong, such as that of a program whose job has got a longer name from vlock
# crontab.
# also on: valkey cluster quorum

load ../lib/helpers
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# run_converted_job: converts a line with the program $K, and runs it. Sets JOB to the name of its lock.
run_converted_job() {
    mkdir bin
    ln -s "$(type -P true)" "bin/$K"
    gives 0 crontab -u "$VLOCK_URL" <<<"@daily $K"
    LOGNAME=app PATH=$PWD/bin:$PATH sh -c "${output#*@daily }"
    JOB=$("$VLOCK_BIN" list -a --names "$K-*")
    [[ $JOB == "$K"-??????-app ]]
}

@test "pause of the program's name pauses it, but fails and names the job, until that is paused too" {
    run_converted_job
    gives 78 pause -q --for 1h "$K"
    says "'$JOB' is not"
    is_so "$K" .paused
    gives 78 pause --for 2h "$K" "other-$K"
    says "'$JOB' is not"
    gives 0 resume "$K"
    gives 78 pause --for 1h "$K"
    gives 0 pause --for 1h "$JOB"
    gives 0 pause --for 2h "$K"
}

@test "pause succeeds beside a converted job if the short name is in use, too" {
    run_converted_job
    take -t 1h "$K"
    gives 0 release --token "$TOKEN" "$K"
    gives 0 pause --for 1h "$K"
    gives 0 pause --for 2h "$K"
}

@test "pause succeeds beside other similar names, and beside a converted job under another prefix" {
    for name in "staging/$K" "$K-daily" "$K-20240101" "$K-db-5dc6b7-app" "x$K-5dc6b7"; do gives 0 run "$name" -- true; done
    gives 0 run --prefix other: "$K-5dc6b7-app" -- true
    gives 0 pause --for 1h "$K"
    gives 78 pause --prefix other: --for 1h "$K"
    says "'$K-5dc6b7-app' is not"
}

@test "pause names each converted job once, under the name of its program" {
    for name in "$K"-{a,b,used}-5dc6b7 "$K-used"; do gives 0 run "$name" -- true; done
    gives 78 pause --for 1h "$K"-{used,a,b}
    [ "$(grep -F 'but the job' <<<"$stderr" | cut -d "'" -f 1,2)" = "vlock: $K-a: paused, but the job '$K-a-5dc6b7
vlock: $K-b: paused, but the job '$K-b-5dc6b7" ]
    says 'vlock: locks paused: 3 of 3'
}

@test "pause looks for no converted job with --match, after a failure, or if a failed job has paused the short name" {
    gives 0 run "$K-5dc6b7" -- true
    take -t 1h "busy-$K"
    gives 75 pause -n --for 1h "$K" "busy-$K"
    hides 'but the job'
    gives 0 resume "$K"
    gives 0 pause --for 2h --match "$K"
    gives 0 resume "$K"
    take -t 1h "$K"
    gives 0 release --pause 1h --token "$TOKEN" "$K"
    gives 0 pause --for 2h "$K"
}

@test "a converted job counts as paused during a run with --during-pause" {
    ! on_quorum || skip 'a quorum has no --during-pause'
    gives 0 pause --for 1h "$K-5dc6b7"
    gives 0 run --during-pause "$K-5dc6b7" -- "$VLOCK_BIN" pause --for 1h "$K"
}

# bats test_tags=same
@test "a damaged lock hides no converted job from pause" {
    for name in "$K"-{111111,5dc6b7,ffffff}; do gives 0 run "$name" -- true; done
    for name in "$K"-{111111,ffffff}; do : >"${VLOCK_URL#local:}/$name"; done
    gives 78 pause --for 1h "$K"
    says "'$K-5dc6b7' is not"
}

@test "only a pattern that is given as NAME gets the warning that no job has run under it" {
    for name in "$K" "$K-*"; do
        take -t 1h "$name"
        gives 0 release --pause 1h --token "$TOKEN" "$name"
    done
    gives 0 pause --for 2h "$K"
    hides 'no job has run' 'never seen'
    gives 0 pause --for 10m --match "$K-*"
    hides 'no job has run'
    gives 0 pause --for 2h "$K-*"
    says 'no job has run'
}
