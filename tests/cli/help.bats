#!/usr/bin/env bats
# vlock help: what it shows, how wide it is, and whoever closes the pipe on it.

load ../lib/helpers

setup_file() { start_store local; }

subjects() { echo exit store formats && commands; }

# with_pipe CMD...: CMD with stdout on a pipe that has no reader. (To wait for the end of a >(:) is a
# race that bash 5.2 loses now and then.)
with_pipe() {
    [ -p pipe ] || mkfifo pipe
    # shellcheck disable=SC2016 # for bash
    observe bash -c 'exec 3<>pipe 4>pipe 3>&- && exec "$@" >&4 4>&-' - "$@"
}

@test "every help fits 60 columns in a pipe and on such a terminal, and no line ends with a space" {
    for subject in '' $(subjects); do
        # shellcheck disable=SC2086 # none for the overview
        gives 0 help $subject
        [ -z "$stderr" ]
        ((${#lines[@]} >= 3))
        not grep -E '.{61}| $' <<<"$output"
    done
    narrow=$("$VLOCK_BIN" help run)
    [ "$(python3 "$TESTS/tools/screen.py" 60 "$VLOCK_BIN" help run)" = "$narrow" ]
    widest=$(python3 "$TESTS/tools/screen.py" 200 "$VLOCK_BIN" help run | wc -L)
    ((widest > 70))
    ((widest <= 80))
}

@test "the overview has every command, grouped, and where to go from there" {
    gives 0 help
    [[ ${lines[0]} == 'Usage: vlock COMMAND '* ]]
    sed -n 's/^  \([a-z]\+\)  .*/\1/p' <<<"$output" >listed
    [ "$(head -n 7 listed | xargs)" = 'run acquire release extend reacquire owned locked' ]
    diff <(commands | sort) <(sort listed)
    [[ ${output//$'\n'/ } == *'-u local:'*'this user alone'*'url = valkey://HOST'*'url = local:/var/lib/vlock'* ]]
    grep -qF 'vlock help exit | store | formats' <<<"$output"
    not grep -qw top <<<"$output"
}

@test "the example of the overview runs without a store" {
    unshare -rm true 2>/dev/null || skip 'no mount namespace can stand in for /run/lock'
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    gives 0 help
    observe env -u VLOCK_URL "PATH=$PWD/bin:$PATH" unshare -rm sh -c \
        "mount -t tmpfs none /run/lock && $(sed -n 's/^Example: //p' <<<"$output")"
    [ "$status" -eq 0 ]
    prints 'it works'
}

@test "the overview says how to carry the token, and only the commands that take it as an operand say so" {
    gives 0 --help
    [[ $output == *export*VLOCK_TOKEN*--token-file* ]]
    for command in $(commands); do
        gives 0 help "$command"
        [[ ${output//$'\n'/ } != *'printed after NAME'* ]] || echo "$command" >>found
    done
    [ "$(sort found | xargs)" = 'extend owned reacquire release' ]
}

@test "run -h begins with its usage, at most four sentences and the example" {
    gives 0 run -h
    [[ $(sed '1d; /^Example: /,$d' <<<"$output" | tr -cd .) =~ ^[.]{1,4}$ ]]
    grep -qx 'I want \.\.\.' <<<"$output"
}

@test "COMMAND -h fits 35 lines of 60 columns, and has the usage, the example and the way to all options" {
    for command in $(commands); do
        gives 0 "$command" -h
        (($(wc -l <<<"$output") <= 35))
        not grep -E '.{61}| $' <<<"$output"
        [[ ${lines[0]} == "Usage: vlock $command "* ]]
        grep -q '^Example: .*vlock' <<<"$output"
    done
    for command in $(commands_on_locks); do
        gives 0 "$command" -h
        [ "${lines[-1]}" = "All options: vlock help $command" ]
        "$VLOCK_BIN" "$command" --help | grep -oE '^  (-., |    )--[a-z-]+' >all
        grep -oE '^  (-., |    )--[a-z-]+' <<<"$output" >common
        not grep -vxFf all common
        (($(wc -l <common) < $(wc -l <all)))
    done
}

@test "help run explains DUR at its first use, with examples that work, and names a section that exists" {
    gives 0 help run
    [[ ${output//$'\n'/ } == *"see BACKGROUND PROCESSES in 'man vlock-run'"* ]]
    grep -qx '.Sh BACKGROUND PROCESSES' "$TESTS/../man/vlock-run.1"
    first=$(grep -m 1 DUR <<<"$output")
    [[ $first == 'DUR is a duration'* ]]
    mapfile -t examples < <(grep -oE '[0-9][0-9a-z]*' <<<"$first")
    ((${#examples[@]} > 1))
    for example in "${examples[@]}"; do gives 0 run -w "$example" "$K" -- true; done
}

@test "vlock alone shows the overview on stderr: 64" {
    gives 0 help
    echo "$output" >commands
    gives 64
    [ -z "$output" ]
    diff commands - <<<"$stderr"
}

@test "help COMMAND has usage, example, and the command's own options, and points to the others" {
    for command in $(commands_on_locks); do
        gives 0 help "$command"
        [[ ${lines[0]} == "Usage: vlock $command [OPTION...]"* ]]
        grep -q '^Example: .*vlock' <<<"$output"
        grep -qx 'and the options of the store and TLS: vlock help store' <<<"$output"
        [ "${lines[-1]}" = "Manual: man vlock-$command" ]
        not grep -qE -- '--(url|cacert|reply-timeout)' <<<"$output"
    done
    gives 0 help store
    for option in url prefix user password-file cacert cert key sni insecure connect-timeout \
        reply-timeout config profile; do
        grep -q -- "--$option" <<<"$output"
    done
    grep -q 'valkeys://' <<<"$output"
}

@test "the examples of the help run as they stand" {
    mkdir bin
    printf '#!/bin/sh\nexec "%s" "$@"\n' "$VLOCK_BIN" >bin/vlock
    printf '#!/bin/sh\necho made "$1"\n' >bin/make
    chmod +x bin/*
    export PATH=$PWD/bin:$PATH
    runs() { # runs COMMAND: the example of COMMAND
        local example
        example=$("$VLOCK_BIN" help "$1" | sed -n 's/^Example: //p')
        [ -n "$example" ]
        observe bash -c "file=token; ${example//'" job'/'" deploy'}" # all for one lock
        [ "$status" -eq 0 ]
    }
    runs acquire
    for command in owned extend reacquire locked status release wait; do runs $command; done
    runs run
    prints 'made deploy'
    "$VLOCK_BIN" help script | sed -n 's/^Example: \(.*\)/\1; echo "$VLOCK_NAME"/p' >script
    [ "$(sh script)" = deploy ]
    runs acquire
    runs break
    gives 1 locked deploy
    runs stop
    runs history
    runs queue
    runs forget
    echo '@daily backup' >old
    runs crontab
    has new "-c 'backup'"
    runs help
    runs completion
}

@test "help exit, store and formats say what they are for" {
    gives 0 help exit
    grep -qE '^ +75  busy' <<<"$output"
    grep -q '^128+N ' <<<"$output"
    gives 0 help formats
    for text in 'DUR ' 'NAME ' 1h30m '--format shell' '--format dotenv' '-- -x'; do
        grep -qF -- "$text" <<<"$output"
    done
    gives 64 help no-such-subject
}

@test "help says that ps shows --token, and that none undoes VLOCK_WAIT" {
    for command in acquire run release extend; do
        gives 0 help "$command"
        grep -q 'ps shows it' <<<"$(tr -s ' \n' ' ' <<<"$output")"
    done
    for command in acquire run wait; do
        gives 0 help "$command"
        grep -q 'waits forever even if VLOCK_WAIT' <<<"$(tr -s ' \n' ' ' <<<"$output")"
    done
}

# advised TEXT: the options that TEXT names, one a line. What follows `vlock COMMAND` is for that
# command.
advised() {
    sed -E "s/vlock ($(commands | paste -sd '|')) [^:;]*//g" <<<"$1" |
        grep -oE -- '(^|[ (])--?[a-zA-Z][a-z-]*' | tr -d ' (' | sort -u
}

# takes COMMAND OPTION...: COMMAND has no objection to these options as such.
takes() {
    local option said
    for option in "${@:2}"; do
        # No command has four operands, and run has no CMD: it ends before it does anything.
        if [ "$1" = run ]; then set -- run "$option" 1; else set -- "$1" "$option" 1 2 3 4; fi
        said=$("$VLOCK_BIN" "$@" 2>&1 </dev/null) || :
        [[ $said != *'takes no option'* && $said != *'unknown option'* ]] ||
            { echo "$1 refuses $option: $said"; return 1; }
    done
}

@test "the help of a command names only options that it takes, and no other command's case" {
    local others
    for command in $(commands); do
        gives 0 help "$command"
        # shellcheck disable=SC2046 # words
        takes "$command" $(advised "$output")
        others=$(commands | grep -vx "$command" | paste -sd '|')
        not grep -E "[;(] ?($others)(, [a-z]+)*: " <<<"$(tr -s ' \n' ' ' <<<"$output")"
    done
    gives 0 help reacquire
    not grep -w none <<<"$output"
}

@test "the hint for an option of another tool names only options that the command takes" {
    local hint hints=0
    for command in $(commands); do
        for option in --{timeout,nb,no-wait,preserve-status,max-time,reentrant,keepalive} \
            --{port,host,password,force,tls} -{s,k,p,c}; do
            hint=$("$VLOCK_BIN" "$command" "$option" 2>&1) || :
            hint=${hint#*"'$option': "}
            [[ $hint != 'see '* && $hint != 'did you mean '* ]] || continue
            # shellcheck disable=SC2046 # words
            takes "$command" $(advised "$hint")
            hints=$((hints + 1))
        done
    done
    ((hints > 50))
}

@test "what a command says of a lock that is free or held names only options that it takes" {
    take -t 1h "$K-held"
    for words in 'release --token x @' 'extend --token x @ 1m' 'reacquire -t 1m --token x @' \
        'release @' 'wait -n @' 'break @' 'stop @' 'acquire -t 1h -n @' 'run -n @ true'; do
        for name in "$K-free" "$K-held"; do
            # shellcheck disable=SC2086 # words
            vlock ${words/@/$name} </dev/null
            # shellcheck disable=SC2046 # words
            takes "${words%% *}" $(advised "$stderr")
        done
    done
}

@test "version -v says what a report of a fault needs" {
    gives 0 version
    [[ $output == 'vlock '[0-9]*.[0-9]*.[0-9]* ]]
    first=$output
    gives 0 version -v
    [ "${lines[0]}" = "$first" ]
    [ "$(printf '%s\n' "${lines[@]:1}" | cut -d ' ' -f 1 | tr '\n' ' ')" = 'source libc hiredis TLS tokens session ' ]
    [[ ${lines[1]} =~ ^source\ +([0-9a-f]{7,}.*|unknown.*|release.*)$ ]]
    not grep -E '^[a-zA-Z]+ *$' <<<"$output" # none is empty
}

@test "help, version, completion and status die of SIGPIPE, silently, when their reader has gone" {
    for words in help 'help run' 'run --help' --version 'completion bash' "status $K" \
        "status --json $K"; do
        # shellcheck disable=SC2086 # words
        with_pipe "$VLOCK_BIN" $words
        [ "$status" -eq 141 ]
        [ -z "$stderr" ]
    done
}

@test "where SIGPIPE was ignored at the start a reader that has gone is 73, as cat says it" {
    for words in help 'completion fish' "status $K"; do
        # shellcheck disable=SC2086 # words
        with_pipe env --ignore-signal=PIPE "$VLOCK_BIN" $words
        [ "$status" -eq 73 ]
        says 'cannot write to stdout: Broken pipe'
    done
}

@test "a full disk and a closed stdout stay 73, with the reason" {
    for words in help 'help store' --version 'completion zsh' "status $K"; do
        # shellcheck disable=SC2016,SC2086 # for bash; words
        observe bash -c '"$VLOCK_BIN" "$@" >/dev/full' - $words
        [ "$status" -eq 73 ]
        says 'cannot write to stdout: No space left on device'
        # shellcheck disable=SC2016,SC2086
        observe bash -c '"$VLOCK_BIN" "$@" >&-' - $words
        [ "$status" -eq 73 ]
        says 'cannot write to stdout: it is closed'
    done
}
