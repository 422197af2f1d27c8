"""The judge of the soak, on made-up records: each count fires, and only its own explanations silence it."""
import contextlib
import io
import math
import os
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tools"))
from soak import BLIND, report  # noqa: E402
from soak_judge import DURING, IN_GRACE, MAY_GO_BACK, MAY_REPEAT, NO_MATCH, NOT_PAUSED, RULES, verdict  # noqa: E402
from soak_record import (AMNESIA, ANY, CUT, DATA_LOSS, EMPTY, FAILOVER, GROUP_SIGNALS, HARMLESS, MOVING,  # noqa: E402
                         NO_REPLICA, OUTAGE, SILENCE, YOUNG, Call, Fault, Record, Turn, load, save)


def held(start, end, fence, kind="run", name="a", **fields):
    """A turn that has got its lock at once, and has released it."""
    return Turn(kind, **{"names": (name,), "began": start - 0.1, "ended": end + 0.1, "granted": start,
                         "held_until": end, "fences": {name: fence}, "status": 0, "released": True, **fields})


def lost(start, end, fence=1, **fields):
    return held(start, end, fence, **{"status": 79, "lost": end + 0.1, "released": False, **fields})


def refused(began, ended, **fields):
    return Turn("run", **{"names": ("a",), "began": began, "ended": ended, "status": 75, "outcome": "busy", **fields})


def call(verb, began, status=0, **fields):
    return Call(verb, "a", began, began + 0.1, status, **fields)


def operate(verb, began, status=0, names=("a",), match=False):
    return Call(verb, "" if match else names[0], began, began + 0.1, status, names=names)


def fault(effect, began, ended, **fields):
    return Fault("made up", effect, began, ended, **fields)


def restart(at, grace=1.5, down=0.1, snapshot=None):
    """The one server comes back empty, or from the snapshot of an earlier instant."""
    loss = [fault(DATA_LOSS, snapshot, at)] if snapshot else [fault(it, at, at) for it in (DATA_LOSS, EMPTY)]
    return [*loss, fault(OUTAGE, at, at + down), fault(YOUNG, at + down, at + down + grace)]


def stalls(seconds, every):
    return [(n * every, n * every + seconds) for n in range(int(30 / every))]


def record_of(*entries, **facts):
    """A pair of instants is a stall."""
    def only(kind):
        return [it for it in entries if isinstance(it, kind)]
    return Record(turns=only(Turn), calls=only(Call), faults=only(Fault), stalls=only(tuple), trip=0.2, **facts)


EFFECTS = OUTAGE, SILENCE, CUT, NO_REPLICA, MOVING, FAILOVER, DATA_LOSS, AMNESIA, EMPTY, YOUNG
UNRELATED = {"nothing": [],
             "faults of another lock": [fault(it, -9, 99, tags=("z",)) for it in EFFECTS],
             "earlier and later faults": [fault(it, at, at + 9) for it in EFFECTS for at in (-10, 30)],
             "earlier and later stalls": [(-10, -1), (30, 39)],
             "short stalls all the time": stalls(0.01, 0.2)}


class Judging(unittest.TestCase):
    def finds(self, title, *entries, **facts):
        """The record has one finding of this kind, also beside all that is unrelated. With None it has none."""
        for beside, others in UNRELATED.items() if title else [("nothing", [])]:
            counts = {it: len(found) for it, found in verdict(record_of(*entries, *others, **facts)).findings.items()}
            self.assertEqual(counts, {it: int(it == title) for it in RULES}, f"beside {beside}")

    def reports(self, status, ending, *entries):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(report({"crowd": record_of(*entries)}), status)
        self.assertIn(ending, output.getvalue().splitlines()[-1])
        return output.getvalue()

    def test_a_blind_soak_does_not_pass_and_a_finding_fails_it(self):
        turns = [held(n + 0.2, n + 0.8, n + 1) for n in range(20)]
        self.reports(0, "0 findings; judged 100 % of the calls and 100 % of the time", *turns, *stalls(0.01, 0.2))
        self.reports(0, "0 findings; judged 95 % of the calls and 95 % of the time", *turns, (3.2, 3.7))
        for many in stalls(0.25, 1), [(0, 5)]:
            self.assertNotRegex(self.reports(BLIND, "soak: blind", *turns, *many), " 0 (findings|overlaps)")
        self.reports(1, "1 findings; judged 0 %", *turns, held(0.3, 0.5, 1.5), (-1, 30))
        self.reports(1, "1 findings", call("status", 1))  # nobody has got a lock

    def test_a_call_that_a_stall_excuses_is_not_judged(self):
        judged = verdict(record_of(lost(1, 19), (17, 19)))
        self.assertEqual((judged.findings["false losses"], judged.calls), ([], 0))
        self.assertEqual(verdict(record_of(lost(1, 19), (17, 19), fault(OUTAGE, 16, 19))).calls, 1)

    def test_a_saved_record_is_the_same(self):
        record = record_of(held(1.5, 2.5, 1, ttl=math.inf, began=1, ended=3), Call("status", "a", 1, holders=(1,)),
                           fault(CUT, 1, 2, tags=("a",)), (1, 2), sure=True, still_held=["a"])
        with tempfile.NamedTemporaryFile() as file:
            save(file.name, {"crowd": record})
            self.assertEqual(repr(load(file.name)), repr({"crowd": record}))

    def test_overlaps(self):
        both = held(1, 3, 1), held(2, 4, 2)
        self.finds(None, held(1, 2, 1), held(2, 4, 2))
        self.finds("overlaps", *both)
        self.finds("overlaps", *both, fault(OUTAGE, 0, 9), (0, 9))
        self.finds("overlaps", *both, call("stop", 1.5, fence=1))
        self.finds("overlaps", *both, call("break", 1.5, 79, fence=7))
        self.finds("overlaps", *both, call("break", 1.5, 79, fence=1))
        self.finds("overlaps", *both, call("break", 2.5, fence=1))
        self.finds(None, *both, call("break", 1.5, fence=1))
        self.finds("overlaps", held(1, 13, 1), held(12, 14, 2), fault(FAILOVER, 2, 5))  # it has renewed since
        waited = held(20, 22, 1, began=1, wait=60), held(21, 21.5, 2)
        self.finds("overlaps", *waited, fault(FAILOVER, 18.2, 18.3))
        self.finds(None, *waited, fault(FAILOVER, 18.2, 19.9))
        self.finds(None, *both, fault(FAILOVER, 1, 2))
        self.finds("overlaps", *both, fault(FAILOVER, 1, 2), sure=True)
        self.finds("overlaps", *both, fault(FAILOVER, 1, 2, tags=("b",)))
        self.finds("overlaps", held(1, 2, 1), held(3, 4, 2, crowded=("a",)))

    def test_a_command_that_is_stopped_late(self):
        both = lost(1, 6), held(5.5, 7, 2), fault(OUTAGE, 1, 5)
        self.finds("overlaps", *both)
        self.finds(None, *both, (5.2, 5.9))
        for too_little in [(4, 5.2)], [(5.3, 5.5)], stalls(0.2, 1), stalls(0.04, 0.2):
            self.finds("overlaps", *both, *too_little)
        self.finds("overlaps", lost(1, 4.5), held(4, 7, 2), fault(OUTAGE, 1, 5), (3, 5))  # its lease has not ended

    def test_limits_and_slots(self):
        two = held(1, 5, 1, limit=2, slots=(1,)), held(2, 5, 2, limit=ANY)
        self.finds(None, *two)
        self.finds("overlaps", *two, held(3, 4, 3, limit=ANY))
        self.finds("overlaps", two[0], held(2, 4, 2, limit=3, slots=(1,)))
        self.finds(None, held(1, 5, 1, limit=4, slots=(1, 3)), held(2, 4, 2, limit=4, slots=(2, 4)))
        self.finds("overlaps", held(1, 5, 1, limit=4, slots=(1, 3)), held(2, 4, 2, limit=4, slots=(2, 3)))
        self.finds("overlaps", held(1, 5, 1, limit=4, slots=(1, 2, 3)), held(2, 4, 2, limit=3, slots=(4,)))

    def test_a_waiter_that_forgets_the_holder(self):
        both = held(1, 8, 1, ttl=10), held(6, 7, 2, began=2, note="w", wait=8), fault(DATA_LOSS, 0, 5)
        look = call("status", 2.5, holders=(1,), waiters=("w",))
        self.finds("overlaps", *both, look, fault(OUTAGE, 4, 5))
        self.finds(None, *both, fault(OUTAGE, 4, 5))
        self.finds(None, *both, look, fault(OUTAGE, 2.7, 5))

    def test_fences(self):
        self.finds("fences out of order", held(1, 2, 5), held(3, 4, 5))
        self.finds("fences out of order", held(1, 2, 5), held(3, 4, 4, began=0))
        self.finds(None, held(1, 4, 5, limit=ANY), held(2, 4, 4, began=0, limit=ANY))

    def test_losses(self):
        turn = lost(1, 9)
        self.finds("false losses", turn)
        for why in (call("break", 8.5, fence=1), call("stop", 8, fence=1), fault(DATA_LOSS, 7, 8),
                    fault(FAILOVER, 7, 8), fault(OUTAGE, 6, 8), (6, 8)):
            self.finds(None, turn, why)
        for not_why in (call("break", 8, 79, fence=2), fault(OUTAGE, 7, 7.3), (7, 7.5), fault(HARMLESS, 0, 9),
                        fault(MOVING, 2, 9), fault(NO_REPLICA, 2, 9), fault(CUT, 7, 7.001),
                        fault(OUTAGE, 1, 4), fault(DATA_LOSS, 1, 4), (1, 3), call("break", 9.5, fence=1)):
            self.finds("false losses", turn, not_why)
        self.finds(None, turn, fault(NO_REPLICA, 6, 8), sure=True)
        self.finds("false losses", turn, fault(FAILOVER, 7, 8), sure=True)
        self.finds(None, turn, *(fault(CUT, at, at) for at in (6, 6.8, 7.6)))
        self.finds("false losses", lost(1, 19, ttl=10), fault(OUTAGE, 12, 15))

    def test_a_restart_is_no_excuse_for_a_holder_that_renews(self):
        for faults in restart(5), restart(5, snapshot=2):
            for fields in {}, {"kind": "keeper"}, {"kind": "session"}, {"limit": 2, "slots": (1,)}:
                self.finds("false losses", lost(1, 5.5, ttl=10, **fields), *faults)
                self.finds("overlaps", held(1, 9, 1, ttl=10, **fields), held(7, 8, 2), *faults)
            for fields in {"kind": "acquire", "ttl": 10, "lease_until": 10.7}, {"ttl": math.inf}:
                self.finds(None, lost(1, 8, **fields), held(7, 8, 2), *faults)
            self.finds(None, lost(1, 8, ttl=10), held(7, 8, 2), *faults, mixed=True)

    def test_a_holder_that_cannot_reclaim_in_time(self):
        both = lost(1, 8, ttl=10), held(7, 8, 2)
        for why in fault(OUTAGE, 5.5, 7), fault(SILENCE, 5.1, 6), fault(CUT, 5.8, 5.8), (5.2, 6):
            self.finds(None, *both, *restart(5), why)
        self.finds(None, *both, *restart(5, grace=1))
        self.finds(None, lost(1, 8, ttl=10, deed="freeze"), both[1], *restart(5))
        self.finds("false losses", both[0], held(9, 10, 2), *restart(5, grace=1))  # nobody else has asked
        self.finds(None, lost(1, 8, ttl=10, kind="keeper"), *restart(5, grace=1))
        self.finds("overlaps", held(1, 8, 1, ttl=10), both[1], *restart(5), fault(OUTAGE, 6.4, 6.5))
        self.finds(None, lost(1, 7), *restart(5, down=1.9))  # its lease has ended

    def test_a_job_that_ends_around_a_restart(self):
        once = {"options": ("--once", "1h"), "ttl": 10}
        again, warned = held(15, 16, 2, **once), {"said": f"vlock: a: {MAY_REPEAT}", **once}
        for faults in restart(5, down=0.5), restart(5, down=0.5, snapshot=2):
            self.finds(None, held(1, 4, 1, **once), again, *faults)
            self.finds("repeated jobs", held(1, 7, 1, **once), again, *faults)
            self.finds("repeated jobs", held(1, 5.2, 1, ended=6, **warned), again, *faults)
            self.finds(None, held(1, 5.2, 1, ended=10.2, **warned), again, *faults, fault(OUTAGE, 5.6, 10))
        self.finds(None, held(1, 5.2, 1, ended=10.2, **warned), again, *restart(5, down=6))
        self.finds("repeated jobs", held(1, 2, 1, **once), again, *restart(5, snapshot=3))

    def test_an_end_that_the_holder_has_not_heard_of(self):
        sign = call("status", 8, holders=(1,))
        for end in [call("break", 4.5, fence=1)], [call("release", 4.5, fence=1), held(1, 4.5, 1, kind="keeper")]:
            self.finds(None, *end, sign, *restart(5))
            self.finds("revived grants", *end, sign, *restart(7))
        self.finds("revived grants", call("release", 4.5, fence=1), sign, *restart(5))

    def test_losses_without_renewals_and_by_preemption(self):
        self.finds("false losses", lost(1, 3, kind="acquire", lease_until=4.8))
        self.finds(None, lost(1, 4.8, kind="acquire", lease_until=4.8))
        later = held(4, 5, 2, began=2, wait=8, options=("--preempt",))
        self.finds(None, lost(1, 3, options=("--preempt",)), later)
        self.finds("false losses", lost(1, 3, options=("--latest",)), later)

    def test_a_waiter_of_an_older_vlock_explains_a_refusal_only_if_it_was_seen_holding(self):
        waiter, look = refused(1, 8, wait=7, note="w"), call("status", 3, holders=(9,), waiters=("w",))

        def older(ended):
            return Call("foreign", "a", 1, ended, 75, said="released_vlock")
        self.finds(None, waiter, older(8), look)
        self.finds("false refusals", waiter, older(8))
        self.finds("false refusals", waiter, look)
        self.finds("false refusals", waiter, older(4), look)
        self.finds("false refusals", waiter, older(8), call("status", 3, holders=(9,)))

    def test_refusals(self):
        late = refused(3, 3.1)
        self.finds("false refusals", late)
        self.finds("false refusals", refused(3, 3.1, status=0))
        self.finds("false refusals", late, held(1, 2, 1), held(4, 5, 2), held(2, 4, 1, name="b"))
        self.finds("false refusals", late, fault(NO_REPLICA, 0, 9), sure=True)
        self.finds(None, late, held(1, 4, 1))
        self.finds(None, late, held(1, 2, 1), fault(FAILOVER, 1.5, 2.5))
        self.finds("false refusals", late, lost(1, 2), call("break", 1.9, fence=1))
        self.finds(None, late, lost(1, 2), call("break", 1.9, fence=1), fault(FAILOVER, 1.5, 2.5))
        killed = held(1, 2, 1, deed="both", status=-9, released=False)
        self.finds(None, late, killed)
        self.finds("false refusals", refused(12, 12.1), killed)
        self.finds(None, refused(12, 12.1), killed, (3, 9))

    def test_two_that_refuse_each_other(self):
        record = Record(turns=[refused(1, 2), refused(1, 2)])
        self.assertEqual(len(verdict(record).findings["false refusals"]), 2)

    def test_a_waiter_that_sleeps_or_gives_up_early(self):
        waiter = refused(1, 9, wait=8)
        self.finds("false refusals", waiter, held(0.5, 2, 1))
        self.finds(None, waiter, held(0.5, 8.5, 1))
        self.finds(None, waiter, held(0.5, 2, 1), (2, 8))
        self.finds("false refusals", refused(1, 2, wait=8), held(0.5, 9, 1))
        self.finds("false refusals", waiter, held(0.5, 2, 1, ttl=10), fault(CUT, 1.9, 2))
        self.finds("false refusals", waiter, held(0.5, 2, 1, ttl=10), fault(OUTAGE, 1.9, 2))
        self.finds(None, refused(1, 9, wait=8, said=IN_GRACE), held(0.5, 2, 1, ttl=10), fault(OUTAGE, 1.9, 2))

    def test_a_waiter_that_pauses_for_its_own_lost_grant(self):
        failover = fault(FAILOVER, 0, 5), fault(OUTAGE, 2, 4)
        self.finds(None, refused(1, 9, wait=8, ttl=6, said=IN_GRACE), *failover, sure=True)
        self.finds("false refusals", refused(1, 9, wait=8, ttl=6, said=IN_GRACE), *failover)
        self.finds("false refusals", refused(1, 9, wait=8, ttl=6, said=IN_GRACE), failover[1], sure=True)
        self.finds("false refusals", refused(1, 9, wait=8, ttl=2, said=IN_GRACE), *failover, sure=True)
        self.finds("false refusals", refused(1, 9, wait=8, ttl=6), *failover, sure=True)

    def test_done_and_superseded(self):
        done = refused(3, 4, status=0, outcome="already-done")
        self.finds(None, done, held(1, 2, 1, options=("--once", "1h")))
        self.finds("false refusals", done, held(1, 2, 1, status=3, options=("--once", "1h")))
        self.finds("false refusals", done, held(1, 2, 1))
        superseded = refused(3, 4, wait=8, outcome="superseded")
        self.finds(None, superseded, held(5, 6, 1, began=3.5, options=("--latest",)))
        self.finds("false refusals", superseded, held(5, 6, 1, began=3.5))

    def test_revivals(self):
        for verb in "release", "break":
            end = call(verb, 2, fence=1)
            for sign in call("owned", 3, fence=1), call("reacquire", 3, fence=1), call("status", 3, holders=(1,)):
                self.finds("revived grants", end, sign)
                self.finds(None, end, sign, fault(FAILOVER, 1, 2.5), sure=True)
                self.finds(None, call(verb, 2, 79, fence=1), sign)
            self.finds(None, end, call("status", 2.05, holders=(1,)), call("owned", 3, 1, fence=1))
        self.finds("revived grants", held(1, 2, 1), call("status", 3, holders=(1,)))
        self.finds("revived grants", held(1, 9, 1), call("break", 2, fence=1))

    def test_repeats(self):
        once = {"options": ("--once", "1h")}
        both = held(1, 2, 1, **once), held(5, 6, 2, **once)
        self.finds("repeated jobs", *both)
        self.finds(None, held(1, 2, 1, status=3, **once), both[1])
        self.finds(None, held(1, 2, 1, said=f"vlock: a: {MAY_REPEAT}", **once), both[1])
        self.finds("repeated jobs", held(1, 2, 1, said="vlock: a: the lock lapses in 3s", **once), both[1])
        self.finds("repeated jobs", *both, fault(FAILOVER, 3, 4))  # the replicas had the success by then
        self.finds("repeated jobs", held(1, 9, 1, **once), held(15, 16, 2, **once), fault(FAILOVER, 1, 8))
        self.finds(None, *both, fault(FAILOVER, 1.5, 3))
        self.finds("repeated jobs", *both, fault(FAILOVER, 1.5, 3), sure=True)
        self.finds(None, *both, fault(AMNESIA, 3, 4))

    def test_a_job_with_further_locks(self):
        once = {"options": ("--once", "1h")}
        success = held(1, 2, 1, names=("a", "disk"), fences={"a": 1, "disk": 1}, **once)
        self.finds("repeated jobs", success, held(3, 4, 2, names=("a", "disk"), fences={"a": 2, "disk": 2}, **once))
        self.finds(None, success, held(3, 4, 2, names=("b", "disk"), fences={"b": 2, "disk": 2}, **once))
        self.finds(None, success, held(3, 4, 2, name="disk", **once))
        done = {"status": 0, "outcome": "already-done", **once}
        self.finds(None, success, refused(3, 4, names=("a", "disk"), **done))
        self.finds("false refusals", success, refused(3, 4, names=("disk",), **done))
        in_vain = refused(3, 5, names=("a", "disk"), wait=2, **once), held(2.5, 6, 2, name="disk")
        self.finds(None, *in_vain)
        self.finds("false refusals", success, *in_vain)

    def test_periods(self):
        def day(first, last=None):
            return {"options": ("--once", "day"), "period": (first, last or first)}
        success = held(1, 2, 1, **day(7))
        for again in held(5, 6, 2, **day(7)), held(5, 6, 2, **day(6, 7)), held(5, 6, 2, **day(6)):
            self.finds("repeated jobs", success, again)
            self.finds("repeated jobs", success, again, call("forget", 0), call("forget", 7))
            self.finds(None, success, again, call("forget", 3))
            self.finds(None, success, again, call("forget", 0, 69), fault(OUTAGE, 0, 0.5))
            self.finds("repeated jobs", success, again, call("forget", -0.9, 69), fault(OUTAGE, -0.9, -0.8))
            self.finds(None, success, again, fault(DATA_LOSS, 1, 3))
        self.finds(None, success, held(5, 6, 2, **day(8)))
        self.finds(None, success, held(5, 6, 2, **day(7, 8)))
        self.finds("repeated jobs", success, held(3, 4, 2, status=3, **day(8)), held(5, 6, 3, **day(7)))

        def done(*period):
            return refused(4, 5, status=0, outcome="already-done", **day(*period))
        self.finds("false refusals", success, done(8))
        self.finds(None, success, done(7, 8))
        self.finds(None, success, done(6))
        self.finds("false refusals", success, call("forget", 3), done(7))
        self.finds(None, success, call("forget", 3.95), done(7))
        self.finds(None, success, call("forget", 3), done(7), fault(FAILOVER, 3, 4))

    def test_serials(self):
        def serial(number, *more):
            return {"options": ("--serial", str(number), *more), "serial": number}
        both = held(1, 2, 1, status=3, **serial(9)), held(5, 6, 2, **serial(8))
        self.finds("smaller serials", *both)
        self.finds("smaller serials", *both, fault(OUTAGE, 2, 5), (0, 9))
        self.finds("smaller serials", *both, fault(FAILOVER, 1, 3), sure=True)
        self.finds(None, *both, fault(FAILOVER, 1, 3))
        self.finds(None, *both, call("forget", 3))
        self.finds(None, held(1, 2, 1, said=MAY_GO_BACK, **serial(9)), both[1])
        self.finds(None, both[0], held(5, 6, 2, **serial(9)), held(7, 8, 3))
        superseded = refused(4, 5, outcome="superseded", **serial(8))
        self.finds(None, both[0], superseded)
        self.finds("false refusals", both[0], call("forget", 3), superseded)
        for not_greater in 7, 8:
            self.finds("false refusals", held(3, 6, 1, **serial(not_greater)), superseded)
        stopped = lost(1, 4.5, **serial(9, "--preempt"))
        self.finds("false losses", stopped, refused(4, 5, outcome="superseded", **serial(8, "--preempt")))
        self.finds("false losses", stopped, held(5, 6, 2, began=4, **serial(9, "--preempt")))
        self.finds(None, stopped, held(5, 6, 2, began=4, **serial(10, "--preempt")))

    def test_starts(self):
        def older(started):
            return held(6, 7, 2, began=1, started=started, wait=8, options=("--latest",))
        newer = held(4, 5, 1, options=("--preempt",))
        self.finds("older runs", newer, older(1.1))
        self.finds("older runs", newer, older(1.1), fault(OUTAGE, 2, 2.5), (3, 3.5))
        for unclear in 3.5, math.inf:
            self.finds(None, newer, older(unclear))
        for why in fault(OUTAGE, 1, 4), (1.2, 4), fault(FAILOVER, 4, 5.5), call("forget", 5.5):
            self.finds(None, newer, older(1.1), why)

    def test_a_stopped_share(self):
        stopped, stop = lost(1, 3, limit=2, slots=(1,)), call("stop", 2, fence=1)
        self.finds(None, stopped, stop, held(3.2, 4, 2, limit=2, slots=(1,)))
        for heir in held(2.5, 4, 2, limit=2, slots=(1,)), held(3.05, 4, 2, limit=2, slots=(1,), crowded=("a",)):
            self.finds("overlaps", stopped, stop, heir)
            self.finds("overlaps", stopped, stop, heir, (0, 9))
            self.finds(None, stopped, stop, heir, fault(DATA_LOSS, 1, 2))
        self.finds(None, lost(1, 6, limit=2, slots=(1,)), stop, held(5.5, 7, 2, limit=2, slots=(1,)), (4, 6))
        self.finds("false losses", stopped, stop, lost(1, 3, 2, limit=2, slots=(2,)))

    def test_passings(self):
        writer, look = held(6, 7, 3, began=1, wait=8, note="w"), call("status", 2, waiters=("w",))
        reader = held(3, 4, 2, limit=ANY)
        self.finds("passed writers", writer, look, reader)
        self.finds(None, writer, reader)
        self.finds(None, writer, look, held(8, 9, 4, began=3, limit=ANY))
        self.finds(None, writer, look, reader, fault(OUTAGE, 2.5, 2.5))
        self.finds(None, writer, look, reader, (2.1, 3))
        queued = held(3, 4, 2, began=1, limit=ANY, note="r")
        self.finds("passed writers", writer, queued, call("status", 2, waiters=("w", "r")))
        self.finds(None, writer, queued, call("status", 2, waiters=("r", "w")))
        self.finds("passed writers", refused(1, 9, wait=8, note="w"), look, held(3, 9, 2, limit=ANY))

    def test_a_pause_keeps_all_out_until_it_is_resumed(self):
        for pause in (operate("pause", 2), operate("pause", 2, names=("b", "a")), operate("pause", 2, match=True),
                      held(1, 2, 1, status=3, pauses=True), held(1, 2, 1, kind="acquire", pauses=True)):
            for sign in held(8, 9, 2), call("status", 8):
                self.finds("broken pauses", pause, sign)
                self.finds("broken pauses", pause, sign, operate("resume", 8.5), fault(OUTAGE, 3, 7), (0, 9))
                self.finds("broken pauses", pause, sign, *restart(5, snapshot=3))
                for why in [operate("resume", 7)], restart(5), restart(5, snapshot=1):
                    self.finds(None, pause, sign, *why)
            self.finds(None, pause, refused(8, 9), call("status", 8, paused=True), still_held=["a"])
            self.finds("leftovers", pause, endless_keys=["a"])
            resumed = pause, operate("resume", 4)
            self.finds("leftovers", *resumed, still_held=["a"])
            self.finds("false refusals", *resumed, refused(3, 11, wait=8))
            self.finds("revived pauses", *resumed, call("status", 9, paused=True))
            self.finds("revived pauses", *resumed, call("status", 9, paused=True), *restart(7))
            for why in restart(3.8), restart(4.2), restart(7, snapshot=3):
                self.finds(None, *resumed, call("status", 9, paused=True), *why)

    def test_a_failed_or_stopped_run_leaves_its_pause(self):
        self.finds(None, held(1, 2, 1, pauses=True), held(3, 4, 2))
        self.finds("broken pauses", held(1, 2, 1, ended=5, status=3, pauses=True), held(3, 4, 2))
        self.finds("broken pauses", lost(1, 2, pauses=True), call("stop", 1.9, fence=1), held(3, 4, 2))
        gave_up = held(1, 2, 1, ended=7, ttl=20, status=3, pauses=True, said=NOT_PAUSED), held(25, 26, 2)
        self.finds("broken pauses", *gave_up, fault(OUTAGE, 2, 10))
        self.finds(None, *gave_up, fault(OUTAGE, 2, 22))

    def test_only_a_success_frees_an_armed_lock(self):
        killed = held(1, 2, 1, armed="fails", status=-9, deed="both", released=False)
        for sign in held(8, 9, 2), call("status", 8), call("foreign", 8):
            self.finds("broken pauses", killed, sign)
            self.finds("broken pauses", killed, sign, fault(OUTAGE, 2, 7))
            self.finds(None, killed, sign, *restart(5))
        self.finds(None, killed, call("status", 3, holders=(1,)), call("foreign", 3, 75), still_held=["a"])
        self.finds(None, killed, operate("resume", 3), call("status", 9, paused=True))
        self.finds("revived pauses", killed, call("status", 7, paused=True), operate("resume", 8),
                   call("status", 9, paused=True))
        success = held(1, 2, 1, armed="succeeds")
        self.finds(None, success, held(3, 4, 2), call("foreign", 5))
        self.finds("revived pauses", success, call("status", 8, paused=True))

    def test_an_interrupted_job_that_exits_with_0_must_not_free_an_armed_lock(self):
        for deed in GROUP_SIGNALS:
            job = {"armed": "succeeds", "deed": deed, "signalled_at": 2, "interrupted": True}
            for sign in held(8, 9, 2), call("status", 8), call("foreign", 8):
                self.finds("broken pauses", held(1, 2, 1, **job), sign)
                self.finds("broken pauses", held(1, 2, 1, **job), sign, mixed=True)
                self.finds(None, held(1, 2, 1, program="older", **job), sign, mixed=True)
                self.finds(None, held(1, 2, 1, **job), sign, *restart(5))
                self.finds(None if deed == "group-hup" else "broken pauses",
                           held(1, 2, 1, ended=7.5, **job), sign, (2, 7.4))
            self.finds(None, held(1, 2, 1, **job), refused(3, 4), call("status", 8, paused=True))

    def test_a_signal_after_the_job_has_finished_may_free_or_pause_an_armed_lock(self):
        for deed in GROUP_SIGNALS:
            job, paused = {"armed": "succeeds", "deed": deed}, call("status", 8, paused=True)
            for sign in held(8, 9, 2), call("status", 8), paused:
                self.finds(None, held(1, 2, 1, signalled_at=2.05, **job), sign)
            self.finds("revived pauses", held(1, 2, 1, **job), paused)  # the signal was never sent

    def test_a_signal_to_the_process_group_explains_only_its_own_exit_status(self):
        for deed, number in GROUP_SIGNALS.items():
            for status in -number, 128 + number:
                self.finds(None, refused(1, 2, status=status, deed=deed))
            self.finds("failures", refused(1, 2, status=137, deed=deed))

    def test_a_waiter_that_forgets_the_pause(self):
        story = operate("pause", 1), held(8, 9, 3, began=2, wait=8, note="w"), *restart(5)
        look = call("status", 3, paused=True, waiters=("w",))
        self.finds("broken pauses", *story, look)
        self.finds(None, *story)
        self.finds(None, *story, look, fault(CUT, 3.1, 3.1))
        self.finds(None, *story, look, held(7, 7.5, 2))

    def test_runs_during_a_pause(self):
        pause, during = operate("pause", 1), {"options": (DURING,)}
        for run in held(3, 5, 1, **during), held(3, 5, 1, deed="both", status=-9, released=False, **during):
            self.finds(None, pause, run, operate("resume", 4, 75))
            self.finds("broken pauses", pause, run, operate("resume", 4, 75), held(15, 16, 2))
            self.finds("overlaps", pause, run, held(4, 6, 2, **during))
            self.finds("overlaps", pause, run, operate("resume", 3.5), held(4, 6, 2))
            self.finds("failures", pause, run, operate("resume", 20, 75))
        self.finds("false refusals", pause, refused(2, 12, wait=10), refused(3, 11, wait=8, **during))
        self.finds(None, pause, held(2, 12, 1, **during), refused(3, 11, wait=8, **during))

    def test_a_partial_status_beside_a_run_during_a_pause(self):
        pause, run, moving = operate("pause", 1), held(3, 5, 1, options=(DURING,)), fault(MOVING, 3.5, 9)
        self.finds(None, pause, run, moving, call("status", 4, unread=True))
        self.finds("broken pauses", pause, run, moving, call("status", 4))
        self.finds("broken pauses", pause, run, moving, call("status", 7, unread=True))
        self.finds("broken pauses", pause, run, call("status", 4, unread=True))

    def test_patterns(self):
        window = operate("pause", 3, match=True), operate("resume", 4, match=True), held(5, 6, 2)
        self.finds(None, held(1, 2, 1), *window)
        self.finds("broken pauses", held(1, 2, 1, status=3, pauses=True), *window)
        nothing = held(1, 2, 1), operate("pause", 8, NO_MATCH, match=True)
        self.finds("failures", *nothing)
        self.finds(None, *nothing, *restart(3))

    def test_a_pause_that_is_refused(self):
        waited = Call("pause", "a", 2, 7, 75, names=("a",))
        self.finds("failures", waited)
        self.finds("failures", operate("pause", 2, 75), held(1, 9, 1))
        for why in [held(1, 9, 1)], restart(2, down=4):
            self.finds(None, waited, *why)
        waited.said = IN_GRACE
        self.finds(None, waited, fault(FAILOVER, 2, 3), sure=True)
        self.finds("failures", waited, fault(FAILOVER, 2, 3))

    def test_half_of_a_pause_lasts_for_one_lease(self):
        torn = operate("pause", 2), fault(FAILOVER, 1, 3), operate("resume", 9)
        self.finds(None, *torn, refused(10, 11), still_held=["a"])
        self.finds("false refusals", *torn, refused(20, 21))
        self.finds("revived pauses", *torn, call("status", 20, paused=True))

    def test_a_waiter_behind_a_pause_holds_no_other_lock(self):
        story = operate("pause", 1), refused(2, 10, names=("b", "a"), wait=8, note="w"), \
            refused(4, 7, names=("b",), wait=3)
        look = call("status", 3, paused=True, waiters=("w",))
        self.finds("false refusals", *story, look)
        for why in [], [look, fault(OUTAGE, 3.5, 6)], [look, (4, 6.5)]:
            self.finds(None, *story, *why)

    def test_nested_steps(self):
        run = held(1, 19, 1, ttl=10)
        self.finds(None, run, call("nested", 5, fence=1))
        for status, fence in (0, 2), (69, 0), (75, 0), (79, 0):
            step = call("nested", 5, status, fence=fence, wait=5)
            self.finds("failed steps", run, step, *restart(5))
            self.finds(None, lost(1, 5), step, fault(FAILOVER, 4, 5))
        self.finds(None, run, Call("nested", "a", 5, 10, 69, wait=5), fault(OUTAGE, 5, 10))

    def test_a_step_reclaims_once_it_runs(self):
        step = {"kind": "step", "ttl": 10, "began": 1}
        for faults in restart(5), restart(5, snapshot=0.5):
            self.finds("false losses", lost(2, 5.5, **step), *faults)
            self.finds("overlaps", held(2, 9, 1, **step), held(7, 8, 2), *faults)
            self.finds(None, held(8, 19, 1, lost=8, **step), *faults)

    def test_leftovers(self):
        self.finds("leftovers", still_held=["a"])
        self.finds("leftovers", endless_keys=["{a}:vlock:fence"])
        self.finds("leftovers", processes=["sleep 600"])
        killed = Turn("run", ("a",), 1, 2, ttl=math.inf, deed="guard", status=137)
        self.finds("leftovers", killed, still_held=["a"])
        self.finds(None, killed, fault(OUTAGE, 1, 3), still_held=["a"])

    def test_failures(self):
        self.finds("failures", call("status", 1, 69), fault(HARMLESS, 0, 2))
        self.finds(None, call("status", 1, 69), fault(OUTAGE, 0, 2))
        self.finds(None, Call("status", "a", 1, 7, 69), (1, 6.5))
        for effect in CUT, SILENCE, NO_REPLICA:
            self.finds("failures", call("status", 1, 69), fault(effect, 0, 2))
        stop = Call("stop", "a", 1, 3.05, 69)
        self.finds(None, stop, fault(SILENCE, 2, 4))
        self.finds("failures", stop, fault(SILENCE, 0, 1.2))
        self.finds("failures", Call("stop", "a", 1, 2, 69), fault(SILENCE, 0, 4))
        waiter = refused(1, 9, status=69, wait=8)
        for effect in OUTAGE, SILENCE, CUT:
            self.finds("failures", waiter, fault(effect, 2, 6))
            self.finds("failures", refused(1, 2, status=69, wait=8), fault(effect, 0, 9))
            self.finds(None, waiter, fault(effect, 8.5, 8.501))
        self.finds("failures", waiter, (1, 6))
        self.finds(None, waiter, (4.5, 9))
        unacknowledged = refused(1, 9, status=69, wait=8, said="only 1 of 2 replicas")
        self.finds(None, unacknowledged, held(0.5, 8.5, 1), sure=True)
        self.finds("failures", unacknowledged, held(0.5, 6, 1), sure=True)
        self.finds("failures", waiter, held(0.5, 8.5, 1), sure=True)
        self.finds(None, call("partial repair", 1, 69))
        self.finds("failures", call("partial repair", 1))
        self.finds("failures", refused(1, 2, status=69, wait=8), fault(MOVING, 0, 9))
        self.finds(None, refused(1, 9, status=69, wait=8), fault(MOVING, 0, 9))
        self.finds("failures", call("release", 1, 76), fault(OUTAGE, 0, 2))
        self.finds("failures", call("release", 1, None))
        self.finds("failures", refused(1, 11, status=78, deed="late"), (2, 3))
        self.finds(None, refused(1, 11, status=78, deed="late"), (2, 10))
        self.finds("failures", refused(1, 2, status=137))
        self.finds(None, refused(1, 2, status=137, deed="guard"))


if __name__ == "__main__":
    unittest.main()
