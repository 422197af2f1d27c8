#!/usr/bin/env bats
# The tool that compares the docs' transcripts with real output (../lib/transcripts.bash).
# bats file_tags=once

load ../lib/helpers
load ../lib/transcripts

setup_file() { start_store local; }

@test "replay ignores differences in hosts, users, times, PIDs and fences, and accepts ... for omitted text" {
    replay <<'TEXT'
$ vlock -q acquire -t 10m \
    --token-file token deploy
$ vlock status deploy
deploy: held
  holder  web1 pid 4242
  since   2020-01-02 03:04:05 UTC (3m10s ago)
  ttl     6m50s left
  fence   1577934245000000
  user    alice
  note    alice: ...
$ cat <<EOF
$ not a command
EOF
...not a command
$ test -e missing
$ echo $?
1
TEXT
}

@test "replay fails on different words or numbers, unexpected output, an unshown failure or an early exit" {
    not replay <<<$'$ echo held\nfree'
    not replay <<<$'$ echo exit 1\nexit 0'
    not replay <<<$'$ echo one two\none ... three'
    not replay <<<'$ echo warning >&2'
    not replay <<<'$ false'
    not replay <<<$'$ exit\n$ true'
    not replay </dev/null
}

@test "replay runs commands on a terminal, or with --no-terminal on a pipe" {
    replay <<<'$ test -t 2'
    replay --no-terminal <<<'$ test ! -t 2'
}

@test "every transcript in the docs is replayed by some test" {
    cd "$TESTS/.."
    awk '/^```/ { fenced = !fenced } !fenced && sub(/^#+ /, "") { title = $0 }
        $0 == "```console" { print FILENAME, title }' README.md docs/*.md | uniq >"$BATS_TEST_TMPDIR/sections"
    while read -r page title; do
        # A suite that replays a whole page declares that in its header comment.
        grep -qF -e "transcript $page '$title'" -e "transcript $page \"$title\"" -e "# replays all of $page" \
            tests/*/*.bats || { echo "no test has: transcript $page '$title'"; return 1; }
    done <"$BATS_TEST_TMPDIR/sections"
}
