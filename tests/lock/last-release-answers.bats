#!/usr/bin/env bats
# This vlock beside the last release, which is built from the history: the same answers to a script, and the
# same locks at the same time. last-release.bats has more features, and formats.bats the data of all releases.
# bats file_tags=once,long

load ../lib/helpers
load ../lib/queues
load ../lib/holders
load ../lib/releases

setup_file() { start_server valkey; }

# --- scripts --------------------------------------------------------------------------------

# transcript PROGRAM: the status of each line of the script on stdin, and its stdout: of JSON each
# field and its type, and other text without what differs from run to run. Each entry of VLOCK_TERMS is a
# line, because a later version may add entries.
# The file `refused` gets each line in which vlock exits with 64 or 65, even if a pipe hides that status.
transcript() {
    local line said
    cli flushall >/dev/null
    rm -rf locks f log
    : >refused
    while IFS= read -r line; do
        status=0
        : >statuses
        # shellcheck disable=SC2016 # of the shell inside
        said=$(V=$1 sh -c 'vlock() { "$V" "$@"; set -- $?; echo $1 >>statuses; return $1; }; eval "$0"' "$line" \
            2>/dev/null </dev/null) || status=$?
        [[ "$(<statuses) $status" != *6[45]* ]] || echo "$line" >>refused
        printf '%s\0' "$line" $status "$said"
    done | jq -Rsr 'split("\u0000")[:-1] | range(0; length; 3) as $i | .[$i:$i + 3] |
        .[0] + ": " + (.[1], (.[2] | split("\n")[] |
            if startswith("{") then fromjson | paths as $at | "\($at) \(getpath($at) | type)"
            elif startswith("VLOCK_TERMS=") then ltrimstr("VLOCK_TERMS=") | split(",")[] |
                "VLOCK_TERMS has " + (sub("^(FENCE)?[0-9]*"; "KEY") | sub("%3B[0-9]{16}"; "%3BFENCE") |
                    sub("guard=[0-9:]+"; "guard=PID"))
            else sub("vl1:[^ \u0027]*"; "TOKEN") | sub("[0-9]{16}"; "FENCE") end))'
}

plain_script() {
    cat <<'SCRIPT'
vlock acquire -t 1h --token-file f "$K" && grep -v '^#' f
vlock acquire -t 60 -n "$K"
vlock acquire -t 60 -n -E 9 "$K"
vlock --json acquire -t 60 -n "$K" 2>&1
vlock wait -w 0 "$K"
vlock owned --token-file f "$K"
vlock owned --token other "$K"
vlock locked "$K"
vlock status --json "$K"
vlock list --json
vlock list --names
vlock extend --token other "$K" 1m
vlock reacquire --token-file f "$K"
vlock release "$K"
vlock release --token-file f "$K"
vlock release --if-held --token-file f "$K"
vlock acquire -t none --format shell shell
vlock acquire -t 60 --format dotenv dotenv
vlock acquire -t 60 --format json json
vlock break shell # refused
vlock break --yes shell
vlock run "$K" -- sh -c 'env | grep ^VLOCK_ | sort; exit 3'
vlock run "$K" -- ./missing
vlock run --max-runtime 50ms "$K" -- sleep 300
vlock run --log log "$K" -- true && cat log
vlock acquire -t soon "$K" # refused
vlock -u nonsense: locked "$K"
vlock config --json
echo '1 acquire -t none x' | vlock session
SCRIPT
}

later_script() {
    cat <<'SCRIPT'
vlock acquire -t 60 --slots 2 --format json slots
vlock run --slots 2 slots -- sh -c 'env | grep ^VLOCK_ | sort'
vlock acquire -t 60 --slots 2 --format dotenv slots
vlock acquire -t 60 -n --slots 2 slots
vlock status --json slots
vlock break --yes --json slots # refused
vlock break --fence "$(vlock status --json slots | jq .holders[0].fence)" --json slots
vlock acquire -t 60 --shared --token-file f shared && grep -v '^#' f
vlock release --token-file f shared
vlock run -l one -l two -- sh -c 'env | grep ^VLOCK_ | sed "s/[0-9]\{16\}/FENCE/g" | sort'
vlock run --once 1h --log - once -- true
vlock run --once 1h --log - once -- false
vlock run --latest --preempt once -- sh -c 'exit 3'
vlock status --json once
vlock list --runs --json
vlock acquire -t 1h stopped && vlock stop --yes -w 0 --note why stopped
vlock status --json stopped
SCRIPT
}

periods_script() {
    cat <<'SCRIPT'
vlock run --once month --log - monthly -- true
vlock run --serial 7 deploy -- sh -c 'env | grep ^VLOCK_ | sort'
vlock run --serial 6 --log - deploy -- true
vlock status --json deploy
vlock list --runs --openmetrics | grep '^# TYPE'
vlock forget --yes --json deploy
vlock run --serial 6 deploy -- true
SCRIPT
}

schedules_script() {
    cat <<'SCRIPT'
vlock run --once '0 4 * * *' --log - nightly -- sh -c 'exit 3'
vlock list --late 0 --json
vlock list --late 0 --names
vlock list --runs --openmetrics | grep '^# TYPE'
vlock run --once '0 4 * * *' --log - -l other nightly -- true
vlock status --json nightly
vlock run --wait-children "$K" -- sh -c 'sleep 0.01 & exit 3'
vlock run --stop-children "$K" -- sh -c 'sleep 300 & exit 3'
vlock acquire -t 60 --token-file f listed && VLOCK_JOB_LOCKS=listed=f vlock release listed
vlock repair # refused
SCRIPT
}

taking_script() {
    cat <<'SCRIPT'
vlock run --slots 3 --take 2 taken -- sh -c 'env | grep ^VLOCK_ | sort'
vlock run -n --slots 3 --take 2 taken -- "$V" status --json taken
SCRIPT
}

pausing_script() {
    cat <<'SCRIPT'
vlock pause paused # refused
vlock pause --for 2h --note why --log - paused
vlock pause --for 1h paused
vlock --json acquire -t 60 -n paused 2>&1
vlock status --json paused
vlock list --openmetrics paused | grep '^# TYPE'
vlock run --any paused,free -- sh -c 'env | grep ^VLOCK_ | sort'
vlock acquire -t 60 --any paused,free --format json
vlock resume --log - paused
vlock resume paused
vlock run --pause-on-failure 1h --log - failed -- sh -c 'exit 3'
vlock status --json failed
vlock pause --for 10m failed
vlock run --once 1h --overlap beside -- "$V" locked beside
vlock run --restart-grace 0 --on-lost stop-if-taken --on-lost warn "$K" -- true
vlock run --slots 3 --take 2 taken -- "$V" run --slots 3 --take 2 --reenter taken -- printenv VLOCK_SLOT_INDEX
vlock acquire -t 60 --token-file f outer && VLOCK_TOKEN_FILE=f vlock run "$K" -- env | grep ^VLOCK_OUTER_
SCRIPT
}

histories_script() {
    cat <<'SCRIPT'
vlock run told -- sh -c 'exit 3'
vlock acquire -t 60 --token-file told.token told && vlock release --pause 1h --log - --token-file told.token told
vlock run -n --during-pause --log - told -- "$V" status --json told
vlock pause --no-replace --for 2h told
vlock pause --yes --for 3h told told-too
vlock resume --note why --log - told told-too
vlock history --json told
vlock history --json unknown
vlock pause --for 1h --match 'told*'
vlock list --names 'told*'
vlock resume --match 'told*'
vlock run --hide-store --prefix p: hidden -- sh -c 'env | grep ^VLOCK_ | sort'
echo 'eval "$("$V" script "$K") exit 1"; "$V" owned "$K" && echo "$@" && exit 3' >s && sh s a 'b c'
vlock run --pause-on-failure 1h "$K" -- sh s a
echo 'eval "$("$V" script -n -E 9 "$K") exit 1"' >s && sh s
SCRIPT
}

armed_script() {
    cat <<'SCRIPT'
vlock run --pause-unless-done 1h armed -- "$V" status --json armed
vlock acquire -t 1h --pause-unless-done 1h --token-file armed.token armed
vlock run --token-file armed.token armed -- sh -c 'exit 3'
VLOCK_TOKEN_FILE=armed.token vlock run --owned armed -- printenv VLOCK_TTL
vlock run --owned --token other armed -- true
vlock release --token-file armed.token armed
vlock run --owned armed -- true
vlock run --pause-unless-done 1h armed -- false
vlock history --json armed
SCRIPT
}

bare_token_script() {
    cat <<'SCRIPT'
vlock acquire -t 2h bare >bare.token
VLOCK_TOKEN=$(cat bare.token) vlock run --owned bare -- printenv VLOCK_TTL
VLOCK_TOKEN=$(cat bare.token) vlock reacquire --recover bare
VLOCK_TOKEN=$(cat bare.token) vlock release -w 1m bare
VLOCK_TOKEN=$(cat bare.token) vlock release -w 1m bare
SCRIPT
}

options_after_name_script() {
    cat <<'SCRIPT'
vlock run after -t 2h -- printenv VLOCK_TTL
vlock acquire -t 1h after && vlock run after -n -E 9 -- true
SCRIPT
}

token_operand_script() {
    cat <<'SCRIPT'
vlock acquire -t 1h operand >operand.token
vlock owned operand "$(cat operand.token)"
vlock extend "$(cat operand.token)" operand 1m
vlock reacquire operand "$(cat operand.token)"
vlock release --log - operand "$(cat operand.token)"
vlock release operand "$(cat operand.token)"
vlock release operand chosen # refused
SCRIPT
}

timeline_script() {
    cat <<'SCRIPT'
vlock run shop-a -- sh -c 'exit 3'
vlock history --json
vlock history --failed --since 3d --match 'shop-*' --json
vlock acquire -t 1h --token-file shop.token shop-b && vlock run --token-file shop.token shop-b -- sh -c 'exit 2'
vlock release --token-file shop.token shop-b && vlock history --failed --json shop-b
SCRIPT
}

queue_script() {
    cat <<'SCRIPT'
vlock acquire -t 1h --token-file line.token line
"$V" run line -- true >/dev/null & until vlock queue --json line | grep -q '"pid"'; do sleep 0.05; done
vlock queue --json line
vlock queue --promote "$(vlock queue --json line | jq -r '.waiters[0] | "\(.host):\(.pid)"')" line
vlock queue --promote "$(vlock queue --json line | jq -r '.waiters[0].waiter')" line
vlock queue --remove nowhere:1 line
vlock queue --clear line # refused
vlock queue --clear --yes line
vlock release --token-file line.token line
SCRIPT
}

failures_script() {
    cat <<'SCRIPT'
vlock run --tries 1 tried -- true # refused
vlock run --once 1d --tries 1 tried -- sh -c 'exit 3'
vlock run --once 1d --tries 1 --log - tried -- true
vlock --json run --once 1d --tries 1 -E 9 tried -- true 2>&1
vlock run --keep-output kept -- sh -c 'echo why; exit 3' >>kept.log 2>&1
vlock history --failed --json kept
vlock history --failed --json kept | jq -r '.events[0].output'
vlock status --json kept
vlock list --runs --openmetrics kept | grep -o '^vlock_last_failure[a-z_]*'
vlock history 'kept*' # refused
SCRIPT
}

script() {
    plain_script
    later_script
    periods_script
    schedules_script
    taking_script
    pausing_script
    histories_script
    armed_script
    bare_token_script
    options_after_name_script
    token_operand_script
    timeline_script
    queue_script
    failures_script
}

# A line that both versions refuse compares nothing else, so it must end with `# refused`.
same_answers() {
    script | grep ' # refused$' >meant
    script | transcript "$OLD" | sort -u >was
    diff meant refused
    script | transcript "$VLOCK_BIN" | sort -u >is
    diff meant refused
    grep -qFx 'vlock acquire -t 60 -n "$K": 75' was
    grep -qFx 'vlock status --json "$K": ["fence"] number' was
    comm -23 was is | not grep .
}

@test "a script gets from this vlock all that the last release has answered" {
    beside_each same_answers
}

# bats file_tags=all,once,long

# --- plain locks ----------------------------------------------------------------------------

waits() { [ "$("$VLOCK_BIN" status --json "$K" | jq .waiting)" = "$1" ]; }

# start PROGRAM LABEL [OPTION...]: a run that adds `LABEL FENCE` to `served`, and stays for as long
# as there is a file hold.LABEL. Its id is in ${WAITER[LABEL]}.
start() {
    declare -gA WAITER
    # shellcheck disable=SC2016 # of the shell inside
    setpriv --pdeathsig KILL "$1" run "${@:3}" "$K" -- sh -c 'echo "$0 $VLOCK_FENCE" >>served
        while [ -e "hold.$0" ]; do sleep 0.02; done' "$2" 2>"err.$2" 3>&- &
    WAITER[$2]=$!
}

looked_at_and_waited_for() {
    : >hold.old
    start "$OLD" old
    until_true 20 was_served old
    gives 0 status --json "$K"
    jq -e --argjson fence "$(cut -d' ' -f2 served)" '.holder.vlock and .fence == $fence' <<<"$output"
    gives 0 list --names
    prints "$K"
    gives 75 run -n "$K" -- true
    waits_out 75 run "$K" -- true
    waits_out 75 wait "$K"
    start "$VLOCK_BIN" new
    until_true 20 waits 1
    rm hold.old
    ends 0 "${WAITER[old]}"
    ends 0 "${WAITER[new]}"
    [ ! -s err.old ]
    order_is old new
    fences_grow
}

@test "a run of a release keeps its lock while this vlock looks and waits" {
    beside_each looked_at_and_waited_for
}

# The lease is cut short behind the back of a holder that is stopped.
held_by_life() {
    : >hold.old
    start "$OLD" old --token mine --on-lost warn
    until_true 20 was_served old
    stop_them old
    gives 0 extend --replace --token mine "$K" 1ms
    until_true 20 ttl_between "$K" 1 1
    gives 75 acquire -t 60 -n "$K"
    go_on old
    rm hold.old
    ends 0 "${WAITER[old]}"
}

@test "a local run of a release holds its lock for as long as it lives" {
    in_a_directory held_by_life
}

nested() {
    # shellcheck disable=SC2016 # of the shell inside
    old gives 0 run "$K" -- sh -ec '"$0" owned "$K"; "$0" extend "$K" 1m
        "$0" run --reenter "$K" -- true; "$0" release --token "$VLOCK_TOKEN" "$K"; ! "$0" locked "$K"' "$VLOCK_BIN"
    # shellcheck disable=SC2016 # of the shell inside
    old gives 79 run "$K" -- sh -c '"$0" break --yes "$K" && sleep 300' "$VLOCK_BIN"
}

@test "the command of a release's run can extend, reenter, release and break with this vlock" {
    beside_each nested
}

served_in_order() {
    local n
    old take -t 10m --token holder "$K"
    for n in 1 2 3 4; do
        : >hold.$n
        start "$( ((n % 2)) && echo "$OLD" || echo "$VLOCK_BIN")" $n --token "turn $n"
        until_true 20 waits $n
    done
    gives 0 release --token holder "$K"
    for n in 1 2 3 4; do
        until_true 20 was_served $n
        gives 0 release --token "turn $n" "$K"
        rm hold.$n
        ends 0 "${WAITER[$n]}"
    done
    order_is 1 2 3 4
    fences_grow
}

@test "waiters of a release and of this vlock are served in order" {
    beside_each served_in_order
}

not_recovered() {
    old gives 0 acquire -t 60 --token-file f "$K"
    old gives 0 extend --replace --token-file f "$K" 1ms
    gives 0 run "$K" -- true
    old gives 79 reacquire --recover --token-file f "$K"
}

@test "a release does not recover a lock that this vlock has held since" {
    beside_each not_recovered
}

race() {
    local program racers=() pid
    old gives 0 run "$K" -- true
    for program in "$OLD" "$VLOCK_BIN" "$OLD" "$VLOCK_BIN"; do
        for _ in {1..15}; do
            # shellcheck disable=SC2016 # of the shell inside
            "$program" run "$K" -- sh -c 'mkdir inside && echo "x $VLOCK_FENCE" >>served &&
                sleep 0.005 && rmdir inside' || exit
        done 2>>err 3>&- &
        racers+=($!)
    done
    for pid in "${racers[@]}"; do ends 0 "$pid"; done
    (($(wc -l <served) >= 30))
    fences_grow
}

@test "a release and this vlock never hold a lock together" {
    beside_each race
}

# --- a pause --------------------------------------------------------------------------------

pause_is_respected() {
    local n
    old take -t 10m --token holder "$K"
    for n in 1 2; do
        : >hold.$n
        start "$OLD" $n --token "turn $n"
        until_true 20 waits $n
    done
    background "$VLOCK_BIN" pause --for 1h "$K"
    local pauser=$!
    until_true 20 waits 3
    gives 0 release --token holder "$K"
    ends 0 $pauser
    old gives 75 run -n "$K" -- true
    old gives 0 locked "$K"
    is_so "$K" '.paused and .waiting == 2'
    [ ! -e served ]
    gives 0 resume "$K"
    for n in 1 2; do
        until_true 20 was_served $n
        old is_so "$K" '.died | not'
        gives 0 release --token "turn $n" "$K"
        rm hold.$n
        ends 0 "${WAITER[$n]}"
    done
    order_is 1 2
}

@test "waiters of a release keep their order behind a pause, and get the lock when it is resumed" {
    beside_each pause_is_respected
}

pause_is_no_death() {
    gives 3 run --pause-on-failure 1h "$K" -- sh -c 'exit 3'
    old gives 75 run -n "$K" -- true
    gives 0 resume "$K"
    old is_so "$K" '(.held or .died | not) and .last_run.status == 3'
    gives 0 pause --for 1ms "$K"
    until_true 20 shows "$K" '.held | not'
    old is_so "$K" '(.held or .died | not) and .last_run.status == 3'
    old gives 0 run -n "$K" -- true
    [ -z "$stderr" ]
}

@test "a release sees the last result and no death after a pause that is resumed, or runs out" {
    beside_each pause_is_no_death
}

# --- several locks --------------------------------------------------------------------------

among_several() {
    PROGRAM=$OLD ALONE=1 enter old "$K"
    ALONE=1 line_up both -l "$K" -l A
    old gives 75 run -n A -- true
    leave old
    gets_in both
    leave both
    [ ! -e overlaps ]
    gives 75 run -l "$K" -l A -- "$OLD" run A -- true
    gives 0 run -l "$K" -l A -- "$OLD" run --reenter A -- true
}

@test "a release waits for each lock of run -l, and can reenter it" {
    beside_each among_several
}

# --- in a directory -------------------------------------------------------------------------

in_a_directory() { BESIDE_STORES=local beside_each "$@"; }

# group_behind_release: the sharers a and b hold the lock, after a run of the release. Its `writer` waits.
group_behind_release() {
    old enter first "$K"
    touch hold.a hold.b
    stand a --slots 3 --token a --on-lost warn
    stand b -s --token b --on-lost warn
    old stand writer
    rm hold.first
    until_true 20 was_served a
    until_true 20 was_served b
}

sharers_held_by_life() {
    group_behind_release
    stop_them a b
    gives 0 extend --replace --token a "$K" 1ms
    gives 0 extend --replace --token b "$K" 1ms
    until_true 20 ttl_between "$K" 1 1
    old gives 75 acquire -t 60 -n "$K"
    signal_both KILL a
    until_true 20 shows "$K" '.holding == 1'
    old gives 75 acquire -t 60 -n "$K"
    not was_served writer
    signal_both KILL b
    ends 0 "${WAITER[writer]}"
    rm hold.a hold.b
}

@test "a release waits while a sharer lives past its lease, and gets the lock once all are dead" {
    in_a_directory sharers_held_by_life
}

served_among_sharers() {
    group_behind_release
    stand c -s
    rm hold.a
    ends 0 "${WAITER[a]}"
    shows "$K" '.holding == 1 and .waiting == 2'
    rm hold.b
    ends 0 "${WAITER[c]}"
    [ "$(sort -n -k 2 served | cut -d' ' -f1 | xargs)" = 'first a b writer c' ]
    [ "$(tail -n 2 served | cut -d' ' -f1 | xargs)" = 'writer c' ]
}

@test "a release keeps its turn among sharers, and its fence is above theirs" {
    in_a_directory served_among_sharers
}

ledger_stays() {
    local name
    gives 0 run --once 1ms "$K" -- true
    gives 0 run --serial 7 deploy -- true
    rm "locks/$K" locks/deploy
    for name in {1..40}; do old gives 0 run -n "$name" -- true; done
    gives 0 run --once 1h "$K" -- false
    gives 75 run --serial 6 deploy -- true
}

@test "a release that removes unused files leaves the success and the serial" {
    in_a_directory ledger_stays
}

# The holder cannot react while it is frozen.
marker_lasts() {
    old enter a --token a -t 1h "$K"
    stop_them a
    gives 0 extend --replace --token a "$K" 1ms
    waits_out 75 stop --yes "$K"
    old gives 75 run -n "$K" -- true
    stand next
    go_on a
    ends 79 "${WAITER[a]}"
    ends 0 "${WAITER[next]}"
}

@test "the marker of a stop lasts while a run of a release lives" {
    in_a_directory marker_lasts
}
