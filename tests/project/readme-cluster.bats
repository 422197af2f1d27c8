#!/usr/bin/env bats
# The README's examples work on a cluster with TLS and a password. guides.bats and recipes.bats run them on one server.
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes
load ../lib/transcripts

setup_file() { start_store cluster-tls; }

README=$TESTS/../README.md

with_programs() {
    mkdir bin backup
    ln -s "$VLOCK_BIN" bin/vlock
    witness bin/{make,sync-orders,pg_dump}
    export PATH=$PWD/bin:$PATH TMPDIR=$PWD
}

# section TITLE: prints the README from this heading to the next one.
section() { sed -n "/^#* $1\$/,/^##/p" "$README"; }

@test "the README's lines that wrap a command, and its cron lines, run in silence" {
    with_programs
    section 'Wrap a command' | sed -n 's/^    vlock /vlock /p' >script
    section 'Guard a cron job' | sed -n "s|/backup|backup|; s/^[*0-9][*0-9/ ]* vlock /vlock /p" >>script
    observe sh -e script
    [ "$status/$output$stderr" = 0/ ]
    logged 'make deploy under deploy'{,,} 'sync-orders under sync' 'pg_dump shop under dump'
}

@test "the README's runs do the same with their options after NAME" {
    with_programs
    # shellcheck disable=SC2016 # backquotes of Markdown
    grep -oE 'vlock run -[^`#]* (deploy|sync) -- [^`#]*' "$README" >before
    sed -E 's/run (-.*) (deploy|sync) -- /run \2 \1 -- /' before >after
    [ "$(grep -cE '^vlock run (deploy|sync) -[^ ]*[a-z]' after)" -ge 8 ]
    for order in before after; do
        export VLOCK_PREFIX=$order: file=$order.token
        grep -v step $order | sh -e >>log
        gives 0 acquire -t 1h --token-file "$file" deploy
        grep step $order | VLOCK_TOKEN_FILE=$file sh -e >>log
        mv log $order.log
    done
    diff before.log after.log
    [ "$(wc -l <after.log)" -eq "$(wc -l <after)" ]
}

@test "the README's examples of steps work as shown" {
    with_programs
    transcript README.md 'Share a lock between steps' | replay
    sed -n '/^#!/,/^```/p' "$README" | sed '$d' >steps
    observe sh steps
    [ "$status/$stderr" = 0/ ]
    prints $'step one\nstep two'
    await_keepers
    gives 1 locked deploy
}

@test "the commands in the README's table of tasks work" {
    with_programs
    # shellcheck disable=SC2016 # backquotes of Markdown
    section 'Find your task' | grep -o '`vlock [^`]*`' | tr -d '`' |
        grep -vx -e 'vlock stop deploy' -e 'vlock crontab' >commands # these need a holder or an input
    gives 0 run backup -- true
    sh -e commands
    [ "$(cut -d' ' -f1,2 log | xargs)" = 'make deploy make rollback make test' ]
    gives 0 locked pixel7
}
