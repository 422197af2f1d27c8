#!/usr/bin/env bats
# run --keep-output: the history has the end of what a failed command has written. copier.bats has pipes and sockets.
# also on: valkey cluster sentinel old-redis dragonfly quorum
# shellcheck disable=SC2016,SC2086 # an inner shell expands the quoted code; $form is split into words

load ../lib/helpers
load ../lib/releases

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

needs_events() { ! on_quorum || skip 'a quorum keeps no output'; }

# logged STATUS CODE [OPTION...]: runs the shell code with --keep-output, as `>>log 2>&1` does.
logged() {
    local status=0
    "$VLOCK_BIN" run --keep-output "${@:3}" "$K" -c "$2" >>log 2>&1 || status=$?
    ((status == $1)) || { echo "status $status" && tail log && return 1; }
}

# kept [TEXT]: the newest run in the history has this output, or none.
kept() {
    gives 0 history --json "$K"
    jq -e --arg text "${1-}" 'first(.events[] | select(.event == "run")) |
        has("output") and .output == (if $text == "" then null else $text end)' <<<"$output"
}

# fails_with TEXT [KEPT]: of a command that prints TEXT and fails, the history has KEPT, or all of TEXT.
fails_with() { TEXT=$1 logged 1 'printf %s "$TEXT"; false' && kept "${2-$1}"; }

repeat() { printf "%$1s" '' | sed "s/ /$2/g"; }

# bats test_tags=asan
@test "history --failed and status show the output of a failure, and nothing from before it or of a success" {
    needs_events
    echo earlier >log
    logged 3 'echo "1 + 1 = 100%"; echo "Fatal: wrong password" >&2; exit 3'
    kept $'1 + 1 = 100%\nFatal: wrong password'
    quoted=$'\n    | 1 + 1 = 100%\n    | Fatal: wrong password'
    gives 0 status "$K"
    [[ $output == *'last run '*' exit 3 ('*")$quoted"* ]]
    gives 0 history "$K"
    hides Fatal
    logged 0 'echo fine'
    kept
    gives 0 status "$K"
    hides Fatal
    logged 4 'exit 4'
    kept
    gives 0 history --failed --match "$K"
    [[ ${lines[1]} == *' exit 4 '* && ${lines[2]} == *' exit 3 '* && $output == *"${lines[2]}$quoted" ]]
    [ "$(<log)" = $'earlier\n1 + 1 = 100%\nFatal: wrong password\nfine' ]
}

@test "the output is kept however the run holds and ends its lock" {
    needs_events
    for form in --shared '--slots 3 --take 3' '--hold-for 1ms' '--once day' '--pause-on-failure 1h'; do
        logged 1 "echo with $form; false" $form
        kept "with $form"
        gives 0 status "$K"
        [[ $output == *"| with $form"* ]]
    done
    gives 1 run --keep-output -l "$K-a" -l "$K-b" -c 'echo both >&2; false'
    for name in "$K-a" "$K-b"; do K=$name kept both; done
}

# bats test_tags=same
@test "the option is off by default, and is also a variable, a setting and an option of script" {
    needs_events
    gives 1 run "$K" -c 'echo default >&2; false'
    kept
    VLOCK_KEEP_OUTPUT=yes gives 1 run "$K" -c 'echo variable >&2; false'
    kept variable
    for value in yes no; do
        echo "keep-output = $value" >conf
        gives 1 run --config conf "$K" -c 'echo yes >&2; false'
        kept "${value#no}"
    done
    echo 'eval "$("$VLOCK_BIN" script --keep-output "$K") exit 1"; echo script >&2; exit 5' >job
    observe sh job
    kept script
}

@test "where no output can be kept, the run is as without the option, and only -v says why" {
    reason='stderr is not a regular file'
    ! on_quorum || reason='a quorum cannot store it'
    mkfifo fifo
    observe sh -c 'cat fifo & "$VLOCK_BIN" run --keep-output "$K" -c "echo piped >&2; exit 3" 2>fifo; wait'
    prints piped
    kept
    observe sh -c 'cat fifo & "$VLOCK_BIN" run -v --keep-output "$K" -- false 2>fifo; wait'
    [[ $output == *"no output is kept, because $reason"* ]]
}

# bats test_tags=same
@test "on a terminal, a failed run with the option says that nothing is kept, and the variable is silent" {
    needs_events
    on_terminal() { TYPED='' observe python3 "$TESTS/tools/screen.py" 200 "$VLOCK_BIN" run "$@"; }
    on_terminal --keep-output "$K" -c 'echo why >&2; exit 3'
    [[ $status == 3 && ${#lines[@]} == 2 && ${lines[1]} == *'stderr is a terminal: '*'add 2>>FILE' ]]
    kept
    on_terminal --keep-output "$K" -- true
    prints ''
    VLOCK_KEEP_OUTPUT=yes on_terminal "$K" -- false
    prints ''
    TYPED='' observe python3 "$TESTS/tools/screen.py" 200 sh -c '"$VLOCK_BIN" run --keep-output "$K" -c "echo why >&2; exit 3" 2>>FILE'
    prints ''
    kept why
}

@test "a step warns that its --keep-output has no effect, unless its run has the option too, and the variable is silent" {
    gives 0 acquire -t 1h --token-file token "$K"
    gives 0 run --keep-output --token-file token "$K" -- true
    says '--keep-output has no effect with --token-file' "give it to a 'vlock run' that holds the lock"
    gives 0 run "$K-outer" -- "$VLOCK_BIN" run --owned --keep-output "$K-outer" -- true
    says '--keep-output has no effect with --owned'
    gives 3 run --keep-output "$K-outer" -- "$VLOCK_BIN" run --owned --keep-output "$K-outer" -c 'echo inner >&2; exit 3'
    [ "$stderr" = inner ]
    on_quorum || K=$K-outer kept inner
    VLOCK_KEEP_OUTPUT=yes gives 3 run --token-file token "$K" -c 'echo step >&2; exit 3'
    [ "$stderr" = step ]
    gives 0 release --token-file token "$K"
    gives 0 history --failed --json "$K"
    jq -e '.events[0] | .step_status == 3 and .output == null' <<<"$output"
}

# bats test_tags=asan,same
@test "the last 300 bytes are kept, from the start of a line if that loses at most 30, or else of a character" {
    needs_events
    line=$(repeat 99 x)
    fails_with "first"$'\n'"$line"$'\n'"$line"$'\n'"$line"$'y\n\n' "$line"$'\n'"$line"$'\n'"${line}y"
    fails_with "$line"$'\n'"$(repeat 270 y)" "$(repeat 270 y)"
    fails_with "$line"$'\n'"$(repeat 269 y)" "$(repeat 30 x)"$'\n'"$(repeat 269 y)"
    fails_with "$(repeat 400 a): denied"$'\nmake: Error 1' "$(repeat 278 a): denied"$'\nmake: Error 1'
    fails_with "$(repeat 40000 a)$(repeat 150 'b ')c" "$(repeat 149 ' b') c"
    fails_with "$(repeat 200 漢)!" "$(repeat 99 漢)!"
    fails_with "$(repeat 300 %)" "$(repeat 131 %)"
}

# bats test_tags=same
@test "the output is found in a log that is renamed, removed or emptied meanwhile" {
    needs_events
    for rotation in 'mv log log.1; echo other >log' 'rm log' ': >log'; do
        seq 100 >log
        logged 1 "$rotation; echo after; false"
        kept after
    done
}

# bats test_tags=same
@test "vlock's own messages are left out, but not those of a vlock in the command" {
    needs_events
    for form in -v '-v --json'; do
        : >log
        logged 1 'printf %0290d 0; { until grep -q waiting log; do sleep 0.05; done; echo 1; } & false' --wait-children $form
        kept "$(repeat 290 0)1"
    done
    logged 64 '"$VLOCK_BIN" status --bad "$K"'
    kept "$(tail -n 1 log)"
}

# bats test_tags=asan,same
@test "tokens and the passwords of URLs are masked, also where the cut goes through them" {
    needs_events
    logged 1 'echo "$VLOCK_TOKEN"; false'
    kept "$(sed -E 's/^(vl1:.{8}).{24}/\1************************/' log)"
    logged 1 'echo "[$VLOCK_TOKEN]"; false' --token my-secret
    kept '[*********]'
    fails_with 'pg://ann:s3/c@ret@db:5432/x https://s3cret@git/y unix:///s?password=s3cret&db=1 http://host:80/ a@b' \
        'pg://ann:***@db:5432/x https://***@git/y unix:///s?password=***&db=1 http://host:80/ a@b'
    fails_with "redis://:$(repeat 400 s)@host" 'redis://:***@host'
    logged 1 'echo "$VLOCK_TOKEN" | cut -c -36 | tr -d "\n"; printf %0280d 0; false'
    kept "$(repeat 20 '*')$(repeat 280 0)"
}

# bats test_tags=asan,same
@test "a secret is masked even if its word has a further @" {
    needs_events
    while read -r printed masked; do
        : >log
        fails_with "$printed" "$masked"
    done <<'ROWS'
git+https://s3cret@git/r.git@main git+https://***@git/r.git@main
https://s3cret@npm:4873/@scope/x https://***@npm:***@scope/x
["https://s3cret@a/x","https://u:s3cret@b/y"] ["https://***@a/x","https:***@b/y"]
pg://db:5432/x?password=p@s3cret pg://db:5432/x?password=***
smtp://ann@example.com:s3cret@mail smtp://***@example.com:***@mail
ROWS
}

# bats test_tags=asan,same
@test "a secret is masked even if a log that was emptied has its old end inside it" {
    needs_events
    printf '%011d\n' 0 >log
    logged 1 ': >log; echo pg://ann:s3cret@db/x is down; false'
    kept '@db/x is down'
    printf unfinished >log
    fails_with 'Fatal: wrong password'
}

# bats test_tags=same
@test "the token of an outer run is masked, and so is the password of a URL that has a quote" {
    needs_events
    observe "$VLOCK_BIN" run --token outer-secret "$K-outer" -- \
        "$VLOCK_BIN" run --keep-output "$K" -c 'echo "[outer-secret]" >&2; false'
    kept '[************]'
    fails_with 'x://user:pa"ss@host/' 'x://user:***@host/'
}

# bats test_tags=asan,same
@test "password= is masked to the end of its line, and in the query of a URL to the next &" {
    needs_events
    SECRET='k7&Qz9 x"y' logged 1 'bash -xc "false --password=\"\$SECRET\" --all"; echo next; false'
    kept $'+ false \'--password=***\nnext'
    while IFS='|' read -r printed masked; do
        fails_with "$printed"$'\nlast' "$masked"$'\nlast'
    done <<'ROWS'
PGPASSWORD='two words' psql|PGPASSWORD=***
curl -d user=ann&password=k7&Qz9 https://a/?b|curl -d user=ann&password=***
https://a/?b=1 --password=k7&Qz9|https://a/?b=1 --password=***
https://a/b;password=k7&Qz9|https://a/b;password=***
why?password=k7&Qz9|why?password=***
pg://db/x?user=ann&password=s3cret&ssl=1 is down|pg://db/x?user=ann&password=***&ssl=1 is down
pg://db/x?user=ann&password='k7&Qz9' is down|pg://db/x?user=ann&password=***
https://a/?password=s3cret --password=k7&Qz9|https://a/?password=***
pg://db/x?password=a1b2&sslpassword=c3d4 e|pg://db/x?password=***&sslpassword=***
ROWS
}

# bats test_tags=same
@test "the store's own password is masked" {
    start_server valkey
    cli config set requirepass 'a b@c'
    echo 'a b@c' >password
    chmod 600 password
    export VLOCK_URL=unix://$SOCK VLOCK_PASSWORD_FILE=$PWD/password
    fails_with 'AUTH a b@c failed' 'AUTH *** failed'
}

# bats test_tags=asan
@test "any bytes stay text, and no line can pass for a row or a CI command" {
    needs_events
    logged 1 'printf "::error::a\n\033[2Jb\rc\0d\377\302\233\n ##[group]e\tf\r\nx step=1 by=preempt"; false'
    gives 0 history --failed "$K"
    diff -Z - <(printf '%s\n' "${lines[@]:2}") <<'ROWS'
    | \x3a:error::a
    | \x1b[2Jb\x0dcd\xff\xc2\x9b
    |  \x23#[group]e f
    | x step=1 by=preempt
ROWS
    kept $'::error::a\n\e[2Jb\rcd\ufffd\u009b\n ##[group]e\tf\r\nx step=1 by=preempt'
    hides '##['
    jq -e '.events[0] | .step_status == null and (.superseded | not)' <<<"$output"
    fails_with "$(repeat 100 x)"
    NO_COLOR=1 python3 "$TESTS/tools/screen.py" 60 "$VLOCK_BIN" history --failed "$K" >screen
    grep -qE '^    \| x{54}\s*$' screen
    grep -qE '^    \| x{46}\s*$' screen
}

# bats test_tags=same
@test "a log whose disk hangs or fails changes no status, loses no event and keeps no lock" {
    needs_events
    gcc -shared -fPIC -o disk.so -xc - <<'C'
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t pread(int fd, void *to, size_t bytes, off_t at) {
    while (fd == STDERR_FILENO && *getenv("DISK") == 'h')
        pause();
    return fd == STDERR_FILENO ? 0 : syscall(SYS_pread64, fd, to, bytes, at);
}
ssize_t pread64(int fd, void *to, size_t bytes, off_t at) { return pread(fd, to, bytes, at); }
ssize_t __pread_chk(int fd, void *to, size_t bytes, off_t at) { return pread(fd, to, bytes, at); }
ssize_t __pread64_chk(int fd, void *to, size_t bytes, off_t at) { return pread(fd, to, bytes, at); }
C
    for disk in hangs fails; do
        observe env DISK=$disk LD_PRELOAD="$PWD/disk.so" ASAN_OPTIONS="${ASAN_OPTIONS-}:verify_asan_link_order=0" \
            "$VLOCK_BIN" run --keep-output --note $disk "$K" -c 'echo why >&2; exit 3'
        [[ $status == 3 && $stderr == why ]]
        gives 1 locked "$K"
        kept
        jq -e --arg note $disk '.events[0] | .status == 3 and .note == $note' <<<"$output"
    done
}

# fill PROGRAM COUNT STATUS [OPTION]: so many runs of the user in ./passwd with the note $NOTE and the longest output.
fill() {
    unshare --mount sh -ec 'mount --bind passwd /etc/passwd
        for _ in $(seq "$1"); do "$0" run --note "$NOTE" $3 "$K" -c "cat text; exit $2" || [ $? = "$2" ]; done' "$@" >>log 2>&1
}

# is_whole TEXTS: both releases show ten failures below twenty successes, and at least TEXTS failures have an output.
is_whole() {
    for program in "$OLD" "$VLOCK_BIN"; do
        VLOCK_BIN=$program gives 0 history --json "$K"
        [ -z "$stderr" ]
        jq -e '[.events[].status] == [range(30) | if . < 20 then 0 else 1 end] and all(.events[]; .note == env.NOTE)' <<<"$output"
    done
    jq -e "all(.events[20:20 + $1][]; .output | test(\"^%{50,}\$\"))" <<<"$output"
}

@test "the last release reads a full history with the longest texts whole, and keeps them when it writes" {
    needs_events
    use_release "$LAST"
    unshare --mount true || skip 'no namespaces can be made here'
    repeat 300 % >text
    echo "$(repeat 63 u):x:$EUID:0::/:/bin/sh" >passwd
    NOTE=$(repeat 128 n)
    export NOTE
    fill "$VLOCK_BIN" 12 1 --keep-output
    fill "$OLD" 21 0
    is_whole 10
    # With the longest encoded note, a directory has no room for all texts.
    export K=$K-wide
    NOTE=$(repeat 42 漢)
    fill "$VLOCK_BIN" 10 1 --keep-output
    fill "$OLD" 21 0
    if on_server; then is_whole 10; else is_whole 1; fi
}
