#!/usr/bin/env bats
# The recipes of docs/topologies.md, quorum.md and hosted.md run as they stand, on real topologies.
# bats file_tags=all,once

load ../lib/helpers
load ../lib/queues
load ../lib/crowds
load ../lib/recipes

# code_block TITLE LANGUAGE: prints the LANGUAGE code blocks of the section TITLE, with /etc/vlock replaced by the
# test's directory.
code_block() {
    sed -sn "/^## $1\$/,/^## /{/^\`\`\`$2/,/^\`\`\`\$/{/^\`\`\`/d; p}}" "$TESTS"/../docs/*.md |
        sed "s|/etc/vlock|$PWD|g" | grep .
}

# Maps nodeN.example and sentinelN.example to the test's servers. Creates the ACL user of docs/server.md, and
# disables the default user.
prepare_example_hosts() {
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
    mapfile -t rule < <(documented_permissions)
    rig each acl setuser vlock on '>first-secret' resetchannels '~*' '&vlock:*' -@all "${rule[@]}"
    while read -r _ port; do rig on "$port" acl setuser default off; done <hosts
}

# follow TITLE: adds the section's settings to vlock.conf, and runs its commands.
follow() {
    code_block "$1" ini | sed -f <(sed 's|\(.*\) \(.*\)|s/\1/127.0.0.1:\2/|' hosts) >>vlock.conf
    observe sh -ec "$(code_block "$1" sh)"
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

@test "with the recipe 'A cluster', a holder and a waiter survive a slot migration" {
    start_cluster
    prepare_example_hosts
    follow 'A cluster'
    restart_all
    has_every_permission
    hides '+cluster|'
    start_holder -t 12s
    stand A
    gives 0 list --names
    prints "$K"
    rig begin-move "$K"
    for key in $(rig unmoved "$K"); do rig move-key "$key"; done
    await_renewal
    rig end-move "$K"
    finish_holder
    all_served H A
}

@test "with the recipe 'Set up the members', a quorum keeps working when one member dies" {
    start_quorum --members 3
    prepare_example_hosts
    code_block 'Set up the members' ini | sed -f <(sed 's|\(.*\) \(.*\)|s/\1/127.0.0.1:\2/|' hosts) >vlock.conf
    while read -r setting value; do rig each config set "$setting" "$value"; done < <(recipe Persistence)
    has_every_permission
    json_has '[.checks[] | select(.check == "quorum").result] == ["ok"]'
    start_holder
    rig kill "$PORT"
    serve_later A
    finish_holder
    served_somehow H A
}

# The jobs run while one member is down. The recipe's sleep is skipped, because no short lease is active.
@test "the recipe 'Restart or replace a member', applied to each member, keeps all locks and results" {
    start_quorum --members 3
    prepare_example_hosts
    code_block 'Set up the members' ini | sed -f <(sed 's|\(.*\) \(.*\)|s/\1/127.0.0.1:\2/|' hosts) >vlock.conf
    rig each config rewrite
    rig kill "$PORT"
    gives 0 run --once month once -- true
    gives 0 run --hold-for 1h kept -- true
    rig revive "$PORT"
    gives 0 list --runs --json
    before=$(jq -c '[.locks[] | [.name, .held, .fence, .last_run]]' <<<"$output")
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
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

@test "the recipe 'Move to another store' holds the lock on both the old and the new store" {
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

@test "with the recipe 'Sentinel', a holder and a waiter survive a failover" {
    start_sentinel
    prepare_example_hosts
    follow Sentinel
    rig each config rewrite
    restart_all
    has_every_permission
    start_holder
    stand A
    rig failover planned
    holder_restores_lease
    finish_holder
    all_served H A
    for port in $(rig sentinels); do
        rig on "$port" acl log >refusals
        not has refusals vlock:guard
    done
}

@test "with the recipe 'Acknowledged replicas', a run exits with 69 when a replica is down" {
    start_replicated
    prepare_example_hosts
    printf '%s\n' "url = $RIG_URL" 'user = vlock' "password-file = $PWD/password" >vlock.conf
    code_block 'Acknowledged replicas' ini >>vlock.conf
    has_every_permission
    gives 0 run "$K" true
    rig kill "$(rig replicas | head -n 1)"
    gives 69 run -n "$K" true
}

@test "with the recipe 'A failover behind one address', a job outlasts one of two replicas, and is stopped without both" {
    start_replicated
    use_rig
    while read -r setting value; do
        rig each config set "$setting" "$value"
    done < <(code_block 'A failover behind one address' conf)
    mapfile -t replicas < <(rig replicas)
    start_holder -t 6s
    rig kill "${replicas[0]}"
    await_renewal
    gives 0 run -n "$K-other" true
    rig kill "${replicas[1]}"
    ends 79 "${WAITER[H]}"
    gives 69 run -n "$K-other" true
}

@test "the recipe 'A planned failover behind Sentinels' keeps a script's lock, a holder and a waiter" {
    start_sentinel
    prepare_example_hosts
    follow Sentinel
    start_holder -t 10m
    stand A
    sh -ec "$(code_block 'A planned failover behind Sentinels' sh)"
    take -w 10m -t 1h "$K-script"
    until_true 60 eval '[ "$(rig primary)" != "$PORT" ]'
    until_true 60 "$VLOCK_BIN" owned --token "$TOKEN" "$K-script"
    gives 75 run -n "$K" true
    finish_holder
    all_served H A
}

# The replicas are frozen until the primary waits for them, so they lack the lock until then.
@test "with the advised SHUTDOWN, that recipe also keeps the lock of a client that does not wait for lagging replicas" {
    start_sentinel --conf 'shutdown-timeout 600'
    prepare_example_hosts
    follow Sentinel
    echo 'min-replicas = 0' >>vlock.conf
    shutdown=$(grep -o 'valkey-cli [^`]* SHUTDOWN' "$TESTS/../docs/topologies.md")
    mapfile -t replicas < <(rig replicas)
    rig freeze "${replicas[@]}"
    start_holder -t 10m
    stand A
    background sh -ec "$shutdown; $(code_block 'A planned failover behind Sentinels' sh)"
    until_true 60 grep -q 'Waiting for replicas' "$RIG/$PORT/log"
    rig revive "${replicas[@]}"
    until_true 60 eval '[ "$(rig primary)" != "$PORT" ]'
    gives 75 run -n "$K" true
    finish_holder
    all_served H A
}

@test "the recipe 'A planned failover in a cluster' keeps the holder and the waiter" {
    start_cluster
    prepare_example_hosts
    follow 'A cluster'
    K=$(rig name-on "$PORT" "$K")
    start_holder
    stand A
    sh -ec "$(code_block 'A planned failover in a cluster' sh)"
    until_true 60 eval '[ "$(rig primary "$K")" != "$PORT" ]'
    holder_restores_lease
    finish_holder
    all_served H A
}

@test "the recipe 'Tunnels, NAT and containers' reaches a node that announces an unreachable address" {
    start_cluster --shards 2 --replicas 0
    other=$(rig primaries | tail -1)
    rig each config set cluster-preferred-endpoint-type hostname
    rig on "$other" config set cluster-announce-hostname 127.0.0.2
    until_true 30 eval 'rig on "$PORT" cluster slots | grep -qx 127.0.0.2'
    code_block 'Tunnels, NAT and containers' ini | sed "s/10.0.0.1:6379/127.0.0.2:$other/; s/7001/$other/" >vlock.conf
    VLOCK_CONFIG=$PWD/vlock.conf gives 0 -u "$(rig plain-url "$PORT")" run "$(rig name-on "$other" job)" true
}

@test "with the recipe 'A login that expires', a holder and a waiter survive a password change" {
    start_cluster
    prepare_example_hosts
    follow 'A cluster'
    start_holder
    stand A
    printf '#!/bin/sh\necho second-secret\n' >bin/print-token
    chmod +x bin/print-token
    sh -c "$(code_block 'A login that expires' sh)"
    rig each acl setuser vlock resetpass '>second-secret'
    rig each client kill user vlock
    holder_restores_lease
    finish_holder
    all_served H A
}
