#!/usr/bin/env bats
# The recipes that all hosts start at once: a migration, a reboot and a rollout. cron-recipes.bats has the cron jobs.
# shellcheck disable=SC2016 # the scripts expand their own variables
# bats file_tags=once

load ../lib/helpers
load ../lib/clock
load ../lib/holders
load ../lib/recipes

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey
}

# with_programs: empties the store, and puts vlock and the migration into PATH. That job logs its start, waits for the file
# ./go, and fails if BROKEN is set.
with_programs() {
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    install /dev/stdin bin/migrate-database <<'SH'
#!/bin/sh
echo "${0##*/}${VERSION:+ $VERSION}${BROKEN:+ broken}" >>log
until [ -e go ]; do sleep 0.05; done
[ -z "$BROKEN" ] || exit 3
SH
    export PATH=$PWD/bin:$PATH
    cli flushall >/dev/null
}

# start_broken_host LINE: starts LINE as $BROKEN_HOST, and waits until its job runs.
start_broken_host() {
    rm -f log go
    BROKEN=1 background sh -c "$1"
    BROKEN_HOST=$!
    until_true 30 test -s log
}

# write_entrypoint: ./entrypoint is the recipe for an entrypoint, with the line that migrates once for each version.
write_entrypoint() {
    recipe 'A migration once for each version' >line
    recipe 'A migration in an entrypoint' | sed -e '/^vlock/{r line' -e 'd}' >entrypoint
}

@test "a version migrates once, a failure passes to the next replica, and the next version waits" {
    with_programs
    write_entrypoint
    export VERSION=1
    start_broken_host 'exec sh entrypoint touch started-broken'
    replicas=()
    for version in 1 1 2; do
        VERSION=$version background sh entrypoint sh -c 'echo "$VERSION" >>started'
        replicas+=($!)
        until_true 30 shows migrate ".waiting == ${#replicas[@]}"
    done
    logged 'migrate-database 1 broken'
    [ ! -e started ]
    touch go
    ends 3 $BROKEN_HOST
    for replica in "${replicas[@]}"; do ends 0 "$replica"; done
    [ ! -e started-broken ]
    [ "$(sort started | xargs)" = '1 1 2' ]
    for version in 1 2; do VERSION=$version sh entrypoint true; done
    logged 'migrate-database '{'1 broken',1,2}
}

@test "production skips a migration that staging has done, unless their prefixes differ" {
    with_programs
    write_entrypoint
    touch go
    for _ in staging production; do VERSION=1 VLOCK_PREFIX=shop: sh entrypoint true; done
    logged 'migrate-database 1'
    for prefix in staging: production: staging: production:; do VERSION=2 VLOCK_PREFIX=$prefix sh entrypoint true; done
    logged 'migrate-database '{1,2,2}
}

@test "a migration is remembered for as many days as the page says, and does not start without a version" {
    with_programs
    write_entrypoint
    days=$(sed -n 's/.*is remembered for \([0-9]*\) days.*/\1/p' "$TESTS/../docs/services.md" | grep .)
    touch go
    for hours in -1 1; do
        export VLOCK_URL=local:$PWD/locks VERSION=v$hours
        sh entrypoint true
        shifted $((days * 86400 + hours * 3600)) sh entrypoint true
    done
    VERSION='' not sh entrypoint touch started
    [ ! -e started ]
    logged 'migrate-database '{v-1,v1,v1}
}

# write_reboot_scripts: writes the recipe's two scripts as ./begin and ./boot. `reboot` is a mock that only logs its
# host. The scripts name no other program, and on_host gives them a PATH without the system's programs.
write_reboot_scripts() {
    with_programs
    recipe 'A rolling reboot' | sed 's|/var/lib/|$DISK/|' >both
    not grep -vxE '#!/bin/sh|set -e|reboot|check-health|vlock (acquire|release) [-a-z0-9 $/.A-Z]*' both
    awk '/^#!/ { script = script ? "boot" : "begin" } { print >script }' both
    install /dev/stdin bin/reboot <<<$'#!/bin/sh\necho "$DISK" >>log'
    install /dev/stdin bin/check-health <<<$'#!/bin/sh\n[ ! -e "$DISK/sick" ]'
    mkdir web1 web2 web3
}

# on_host HOST RUNNER SCRIPT: runs SCRIPT with `observe` or `background`. The directory HOST is that host's disk.
on_host() { "$2" env DISK="$1" PATH="$PWD/bin" /bin/sh "$3"; }

# boots HOST: the host's script for a boot succeeds in silence.
boots() {
    on_host "$1" observe boot
    [ "$status/$stderr" = 0/ ]
}

@test "in a rolling reboot, each host waits until the one before is back, and an ordinary boot frees nothing" {
    write_reboot_scripts
    on_host web1 observe begin
    [ "$status/$stderr" = 0/ ]
    waiters=()
    for host in web2 web3; do
        on_host $host background begin
        waiters+=($!)
        until_true 30 shows reboot ".waiting == ${#waiters[@]}"
    done
    boots web3
    is_so reboot '.held and .waiting == 2'
    logged web1
    boots web1
    ends 0 "${waiters[0]}"
    boots web1
    is_so reboot '.held and .waiting == 1'
    boots web2
    ends 0 "${waiters[1]}"
    boots web3
    is_free reboot
    logged web1 web2 web3
}

@test "a host that comes back unhealthy or too late halts a rolling reboot until the advised resume" {
    write_reboot_scripts
    on_host web1 observe begin
    on_host web2 background begin
    until_true 30 has_waiter reboot
    touch web1/sick
    on_host web1 observe boot
    [ "$status" -eq 1 ]
    gives 0 extend --replace --token-file web1/reboot.token reboot 1ms # instead of waiting for the lease
    until_true 30 shows reboot .paused
    rm web1/sick
    on_host web1 observe boot
    says 'vlock resume'
    is_so reboot '.paused and .waiting == 1'
    logged web1
    sh -c "$(grep -o 'vlock resume reboot' "$TESTS/../docs/services.md")"
    ends 0 $!
    boots web2
    logged web1 web2
}

@test "a rollout restarts five hosts at a time, halts at the first failure, and goes on after the advised resume" {
    with_programs
    recipe 'A rollout that halts at the first failure' >rollout
    install /dev/stdin bin/restart-app <<'SH'
#!/bin/sh
echo "$HOST" >>log
until [ -e "go$HOST" ]; do sleep 0.05; done
[ "$HOST" != 1 ]
SH
    for host in {1..8}; do
        HOST=$host sh rollout 2>"err$host" 3>&- &
        pids[host]=$!
        ((host > 5)) || until_true 30 grep -qsx "$host" log
    done
    until_true 30 shows rollout '.waiting == 3'
    touch go1
    ends 1 "${pids[1]}"
    not grep 'never seen' err1
    for host in {6..8}; do ends 75 "${pids[host]}"; done
    touch go{2..6}
    for host in {2..5}; do ends 0 "${pids[host]}"; done
    [ "$(xargs <log)" = '1 2 3 4 5' ]
    gives 0 status rollout-halt
    [[ $output == *"$HOSTNAME"* ]]
    sh -c "$(inline_code docs/services.md 'A rollout that halts at the first failure' 'vlock resume.*')"
    HOST=6 sh rollout
    grep -x 6 log
}
