#!/usr/bin/env bats
# The output that the guides on servers, services and programs show is what vlock prints.
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes
load ../lib/transcripts

setup_file() { start_store valkey; }

@test "a script that locks itself ends if vlock is missing" {
    recipe 'A lock for a whole script' >script
    mkdir bin
    witness bin/make
    observe env PATH="$PWD/bin" /bin/sh script
    [ "$status" -eq 1 ]
    hides make bash
    [ ! -e log ]
}

@test "doctor confirms the settings for persistence" {
    recipe Persistence >server.conf
    start_server valkey --include "$PWD/server.conf" --dir "$PWD"
    transcript docs/server.md 'Persistence' | VLOCK_URL=unix://$SOCK replay
    stop_server
}

@test "a prefix keeps a lock apart from an application's key" {
    cli set report 'data of the application' ex 3600
    gives 0 run -n -E 0 report -- echo ran
    [ -z "$output$stderr" ]
    gives 0 --prefix locks: run -n -E 0 report -- echo ran
    prints ran
}

@test "the advised list shows a lock of another client under a name that vlock has never used" {
    cli set deploy-of-python token px 3600000
    gives 0 list
    [[ $output != *deploy-of-python* ]]
    ln -s "$VLOCK_BIN" vlock
    PATH=$PWD:$PATH sh -c "$(grep -o 'vlock list --foreign [^`]*' "$TESTS/../docs/programs.md")" | grep '^deploy-of-python '
}

@test "the documented ACL key pattern confines the user to a prefix" {
    start_server valkey
    keys=$(grep -o '^`~locks:[^`]*' "$TESTS/../docs/server.md" | tr -d '`')
    recipe 'A user for vlock' | sed "s|valkey-cli -h locks.example|$SERVER_KIND-cli -s $SOCK|; s|~\*|$keys|" | sh
    export VLOCK_URL=unix://$SOCK VLOCK_USER=vlock VLOCK_PASSWORD_FILE=password
    gives 0 --prefix locks: run --once day job -- true
    gives 77 --prefix other: run job -- true
    stop_server
}

@test "status shows the leader and its standby" {
    witness run-scheduler
    touch hold-
    background "$VLOCK_BIN" run -t 1h scheduler -- ./run-scheduler
    leader=$!
    until_true 30 test -e held
    second_copy scheduler "$VLOCK_BIN" run scheduler -- ./run-scheduler
    gives 0 status scheduler
    grep "^  holder .* pid $leader$" <<<"$output"
    grep " 1\. .* pid $SECOND " <<<"$output"
    rm held
    ends 0 $leader
    ends 0 "$SECOND"
}

@test "a session answers each request, and releases its locks at the end" {
    transcript docs/programs.md 'Many locks from one program' | replay
}

@test "the transcript of quorum.md is accurate, and a quorum refuses the options that the page lists" {
    start_quorum --members 3
    export VLOCK_URL=$RIG_URL
    transcript docs/quorum.md 'Check the members' | replay
    for option in --shared '--slots 2' --latest '--serial 1' --preempt '--pause-unless-done 1d' --during-pause \
        '-t none' '--min-replicas 1'; do
        grep -qF -- "\`${option% [12]*}\`" "$TESTS/../docs/quorum.md"
        read -ra words <<<"$option"
        gives 64 run "${words[@]}" "$K" -- true
    done
    gives 64 stop --yes "$K"
    gives 1 run --pause-on-failure 1h "$K" -- false
    gives 0 resume "$K"
}
