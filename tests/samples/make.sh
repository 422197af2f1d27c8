#!/bin/bash
# make.sh VLOCK FOLDER [PART]: has a release of vlock store some locks, and keeps the result in FOLDER, for
# ../lock/formats.bats. Run it once for each release that changes a format, as root: it gives itself a host
# name, ids of machine and boot, and a /tmp of its own. The samples of a release are never made again.
#
#   local/            the directory of the locks, without the bells
#   local.tokens/     the token files
#   server            the commands that give a server the same keys
#   server.tokens/    the token files
#   status.json, log, session   what a release with `vlock session` writes for programs
#   jobs/             of a release with `vlock stop`: the same for shares, stops, results and successes,
#                     with what its `status` says of each. A group's file is sparse, so local is a tar file
#   quorum/           the commands for each of three members, and the token files
#   history/          of a release with `vlock forget`: periods, serials and deaths in a directory, on a
#                     server and on three members, with what its `status` says of each
#   plans/            of a release with `vlock repair`: the same for schedules, due times, and the names of
#                     holders that are being stopped. Since 1.5.5, a server also has the id of the stopped share
#   pauses/           of a release with `vlock pause`: the same for pauses, and for a lock that was reclaimed
#   outer             what a run of such a release tells its command about the lock `held` of its script
#   events/           of a release with `vlock history`: the same as pauses/ for events, a run during a pause,
#                     and the pauses of --match and over a --hold-for. *.history has what its `history` says
#   terms             what a run of such a release tells its command about a token that its script has in variables
#   script            the VLOCK_SCRIPT of a script that such a release has started again, without the PIDs
#   armed/            of a release with --pause-unless-done: the same as events/ for such a grant, for the pause
#                     that one has left, and for a grant whose id tells its kind and user. *.token has their tokens
#   traits            of a release with `release -w`: what a step with --leave-children tells its command
#   late              of a release with late runs: what one with --on-lost warn tells its command after such a step
#   marked            of a release that marks a token file after a failed acquire: the mode of that file
#
# With PART, it adds only that part to FOLDER:
#
#   crontab/          crontabs (*.in), and what `vlock crontab` has made of them (*.out)
#   mixed/            the same as history/ for locks that VLOCK and earlier releases have used in turn. The
#                     variable EARLIER names a folder that has their programs as COMMIT/vlock
#   failed/           the same as armed/ for such a grant whose last step has failed
#   failures/         the same as events/ for ten old failures, and for failed steps
#   users/            the same as armed/ for a holder and two shares with notes, whose user the store names
#   queue/            the same as events/ for a lock with a promoted waiter, and a removed one that has not heard of it
#   endings/          the same as events/ for the output of failures, a keeper's release and a superseded run
#   preempted/        the same as events/ for runs that --preempt has stopped after a timeout, and after their death.
#                     The store has not recorded the death of `unnoticed` yet
#   reboot/           a directory with grants that outlast a reboot, and in `made` when they began
set -eu
unset CDPATH
if [ $$ != 1 ]; then
    # shellcheck source=../lib/clock.bash
    source "$(dirname "$0")/../lib/clock.bash"
    export -f shifted
    [ -z "${3-}" ] || mkdir -p "$2"
    mkdir "$2/${3-}"
    exec unshare --mount --uts --pid --fork --mount-proc bash /proc/self/fd/6 "${3-}" 4<"$1" 5<"$2" 6<"$0" 7<"${EARLIER-.}"
fi
out=/proc/self/fd/5
mount -t tmpfs none /tmp
cd /tmp
install /proc/self/fd/4 vlock
hostname sample
echo 0123456789abcdef0123456789abcdef >machine-id
mount --bind machine-id /etc/machine-id
echo 01234567-89ab-cdef-0123-456789abcdef >boot-id
mount --bind boot-id /proc/sys/kernel/random/boot_id
export HOME=/tmp LC_ALL=C.UTF-8 VLOCK_URL

# serve SOCKET: a new server, which `cli` talks to.
serve() {
    sock=$1
    valkey-server --port 0 --unixsocket "$sock" --save '' >/dev/null &
    until cli ping >/dev/null 2>&1; do sleep 0.1; done
}
cli() { valkey-cli -s "$sock" "$@"; }

# dump: prints the commands that give a server the keys of this one.
dump() {
    cli eval "
    local lines, keys = {}, redis.call('KEYS', '*')
    local function escape(char) return string.format('\\\\x%02x', char:byte()) end
    local function add(...)
        local words = {...}
        for i, word in ipairs(words) do words[i] = word:gsub('[%c\"\\\\]', escape) end
        lines[#lines + 1] = '\"' .. table.concat(words, '\" \"') .. '\"'
    end
    table.sort(keys)
    for _, key in ipairs(keys) do
        local kind, ms = redis.call('TYPE', key).ok, redis.call('PTTL', key)
        if kind == 'string' then
            add('SET', key, redis.call('GET', key))
        elseif kind == 'hash' then
            add('HSET', key, unpack(redis.call('HGETALL', key)))
        else
            local all = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
            for i = 1, #all, 2 do add('ZADD', key, all[i + 1], all[i]) end
        end
        if ms > 0 then add('PEXPIRE', key, string.format('%.0f', math.max(ms, 86400000))) end
    end
    return lines" 0
}

shows() { ./vlock status --json "$1" | grep -q "$2"; }

# store KIND: the locks that formats.bats expects. The first of them do not expire in our lifetime.
store() {
    local tokens=$1.tokens
    mkdir "$tokens"
    ./vlock acquire -t 36500d --note 'a=b c' --token-file "$tokens/held" held
    ./vlock acquire -t 36500d --token-file "$tokens/brace" 'a}b'
    ./vlock acquire -t 36500d --token-file "$tokens/long" "$(printf %0300d 0)"
    ./vlock acquire -t none --token-file "$tokens/endless" endless
    ./vlock acquire -t 60 --token-file "$tokens/expired" '{}expired'
    ./vlock extend --replace --token-file "$tokens/expired" '{}expired' 1ms
    ./vlock run released -- true
    ./vlock run 'released}' -- true
    for name in waited 'waited}'; do
        ./vlock acquire -t 36500d --token holder "$name" >/dev/null
        ./vlock acquire -t 60 --token 'the 1 waiter' "$name" &
        until shows "$name" '"waiting":1'; do sleep 0.1; done
    done
}

store_jobs() {
    local tokens=$1.tokens name
    mkdir "$tokens"
    for name in 1 2 3; do
        ./vlock acquire -t 36500d --slots 3 --note "slot $name" --token-file "$tokens/slot$name" slots
    done
    ./vlock release --token-file "$tokens/slot2" slots
    ./vlock acquire -t 36500d --shared --token-file "$tokens/reader" 'shared}'
    ./vlock acquire -t none --shared --token-file "$tokens/endless" 'shared}'
    ./vlock acquire -t 36500d --token-file "$tokens/stopped" stopped
    ./vlock stop --yes -w 0 --note 'it hangs' stopped || [ $? = 75 ]
    ./vlock run --note 'a "b"' failed -- sh -c 'exit 3' || [ $? = 3 ]
    ./vlock run --once 30d 'done}' -- true
    ./vlock acquire -t 36500d --token holder 'done}' >/dev/null
    ./vlock run -n -E 0 'done}' -- true
    ./vlock release --token holder 'done}'
    ./vlock acquire -t 36500d --token holder waited >/dev/null
    ./vlock acquire -t 60 --slots 2 --token 'the 1 waiter' waited &
    until shows waited '"waiting":1'; do sleep 0.1; done
    for name in slots 'shared}' stopped failed 'done}'; do ./vlock status --json "$name"; done >"$1.json"
}

# The third member has missed the grant of `bare`.
store_quorum() {
    local n
    mkdir tokens
    VLOCK_URL='unix:///tmp/sock1 unix:///tmp/sock2 unix:///tmp/sock3'
    for n in 1 2; do serve /tmp/sock$n; done
    ./vlock acquire -t 36500d --token-file tokens/bare bare
    serve /tmp/sock3
    ./vlock acquire -t 36500d --note 'a=b c' --token-file tokens/held held
    ./vlock acquire -t 36500d --token-file tokens/brace 'a}b'
    ./vlock run released -- true
    for n in 1 2 3; do sock=/tmp/sock$n dump >member$n; done
}

# store_history KIND
store_history() {
    ./vlock run --once day --note 'a=b c' daily -- true
    ./vlock run --once day daily -- false
    ./vlock run --once day failed -- false || [ $? = 1 ]
    ./vlock acquire -t 60 --token-file dead --note 'it died' died
    ./vlock extend --replace --token-file dead died 1ms
    rm dead
    until shows died '"held":false'; do sleep 0.1; done
    ./vlock acquire -t 36500d --token holder died >/dev/null
    if [ "$1" != quorum ]; then
        ./vlock run --serial 9007199254740991 'deploy}' -- true
        ./vlock run --serial 6 'deploy}' -- true || [ $? = 75 ]
    fi
    for name in daily failed died 'deploy}'; do ./vlock status --json "$name"; done >"$1.json"
}

# store_plans KIND
store_plans() {
    local name
    ./vlock run --once '0 4 * * *' nightly -- true
    ./vlock run --once '0 4 * * 1' 'never}' -- false || [ $? = 1 ]
    if [ "$1" != quorum ]; then
        ./vlock acquire -t 36500d --note 'a=b c' stopped >/dev/null
        ./vlock stop --yes -w 0 stopped || [ $? = 75 ]
        ./vlock acquire -t 36500d --slots 2 share >/dev/null
        ./vlock stop --yes -w 0 share || [ $? = 75 ]
    fi
    for name in nightly 'never}' stopped share; do ./vlock status --json "$name"; done >"$1.json"
}

# store_pauses KIND
store_pauses() {
    local name
    if [ "$1" = server ]; then
        ./vlock run -t 36500d --token holder reclaimed -- sh -c ': >/tmp/begun; sleep 600' &
        until [ -e /tmp/begun ]; do sleep 0.1; done
        cli shutdown nosave
        serve "$sock"
        until [ "$(cli get reclaimed)" = holder ]; do sleep 0.1; done
    fi
    ./vlock run paused -- true
    ./vlock pause --for 36500d --note 'a=b c' paused
    ./vlock run --pause-on-failure 36500d 'failed}' -- sh -c 'exit 3' || [ $? = 3 ]
    for name in paused 'failed}' reclaimed; do ./vlock status --json "$name"; done >"$1.json"
}

# store_events KIND
store_events() {
    local name
    ./vlock run --note 'a=b c' 'busy}' -- sh -c 'exit 3' || [ $? = 3 ]
    for name in {1..21}; do ./vlock run --note "$name" 'busy}' -- true; done
    ./vlock acquire -t 60 --token-file token --note released varied
    ./vlock release --token-file token varied
    ./vlock acquire -t 60 -w 1m --token-file token --note 'it died' varied
    ./vlock extend --replace --token-file token varied 1ms
    rm token
    until shows varied '"held":false'; do sleep 0.1; done
    ./vlock acquire -w 1m -t 1h --note broken varied >/dev/null
    [ "$1" = quorum ] || ./vlock stop --yes -w 0 --note 'it hangs' varied || [ $? = 75 ]
    ./vlock break --yes varied
    ./vlock pause --for 1h --note 'a "b"' varied
    ./vlock resume --note repaired varied
    for name in 'busy}' varied; do ./vlock history --json "$name"; done >"$1.history"

    ./vlock run pause-matched -- true
    ./vlock pause --for 36500d --match 'pause-*'
    ./vlock pause --for 36500d pause-named
    ./vlock run --hold-for 3650d kept -- true
    ./vlock pause -w 1m --for 36500d kept
    if [ "$1" != quorum ]; then
        ./vlock pause --for 36500d --note 'a=b c' during
        ./vlock run --during-pause -t 3650d --token holder during -- sh -c ": >/tmp/during.$1; sleep 600" &
        until [ -e "/tmp/during.$1" ]; do sleep 0.1; done
    fi
    for name in 'busy}' varied pause-matched pause-named kept during; do
        ./vlock status --json "$name"
    done >"$1.json"
}

# store_armed KIND
store_armed() {
    local name
    ./vlock acquire -t 36500d --note 'a=b c' marked >"$1.marked.token"
    if [ "$1" != quorum ]; then
        ./vlock acquire -t 36500d --pause-unless-done 36500d armed >"$1.armed.token"
        ./vlock acquire -t 100ms --pause-unless-done 36500d lapsed >/dev/null
        until shows lapsed '"paused":true'; do sleep 0.1; done
    fi
    for name in marked armed lapsed; do ./vlock status --json "$name"; done >"$1.json"
}

store_failed() {
    if [ "$1" != quorum ]; then
        ./vlock acquire -t 36500d --pause-unless-done 36500d failed >"$1.token"
        VLOCK_TOKEN=$(cat "$1.token") ./vlock run --owned failed -- false || [ $? = 1 ]
    fi
    ./vlock status --json failed >"$1.json"
}

# store_failures KIND
store_failures() {
    local n name
    for n in {1..12}; do
        ./vlock run --note "bad $n" often -- sh -c "exit $n" || [ $? = "$n" ]
        ./vlock run often -- true
    done
    for n in {1..21}; do ./vlock run --note "$n" often -- true; done
    for name in released held; do
        ./vlock acquire -t 36500d --note 'a=b c' $name >"$1.$name.token"
        VLOCK_TOKEN=$(cat "$1.$name.token") ./vlock run --owned $name -- sh -c 'exit 2' || [ $? = 2 ]
    done
    VLOCK_TOKEN=$(cat "$1.released.token") ./vlock release released
    if [ "$1" != quorum ]; then
        for n in 3 4; do
            ./vlock acquire --shared -t 36500d shared >"$1.share$n.token"
            VLOCK_TOKEN=$(cat "$1.share$n.token") ./vlock run -s --owned shared -- sh -c "exit $n" || [ $? = $n ]
        done
    fi
    for name in often released held shared; do ./vlock status --json "$name"; done >"$1.json"
    for name in often released; do ./vlock history --json "$name"; done >"$1.history"
}

store_endings() {
    local n name
    for n in 1 2; do
        ./vlock run --keep-output output -- sh -c "printf '$n + 1 = 100%%\\n\\t漢'; exit $n" >log 2>&1 || [ $? = $n ]
    done
    rm log
    for n in {1..19}; do ./vlock run output -- true; done
    sleep 600 &
    ./vlock acquire --keep-alive=$! exited >/dev/null
    kill $!
    ./vlock wait exited
    if [ "$1" != quorum ]; then
        busy superseded --preempt
        ./vlock run --preempt superseded -- true
    fi
    for name in output exited superseded; do ./vlock status --json "$name"; done >"$1.json"
    for name in output exited superseded; do ./vlock history --json "$name"; done >"$1.history"
}

# preempt NAME: starts a run that stops the holder, and waits for the lock as $waiter.
preempt() {
    ./vlock run -q --preempt "$1" -- true &
    waiter=$!
    until shows "$1" '"stopping":true'; do sleep 0.1; done
}

store_preempted() {
    local name holder waiter
    if [ "$1" != quorum ]; then
        ./vlock run --preempt -t 1h --max-runtime 1ms --signal WINCH --kill-after 10m timed -- \
            sh -c 'until [ -e end ]; do sleep 0.1; done' 2>log &
        until grep -q max-runtime log; do sleep 0.1; done
        preempt timed
        touch end
        wait "$waiter"
        rm end log
        for name in dead unnoticed; do
            busy $name --preempt -t 3s
            holder="$! $(pgrep -P $! -x lock-guard)"
            # shellcheck disable=SC2086 # two PIDs
            kill -STOP $holder
            preempt $name
            [ $name = dead ] || kill "$waiter"
            # shellcheck disable=SC2086
            prlimit --pid ${holder% *} --nofile=0 && kill -KILL $holder
            wait "$waiter" || [ $name = unnoticed ]
            while ./vlock locked $name; do sleep 0.1; done
        done
    else
        for name in timed dead unnoticed; do ./vlock run $name -- true; done
    fi
    for name in timed dead unnoticed; do ./vlock status --json "$name"; done >"$1.json"
    for name in timed dead unnoticed; do ./vlock history --json "$name"; done >"$1.history"
}

store_users() {
    local name
    ./vlock acquire -t 36500d --note why noted >/dev/null
    if [ "$1" != quorum ]; then
        for name in a b; do ./vlock acquire --shared --note $name -t 36500d shared >/dev/null; done
    fi
    for name in noted shared; do ./vlock status --json "$name"; done >"$1.json"
}

store_queue() {
    local waiter
    if [ "$1" != quorum ]; then
        ./vlock acquire -t 36500d --token holder waited >/dev/null
        ./vlock run waited -- true &
        until shows waited '"waiting":1'; do sleep 0.1; done
        ./vlock acquire -t 60 --token 'the 1 waiter' waited &
        until shows waited '"waiting":2'; do sleep 0.1; done
        ./vlock acquire -t 60 --token removed waited &
        until shows waited '"waiting":3'; do sleep 0.1; done
        kill -STOP $!
        ./vlock queue --remove "$(./vlock queue waited | awk '$1 == 3 { print $2 }')" waited
        waiter=$(./vlock queue waited | awk '$1 == 2 { print $2 }')
        for _ in 1 2; do ./vlock queue --promote "$waiter" waited; done # the second returns to the file's first area
    fi
    ./vlock status --json waited >"$1.json"
    ./vlock history --json waited >"$1.history"
}

# store_mixed KIND: 0.3.0 stores a success without its schedule, 1.2.0 stores no events, and the ids of 1.3.0 do not
# tell the kind of a grant.
store_mixed() {
    local name v030=/proc/self/fd/7/b397bc6/vlock v120=/proc/self/fd/7/606e4c0/vlock v130=/proc/self/fd/7/3f2b2b7/vlock
    BATS_FILE_TMPDIR=/tmp shifted -86400 ./vlock run --once '0 0 * * *' daily -- true
    $v030 run --once day daily -- true
    if [ "$1" != quorum ]; then
        for name in a b; do ./vlock acquire --shared --note $name -t 36500d shared >"$1.$name.token"; done
        $v120 release --token "$(cat "$1.a.token")" shared
        ./vlock run counted -- true
        $v120 run counted -- false || [ $? = 1 ]
        $v130 run --slots 3 --take 3 unmarked -- true
        $v130 acquire -t 36500d unmarked >/dev/null
    fi
    for name in daily shared counted unmarked; do ./vlock status --json "$name"; done >"$1.json"
}

store_crontab() {
    printf '%s\n' 'MAILTO=ops' '# a comment' '0 4 * * * cd . && echo one >>ran' \
        "*/5 8-18 * * 1-5 echo 'two' >>ran # why" '@daily X=1 nice echo three >>ran 2>&1' \
        '@daily X=1 nice echo three >>ran 2>&1' '@reboot echo never' >user.in
    printf '%s\n' '0 4 * * * root /usr/bin/php /srv/job.php' '@weekly www-data cd /srv && ./report "a b" >/dev/null' \
        '30 2 1 * * root test -x /usr/sbin/rotate && /usr/sbin/rotate $(date +\%F)' >system.in
    ./vlock -u local:/tmp/locks crontab <user.in >user.out
    ./vlock -u local:/tmp/locks --prefix shop: crontab --system <system.in >system.out
    echo '0 5 * * * flock -n /tmp/report.lock /srv/report' >flock.in
    ./vlock -u local:/tmp/locks crontab <flock.in >flock.out
    cp ./*.in ./*.out "$out/crontab/"
}

# busy NAME OPTION...: starts a run that is still working when the sample is taken.
busy() {
    ./vlock run "${@:2}" "$1" -- sh -c ": >/tmp/busy.$1; sleep 600" &
    until [ -e "/tmp/busy.$1" ]; do sleep 0.1; done
    rm "/tmp/busy.$1"
}

store_reboot() {
    VLOCK_URL=local:/tmp/reboot
    date +%s >"$out/reboot/made"
    ./vlock pause --for 5h carried
    echo 11234567-89ab-cdef-0123-456789abcdef >boot-id
    ./vlock run -n carried -- true || [ $? = 75 ]
    ./vlock pause --for 5h paused during
    ./vlock acquire -t none endless >/dev/null
    ./vlock acquire -t 5h --token-file stepped.token stepped
    ./vlock acquire -t 5h --slots 2 --token-file share.token share
    busy stepped --token-file stepped.token
    busy share --slots 2 --token-file share.token
    busy share --slots 2 -t 9h
    busy armed -t 2h --pause-unless-done 5h
    busy during -t 9h --during-pause
    busy running -t 9h
    tar -c --sparse --sort=name --numeric-owner -f "$out/reboot/local.tar" -C reboot .
}

# on_each_store PART: calls store_PART for a directory, a server and three members, and keeps the folder PART.
on_each_store() {
    local n
    mkdir "/tmp/$1"
    cd "/tmp/$1"
    ln -s ../vlock .
    VLOCK_URL=local:/tmp/$1/local
    "store_$1" local
    tar -c --sparse --sort=name --numeric-owner -f local.tar -C local .
    serve "/tmp/$1.sock"
    VLOCK_URL=unix://$sock
    "store_$1" server
    dump >server
    VLOCK_URL="unix:///tmp/${1}1 unix:///tmp/${1}2 unix:///tmp/${1}3"
    for n in 1 2 3; do serve "/tmp/$1$n"; done
    "store_$1" quorum
    for n in 1 2 3; do sock=/tmp/$1$n dump >member$n; done
    rm -r vlock local
    cp -r "/tmp/$1" "$out/"
}

case $1 in
crontab) store_crontab ;;
reboot) store_reboot ;;
mixed | failed | failures | users | queue | endings | preempted) TZ=UTC on_each_store "$1" ;;
esac
[ -z "$1" ] || exit 0

VLOCK_URL=local:/tmp/local
store local
serve /tmp/sock
VLOCK_URL=unix:///tmp/sock
store server
dump >server
cp -r local local.tokens server server.tokens "$out/"
rm "$out"/local/.bell-*
if ./vlock help session >/dev/null 2>&1; then
    ./vlock status --json held >"$out/status.json"
    ./vlock run --log log logged -- true
    printf '1 acquire -n mine\n' | ./vlock session --json >"$out/session"
    cp log "$out/"
fi
./vlock help stop >/dev/null 2>&1 || exit 0

mkdir jobs quorum
cd jobs
ln -s ../vlock .
VLOCK_URL=local:/tmp/jobs/local
store_jobs local
tar -c --sparse --sort=name --numeric-owner --exclude '.bell-*' -f local.tar -C local .
serve /tmp/jobs.sock
VLOCK_URL=unix://$sock
store_jobs server
dump >server
rm vlock
cd ../quorum
ln -s ../vlock .
store_quorum
rm vlock
cp -r /tmp/jobs /tmp/quorum "$out/"
rm -r "$out/jobs/local"
../vlock help forget >/dev/null 2>&1 || exit 0

export TZ=UTC
on_each_store history
../vlock help repair >/dev/null 2>&1 || exit 0

on_each_store plans
../vlock help pause >/dev/null 2>&1 || exit 0

on_each_store pauses
VLOCK_URL=unix:///tmp/sock VLOCK_TOKEN_FILE=/tmp/server.tokens/held ../vlock run inner -- env |
    grep -E '^VLOCK_(OUTER_|HELD)' >"$out/outer"
../vlock help history >/dev/null 2>&1 || exit 0

on_each_store events
cd /tmp
VLOCK_URL=unix:///tmp/sock VLOCK_NAME=held VLOCK_TTL=7h \
    VLOCK_TOKEN=$(sed -n 's/^token=//p' server.tokens/held) \
    VLOCK_FENCE=$(sed -n 's/^fence=//p' server.tokens/held) ./vlock run inner -- env |
    grep -E '^VLOCK_(OUTER_|HELD|TERMS)' >"$out/terms"
# The variable has a hash of the store's address, so that address must be valid in each test's folder.
cat >locked.sh <<'SCRIPT'
eval "$(./vlock script --slots 3 --take 2 job) exit 1"
grep -z ^VLOCK_SCRIPT= /proc/$$/environ
SCRIPT
VLOCK_URL=local:/proc/self/cwd/locks sh locked.sh | cut -d/ -f1 >"$out/script"
./vlock help run | grep -q pause-unless-done || exit 0

on_each_store armed
../vlock help release | grep -q -e --wait || exit 0

VLOCK_URL=unix:///tmp/sock ../vlock run --leave-children --token-file /tmp/server.tokens/held held -- env |
    grep -E '^VLOCK_(OUTER_|HELD|TERMS)' >"$out/traits"

export VLOCK_URL=unix:///tmp/sock
../vlock run --leave-children --token-file /tmp/server.tokens/held held -- sh -c 'export -p' >step
sh -c '. ./step; unset VLOCK_OUTER_FILES; exec ../vlock run --on-lost warn --owned held -- env' |
    grep -E '^VLOCK_(OUTER_|HELD|TERMS)' >late
! grep -qE 'inner=[0-9]+:' late || cp late "$out/"

file=/tmp/server.tokens/held
VLOCK_TOKEN_FILE=$file sh -c 'token=$(../vlock acquire -t 60 -n held) || :' 2>/dev/null
[ ! -k $file ] || stat -c %a $file >"$out/marked"
