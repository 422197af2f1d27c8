#!/usr/bin/env bats
# The queue's protocol, as a model that spin has explored: tests/model/queue.pml. What it does not
# find is worth as much as the mutants that it does find. Needs no build of vlock.
# bats file_tags=once,long

setup_file() {
    command -v spin >/dev/null || skip "there is no spin here"
    # The tests say which line is wrong.
    VLOCK_MODEL=$([ -n "${VLOCK_TEST_FULL-}" ] && echo large || echo small) \
        sh "$BATS_TEST_DIRNAME/check.sh" "$BATS_FILE_TMPDIR/report" \
        >"$BATS_FILE_TMPDIR/out" 2>&1 || :
}

# found TEXT: a line of the report begins so, and is as it should be.
found() {
    cat "$BATS_FILE_TMPDIR/out"
    grep -qF "ok      $1" "$BATS_FILE_TMPDIR/report"
}

@test "model: never more are inside than their limits allow" {
    found "mutual_exclusion: "
}

@test "model: a client that waits and lives is served, by wake-ups that come in time" {
    found "no_lost_wake_up: "
}

@test "model: no living client is overtaken by a later one" {
    found "order: "
}

@test "model: the dead are passed over" {
    found "the_dead_are_passed: "
}

@test "model: a client that has ended is given nothing any more" {
    found "the_ended_stay_ended: "
}

@test "model: a living client is not refused" {
    found "the_living_are_not_refused: "
}

@test "model: a first waiter that fits beside the sharers is let in" {
    found "no_room_is_wasted: "
}

@test "model: when all is over nothing is left" {
    found "nothing_left: "
}

@test "model: every configuration was explored to its end" {
    found "every configuration was explored to its end"
}

@test "model: no run goes round in circles" {
    found "no run goes round in circles"
}

@test "model, late: the first is killed, a stranger deletes: the slow check ends it" {
    found "late: the first is killed, a stranger deletes: ended by the slow check"
}

@test "model, late: a connection that only the server knows is cut: an earlier timer ends it" {
    found "late: a connection that only the server knows is cut: ended by an earlier timer"
}

# bats file_tags=once,long,all

@test "model, late: the two first are killed, then the holder: the slow check ends it" {
    found "late: the two first are killed, then the holder: ended by the slow check"
}

@test "model, late: the two first are dark: an earlier timer ends it" {
    found "late: the two first are dark: ended by an earlier timer"
}

@test "model, late: one sharer releases, the other is killed: an earlier timer ends it" {
    found "late: one sharer releases, the other is killed: ended by an earlier timer"
}

@test "model, late: a sharer behind a first waiter that is killed: the slow check ends it" {
    found "late: a sharer behind a first waiter that is killed: ended by the slow check"
}

# --- mutants ---------------------------------------------------------------------------------

@test "model, mutant: CMD starts before the confirmation" {
    found "mutant: CMD starts before the confirmation: caught by "
}

@test "model, mutant: a withdrawal leaves no mark" {
    found "mutant: a withdrawal leaves no mark: caught by "
}

@test "model, mutant: a withdrawal frees, and does not hand off" {
    found "mutant: a withdrawal frees, and does not hand off: caught by "
}

@test "model, mutant: a grant to a client that is known to be dead" {
    found "mutant: a grant to a client that is known to be dead: caught by "
}

@test "model, mutant: a release frees, and tells no waiter" {
    found "mutant: a release frees, and tells no waiter: caught by "
}

@test "model, mutant: a hand-over does not ring the new first" {
    found "mutant: a hand-over does not ring the new first: caught by "
}

@test "model, mutant: a re-send is answered before its mark" {
    found "mutant: a re-send is answered before its mark: caught by "
}

@test "model, mutant: a client that finds it free takes it" {
    found "mutant: a client that finds it free takes it: caught by "
}

@test "model, mutant: a re-join does not present its ticket" {
    found "mutant: a re-join does not present its ticket: caught by "
}

@test "model, mutant: a re-sent join is told a ticket it has not" {
    found "mutant: a re-sent join is told a ticket it has not: caught by "
}

@test "model, mutant: a withdrawal of the first tells no waiter" {
    found "mutant: a withdrawal of the first tells no waiter: caught by "
}

@test "model, mutant: the deadline counts from the reply" {
    found "mutant: the deadline counts from the reply: caught by "
}

@test "model, mutant: a release does not compare" {
    found "mutant: a release does not compare: caught by "
}

@test "model, mutant: the first has nothing tracked" {
    found "mutant: the first has nothing tracked: caught by "
}

@test "model, mutant: a confirmation does not look at the lock" {
    found "mutant: a confirmation does not look at the lock: caught by "
}

@test "model, mutant: an unanswered question is followed by a confirmation" {
    found "mutant: an unanswered question is followed by a confirmation: caught by "
}

@test "model, mutant: a broken connection wakes no waiter" {
    found "mutant: a broken connection wakes no waiter: caught by "
}

@test "model, mutant: a sharer that fits passes the first waiter" {
    found "mutant: a sharer that fits passes the first waiter: caught by "
}

@test "model, mutant: the smallest limit outlives its holder" {
    found "mutant: the smallest limit outlives its holder: caught by "
}

@test "model, mutant: a new share does not lower the smallest limit" {
    found "mutant: a new share does not lower the smallest limit: caught by "
}

@test "model, mutant: a table counts without its marker" {
    found "mutant: a table counts without its marker: caught by "
}

@test "model, mutant: a lost table counts as an empty one" {
    found "mutant: a lost table counts as an empty one: caught by "
}
