#!/usr/bin/env bats
# The operands of the commands that take several locks: which names get a note, and which lines are refused.

load ../lib/helpers

setup_file() { start_store local; }

@test "only a name that looks like a pattern or a list gets a note that it counts as one" {
    while IFS='|' read -r name kind; do
        gives 0 run "$name" -- true
        for command in 'pause --for 1h' resume; do
            # shellcheck disable=SC2086 # words
            gives 0 $command "$name"
            if [ "$kind" ]; then says "'$name' looks like a $kind"; else hides 'looks like'; fi
        done
    done <<'END'
plain|
node[0]|
known*|
known,too|
web?|pattern
web[12]|pattern
a b|list
END
}

@test "--match is refused beside a name, and if its pattern is empty or too long" {
    gives 64 resume --match 'a*' b
    says 'does not go with a NAME'
    for pattern in '' "$(printf 'a%.0s' {1..2000})"; do
        gives 64 resume --match "$pattern"
        says --match
    done
}
