#!/usr/bin/env bats
# Each recipe of docs/cron.md when its job succeeds, when the job fails, and when the store is down. The tests find the
# crontab lines on the page, so a new line is tested too. cron-recipes.bats and recipes.bats have what is special to a recipe.
# shellcheck disable=SC2016 # the scripts expand their own variables
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes
load ../lib/transcripts

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey
}

PAGE=$TESTS/../docs/cron.md

# with_programs: puts vlock and the page's jobs into PATH. A job writes its name to ./log, and exits with $JOB_STATUS.
with_programs() {
    local job
    mkdir bin
    ln -s "$VLOCK_BIN" bin/vlock
    ln -s /bin/true bin/curl
    for job in {sync,import}-orders backup{,.sh} fetch-statements send-{invoices,report} certbot rsync pg_dump \
        {incremental,full}-backup; do
        printf '#!/bin/sh\necho %s >>"%s/log"\nexit "${JOB_STATUS:-0}"\n' "$job" "$PWD" | install /dev/stdin "bin/$job"
    done
    export PATH=$PWD/bin:$PATH
    as_under_cron
    at_half_past_noon
    empty_stores
}

empty_stores() {
    cli flushall >/dev/null
    rm -rf locks
    mkdir locks
}

# here: adapts the folders that the commands on stdin name to this test.
here() { sed -E "s|-u local:|&$PWD/locks|; s|^export PATH=[^:]*|export PATH=$PWD/bin|; s#cd /(backup|var/lib/[^ ]*)#cd $PWD#"; }

# results_in STATUS STARTS CODE: CODE exits with STATUS, and starts that many jobs.
results_in() {
    [ -n "$3" ]
    : >log
    observe sh -c "$3"
    [ "$status/$(wc -l <log)" = "$1/$2" ]
}

# is_silent STATUS STARTS CODE: the same, and cron has nothing to mail.
is_silent() {
    results_in "$@"
    [ -z "$output$stderr" ]
}

# in_outage STATUS STARTS CODE: the same without a server. CODE waits for it only briefly, and says why it is missing.
in_outage() {
    VLOCK_URL=unix://$PWD/down results_in "$1" "$2" "$(sed -E 's/ -w [0-9]+[ms] / -w 200ms /' <<<"$3")"
    says "unix://$PWD/down"
}

@test "each line with a job runs it, has its status, and says why it runs nothing while the store is down" {
    [ -e /usr/share/zoneinfo/Europe/Berlin ] || skip 'there is no tzdata here'
    with_programs
    sed -n '/^```cron/,/^```$/p' "$PAGE" | cron_commands | grep -v 'vlock list' | here >lines
    [ "$(wc -l <lines)" -ge 19 ]
    while read -ru 7 line; do
        echo "$line"
        empty_stores
        JOB_STATUS=3 is_silent 3 1 "$line"
        if [[ $line == *'--tries 1 '* ]]; then
            is_silent 0 0 "$line"
            empty_stores
        fi
        is_silent 0 1 "$line"
        case $line in
        *CRON_TZ=*) ;; # its next period may begin at any moment of this test
        *--once*) is_silent 0 0 "$line" ;;
        *) is_silent 0 1 "$line" ;;
        esac
        case $line in
        *'-u local:'*) VLOCK_URL=unix://$PWD/down is_silent 0 1 "$line" ;;
        *'-eq 69'*) in_outage 0 1 "$line" ;;
        *) in_outage 69 0 "$line" ;;
        esac
    done 7<lines
}

@test "the line that Move a crontab writes does the same" {
    with_programs
    printf '#!/bin/sh\necho "0 4 * * * backup"\n' | install /dev/stdin bin/crontab
    install -Dm 600 /dev/stdin .config/vlock/vlock.conf <<<"url = $VLOCK_URL"
    results_in 0 0 "$(recipe 'Move a crontab')"
    line=$(cron_commands <new)
    in_outage 69 0 "$line"
    JOB_STATUS=3 is_silent 3 1 "$line"
    is_silent 0 1 "$line"
    is_silent 0 0 "$line"
}

@test "the command of See why a job has failed does the same, and only its failure is listed" {
    with_programs
    transcript docs/cron.md 'See why a job has failed' | sed -n 's/^\$ //p' >commands
    line=$(grep -m1 '^vlock run' commands | sed 's/ >>.*//')
    history=$(grep -m1 '^vlock history' commands)
    in_outage 69 0 "$line"
    in_outage 69 0 "$history"
    is_silent 0 1 "$line"
    is_silent 0 0 "$history"
    JOB_STATUS=3 is_silent 3 1 "$line"
    results_in 0 0 "$history"
    [[ $output == *' exit 3 '* ]]
}

@test "the alerts by mail and by Prometheus tell a failure, a success and a store that is down apart" {
    with_programs
    job=$(tick 'A nightly job on many hosts')
    alert=$(tick 'One alert for all jobs, by mail')
    collect=$(tick 'One alert for all jobs, by Prometheus' | grep ^cd | here)
    JOB_STATUS=3 is_silent 3 1 "$job"
    results_in 1 0 "$alert"
    [[ ${lines[1]} == 'backup '*' exit 3 '* ]]
    is_silent 0 0 "$collect"
    grep -x "vlock_due_timestamp_seconds{name=\"backup\"} $(date -d 02:30 +%s)" vlock.prom
    is_silent 0 1 "$job"
    is_silent 0 0 "$alert"
    is_silent 0 0 "$collect"
    grep -x "vlock_due_timestamp_seconds{name=\"backup\"} $(date -d '02:30 tomorrow' +%s)" vlock.prom
    in_outage 69 0 "$alert"
    VLOCK_URL=unix://$PWD/down is_silent 0 0 "$collect"
    [ ! -s vlock.prom ]
    has vlock.err "unix://$PWD/down"
}

@test "each step of a job's life works after a good and a bad night, ends the alert, and fails while the store is down" {
    with_programs
    job=$(tick 'A nightly job on many hosts')
    alert=$(tick 'One alert for all jobs, by mail')
    for title in 'Install a job' 'Change its schedule' 'Rename a job' 'Run a job by hand' 'Retire a job'; do
        steps="set -e; $(recipe "$title")"
        for night in 0 3; do
            empty_stores
            gives 0 run --once @yearly another -- true # or the alert would say that it has no job
            JOB_STATUS=$night is_silent $night 1 "$job"
            in_outage 69 0 "$steps"
            starts=0
            if [[ $night == 3 && $steps == *backup.sh* ]]; then
                starts=1
                JOB_STATUS=3 is_silent 3 1 "$steps"
            fi
            results_in $((night != 0)) 0 "$alert"
            results_in 0 $starts "$steps"
            is_silent 0 0 "$alert"
        done
    done
}
