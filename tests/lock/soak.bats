#!/usr/bin/env bats
# The soak (soak.sh) for a minute: vlocks killed, connections cut, a server frozen and started again.
# On a cluster and through Sentinel there are failovers, too. More of it: `sh tests/lock/soak.sh 600`.
# bats file_tags=all,long

load ../lib/helpers

soak() {
    find_python
    export SOAK_TTL=6 # a machine may stand still for a moment
    run sh "$TESTS/lock/soak.sh" 60 "${SOAK_SEED:-$RANDOM}" "$1" 3>&-
    echo "$output"
    echo "# ${lines[-1]}" >&3 # the suite shows it
    [ "$status" -eq 0 ]
    [[ ${lines[-1]} =~ ^soak:\ ([0-9]+)\ sections\ ran[^\;]*\ 0\ overlaps ]]
    ((BASH_REMATCH[1] > 0))
}

@test "a soak: no two in one section at once, nothing left behind" { soak server; }
@test "a soak on a cluster: no overlap with --min-replicas" { soak cluster; }
@test "a soak through Sentinel: no overlap with --min-replicas" { soak sentinel; }
@test "a soak on a quorum: no overlap, and no command loses its lock" { soak quorum; }
