#!/usr/bin/env bats
# Installed as valkey-lock, the program has that name in its help and advice (cmake/rename.cmake). There,
# `vlock` would lock the user's console.
# bats file_tags=once,long,cpu

load ../lib/helpers

export BATS_TEST_TIMEOUT=3600

setup_file() {
    export BUILD=$BATS_FILE_TMPDIR/build
    cmake -S "$TESTS/.." -B "$BUILD" -DCMAKE_BUILD_TYPE=None -DVLOCK_WERROR=ON -DVLOCK_INSTALL_NAME=valkey-lock
    cmake --build "$BUILD" -j 2 --target vlock
    export RENAMED=$BUILD/valkey-lock
    start_store local
}

# renamed STATUS ARG...
renamed() {
    observe "$RENAMED" "${@:2}"
    [ "$status" -eq "$1" ]
}

# A line that has `vlock` before a command or an option
has_command_line() { grep -E "(^|[^-/.a-z])vlock ($(commands | paste -sd '|')|-+[a-z]+)([^a-z]|\$)"; }

@test "no text in the program tells the user to call vlock" {
    strings -n 8 "$VLOCK_BIN" | has_command_line >before
    [ "$(wc -l <before)" -gt 100 ]
    strings -n 8 "$RENAMED" | has_command_line >after
    [ "$(sort -u after)" = 'vlock pause' ] # the note of a pause that waits
}

@test "the help is the same but for the name, and names man pages that are installed" {
    cmake --install "$BUILD" --prefix "$PWD/usr" >/dev/null
    for subject in '' $(commands) exit store formats; do
        # shellcheck disable=SC2086 # no word for the overview
        "$VLOCK_BIN" help $subject >>usual
        # shellcheck disable=SC2086
        "$RENAMED" help $subject >>help
    done
    diff <(tr -s ' \n' '\n' <usual) <(tr -s ' \n' '\n' <help | sed 's/valkey-lock/vlock/')
    tr -s ' \n' ' ' <help >text
    not has_command_line <help
    grep -F 'Usage: valkey-lock run ' text
    grep -F 'Usage: valkey-lock COMMAND ' text
    grep -oE 'man (vlock|valkey-lock)[-a-z]*' text | cut -d ' ' -f 2 | sort -u >pages
    grep -x valkey-lock pages
    while read -r page; do ls usr/share/man/man?/"$page".?; done <pages
}

@test "advice has the name, and a message still begins with vlock:" {
    renamed 64 status
    [[ $stderr == 'vlock: no NAME'*"'valkey-lock list'"*'usage: valkey-lock status '* ]]
    renamed 0 pause --for 1h "$K"
    renamed 75 run -n "$K" -- true
    [[ $stderr == "vlock: $K: "*'valkey-lock resume'* ]]
    not has_command_line <<<"$stderr"
}

@test "the user's own text stays as it is" {
    renamed 0 acquire -t 1h --note 'see vlock status' 'vlock run'
    renamed 75 run -n 'vlock run' -- true
    says 'vlock: vlock run: ' 'see vlock status'
    renamed 0 status 'vlock run'
    [[ $output == *'see vlock status'* ]]
    renamed 64 'vlock help'
    says "unknown command 'vlock help'" "'valkey-lock help'"
    renamed 0 run "$K" -- echo vlock run
    prints 'vlock run'
}

@test "what scripts read is the same under both names" {
    renamed 0 --version
    prints "$("$VLOCK_BIN" --version)"
    renamed 0 acquire -t 1h --token-file token "$K"
    renamed 0 status --json "$K"
    [ "$(jq -r .kind <<<"$output")" = vlock ]
    gives 0 release --token-file token "$K"
    # shellcheck disable=SC2016 # of the script
    printf '%s\n' 'eval "$(valkey-lock script "$K") exit 1"' 'echo "$VLOCK_NAME"' >script
    observe env PATH="$BUILD:$PATH" sh script
    prints "$K"
}

@test "a packager's ctest passes under that name" {
    ctest --test-dir "$BUILD" --no-tests=error --output-on-failure
}

@test "a name that cannot stand in a message is refused" {
    observe cmake -S "$TESTS/.." -B build '-DVLOCK_INSTALL_NAME=a%s'
    [ "$status" -ne 0 ]
    says 'VLOCK_INSTALL_NAME must be'
}
