# recipes.bash - helpers that extract the code examples (recipes) from docs/ and run them unchanged.
# shellcheck disable=SC2016 # backquotes of Markdown

# recipe TITLE: the fenced code in the section with this title, without its transcripts (transcripts.bash)
recipe() {
    sed -sn "/^## $1\$/,/^## /{/^\`\`\`console/,/^\`\`\`\$/d; /^\`\`\`/,/^\`\`\`\$/{/^\`\`\`/d; p}}" "$TESTS"/../docs/*.md | grep .
}

# page_section PAGE TITLE: the text under that heading, up to the next heading of any level. PAGE is a path from the top
# of the source.
page_section() {
    TITLE=$2 awk '/^```/ { fenced = !fenced } !fenced && sub(/^#+ /, "") { here = $0 == ENVIRON["TITLE"]; next } here' \
        "$TESTS/../$1" | grep .
}

# inline_code PAGE TITLE REGEX: the text in backquotes in that section that matches. Fails if there is none, or if several
# different texts match.
inline_code() {
    local found
    found=$(page_section "$1" "$2" | sed '/^```/,/^```$/d' | grep -o '`[^`]*`' | tr -d '`' | sed 's/\\|/|/g' | sort -u |
        grep -E -e "$3") || return
    [[ $found != *$'\n'* ]] || return
    echo "$found"
}

# readme_recipe TITLE [N]: the fenced code in that section of the README, or only its Nth block
readme_recipe() {
    page_section README.md "$1" |
        awk -v n="${2:-0}" '/^```/ { fenced = !fenced; seen += fenced; next } fenced && (seen == n || !n)' | grep .
}

# cron_commands: the commands of the crontab on stdin, without their five time fields
cron_commands() { sed -En 's/^([^ =]+ ){5} *//p' | grep .; }

# tick TITLE: the commands of the crontab in the section with this title
tick() { recipe "$1" | cron_commands; }

# as_under_cron: gives the test the variables by which vlock recognizes a job of cron.
as_under_cron() {
    unset TERM SSH_CONNECTION CI BUILD_NUMBER TF_BUILD
    export LOGNAME=root
}

# at_half_past_noon: a zone in which a quarter of an hour has just begun, so that no tick falls into the test
at_half_past_noon() {
    local west=$(((EPOCHSECONDS / 60 + 690) % 1440))
    printf -v TZ 'NOON%d:%02d' $((west / 60)) $((west % 60))
    export TZ
}

# github_step WORD: the step of the job in "GitHub Actions" that has this word, as a list of one step
github_step() {
    recipe 'GitHub Actions' | sed -n 's/^      //p' |
        WORD=$1 awk '/^- / { n++ } { steps[n] = steps[n] $0 "\n" } index($0, ENVIRON["WORD"]) { wanted = n }
            END { printf "%s", steps[wanted] }' | grep .
}

# documented_permissions: the commands that docs/server.md allows the user vlock, as in `+get`, one on each line
documented_permissions() { recipe 'A user for vlock' | grep -o ' +[a-z|]*' | tr -d ' '; }

# without_login [OPTION...] [FILE...]: runs sed to adapt a CI recipe to the suite's store, which has no TLS, user or
# prefix. ../project/task-guides.bats tests the recipes with their credentials.
without_login() {
    sed -E -e "s|valkeys://locks.example|$STORE_URL|" \
        -e '/^ *(export )?(user|prefix|VLOCK_(USER|PREFIX|CACERT|PASSWORD_FILE))[:=]/d' "$@"
}

# read_yaml FILTER: applies a filter of jq to the YAML on stdin.
read_yaml() {
    find_python
    "$PYTHON" -c 'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)' | jq -r "$1"
}

# link_busybox: fills ./busybox with BusyBox's programs. With that as the only folder in PATH, a recipe has no others.
link_busybox() {
    mkdir busybox
    busybox --install -s busybox
}

# witness PROGRAM...: writes mock programs that detect overlapping runs. Each appends its name, arguments and lock
# to ./log, after a line `overlap` if another one is running.
# With ARG as its first argument, it exits with 3 if ./fail-ARG exists. If ./hold-ARG exists, it renames that file
# to ./held and runs until ./held is removed. On SIGTERM it creates ./asked and keeps running, like a job with a
# slow cleanup.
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

# logged LINE...: ./log consists of exactly these lines.
logged() { diff log <(printf '%s\n' "$@"); }

# has_taken_signal PID: the process has no pending signal and is asleep again, or has exited.
has_taken_signal() {
    local pending
    read_proc_status_field "$1" ShdPnd pending || pending=0 # gVisor has no such line
    is_over "$1" || { ((16#$pending == 0)) && state_is "$1" S; }
}

# second_copy NAME COMMAND...: starts COMMAND in the background, and waits until it is queued for the lock NAME.
# Sets SECOND to its PID.
second_copy() {
    setpriv --pdeathsig KILL "${@:2}" >second.out 2>&1 3>&- &
    # shellcheck disable=SC2034 # read by the suites
    SECOND=$!
    until_true 30 has_waiter "$1"
}
has_waiter() { "$VLOCK_BIN" status --json -- "$1" | jq -e '.waiters | length > 0' >/dev/null; }
