#!/usr/bin/env bats
# run --hide-store: the command gets the variables of the lock, and the caller's settings.

load ../lib/helpers

setting_variables() { grep '^VLOCK_' | grep -vE '^VLOCK_(NAME|TOKEN|FENCE|TTL|HELD|TERMS)=' | sort; }

@test "with --hide-store, options and profiles do not change the VLOCK_* settings that the command inherits" {
    printf '%s\n' '[profile jobs]' "url = local:$PWD/locks" 'password = of-file' 'wait = 1m' 'cacert = /ca' |
        install -m 600 /dev/stdin conf
    export VLOCK_URL=local:$PWD/other VLOCK_PASSWORD=of-caller VLOCK_WAIT=1h
    gives 0 run --hide-store --config conf -P jobs --prefix shop: --user ann --insecure job -- env
    diff <(env | setting_variables) <(setting_variables <<<"$output")
    gives 0 -u "local:$PWD/locks" list -a --names
    prints shop:job
}

@test "a command that has the same store and prefix still finds the lock" {
    VLOCK_URL=local:$PWD/locks gives 0 run --hide-store job -- "$VLOCK_BIN" run -n --reenter job -- "$VLOCK_BIN" owned job
}

@test "with --hide-store, owned, extend and release still find the run's lock, but other commands use the caller's store" {
    echo "url = local:$PWD/other" | install -m 600 /dev/stdin conf
    cat >job <<'END'
for verb in owned reacquire; do "$VLOCK_BIN" $verb "$VLOCK_NAME"; done
"$VLOCK_BIN" extend "$VLOCK_NAME" 1h
"$VLOCK_BIN" owned --prefix else: "$VLOCK_NAME" || echo $?
"$VLOCK_BIN" run -n "$VLOCK_NAME" -- "$VLOCK_BIN" list --names
printenv VLOCK_TOKEN | "$VLOCK_BIN" release --token-file - "$VLOCK_NAME"
"$VLOCK_BIN" owned "$VLOCK_NAME" || echo $?
END
    unset VLOCK_URL
    for setting in "VLOCK_URL=local:$PWD/locks" "VLOCK_CONFIG=$PWD/conf"; do
        observe env "$setting" "$VLOCK_BIN" run --hide-store -u "local:$PWD/locks" --prefix shop: job -- sh -e job
        [ "$status" -eq 0 ]
        [ "$(grep -v shop: <<<"$output" | xargs)" = '1 job 1' ]
    done
}
