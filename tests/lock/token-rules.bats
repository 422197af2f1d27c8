#!/usr/bin/env bats
# What acquire demands before it takes a lock, what it does with VLOCK_TOKEN_FILE, and whose lock a script may free.
# also on: valkey quorum! cluster sentinel
# shellcheck disable=SC2016,SC2030,SC2031 # code for an inner shell; each test has its own variables

load ../lib/helpers
load ../lib/recipes

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# bats test_tags=quick
@test "acquire without a TTL or a keeper exits with 64, shows both in one line, and leaves nothing" {
    for option in -n --token-file=token --format=json --shared; do
        [ $option != --shared ] || ! on_quorum || continue
        VLOCK_TOKEN_FILE=token gives 64 acquire $option "$K"
        says '--keep-alive=$$' '-t 1h'
        hides VLOCK_TTL
        [[ $stderr != *$'\n'* && ! -e token ]]
        prints ''
    done
    gives 64 run -t 1h "$K-outer" -- "$VLOCK_BIN" acquire "$K"
    is_free "$K"
}

@test "VLOCK_TTL or a configured ttl is enough for acquire, and whatever renews keeps the default" {
    install -m 600 /dev/stdin conf <<<'ttl = 2h'
    gives 0 acquire --json --config conf "$K-conf"
    jq -e '.ttl_ms == 7200000' <<<"$output"
    VLOCK_TTL=1h gives 0 acquire --json "$K-variable"
    jq -e '.ttl_ms == 3600000' <<<"$output"
    gives 0 acquire --json --keep-alive $$ "$K"
    jq -e '.ttl_ms == 60000' <<<"$output"
    gives 0 release --token "$(jq -r .token <<<"$output")" "$K"
    gives 0 run "$K" -- printenv VLOCK_TTL
    prints 60s
    gives 0 session <<<"1 acquire $K"
    [[ $output == '1 0 acquired '*" 60000 $K" ]]
    await_keepers
}

@test "acquire refuses -E 0, even for a free lock" {
    gives 64 acquire -t 1h -n -E 0 "$K"
    says 'go on without the lock' 'status 75'
    is_free "$K"
    take -t 1h -n -E 1 "$K"
    gives 1 acquire -t 1h -n -E 1 "$K"
}

# bats test_tags=quick
@test "acquire prints the token, and also writes a missing or empty VLOCK_TOKEN_FILE" {
    : >empty
    for file in missing empty; do
        export VLOCK_TOKEN_FILE=$file
        gives 0 acquire -t 1h "$K"
        [[ -n $output && -z $stderr ]]
        grep -qxF "token=$output" $file
        [ "$(stat -c %a $file)" = 600 ]
        gives 0 run --owned "$K" -- true
        gives 0 release "$K"
        [ ! -e $file ]
    done
    gives 0 acquire -t 1h --format json "$K"
    grep -qxF "token=$(jq -r .token <<<"$output")" empty
}

@test "--token-file, and a redirection into the same file, come before VLOCK_TOKEN_FILE" {
    export VLOCK_TOKEN_FILE=token
    gives 0 acquire -t 1h --token-file named "$K-named"
    [ ! -e token ]
    "$VLOCK_BIN" acquire -t 1h "$K" >token
    gives 0 release --token "$(<token)" "$K"
}

@test "acquire leaves the VLOCK_TOKEN_FILE of another lock, prefix or store alone" {
    for other in "$K-other" "--prefix other: $K" "-u local:$PWD/other $K"; do
        rm -f token
        # shellcheck disable=SC2086 # several words
        gives 0 acquire -t 1h --token-file token $other
        cp token before
        VLOCK_TOKEN_FILE=token take -t 1h "$K"
        [ -z "$stderr" ]
        cmp token before
        VLOCK_TOKEN_FILE=token VLOCK_TOKEN=$TOKEN gives 0 release --prefix '' "$K"
        cmp token before
    done
}

@test "acquire gives 65 for an old token of the same lock in VLOCK_TOKEN_FILE, and --token-file replaces it" {
    export VLOCK_TOKEN_FILE=token
    take -t 1h "$K"
    gives 75 acquire -t 1h "$K"
    says deadlock
    VLOCK_TOKEN_FILE=other gives 0 release --token "$TOKEN" "$K"
    for lock in "$K" "--any=$K-first,$K"; do
        gives 65 acquire -t 1h "$lock"
        says 'VLOCK_TOKEN_FILE has an old token' --token-file
        prints ''
    done
    is_free "$K"
    has token "$TOKEN"
    gives 0 acquire -t 1h --token-file token "$K"
    gives 0 release "$K"
}

@test "a token that appears in VLOCK_TOKEN_FILE while acquire waits stays there" {
    for name in "$K" "$K-other"; do
        gives 0 acquire -t 1h --token-file appears "$name"
        if [ "$name" = "$K" ]; then TOKEN=$(sed -n s/^token=//p appears); else take -t 1h "$K"; fi
        VLOCK_TOKEN_FILE=token background "$VLOCK_BIN" acquire -t 1h "$K"
        until_true 30 has_waiter "$K"
        cp appears token
        gives 0 release --token "$TOKEN" "$K"
        if [ "$name" = "$K" ]; then
            ends 65 $!
            is_free "$K"
        else
            ends 0 $!
            held_by "$K" "$(<out)"
        fi
        cmp appears token
        rm appears token
        [ -z "$(find . -name '.token*')" ]
    done
}

@test "acquire takes no second share beside the one in VLOCK_TOKEN_FILE, which its release would free" {
    ! on_quorum || skip 'a quorum has no shares'
    export VLOCK_TOKEN_FILE=token
    take -t 1h --shared "$K"
    gives 65 acquire -t 1h --shared "$K"
    says 'another holder' 'unset it'
    gives 0 release "$K"
    is_free "$K"
}

@test "acquire takes no lock if later commands could not read VLOCK_TOKEN_FILE" {
    printf 'some\nnotes\n' >notes
    VLOCK_TOKEN_FILE=notes gives 65 acquire -t 1h "$K"
    says 'not a token file' 'unset VLOCK_TOKEN_FILE'
    VLOCK_TOKEN_FILE=missing/token gives 73 acquire -t 1h "$K"
    says 'unset VLOCK_TOKEN_FILE'
    take -t 1h "$K-other"
    VLOCK_TOKEN_FILE=$TOKEN gives 78 acquire -t 1h "$K"
    hides "$TOKEN"
    [ ! -e "$TOKEN" ]
    is_free "$K"
}

@test "a missing, empty or stale VLOCK_TOKEN_FILE never falls back on the caller's VLOCK_TOKEN" {
    gives 0 acquire -t 1h --token-file old "$K"
    gives 0 break --yes "$K"
    gives 0 acquire -t 1h --format shell "$K"
    eval "$output"
    for scene in missing=66 empty=66 stale=79; do
        for command in "release $K" "extend --replace $K 1s" "reacquire -t 1s $K"; do
            : >empty && cp old stale
            # shellcheck disable=SC2086 # several words
            VLOCK_TOKEN_FILE=${scene%=*} gives "${scene#*=}" $command
        done
    done
    ttl_between "$K" 3000000 3600000
}

# bats test_tags=quick
@test "a plain release inside a run, a step or a locked script leaves that lock held" {
    tries='"$VLOCK_BIN" release --if-held "$K" && { "$VLOCK_BIN" release "$K"; [ $? = 66 ]; } && "$VLOCK_BIN" owned "$K"'
    gives 0 run "$K" -c "$tries"
    says 'belongs to the run around this command'
    echo 'eval "$("$VLOCK_BIN" script "$K") exit 1"; '"$tries" >locked
    observe sh locked
    [ "$status" -eq 0 ]
    gives 0 acquire -t 1h --token-file token "$K"
    gives 0 run --token-file token "$K" -c "$tries"
    gives 0 run --token-file token "$K" -- "$VLOCK_BIN" release --if-held --token-file token "$K"
    gives 0 owned --token-file token "$K"
}

@test "the advice of that refusal frees the lock of the run early, and so does --token, also with --hide-store" {
    mkdir bin && ln -s "$VLOCK_BIN" bin/vlock
    PATH=$PWD/bin:$PATH
    gives 66 run "$K" -- vlock release "$K"
    advice=${stderr##*name its token: }
    store=$VLOCK_URL
    for line in "${advice/NAME/$K}" 'vlock release --token "$VLOCK_TOKEN" "$K"'; do
        gives 0 run "$K" -c "$line"' && ! vlock locked "$K"'
        observe env -u VLOCK_URL vlock run -u "$store" --hide-store "$K" -c "$line"
        [ "$status/$stderr" = 0/ ]
    done
}

@test "inside a step, that refusal advises a release after the step" {
    gives 0 acquire -t 1h --token-file token "$K"
    gives 66 run --token-file token "$K" -- "$VLOCK_BIN" release "$K"
    says 'release it after this step'
    hides printenv
}

@test "an early release of a run's lock first ends a --reenter run under it" {
    cat >job <<'END'
"$VLOCK_BIN" run --reenter "$K" -c 'trap "\"$VLOCK_BIN\" locked \"$K\" && touch ended-under-lock; exit" TERM
    touch began; while :; do sleep 0.05; done' &
until [ -e began ]; do sleep 0.05; done
"$VLOCK_BIN" release --token "$VLOCK_TOKEN" "$K" && test -e ended-under-lock
END
    gives 0 run "$K" -- sh job
}

@test "a release by --token removes the file that acquire has written for VLOCK_TOKEN_FILE, and no other" {
    export VLOCK_TOKEN_FILE=$PWD/token
    for _ in first second; do
        gives 0 acquire -t 1h "$K"
        own=$output
        gives 0 acquire -t 1h "$K-other"
        gives 0 release --token "$output" "$K-other"
        [ -e token ]
        gives 0 release --token "$own" "$K"
        [ ! -e token ]
    done
}

@test "acquire says why the VLOCK_TTL of another lock does not count" {
    VLOCK_TTL=10m gives 64 run "$K" -- "$VLOCK_BIN" acquire "$K-other"
    says 'VLOCK_TTL is that of another lock' '-t TTL'
}

@test "a token file with the sticky bit opens" {
    gives 0 acquire -t 1h --token-file token "$K"
    chmod +t token
    export VLOCK_TOKEN_FILE=token
    gives 0 run --owned "$K" -- true
    gives 0 release "$K"
    [ ! -e token ]
}

@test "after a keeper has released the lock, later commands name its process as a cause, and not the TTL" {
    sh -c '"$VLOCK_BIN" acquire --keep-alive=$$ --token-file token "$K"; :'
    await_keepers
    for command in "run $K true" "extend $K 1m" "reacquire $K" "release $K"; do
        # shellcheck disable=SC2086 # several words
        gives 79 --token-file token $command
        says 'released already' "--keep-alive' when its process exited"
        hides 'a longer -t'
    done
}

@test "a token in VLOCK_TOKEN_FILE that keeps acquire out gives 75, also if only one of the two is a share" {
    ! on_quorum || skip 'a quorum has no shares'
    export VLOCK_TOKEN_FILE=token
    for kinds in --shared:-q -q:--shared; do
        take -t 1h "${kinds%:*}" "$K"
        gives 75 acquire -t 1h "${kinds#*:}" "$K"
        says 'shell'
        gives 0 release "$K"
    done
}

@test "acquire --any passes over the lock of VLOCK_TOKEN_FILE, and leaves that file alone" {
    export VLOCK_TOKEN_FILE=token
    take -t 1h "$K"
    cp token before
    gives 0 acquire -n -t 1h --json --any "$K-first,$K"
    held_by "$K-first" "$(jq -r .token <<<"$output")"
    held_by "$K" "$TOKEN"
    cmp token before
}

# bats test_tags=same
@test "acquire writes nothing into a VLOCK_TOKEN_FILE that is a descriptor" {
    : >token
    VLOCK_TOKEN_FILE=/dev/fd/7 take -t 1h "$K" 7<>token
    held_by "$K" "$TOKEN"
    [ ! -s token ]
}

# bats test_tags=same
@test "on a terminal, acquire advises --token-file only if it has printed a bare token and kept it nowhere" {
    on_terminal() { observe python3 "$TESTS/tools/screen.py" 80 "$VLOCK_BIN" acquire -n -t 1h "$@"; }
    on_terminal "$K"
    says 'use --token-file'
    on_terminal "$K"
    [ "$status" -eq 75 ]
    hides 'use --token-file'
    for option in --token-file=token --format=shell; do
        on_terminal $option "$K$option"
        [ "$status/$stderr" = 0/ ]
    done
    VLOCK_TOKEN_FILE=variable on_terminal "$K-variable"
    [ "$status/$stderr" = 0/ ]
}

# bats test_tags=same
@test "if the token file is missing, release gives the advice that fits the way in which it was named" {
    VLOCK_TOKEN_FILE=missing gives 66 release "$K"
    says 'set VLOCK_TOKEN_FILE before the acquire'
    VLOCK_TOKEN=callers VLOCK_TOKEN_FILE=missing gives 66 release "$K"
    says 'only if you unset VLOCK_TOKEN_FILE'
    VLOCK_TOKEN=callers gives 66 release --token-file missing "$K"
    says 'the same absolute path' --if-held
    gives 66 release --token-file "$PWD/missing" "$K"
    says --if-held 'the same --token-file'
}

@test "inside a run, release --pause needs no token, and --if-held does nothing even with one" {
    gives 0 run "$K" -c '"$VLOCK_BIN" release --if-held --token "$VLOCK_TOKEN" "$K" && "$VLOCK_BIN" owned "$K"'
    gives 0 run "$K" -- "$VLOCK_BIN" release --pause 1h "$K"
    gives 75 run -n "$K" -- true
    says 'after a failure'
}

# bats test_tags=same
@test "a release by --token that cannot reach the store keeps the token in VLOCK_TOKEN_FILE" {
    VLOCK_TOKEN_FILE=token take -t 1h "$K"
    VLOCK_TOKEN_FILE=token gives 69 release -u "unix://$PWD/absent" --connect-timeout 1ms --token "$TOKEN" "$K"
    has token "$TOKEN"
}
