#!/usr/bin/env bats
# The settings for several servers: the Sentinels' login and --min-replicas; and --restart-grace.

load ../lib/helpers

URL=valkey+sentinel://b.test,a.test/locks

# conf LINE...: the configuration
conf() {
    (umask 077 && printf '%s\n' "$@" >conf)
    export VLOCK_CONFIG=conf
}

is_set() { [ "$(jq ".settings[\"$1\"].set" <<<"$output")" = "${2-true}" ]; }

@test "the Sentinels' login of a file belongs to the URL of that file" {
    conf "url = $URL" 'sentinel-user = watcher' 'sentinel-password = hunter2'
    gives 0 config --json -u redis+sentinel://a.test:26379,b.test/locks/2
    is_set sentinel-user
    is_set sentinel-password
    is_set password false
    hides hunter2
    for other in "$URL-2" "${URL/b.test/c.test}" "${URL/b.test/b.test,c.test}"; do
        gives 0 config --json -u "$other"
        is_set sentinel-user false
        is_set sentinel-password false
    done
    VLOCK_SENTINEL_PASSWORD_FILE=secret gives 0 config --json
    is_set sentinel-password false
    is_set sentinel-password-file
}

@test "the Sentinels' password is as secret as the server's" {
    VLOCK_SENTINEL_PASSWORD=hunter2 gives 0 config -u $URL
    hides hunter2
    gives 64 --sentinel-password=hunter2 -u $URL locked "$K"
    says 'use --sentinel-password-file or VLOCK_SENTINEL_PASSWORD'
    hides hunter2
    VLOCK_SENTINEL_PASSWORD_FILE=hunter2 gives 78 -u $URL locked "$K"
    says 'cannot read the password file' VLOCK_SENTINEL_PASSWORD_FILE
    hides hunter2
    conf 'sentinel-password = hunter2'
    chmod 640 conf
    gives 78 config
    says 'others can read this password'
}

@test "--min-replicas is a number, and needs a server" {
    for bad in x -1 256 ''; do gives 64 -u $URL --min-replicas="$bad" locked "$K"; done
    VLOCK_MIN_REPLICAS=x gives 78 -u $URL locked "$K"
    says "bad N 'x' in VLOCK_MIN_REPLICAS"
    gives 64 -u "local:$PWD" --min-replicas 1 run "$K" -- touch ran
    says 'needs a server'
    [ ! -e ran ]
    VLOCK_MIN_REPLICAS=1 gives 0 -u "local:$PWD" run "$K" -- true
    conf 'min-replicas = 2'
    gives 0 -u "local:$PWD" run "$K" -- true
    gives 0 config --json -u $URL
    is_set min-replicas
}

@test "--restart-grace is a DUR or 0, and a bad one is named with its source" {
    unset VLOCK_RESTART_GRACE
    for bad in 1x -1 none ''; do
        gives 64 -u $URL --restart-grace="$bad" locked "$K"
        says "bad DUR '$bad' in --restart-grace"
    done
    VLOCK_RESTART_GRACE=off gives 78 -u $URL locked "$K"
    says "bad DUR 'off' in VLOCK_RESTART_GRACE"
    conf 'restart-grace = soon'
    gives 78 config
    says "bad DUR 'soon' in restart-grace"
    for good in 0 25s; do
        conf "restart-grace = $good"
        gives 0 config
        grep -qE "^restart-grace +$good " <<<"$output"
    done
    gives 0 -u "local:$PWD" --restart-grace 1h run -n "$K" -- true
}
