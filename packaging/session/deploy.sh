#!/bin/bash
# Deploys to many hosts, each under a lock of its own. EXAMPLES in vlock-session(1) has the limits.
set -eu
coproc V { read -r && exec vlock session -q; } # waits: bash forgets V when it has ended
exec {to}>&"${V[1]}" {from}<&"${V[0]}"; eval "exec ${V[1]}>&- ${V[0]}<&-"
trap 'exit 1' HUP INT QUIT TERM # bash first waits for the step that is running
trap : PIPE
echo >&"$to"

# shellcheck disable=SC2034 # ttl is for the caller
ask() { # ask REQUEST...: sets fence and ttl; 1 if the lock is busy; other failures end the script
    local IFS=$'\t' LC_ALL=C id status word handle words
    printf -v words %s "$@"
    [[ $words != *[[:cntrl:]]* ]] || { echo "bad request: ${*@Q}" >&2; exit 64; }
    printf '1\t%s\n' "$*" >&"$to" || exit 69
    while IFS=' ' read -r id status word fence ttl handle <&"$from"; do
        [ "$id" = '!' ] || case $word:$status in *:0) return 0 ;; busy:*) return 1 ;; esac
        echo "$handle: $word" >&2
        [[ $id == '!' && $word != lost ]] || exit "$status"
    done
    exit 69 # the session is gone, and so are the locks
}

ask acquire -w 5m deploy || exit 75
for host in web1 web2 web3; do
    ask acquire -n -t 30s -- "host:$host" || { echo "$host is busy: skipped"; continue; }
    ./deploy "$host" "$fence"
    ask release -- "host:$host"
done
ask release deploy
