#!/usr/bin/env bats
# The pictures of the docs: packaging/pictures.sh can draw them anew, from what vlock prints today.

load ../lib/helpers

# texts FILE: the title and each line of a picture, if it is well-formed XML.
texts() {
    python - "$1" <<'PY'
import sys, xml.etree.ElementTree as tree
for element in tree.parse(sys.argv[1]).iter():
    if element.tag.endswith(("}title", "}text")):
        print(element.text or "")
PY
}

# shows_lines PICTURE REGEX...: it has a line for each of these, in this order.
shows_lines() {
    local picture=$1 line
    shift
    texts "$picture" >lines
    while IFS= read -r line; do
        [[ $# -eq 0 || ! $line =~ ^$1$ ]] || shift
    done <lines
    [ $# -eq 0 ] || { echo "$picture lacks: $1"; cat lines; return 1; }
}

@test "the pictures are drawn from what vlock prints" {
    unshare --mount --uts --net --pid --fork true || skip 'no namespaces can be created here'
    observe sh "$TESTS/../packaging/pictures.sh" "$VLOCK_BIN" pictures
    [ "$status" -eq 0 ]
    shows_lines pictures/wait.svg 'A run that waits.*' '\$ vlock run deploy -- ./deploy.sh' \
        'vlock: deploy: waiting [0-9]+s, 1st of 1, held by ci-3 pid [0-9]+ for .*' \
        '\$ vlock run deploy -- ./deploy.sh' 'vlock: deploy: taken after .*' 'version 2.5 is live'
    shows_lines pictures/front.svg '\$ vlock run deploy -- make deploy' 'vlock: deploy: waiting .* held by ci3 .* for [0-9]+m.*' \
        '\$ vlock history --failed' 'backup .* 03:3.* web2 .* 1[0-9]m[0-9s]* +exit 2 +root: backup.sh' \
        ' +\| tar: .* No space left on device' 'backup .* 02:3.* web1 .* 1[0-9]m[0-9s]* +exit 2 +root: backup.sh'
    shows_lines pictures/list.svg '\$ vlock list' 'NAME +HOLDER .*' 'backup +db-1:.*' \
        'deploy +ci-3:.* 2 +.*: v2.4' '\$ vlock status deploy' 'deploy: held' ' +1\. +ci-7 pid .*' \
        ' +2\. +ci-4 pid .*'
    shows_lines pictures/runs.svg '\$ vlock list --runs.*' 'NAME +STATE .*' \
        'backup +free +db-1 .* exit 0 .*' 'import +held +web-1 .* 2 +[a-z]+' 'mail +free +web-2 .* exit 3 .*' \
        'report +free +web-2 .* stopped(, exit 124)? +- +0 *' 'vacuum +free +db-2 .* died +- +0 *'
    shows_lines pictures/doctor.svg '\$ vlock doctor' 'vlock doctor: valkeys://locks.example.*' \
        'ok +server +Valkey .*' 'warn +persistence .*' ' +do: .*' '[1-9] warnings?, 0 errors'
    not grep -E '^warn +(open|plaintext|tls) ' lines
    # No line was too long for the terminal. Those that the docs show are no worse.
    for picture in pictures/doctor.svg "$TESTS/../docs/img/doctor.svg"; do
        texts "$picture" | tail -n +4 >lines
        [ "$(wc -l <lines)" -ge 5 ]
        not grep -vE '^(ok   |warn |fail | {18}|[0-9]+ warning|$)' lines
    done
}
