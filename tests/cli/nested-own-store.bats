#!/usr/bin/env bats
# A nested command names its own store or prefix, and the run around it has another one only from the general files.
# shellcheck disable=SC2016,SC2317 # the nested scripts expand their own variables; for_each_shape calls check()

load ../lib/helpers
load ../lib/ci

setup_file() {
    start_store local
    make_action
}

# write FILE LINES: writes a private file. In LINES, ',' is a line end, and '@' begins the URL of a local store here.
write() { tr , '\n' <<<"${2//@/local:$PWD/}" | install -D -m 600 /dev/stdin "$1"; }

# use_files GENERAL OWN: writes the user's file and ./app.conf, and puts vlock into PATH.
use_files() {
    unset VLOCK_URL
    write .config/vlock/vlock.conf "$1"
    write app.conf "$2"
    mkdir -p bin
    ln -sf "$VLOCK_BIN" bin/vlock
    PATH=$PWD/bin:$PATH
}

# Each row: the general file, app.conf, how the script calls vlock, and what the message blames.
shapes() {
    cat <<'ROWS'
url=@general|url=@shop|vlock --config app.conf|app.conf:1 selects another store
url=@general|url=@shop|VLOCK_CONFIG=app.conf vlock|app.conf:1 selects another store
url=@general,[profile shop],url=@shop||VLOCK_PROFILE=shop vlock|VLOCK_PROFILE selects another store
url=@general,[profile fast],ttl=1h|url=@shop|vlock --config app.conf -P fast|app.conf:1 selects another store
url=@general,prefix=all:|prefix=shop:|vlock --config app.conf|app.conf:1 selects another prefix
url=@general,prefix=all:|prefix=|vlock --config app.conf|app.conf:1 selects another prefix
url=@general,prefix=all:|url=@shop,prefix=shop:|vlock --config app.conf|app.conf:1 selects another store
url=@general,prefix=all:,[profile shop],prefix=shop:||VLOCK_PROFILE=shop vlock|VLOCK_PROFILE selects another prefix
profile=live,[profile live],url=@general|profile=shop,[profile shop],url=@shop|vlock --config app.conf|app.conf:3 selects another store
url=@general,profile=live,[profile live],[profile shop],prefix=shop:|profile=shop|vlock --config app.conf|app.conf:1 selects another prefix
url=@general,profile=live,[profile live],prefix=live:,[profile shop]||vlock -P shop|-P selects another prefix
ROWS
}

# for_each_shape FUNCTION: calls FUNCTION with $CALL and $BLAMED of each shape, while a direct call holds the lock `deploy`.
for_each_shape() {
    local general own
    while IFS='|' read -r -u 4 general own CALL BLAMED; do
        echo "# $general | $own | $CALL"
        use_files "$general" "$own"
        sh -c "$CALL acquire -n -t 1h --token-file token deploy"
        "$1"
        gives 0 release --token-file token deploy
    done 4< <(shapes)
}

@test "a nested run whose own store or prefix is overridden exits with 78, and both fixes of its message work" {
    check() {
        local nested=(sh -c "$CALL run -n deploy -- touch ran")
        gives 78 run nightly -- "${nested[@]}"
        says "$BLAMED" --hide-store '-u URL'
        [ ! -e ran ]
        gives 75 run --hide-store nightly -- "${nested[@]}"
        gives 0 run -u "local:$PWD/general" nightly -- "${nested[@]}"
        [ -z "$stderr" ]
        rm ran
    }
    for_each_shape check
}

@test "the refusal and both fixes also hold under several runs" {
    check() {
        local nested=(sh -c "$CALL run -n deploy -- true")
        gives 78 run nightly -- vlock run middle -- "${nested[@]}"
        gives 75 run --hide-store nightly -- vlock run --hide-store middle -- "${nested[@]}"
        gives 0 run -u "local:$PWD/general" nightly -- vlock run middle -- "${nested[@]}"
        gives 0 run nightly -- vlock run -u "local:$PWD/general" middle -- "${nested[@]}"
    }
    for_each_shape check
}

@test "each command that would take a new lock is refused, and both fixes work for it" {
    use_files url=@general url=@shop
    gives 0 --config app.conf acquire -t 1h deploy
    for line in 'vlock acquire -n -t 1h deploy' 'vlock run -n --reenter deploy -- true' 'vlock run -n -l deploy -l other -- true' \
        'eval "$(vlock script -n deploy) exit 1"' 'vlock pause -n --for 1h deploy' \
        'answer=$(echo 1 acquire -n deploy | vlock session) && set -- $answer && exit "$2"' \
        'vlock run --owned nightly -- vlock run -n deploy -- true'; do
        echo "export VLOCK_CONFIG=app.conf; $line" | tee nested
        gives 78 run nightly -- sh nested
        says 'app.conf:1 selects another store'
        gives 1 locked deploy
        [[ $line == *--owned* ]] || gives 75 run --hide-store nightly -- sh nested
        gives 0 run -u "local:$PWD/general" nightly -- sh nested
        rm -r general
    done
}

@test "the action is refused on a runner that runs under a lock, and both fixes work for it" {
    command -v node >/dev/null || skip 'there is no node here'
    find_python
    use_files url=@general url=@shop
    runner=(env "VLOCK_CONFIG=$PWD/app.conf" "$PYTHON" "$TESTS/tools/github.py" "$ACTION" 'cp "$VLOCK_TOKEN_FILE" used' name=deploy)
    vlock run agent -- "${runner[@]}"
    [[ $output$stderr == *'app.conf:1 selects another store'* ]]
    [ ! -e used ]
    gives 0 run --hide-store agent -- "${runner[@]}"
    has used "local:$PWD/shop"
    gives 0 run -u "local:$PWD/general" agent -- "${runner[@]}"
    has used "local:$PWD/general"
    await_keepers
}

@test "with -u as the fix, the login of the general file still serves both commands" {
    start_server valkey --requirepass sesame
    use_files "url=unix://$SOCK,password=sesame" url=@shop
    gives 78 run nightly -- vlock --config app.conf run deploy -- true
    gives 0 run -u "unix://$SOCK" nightly -- vlock --config app.conf run deploy -- printenv VLOCK_URL
    prints "unix://$SOCK"
    echo "url = unix://:sesame@$SOCK" >.config/vlock/vlock.conf
    gives 78 run nightly -- vlock --config app.conf run deploy -- true
    hides sesame
    gives 0 run --hide-store nightly -- vlock --config app.conf run deploy -- true
    gives 0 run -u "unix://:sesame@$SOCK" nightly -- vlock --config app.conf run deploy -- true
}

@test "a prefix from the general file is refused also if the store is from the user's variable" {
    use_files prefix=all: prefix=shop:
    export VLOCK_URL=local:$PWD/general
    gives 78 run nightly -- vlock --config app.conf run deploy -- true
    gives 0 run --hide-store nightly -- vlock --config app.conf run deploy -- printenv VLOCK_PREFIX
    prints shop:
    gives 0 run -u "$VLOCK_URL" nightly -- vlock --config app.conf run deploy -- printenv VLOCK_PREFIX
    prints all:
}

@test "a step with its own file uses the lock of the run or script around it" {
    use_files url=@general,prefix=all: url=@shop,prefix=shop:
    echo 'eval "$(vlock script -n --config app.conf deploy) exit 1"' >locked
    for line in 'sh locked' 'vlock --config app.conf '{'owned deploy','extend deploy 5m','run -n --'{owned,reenter}' deploy -- true'}; do
        gives 0 run deploy -- sh -c "$line"
        gives 0 run nightly -- sh -ec "eval \"\$(vlock acquire -t 1h --format shell deploy)\"; $line; vlock release deploy"
    done
}

@test "a nested command follows a run whose store, prefix, profile or file the user has chosen" {
    use_files 'url=@general,[profile p],ttl=1h' url=@shop
    write ttl.conf ttl=1h
    for outer in "vlock -u local:$PWD/general" 'vlock --prefix p:' 'vlock -P p' 'vlock --config ttl.conf' \
        {"VLOCK_URL=local:$PWD/general",VLOCK_PROFILE=p,VLOCK_CONFIG=ttl.conf}' vlock'; do
        [ "$(sh -c "$outer run nightly -- vlock --config app.conf run deploy -- printenv VLOCK_URL")" = "local:$PWD/general" ]
    done
}

@test "a nested command runs if it would take the same lock when called directly, or has no choice of its own" {
    use_files 'url=@general,prefix=all:,profile=p,[profile p],[profile slow],ttl=1h' url=@general,prefix=all:,profile=slow
    write other/.config/vlock/vlock.conf 'profile=q,[profile q],url=@other,prefix=q:'
    for call in 'vlock --config app.conf' 'vlock -P slow' 'VLOCK_PROFILE=slow vlock'; do
        gives 0 run nightly -- sh -c "$call run deploy -- printenv VLOCK_URL VLOCK_PREFIX"
        prints "local:$PWD/general"$'\n'all:
    done
    use_files url=@general,prefix=all: url=@shop
    gives 0 run nightly -- env "HOME=$PWD/other" vlock run deploy -- printenv VLOCK_URL
    prints "local:$PWD/general"
    for call in "vlock -u local:$PWD/third" "VLOCK_URL=local:$PWD/third vlock"; do
        gives 0 run nightly -- sh -c "$call --config app.conf run deploy -- printenv VLOCK_URL"
        prints "local:$PWD/third"
    done
}
