#!/usr/bin/env bats
# The recipes of docs/topologies.md, quorum.md and hosted.md run as they stand, on real topologies.
# bats file_tags=all,once

load ../lib/helpers
load ../lib/queues
load ../lib/crowds
load ../lib/recipes

# block TITLE LANGUAGE: that code of that section. /etc/vlock is the test's directory.
block() {
    sed -sn "/^## $1\$/,/^## /{/^\`\`\`$2/,/^\`\`\`\$/{/^\`\`\`/d; p}}" "$TESTS"/../docs/*.md |
        sed "s|/etc/vlock|$PWD|g" | grep .
}

# The hosts nodeN.example and sentinelN.example are ours. The servers have the user of
# vlock-protocol(7), which may also list, and no default user.
prepare() {
    local rule
    mkdir bin
    rig nodes | awk '{ print "node" NR ".example", $1 }' >hosts
    [[ $RIG_URL != *+sentinel* ]] || rig sentinels | awk '{ print "sentinel" NR ".example", $1 }' >>hosts
    cat >bin/valkey-cli <<SH
#!/bin/bash
port=\$(sed -n "s/^\$2 //p" "$PWD/hosts")
shift 2
[ "\${1-}" != -p ] || shift 2
exec $(command -v "$SERVER_KIND-cli") -s "$RIG/\$port/sock" --user rig --pass rig-secret --no-auth-warning "\$@"
SH
    chmod +x bin/valkey-cli
    export PATH=$PWD/bin:$PATH VLOCK_CONFIG=$PWD/vlock.conf
    (umask 077 && echo first-secret >password)
    read -ra rule <<<"$(sed -n '/^ACL SETUSER vlock on/,/^\.Ed/{/^\.Ed/q; p}' \
        "$TESTS/../man/vlock-protocol.7" | tr '\n' ' ')"
    rig each "${rule[@]/PASSWORD/first-secret}" +scan +dbsize
    while read -r _ port; do rig on "$port" acl setuser default off; done <hosts
}

# follow TITLE: adds the section's settings to vlock.conf, and runs its commands.
follow() {
    block "$1" ini | sed -f <(sed 's|\(.*\) \(.*\)|s/\1/127.0.0.1:\2/|' hosts) >>vlock.conf
    observe sh -ec "$(block "$1" sh)"
    [ "$status" -eq 0 ]
    [ "$(sort -u <<<"$output")" = OK ]
}

# restart_all: the servers and Sentinels start again from their files.
restart_all() {
    local ports
    mapfile -t ports < <(cut -d ' ' -f 2 hosts)
    rig kill "${ports[@]}"
    rig heal
}

has_every_permission() {
    vlock doctor --json
    json_has '(.checks | length > 3) and all(.checks[]; .result != "fail")'
    hides 'ACL SETUSER' NOPERM
}

@test "A cluster" {
    start_cluster
    prepare
    follow 'A cluster'
    restart_all
    has_every_permission
    hides '+cluster|'
    hold -t 12s
    stand A
    gives 0 list --names
    prints "$K"
    rig begin-move "$K"
    for key in $(rig unmoved "$K"); do rig move-key "$key"; done
    sees_renewal
    rig end-move "$K"
    let_go
    all_served H A
}

@test "Set up the members" {
    start_quorum --members 3
    prepare
    follow 'Set up the members'
    has_every_permission
    json_has '[.checks[] | select(.check == "quorum").result] == ["ok"]'
    hold
    rig kill "$PORT"
    serve_later A
    let_go
    served_somehow H A
}

# The jobs have run while one member was away. The wait is left out, as no short lease is running.
@test "Restart or replace a member" {
    start_quorum --members 3
    prepare
    block 'Set up the members' ini | sed -f <(sed 's|\(.*\) \(.*\)|s/\1/127.0.0.1:\2/|' hosts) >vlock.conf
    rig each config rewrite
    rig kill "$PORT"
    gives 0 run --once month once -- true
    gives 0 run --hold-for 1h kept -- true
    rig revive "$PORT"
    gives 0 list --runs --json
    before=$(jq -c '[.locks[] | [.name, .held, .fence, .last_run]]' <<<"$output")
    # shellcheck disable=SC2016 # of the shell inside
    operator='sleep() { :; }; ssh() { if [ "$3" = stop ]; then rig kill "$port"; else rig revive "$port"; fi; }'
    for node in 2 3 1; do
        port=$(sed -n "s/^node$node.example //p" hosts) RIG_PORT=$RIG_PORT PATH=${VLOCK_BIN%/*}:$PATH \
            observe bash -ec "$(declare -f rig); $operator; $(recipe 'Restart or replace a member')"
        [ "$status" -eq 0 ]
    done
    gives 0 list --runs --json
    [ "$(jq -c '[.locks[] | [.name, .held, .fence, .last_run]]' <<<"$output")" = "$before" ]
    json_has '.locks | length == 2 and all(.last_run != null)'
    gives 0 run --once month once -- false
    gives 75 run -n kept -- true
}

@test "Move to another store" {
    start_quorum --members 3
    mkdir -m 700 old
    witness backup.sh
    export OLD=local:$PWD/old NEW=$RIG_URL PATH=$PWD:${VLOCK_BIN%/*}:$PATH
    : >hold-
    background sh -c "$(recipe 'Move to another store')"
    until_true 30 test -e held
    gives 75 run -n -u "$OLD" nightly -- true
    gives 75 run -n -u "$NEW" nightly -- true
    rm held
    ends 0 $!
    logged 'backup.sh under nightly'
    echo 'printenv VLOCK_URL' | install /dev/stdin backup.sh
    [ "$(VLOCK_URL=local:$PWD/configured sh -c "$(recipe 'Move to another store')")" = "local:$PWD/configured" ]
}

@test "Sentinel" {
    start_sentinel
    prepare
    follow Sentinel
    rig each config rewrite
    restart_all
    has_every_permission
    hold
    stand A
    rig failover planned
    is_renewed
    let_go
    all_served H A
    for port in $(rig sentinels); do
        rig on "$port" acl log >refusals
        not has refusals vlock:guard
    done
}

@test "Acknowledged replicas" {
    start_replicated
    prepare
    printf '%s\n' "url = $RIG_URL" 'user = vlock' "password-file = $PWD/password" >vlock.conf
    follow 'Acknowledged replicas'
    restart_all
    has_every_permission
    gives 0 run "$K" true
    rig kill "$(rig replicas | head -n 1)"
    gives 69 run -n "$K" true
}

# The replicas are frozen until the primary waits for them, so they lack the lock until then.
@test "A planned failover behind Sentinels" {
    start_sentinel --conf 'shutdown-timeout 600'
    prepare
    follow Sentinel
    mapfile -t replicas < <(rig replicas)
    rig freeze "${replicas[@]}"
    hold -t 10m
    stand A
    background sh -ec "$(block 'A planned failover behind Sentinels' sh)"
    until_true 60 grep -q 'Waiting for replicas' "$RIG/$PORT/log"
    rig revive "${replicas[@]}"
    until_true 60 eval '[ "$(rig primary)" != "$PORT" ]'
    gives 75 run -n "$K" true
    let_go
    all_served H A
}

@test "A planned failover in a cluster" {
    start_cluster
    prepare
    follow 'A cluster'
    K=$(rig name-on "$PORT" "$K")
    hold
    stand A
    sh -ec "$(block 'A planned failover in a cluster' sh)"
    until_true 60 eval '[ "$(rig primary "$K")" != "$PORT" ]'
    is_renewed
    let_go
    all_served H A
}

@test "Tunnels, NAT and containers" {
    start_cluster --shards 2 --replicas 0
    other=$(rig primaries | tail -1)
    rig each config set cluster-preferred-endpoint-type hostname
    rig on "$other" config set cluster-announce-hostname 127.0.0.2
    until_true 30 eval 'rig on "$PORT" cluster slots | grep -qx 127.0.0.2'
    block 'Tunnels, NAT and containers' ini | sed "s/10.0.0.1:6379/127.0.0.2:$other/; s/7001/$other/" >vlock.conf
    VLOCK_CONFIG=$PWD/vlock.conf gives 0 -u "$(rig plain-url "$PORT")" run "$(rig name-on "$other" job)" true
}

@test "A login that expires" {
    start_cluster
    prepare
    follow 'A cluster'
    hold
    stand A
    printf '#!/bin/sh\necho second-secret\n' >bin/print-token
    chmod +x bin/print-token
    sh -c "$(block 'A login that expires' sh)"
    rig each acl setuser vlock resetpass '>second-secret'
    rig each client kill user vlock
    is_renewed
    let_go
    all_served H A
}
