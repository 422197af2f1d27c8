#!/usr/bin/env bats
# vlock repair, and doctor's count of what members lack, on three real servers. The simulation has
# the races (unit/store/quorum/repair_scenes.h), and project/topology-recipes.bats the recipe.
# shellcheck disable=SC2016,SC2030,SC2031 # CMD expands its own variables; each test has its own

load ../lib/helpers
load ../lib/queues
load ../lib/crowds
load ../lib/doctor
load ../lib/releases
load ../lib/terminal

setup_file() { get_releases "$SHARING" "$PERIODS"; }

# three [OPTION...]: this test's quorum. M has the ports of its members, in vlock's order.
three() {
    export STORE=quorum
    start_quorum --members 3 "$@"
    use_rig
    mapfile -t M < <(rig nodes)
}

hash_of() { echo "{$1}:vlock:fence"; }
value_on() { rig on "$1" hget "$(hash_of "$2")" register | cut -d ' ' -f 3-; }
is_level() { [ "$(for port in "${M[@]}"; do value_on "$port" "$1"; done | uniq -c | awk '{ print $1 }')" = 3 ]; }
ends_on() { rig on "$1" pexpiretime "$2"; }

# missing PORT STATUS ARG...: vlock ARG... gives STATUS, and that member hears nothing of it.
missing() {
    rig cut-off "$1"
    gives "${@:2}"
    rig join "$1"
}

@test "a member gets the success, the lease, the skips and the expiry that it lacks" {
    three
    missing "${M[2]}" 0 run --once month 'done' -- true
    missing "${M[2]}" 0 run --hold-for 40d kept -- true
    missing "${M[2]}" 75 run -n kept -- true
    for port in "${M[@]:0:2}"; do rig on "$port" pexpire "$(hash_of 'done')" 3600000; done
    examine
    found repair warn 'lacks 2 of 2 locks; not covered: other databases'
    is_about repair warn "${M[2]}"
    ends=$(ends_on "${M[0]}" kept)
    gives 0 repair
    [ "${lines[0]}" = 'copied 2 of 2 locks' ]
    [[ $output == *'3 of 3 members have every lock'* ]]
    [ -z "$stderr" ]
    is_level 'done'
    is_level kept
    (($(rig on "${M[2]}" pttl "$(hash_of 'done')") <= 3600000))
    (($(rig on "${M[2]}" pttl "$(hash_of kept)") > 75 * 86400000))
    [ "$(ends_on "${M[0]}" kept)" = "$ends" ]
    (($(ends_on "${M[2]}" kept) >= ends))
    [ "$(rig on "${M[2]}" hget "$(hash_of kept)" skips)" = "$(rig on "${M[0]}" hget "$(hash_of kept)" skips)" ]
    examine
    found repair ok '3 of 3 members'
    gives 0 repair --json
    json_has '.status == 0 and .locks == 2 and .copied == 0 and all(.members[]; .lacking == 0)'
    gives 0 repair -q
    prints ''
    gives 64 repair -u "valkey://127.0.0.1:${M[0]}"
    gives 64 repair -u local:
    says 'is no quorum'
}

# bats test_tags=all
@test "members are repaired over TLS, and not without their password or certificate" {
    three --tls --password
    [[ $VLOCK_URL == valkeys* ]]
    missing "${M[2]}" 0 run --once month "$K" -- true
    VLOCK_PASSWORD=wrong gives 77 repair
    (
        unset VLOCK_CACERT
        gives 77 repair
        says certificate
    )
    not is_level "$K"
    gives 0 repair
    [ "${lines[0]}" = 'copied 1 of 1 lock' ]
    is_level "$K"
}

@test "with a member down the others are repaired, also past a promise, and the status is 69" {
    three
    missing "${M[2]}" 0 run --once month "$K" -- true
    missing "${M[1]}" 0 run --once month "$K" -- false # is held back, and leaves its promise
    rig kill "${M[0]}"
    gives 69 repair
    says "127.0.0.1:${M[0]}" 'was not repaired'
    [[ $output == *'copied 1 of 1 lock'*'2 of 3 members have every lock'* ]]
    rig revive "${M[0]}"
    missing "${M[1]}" 0 run --once month "$K" -- false
}

@test "a copy does not bury a newer value on a member that is down" {
    three
    gives 0 run "$K" -- true
    until_true 10 is_level "$K"
    missing "${M[2]}" 0 run --once month "$K" -- true
    rig restart "${M[0]}"
    missing "${M[1]}" 69 repair
    gives 0 repair
    missing "${M[1]}" 0 run --once month "$K" -- false
}

@test "a lease that one late member still has is not spread, and a minority proves nothing" {
    three
    take -t 1h "$K"
    until_true 10 is_level "$K"
    gives 0 extend --replace --token "$TOKEN" "$K" 5s
    until_true 10 is_level "$K"
    rig on "${M[1]}" set "$K" "$TOKEN" px 3600000 # as if it had got that request an hour late
    until_true 30 gives 1 locked "$K"
    missing "${M[2]}" 69 repair
    says 'disagree'
    gives 0 run -n "$K" -- true
    rig kill "${M[@]:0:2}"
    gives 69 repair
    [[ $output == *'too few members'* ]]
}

@test "a grant that has expired is copied without its key" {
    three
    missing "${M[2]}" 0 acquire -t 10m "$K"
    rig each pexpire "$K" 1
    gives 0 repair
    is_level "$K"
    [ -z "$(rig having "$K")" ]
    missing "${M[0]}" 0 run -n "$K" -- true
}

@test "repair and doctor name other prefixes, unreadable locks and grants of 0.2.0" {
    use_release "$SHARING"
    three
    missing "${M[2]}" 0 run other -- true
    export VLOCK_PREFIX=p:
    missing "${M[2]}" 0 run damaged -- true
    rig on "${M[1]}" hset "$(hash_of p:damaged)" register '2 of a later version'
    VLOCK_BIN=$OLD missing "${M[2]}" 0 acquire -t 10m --token-file token old
    examine
    found repair warn "1 lock without the prefix 'p:'; 1 unreadable lock; the last grant of 1 lock by vlock 0.2.0"
    gives 69 repair
    says 'still lacks 1 lock (old): vlock 0.2.0 holds' '1 unreadable lock (damaged)'
    [[ $output == *"1 lock without the prefix 'p:'; 1 unreadable lock; "*'0.2.0'*'(old)'* ]]
    [ "$(value_on "${M[2]}" p:damaged)" = "$(value_on "${M[0]}" p:damaged)" ]
    [ "$(rig on "${M[1]}" hget "$(hash_of p:damaged)" register)" = '2 of a later version' ]
    [ -z "$(value_on "${M[2]}" other)" ]
    gives 0 release --token-file token old
    gives 76 repair
    gives 76 repair --prefix ''
    is_level other
}

@test "a session of 0.3.0 that numbers the members in another order keeps its lock" {
    use_release "$PERIODS"
    three
    mkfifo requests
    rig cut-off "${M[0]}"
    background sh -c '"$OLD" session -u "$1" <requests >answers' sh "${RIG_URL/127.0.0.1/localhost}"
    exec {to}>requests
    echo "1 acquire -t 10m $K" >&"$to"
    until_true 30 has answers '1 0 acquired'
    rig join "${M[0]}"
    gives 0 repair
    [ "$(rig having "$K" | xargs)" = "${M[*]}" ]
    rig cut-off "${M[1]}"
    for request in "2 reacquire $K" "3 release $K" "4 acquire -n $K"; do
        echo "$request" >&"$to"
        until_true 30 grep -q "^${request%% *} " answers
        grep "^${request%% *} 0 " answers
    done
}

# Stops a repair ($!) when the third member has answered about two locks, one of which it has just missed.
stop_before_second_look() {
    missing "${M[2]}" 0 run new -- true
    background "$VLOCK_BIN" repair -vv --reply-timeout 1m --connect-timeout 1m
    until [ -e err ] && (($(grep -c '< member:' err) >= 6)) || is_over $!; do sleep 0.01; done
    freeze $! && (($(grep -c '> EVALSHA member new' err) <= 3)) && return
    kill -KILL $!
    return 1
}

# Stops a repair ($!) after its first copies to the third member, and before its last.
stop_halfway() {
    local copied=0
    rig on "${M[2]}" flushall
    background "$VLOCK_BIN" repair -q --reply-timeout 1m --connect-timeout 1m
    until ((copied > 0)) || is_over $!; do copied=$(rig on "${M[2]}" dbsize); done
    freeze $! && (($(rig on "${M[2]}" dbsize) < 900)) && return
    kill -KILL $!
    return 1
}

@test "a member that restarts empty during the repair gets the earlier locks again" {
    three
    gives 0 run "$K" -- true
    until_true 10 is_level "$K"
    rig each eval 'for i = 2, 1000 do redis.call("COPY", KEYS[1], "{" .. i .. "}:vlock:fence") end' 1 "$(hash_of "$K")"
    until_true 60 stop_halfway
    repair=$!
    rig restart "${M[2]}"
    kill -CONT "$repair"
    ends 0 "$repair"
    [ "$(rig on "${M[2]}" dbsize)" = 1000 ]
}

# The repair waits for a second look at the lock `new`, and a client writes that to the empty member.
@test "a member that restarts empty after the last look at a lock is noticed" {
    three
    gives 0 run "$K" -- true
    until_true 10 is_level "$K"
    until_true 60 stop_before_second_look
    repair=$!
    rig restart "${M[2]}"
    gives 0 run new -- true
    kill -CONT "$repair"
    ends 0 "$repair"
    is_level "$K"
}

@test "a terminal shows the progress, and Ctrl-C says that the repair is not complete" {
    three
    gives 0 run "$K" -- true
    rig freeze "${M[2]}"
    open_terminal
    enter 'TERM=xterm "$VLOCK_BIN" repair --reply-timeout 10m --connect-timeout 10m'
    shows 'found 1 lock'
    press 'key C'
    shows 'run vlock repair again'
    prompt_is 130
    close_terminal
}
