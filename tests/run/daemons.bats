#!/usr/bin/env bats
# What vlock run says of the daemons that a command leaves behind.
# shellcheck disable=SC2016 # for the shells inside

load ../lib/helpers

setup_file() { start_store local; }

# STAYS FILE: writes its pid there, and works until the file is gone.
STAYS='echo $$ >"$0"; while [ -e "$0" ]; do sleep 1; done'

@test "a mailer is stopped as any daemon is, in silence with -q, and --leave-children lets it deliver" {
    mail='setsid -f sh -c "$0" mailer >/dev/null 2>&1; until [ -s mailer ]; do sleep 0.02; done'
    gives 0 run -q "$K" -- sh -c "$mail" "$STAYS"
    [ -z "$stderr" ]
    is_no_more "$(<mailer)"
    rm mailer
    gives 0 run -q --leave-children "$K" -- sh -c "$mail" "$STAYS"
    pid=$(<mailer)
    not is_no_more "$pid"
    rm mailer
    until_true 30 is_no_more "$pid"
}

# bats test_tags=all,once,long
@test "--wait-children names a daemon after a minute, once, but not while other work goes on" {
    setpriv --pdeathsig KILL "$VLOCK_BIN" run -q --wait-children "$K-working" -- \
        sh -c 'setsid -f sh -c "$0" beside; sh -c "$0" worker &' "$STAYS" 2>working 3>&- &
    working=$!
    until_true 30 test -s beside -a -s worker
    began=$SECONDS
    background "$VLOCK_BIN" run -q --wait-children "$K" -- sh -c 'setsid -f sh -c "$0" agent' "$STAYS"
    until_true 90 has err 'kill it'
    ((SECONDS - began >= 60))
    has err "sh (pid $(<agent))"
    until_true 30 eval "((SECONDS >= $((SECONDS + 5))))" # vlock has looked again
    kill "$(<agent)"
    ends 0 $!
    [ "$(wc -l <err)" = 1 ]
    rm beside worker
    ends 0 $working
    [ ! -s working ]
}
