#!/usr/bin/env bats
# The success of a run with --once is recorded in spite of an outage, or else the run warns.
# bats file_tags=quick

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { export SERVER=valkey STORE=valkey; }

DURABLE=(--appendonly yes --appendfsync always)
RERUN_WARNING='the next run with --once may run the command again'

# The command of the run A succeeds while the server is down. Returns when A reports that it is still retrying.
finish_job_during_outage() {
    own_server "${DURABLE[@]}"
    enter A --once 1h -t 10m --connect-timeout 1 "$K"
    stop_server
    rm hold.A
    until_true 30 has err.A 'has not confirmed the success yet'
}

server_accepts_writes() { [ "$(cli set probe 1 2>&1)" = OK ]; }

success_is_recorded() {
    is_free "$K"
    gives 0 run -n --once 1h "$K" touch again
    [ ! -e again ]
}

@test "a success during an outage is recorded when the server is back, despite a SIGUSR1" {
    finish_job_during_outage
    kill -USR1 "${WAITER[A]}"
    start_again "${DURABLE[@]}"
    goes 0 A
    not has err.A "$RERUN_WARNING"
    success_is_recorded
}

@test "if lock-guard is killed during the outage, the main process records the success" {
    finish_job_during_outage
    kill -KILL "$(guard_of_run A)"
    start_again "${DURABLE[@]}"
    goes 0 A
    not has err.A "$RERUN_WARNING"
    success_is_recorded
}

@test "a --once success is recorded and all locks are released after the server has refused writes for a while" {
    own_server
    enter A --once 1h -t 10m -l "$K-disk" "$K"
    cli config set save '3600 1' >/dev/null
    mkdir "$(cli config get dir | tail -n 1)/dump.rdb"
    cli bgsave >/dev/null
    until_true 30 not server_accepts_writes
    rm hold.A
    until_true 30 has err.A 'has not confirmed the success yet'
    cli config set save '' >/dev/null
    goes 0 A
    not has err.A "$RERUN_WARNING"
    is_free "$K-disk"
    success_is_recorded
}

@test "an extra -l lock is still released if the server refuses its first release with MISCONF" {
    own_server
    start_proxy
    VLOCK_URL=$PROXY_URL enter A --once 1h -t 10m -l "$K-disk" "$K"
    rule instead result= MISCONF Errors writing to the disk # the job's own release comes last
    leave A
    has "$PROXY/log" fired
    is_free "$K-disk"
    not has err.A 'could not be released'
    success_is_recorded
}

@test "SIGTERM ends the attempts to record a success, with a warning and the command's status" {
    finish_job_during_outage
    kill -TERM "${WAITER[A]}"
    goes 0 A
    has err.A "$RERUN_WARNING"
    has err.A 'could not be released'
}

# bats test_tags=all,long
@test "in an outage, vlock tries for a minute to record a success, but does not wait to record a failure" {
    finish_job_during_outage
    goes 0 A
    has err.A "$RERUN_WARNING"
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
    gives 0 run other true # loads the Lua scripts into the server's cache
    start_proxy
    enter A -u "$PROXY_URL" --once 1h -t 10m "$K"
    rule cut result=0 rst
    leave A
    has "$PROXY/log" fired
    [ ! -s err.A ]
    success_is_recorded

    enter B -u "$PROXY_URL" --once 1h -t 10m --reply-timeout 10m "$K-lost"
    rule hold result=0
    rm hold.B
    until_true 30 is_free "$K-lost"
    cli flushall >/dev/null
    cli client kill type normal >/dev/null
    kill -KILL "$PROXY_PID"
    until_true 30 is_over "$PROXY_PID" # it has the port until then
    restart_proxy
    goes 0 B
    has err.B "$RERUN_WARNING"
}

restart_proxy() {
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
    has err.B "$RERUN_WARNING"
    rig heal
    goes 0 A
    not has err.A "$RERUN_WARNING"
    rig promote "$replica"
    VLOCK_URL=$(rig url)
    export VLOCK_URL
    success_is_recorded
}

# gives_up_afar JOB: a cron line with a common lock skips its command. Fails if the store was late.
gives_up_afar() {
    vlock -u "$PROXY_URL" run -q -w 1s -E 0 -l "$K-disk" --once 1h --note ours "$1" -- echo ran
    [ "$status" -ne 69 ] || return
    [ "$status" -eq 0 ] || exit
}

# bats test_tags=slow
@test "on a distant server, a job with -l gives up in silence behind its own run, and warns behind other work" {
    own_server
    start_proxy
    rule delay 40 # longer than a wait that has ended gives its withdrawal
    for job in "$K-a" "$K-z"; do # sorts before, and then after, the common lock
        enter "$job" -t 1h -l "$K-disk" --once 1h --note ours "$job"
        until_true 10 gives_up_afar "$job"
        [ -z "$output$stderr" ]
        until_true 10 gives_up_afar "$job-other"
        says "$job-other was not run"
        leave "$job"
    done
}
