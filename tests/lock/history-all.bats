#!/usr/bin/env bats
# vlock history without a NAME, and its selections --failed, --since and --match.
# also on: valkey cluster sentinel quorum old-redis dragonfly

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(store_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(store_of_this_file)"; }

# Each test has the locks under its own prefix.
own_prefix() { export VLOCK_PREFIX=$K:; }

# finds ROWS [ARG...]: `vlock history ARG...` has these NAME:NOTE, in this order.
finds() {
    gives 0 history --json "${@:2}"
    [ "$(jq -r '.name as $one | [.events[] | "\(.name // $one):\(.note)"] | join(" ")' <<<"$output")" = "$1" ]
}

# bats test_tags=asan
@test "history shows all locks under the prefix as one timeline, the newest first" {
    gives 0 run "$K" -- true
    own_prefix
    gives 3 run --note 1 backup -c 'exit 3'
    gives 0 run --note 2 'shop}a' -- true
    gives 0 run --note 3 mail -- true
    if on_quorum; then
        finds 'mail:3 shop}a:2 backup:1'
    else
        gives 0 run --note 4 backup -- true
        gives 0 pause --for 1h --note 5 'shop}a'
        finds 'shop}a:5 backup:4 mail:3 shop}a:2 backup:1'
    fi
    jq -e --arg prefix "$K:" '.complete and .prefix == $prefix and .events[-1].status == 3' <<<"$output"
    gives 0 history
    [[ ${lines[0]} == 'NAME    TIME  '* && $output == *$'\nbackup  20'*' run '*' exit 3 '* ]]
    [ -z "$stderr" ]
    gives 0 history --json mail
    jq -e '.events[0] | has("name") | not' <<<"$output"
}

# bats test_tags=asan
@test "--failed shows failed runs, deaths and holders that were thrown out, of all locks or of one" {
    own_prefix
    gives 0 run --note good good -- true
    gives 1 run --note exit failed -- false
    take --note gone -t 1h dead
    gives 0 extend --replace --token "$TOKEN" dead 1ms
    until_true 30 shows dead .died
    take --note hung -t 1h broken
    gives 0 break --yes broken
    finds 'broken:hung dead:gone failed:exit' --failed
    finds 'failed:exit' --failed failed
    finds '' --failed good
    on_quorum && return
    for _ in {1..21}; do "$VLOCK_BIN" run failed -- true; done
    gives 0 run dead -- true
    finds 'broken:hung dead:gone failed:exit' --failed --since 1d
    gives 0 history --failed
    ((${#lines[@]} == 4))
    gives 0 history
    [[ $output == *$'\n  (1 more, which the store has dropped, before this event)\n'* ]]
}

@test "--match selects locks by a pattern, or by a plain name" {
    own_prefix
    for name in shop-a blog-a shop-b; do gives 0 run --note x $name -- true; done
    finds 'shop-b:x shop-a:x' --match 'shop-*'
    finds 'blog-a:x' --match blog-a
    finds '' --match 'shop-*' --failed
}

@test "a pattern in place of NAME is refused unless a lock has that name, and a comma is only part of a name" {
    own_prefix
    gives 1 run --note x shop-a -- false
    for selection in --failed --since=3d --json; do
        gives 64 history $selection 'shop-*'
        says 'NAME is not a pattern' "--match 'PATTERN'"
    done
    finds shop-a:x --failed --match 'shop-*'
    gives 0 history --failed shop-a,shop-b
    says 'has never seen this lock'
    for name in 'shop-*' shop-a,shop-b; do
        gives 1 run --note y "$name" -- false
        finds "$name:y" --failed "$name"
    done
}

@test "list --failed names the command that has this option" {
    own_prefix
    gives 1 run shop-a -- false
    gives 64 list --failed
    read -ra advice <<<"${stderr##*: vlock }"
    gives 0 "${advice[@]}"
    [[ ${lines[1]} == shop-a*' exit 1 '* ]]
}

@test "--since selects by the end of an event, so it finds a long run that has just failed" {
    own_prefix
    gives 1 run --note early short -- false
    finds 'short:early' --since 1h
    finds 'short:early' --since 36500d short
    until_true 30 finds '' --since 100ms
    finds '' --since 100ms short
    gives 1 run --note slow long -c 'sleep 1; false'
    gives 0 history --json long
    began_ms=$(jq '.events[0].fence / 1000 | floor' <<<"$output")
    # The span reaches back to half a second after the run began. On a machine that stalls, it is tried again.
    until_true 30 finds_since $((began_ms + 500)) 'long:slow'
}
finds_since() { finds "$2" --since "$((${EPOCHREALTIME/./} / 1000 - $1))ms"; }

@test "a search that finds nothing prints nothing, and exits with 0" {
    own_prefix
    gives 0 history
    [ -z "$output$stderr" ]
    gives 0 run job -- true
    for words in --failed '--failed job' '--match none-*'; do
        read -ra options <<<"$words"
        gives 0 history "${options[@]}"
        [ -z "$output$stderr" ]
    done
    TYPED='' python3 "$TESTS/tools/screen.py" 500 "$VLOCK_BIN" history --failed --since 3d >screen
    has screen 'no failure in the last 3d is known'
}

# bats test_tags=same
@test "history refuses a bad selection" {
    gives 64 history --since yesterday
    says "bad value 'yesterday' in --since" 'how far to look back'
    gives 64 history --match 'a*' "$K"
    says 'does not go with a NAME'
    gives 64 history --match ''
    gives 64 history ''
    gives 64 history one two
}

# bats test_tags=asan,same,server
@test "names and notes from the store stay text, and no name is cut on a narrow terminal" {
    own_prefix
    long=$(printf 'n%.0s' {1..50})
    gives 1 run "$long" -- false
    gives 0 run $'a"\xe2\x80\xae\xff' -- true
    take -t 1h --token vl1:0123456789abcdeffedcba9876543210:1700000000000:7:host:%1B%5B2J%0A '##[error]'
    gives 0 break --yes '##[error]'
    gives 0 history --json
    jq -e 'any(.events[]; .name == "##[error]" and .note == "\u001b[2J\n") and any(.events[]; .name == "a\"\u202e\ufffd")' \
        <<<"$output"
    hides '##['
    gives 0 history
    for text in $'\e' $'\xe2\x80\xae' $'\xff' '##['; do LC_ALL=C hides "$text"; done
    for columns in 60 80 120; do
        NO_COLOR=1 python3 "$TESTS/tools/screen.py" $columns "$VLOCK_BIN" history >screen
        (($(wc -L <screen) <= columns))
        grep -qx "$long" screen
    done
}

# bats test_tags=same,server
@test "a lock that cannot be read is reported as by list, and hides no other" {
    own_prefix
    gives 1 run --note x good -- false
    gives 0 run bad -- true
    case $STORE in
    local) : >"$(find "${VLOCK_URL#local:}" -name "$K*bad")" ;;
    valkey) cli hset "$K:bad" a b ;;
    *) skip 'it writes to one server' ;;
    esac
    gives 76 list
    said=$stderr
    gives 76 history --failed --json
    [ "$stderr" != '' ]
    jq -e '[.complete, .events[].name] == [false, "good"]' <<<"$output"
    gives 76 history
    [ "$stderr" = "$said" ]
}
