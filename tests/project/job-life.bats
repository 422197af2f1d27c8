#!/usr/bin/env bats
# The steps of a job's life in docs/cron.md, and the crontabs for one host, under the installed cron(8) and with the alert.
# bats file_tags=all,once,long
# shellcheck disable=SC2016 # an inner shell expands the quoted code

load ../lib/helpers
load ../lib/clock
load ../lib/recipes
load ../lib/stepped-cron

teardown() {
    stop_crons
    end_processes
}

# install_crontab SED_SCRIPT: installs the alert and the nightly job, edited by SED_SCRIPT. The job does not wait for a pause
# to end, because the clock stands while it runs. nightly-line.bats has the unchanged line.
install_crontab() {
    {
        recipe 'One host' | grep '^PATH='
        recipe 'A nightly job on many hosts' | sed "s/-w 10m/-n/; $1"
        recipe 'One alert for all jobs, by mail'
    } >table
    install_table
}

@test "the crontabs for one host find vlock in /usr/local/bin, and start their jobs without a configured store" {
    start_cron '01 04:10'
    run_as_operator 'rm /etc/vlock/vlock.conf; mkdir -m 1777 /run/lock'
    for job in sync-orders import-orders; do cp bin/backup.sh bin/$job; done
    readme_recipe 'Guard a cron job' 1 >table
    install_table
    run_cron_at '01 04:15' '01 04:20' '01 04:30'
    jobs_ran 'Mon 04:15 sync' 'Mon 04:30 sync'
    recipe 'One host' >table
    install_table
    run_cron_at '01 04:40' '01 04:45' '01 04:50'
    jobs_ran 'Mon 04:40 import' 'Mon 04:50 import'
}

@test "a job is installed, changed, run by hand, paused, renamed and retired, and the alert is always right" {
    start_cron '01 03:10'
    run_as_operator "vlock run --once @yearly another -- true" # or the alert would say that it has no job

    echo '# a line with extra tries runs at its first try, unless its period has a success'
    install_crontab ''
    run_cron_at '01 03:30'
    jobs_ran 'Mon 03:30 backup'
    run_as_operator "$(recipe 'Retire a job')"
    run_as_operator "$(recipe 'Install a job')"
    [ -z "$stderr" ]
    run_cron_at '01 04:30' '01 12:00' '02 02:30' '02 03:30' '02 12:00'
    jobs_ran 'Tue 02:30 backup'

    echo '# less often'
    install_crontab 's/\([24]\) \* \* \*/\1 * * sun/g'
    run_cron_at '03 02:30' '03 12:00'
    has mail backup
    run_as_operator "$(recipe 'Change its schedule')"
    run_cron_at '03 18:00' '06 12:00' '07 02:30' '07 03:30' '07 12:00'
    jobs_ran 'Sun 02:30 backup'

    echo '# more often, and it fails'
    install_crontab ''
    touch broken
    run_cron_at '08 02:30' '08 03:30' '08 04:30'
    has mail 'other periods'
    run_cron_at '08 12:00'
    grep '^backup .* exit 1 ' mail

    echo '# by hand'
    rm broken
    run_as_operator "$(recipe 'Run a job by hand' | sed "s/--once '.*'//")"
    run_cron_at '08 18:00'
    grep '^backup .* exit 0 .* does not count' mail
    run_as_operator "$(recipe 'Run a job by hand')"
    has log 'Mon 18:00 backup'
    run_cron_at '09 00:00'
    jobs_ran

    echo '# a pause that is forgotten'
    run_as_operator "$(recipe 'Pause a job' | sed 1q)"
    run_cron_at '09 02:30' '09 03:30' '09 04:30'
    jobs_ran
    run_cron_at '09 12:00'
    grep '^backup .*paused.*disk swap' mail
    run_cron_at '10 00:01'
    run_as_operator 'vlock status backup'
    grep '^backup: free' <<<"$output"
    not grep died <<<"$output"
    run_as_operator "$(recipe 'Run a job by hand')"

    echo '# a pause that is resumed, or broken'
    for day in 10 11; do
        run_cron_at "$day 00:02"
        run_as_operator "$(recipe 'Pause a job' | sed 1q)"
        [ -z "$stderr" ]
        run_cron_at "$day 02:30"
        jobs_ran
        if ((day == 10)); then run_as_operator "$(recipe 'Pause a job' | sed 1d)"; else run_as_operator 'vlock break --yes backup'; fi
        run_cron_at "$day 03:30" "$day 12:00"
        jobs_ran "$(date -d "2030-04-$day" +%a) 03:30 backup"
    done

    echo '# renamed'
    run_cron_at '12 02:30'
    install_crontab 's/ backup -- / shop-backup -- /'
    run_as_operator "$(recipe 'Rename a job')"
    run_cron_at '12 03:30' '12 12:00' '13 02:30' '13 12:00'
    jobs_ran 'Sat 02:30 shop-backup'

    echo '# retired'
    install_crontab /backup/d
    run_cron_at '14 02:30' '14 12:00'
    has mail shop-backup
    run_as_operator "$(recipe 'Retire a job' | sed 's/backup/shop-&/')"
    run_cron_at '14 18:00' '15 02:30' '15 12:00'
    jobs_ran
}
