#!/usr/bin/env bats
# The README's first screen, and its recipes for a command and for CI, run as printed. cron-recipes.bats has its crontabs,
# and newcomer.sh its installation.
# bats file_tags=once

load ../lib/helpers
load ../lib/queues
load ../lib/recipes

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey
}

# with_programs: empties the store, and puts vlock and a mock make (recipes.bash) into PATH.
with_programs() {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    witness bin/make
    export PATH=$PWD/bin:$PATH TMPDIR=$PWD
    cli flushall >/dev/null
}

# pictures.bats checks that the picture is what vlock prints.
@test "the README's first screen has a picture, and the commands to install and test" {
    head -n 26 "$TESTS/../README.md" >screen
    has screen '(docs/img/front.svg)'
    has screen '    sh packaging/quickstart.sh'
    has screen '    sh tests/run.sh'
}

@test "whoever copies all settings of the README uses the server" {
    sed -n '/^## Use it/,/^## /s/^    //p' "$TESTS/../README.md" | sed "/^vlock /d; s/sudo //; s|/etc/vlock|$PWD|" >script
    echo '"$1" config --config vlock.conf --json >settings' >>script
    env -u VLOCK_URL sh -e script "$VLOCK_BIN"
    [[ $(jq -r .settings.url.value settings) == valkey://locks.example* ]]
}

# write_wrapped_commands: writes the three lines of "Wrap a command" to ./waits, ./limited and ./impatient.
write_wrapped_commands() {
    local name
    page_section README.md 'Wrap a command' | sed -n 's/^    vlock /exec vlock /p' >commands
    [ "$(wc -l <commands)" -eq 3 ]
    for name in waits limited impatient; do head -n 1 commands >$name && sed -i 1d commands; done
}

@test "Wrap a command: each line has its command's status, and exits with 79 if the lock is lost" {
    with_programs
    write_wrapped_commands
    for line in waits limited impatient; do
        observe sh $line
        [ "$status/$stderr" = 0/ ]
        touch fail-deploy
        observe sh $line
        [ "$status/$stderr" = 3/ ]
        mv fail-deploy hold-deploy
        background sh $line
        until_true 30 test -e held
        gives 0 break --yes deploy
        until_true 30 rm asked
        rm held
        ends 79 $!
    done
    logged 'make deploy under deploy'{,,}{,,}
}

@test "Wrap a command: while the lock is held, the lines wait or exit with 75, and status shows the waiter" {
    with_programs
    write_wrapped_commands
    take -t 1h deploy
    observe sh impatient
    [ "$status" -eq 75 ]
    read -ra words < <(sed 's/^exec vlock//; s/-w 5m//; s/#.*//' limited)
    waits_out 75 "${words[@]}"
    for line in waits limited; do
        second_copy deploy sh $line
        observe sh -c "$(inline_code README.md 'Wrap a command' '^vlock status')"
        grep " 1\. .* pid $SECOND " <<<"$output"
        gives 0 release --token "$TOKEN" deploy
        ends 0 "$SECOND"
        take -t 1h deploy
    done
    logged 'make deploy under deploy'{,}
}

# prepare_ci_job: starts a server with a password, gives the job the variables that the README names, and writes ./job.
prepare_ci_job() {
    with_programs
    SERVER_PASSWORD=sesame start_server valkey --requirepass sesame
    unset VLOCK_URL
    url=$(inline_code README.md 'Lock the steps of a CI job' '^VLOCK_URL=.*locks.example$')
    export "${url/locks.example/127.0.0.1:$PORT}"
    export "$(inline_code README.md 'Lock the steps of a CI job' '^VLOCK_.*PASS')=sesame"
    readme_recipe 'Lock the steps of a CI job' | install /dev/stdin job
}

@test "Lock the steps of a CI job: a second job waits for all steps of the first" {
    prepare_ci_job
    touch hold-migrate
    background ./job
    first=$!
    until_true 30 test -e held
    not grep . err
    second_copy deploy ./job
    rm held
    ends 0 $first
    ends 0 "$SECOND"
    logged 'make '{migrate,deploy,migrate,deploy}' under deploy'
    gives 1 locked deploy
    await_keepers
    stop_server
}

@test "Lock the steps of a CI job: the deploy follows the migration, although the server is down between them" {
    prepare_ci_job
    sed -i 's/^vlock acquire/& -t 10m/; /make deploy/s/^vlock run/touch second; &/' job
    sed -i '/make migrate/a touch migrated; until [ -e down ]; do sleep 0.05; done' job
    background ./job
    script=$!
    until_true 30 test -e migrated
    SERVER_PASSWORD=sesame cli shutdown save
    until_true 30 is_over "$SERVER_PID"
    touch down
    until_true 30 test -e second
    read -ra impatient < <(sed -n 's/ -w 1m//; s/.*; vlock //p' job)
    gives 69 "${impatient[@]/'"$file"'/$(echo tmp.??????????)}"
    SERVER_PASSWORD=sesame start_again --requirepass sesame
    ends 0 $script
    logged 'make '{migrate,deploy}' under deploy'
    await_keepers
    stop_server
}

@test "Lock the steps of a CI job: a failed step, a lost lock or a wrong password ends the job, and leaves no lock" {
    prepare_ci_job
    touch fail-migrate
    observe ./job
    [ "$status/$stderr" = 3/ ]
    await_keepers
    gives 1 locked deploy

    mv fail-migrate hold-migrate
    background ./job
    until_true 30 test -e held
    gives 0 break --yes deploy
    until_true 30 test -e asked
    rm held
    ends 79 $!
    await_keepers

    VLOCK_PASSWORD=wrong observe ./job
    [ "$status" -eq 77 ]
    gives 1 locked deploy
    logged 'make migrate under deploy'{,}
    stop_server
}

@test "Hold a lock for a fixed time: each line does what its comment says, and none but locked succeeds after a loss" {
    with_programs
    readme_recipe 'Hold a lock for a fixed time' >script
    eval "$(sed 1q script)"
    for command in acquire extend reacquire owned locked release; do grep "^vlock $command " script >$command; done
    sh acquire
    sh extend
    ttl_between staging 600001 900000
    sh reacquire
    ttl_between staging 1 600000
    for command in owned locked release; do sh $command; done
    not sh locked

    sh acquire
    gives 0 break --yes staging
    gives 0 acquire -t 1h --token-file other staging
    for pair in extend:79 reacquire:79 owned:1 locked:0 release:79; do
        observe sh ${pair%:*}
        [ "$status" -eq ${pair#*:} ]
    done
}
