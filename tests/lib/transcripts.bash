# transcripts.bash - keeps the output that the docs show true. A transcript is a fenced block of the language `console`:
#
#     $ vlock locked deploy
#     $ echo $?
#     1
#
# A test prepares the store, the programs and the locks that the page assumes, and then replays it:
#
#     transcript docs/cron.md 'Move a crontab' | replay
#
# A filter in that pipe can replace a host name, or insert a line such as `$ await vlock locked deploy` behind a
# command that ends in `&`. tools/transcript.py has the format, and says what may differ from the page.
# shellcheck shell=bash

# transcript PAGE TITLE [N]: prints the transcripts under the heading TITLE, up to the next heading, or only the Nth
# of them. PAGE is a path from the top of the source.
transcript() {
    TITLE=$2 awk -v n="${3:-0}" '
        /^```/ { fenced = !fenced; on = fenced && here && $0 == "```console" && (++seen == n || !n); next }
        !fenced && sub(/^#+ /, "") { here = $0 == ENVIRON["TITLE"] }
        on' "$TESTS/../$1" | grep ''
}

# replay [--no-terminal]: runs the transcript on stdin in one shell, in the current directory, and fails unless each
# command prints what it shows. `vlock` is the program under test. With --no-terminal, the output goes to a pipe, as
# under cron or in CI.
replay() {
    local bin=$BATS_TEST_TMPDIR/.replay
    mkdir -p "$bin"
    ln -sf "$VLOCK_BIN" "$bin/vlock"
    PATH=$bin:$PATH python3 "$TESTS/tools/transcript.py" "$@" 3>&-
}
