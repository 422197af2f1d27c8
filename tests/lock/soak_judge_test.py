"""Tests soak_judge.py on made-up records: each rule reports its violation, unless a matching fault explains it."""
import contextlib
import io
import math
import os
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tools"))
from soak import BLIND, report  # noqa: E402
from soak_judge import (DURING_PAUSE, GRACE_MESSAGE, SERIAL_LOST_WARNING, MAY_REPEAT_WARNING,  # noqa: E402
                        EXIT_NO_MATCH, NOT_PAUSED_WARNING, RULES, verdict)
from soak_record import (RESULTS_LOST, UNLIMITED, DISCONNECT, DATA_LOSS, EMPTY_RESTART, FAILOVER,  # noqa: E402
                         GROUP_SIGNALS, HARMLESS, SLOT_MIGRATION, NO_REPLICA, OUTAGE, UNRESPONSIVE, IN_RESTART_GRACE,
                         FROZEN_REPLICA, UNREPLICATED, Call, Fault, Record, Turn, load, save)


def held_lock(start, end, fence, kind="run", name="a", **fields):
    """Returns the record of a client that got its lock at once, held it from `start` to `end`, and released it."""
    return Turn(kind, **{"names": (name,), "began": start - 0.1, "ended": end + 0.1, "granted": start,
                         "held_until": end, "fences": {name: fence}, "status": 0, "released": True, **fields})


def lost_lock(start, end, fence=1, **fields):
    return held_lock(start, end, fence, **{"status": 79, "lost": end + 0.1, "released": False, **fields})


def refused_run(began, ended, **fields):
    return Turn("run", **{"names": ("a",), "began": began, "ended": ended, "status": 75, "outcome": "busy", **fields})


def call(verb, began, status=0, **fields):
    return Call(verb, "a", began, began + 0.1, status, **fields)


def operator_call(verb, began, status=0, names=("a",), match=False):
    return Call(verb, "" if match else names[0], began, began + 0.1, status, names=names)


def fault(effect, began, ended, **fields):
    return Fault("made up", effect, began, ended, **fields)


def restart_faults(at, grace=1.5, down=0.1, snapshot=None):
    """Returns the faults of a server that restarts empty, or from a snapshot taken at the time `snapshot`."""
    loss = [fault(DATA_LOSS, snapshot, at)] if snapshot else [fault(it, at, at) for it in (DATA_LOSS, EMPTY_RESTART)]
    return [*loss, fault(OUTAGE, at, at + down), fault(IN_RESTART_GRACE, at + down, at + down + grace)]


def periodic_stalls(seconds, every):
    return [(n * every, n * every + seconds) for n in range(int(30 / every))]


def lossy_failover(began, ended, **fields):
    """Returns the faults of a failover without a replica in sync."""
    return [fault(effect, began, ended, **fields) for effect in (FAILOVER, UNREPLICATED)]


def make_record(*entries, **facts):
    """Builds a Record from turns, calls and faults. A (began, ended) tuple stands for a stall of the machine."""
    def entries_of_type(kind):
        return [it for it in entries if isinstance(it, kind)]
    return Record(turns=entries_of_type(Turn), calls=entries_of_type(Call), faults=entries_of_type(Fault),
                  stalls=entries_of_type(tuple), trip=0.2, **facts)


EFFECTS = OUTAGE, UNRESPONSIVE, DISCONNECT, NO_REPLICA, SLOT_MIGRATION, FAILOVER, DATA_LOSS, RESULTS_LOST, \
    EMPTY_RESTART, IN_RESTART_GRACE, FROZEN_REPLICA, UNREPLICATED
UNRELATED_EVENTS = {"nothing": [], "faults of another lock": [fault(it, -9, 99, tags=("z",)) for it in EFFECTS],
                    "earlier and later faults": [fault(it, at, at + 9) for it in EFFECTS for at in (-10, 30)],
                    "earlier and later stalls": [(-10, -1), (30, 39)],
                    "short stalls all the time": periodic_stalls(0.01, 0.2)}


class JudgeTest(unittest.TestCase):
    def assert_finds(self, title, *entries, **facts):
        """Asserts that the judge reports exactly one finding, of the rule `title`, even if unrelated faults and stalls
        are added. If `title` is None, asserts that it reports nothing."""
        for beside, others in UNRELATED_EVENTS.items() if title else [("nothing", [])]:
            counts = {it: len(found) for it, found in verdict(make_record(*entries, *others, **facts)).findings.items()}
            self.assertEqual(counts, {it: int(it == title) for it in RULES}, f"beside {beside}")

    def assert_report(self, status, ending, *entries):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(report({"crowd": make_record(*entries)}), status)
        self.assertIn(ending, output.getvalue().splitlines()[-1])
        return output.getvalue()

    def test_a_soak_with_many_stalls_is_inconclusive_unless_it_has_a_finding(self):
        turns = [held_lock(n + 0.2, n + 0.8, n + 1) for n in range(20)]
        self.assert_report(0, "0 findings; judged 100 % of the calls and 100 % of the time", *turns,
                           *periodic_stalls(0.01, 0.2))
        self.assert_report(0, "0 findings; judged 95 % of the calls and 95 % of the time", *turns, (3.2, 3.7))
        for many in periodic_stalls(0.25, 1), [(0, 5)]:
            self.assertNotRegex(self.assert_report(BLIND, "soak: blind", *turns, *many), " 0 (findings|overlaps)")
        self.assert_report(1, "1 findings; judged 0 %", *turns, held_lock(0.3, 0.5, 1.5), (-1, 30))
        self.assert_report(1, "1 findings", call("status", 1))  # nobody has got a lock

    def test_a_call_that_a_stall_excuses_is_not_judged(self):
        judged = verdict(make_record(lost_lock(1, 19), (17, 19)))
        self.assertEqual((judged.findings["false losses"], judged.calls), ([], 0))
        self.assertEqual(verdict(make_record(lost_lock(1, 19), (17, 19), fault(OUTAGE, 16, 19))).calls, 1)

    def test_a_record_is_unchanged_after_save_and_load(self):
        record = make_record(held_lock(1.5, 2.5, 1, ttl=math.inf, began=1, ended=3), Call(
            "status", "a", 1, holders=(1,)), fault(DISCONNECT, 1, 2, tags=("a",)), (1, 2), sure=True, still_held=["a"])
        with tempfile.NamedTemporaryFile() as file:
            save(file.name, {"crowd": record})
            self.assertEqual(repr(load(file.name)), repr({"crowd": record}))

    def test_two_holders_are_reported_unless_a_break_or_data_loss_explains_them(self):
        both = held_lock(1, 3, 1), held_lock(2, 4, 2)
        self.assert_finds(None, held_lock(1, 2, 1), held_lock(2, 4, 2))
        self.assert_finds("overlaps", *both)
        self.assert_finds("overlaps", *both, fault(OUTAGE, 0, 9), (0, 9))
        self.assert_finds("overlaps", *both, call("stop", 1.5, fence=1))
        self.assert_finds("overlaps", *both, call("break", 1.5, 79, fence=7))
        self.assert_finds("overlaps", *both, call("break", 1.5, 79, fence=1))
        self.assert_finds("overlaps", *both, call("break", 2.5, fence=1))
        self.assert_finds(None, *both, call("break", 1.5, fence=1))
        # The holder has renewed since the failover.
        self.assert_finds("overlaps", held_lock(1, 13, 1), held_lock(12, 14, 2), *lossy_failover(2, 5))
        waited = held_lock(20, 22, 1, began=1, wait=60), held_lock(21, 21.5, 2)
        self.assert_finds("overlaps", *waited, *lossy_failover(18.2, 18.3))
        self.assert_finds(None, *waited, *lossy_failover(18.2, 19.9))
        self.assert_finds(None, *both, *lossy_failover(1, 2))
        self.assert_finds("overlaps", *both, *lossy_failover(1, 2), sure=True)
        self.assert_finds("overlaps", *both, fault(FAILOVER, 1, 2))
        self.assert_finds("overlaps", *both, *lossy_failover(1, 2, tags=("b",)))
        self.assert_finds("overlaps", held_lock(1, 2, 1), held_lock(3, 4, 2, crowded=("a",)))

    def test_a_command_that_outlives_its_lease_is_excused_only_by_a_long_stall(self):
        both = lost_lock(1, 6), held_lock(5.5, 7, 2), fault(OUTAGE, 1, 5)
        self.assert_finds("overlaps", *both)
        self.assert_finds(None, *both, (5.2, 5.9))
        for too_little in [(4, 5.2)], [(5.3, 5.5)], periodic_stalls(0.2, 1), periodic_stalls(0.04, 0.2):
            self.assert_finds("overlaps", *both, *too_little)
        # Its lease has not ended.
        self.assert_finds("overlaps", lost_lock(1, 4.5), held_lock(4, 7, 2), fault(OUTAGE, 1, 5), (3, 5))

    def test_too_many_holders_or_two_in_one_slot_are_reported(self):
        two = held_lock(1, 5, 1, limit=2, slots=(1,)), held_lock(2, 5, 2, limit=UNLIMITED)
        self.assert_finds(None, *two)
        self.assert_finds("overlaps", *two, held_lock(3, 4, 3, limit=UNLIMITED))
        self.assert_finds("overlaps", two[0], held_lock(2, 4, 2, limit=3, slots=(1,)))
        self.assert_finds(None, held_lock(1, 5, 1, limit=4, slots=(1, 3)), held_lock(2, 4, 2, limit=4, slots=(2, 4)))
        self.assert_finds("overlaps", held_lock(1, 5, 1, limit=4, slots=(1, 3)),
                          held_lock(2, 4, 2, limit=4, slots=(2, 3)))
        self.assert_finds("overlaps", held_lock(1, 5, 1, limit=4, slots=(1, 2, 3)),
                          held_lock(2, 4, 2, limit=3, slots=(4,)))

    def test_data_loss_does_not_excuse_a_waiter_that_knew_of_the_holder(self):
        both = held_lock(1, 8, 1, ttl=10), held_lock(6, 7, 2, began=2, note="w", wait=8), fault(DATA_LOSS, 0, 5)
        status_call = call("status", 2.5, holders=(1,), waiters=("w",))
        self.assert_finds("overlaps", *both, status_call, fault(OUTAGE, 4, 5))
        self.assert_finds(None, *both, fault(OUTAGE, 4, 5))
        self.assert_finds(None, *both, status_call, fault(OUTAGE, 2.7, 5))

    def test_a_fencing_token_that_does_not_increase_is_reported(self):
        self.assert_finds("fences out of order", held_lock(1, 2, 5), held_lock(3, 4, 5))
        self.assert_finds("fences out of order", held_lock(1, 2, 5), held_lock(3, 4, 4, began=0))
        self.assert_finds(None, held_lock(1, 4, 5, limit=UNLIMITED), held_lock(2, 4, 4, began=0, limit=UNLIMITED))

    def test_a_lost_lock_is_reported_unless_an_eviction_or_a_fault_explains_it(self):
        turn = lost_lock(1, 9)
        self.assert_finds("false losses", turn)
        for excuse in (call("break", 8.5, fence=1), call("stop", 8, fence=1), fault(DATA_LOSS, 7, 8),
                       fault(UNREPLICATED, 7, 8), fault(OUTAGE, 6, 8), (6, 8)):
            self.assert_finds(None, turn, excuse)
        for no_excuse in (call("break", 8, 79, fence=2), fault(OUTAGE, 7, 7.3), (7, 7.5), fault(HARMLESS, 0, 9),
                          fault(SLOT_MIGRATION, 2, 9), fault(NO_REPLICA, 2, 9), fault(DISCONNECT, 7, 7.001),
                          fault(OUTAGE, 1, 4), fault(DATA_LOSS, 1, 4), (1, 3), call("break", 9.5, fence=1)):
            self.assert_finds("false losses", turn, no_excuse)
        self.assert_finds(None, turn, fault(NO_REPLICA, 6, 8), sure=True)
        self.assert_finds("false losses", turn, *lossy_failover(7, 8), sure=True)
        self.assert_finds(None, turn, *(fault(DISCONNECT, at, at) for at in (6, 6.8, 7.6)))
        self.assert_finds("false losses", lost_lock(1, 19, ttl=10), fault(OUTAGE, 12, 15))

    def test_a_restart_is_no_excuse_for_a_holder_that_renews(self):
        for faults in restart_faults(5), restart_faults(5, snapshot=2):
            for fields in {}, {"kind": "keeper"}, {"kind": "session"}, {"limit": 2, "slots": (1,)}:
                self.assert_finds("false losses", lost_lock(1, 5.5, ttl=10, **fields), *faults)
                self.assert_finds("overlaps", held_lock(1, 9, 1, ttl=10, **fields), held_lock(7, 8, 2), *faults)
            for fields in {"kind": "acquire", "ttl": 10, "lease_until": 10.7}, {"ttl": math.inf}:
                self.assert_finds(None, lost_lock(1, 8, **fields), held_lock(7, 8, 2), *faults)

    def test_a_restart_excuses_a_holder_that_cannot_reclaim_its_lock_in_time(self):
        both = lost_lock(1, 8, ttl=10), held_lock(7, 8, 2)
        for excuse in fault(OUTAGE, 5.5, 7), fault(UNRESPONSIVE, 5.1, 6), fault(DISCONNECT, 5.8, 5.8), (5.2, 6):
            self.assert_finds(None, *both, *restart_faults(5), excuse)
        self.assert_finds(None, *both, *restart_faults(5, grace=1))
        self.assert_finds(None, lost_lock(1, 8, ttl=10, deed="freeze"), both[1], *restart_faults(5))
        # Nobody else has asked.
        self.assert_finds("false losses", both[0], held_lock(9, 10, 2), *restart_faults(5, grace=1))
        self.assert_finds(None, lost_lock(1, 8, ttl=10, kind="keeper"), *restart_faults(5, grace=1))
        self.assert_finds("overlaps", held_lock(1, 8, 1, ttl=10), both[1], *restart_faults(5), fault(OUTAGE, 6.4, 6.5))
        self.assert_finds(None, lost_lock(1, 7), *restart_faults(5, down=1.9))  # its lease has ended

    def test_a_job_that_ends_during_a_short_restart_must_not_run_again(self):
        once = {"options": ("--once", "1h"), "ttl": 10}
        again, warned = held_lock(15, 16, 2, **once), {"said": f"vlock: a: {MAY_REPEAT_WARNING}", **once}
        for faults in restart_faults(5, down=0.5), restart_faults(5, down=0.5, snapshot=2):
            self.assert_finds(None, held_lock(1, 4, 1, **once), again, *faults)
            self.assert_finds("repeated jobs", held_lock(1, 7, 1, **once), again, *faults)
            self.assert_finds("repeated jobs", held_lock(1, 5.2, 1, ended=6, **warned), again, *faults)
            self.assert_finds(None, held_lock(1, 5.2, 1, ended=10.2, **warned), again, *faults, fault(OUTAGE, 5.6, 10))
        self.assert_finds(None, held_lock(1, 5.2, 1, ended=10.2, **warned), again, *restart_faults(5, down=6))
        self.assert_finds("repeated jobs", held_lock(1, 2, 1, **once), again, *restart_faults(5, snapshot=3))

    def test_a_broken_lock_may_come_back_if_the_server_restarts_right_after_the_break(self):
        evidence = call("status", 8, holders=(1,))
        for end in [call("break", 4.5, fence=1)], [call("release", 4.5, fence=1), held_lock(1, 4.5, 1, kind="keeper")]:
            self.assert_finds(None, *end, evidence, *restart_faults(5))
            self.assert_finds("revived grants", *end, evidence, *restart_faults(7))
        self.assert_finds("revived grants", call("release", 4.5, fence=1), evidence, *restart_faults(5))

    def test_an_expired_lease_or_preemption_explains_a_lost_lock(self):
        self.assert_finds("false losses", lost_lock(1, 3, kind="acquire", lease_until=4.8))
        self.assert_finds(None, lost_lock(1, 4.8, kind="acquire", lease_until=4.8))
        later = held_lock(4, 5, 2, began=2, wait=8, options=("--preempt",))
        self.assert_finds(None, lost_lock(1, 3, options=("--preempt",)), later)
        self.assert_finds("false losses", lost_lock(1, 3, options=("--latest",)), later)

    def test_a_waiter_of_an_older_vlock_explains_a_refusal_only_if_it_was_seen_holding(self):
        waiter, status_call = refused_run(1, 8, wait=7, note="w"), call("status", 3, holders=(9,), waiters=("w",))

        def older(ended):
            return Call("foreign", "a", 1, ended, 75, said="released_vlock")
        self.assert_finds(None, waiter, older(8), status_call)
        self.assert_finds("false refusals", waiter, older(8))
        self.assert_finds("false refusals", waiter, status_call)
        self.assert_finds("false refusals", waiter, older(4), status_call)
        self.assert_finds("false refusals", waiter, older(8), call("status", 3, holders=(9,)))

    def test_a_refusal_is_reported_unless_the_lock_may_have_been_held(self):
        late = refused_run(3, 3.1)
        self.assert_finds("false refusals", late)
        self.assert_finds("false refusals", refused_run(3, 3.1, status=0))
        self.assert_finds("false refusals", late, held_lock(1, 2, 1), held_lock(4, 5, 2), held_lock(2, 4, 1, name="b"))
        self.assert_finds("false refusals", late, fault(NO_REPLICA, 0, 9), sure=True)
        self.assert_finds(None, late, held_lock(1, 4, 1))
        self.assert_finds(None, late, held_lock(1, 2, 1), *lossy_failover(1.5, 2.5))
        self.assert_finds("false refusals", late, lost_lock(1, 2), call("break", 1.9, fence=1))
        self.assert_finds(None, late, lost_lock(1, 2), call("break", 1.9, fence=1), *lossy_failover(1.5, 2.5))
        killed = held_lock(1, 2, 1, deed="both", status=-9, released=False)
        self.assert_finds(None, late, killed)
        self.assert_finds("false refusals", refused_run(12, 12.1), killed)
        self.assert_finds(None, refused_run(12, 12.1), killed, (3, 9))

    def test_two_refused_clients_do_not_excuse_each_other(self):
        record = Record(turns=[refused_run(1, 2), refused_run(1, 2)])
        self.assertEqual(len(verdict(record).findings["false refusals"]), 2)

    def test_a_waiter_that_misses_a_free_lock_or_gives_up_early_is_reported(self):
        waiter = refused_run(1, 9, wait=8)
        self.assert_finds("false refusals", waiter, held_lock(0.5, 2, 1))
        self.assert_finds(None, waiter, held_lock(0.5, 8.5, 1))
        self.assert_finds(None, waiter, held_lock(0.5, 2, 1), (2, 8))
        self.assert_finds("false refusals", refused_run(1, 2, wait=8), held_lock(0.5, 9, 1))
        self.assert_finds("false refusals", waiter, held_lock(0.5, 2, 1, ttl=10), fault(DISCONNECT, 1.9, 2))
        self.assert_finds("false refusals", waiter, held_lock(0.5, 2, 1, ttl=10), fault(OUTAGE, 1.9, 2))
        self.assert_finds(None, refused_run(1, 9, wait=8, said=GRACE_MESSAGE), held_lock(0.5, 2, 1, ttl=10),
                          fault(OUTAGE, 1.9, 2))

    def test_a_waiter_may_time_out_if_a_failover_lost_its_own_grant(self):
        failover = *lossy_failover(0, 5), fault(OUTAGE, 2, 4)
        self.assert_finds(None, refused_run(1, 9, wait=8, ttl=6, said=GRACE_MESSAGE), *failover, sure=True)
        self.assert_finds(None, refused_run(1, 9, wait=8, ttl=6, said=GRACE_MESSAGE), *failover)
        self.assert_finds("false refusals", refused_run(1, 9, wait=8, ttl=6, said=GRACE_MESSAGE), failover[1],
                          sure=True)
        self.assert_finds("false refusals", refused_run(1, 9, wait=8, ttl=2, said=GRACE_MESSAGE), *failover, sure=True)
        self.assert_finds("false refusals", refused_run(1, 9, wait=8, ttl=6), *failover, sure=True)

    def test_a_skipped_run_is_reported_unless_a_success_or_a_newer_run_exists(self):
        done = refused_run(3, 4, status=0, outcome="already-done")
        self.assert_finds(None, done, held_lock(1, 2, 1, options=("--once", "1h")))
        self.assert_finds("false refusals", done, held_lock(1, 2, 1, status=3, options=("--once", "1h")))
        self.assert_finds("false refusals", done, held_lock(1, 2, 1))
        superseded = refused_run(3, 4, wait=8, outcome="superseded")
        self.assert_finds(None, superseded, held_lock(5, 6, 1, began=3.5, options=("--latest",)))
        self.assert_finds("false refusals", superseded, held_lock(5, 6, 1, began=3.5))

    def test_only_a_removed_waiter_gives_up_and_it_never_comes_back(self):
        removed = refused_run(1, 3, wait=8, note="w", outcome="removed", said="removed from the queue by root")
        removal = call("remove", 2, target="w")
        self.assert_finds(None, removed, removal)
        self.assert_finds(None, removed, call("clear", 2))
        self.assert_finds("false refusals", removed)
        self.assert_finds("false refusals", removed, call("remove", 2, 79, target="other"))
        self.assert_finds("revived waiters", removed, removal, call("status", 2.5, waiters=("w",)))
        self.assert_finds("revived waiters", held_lock(3, 4, 1, began=1, note="w"), removal)
        self.assert_finds(None, held_lock(3, 4, 1, began=1, note="w"), removal, fault(DATA_LOSS, 2, 2.5))
        self.assert_finds("failures", held_lock(3, 4, 1, began=1, note="w"), call("remove", 2, 76, target="w"))

    def test_a_promoted_waiter_is_first_until_another_is_promoted(self):
        waiters = held_lock(5, 6, 1, began=1, note="v"), held_lock(7, 8, 2, began=1.5, note="w")
        promotion, behind = call("promote", 2, target="w"), call("status", 4, waiters=("v", "w"))
        self.assert_finds(None, *waiters, promotion, call("status", 4, waiters=("w", "v")))
        self.assert_finds("ignored promotions", *waiters, promotion, behind)
        self.assert_finds(None, *waiters, promotion, call("promote", 3, target="v"), behind)
        self.assert_finds("failures", *waiters, call("promote", 2, 64, target="w"))

    def test_a_lock_still_held_after_its_release_or_break_is_reported(self):
        for verb in "release", "break":
            end = call(verb, 2, fence=1)
            for evidence in call("owned", 3, fence=1), call("reacquire", 3, fence=1), call("status", 3, holders=(1,)):
                self.assert_finds("revived grants", end, evidence)
                self.assert_finds(None, end, evidence, *lossy_failover(1, 2.5), sure=True)
                self.assert_finds(None, call(verb, 2, 79, fence=1), evidence)
            self.assert_finds(None, end, call("status", 2.05, holders=(1,)), call("owned", 3, 1, fence=1))
        self.assert_finds("revived grants", held_lock(1, 2, 1), call("status", 3, holders=(1,)))
        self.assert_finds("revived grants", held_lock(1, 9, 1), call("break", 2, fence=1))

    def test_a_once_job_that_runs_again_after_a_success_is_reported(self):
        once = {"options": ("--once", "1h")}
        both = held_lock(1, 2, 1, **once), held_lock(5, 6, 2, **once)
        self.assert_finds("repeated jobs", *both)
        self.assert_finds(None, held_lock(1, 2, 1, status=3, **once), both[1])
        self.assert_finds(None, held_lock(1, 2, 1, said=f"vlock: a: {MAY_REPEAT_WARNING}", **once), both[1])
        self.assert_finds("repeated jobs", held_lock(1, 2, 1, said="vlock: a: the lock lapses in 3s", **once), both[1])
        self.assert_finds("repeated jobs", *both, *lossy_failover(3, 4))  # the replicas had the success by then
        self.assert_finds("repeated jobs", held_lock(1, 9, 1, **once), held_lock(15, 16, 2, **once),
                          *lossy_failover(1, 8))
        self.assert_finds(None, *both, *lossy_failover(1.5, 3))
        self.assert_finds("repeated jobs", *both, *lossy_failover(1.5, 3), sure=True)
        self.assert_finds(None, *both, fault(RESULTS_LOST, 3, 4))

    def test_a_success_counts_only_for_the_first_lock_of_a_job(self):
        once = {"options": ("--once", "1h")}
        success = held_lock(1, 2, 1, names=("a", "disk"), fences={"a": 1, "disk": 1}, **once)
        self.assert_finds("repeated jobs", success,
                          held_lock(3, 4, 2, names=("a", "disk"), fences={"a": 2, "disk": 2}, **once))
        self.assert_finds(None, success, held_lock(3, 4, 2, names=("b", "disk"), fences={"b": 2, "disk": 2}, **once))
        self.assert_finds(None, success, held_lock(3, 4, 2, name="disk", **once))
        done = {"status": 0, "outcome": "already-done", **once}
        self.assert_finds(None, success, refused_run(3, 4, names=("a", "disk"), **done))
        self.assert_finds("false refusals", success, refused_run(3, 4, names=("disk",), **done))
        needless_wait = refused_run(3, 5, names=("a", "disk"), wait=2, **once), held_lock(2.5, 6, 2, name="disk")
        self.assert_finds(None, *needless_wait)
        self.assert_finds("false refusals", success, *needless_wait)

    def test_a_success_blocks_its_own_and_earlier_periods_until_it_is_forgotten(self):
        def day(first, last=None):
            return {"options": ("--once", "day"), "period": (first, last or first)}
        success = held_lock(1, 2, 1, **day(7))
        for again in held_lock(5, 6, 2, **day(7)), held_lock(5, 6, 2, **day(6, 7)), held_lock(5, 6, 2, **day(6)):
            self.assert_finds("repeated jobs", success, again)
            self.assert_finds("repeated jobs", success, again, call("forget", 0), call("forget", 7))
            self.assert_finds(None, success, again, call("forget", 3))
            self.assert_finds(None, success, again, call("forget", 0, 69), fault(OUTAGE, 0, 0.5))
            self.assert_finds("repeated jobs", success, again, call("forget", -0.9, 69), fault(OUTAGE, -0.9, -0.8))
            self.assert_finds(None, success, again, fault(DATA_LOSS, 1, 3))
        self.assert_finds(None, success, held_lock(5, 6, 2, **day(8)))
        self.assert_finds(None, success, held_lock(5, 6, 2, **day(7, 8)))
        self.assert_finds("repeated jobs", success, held_lock(3, 4, 2, status=3, **day(8)),
                          held_lock(5, 6, 3, **day(7)))

        def done(*period):
            return refused_run(4, 5, status=0, outcome="already-done", **day(*period))
        self.assert_finds("false refusals", success, done(8))
        self.assert_finds(None, success, done(7, 8))
        self.assert_finds(None, success, done(6))
        self.assert_finds("false refusals", success, call("forget", 3), done(7))
        self.assert_finds(None, success, call("forget", 3.95), done(7))
        self.assert_finds(None, success, call("forget", 3), done(7), *lossy_failover(3, 4))

    def test_a_run_after_one_with_a_greater_serial_is_reported(self):
        def serial(number, *more):
            return {"options": ("--serial", str(number), *more), "serial": number}
        both = held_lock(1, 2, 1, status=3, **serial(9)), held_lock(5, 6, 2, **serial(8))
        self.assert_finds("smaller serials", *both)
        self.assert_finds("smaller serials", *both, fault(OUTAGE, 2, 5), (0, 9))
        self.assert_finds("smaller serials", *both, *lossy_failover(1, 3), sure=True)
        self.assert_finds(None, *both, *lossy_failover(1, 3))
        self.assert_finds(None, *both, call("forget", 3))
        self.assert_finds(None, held_lock(1, 2, 1, said=SERIAL_LOST_WARNING, **serial(9)), both[1])
        self.assert_finds(None, both[0], held_lock(5, 6, 2, **serial(9)), held_lock(7, 8, 3))
        superseded = refused_run(4, 5, outcome="superseded", **serial(8))
        self.assert_finds(None, both[0], superseded)
        self.assert_finds("false refusals", both[0], call("forget", 3), superseded)
        for not_greater in 7, 8:
            self.assert_finds("false refusals", held_lock(3, 6, 1, **serial(not_greater)), superseded)
        stopped = lost_lock(1, 4.5, **serial(9, "--preempt"))
        self.assert_finds("false losses", stopped, refused_run(4, 5, outcome="superseded", **serial(8, "--preempt")))
        self.assert_finds("false losses", stopped, held_lock(5, 6, 2, began=4, **serial(9, "--preempt")))
        self.assert_finds(None, stopped, held_lock(5, 6, 2, began=4, **serial(10, "--preempt")))

    def test_a_latest_run_after_one_that_started_later_is_reported(self):
        def older(started):
            return held_lock(6, 7, 2, began=1, started=started, wait=8, options=("--latest",))
        newer = held_lock(4, 5, 1, options=("--preempt",))
        self.assert_finds("older runs", newer, older(1.1))
        self.assert_finds("older runs", newer, older(1.1), fault(OUTAGE, 2, 2.5), (3, 3.5))
        for unclear in 3.5, math.inf:
            self.assert_finds(None, newer, older(unclear))
        for excuse in fault(OUTAGE, 1, 4), (1.2, 4), fault(UNREPLICATED, 4, 5.5), call("forget", 5.5):
            self.assert_finds(None, newer, older(1.1), excuse)

    def test_a_slot_reused_before_its_stopped_holder_has_ended_is_reported(self):
        stopped, stop = lost_lock(1, 3, limit=2, slots=(1,)), call("stop", 2, fence=1)
        self.assert_finds(None, stopped, stop, held_lock(3.2, 4, 2, limit=2, slots=(1,)))
        for next_holder in held_lock(2.5, 4, 2, limit=2, slots=(1,)), \
                held_lock(3.05, 4, 2, limit=2, slots=(1,), crowded=("a",)):
            self.assert_finds("overlaps", stopped, stop, next_holder)
            self.assert_finds("overlaps", stopped, stop, next_holder, (0, 9))
            self.assert_finds(None, stopped, stop, next_holder, fault(DATA_LOSS, 1, 2))
        self.assert_finds(None, lost_lock(1, 6, limit=2, slots=(1,)), stop, held_lock(5.5, 7, 2, limit=2, slots=(1,)),
                          (4, 6))
        self.assert_finds("false losses", stopped, stop, lost_lock(1, 3, 2, limit=2, slots=(2,)))

    def test_a_reader_that_overtakes_a_waiting_writer_is_reported(self):
        writer, status_call = held_lock(6, 7, 3, began=1, wait=8, note="w"), call("status", 2, waiters=("w",))
        reader = held_lock(3, 4, 2, limit=UNLIMITED)
        self.assert_finds("passed writers", writer, status_call, reader)
        self.assert_finds(None, writer, reader)
        self.assert_finds(None, writer, status_call, held_lock(8, 9, 4, began=3, limit=UNLIMITED))
        self.assert_finds(None, writer, status_call, reader, fault(OUTAGE, 2.5, 2.5))
        self.assert_finds(None, writer, status_call, reader, (2.1, 3))
        queued = held_lock(3, 4, 2, began=1, limit=UNLIMITED, note="r")
        self.assert_finds("passed writers", writer, queued, call("status", 2, waiters=("w", "r")))
        self.assert_finds(None, writer, queued, call("status", 2, waiters=("r", "w")))
        self.assert_finds("passed writers", refused_run(1, 9, wait=8, note="w"), status_call,
                          held_lock(3, 9, 2, limit=UNLIMITED))

    def test_a_pause_keeps_all_out_until_it_is_resumed(self):
        for pause in (operator_call("pause", 2),
                      operator_call("pause", 2, names=("b", "a")), operator_call("pause", 2, match=True),
                      held_lock(1, 2, 1, status=3, pauses=True), held_lock(1, 2, 1, kind="acquire", pauses=True)):
            for evidence in held_lock(8, 9, 2), call("status", 8):
                self.assert_finds("broken pauses", pause, evidence)
                self.assert_finds("broken pauses", pause, evidence, operator_call("resume", 8.5), fault(OUTAGE, 3, 7),
                                  (0, 9))
                self.assert_finds("broken pauses", pause, evidence, *restart_faults(5, snapshot=3))
                for excuse in [operator_call("resume", 7)], restart_faults(5), restart_faults(5, snapshot=1):
                    self.assert_finds(None, pause, evidence, *excuse)
            self.assert_finds(None, pause, refused_run(8, 9), call("status", 8, paused=True), still_held=["a"])
            self.assert_finds("leftovers", pause, endless_keys=["a"])
            resumed = pause, operator_call("resume", 4)
            self.assert_finds("leftovers", *resumed, still_held=["a"])
            self.assert_finds("false refusals", *resumed, refused_run(3, 11, wait=8))
            self.assert_finds("revived pauses", *resumed, call("status", 9, paused=True))
            self.assert_finds("revived pauses", *resumed, call("status", 9, paused=True), *restart_faults(7))
            for excuse in restart_faults(3.8), restart_faults(4.2), restart_faults(7, snapshot=3):
                self.assert_finds(None, *resumed, call("status", 9, paused=True), *excuse)

    def test_a_failed_or_stopped_run_leaves_its_pause(self):
        self.assert_finds(None, held_lock(1, 2, 1, pauses=True), held_lock(3, 4, 2))
        self.assert_finds("broken pauses", held_lock(1, 2, 1, ended=5, status=3, pauses=True), held_lock(3, 4, 2))
        self.assert_finds("broken pauses", lost_lock(1, 2, pauses=True), call("stop", 1.9, fence=1), held_lock(3, 4, 2))
        gave_up = held_lock(1, 2, 1, ended=7, ttl=20, status=3, pauses=True, said=NOT_PAUSED_WARNING), \
            held_lock(25, 26, 2)
        self.assert_finds("broken pauses", *gave_up, fault(OUTAGE, 2, 10))
        self.assert_finds(None, *gave_up, fault(OUTAGE, 2, 22))

    def test_with_pause_unless_done_only_a_success_may_free_the_lock(self):
        killed = held_lock(1, 2, 1, armed="fails", status=-9, deed="both", released=False)
        for evidence in held_lock(8, 9, 2), call("status", 8), call("foreign", 8):
            self.assert_finds("broken pauses", killed, evidence)
            self.assert_finds("broken pauses", killed, evidence, fault(OUTAGE, 2, 7))
            self.assert_finds(None, killed, evidence, *restart_faults(5))
        self.assert_finds(None, killed, call("status", 3, holders=(1,)), call("foreign", 3, 75), still_held=["a"])
        self.assert_finds(None, killed, operator_call("resume", 3), call("status", 9, paused=True))
        self.assert_finds("revived pauses", killed, call("status", 7, paused=True), operator_call("resume", 8),
                          call("status", 9, paused=True))
        success = held_lock(1, 2, 1, armed="succeeds")
        self.assert_finds(None, success, held_lock(3, 4, 2), call("foreign", 5))
        self.assert_finds("revived pauses", success, call("status", 8, paused=True))

    def test_with_pause_unless_done_an_interrupted_job_that_exits_with_0_must_leave_a_pause(self):
        for deed in GROUP_SIGNALS:
            job = {"armed": "succeeds", "deed": deed, "signalled_at": 2, "interrupted": True}
            for evidence in held_lock(8, 9, 2), call("status", 8), call("foreign", 8):
                self.assert_finds("broken pauses", held_lock(1, 2, 1, **job), evidence)
                self.assert_finds(None, held_lock(1, 2, 1, **job), evidence, *restart_faults(5))
                self.assert_finds("broken pauses", held_lock(1, 2, 1, ended=7.5, **job), evidence, (2, 7.4))
            self.assert_finds(None, held_lock(1, 2, 1, **job), refused_run(3, 4), call("status", 8, paused=True))

    def test_a_signal_after_the_job_has_finished_may_leave_the_lock_free_or_paused(self):
        for deed in GROUP_SIGNALS:
            job, paused = {"armed": "succeeds", "deed": deed}, call("status", 8, paused=True)
            for evidence in held_lock(8, 9, 2), call("status", 8), paused:
                self.assert_finds(None, held_lock(1, 2, 1, signalled_at=2.05, **job), evidence)
            self.assert_finds("revived pauses", held_lock(1, 2, 1, **job), paused)  # the signal was never sent

    def test_a_signal_to_the_process_group_explains_only_its_own_exit_status(self):
        for deed, number in GROUP_SIGNALS.items():
            for status in -number, 128 + number:
                self.assert_finds(None, refused_run(1, 2, status=status, deed=deed))
            self.assert_finds("failures", refused_run(1, 2, status=137, deed=deed))

    def test_data_loss_does_not_excuse_a_waiter_that_knew_of_the_pause(self):
        events = operator_call("pause", 1), held_lock(8, 9, 3, began=2, wait=8, note="w"), *restart_faults(5)
        status_call = call("status", 3, paused=True, waiters=("w",))
        self.assert_finds("broken pauses", *events, status_call)
        self.assert_finds(None, *events)
        self.assert_finds(None, *events, status_call, fault(DISCONNECT, 3.1, 3.1))
        self.assert_finds(None, *events, status_call, held_lock(7, 7.5, 2))

    def test_runs_during_a_pause_must_exclude_each_other_and_keep_the_pause(self):
        pause, during = operator_call("pause", 1), {"options": (DURING_PAUSE,)}
        for run in held_lock(3, 5, 1, **during), held_lock(3, 5, 1, deed="both", status=-9, released=False, **during):
            self.assert_finds(None, pause, run, operator_call("resume", 4, 75))
            self.assert_finds("broken pauses", pause, run, operator_call("resume", 4, 75), held_lock(15, 16, 2))
            self.assert_finds("overlaps", pause, run, held_lock(4, 6, 2, **during))
            self.assert_finds("overlaps", pause, run, operator_call("resume", 3.5), held_lock(4, 6, 2))
            self.assert_finds("failures", pause, run, operator_call("resume", 20, 75))
        self.assert_finds("false refusals", pause, refused_run(2, 12, wait=10), refused_run(3, 11, wait=8, **during))
        self.assert_finds(None, pause, held_lock(2, 12, 1, **during), refused_run(3, 11, wait=8, **during))

    def test_a_partial_status_may_miss_a_pause_only_during_a_slot_migration(self):
        pause, run, moving = operator_call("pause", 1), held_lock(3, 5, 1, options=(DURING_PAUSE,)), \
            fault(SLOT_MIGRATION, 3.5, 9)
        self.assert_finds(None, pause, run, moving, call("status", 4, unread=True))
        self.assert_finds("broken pauses", pause, run, moving, call("status", 4))
        self.assert_finds("broken pauses", pause, run, moving, call("status", 7, unread=True))
        self.assert_finds("broken pauses", pause, run, call("status", 4, unread=True))

    def test_resume_by_pattern_must_keep_the_pause_of_a_failed_job(self):
        window = operator_call("pause", 3, match=True), operator_call("resume", 4, match=True), held_lock(5, 6, 2)
        self.assert_finds(None, held_lock(1, 2, 1), *window)
        self.assert_finds("broken pauses", held_lock(1, 2, 1, status=3, pauses=True), *window)
        nothing = held_lock(1, 2, 1), operator_call("pause", 8, EXIT_NO_MATCH, match=True)
        self.assert_finds("failures", *nothing)
        self.assert_finds(None, *nothing, *restart_faults(3))

    def test_a_refused_pause_is_reported_unless_it_waited_for_a_busy_lock(self):
        waited = Call("pause", "a", 2, 7, 75, names=("a",))
        self.assert_finds("failures", waited)
        self.assert_finds("failures", operator_call("pause", 2, 75), held_lock(1, 9, 1))
        for excuse in [held_lock(1, 9, 1)], restart_faults(2, down=4):
            self.assert_finds(None, waited, *excuse)
        waited.said = GRACE_MESSAGE
        self.assert_finds(None, waited, *lossy_failover(2, 3))
        self.assert_finds("failures", waited)

    def test_a_half_written_pause_may_block_the_lock_for_one_ttl(self):
        half_written = operator_call("pause", 2), *lossy_failover(1, 3), operator_call("resume", 9)
        self.assert_finds(None, *half_written, refused_run(10, 11), still_held=["a"])
        self.assert_finds("false refusals", *half_written, refused_run(20, 21))
        self.assert_finds("revived pauses", *half_written, call("status", 20, paused=True))

    def test_a_waiter_behind_a_pause_holds_no_other_lock(self):
        events = operator_call("pause", 1), refused_run(2, 10, names=("b", "a"), wait=8, note="w"), \
            refused_run(4, 7, names=("b",), wait=3)
        status_call = call("status", 3, paused=True, waiters=("w",))
        self.assert_finds("false refusals", *events, status_call)
        for excuse in [], [status_call, fault(OUTAGE, 3.5, 6)], [status_call, (4, 6.5)]:
            self.assert_finds(None, *events, *excuse)

    def test_a_failed_nested_step_is_reported_if_the_outer_run_kept_its_lock(self):
        run = held_lock(1, 19, 1, ttl=10)
        self.assert_finds(None, run, call("nested", 5, fence=1))
        for status, fence in (0, 2), (69, 0), (75, 0), (79, 0):
            step = call("nested", 5, status, fence=fence, wait=5)
            self.assert_finds("failed steps", run, step, *restart_faults(5))
            self.assert_finds(None, lost_lock(1, 5), step, *lossy_failover(4, 5))
        self.assert_finds(None, run, Call("nested", "a", 5, 10, 69, wait=5), fault(OUTAGE, 5, 10))

    def test_a_running_step_must_reclaim_its_lock_after_a_restart(self):
        step = {"kind": "step", "ttl": 10, "began": 1}
        for faults in restart_faults(5), restart_faults(5, snapshot=0.5):
            self.assert_finds("false losses", lost_lock(2, 5.5, **step), *faults)
            self.assert_finds("overlaps", held_lock(2, 9, 1, **step), held_lock(7, 8, 2), *faults)
            self.assert_finds(None, held_lock(8, 19, 1, lost=8, **step), *faults)

    def test_locks_keys_and_processes_left_after_the_soak_are_reported(self):
        self.assert_finds("leftovers", still_held=["a"])
        self.assert_finds("leftovers", endless_keys=["{a}:vlock:fence"])
        self.assert_finds("leftovers", processes=["sleep 600"])
        killed = Turn("run", ("a",), 1, 2, ttl=math.inf, deed="guard", status=137)
        self.assert_finds("leftovers", killed, still_held=["a"])
        self.assert_finds(None, killed, fault(OUTAGE, 1, 3), still_held=["a"])

    def test_an_unexpected_exit_status_is_reported_unless_a_fault_explains_it(self):
        self.assert_finds("failures", call("status", 1, 69), fault(HARMLESS, 0, 2))
        self.assert_finds(None, call("status", 1, 69), fault(OUTAGE, 0, 2))
        self.assert_finds(None, Call("status", "a", 1, 7, 69), (1, 6.5))
        for effect in DISCONNECT, UNRESPONSIVE, NO_REPLICA:
            self.assert_finds("failures", call("status", 1, 69), fault(effect, 0, 2))
        for said_at, finding in (1.1, None), (4, "failures"):  # the second lock takes until 4
            resume = Call("resume", "a", 1, 4, 69, names=("a", "b"), said_at=said_at)
            self.assert_finds(finding, resume, fault(OUTAGE, 0, 2))
        self.assert_finds("failures", Call("resume", "a", 1, 4, 69, names=("a", "b"), said_at=1.1), fault(OUTAGE, 2, 5))
        stop = Call("stop", "a", 1, 3.05, 69)
        self.assert_finds(None, stop, fault(UNRESPONSIVE, 2, 4))
        self.assert_finds("failures", stop, fault(UNRESPONSIVE, 0, 1.2))
        self.assert_finds("failures", Call("stop", "a", 1, 2, 69), fault(UNRESPONSIVE, 0, 4))
        waiter = refused_run(1, 9, status=69, wait=8)
        for effect in OUTAGE, UNRESPONSIVE, DISCONNECT:
            self.assert_finds("failures", waiter, fault(effect, 2, 6))
            self.assert_finds("failures", refused_run(1, 2, status=69, wait=8), fault(effect, 0, 9))
            self.assert_finds(None, waiter, fault(effect, 8.5, 8.501))
        self.assert_finds("failures", waiter, (1, 6))
        self.assert_finds(None, waiter, (4.5, 9))
        unacknowledged = refused_run(1, 9, status=69, wait=8, said="only 1 of 2 replicas")
        self.assert_finds(None, unacknowledged, held_lock(0.5, 8.5, 1), sure=True)
        self.assert_finds("failures", unacknowledged, held_lock(0.5, 6, 1), sure=True)
        self.assert_finds("failures", waiter, held_lock(0.5, 8.5, 1), sure=True)
        self.assert_finds(None, call("partial repair", 1, 69))
        self.assert_finds("failures", call("partial repair", 1))
        self.assert_finds("failures", refused_run(1, 2, status=69, wait=8), fault(SLOT_MIGRATION, 0, 9))
        self.assert_finds(None, refused_run(1, 9, status=69, wait=8), fault(SLOT_MIGRATION, 0, 9))
        self.assert_finds("failures", call("release", 1, 76), fault(OUTAGE, 0, 2))
        self.assert_finds("failures", call("release", 1, None))
        self.assert_finds("failures", refused_run(1, 11, status=78, deed="late"), (2, 3))
        self.assert_finds(None, refused_run(1, 11, status=78, deed="late"), (2, 10))
        self.assert_finds("failures", refused_run(1, 2, status=137))
        self.assert_finds(None, refused_run(1, 2, status=137, deed="guard"))


if __name__ == "__main__":
    unittest.main()
