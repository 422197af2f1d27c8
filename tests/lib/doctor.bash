# doctor.bash - for the suites of vlock doctor: runs it, and reads its report.
# shellcheck shell=bash
# shellcheck disable=SC2154 # observe sets status and output

# doctor [OPTION...]: vlock doctor, until the machine is not too busy for it: it takes some seconds at
# most, and finds fault with a server that answers slowly.
doctor() {
    for _ in {1..40}; do
        vlock doctor "$@"
        [[ $output == *'in time'* || $output == *'no time left'* || $output == *'little time is left'* ]] ||
            return 0
    done
}

# examine [OPTION...]: the same, as JSON. Whatever is not well has its remedy.
examine() {
    doctor --json "$@"
    jq -e 'all(.checks[]; .result == "ok" or (.remedy | length > 0))' <<<"$output" >/dev/null
}

# examine_for CHECK [OPTION...]: as JSON, where the test wants something else to run out of time.
# Again only while doctor says that it had no time for CHECK, or that it reached no server in time.
examine_for() {
    for _ in {1..40}; do
        vlock doctor --json "${@:2}"
        { found "$1" warn 'no time left' || found reach fail 'in time'; } >/dev/null || return 0
    done
}

# found CHECK RESULT [TEXT]: the report has such a finding, which says TEXT in one of its texts.
found() {
    jq -e --arg check "$1" --arg result "$2" --arg text "${3-}" '.checks[] |
        select(.check == $check and .result == $result) |
        select("\(.finding) \(.reason) \(.remedy)" | contains($text))' <<<"$output" >/dev/null ||
        { echo "no finding: $*"; return 1; }
}

# fits CHECK STATUS: nothing is wrong but CHECK, which decides the status
fits() {
    [ "$status" -eq "$2" ]
    [ "$(jq .status <<<"$output")" = "$2" ]
    [ "$(jq -r '.checks[] | select(.result == "warn" or .result == "fail").check' <<<"$output" |
        sort -u)" = "$1" ]
}

# unchecked CHECK...: the report names these checks, and no others, as not made.
unchecked() {
    [ "$(jq -r '.unchecked_checks[]' <<<"$output" | sort)" = "$(printf '%s\n' "$@" | sort)" ]
    [ "$(jq .unchecked <<<"$output")" = $# ]
}

# fit TOPOLOGY [OPTION...]: one that doctor finds nothing wrong with.
fit() {
    start_rig "$@" --conf 'appendonly yes' --conf 'min-replicas-to-write 1' \
        --conf 'min-replicas-max-lag 600'
    use_rig
    [ "$1" != cluster ] || export VLOCK_TTL=2m # the rig's nodes are patient
}

# is_about CHECK RESULT PORT...: such findings name these primaries, and no others.
is_about() {
    [ "$(jq -r --arg check "$1" --arg result "$2" \
        '.checks[] | select(.check == $check and .result == $result).server' <<<"$output" |
        sed 's/.*://' | sort -u)" = "$(printf '%s\n' "${@:3}" | sort)" ]
}

# remedy_of CHECK: sets REMEDY to the words of its first advice.
# shellcheck disable=SC2034 # for the suites
remedy_of() {
    read -ra REMEDY < <(jq -r --arg check "$1" '.checks[] | select(.check == $check).remedy // empty' \
        <<<"$output")
}
