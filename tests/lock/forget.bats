#!/usr/bin/env bats
# vlock forget removes the recorded results of a lock's runs, and nothing else.
# also on: valkey! quorum! cluster sentinel dragonfly

load ../lib/helpers

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

status_json_has() { "$VLOCK_BIN" status --json "${2:-$K}" | jq -e "$1" >/dev/null; }

# answer_forget_prompt STATUS KEYS: runs vlock forget on a wide terminal, types KEYS at its prompt, and expects
# STATUS. The terminal's output is in ./screen.
answer_forget_prompt() {
    rm -f keys screen
    mkfifo keys
    SHELL=/bin/sh setpriv --pdeathsig KILL script -qefc "stty cols 200; exec '$VLOCK_BIN' forget -q $K" /dev/null \
        <keys >screen 2>&1 3>&- &
    exec 7>keys
    until_true 20 has screen 'forget it? [y/N]'
    echo "$2" >&7
    ends "$1" $!
    exec 7>&-
}

@test "after forget a run with --once runs again, and that of another lock does not" {
    for name in "$K" "$K-other"; do gives 0 run --once 1h --note first "$name" -- true; done
    gives 0 forget --yes "$K"
    says 'forgotten: last run: ' 'exit 0 (first)' 'forgotten: last success: ' '--once: was done until'
    status_json_has '[.last_run, .last_success] == [null, null]'
    gives 0 run --once 1h "$K" -- echo ran
    prints ran
    gives 0 run --once 1h "$K-other" -- echo ran
    prints ''
    status_json_has '.last_run.note == "first"' "$K-other"
}

@test "forget touches neither the holder nor the fence" {
    gives 3 run "$K" -- sh -c 'exit 3'
    take -t 1h "$K"
    gives 75 run -n "$K" -- true
    fence=$("$VLOCK_BIN" status --json "$K" | jq .fence)
    gives 0 forget -q --yes "$K"
    [ -z "$stderr" ]
    status_json_has ".fence == $fence and .last_run == null and (.skips // 0) == 0"
    gives 0 release --token "$TOKEN" "$K"
    gives 0 run "$K" -- printenv VLOCK_FENCE
    ((output > fence))
}

@test "forget shows what it will remove, and removes it only after a yes" {
    gives 0 forget "$K" </dev/null
    says 'nothing to forget'
    gives 3 run --note first "$K" -- sh -c 'exit 3'
    gives 64 forget "$K" </dev/null
    says 'exit 3 (first)' --yes
    answer_forget_prompt 75 n
    has screen 'exit 3 (first)'
    has screen 'nothing was forgotten'
    status_json_has '.last_run.status == 3'
    answer_forget_prompt 0 y
    status_json_has '.last_run == null'
}
