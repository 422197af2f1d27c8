#!/usr/bin/env bats
# A planned wait prints nothing under cron, which would mail it. project/crontab-under-cron.bats has real crons.
# also on: valkey quorum
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# job LABEL WORD...: starts `env WORD...` in the environment of cron. Its stderr is ./said.LABEL.
job() {
    env -i PATH="$PATH" LOGNAME=app TEST_MARK="$TEST_MARK" VLOCK_URL="$VLOCK_URL" VLOCK_RESTART_GRACE=0 \
        ASAN_OPTIONS="${ASAN_OPTIONS-}" "${@:2}" </dev/null >/dev/null 2>"said.$1" 3>&- &
    JOBS+=($!)
}

all_jobs_succeed() { for pid in "${JOBS[@]}"; do ends 0 "$pid"; done; }

@test "a wait is silent under cron, but not behind ssh, in CI, in a container or a service, or with -v" {
    local run=("$VLOCK_BIN" run "$K" -- true)
    take -t 1h "$K"
    ln -s "$(command -v sh)" crond
    job cron-run "${run[@]}"
    job cron-wait "$VLOCK_BIN" wait "$K"
    job cron-sudo TERM=unknown ./crond -c '"$@"; exit' - "${run[@]}"
    until_true 30 shows "$K" '.waiting == 2'
    for variable in SSH_CONNECTION=a TERM=xterm TERM=unknown CI=true BUILD_NUMBER=1 TF_BUILD=True; do
        job $variable $variable "${run[@]}"
    done
    job runner CI=true ./crond -c '"$@"; exit' - "${run[@]}"
    job container env -u LOGNAME "${run[@]}"
    job verbose "$VLOCK_BIN" -v "${run[@]:1}"
    job json "$VLOCK_BIN" --json "${run[@]:1}"
    job service python3 -c 'import socket, subprocess, sys
journal, stream = socket.socketpair()
run = subprocess.Popen(sys.argv[1:], stderr=stream)
print(journal.recv(999), file=sys.stderr, flush=True)
sys.exit(run.wait())' "${run[@]}"
    for file in said.*=* said.{runner,container,verbose,json,service}; do until_true 30 has "$file" 'held by'; done
    gives 0 release --token "$TOKEN" "$K"
    all_jobs_succeed
    not grep . said.cron-*
}

@test "under cron, a wait for a pause and that of vlock pause are silent, but a wait that runs out is not" {
    take -t 1h "$K-held"
    for name in "$K"{,-free}; do gives 0 run "$name" -- true; done
    gives 0 pause --for 1h "$K"
    job run "$VLOCK_BIN" run "$K" -- true
    job pause "$VLOCK_BIN" pause --for 1h "$K-held" "$K-free"
    until_true 30 shows "$K" '.waiting == 1'
    until_true 30 shows "$K-held" '.waiting == 1'
    gives 0 release --token "$TOKEN" "$K-held"
    gives 0 resume "$K"
    all_jobs_succeed
    [ ! -s said.run ]
    not has said.pause waiting
    job late "$VLOCK_BIN" run -w 5s "$K-held" -- true
    ends 75 $!
    has said.late 'paused by'
}

@test "under cron, a run that waits for the lock of its own script still says so" {
    job own sh -c '"$0" acquire -t 1h --token-file token "$1" && "$0" run "$1" -- true; exit' "$VLOCK_BIN" "$K"
    until_true 30 has said.own 'name its token file'
    gives 0 release --token-file token "$K"
    all_jobs_succeed
}
