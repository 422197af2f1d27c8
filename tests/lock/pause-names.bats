#!/usr/bin/env bats
# vlock pause with the name of a program, whose job has got a longer name from vlock crontab.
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
