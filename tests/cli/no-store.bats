#!/usr/bin/env bats
# A command takes no lock in a store that others with the same command line would not share.

load ../lib/helpers

setup_file() { start_store local; }

NO_STORE=('no store is set' "for this user alone, add '-u local:'" "write 'url = valkey://HOST' into /etc/vlock/vlock.conf")

# with_system_file LINE...: lets `vlock` and `gives` see these lines as /etc/vlock/vlock.conf, and no VLOCK_URL.
with_system_file() {
    unshare -rm true 2>/dev/null || skip 'no mount namespace can stand in for /etc'
    unset VLOCK_URL
    mkdir -p etc/vlock
    cp /etc/passwd /etc/group etc
    printf '%s\n' "$@" >etc/vlock/vlock.conf
    # shellcheck disable=SC2317 # `gives` calls it
    vlock() {
        observe unshare -rm sh -c 'mount --bind etc /etc && mount -t tmpfs none /run/lock && exec "$@"' sh \
            "$VLOCK_BIN" "$@"
    }
}

# bats test_tags=quick
@test "without a store, a command runs nothing, exits with 78 and says how to name one" {
    unset VLOCK_URL
    for words in "run -n -E 0 -q $K touch ran" "acquire $K" "locked $K" "wait $K" "status $K" "history $K" list \
        "pause --for 1m $K" "resume $K" {stop,break,forget}" --yes $K" repair session \
        {owned,reacquire,release,'release --if-held'}" --token t $K" "extend --token t $K 1m"; do
        read -ra words <<<"$words"
        gives 78 "${words[@]}" </dev/null
        says "${NO_STORE[@]}"
    done
    [ ! -e ran ]
    gives 0 run -u local: "$K-$$" -- true
    [ -z "$stderr" ]
}

@test "the message for a missing store has three short lines, and is one object with --json" {
    unset VLOCK_URL
    gives 78 run job -- true
    (($(wc -l <<<"$stderr") == 3))
    not grep -Ev '^vlock: job: .{1,80}$' <<<"$stderr"
    gives 78 run --json job -- true
    jq -se 'length == 1 and .[0].error == "config" and (.[0].message | contains("One machine"))' <<<"$stderr"
}

@test "the advised directory keeps two users apart" {
    unshare -m true 2>/dev/null || skip 'only root can stand in for /var/lib'
    unset VLOCK_URL
    with_system_file 'url = local:'
    gives 78 locked "$K"
    [[ $stderr =~ \'url\ =\ (local:[^\']*)\'.*sudo\ (install.*) ]]
    # shellcheck disable=SC2016 # of the shell inside
    observe env "VLOCK_URL=${BASH_REMATCH[1]}" unshare -m sh -ec "mount -t tmpfs -o mode=755 none /var/lib
        ${BASH_REMATCH[2]/GROUP/4242}"'
        cd /
        as() { id=$1 && shift && HOME=/ setpriv --reuid=$id --regid=$id --groups=4242 "$VLOCK_BIN" "$@"; }
        as 4243 acquire -t 1h "$K" >/dev/null
        as 4244 run -n "$K" -- true'
    [ "$status" -eq 75 ]
}

@test "without a store, a script that locks itself ends with 78" {
    # shellcheck disable=SC2016 # of the script
    printf '%s\n' 'eval "$("$VLOCK_BIN" script "$K") exit 1"' 'touch ran' >script
    observe env -u VLOCK_URL sh script
    [ "$status" -eq 78 ]
    says "${NO_STORE[@]}"
    [ ! -e ran ]
}

@test "config and doctor say that no store is set, and config still shows the settings" {
    unset VLOCK_URL
    gives 0 config
    says "${NO_STORE[@]}"
    grep -qE '^url +\(none\)' <<<"$output"
    gives 78 doctor
    [[ $output == *'no store is set'*"do: for this user alone"*'/etc/vlock/vlock.conf'* ]]
}

@test "a token file names the store, so later commands need no other setting" {
    gives 0 acquire -t 10m --token-file f "$K"
    unset VLOCK_URL
    gives 0 run --token-file f "$K" -- true
    gives 0 release --token-file f "$K"
}

@test "without a store, the message names REDIS_URL or VALKEY_URL, but neither shows nor uses its value" {
    for variable in REDIS_URL VALKEY_URL; do
        observe env -u VLOCK_URL "$variable=unix://:secret@$PWD/socket" "$VLOCK_BIN" locked "$K"
        [ "$status" -eq 78 ]
        says 'no store is set' "does not read $variable"
        hides secret socket
    done
    REDIS_URL=unix://$PWD/socket gives 1 locked "$K"
    [ -z "$stderr" ]
}

@test "plain local: is refused in the system's file, however that file or its profile is chosen" {
    with_system_file 'url = local:' '[profile own]' 'url = local:'
    for words in "run $K touch ran" "run --config /etc/vlock/vlock.conf $K touch ran" "run -P own $K touch ran" \
        config 'config --check /etc/vlock/vlock.conf' crontab; do
        read -ra words <<<"$words"
        gives 78 "${words[@]}" <<<'@daily true'
        says /etc/vlock/vlock.conf: 'url = local:/var/lib/vlock'
    done
    [ ! -e ran ]
}

@test "plain local: works where one user has chosen it, and the system's file may name a directory" {
    with_system_file 'url = local:'
    gives 0 run -u local: "$K" -- true
    mkdir -p .config/vlock
    echo 'url = local:' >.config/vlock/vlock.conf
    gives 0 run "$K" -- true
    rm -r .config
    with_system_file "url = $STORE_URL"
    gives 0 run "$K" -- true
    [ -z "$stderr" ]
}

@test "config does not say that no store is set if one is, beside another error, or with --json" {
    gives 0 config
    hides 'no store is set'
    VLOCK_TTL=soon gives 78 config
    says VLOCK_TTL
    unset VLOCK_URL
    VLOCK_TTL=soon gives 78 config
    hides 'no store is set'
    gives 0 config --json
    [ -z "$stderr" ]
}
