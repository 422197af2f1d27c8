# recipes.bash - the recipes of docs/, for the tests that run them as they stand.

# recipe TITLE: the fenced code in the section with this title, without its transcripts (transcripts.bash)
recipe() {
    sed -sn "/^## $1\$/,/^## /{/^\`\`\`console/,/^\`\`\`\$/d; /^\`\`\`/,/^\`\`\`\$/{/^\`\`\`/d; p}}" "$TESTS"/../docs/*.md | grep .
}

# without_login [OPTION...] [FILE...]: a sed that moves a recipe for CI to the suite's store, which has no TLS, user or
# prefix. ../project/task-guides.bats runs the logins as they stand.
without_login() {
    sed -E -e "s|valkeys://locks.example|$STORE_URL|" \
        -e '/^ *(export )?(user|prefix|VLOCK_(USER|PREFIX|CACERT|PASSWORD_FILE))[:=]/d' "$@"
}

# read_yaml FILTER: applies a filter of jq to the YAML on stdin.
read_yaml() {
    find_python
    "$PYTHON" -c 'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)' | jq -r "$1"
}

# witness PROGRAM...: makes steps that show an overlap. A step writes its name, its arguments and its
# lock to ./log, after a line `overlap` if another step is running. If there is a file ./fail-ARG for
# its first argument, it fails with 3. If there is ./hold-ARG, it renames that to ./held, and runs
# until that is gone: SIGTERM only makes it create ./asked, as if it had much to clean up.
witness() {
    local program
    for program; do
        printf '#!/bin/bash\ncd %q || exit\n' "$PWD" >"$program"
        cat >>"$program" <<'SH'
trap ': >asked' TERM
trap 'trap - INT; kill -INT $$' INT # bash ignores a SIGINT that comes just as its child ends
exec 9>>inside
flock -n 9 || echo overlap >>log
echo "${0##*/}${1:+ $*}${VLOCK_NAME:+ under $VLOCK_NAME}" >>log
[ ! -e "fail-$1" ] || exit 3
[ -e "hold-$1" ] || exit 0
mv "hold-$1" held 9>&-
while [ -e held ]; do sleep 0.05 9>&-; done
SH
        chmod +x "$program"
    done
}

# logged LINE...: the steps have written these lines, and no others.
logged() { diff log <(printf '%s\n' "$@"); }

# has_taken_signal PID: no signal waits for it any more, and it sleeps again or has ended.
has_taken_signal() {
    local pending
    status_field "$1" ShdPnd pending || pending=0 # gVisor has no such line
    is_over "$1" || { ((16#$pending == 0)) && state_is "$1" S; }
}

# second_copy NAME COMMAND...: starts COMMAND, as $SECOND, and waits until it waits for the lock NAME.
second_copy() {
    setpriv --pdeathsig KILL "${@:2}" >second.out 2>&1 3>&- &
    # shellcheck disable=SC2034 # for the suites
    SECOND=$!
    until_true 30 has_waiter "$1"
}
has_waiter() { "$VLOCK_BIN" status --json -- "$1" | jq -e '.waiters | length > 0' >/dev/null; }
