#!/usr/bin/env bats
# How a server stores a shared lock (a group): a marker in the lock's key, and a table of shares. Also tests damage
# to these keys. lock/shares.bats tests the limits on every store.
# also on: redis old-redis cluster sentinel newest-valkey newest-redis dragonfly serverless enterprise

load ../lib/helpers
load ../lib/queues
load ../lib/holders

BATS_TEST_NAME_PREFIX="$(server_of_this_file): "
export BATS_TEST_NAME_PREFIX

setup_file() { start_store "$(server_of_this_file)"; }

# acquire_share TOKEN [OPTION...]: takes a share of $K for ten minutes.
acquire_share() { gives 0 -q acquire -n -t 10m --token "$1" "${@:2}" "$K"; }
table_key() { beside "$K" "$1"; }
has_no_table() { [ "$(cli exists "$(table_key shares)" "$(table_key sharers)")" = 0 ]; }

# Prints a TTL with which a holder soon notices a loss. Without client tracking, it checks its lock only when it
# renews.
ttl_to_notice() { case $STORE in old-* | serverless | enterprise) echo 9s ;; *) echo 1h ;; esac; }

@test "a shared lock stores a marker in the lock's key, and its last release leaves only the fence hash" {
    for K in "$K" "$K}b" "{$K}x"; do
        acquire_share A --slots 2
        marker=$(value_of "$K")
        [[ $marker =~ ^vlock:shared:[0-9a-f]{32}$ ]]
        acquire_share 'B b' --shared
        held_by "$K" "$marker"
        [ "$(cli zrange "$(table_key shares)" 0 -1 | paste -sd,)" = 'A,B b' ]
        [ "$(cli hmget "$(table_key sharers)" group count limits slots | paste -sd,)" = "$marker,2,0:1 2:1,x" ]
        (($(pttl_of "$(table_key shares)") > 0))
        (($(pttl_of "$(table_key sharers)") > 0))
        gives 0 release --token A "$K"
        gives 0 release --token 'B b' "$K"
        is_free "$K"
        has_no_table
        acquire_share A --slots 2
        [ "$(value_of "$K")" != "$marker" ]
    done
}

@test "the key of a shared lock has a TTL between 1 and 1.5 times that of its longest share" {
    acquire_share A --shared
    ttl_between "$K" 500000 900000
    acquire_share B --shared
    gives 0 extend --token B "$K" 10h
    ttl_between "$K" 36000000 54900000
    gives 0 -q acquire -n -t none --token C --shared "$K"
    for key in "$K" "$(table_key shares)" "$(table_key sharers)"; do [ "$(pttl_of "$key")" = -1 ]; done
    gives 65 extend --token C "$K" 1h
    gives 0 release --token C "$K"
    for key in "$K" "$(table_key shares)" "$(table_key sharers)"; do ttl_between "$key" 36000000 54900000; done
    gives 0 extend --replace --token B "$K" 5m
    ttl_between "$K" 300000 900000
}

@test "a shared lock is free once all its shares have expired, even if its key still exists" {
    acquire_share A --shared
    cli zadd "$(table_key shares)" 1 A
    gives 1 locked "$K"
    gives 1 owned --token A "$K"
    is_held "$K"
    gives 0 acquire -t 60 -n --token P "$K"
    has_no_table
}

@test "if the table of shares is deleted or damaged, no client is admitted until the lock's key expires" {
    local base=$K damage n=0
    for damage in 'del shares' 'del sharers' 'zrem shares A' 'zadd shares 9e15 X' 'hdel sharers @A' \
        'hset sharers group vlock:shared:0' 'hset sharers count 1' 'hset sharers limits 5:1' \
        'hdel sharers slots' 'hset sharers slots .x' 'hset sharers cuts x' \
        'set sharers text' 'set shares text'; do
        echo "# $damage"
        K=$base-$((++n))
        acquire_share A --slots 5
        acquire_share B --slots 5
        marker=$(value_of "$K")
        read -ra words <<<"$damage"
        cli "${words[0]}" "$(table_key "${words[1]}")" "${words[@]:2}"
        gives 75 acquire -t 60 -n --slots 5 "$K"
        gives 75 acquire -t 60 -n "$K"
        gives 79 release --token B "$K"
        held_by "$K" "$marker"
        ttl_between "$K" 500000 900000
        cli del "$K"
        acquire_share C --slots 5
        [ "$(cli zrange "$(table_key shares)" 0 -1)" = C ]
    done
}

@test "DEL NAME stops all sharers, and a break of one share stops that one" {
    for label in A B C; do enter $label -t "$(ttl_to_notice)" --shared "$K"; done
    gives 0 break --yes --fence "$(variable B VLOCK_FENCE)" "$K"
    goes 79 B
    is_so "$K" '.holding == 2'
    not is_over "${WAITER[A]}"
    cli del "$K"
    goes 79 A
    goes 79 C
}

@test "a shared run is stopped if its share expires early, as after a jump of the server's clock" {
    enter A -t "$(ttl_to_notice)" --token A --slots 2 "$K"
    enter B -t "$(ttl_to_notice)" --slots 2 "$K"
    cli zadd "$(table_key shares)" 1 A
    acquire_share C --slots 2
    goes 79 A
    leave B
}

@test "a holder of a share restores the TTL of the lock's key if another client shortens it" {
    enter A -t "$(ttl_to_notice)" --shared "$K"
    short=600000
    [ "$(ttl_to_notice)" = 1h ] || short=8000
    cli pexpire "$K" $short
    until_true 20 ttl_between "$K" $((short + 1)) 5400000
    leave A
}

@test "a holder of a share with -t none removes an expiry that another client sets on the lock's key" {
    [[ $STORE != @(serverless|enterprise) ]] || skip 'needs client tracking'
    enter A -t none --shared "$K"
    [ "$(cli pexpire "$K" 3600000)" = 1 ]
    until_true 30 ttl_between "$K" -1 -1
    leave A
}

@test "a frozen first waiter loses its turn to the next, and gets a slot after it resumes" {
    acquire_share A --slots 2
    acquire_share B --slots 2
    line_up C --slots 2 "$K"
    line_up D --slots 2 "$K"
    stop_them C
    gives 0 release --token B "$K"
    gets_in D
    gives 0 owned --token A "$K"
    go_on C
    until_true 20 wait_for_it "$K" 1
    leave D
    gets_in C
    leave C
}

@test "a frozen reader that has missed its turn gets a share when it resumes, before a writer that came later" {
    acquire_share A --shared
    acquire_share B --slots 2
    line_up R -q -t 1h --shared "$K"
    line_up W "$K"
    stop_them R
    gives 0 release --token B "$K"
    until_true 30 shows "$K" '.holding == 1 and .waiting == 1'
    go_on R
    gets_in R
    gives 0 release --token A "$K"
    not was_served W
    leave R W
    served_are R W
}

@test "a waiter gets the slot of an expired share, and a writer gets the lock when the last share ends" {
    acquire_share A --slots 2
    acquire_share B --slots 2
    line_up C --slots 2 "$K"
    line_up W "$K"
    gives 0 extend --replace --token B "$K" 200ms
    gets_in C
    gives 0 extend --replace --token A "$K" 200ms
    leave C
    gets_in W
    has_no_table
    leave W
}
