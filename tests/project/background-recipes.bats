#!/usr/bin/env bats
# The manual's lines for a job that detaches work, ends its helpers, or restarts a daemon, work as printed.
# shellcheck disable=SC2016 # the scripts expand their own variables
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes
load ../lib/trees

setup_file() { start_store local; }

# with_programs: puts vlock and a mock make (recipes.bash) into PATH, and gives the test a store of its own.
with_programs() {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    witness bin/make
    export PATH=$PWD/bin:$PATH VLOCK_URL=local:$PWD/locks
}

@test "the trap with kill 0 ends the helpers, and keeps the status of a success and of a failure" {
    trap=$(sed -n "/^\.Dl .*kill 0/{s/^\.Dl //; s/\\\\(aq/'/g; s/\\\\(dq/\"/g; p}" "$TESTS/../man/vlock-run.1" | grep .)
    has "$TESTS/../CHANGELOG.md" "\`$trap\`"
    printf '%s\n' "$trap" 'sleep 600 & echo $! >helper' 'until grep -qx sleep /proc/$!/comm; do sleep 0.05; done' \
        'exit "$1"' >job
    for shell in sh bash; do
        for wanted in 3 0; do
            observe setsid -w "$VLOCK_BIN" run --once 1d "$K-$shell" -- $shell job $wanted
            [ "$status/$stderr" = $wanted/ ]
            is_over "$(<helper)"
            rm helper
        done
        gives 0 run --once 1d "$K-$shell" -- false
    done
}

# line_for TEXT: the command in the row of the table on detached work that begins with TEXT.
line_for() {
    sed -n "/^## Work that the caller/,/^## /s/^| $1.*\`\(.*setsid.*\)\` |\$/\1/p" "$TESTS/../docs/scripts.md" |
        sed 's/\\|/|/g' | grep .
}

@test "a script that detaches itself returns at once, keeps its lock through a hang-up, and logs its failure" {
    with_programs
    recipe 'A lock for a whole script' >locked
    { sed 1q locked && line_for 'a webhook' && sed 1d locked; } | install /dev/stdin deploy
    touch hold-build
    # The caller reads the output to its end, as ssh does, and then its process group gets HUP.
    observe setsid -w sh -c './deploy 2>&1 | cat; trap "" HUP; kill -HUP 0'
    [ "$status/$output" = 0/ ]
    until_true 30 test -e held
    observe ./deploy
    until_true 30 has_waiter deploy
    rm held
    gives 0 wait deploy
    logged 'make '{build,deploy,build,deploy}' under deploy'

    rm log bin/make
    install /dev/stdin bin/make <<<$'#!/bin/sh\necho "make $1 has failed" >&2; exit 2'
    observe ./deploy
    [ "$status/$stderr" = 0/ ]
    until_true 30 has deploy.log 'make build has failed'
    gives 0 wait deploy
    not has deploy.log 'make deploy'
}

@test "a script that detaches itself also deploys if its shell is named, without the execute bit, and with its arguments" {
    with_programs
    line=$(line_for 'a webhook')
    for shell in sh bash; do
        printf '%s\n' "#!/bin/$shell" "${line/\/bin\/sh//bin/$shell}" 'eval "$(vlock script deploy) exit 1"' \
            'make "$1" "${BASH_VERSION:+bash}"' 'touch done' >deploy.sh
        for mode in 755 644; do
            chmod $mode deploy.sh
            for script in deploy.sh ./deploy.sh; do
                observe $shell $script 'a b'
                [ "$status/$output$stderr" = 0/ ]
                until_true 30 test -e 'done' -o -s deploy.log
                not grep . deploy.log
                gives 0 wait deploy
                logged "make a b ${shell#sh} under deploy"
                rm 'done' log
            done
        done
    done
}

# strace delays each setsid(2), as a busy machine does by chance.
@test "a script that detaches itself has left its caller's process group when it returns" {
    need_attach
    printf '%s\n' '#!/bin/sh' "$(line_for 'a webhook')" ': >detached' | install /dev/stdin deploy
    setsid -w strace -DDD -f -o /dev/null -e inject=setsid:delay_enter=300000 \
        sh -c './deploy; trap "" HUP; kill -HUP 0' 3>&-
    until_true 30 test -e detached
}

@test "a detached worker goes on without the lock and without a warning, after a success and after a failure" {
    with_programs
    install /dev/stdin worker <<<$'#!/bin/sh\necho $$ >pid; exec sleep 600'
    for wanted in 0 3; do
        rm -f pid
        gives $wanted run deploy -- sh -c "$(line_for 'a worker'); until [ -s pid ]; do sleep 0.05; done; exit $wanted"
        [ -z "$stderr" ]
        is_free deploy
        kill "$(<pid)"
    done
}

@test "a detached follow-up waits for the lock of its job, and then takes it, also after a failure" {
    with_programs
    hide=$(recipe 'A script that runs after the deploy' | sed -n 's/.*| \(env .*\) at now$/\1/p' | grep .)
    printf '%s\n' '#!/bin/sh' 'eval "$(vlock script deploy) exit 1"' 'make follow-up' | install /dev/stdin worker
    for wanted in 0 3; do
        rm -f log
        touch hold-deploy
        background vlock run deploy -- sh -c "$hide $(line_for 'a worker'); make deploy; exit $wanted"
        until_true 30 test -e held
        until_true 30 has_waiter deploy
        rm held
        ends $wanted $!
        not grep . err
        gives 0 wait deploy
        logged 'make '{deploy,follow-up}' under deploy'
    done
}

# restarts_daemon_and_hangs LINE: runs LINE with a short limit, and again with a longer one if that came before the
# daemon's start. The daemon's PID is in ./daemon.
restarts_daemon_and_hangs() {
    local limit
    rm -f daemon hangs
    for limit in 2s 20s 200s; do
        observe sh -c "${1/ 9m / $limit }"
        [ "$status" -eq 124 ]
        [ ! -e hangs ] || break
    done
    is_over "$(<hangs)"
    is_free import
}

@test "A job that may hang: --max-runtime ends a restarted daemon, and timeout in its place spares it" {
    with_programs
    install /dev/stdin bin/import-orders <<'SH'
#!/bin/sh
setsid -f sh -c 'echo $$ >daemon; exec sleep 600' </dev/null >/dev/null 2>&1 3>&-
until [ -s daemon ]; do sleep 0.05; done
echo $$ >hangs
exec sleep 600
SH
    line=$(tick 'A job that may hang')
    restarts_daemon_and_hangs "$line"
    is_over "$(<daemon)"
    command=$(inline_code docs/cron.md 'A job that may hang' '^-- timeout')
    line=${line/ --max-runtime 9m/}
    restarts_daemon_and_hangs "${line%% -- *} $command"
    [ -z "$stderr" ]
    kill "$(<daemon)"
}
