#!/usr/bin/env bats
# vlock crontab: 'vlock:' comments (marks), --undo, converting again, user fields, time zones, and warnings.
# shellcheck disable=SC2016 # for the shell of a job
# bats file_tags=cpu

load ../lib/helpers

# convert_lines STATUS LINE...: converts these lines with the options in $OPTIONS, and expects STATUS.
convert_lines() {
    unset VLOCK_RESTART_GRACE
    # shellcheck disable=SC2086 # words
    TZ=${ZONE-} gives "$1" crontab -u local: ${OPTIONS-} < <(printf '%s\n' "${@:2}")
}

# line_from_1_1_0 WHEN NAME COMMAND: prints the converted line that vlock 1.1.0 wrote.
line_from_1_1_0() {
    echo "$1 /usr/bin/vlock run -n -E 0 --leave-children --on-lost warn -u local: --once '$1' $2 -c '$3'"
}

# once_value_of_line N: prints the value of --once in line N of the output, counted from 0.
once_value_of_line() { sed -n "s/.* --once '\([^']*\)'.*/\1/p" <<<"${lines[$1]}"; }

@test "random crontabs are converted and restored, byte for byte" {
    python3 -B "$TESTS/tools/crontabs.py" "$VLOCK_BIN" "${CRONTAB_SEED:-1}" "$(rounds 25 500)"
}

@test "a job marked 'vlock: overlap' and a framework's scheduler get --overlap, keep their lock names, and are listed" {
    convert_lines 0 '@daily job' '# vlock: overlap' '@daily job' '@daily job # VLOCK: Overlap, for the queue' \
        '* * * * * cd /app && php artisan schedule:run>>/dev/null' '* * * * * sh -c "bin/magento cron:run"' \
        '* * * * * php artisan schedule:run-failed >schedule:run'
    [ "$(grep -n -e ' --overlap ' <<<"$output" | cut -d: -f1 | xargs)" = '3 4 5 6' ]
    [[ ${lines[2]} == *' job-212397-2-"$LOGNAME" '* ]]
    [[ $stderr == *'may overlap:'*'line 5: cd /app && php artisan schedule:run'* ]]
}

@test "a converted line that was edited is still checked, and --undo says that it cannot restore it" {
    convert_lines 0 '0 4 * * * echo a'
    line=$output
    for edit in 's/--leave-children/--wait-children/' 's|/[^ ]*/vlock run|vlock run|' 's/ -E 0//' "s/-c 'echo a'/-- echo a/"; do
        edited=$(sed "$edit" <<<"$line")
        convert_lines 0 "$edited"
        prints "$edited"
        convert_lines 65 "${edited/#0 4/0 5}"
        says 'time fields differ'
        gives 65 crontab --undo <<<"$edited"
        says 'restore it by hand'
    done
    convert_lines 65 "${line/echo a/date +%F}"
    says 'without a backslash'
}

@test "a wrapper or cd is not taken for a user name, and a user name inside a command of 1.1.0 gets a warning" {
    convert_lines 0 '0 4 * * * rbenv exec ruby x' '0 4 * * * xvfb-run python3 x' '0 4 * * * mail root </x'
    gives 65 crontab -u local:/x --system <<<'0 4 * * * cd /a && b'
    says 'leave out --system'
    convert_lines 0 "$(line_from_1_1_0 @daily deploy-123456 'deploy /a/b')"
    says 'seems to begin with a user'
}

@test "a second conversion brings the lines of 1.1.0 up to date, and keeps names and edits" {
    one=$(line_from_1_1_0 @daily 'my-name' job) two=$(line_from_1_1_0 '* * * * *' php-123456 'php artisan schedule:run')
    one="${one/ run / run --max-runtime 1h } >/dev/null"
    by_hand='@daily vlock run -n -E 0 --on-lost warn --once @daily a -- b'
    convert_lines 0 "$one" "$two" '# vlock: overlap' "$one" "$by_hand"
    prints "${one/warn/stop-if-taken --hide-store}
${two/--leave-children --on-lost warn/--overlap --hide-store}
# vlock: overlap
${one/--leave-children --on-lost warn/--overlap --hide-store}
$by_hand"
    says 'brought up to date' "'vlock stop' ends it now"
    hides 'other options'
    OPTIONS='-q --prefix shop:' convert_lines 0 "$two"
    says 'line 1 was converted with other options' --undo
}

@test "converting an older line again adds --hide-store, and warns, as --undo does, that the job's own locks change store" {
    for form in '--leave-children --on-lost '{warn,'stop-if-taken --on-lost=warn'} --overlap; do
        old="@daily /usr/bin/vlock run -n -E 0 $form -u local: --prefix shop: --once '@daily' mine -c 'a --hide-store b'"
        new='--leave-children --on-lost stop-if-taken'
        [ "$form" != --overlap ] || new=$form
        new=${old/$form/$new --hide-store}
        OPTIONS=-q convert_lines 0 "$new" "$old" "$old"
        prints "$new"$'\n'"$new"$'\n'"$new"
        says 'line 2 and others: ' 'move back'
        OPTIONS='-q --undo' convert_lines 0 "$new" "$old"
        prints $'@daily a --hide-store b\n@daily a --hide-store b'
        says 'line 2: ' 'move back'
    done
}

@test "each conversion with -u or --prefix says that the other locks of a job do not get them" {
    OPTIONS='--prefix shop:' convert_lines 0 '@daily job'
    says 'other locks that a job takes itself'
    OPTIONS='--prefix shop:' convert_lines 0 "$output"
    says 'other locks that a job takes itself'
    OPTIONS=--undo convert_lines 0 "$output"
    hides 'other locks'
}

@test "an edited line of 1.2.0 without --hide-store gets a warning, and a hand-written line gets none" {
    old="@daily vlock run -n -E 0 --leave-children --on-lost stop-if-taken --on-lost=warn --once '@daily' a -c 'b'"
    OPTIONS=-q convert_lines 0 "$old"
    prints "$old"
    says 'add --hide-store'
    by_hand=${old/ --on-lost=warn/}
    for line in "${old/ run / run --hide-store }" "${by_hand/vlock//bin/vlock}"; do
        OPTIONS=-q convert_lines 0 "$line"
        [ "$output$stderr" = "$line" ]
    done
}

@test "a line of 1.1.0 that would become too long stays, and is an error" {
    line=$(line_from_1_1_0 @daily job '')
    line=$(line_from_1_1_0 @daily job "$(printf 'a%.0s' $(seq $((998 - ${#line}))))")
    convert_lines 65 "$line"
    prints "$line"
    says 'line 1: it is not brought up to date'
}

@test "--undo needs no store, restores a line of 1.1.0, and reports one that it cannot read" {
    line=$(line_from_1_1_0 '0 4 * * *' job-123456 job)
    gives 0 crontab --undo <<<"${line/ \/usr/ root /usr} # why"
    prints '0 4 * * * root job # why'
    says 'line 1: job'
    gives 65 crontab --undo <<<"$line | cat"
    prints "$line | cat"
    says 'line 1: ' 'by hand'
}

@test "a 'vlock:' mark on a hand-written vlock line gets a warning that it has no effect" {
    OPTIONS=-q convert_lines 0 '# vlock: each host' '@daily vlock run --once @daily a -- b' \
        '@daily vlock run --once @daily a -- b # vlock: overlap' '@daily vlock list # vlock: each host'
    says 'line 2: its mark has no effect' 'line 3: its mark has no effect'
    hides 'line 4'
}

@test "an unknown 'vlock:' comment gets a warning, and does not change the conversion" {
    convert_lines 0 '@daily job'
    line=$output
    for comment in '# vlock: '{'converted by ansible','no overlap','overlapping runs are skipped','one host',}; do
        OPTIONS=-q convert_lines 0 "$comment" "@daily job $comment"
        prints "$comment"$'\n'"$line $comment"
        says 'line 1: its comment' 'line 2: its comment'
        OPTIONS=--undo convert_lines 0 "$comment" "$line"
        prints "$comment"$'\n@daily job'
    done
}

@test "a misspelt mark is an error, its job is not converted, and an identical later job keeps its suffix -2" {
    for mark in '# vlock: each-host' '#VLOCK : overlaps' '## vlock: every host, why' '# vlock: overlap=no' $'#\xc2\xa0vlock: each host'; do
        OPTIONS=-q convert_lines 65 "$mark" '@daily job' '@daily job'
        says "line 1: its comment begins with 'vlock:'"
        [ "${lines[1]}" = '@daily job' ]
        [[ ${lines[2]} == *' job-212397-2-'* ]]
        convert_lines 65 "@daily job $mark"
        prints "@daily job $mark"
    done
    convert_lines 0 '# vlock runs these: all' '# see vlock: it locks'
}

@test "a converted line whose time fields differ from its --once is an error" {
    line=$(line_from_1_1_0 '0 0 * * *' job job)
    for OPTIONS in -q --undo; do
        convert_lines 65 '' "0 5${line#0 0}"
        says "line 2: its time fields differ from its --once '0 0 * * *'"
        prints $'\n'"0 5${line#0 0}"
        convert_lines 0 "@daily ${line#'0 0 * * * '}"
    done
}

@test "a line whose time fields fire more often than its --once is updated with a warning, and --undo refuses it" {
    while IFS='|' read -r wanted fields once; do
        line=$(line_from_1_1_0 "$once" job job)
        line=$fields${line#"$once"}
        OPTIONS=--undo convert_lines 65 "$line"
        prints "$line"
        OPTIONS=-q convert_lines "$wanted" "$line"
        says 'time fields differ'
        ((wanted)) || line=${line/warn/stop-if-taken --hide-store}
        prints "$line"
        [[ $once == @(day|CRON_TZ*) ]] || continue
        OPTIONS='--zone UTC' convert_lines 0 "$line"
        prints "$line"
    done <<'END'
0|0,20,40 4 * * *|0 4 * * *
0|5,35 23,0 * * *|0 23 * * *
0|0 4 * * *|0 4 1 * sun
0|0 * * * *|CRON_TZ=CET-1 0 4 * * *
0|0 4 * * *|day
0|0~30 4 * * *|0 4 * * *
65|0,20,40 4 * * 1-5|0 4 * * *
65|0 4 * * *|0 4,16 * * sun
65|* * * * *|61 4 * * *
END
}

@test "maintenance jobs that every host needs, such as logrotate, get a warning even with -q" {
    while IFS='|' read -r what command; do
        OPTIONS=-q convert_lines 0 "@daily $command"
        if [ "$what" ]; then says "line 1: $what usually belongs to each host"; else [ -z "$stderr" ]; fi
    done <<'END'
certbot|perl -e 'sleep 1' && certbot -q renew
logrotate|sh -c "nice /usr/sbin/logrotate /a.conf"
mdadm|if true; then /usr/share/mdadm/checkarray --cron; fi
sysstat|command -v debian-sa1 >/dev/null && debian-sa1 1 1
the cleaning of /tmp|find /tmp/ -mtime +7 -delete
the cleaning of /var/tmp|rm -rf /var/tmp/a*
the pruning of containers|docker system prune -f
|rm /srv/a >/tmp/log 2>>/var/log/certbot
|rm /tmpfiles/a
END
}

@test "without a prefix, the report says that two applications share a job" {
    convert_lines 0 '@daily job'
    says 'two applications' --prefix
    OPTIONS='--prefix shop:' convert_lines 0 '@daily job'
    [[ $stderr != *'two applications'* ]]
    install -Dm 600 /dev/stdin .config/vlock/vlock.conf <<<'prefix = shop:'
    convert_lines 0 '@daily job'
    [[ $stderr != *'two applications'* ]]
}

@test "a crontab with user names is copied unchanged with status 65, unless --system or --no-system is given" {
    for words in 'deploy cd /srv && rake' 'ubuntu /home/ubuntu/job' 'postgres pg_dump shop' 'kim (cd /a; b)' \
        'deploy '{/usr/bin/job,'php artisan a','RAILS_ENV=production job',./job.sh} 'kim [ -x a ] && a' \
        'app test -x a && a' 'node node app.js' 'git cd /srv && git gc' 'root job' 'kim /home/kim/job.sh'; do
        convert_lines 65 '@daily /bin/job' "@reboot $words"
        prints $'@daily /bin/job\n'"@reboot $words"
        says 'line 2: a user seems to follow' --system --no-system
        OPTIONS=--system convert_lines 0 "@daily $words"
        [[ $output == "@daily ${words%% *} /"*" run -n "* ]]
        OPTIONS=--no-system convert_lines 0 "@daily $words"
        [[ $output == "@daily /"*" run -n "* ]]
    done
    OPTIONS='--system --no-system' convert_lines 64 ''
}

@test "a word that may be a user gets a warning, or is a user if the rest of the file says so" {
    for words in 'deploy '{production,/srv,/usr/bin/,app.py,STAGE=live,'docker all','if needed'} 'bin job' \
        'cronwrap '{/srv/job,/usr/bin/job,'php artisan a',./job.sh}; do
        OPTIONS=-q convert_lines 0 "@daily $words" "@hourly $words"
        says "line 2: '${words%% *}' is taken for a command" --system --no-system
        [[ $output == "@daily /"*" -c '$words'" ]]
    done
    convert_lines 65 '# m h dom mon dow user	command' '@daily kim /srv/job'
    convert_lines 65 "$(line_from_1_1_0 @daily job job | sed 's/ / kim /')" '@daily kim job'
}

@test "usual commands are not taken for users" {
    OPTIONS=-q convert_lines 0 '# m h dom mon dow command' '@daily '{'php /srv/a.php','nice /usr/bin/job','node /srv/a.js'} \
        '@daily '{'cd /a/bin/ && b','wp cron event run','nginx -s reload','backup --all','backup.sh /usr/bin/'} \
        '@daily '{'echo cd a','rake db:sync A=1','mytool test','mytool start now','deploy >log','node /bin/node-red','ls /usr/bin/'}
    [ -z "$stderr" ]
}

@test "--zone is written into each --once, also behind TZ= and CRON_TZ=, and changes no name" {
    OPTIONS='-q --zone CET-1' convert_lines 0 '@daily job' TZ=UTC '0 4 * * * a' CRON_TZ=JST-9 '* * * * * b'
    [ "$(once_value_of_line 0), $(once_value_of_line 2), $(once_value_of_line 4)" = 'CRON_TZ=CET-1 @daily, CRON_TZ=CET-1 0 4 * * *, CRON_TZ=CET-1 * * * * *' ]
    [[ ${lines[0]} == *' job-212397-"$LOGNAME" '* ]]
    says 'line 4: its CRON_TZ is not the zone of --zone' 'use --zone CRON_TZ,CET-1'
    line=${lines[0]}
    convert_lines 0 "$line"
    prints "$line"
    OPTIONS='--zone UTC' convert_lines 0 "$line"
    prints "${line/CET-1/UTC}"
}

@test "--zone CRON_TZ takes the zone from CRON_TZ= lines, and --zone CRON_TZ,ZONE gives ZONE to the other jobs" {
    tab=('@daily a' 'CRON_TZ="JST-9"' '@daily b' CRON_TZ= '@daily c' TZ=UTC '@daily d' CRON_TZ=No/Where '@daily e')
    OPTIONS='--zone CRON_TZ' convert_lines 65 "${tab[@]}"
    [ "$(once_value_of_line 0), $(once_value_of_line 2), $(once_value_of_line 4), $(once_value_of_line 6)" = '@daily, CRON_TZ=JST-9 @daily, @daily, ' ]
    says 'line 7 is not converted' '--zone CRON_TZ,ZONE' 'does not know the zone of line 8'
    OPTIONS='--zone CRON_TZ,CET-1' convert_lines 0 "${tab[@]:0:7}"
    [ "$(once_value_of_line 0), $(once_value_of_line 2), $(once_value_of_line 6)" = 'CRON_TZ=CET-1 @daily, CRON_TZ=JST-9 @daily, CRON_TZ=CET-1 @daily' ]
}

@test "an unknown --zone exits with 64" {
    for zone in '' No/Where 'CET-1 x' "CET-1'" 'CRON_TZ,' CRON_TZ=CET-1; do
        gives 64 crontab -u local: --zone "$zone" </dev/null
        says 'of --zone'
    done
}

@test "TZ in the environment gets a warning unless each converted line names a zone" {
    ZONE=JST-9 OPTIONS=-q convert_lines 0 '@daily job'
    says 'TZ is set here' '--zone JST-9'
    ZONE=JST-9 OPTIONS='-q --zone JST-9' convert_lines 0 "$output"
    [ -z "$stderr" ]
    ZONE=JST-9 OPTIONS=-q convert_lines 0 "$output"
    [ -z "$stderr" ]
}

@test "a comment behind CRON_TZ gets a warning" {
    OPTIONS='-q --zone CRON_TZ' convert_lines 0 'CRON_TZ=JST-9 # Tokyo' '@daily job'
    says 'line 1: cronie takes its comment'
}

@test "a job that is commented out keeps its mark, and the mark of a deleted job gets a warning" {
    convert_lines 0 '@daily job'
    line=$output OPTIONS=-q
    for mark in '# vlock: '{'each host',overlap}; do
        for off in '#0 5 * * mon a' '## @reboot a' ' # 0~9 * * * * root a' "# $line"; do
            convert_lines 0 "$mark" "$off" "$line"
            [ "${lines[2]}$stderr" = "$line" ]
        done
        convert_lines 0 "$mark" '#@daily old' '@daily job' '@daily next'
        [ "${lines[2]}" = "$line" ]
        says 'line 3: the mark above it'
        hides 'line 4'
        convert_lines 0 "$mark" '# @kim knows why' '# 2 of 3 hosts need this job' '# * * * * * * *' "$line"
        [[ ${lines[4]} != "$line" && ! $stderr ]]
        convert_lines 0 "$mark" '' "$line"
        says 'line 3: a mark above an empty line'
    done
}

# Prints a converted line in each form that a release has written, and each with another path of vlock.
print_line_in_each_form() {
    printf "@daily %s -u local: --once '@daily' mine -c 'dump a'\n" \
        {/bin/,}'vlock run -n -E 0 '{--overlap,'--leave-children --on-lost '{warn,'stop-if-taken '{--on-lost=warn,--hide-store}}}
}

@test "two lines with one lock name are an error if a job would never run, and get a warning if it may be skipped" {
    first=$(line_from_1_1_0 @daily mine 'dump b') OPTIONS=-q
    while read -r line; do
        convert_lines 65 "$first" "$line"
        says 'line 2: its lock has the same name as that of line 1'
        [ "${lines[1]}" = "$line" ]
    done < <(print_line_in_each_form)
    line=${first/dump b/dump a}
    convert_lines 65 "$first" "${line/mine/--max-runtime 1h -q mine}"
    OPTIONS=--system convert_lines 65 "${line/ / ann }" "${line/ / bob }"
    for copy in "${line//daily/hourly}" "${line/ / test -e a \&\& }" $'VLOCK_PREFIX=b:\n'"$line"; do
        convert_lines 0 "$first" "$copy"
        says 'may be skipped'
    done
    for copy in "$first # again" "${line/mine/other}" "${line/-u/--prefix b: -u}" "${line/-u/-Pb -u}" \
        "$line # vlock: each host" "#$line"; do
        convert_lines 0 "$first" "$copy"
        hides 'same name'
    done
    OPTIONS=--undo convert_lines 0 "$first" "$line"
}

@test "a command or redirection outside the quotes of -c gets a warning, because every host runs it" {
    OPTIONS=-q
    while read -r line; do
        convert_lines 0 "$line && upload"
        says 'line 1: a command or'
    done < <(print_line_in_each_form)
    convert_lines 0 '@daily job'
    line=$output
    for edited in "$line"{';b',' | b',' & b',' >a',' 2> a',' || a; b',' || (a) && b'} "@daily "{'a;','cd /a && b |'}"${line#@daily}"; do
        convert_lines 0 "$edited"
        prints "$edited"
        says 'outside the quotes'
    done
    for edited in "$line"{';',' &',' # a; b',' >>a 2>&1',' > /dev/null',' || a | b >c',' || { a; b; }'} \
        "@daily "{nice,'cd /a &&','. /env;'}"${line#@daily}"; do
        convert_lines 0 "$edited"
        [ "$output$stderr" = "$edited" ]
    done
}

@test "two jobs that lock the same file fail the conversion, whose output can be edited" {
    OPTIONS=-q first='@daily flock /run/a.lock flock ~/b.lock run-one full'
    convert_lines 0 "$first"
    converted=$output
    for command in {'/usr/bin/flock -xn','nice flock -w 1.5 -E 0','flock --timeout=5 --','lckdo -w','setlock -n'}' /run/a.lock b' \
        "sh -c 'flock \"/run/a.lock\" -c b'" 'lockrun --lockfile=/run/a.lock -- b' 'cd /run/ && flock ./a.lock b' \
        'flock -w $WAIT /var/run/a.lock b' '(flock 9; b) 9<>/run/a.lock' \
        '(flock -n 9 || exit; b) 9>> /run/a.lock' 'flock '{'"$HOME"/',}'b.lock b' 'run-one full'; do
        convert_lines 0 "@hourly $command"
        [ -z "$stderr" ]
        alone=$output
        convert_lines 65 "$first" "@hourly $command"
        prints "$converted"$'\n'"$alone"
        says 'line 2: it shares the file of flock' 'with line 1,' ' -l'
        convert_lines 65 "$output"
        says 'line 2: it shares the file of flock'
    done
    grep -Fx "## $(cut -d "'" -f 2 <<<"$stderr")" "$TESTS/../docs/cron.md"
    OPTIONS='-q --system' convert_lines 65 '@daily ann flock /a b # vlock: each host' '@daily bob flock /a c'
    says 'line 2: it shares the file of flock'
}

@test "only a lock that both jobs take replaces their common file" {
    OPTIONS=-q
    convert_lines 65 '@daily flock /a '{b,c}
    first=${lines[0]/ -n -E 0 / -l disk } second=${lines[1]}
    for lock in '-l disk' "-l 'disk'" '-l other -ldisk' --lock=disk '--lock disk'; do
        convert_lines 0 "$first" "${second/ -n -E 0 / $lock }"
    done
    convert_lines 0 "$first" '@daily vlock run -q disk -- flock /a c'
    for line in "$second" "${second/ -n -E 0 / -l other }" '@daily flock /a c -l disk # vlock: each host'; do
        convert_lines 65 "$first" "$line"
        says 'line 2: it shares the file'
    done
}

@test "a job with its own lock wrapper stops with its lock, unless a mark lets it overlap" {
    OPTIONS=-q
    for command in '/usr/bin/flock -n /a job' 'flock /run/$(hostname) job' "sh -c '(flock -n 9 || exit; job) 9>f'" \
        'run-one job' 'setlock -n f job' 'flock -n f php artisan schedule:run'; do
        convert_lines 0 "@daily $command"
        [[ $output == *' --on-lost stop --hide-store '* ]]
        converted=$output
        convert_lines 0 "$converted"
        [ "$output$stderr" = "$converted" ]
        OPTIONS=--undo convert_lines 0 "$converted"
        prints "@daily $command"
        convert_lines 0 "$converted # vlock: overlap"
        [[ $output == *' --overlap '* ]]
    done
    convert_lines 0 '@daily job >flock # no flock'
    [[ $output == *' --on-lost stop-if-taken '* ]]
}

@test "a stored line with flock is made to stop with its lock and keeps its name, or is an error if it was edited" {
    line() { echo "@daily /bin/vlock run $1 --leave-children --on-lost $2 -u local: --once '@daily' mine -c 'flock f job'"; }
    for stored in 'stop-if-taken --hide-store' 'stop-if-taken --on-lost=warn' warn; do
        convert_lines 0 "$(line '-n -E 0' "$stored")"
        prints "$(line '-n -E 0' 'stop --hide-store')"
        says 'it stops with its lock now'
    done
    convert_lines 65 "$(line '-l disk' 'stop-if-taken --hide-store')"
    says 'line 1: it has been edited' '--on-lost stop'
    convert_lines 0 "$(line '-l disk' 'stop --hide-store')"
}

@test "jobs get no warning about flock if their files differ, or if none of them is converted" {
    OPTIONS=-q convert_lines 0 '@daily flock -w 5 '{/a,/b,'"$HOME"/'{a,b}}'/lock job' '@daily cd /'{c,d}' && flock lock job' \
        '@daily (flock 9; job) 9>/'{e,f} '@daily ls /a/lock # flock /a/lock' '#@daily flock /a/lock job' \
        '@daily flock /g '{a,b}' # vlock: each host' '@daily flock'{,' -n',' 9'} '@daily run-one php '{a,b} \
        '@daily flock -w $WAIT /'{h,i}' job' '@daily flock /run/$(hostname)/'{a,b}' job'
    [ -z "$stderr" ]
    convert_lines 65 '@daily flock /a '{b,c}
    OPTIONS='-q --undo' convert_lines 0 "$output"
    [ -z "$stderr" ]
}

@test "with the advised -l, jobs that shared a flock file hold a common lock, and the error ends" {
    unset VLOCK_RESTART_GRACE
    store=local:$PWD/locks
    echo "'$VLOCK_BIN' -u '$store' locked disk && echo \$1" >job
    gives 65 crontab -u "$store" < <(printf '%s\n' '@daily flock file sh job '{a,b})
    edited=$(sed '1s/ -n -E 0 / -l disk /; 2s/ -n -E 0 / -w 10s -E 0 -l disk /' <<<"$output")
    gives 0 crontab -q -u "$store" <<<"$edited"
    [ "$output$stderr" = "$edited" ]
    observe env LOGNAME=ann sh -c "${edited//@daily \//\/}"
    [ "$output$stderr" = $'a\nb' ]
}

@test "with the sleep in front of vlock as advised, a line sleeps without the common lock, and gets no warning" {
    unset VLOCK_RESTART_GRACE
    store=local:$PWD/locks
    mkdir bin
    printf '#!/bin/sh\n"%s" -u "%s" locked disk || echo "slept $1"\n' "$VLOCK_BIN" "$store" >bin/sleep
    chmod +x bin/sleep
    gives 65 crontab -u "$store" < <(printf '%s\n' '@daily sleep '{15,30}'; flock -n file echo ran')
    says 'put any sleep in front of vlock'
    edited=$(sed -E "s/ -n -E 0 / -q -w 10m -E 0 -l disk /; s/^@daily (.* -c ')(sleep ..; )/@daily \2\1/" <<<"$output")
    observe env LOGNAME=ann PATH="$PWD/bin:$PATH" sh -c "${edited//@daily s/s}"
    [ "$output$stderr" = $'slept 15\nran\nslept 30\nran' ]
    for sleep in 'sleep 15;' '/bin/sleep 15 &&' 'sleep $((RANDOM\%60));'; do
        echo "@daily $sleep${edited#@daily sleep 15;}" >tab
        gives 0 crontab -q -u "$store" tab
        [ "$output$stderr" = "$(<tab)" ]
    done
    gives 0 crontab -q -u "$store" <<<"${edited/sleep 15;/sleep 15; rm file;}"
    says 'line 1: a command or a '
    gives 65 crontab -q --undo <<<"$edited"
    prints "$edited"
    says 'restore it by hand'
}

@test "a common flock file is found behind the crontab's variables, and under either name of /run/lock" {
    while IFS='|' read -r variable first second; do
        gives 65 crontab -q -u "local:$PWD/locks" < <(printf '%s\n' "$variable" "@daily $first a" "@weekly $second b")
        says 'shares the file of flock'
        [ "$(grep -c -e '--on-lost stop ' <<<"$output")" = 2 ]
    done <<'END'
FLOCK=/usr/bin/flock|$FLOCK -n /tmp/l|$FLOCK -n /tmp/l
LOCK = "flock -n /tmp/l"|$LOCK|${LOCK}
L=/tmp/l|flock $L|flock /tmp/l
LONGER=/tmp/m|flock $L|flock ${L}
L=/tmp/l|flock /var/lock/l|flock /run/lock/l
END
}

@test "lines share no flock file if a variable changes between them, or if the file is in the homes of two users" {
    gives 0 crontab -q -u "local:$PWD/locks" < <(printf '%s\n' L=/tmp/a '@daily flock $L a' L=/tmp/b '@daily flock $L b')
    gives 0 crontab -q -u "local:$PWD/locks" --system < <(printf '@daily %s flock ~/l job\n' ann bob)
    gives 65 crontab -q -u "local:$PWD/locks" --system < <(printf '@daily %s\n' 'ann flock ~/l a' 'ann flock l b')
    gives 65 crontab -q -u "local:$PWD/locks" --system < <(printf '@daily %s flock /tmp/l job\n' ann bob)
}

@test "a converted flock line that ends in a redirection and tolerates a lost lock is an error" {
    line="$(<"$TESTS/samples/1.5.11/crontab/flock.out") >>log 2>&1"
    gives 65 crontab -q -u local:/tmp/locks <<<"$line"
    says 'write --on-lost stop'
    gives 0 crontab -q -u local:/tmp/locks <<<"${line/stop-if-taken/stop}"
}
