#!/usr/bin/env bats
# -w applies to every request of a command: vlock retries through an outage until -w ends, and -w overrides longer
# timeouts.

load ../lib/helpers
load ../lib/queues
load ../lib/holders

setup_file() { start_store valkey; }

@test "stop -w waits for a server that is down" {
    own_server
    stop_server
    background "$VLOCK_BIN" stop --yes -w 10m "$K"
    stopper=$!
    began=$SECONDS
    gives 69 stop --yes -w 2s "$K"
    ((SECONDS > began))
    start_again
    ends 0 $stopper
    has err 'nothing to stop'
}

@test "-w ends the first request to a server that does not answer" {
    own_server
    freeze "$SERVER_PID"
    pids=()
    for words in "stop --yes $K" "wait $K" "run --slots 3 --take 2 $K true" "acquire -t 60 --any $K,b"; do
        for wait in 10ms 300ms; do
            # shellcheck disable=SC2086 # split into words on purpose
            background "$VLOCK_BIN" --connect-timeout 1h --reply-timeout 1h -w $wait $words
            pids+=($!)
        done
    done
    for pid in "${pids[@]}"; do ends 69 "$pid"; done
    kill -CONT "$SERVER_PID"
}

@test "-w also ends an acquire --any whose request for a free lock gets no reply" {
    start_proxy
    rule 'hold user='
    gives 69 -u "$PROXY_URL" --connect-timeout 1h --reply-timeout 1h acquire -t 60 -w 1s --any "$K,b"
    touch "$PROXY/go"
}
