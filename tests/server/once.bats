#!/usr/bin/env bats
# The success of a run with --once is recorded in spite of an outage, or else the run warns.
# bats file_tags=quick

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { export SERVER=valkey STORE=valkey; }

DURABLE=(--appendonly yes --appendfsync always)
AGAIN='the next run with --once may run the command again'

# A's command ends while the server is down, and A has tried for longer than another release would.
succeeds_in_outage() {
    own_server "${DURABLE[@]}"
    enter A --once 1h -t 10m --connect-timeout 1 "$K"
    stop_server
    rm hold.A
    until_true 30 has err.A 'has not confirmed the success yet'
}

takes_writes() { [ "$(cli set probe 1 2>&1)" = OK ]; }

is_done() {
    is_free "$K"
    gives 0 run -n --once 1h "$K" touch again
    [ ! -e again ]
}

@test "a success is recorded when the server is back, whatever signal the command has got" {
    succeeds_in_outage
    kill -USR1 "${WAITER[A]}"
    start_again "${DURABLE[@]}"
    goes 0 A
    not has err.A "$AGAIN"
    is_done
}

@test "if lock-guard is killed meanwhile, the other process records the success" {
    succeeds_in_outage
    kill -KILL "$(guard_of_run A)"
    start_again "${DURABLE[@]}"
    goes 0 A
    not has err.A "$AGAIN"
    is_done
}

@test "a success outlasts a server that refuses writes for a while, and all locks of the job are released" {
    own_server
    enter A --once 1h -t 10m -l "$K-disk" "$K"
    cli config set save '3600 1' >/dev/null
    mkdir "$(cli config get dir | tail -n 1)/dump.rdb"
    cli bgsave >/dev/null
    until_true 30 not takes_writes
    rm hold.A
    until_true 30 has err.A 'has not confirmed the success yet'
    cli config set save '' >/dev/null
    goes 0 A
    not has err.A "$AGAIN"
    is_free "$K-disk"
    is_done
}

@test "another lock of the job is released if the server has refused that just before it took the success" {
    own_server
    start_proxy
    VLOCK_URL=$PROXY_URL enter A --once 1h -t 10m -l "$K-disk" "$K"
    rule instead result= MISCONF Errors writing to the disk # the job's own release comes last
    leave A
    has "$PROXY/log" fired
    is_free "$K-disk"
    not has err.A 'could not be released'
    is_done
}

@test "SIGTERM ends the attempts, with a warning and the status of the command" {
    succeeds_in_outage
    kill -TERM "${WAITER[A]}"
    goes 0 A
    has err.A "$AGAIN"
    has err.A 'could not be released'
}

# bats test_tags=all,long
@test "the attempts end after a minute, and for a failure at once" {
    succeeds_in_outage
    goes 0 A
    has err.A "$AGAIN"
    start_again
    echo 3 >exit.B
    enter B --once 1h -t 10m --connect-timeout 1 "$K-other"
    stop_server
    rm hold.B
    goes 3 B
    not has err.B success
}

@test "a release whose reply is lost warns only if the server has lost the success, too" {
    own_server
    gives 0 run other true # the server learns the scripts
    start_proxy
    enter A -u "$PROXY_URL" --once 1h -t 10m "$K"
    rule cut result=0 rst
    leave A
    has "$PROXY/log" fired
    [ ! -s err.A ]
    is_done

    enter B -u "$PROXY_URL" --once 1h -t 10m --reply-timeout 10m "$K-lost"
    rule hold result=0
    rm hold.B
    until_true 30 is_free "$K-lost"
    cli flushall >/dev/null
    cli client kill type normal >/dev/null
    kill -KILL "$PROXY_PID"
    until_true 30 is_over "$PROXY_PID" # it has the port until then
    proxy_again
    goes 0 B
    has err.B "$AGAIN"
}

proxy_again() {
    background "$PYTHON" "$TESTS/tools/proxy.py" "${PROXY_URL#*//}" "127.0.0.1:$PORT" "$PROXY"
}

@test "with --min-replicas a success counts once the replicas have it" {
    start_replicated --replicas 1
    use_rig
    replica=$(rig replicas)
    enter A --once 1h -t 10m --min-replicas 1 -w 10m "$K"
    enter B --once 1h -t 10m --min-replicas 1 -w 10m "$K-other"
    rig freeze "$replica"
    rm hold.A hold.B
    until_true 30 has err.A 'has not confirmed the success yet'
    until_true 30 has err.B 'has not confirmed the success yet'
    kill -TERM "${WAITER[B]}"
    goes 0 B
    has err.B "$AGAIN"
    rig heal
    goes 0 A
    not has err.A "$AGAIN"
    rig promote "$replica"
    VLOCK_URL=$(rig url)
    export VLOCK_URL
    is_done
}
