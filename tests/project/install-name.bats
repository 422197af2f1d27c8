#!/usr/bin/env bats
# A build with the install name valkey-lock must use that name in its help and advice (cmake/rename.cmake). On such
# systems `vlock` is the console locker.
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

# renamed_gives STATUS ARG...: runs `valkey-lock ARG...`, and expects STATUS.
renamed_gives() {
    observe "$RENAMED" "${@:2}"
    [ "$status" -eq "$1" ]
}

# Prints the lines of stdin in which `vlock` is followed by a subcommand or an option.
grep_vlock_commands() { grep -E "(^|[^-/.a-z])vlock ($(commands | paste -sd '|')|-+[a-z]+)([^a-z]|\$)"; }

@test "no string in valkey-lock tells the user to call vlock" {
    strings -n 8 "$VLOCK_BIN" | grep_vlock_commands >before
    [ "$(wc -l <before)" -gt 100 ]
    strings -n 8 "$RENAMED" | grep_vlock_commands >after
    [ "$(sort -u after)" = 'vlock pause' ] # the note of a pause that waits
}

@test "the help of valkey-lock differs only in the name, and refers to man pages that are installed" {
    cmake --install "$BUILD" --prefix "$PWD/usr" >/dev/null
    for subject in '' $(commands) exit store formats; do
        # shellcheck disable=SC2086 # no word for the overview
        "$VLOCK_BIN" help $subject >>usual
        # shellcheck disable=SC2086
        "$RENAMED" help $subject >>help
    done
    diff <(tr -s ' \n' '\n' <usual) <(tr -s ' \n' '\n' <help | sed 's/valkey-lock/vlock/')
    tr -s ' \n' ' ' <help >text
    not grep_vlock_commands <help
    grep -F 'Usage: valkey-lock run ' text
    grep -F 'Usage: valkey-lock COMMAND ' text
    grep -oE 'man (vlock|valkey-lock)[-a-z]*' text | cut -d ' ' -f 2 | sort -u >pages
    grep -x valkey-lock pages
    while read -r page; do ls usr/share/man/man?/"$page".?; done <pages
}

@test "advice says valkey-lock, but messages still begin with 'vlock:'" {
    renamed_gives 64 status
    [[ $stderr == 'vlock: no NAME'*"'valkey-lock list'"*'usage: valkey-lock status '* ]]
    renamed_gives 0 pause --for 1h "$K"
    renamed_gives 75 run -n "$K" -- true
    [[ $stderr == "vlock: $K: "*'valkey-lock resume'* ]]
    not grep_vlock_commands <<<"$stderr"
}

@test "valkey-lock does not replace the word vlock in the user's names, notes and arguments" {
    renamed_gives 0 acquire -t 1h --note 'see vlock status' 'vlock run'
    renamed_gives 75 run -n 'vlock run' -- true
    says 'vlock: vlock run: ' 'see vlock status'
    renamed_gives 0 status 'vlock run'
    [[ $output == *'see vlock status'* ]]
    renamed_gives 64 'vlock help'
    says "unknown command 'vlock help'" "'valkey-lock help'"
    renamed_gives 0 run "$K" -- echo vlock run
    prints 'vlock run'
}

@test "valkey-lock and vlock have the same version line, JSON and token files" {
    renamed_gives 0 --version
    prints "$("$VLOCK_BIN" --version)"
    renamed_gives 0 acquire -t 1h --token-file token "$K"
    renamed_gives 0 status --json "$K"
    [ "$(jq -r .kind <<<"$output")" = vlock ]
    gives 0 release --token-file token "$K"
    # shellcheck disable=SC2016 # an inner shell expands the quoted code
    printf '%s\n' 'eval "$(valkey-lock script "$K") exit 1"' 'echo "$VLOCK_NAME"' >script
    observe env PATH="$BUILD:$PATH" sh script
    prints "$K"
}

@test "ctest passes in a build with the install name valkey-lock" {
    ctest --test-dir "$BUILD" --no-tests=error --output-on-failure
}

@test "cmake refuses an install name that contains a format specifier" {
    observe cmake -S "$TESTS/.." -B build '-DVLOCK_INSTALL_NAME=a%s'
    [ "$status" -ne 0 ]
    says 'VLOCK_INSTALL_NAME must be'
}
