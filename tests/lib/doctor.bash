# doctor.bash - for the suites of vlock doctor: runs it, and reads its report.
# shellcheck shell=bash
# shellcheck disable=SC2154 # observe sets status and output

# doctor [OPTION...]: runs vlock doctor. It tries again while the report shows a timeout, because doctor allows
# itself only a few seconds, which a busy machine may exceed.
doctor() {
    for _ in {1..40}; do
        vlock doctor "$@"
        [[ $output =~ 'in time'|'no time left'|'no time to read'|'little time is left' ]] || return 0
    done
}

# examine [OPTION...]: runs `doctor --json`, and fails unless each finding that is not ok has a remedy.
examine() {
    doctor --json "$@"
    jq -e 'all(.checks[]; .result == "ok" or (.remedy | length > 0))' <<<"$output" >/dev/null
}

# examine_for CHECK [OPTION...]: runs vlock doctor --json, for a test that expects a timeout in another check.
# It tries again only if doctor had no time for CHECK, or reached no server in time.
examine_for() {
    for _ in {1..40}; do
        vlock doctor --json "${@:2}"
        { found "$1" warn 'no time left' || found reach fail 'in time'; } >/dev/null || return 0
    done
}

# found CHECK RESULT [TEXT]: fails unless the report has such a finding, with TEXT in its message, reason or
# remedy.
found() {
    jq -e --arg check "$1" --arg result "$2" --arg text "${3-}" '.checks[] |
        select(.check == $check and .result == $result) |
        select("\(.finding) \(.reason) \(.remedy)" | contains($text))' <<<"$output" >/dev/null ||
        { echo "no finding: $*"; return 1; }
}

# fits CHECK STATUS: fails unless doctor has exited with STATUS, and CHECK is the only check with a warning or
# an error. An empty CHECK means that there is none.
fits() {
    [ "$status" -eq "$2" ]
    [ "$(jq .status <<<"$output")" = "$2" ]
    [ "$(jq -r '.checks[] | select(.result == "warn" or .result == "fail").check' <<<"$output" |
        sort -u)" = "$1" ]
}

# unchecked CHECK...: fails unless the report lists exactly these checks as not made.
unchecked() {
    [ "$(jq -r '.unchecked_checks[]' <<<"$output" | sort)" = "$(printf '%s\n' "$@" | sort)" ]
    [ "$(jq .unchecked <<<"$output")" = $# ]
}

# turn_on_persistence: turns appendonly on, and waits for the first append-only file, without which doctor does not
# call the persistence ok.
turn_on_persistence() {
    cli config set appendonly yes >/dev/null
    until_true 30 has_no_pending_rewrite
}
has_no_pending_rewrite() { [[ ! $(cli info persistence) =~ aof_rewrite_(in_progress|scheduled):1 ]]; }

# fit TOPOLOGY [OPTION...]: starts a topology whose settings pass all of doctor's checks.
fit() {
    start_rig "$@" --conf 'appendonly yes' --conf 'min-replicas-to-write 1' \
        --conf 'min-replicas-max-lag 600'
    use_rig
    [ "$1" != cluster ] || export VLOCK_TTL=2m # must outlast the rig's long cluster-node-timeout
}

# findings_name_servers CHECK RESULT PORT...: fails unless the findings with this CHECK and RESULT name exactly these
# servers.
findings_name_servers() {
    [ "$(jq -r --arg check "$1" --arg result "$2" \
        '.checks[] | select(.check == $check and .result == $result).server' <<<"$output" |
        sed 's/.*://' | sort -u)" = "$(printf '%s\n' "${@:3}" | sort)" ]
}

# read_remedy CHECK: sets the array REMEDY to the words of the first remedy for CHECK.
# shellcheck disable=SC2034 # for the suites
read_remedy() {
    read -ra REMEDY < <(jq -r --arg check "$1" '.checks[] | select(.check == $check).remedy // empty' \
        <<<"$output")
}
