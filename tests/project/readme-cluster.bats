#!/usr/bin/env bats
# The README's examples work on a cluster with TLS and a password. readme.bats and cron-recipes.bats run them on one server.
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes
load ../lib/transcripts

setup_file() { start_store cluster-tls; }

README=$TESTS/../README.md

with_programs() {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    witness bin/{make,sync-orders,backup.sh}
    export PATH=$PWD/bin:$PATH TMPDIR=$PWD
}

@test "the README's lines that wrap a command, and its cron lines, run in silence" {
    with_programs
    at_half_past_noon
    page_section README.md 'Wrap a command' | sed -n 's/^    vlock /vlock /p' >script
    readme_recipe 'Guard a cron job' | cron_commands | sed 's/-u local: //' >>script
    observe sh -e script
    [ "$status/$output$stderr" = 0/ ]
    logged 'make deploy under deploy'{,,} 'sync-orders under sync' 'backup.sh under backup'
}

@test "the README's runs do the same with their options after NAME" {
    with_programs
    at_half_past_noon
    # shellcheck disable=SC2016 # backquotes of Markdown
    grep -oE 'run -[^`#]* (deploy|sync|backup) -- [^`#]*' "$README" | sed 's/^/vlock /' >before
    sed -E 's/run (-.*) (deploy|sync|backup) -- /run \2 \1 -- /' before >after
    [ "$(grep -cE '^vlock run (deploy|sync|backup) -[^ ]*[a-z]' after)" -ge 6 ]
    for order in before after; do
        export VLOCK_PREFIX=$order: file=$order.token
        grep -v token-file $order | sh -e
        gives 0 acquire -t 1h --token-file "$file" deploy
        grep token-file $order | sh -e
        mv log $order.log
    done
    diff before.log after.log
    [ "$(wc -l <after.log)" -eq "$(wc -l <after)" ]
}

@test "the README's script for CI, and the other commands of a token, work as shown" {
    with_programs
    transcript docs/scripts.md 'From acquire to release' | replay
    readme_recipe 'Hold a lock for a fixed time' >fixed
    sh -e fixed
    readme_recipe 'Lock the steps of a CI job' >steps
    observe sh steps
    [ "$status/$stderr" = 0/ ]
    logged 'make '{migrate,deploy}' under deploy'
    await_keepers
    gives 1 locked deploy
}
