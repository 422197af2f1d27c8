#!/usr/bin/env bats
# A token as an operand of release, extend, reacquire and owned.
# also on: valkey redis cluster sentinel quorum
# shellcheck disable=SC2016,SC2086 # an inner shell expands the quoted code; lines are split into words

load ../lib/helpers

setup_file() { start_store "$(store_of_this_file)"; }

STRANGER=vl1:0123456789abcdeffedcba9876543210:1700000000000:7:host:note

hides_tokens() { hides "${TOKEN:4:9}" "${TOKEN:28:8}" "${STRANGER:4:9}"; }

# silently STATUS ARG...: like `gives`, and vlock prints nothing.
silently() {
    gives "$@"
    [ -z "$output$stderr" ]
}

# pick WORD...: sets PICKED to a random one.
pick() {
    shift $((RANDOM % $#))
    PICKED=$1
}

# insert WORD: puts it at a random place of WORDS.
insert() {
    local at=$((RANDOM % (${#WORDS[@]} + 1)))
    WORDS=("${WORDS[@]:0:at}" "$1" "${WORDS[@]:at}")
}

# make_line: sets COMMAND and WORDS to a random line for $K that lacks only its token.
make_line() {
    pick release extend reacquire owned
    COMMAND=$PICKED WORDS=("$K")
    case $COMMAND in
    release) pick --if-held --if-held -w1m '' ;;
    extend) WORDS+=(30h) && pick --replace --json '' ;;
    reacquire) pick -t20h -q '' ;;
    owned) pick --json '' ;;
    esac
    [ -z "$PICKED" ] || insert "$PICKED"
}

# result_of ARG...: runs vlock with $K held by $TOKEN, and sets RESULT to all that a caller can see. A message is cut at
# its first number, because its times differ.
result_of() {
    gives 0 acquire -n -t 10h --token "$TOKEN" "$K"
    observe env "$VARIABLE" "$VLOCK_BIN" "$@"
    hides_tokens
    stderr=${stderr//"$K"/NAME}
    RESULT="$status|$output|${stderr%%[0-9]*}|$((($(ttl_left "$K") + 1800000) / 3600000)) hours left"
    gives 0 release --if-held --token "$TOKEN" "$K"
}

# bats test_tags=quick,both
@test "a trap that has the token as an operand frees the lock, after a success and after a failure" {
    for result in 0 3; do
        observe sh -ec 'T=$("$VLOCK_BIN" acquire -t 1h "$K")
            trap '\''"$VLOCK_BIN" release "$K" "$T"'\'' EXIT
            "$VLOCK_BIN" owned "$K" "$T"
            exit "$0"' $result
        [ "$status" -eq $result ]
        [ -z "$output$stderr" ]
        is_free "$K"
    done
}

# bats test_tags=asan
@test "in random lines, the operand has the result of --token, wherever it stands" {
    take -t 1h "$K-source"
    RANDOM=1
    for _ in $(seq "$(rounds 40 200)"); do
        make_line
        pick UNUSED=1 VLOCK_TOKEN= "VLOCK_TOKEN=$TOKEN" "VLOCK_TOKEN=$STRANGER" VLOCK_TOKEN_FILE=absent
        VARIABLE=$PICKED
        pick "$TOKEN" "$TOKEN" "$STRANGER"
        result_of $COMMAND --token "$PICKED" "${WORDS[@]}"
        expected=$RESULT
        [[ $expected == @(0|1|79)'|'* ]]
        insert "$PICKED"
        result_of $COMMAND "${WORDS[@]}"
        [ "$RESULT" = "$expected" ]
    done
}

# bats test_tags=asan,same
@test "random lines with any other surplus word stay refused, say what is wrong with that word, and change nothing" {
    take -t 10h "$K"
    echo "$TOKEN" >f
    RANDOM=2
    for _ in $(seq "$(rounds 100 500)"); do
        make_line
        case $((RANDOM % 8)) in
        0) blame='too many: usage' && WORDS+=(cache) ;;
        1) blame='too many: usage' && WORDS+=(cache) && insert "$TOKEN" ;;
        2) blame="failed 'vlock acquire'" && insert '' ;;
        3) blame='an operand is empty' && insert '' && pick "$TOKEN" --token-file=f && insert "$PICKED" ;;
        4) blame='2 tokens' && insert "$TOKEN" && pick "$TOKEN" "$STRANGER" && insert "$PICKED" ;;
        5) blame='beside --token:' && insert "$TOKEN" && insert "--token=$STRANGER" ;;
        6) blame='beside --token-file:' && insert "$TOKEN" && insert --token-file=f ;;
        7) blame='the token operand ' && pick "$TOKEN"$'\r' "\"$TOKEN\"" "${TOKEN:0:30}" && insert "$PICKED" ;;
        esac
        VLOCK_TOKEN=$TOKEN gives 64 $COMMAND "${WORDS[@]}"
        says "$blame"
        hides_tokens
        hides "'$K'" cache
    done
    ttl_between "$K" 32400000 36000000
}

# bats test_tags=same
@test "a chosen token as an operand is refused and not shown, and works in both advised places" {
    for token in 3f9c1e7a-5b2d-4c88-9e01-77aa01c2d3e4 4711; do # the second is also a duration
        take -n -t 1h --token $token "$K"
        for line in "owned $K" "extend $K 1m" "reacquire -t 1h $K" "release $K"; do
            for words in "$line $token" "${line/ / $token }" "$line $token more" "--json $line $token"; do
                gives 64 $words
                says 'too many' 'in VLOCK_TOKEN, or with --token'
                hides $token
            done
            silently 0 $line --token $token
            [[ $line != release* ]] || take -n -t 1h --token $token "$K"
            VLOCK_TOKEN=$token silently 0 $line
        done
        is_free "$K"
    done
}

@test "a lock may still be named after a token" {
    gives 0 acquire -t 1h --token mine "$STRANGER"
    for line in "owned $STRANGER" "extend $STRANGER 1m" "reacquire -t 1h $STRANGER" "release --if-held $STRANGER"; do
        VLOCK_TOKEN=mine silently 0 $line
    done
    is_free "$STRANGER"
}

# bats test_tags=same
@test "acquire, script and a session take no token as an operand, and run passes it to its command" {
    take -t 1h "$K-held"
    for command in acquire script locked; do
        gives 64 $command "$K" "$TOKEN"
        says 'too many'
        hides_tokens
    done
    gives 0 session <<<"1 acquire $K"$'\n'"2 release $K $TOKEN"
    grep '^2 64 ' <<<"$output"
    gives 0 run "$K" echo "$TOKEN"
    prints "$TOKEN"
}

@test "a token in the place of NAME gets the message that NAME is missing, and keeps its status" {
    take -t 1h "$K"
    gives 0 acquire -t 1h --token-file other "$K-other"
    while read -r without with_variable with_file line; do
        for case in "$without UNUSED=1" "$with_variable VLOCK_TOKEN="{"$TOKEN","$STRANGER"} \
            "$with_file VLOCK_TOKEN_FILE=$PWD/other"; do
            observe env "${case#* }" "$VLOCK_BIN" $line
            [ "$status" -eq "${case%% *}" ]
            says "${TOKEN:36}: this is a token, and NAME is missing"
            hides_tokens
            hides 'no token' 'vlock break' $'\n'
        done
    done <<TABLE
0 0 65 release -q --if-held $TOKEN
66 79 65 release $TOKEN
79 79 79 release --token $TOKEN $TOKEN
66 79 65 extend $TOKEN 5m
66 79 65 reacquire $TOKEN
1 1 65 owned $TOKEN
TABLE
    gives 0 run "$K-outer" -- "$VLOCK_BIN" release --if-held "$TOKEN"
    says 'NAME is missing'
    gives 0 owned "$K" "$TOKEN"
}

# bats test_tags=same
@test "extend with a token and too few other operands says what is missing" {
    gives 64 extend "$STRANGER"
    says 'no NAME'
    for operands in {"$K",5m}" $STRANGER" "$STRANGER $K"; do
        gives 64 extend $operands
        says 'NAME or DUR is missing'
    done
}

@test "NAME is not called missing if an option or the environment shows that the lock has a token as its name" {
    silently 0 release --if-held --token mine "$STRANGER"
    silently 0 release --if-held --token-file absent "$STRANGER"
    VLOCK_NAME=$STRANGER VLOCK_TOKEN=mine silently 1 owned "$STRANGER"
    silently 0 run "$STRANGER" -- "$VLOCK_BIN" release --if-held "$STRANGER"
}

# bats test_tags=same
@test "the log masks a token in the place of NAME, in every event" {
    take -t 1h "$K"
    export VLOCK_LOG=$PWD/log
    VLOCK_TOKEN=$TOKEN gives 79 run --owned "$TOKEN" -- true
    VLOCK_TOKEN=$TOKEN gives 0 release --if-held "$TOKEN"
    gives 0 run "$TOKEN" -- true
    gives 0 acquire -t 1h --token mine "$TOKEN"
    gives 0 release --token mine "$TOKEN"
    gives 0 session <<<"1 acquire $TOKEN"$'\n'"2 release $TOKEN"
    gives 0 acquire -t 1h --token mine "$TOKEN"
    gives 0 break --yes "$TOKEN"
    gives 0 pause --for 1h "$TOKEN"
    gives 0 resume "$TOKEN"
    jq -se --arg name "${TOKEN:0:12}************************${TOKEN:36}" 'all(.name == $name and .key == $name) and
        (map(.event) | join(" ")) == "run release run acquire release acquire release acquire break pause resume"' log
    held_by "$K" "$TOKEN"
}

# bats test_tags=asan,same
@test "the log masks a token among other text, and leaves a name whole that only resembles one" {
    digits=d41d8cd98f00b204e9800998ecf8427e
    for name in "$STRANGER " "$K $STRANGER" "$STRANGER $K" "\"$STRANGER\"" "$STRANGER,$STRANGER"; do
        gives 0 run --log - --prefix "lvl1:$digits:" "$name" -- true
        hides "${STRANGER:4:9}" "${STRANGER:28:8}"
        jq -e --arg prefix "lvl1:$digits:" '.key == $prefix + .name' <<<"$output"
    done
    for name in {l,}vl1:$digits{,:,:shop:eu:1:x,:1:2,0:1:2:host:}; do
        gives 0 release --if-held --log - --token mine "$name"
        jq -e --arg name "$name" '.name == $name and .key == $name' <<<"$output"
    done
}
