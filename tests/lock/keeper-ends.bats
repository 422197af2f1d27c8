#!/usr/bin/env bats
# What ends a keeper, and whom it waits for. keepalive.bats and keeper-stop.bats have the usual cases.

load ../lib/helpers

setup_file() { start_store local; }

# keeper_is_at_work: only a keeper that has not begun to release its lock reports a stop.
keeper_is_at_work() {
    gives 75 stop -w 0 --yes "$K"
    until_true 30 has token.log 'stopped by'
}

@test "a keeper ignores TERM and HUP if its process is in the same session, even if that is not its caller" {
    background sleep 1000
    script=$!
    gives 0 acquire -t 1h --keep-alive="$script" --token-file token "$K"
    kill -TERM "$(keepers)"
    kill -HUP "$(keepers)"
    keeper_is_at_work
    kill "$script"
    await_keepers
    is_free "$K"
}

@test "a keeper ignores USR1 even from its own process" {
    shell=$BASHPID
    gives 0 acquire -t 1h --keep-alive="$shell" --token-file token "$K"
    kill -USR1 "$(keepers)"
    keeper_is_at_work
    end_keepers
}

is_paused() { "$VLOCK_BIN" status --json "$K" | jq -e '.pause.cause == "failure"'; }

@test "with --pause-unless-done, a stop ends with the lease although the script lives, and so does the keeper" {
    gives 0 acquire -t 3s --pause-unless-done 1d --keep-alive=$$ "$K"
    vlock stop -w 0 --yes "$K" # on a slow machine, the lease may have run out already
    await_keepers
    until_true 30 is_paused
    gives 0 run --during-pause "$K" -- true
}

# shellcheck disable=SC2016 # code for an inner shell
@test "a keeper waits for another user's step through the token file, also if that is acquire's stdout" {
    as_nobody=(setpriv --reuid 65534 --regid 65534 --clear-groups)
    "${as_nobody[@]}" true || skip 'only root can change its user'
    shared=$(mktemp -d)
    chmod 777 "$shared"
    install -d -m 1777 "$shared/locks"
    export VLOCK_URL=local:$shared/locks HOME=$shared
    cd "$shared"
    for output in '>token' '--token-file token >printed'; do
        rm -f token began cleaned
        background sleep 1000
        script=$!
        sh -c '"$VLOCK_BIN" acquire -t 1h --keep-alive="$1" "$K" '"$output" sh "$script"
        chmod 644 token
        background "${as_nobody[@]}" "$VLOCK_BIN" run --kill-after 10m --token-file token "$K" -- sh -c \
            'trap "\"$VLOCK_BIN\" owned $K && : >cleaned; exit 1" TERM; : >began; while :; do sleep 0.05 & wait; done'
        step=$!
        until_true 30 test -e began
        kill "$script"
        ends 79 "$step"
        [ -e cleaned ]
        await_keepers
    done
    rm -r "$shared"
}
