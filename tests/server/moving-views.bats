#!/usr/bin/env bats
# While a cluster can read only part of a lock, status, list and resume must report that instead of a false success.

load ../lib/helpers
load ../lib/queues
load ../lib/holders

# Check only the exit status after this: with such short timeouts, the message may be about a timeout.
gives_with_short_timeouts() { gives "$1" "${@:2}" --reply-timeout 500ms --connect-timeout 500ms; }

@test "list --late exits with 69 during a slot migration or a shard outage, and status does if a share's keys are split" {
    start_cluster --replicas 0
    use_rig
    other=$(rig name-on "$(rig primaries | grep -vx "$(rig primary "$K")" | head -n 1)" other)
    gives 0 run --once @monthly "$other" true
    gives 0 run --once @monthly "$K" true
    gives 0 list --late 1h
    rig begin-move "$K" >/dev/null
    gives 69 list --late 1h
    says 'moving its slot'
    rig move-key "$(rig unmoved "$K" | grep ':fence$')"
    gives 69 list --late 1h
    rig end-move "$K"

    take --slots 2 -t 10m "$K"
    rig begin-move "$K" >/dev/null
    gives 0 status --json "$K"
    jq -e '.partial and .holders[0].slot == 1' <<<"$output"
    rig move-key "$K"
    gives 69 status "$K"
    says 'the cluster is moving the key'
    gives_with_short_timeouts 69 list --late 1h
    rig end-move "$K"
    gives 0 list --late 1h

    rig kill "$(rig primary "$K")"
    gives_with_short_timeouts 69 list --late 1h
}

@test "resume exits with 69 if a slot migration hides the pause of a --during-pause run" {
    start_cluster --replicas 0
    use_rig
    gives 0 pause --for 1h "$K"
    enter R --during-pause -t 1h "$K"
    rig begin-move "$K" >/dev/null
    rig move-key "$K"
    is_so "$K" '.partial and .held'
    gives 69 resume "$K"
    says 'nothing was resumed'
    gives 69 resume --match "$K"
    rig end-move "$K"
    leave R
    is_so "$K" .paused
    gives 0 resume "$K"
    is_free "$K"
}

@test "resume answers as usual while a moving slot has the lock and its record on one node" {
    start_cluster --replicas 0
    use_rig
    enter H -t 1h "{$K}held"
    gives 0 pause --for 1h "$K"
    enter R --during-pause -t 1h "$K"
    rig begin-move "$K" >/dev/null
    gives 0 resume "{$K}held"
    says 'there is no pause'
    gives 75 resume "$K"
    rig end-move "$K"
    leave H R
}

@test "a step inside a run has the run's fence while the slot moves" {
    start_cluster --replicas 0
    use_rig
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    background "$VLOCK_BIN" run -t 1h "$K" -c 'printenv VLOCK_FENCE >outer
        until [ -e moved ]; do sleep 0.05; done
        "$VLOCK_BIN" run --reenter "$VLOCK_NAME" -- printenv VLOCK_FENCE >inner; : >stepped'
    holder=$!
    until_true 30 test -s outer
    rig begin-move "$K" >/dev/null
    rig move-key "$K"
    touch moved
    until_true 30 test -e stepped
    rig end-move "$K"
    cmp outer inner
    ends 0 $holder
}

@test "a --reenter step that starts during a slot migration gets the acquire's fence, and survives the migration" {
    start_cluster --replicas 0
    use_rig
    gives 0 acquire -t 1h --token-file token "$K"
    gives 0 status --json "$K"
    fence=$(jq .fence <<<"$output") token=$(value_of "$K")
    rig begin-move "$K" >/dev/null
    rig move-key "$K"
    VLOCK_TOKEN_FILE=$PWD/token enter file --reenter "$K"
    VLOCK_TOKEN=$token VLOCK_NAME=$K VLOCK_FENCE=$fence enter variable --reenter "$K"
    VLOCK_TOKEN=$token enter bare --reenter "$K"
    rig end-move "$K"
    for step in file variable bare; do
        leave $step
        [ ! -s err.$step ]
        [ $step = bare ] || [ "$(variable $step VLOCK_FENCE)" = "$fence" ]
    done
}

@test "a step keeps its fence if the slot begins to move between its first two requests" {
    start_cluster --replicas 0
    use_rig
    take -t 1h "$K"
    VLOCK_TOKEN=$TOKEN gives 0 run --owned "$K" -- printenv VLOCK_FENCE # also loads the scripts
    fence=$output
    PORT=$(rig primary "$K") start_proxy
    rule hold "$(joined peek | sha1sum | cut -c-40)"
    VLOCK_TOKEN=$TOKEN background "$VLOCK_BIN" -u "$PROXY_URL" run --reply-timeout 10m --owned "$K" \
        -c 'printenv VLOCK_FENCE; until [ -e moved ]; do sleep 0.05; done'
    step=$!
    until_true 30 has "$PROXY/log" fired
    rig begin-move "$K" >/dev/null
    rig move-key "$K"
    touch "$PROXY/go"
    until_true 30 test -s out -o -s err
    rig end-move "$K"
    touch moved
    ends 0 $step
    [ "$(cat out err)" = "$fence" ]
}

@test "a step that began during a slot migration notices a later grant to the same token" {
    start_cluster --replicas 0
    use_rig
    gives 0 acquire -t 1h --token mine --token-file token "$K"
    rig begin-move "$K" >/dev/null
    rig move-key "$K"
    VLOCK_TOKEN_FILE=$PWD/token enter S --reenter "$K"
    stop_them S
    rig end-move "$K"
    gives 0 break --yes "$K"
    gives 0 acquire -t 1h --token mine "$K"
    go_on S
    rm hold.S
    goes 79 S
}

@test "a slot migration hides a bare token's TTL: a step renews for it afterwards, and --recover exits with 69" {
    start_cluster --replicas 0
    use_rig
    take -t 2h "$K"
    export VLOCK_TOKEN=$TOKEN
    gives 0 extend --replace "$K" 10m
    rig begin-move "$K" >/dev/null
    rig move-key "$K"
    enter S --owned "$K"
    rig end-move "$K"
    leave S
    ttl_between "$K" 3600000 7200000
    gives 0 extend --replace "$K" 1ms
    until_true 30 is_free "$K"
    rig begin-move "$K" >/dev/null
    gives 69 reacquire --recover "$K"
    rig end-move "$K"
    gives 0 reacquire --recover "$K"
}
