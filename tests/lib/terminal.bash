# terminal.bash - runs a shell on a pseudo-terminal, and types into it (tools/terminal.py).
#
#     open_terminal                  starts an interactive bash in the test's directory
#     enter ./locked sleep 60        types this line and presses Enter
#     press key C                    sends a command to terminal.py: this one presses Ctrl-C
#     prompt_is 130                  waits for the next prompt, and checks the last exit status
#     shows Stopped                  waits until the terminal shows this text
#
# The prompt contains the last exit status. A test that opens a terminal must call close_terminal.
# shellcheck shell=bash

# write_starters: writes three scripts. `./locked CMD...` runs CMD under the lock $K with $OPTIONS, and `./bare
# CMD...` runs it without vlock. Both write their PID to ./front. ./cmd is a CMD that logs signals.
write_starters() {
    find_python
    cat >locked <<'SH'
#!/bin/sh
echo $$ >front.new && mv front.new front
exec "$VLOCK_BIN" run -t 10m $OPTIONS "$K" -- "$@"
SH
    cat >bare <<'SH'
#!/bin/sh
echo $$ >front.new && mv front.new front
exec "$@"
SH
    # ./cmd writes its PID to ./id, and logs the signals that it receives to ./got. It exits with 5 once ./end
    # exists. Each argument is Python code that it runs first.
    cat >cmd <<PY
#!$PYTHON
import os, signal, sys, time
got, found = [], {}
for number in (1, 2, 3, 10, 12, 15, 28):
    found[number] = signal.signal(number, lambda n, _: got.append(n))
for text in sys.argv[1:]:
    exec(text)
open("id.new", "w").write(f"{os.getpid()}\n")
os.rename("id.new", "id")
written = None
while not os.path.exists("end"):
    time.sleep(0.02)
    if written != len(got):
        written = len(got)
        open("got.new", "w").write(" ".join(map(str, got)) + "\n")
        os.rename("got.new", "got")
sys.exit(5)
PY
    chmod +x locked bare cmd
    export OPTIONS=${OPTIONS-}
    rm -f front id got end
}

# open_terminal [CMD...]: starts CMD (default: an interactive bash) as the session leader of a new terminal.
open_terminal() {
    write_starters
    TTY=$(mktemp -d "$BATS_TEST_TMPDIR/tty-XXXX")
    PROMPTS=0
    local shell=("$@")
    [ $# -gt 0 ] || shell=(bash --norc --noprofile --noediting -i)
    setpriv --pdeathsig KILL env --default-signal TERM=dumb PS1= "$PYTHON" \
        "$TESTS/tools/terminal.py" "$TTY" env 'PS1=<$?> ' PS2= "${shell[@]}" \
        >"$TTY/out" 2>"$TTY/err" 3>&- &
    TERMINAL_PID=$!
    until_true 10 test -e "$TTY/ready"
    if [ $# -eq 0 ] || [ "$*" = 'dash -i' ]; then
        prompt_is 0
        enter 'ulimit -c 0'
        prompt_is 0
    fi
}

close_terminal() {
    [ -n "${TERMINAL_PID-}" ] || return 0
    is_over "$TERMINAL_PID" || press end
    until_true 10 is_over "$TERMINAL_PID" || kill -KILL "$TERMINAL_PID"
    wait "$TERMINAL_PID" || true
    TERMINAL_PID=
}

# show_terminal: prints the screen and the terminal's processes, to help debug a failed test.
show_terminal() {
    [ -z "${TTY-}" ] || { echo "the terminal:"; head -c 4000 "$TTY/screen" "$TTY/err"; }
    [ -z "${TTY-}" ] || ps -o pid,ppid,pgid,tpgid,stat,args -s "$(<"$TTY/leader")" || true
}

# press COMMAND...: sends a command to tools/terminal.py, such as `key C` for Ctrl-C.
press() { echo "$*" >"$TTY/keys"; }

# prompts: prints how many prompts the shell has shown.
prompts() { grep -aoE '<[0-9]+> ' "$TTY/screen" | wc -l; }

# enter WORD...: types a command line and presses Enter.
enter() {
    PROMPTS=$(prompts)
    press "enter $*"
}

# prompted: the shell has shown a new prompt since the last command was typed.
prompted() { (($(prompts) > PROMPTS)); }

# prompt_is STATUS: waits for the next prompt, and checks that the last command exited with STATUS.
prompt_is() {
    local last
    until_true 10 prompted
    last=$(grep -aoE '<[0-9]+> ' "$TTY/screen" | tail -n 1)
    [ "$last" = "<$1> " ] || { echo "status $last, wanted $1"; return 1; }
    PROMPTS=$(prompts)
}

# shows TEXT: waits until TEXT appears on the terminal.
shows() { until_true 10 has "$TTY/screen" "$1"; }

# look: saves the terminal's foreground process group to $TTY/foreground, and its settings to $TTY/settings.
look() {
    LOOKS=$((${LOOKS-0} + 1))
    press "look $LOOKS"
    until_true 10 grep -qsx "$LOOKS" "$TTY/looked"
}

# got_is 'NUMBERS': CMD got these signals, in this order
got_is() { grep -qsx "$1" got; }

# once_only NUMBERS: checks that ./cmd received each of these signals exactly once. USR1 and USR2 are sent
# afterwards, so that a duplicate still in transit would arrive before them.
once_only() {
    got_in_the_end "$1"
    kill -USR1 "$(<front)"
    got_in_the_end "${1:+$1 }10"
    kill -USR2 "$(<front)"
    got_in_the_end "${1:+$1 }10 12"
}

# got_in_the_end NUMBERS: waits until ./cmd has received exactly these signals, in this order.
got_in_the_end() {
    until_true 10 got_is "$1" || { echo "CMD got $(<got)" && return 1; }
}

# times_got NUMBER: how often CMD got this signal so far
times_got() { grep -osw "$1" got | wc -l; }

# got_more NUMBER COUNT: ./cmd has received the signal NUMBER more than COUNT times.
got_more() { (($(times_got "$1") > $2)); }

# reaches NUMBER SENDER...: runs the command SENDER, and waits until ./cmd receives the signal NUMBER.
reaches() {
    local before
    before=$(times_got "$1")
    "${@:2}"
    until_true 10 got_more "$1" "$before"
}

# reaches_once NUMBER SENDER...: SENDER sends the signal NUMBER (not USR1 or USR2) to vlock's process group. Checks
# that ./cmd receives it only once. The guard waits 100 ms for lock-ear to report a group signal, so a duplicate is
# accepted if those two were starved of CPU for that long.
reaches_once() {
    local most=$(($(times_got "$1") + 1))
    reaches "$@"
    reaches 10 kill -USR1 "$(<front)" # arrives after any duplicate still in transit
    reaches 12 kill -USR2 "$(<front)"
    (($(scheduler_delay_ms) < 100)) || most=$((most + 1))
    not got_more "$1" "$most" || { echo "CMD got $(<got)" && return 1; }
}

# scheduler_delay_ms: prints how long lock-guard and lock-ear have waited for a CPU, from /proc/PID/schedstat.
scheduler_delay_ms() {
    local pid ns sum=0
    for pid in $(pgrep -P "$(<front)"); do
        ! read -r _ ns _ <"/proc/$pid/schedstat" || sum=$((sum + ns))
    done
    echo $((sum / 1000000))
}

# listening: the run has started lock-ear, the process that detects signals sent to the whole process group.
listening() { pgrep -g "$(<front)" lock-ear >ears; }

# renewed TIMES: waits until the lease of $K has been renewed TIMES times. Does nothing on the local store, where a
# lease does not expire while its holder lives.
renewed() {
    local before=0 left
    on_server || return 0
    RENEWALS=0
    until_true 10 saw_renewals "$1"
}

saw_renewals() {
    left=$(pttl_of "$K")
    ((left > 0)) || { echo "no lease any more: $left" && return 1; }
    ((left <= before)) || RENEWALS=$((RENEWALS + 1))
    before=$left
    ((RENEWALS > $1))
}
