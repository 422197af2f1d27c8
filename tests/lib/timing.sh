# timing.sh - measures a phase of a test run. POSIX sh, sourced by run.sh, lint.sh and .ci/run.
# shellcheck shell=sh

# measure CMD...: runs CMD in a subshell without `set -e`, returns its status, and sets `took` to a text such as
# "12 s, 8 s of a processor". The second figure leaves out processes that nobody has waited for, such as servers.
measure() {
    measure_start_s=$(date +%s) measure_status=0
    { took=$(trap times EXIT && ("$@") >&9 9>&- || exit) || measure_status=$?; } 9>&1
    took=$(printf '%s\n' "$took" | tr , . | LC_ALL=C awk -F '[ms ]+' -v elapsed_s=$(($(date +%s) - measure_start_s)) \
        'END { printf "%d s, %.0f s of a processor", elapsed_s, $1 * 60 + $2 + $3 * 60 + $4 }')
    return $measure_status
}
