"""The judge of a soak: which of the recorded events does no fault, stall or other client explain?

Each rule yields (entries, explanation). Without an explanation, the entries are a finding. An explanation
must have hit that lock or that client, at that time, and for long enough.

The rules assume no speed. Where a client needs time, only "good time" counts, in which the store had no fault
and the machine did not stall. So on a busy machine they find nothing, and verdict() says how much they saw.
"""
import bisect
import collections
import dataclasses
import functools
import itertools
import math
import signal

from soak_record import (AMNESIA, CONNECT, CUT, DATA_LOSS, EMPTY, FAILOVER, FREEZE, GROUP_SIGNALS, KILL_AFTER, MOVING,
                         NO_REPLICA, OUTAGE, SILENCE, STOP_WAIT, YOUNG, Call, merged)

MOST_STALLED = 0.2  # a second, or a call with the second before its end, is not judged if stalls fill more of it
LEAST_SHARE = 0.9   # a soak is blind if it has judged less of its calls, or of its time

# From vlock-protocol(7), in seconds.
CLAIM = 2          # MOST_CLAIM_MS: the time that a waiter has to confirm a hand-off
REST = 0.3         # LOST_MS: a free lock rests so long for waiters that connect anew
PAUSE = 0.25       # PAUSE_MOST_MS, between two attempts
REPLY = 5          # the default of --reply-timeout
PAUSING_TTL = 10   # of the grant that `vlock pause` turns into its pause
RECLAIM_TRIPS = 2  # what a reclaim adds to a request: itself, and the request again
DETOUR_TRIPS = 3   # what a new connection may add to a request: Sentinels or redirections, and the script

HUP_WINDOW = 5  # HANG_UP_MS in src/supervise/relay.c: a command that runs this long after HUP can still succeed

KILLS = {"front", "guard", "both", "group"}
SIGNAL_SENT_BY = {**dict.fromkeys(KILLS, signal.SIGKILL), "term": signal.SIGTERM, **GROUP_SIGNALS}
STATUSES = {"run": {0, 3, 75, 79}, "acquire": {0, 75, 79}, "keeper": {0, 75, 79}, "session": {0, 75, 79},
            "status": {0}, "owned": {0, 1}, "reacquire": {0, 79}, "release": {0, 79}, "break": {0, 79},
            "stop": {0, 75, 79}, "list": {0}, "forget": {0}, "repair": {0}, "partial repair": {69},
            "step": {0, 75, 79}, "pause": {0}, "resume": {0}, "foreign": {0, 75}}
RANKED = {"--latest", "--preempt", "--serial"}
AWAY = {OUTAGE, SILENCE, CUT}
MAY_REPEAT = "the next run with --once may run the command again"
MAY_GO_BACK = "could not keep the serial"
IN_GRACE = "blocked by a grace period"
NOT_PAUSED = "paused: to keep others out"
NO_MATCH = 78  # the status of a pattern that finds no lock
DURING = "--during-pause"


def slack(ttl):
    """The time from the KILL of a command to the end of its lease: see src/lock/lease.h."""
    return ttl / 100 + min(ttl / 20, 0.25)


class Judge:
    def __init__(self, record):
        self.record, self.stalls = record, merged(record.stalls)
        self.stall_ends = [ended for _, ended in self.stalls]
        self.outages = AWAY | {NO_REPLICA} if record.sure else AWAY
        self.losses = {DATA_LOSS} if record.sure else {DATA_LOSS, FAILOVER}
        self.turns, self.calls = collections.defaultdict(list), collections.defaultdict(list)
        for turn in record.turns:
            for name in turn.names:
                self.turns[name].append(turn)
        for call in record.calls:
            for name in call.names or [call.name]:
                self.calls[name].append(call)

    # --- time ---

    def stalled(self, began, ended):
        later = itertools.islice(self.stalls, bisect.bisect(self.stall_ends, began), None)
        return sum(min(b, ended) - max(a, began) for a, b in itertools.takewhile(lambda it: it[0] < ended, later))

    def faults(self, effects, names, began, ended):
        """The faults with one of these effects that hit one of these names in this span. A list has the name ""."""
        return [fault for fault in self.record.faults if fault.effect in effects and fault.began <= ended and
                began <= fault.ended and any(not name or fault.hits(name) for name in names)]

    def good_times(self, effects, names, began, ended):
        """For each stretch between such faults, the seconds in which nothing stood still."""
        for a, b in merged((fault.began, fault.ended) for fault in self.faults(effects, names, began, ended)):
            yield max(0, a - began - self.stalled(began, a))
            began = b
        yield max(0, ended - began - self.stalled(began, ended))

    def after_good_time(self, seconds, effects, name, began):
        """The instant at which so much good time has passed in one stretch."""
        ended = began + seconds
        while (best := max(self.good_times(effects, [name], began, ended))) < seconds - 0.001:
            ended += max(seconds - best, 0.01)
        return ended

    def before_good_time(self, seconds, ended):
        """The instant since which so many seconds without a stall have passed."""
        began = ended - seconds
        while (missing := seconds - (ended - began - self.stalled(began, ended))) > 0.001:
            began -= max(missing, 0.01)
        return began

    def request_time(self, detour):
        return (self.record.trips + detour * DETOUR_TRIPS) * self.record.trip + detour * PAUSE

    def too_slow(self, began, ended, allowed, needed):
        """True if the stalls leave less than `needed` of some `allowed` seconds of this span."""
        starts = [began, *(a for a, _ in self.stalls if began < a < ended)]
        return any(allowed - self.stalled(a, min(a + allowed, ended)) < needed for a in starts)

    def last_lease(self, turn):
        """The holder's last lease was asked for no earlier than this. What ended before cannot have cost it."""
        alive = turn.held_until or turn.began
        return max(turn.began, self.before_good_time(min(turn.ttl, alive - turn.began), alive))

    def may_be_lost(self, turn, at):
        """True if the store may have lost the holder's last lease by then, and the holder may have been unable to
        reclaim it. The wait before the grant does not count."""
        since = self.last_lease(turn)
        if turn.kind == "step" and any(it.ended < (turn.granted or math.inf) for it in self.faults(
                self.losses, turn.names, turn.began if at <= (turn.granted or at) else since, at)):
            return True  # nobody has renewed it yet
        if turn.granted is not None and not turn.has_parts:
            since = max(since, self.before_good_time(self.request_time(True) + FREEZE, turn.granted))
        losses = self.faults(self.losses, turn.names, min(since, at), at)
        return not all(self.must_reclaim(turn, it, at) for it in losses)

    def must_reclaim(self, turn, loss, at):
        """True if the holder renews, the one server has lost data in a restart, and nobody can have got in by then
        before the holder was back. An older program neither reclaims nor waits, and redis-py does not wait. For the
        lease, see cannot_renew()."""
        youths = [it for it in self.faults({YOUNG}, turn.names, loss.ended, math.inf) if it.began >= loss.ended]
        if not youths or turn.kind == "acquire" or turn.ttl == math.inf or self.record.mixed:
            return False
        if any(it.verb == "foreign" and it.status == 0 and it.said == "redis_py" and it.began < at and
               loss.ended < it.ended for it in self.calls[turn.names[0]]):
            return False
        young, needed = min(youths, key=lambda it: it.began), self.request_time(True) + FREEZE * (turn.deed == "freeze")
        if max(self.good_times(self.outages, turn.names, young.began, young.ended)) >= needed:
            return True
        # After the grace it is a race, in which a keeper may also be overtaken by the release of its own script.
        return turn.kind != "keeper" and not any(
            it.began < at and loss.ended < it.ended for name in turn.names for it in self.others(turn, name))

    def may_miss(self, name, ended):
        """True if the server has restarted empty before a holder can have heard of what ended then."""
        return self.faults({EMPTY}, [name], ended,
                           self.after_good_time(self.request_time(True) + FREEZE, AWAY, name, ended))

    def cannot_renew(self, turn, until):
        """True if some renewal of this turn may have had too little good time before its command must stop."""
        if turn.ttl == math.inf:
            return False
        room = turn.ttl * 2 / 3 - slack(turn.ttl) - (KILL_AFTER if turn.kind != "keeper" else 0)
        due = self.last_lease(turn) + turn.ttl / 3
        while due + room <= until + 0.1:
            direct, anew = self.request_time(False) + PAUSE, self.request_time(True)
            if self.faults({MOVING}, turn.names, due, due + room):
                direct = anew = anew + turn.ttl / 6  # it tries with all keys first
            if self.faults({DATA_LOSS}, turn.names, self.last_lease(turn), due + room):
                direct = anew = anew + RECLAIM_TRIPS * self.record.trip
            first, *others = self.good_times(self.outages, turn.names, due, due + room)
            if first < direct and all(seconds < anew for seconds in others):
                return True
            due += 0.05
        return False

    # --- what others have done to a grant ---

    def evicted(self, turn, verbs, at=math.inf):
        """By then. A call that exits with 79 has done nothing, unless its first copy has met an outage."""
        return any(call.verb in verbs and call.fence == fence and call.began < at and
                   (call.status != 79 or self.faults(AWAY | {FAILOVER}, [name], call.began, call.ended))
                   for name, fence in turn.fences.items() for call in self.calls[name])

    def others(self, turn, name):
        return (other for other in self.turns[name] if other is not turn)

    def may_overlap(self, turn, at):
        """Why another client may have got in beside this holder by then."""
        if self.evicted(turn, {"break"}, at):
            return "break"
        if self.may_be_lost(turn, at):
            return "lost data"
        return self.was_killed_late(turn, at) and "stall"

    def was_killed_late(self, turn, at):
        """True if the lease may have run out, and the machine has stalled for most of the time since KILL was due."""
        if turn.released or turn.kind not in ("run", "session", "step") or at < turn.began + 0.98 * turn.ttl:
            return False
        due, alive = at - slack(turn.ttl), max(at, turn.held_until or 0)
        return self.stalled(due, alive) > (alive - due) / 2

    @functools.cache
    def may_last_until(self, turn, name):
        """Until when the store may have a grant, a place or a rest because of this turn."""
        unsettled = self.outages | {MOVING, FAILOVER, DATA_LOSS}
        disturbed = self.faults(unsettled, [name], turn.began, turn.ended + REST)
        breaks = [it.ended for it in self.calls[name]
                  if it.verb == "break" and it.status == 0 and it.fence == turn.fences.get(name)]
        over = max([turn.ended, *breaks])
        may_return = self.faults({FAILOVER, DATA_LOSS}, [name], turn.began, over) or \
            turn.kind == "keeper" and self.may_miss(name, over)
        if (turn.released or breaks) and not may_return:
            return over
        if turn.granted is not None or turn.deed in KILLS or turn.warned or disturbed or not self.was_refused(turn):
            rest = turn.ttl + CLAIM
        elif turn.wait or turn.has_parts:
            rest = REST
        else:
            return -math.inf
        return rest if rest == math.inf else \
            self.after_good_time(rest + self.request_time(True), unsettled, name, turn.ended)

    @staticmethod
    def was_refused(turn):
        return turn.granted is None and (turn.status == 75 or turn.status == 0 and turn.kind == "run")

    # --- what the store must remember ---

    def may_forget(self, name, first, at):
        """Why the store may no longer know of this run by then. A success is written with the release,
        and a serial or a start with the grant."""
        written = (first.held_until or first.began, first.ended) if "--once" in first.options else \
            (first.began, first.granted or first.ended)
        if any(it.verb == "forget" and it.began < at and first.began < self.may_arrive_until(it)
               for it in self.calls[name]):
            return "forget"
        return (self.faults(self.losses, [name], *written) or self.faults({EMPTY}, [name], written[0], at) or
                self.faults({AMNESIA}, [name], first.began, at)) and "lost data"

    def may_arrive_until(self, call):
        """A copy of a request that has failed, or has met an outage, may arrive when the store is back."""
        if call.status == 0 and not self.faults(AWAY, [call.name], call.began, call.ended):
            return call.ended
        return self.after_good_time(self.request_time(True), AWAY, call.name, call.ended)

    def must_forget(self, name, first, turn):
        """True if a `forget` has succeeded between these runs, and no old data can have come back."""
        return first.released and not self.faults({FAILOVER, DATA_LOSS, AMNESIA}, [name], first.began, turn.ended) and \
            any(it.verb == "forget" and it.status == 0 and first.ended < it.began and it.ended < turn.began
                for it in self.calls[name])

    @staticmethod
    def is_job(turn, name, options):
        """The options of a job apply to its first name, and not to the locks of -l."""
        return turn.names[0] == name and options & set(turn.options)

    def in_order(self, name, options):
        """Each run with one of these options that was granted, and those that were granted before it."""
        ran = sorted((it for it in self.turns[name] if self.is_job(it, name, options) and it.granted is not None),
                     key=lambda it: it.fences[name])
        return ((turn, ran[:place]) for place, turn in enumerate(ran))

    @staticmethod
    def worst(turn, cases):
        """One case for a run that has several pairs of an earlier run and an explanation."""
        for first, why in sorted(cases, key=lambda it: bool(it[1]))[:1]:
            yield [first, turn], why

    # --- pauses: none runs out, and each is known by the call or the turn that may have made it ---

    def pausers(self, name):
        return [it for it in self.calls.get(name, ()) if it.verb == "pause"] + [
            it for it in self.turns.get(name, ()) if it.armed or it.pauses and it.granted is not None]

    def resumes(self, name, pauser):
        """A pattern ends only the pause of a pattern."""
        return [it for it in self.calls[name] if it.verb == "resume" and it.ended > pauser.began and
                (it.name or isinstance(pauser, Call) and not pauser.name)]

    def must_count_as_interrupted(self, turn):
        """True if a signal has ended the command, and vlock must know that. vlock 1.4.0 can miss it. After a long
        stall, a command can seem to have survived its HUP."""
        if turn.deed == "group-hup" and turn.signalled_at is not None and \
                self.too_slow(turn.signalled_at, turn.ended, HUP_WINDOW, 1):
            return False
        return turn.interrupted and turn.program == "new"

    def promised(self, name, pauser):
        """The span in which only runs with --during-pause may have the lock. After a failure there is no gap."""
        if isinstance(pauser, Call):
            since = pauser.ended if pauser.status == 0 else math.inf
        elif pauser.armed:
            has_failed = pauser.armed == "fails" or self.must_count_as_interrupted(pauser)
            since = pauser.granted if has_failed and pauser.granted is not None else math.inf
        else:
            has_failed = pauser.status in (3, 79) if pauser.kind == "run" else pauser.released
            since = pauser.granted if has_failed else math.inf
        return since, min([math.inf, *(it.began for it in self.resumes(name, pauser) if it.status != 75 or
                                       self.faults(AWAY | {FAILOVER}, [name], it.began, it.ended))])

    def may_pause_until(self, name, pauser):
        """The store may lose a resume. A waiter undoes one that it has missed, or that came before it was back.
        A resume ends the pause of --pause-unless-done only once that has begun, and a success must leave none."""
        armed = getattr(pauser, "armed", "")
        # After a signal a pause is always allowed: vlock may get the signal before it sees that the command has ended.
        has_succeeded = armed == "succeeds" and pauser.signalled_at is None and not pauser.interrupted
        if has_succeeded and pauser.released and not self.may_miss(name, pauser.ended) and \
                not self.faults({FAILOVER, DATA_LOSS}, [name], pauser.began, pauser.ended):
            return pauser.ended
        for call in self.resumes(name, pauser):
            losses = self.faults({FAILOVER, DATA_LOSS}, [name], pauser.began, call.ended)
            is_clear = pauser.status == 0 if isinstance(pauser, Call) else \
                pauser.released or pauser.kind == "run" and NOT_PAUSED not in pauser.said
            unsettled = [it.ended for it in losses] + [pauser.ended] * (not is_clear)
            if armed and not any(it.paused and max([pauser.ended, *unsettled]) < it.began and it.ended < call.began
                                 for it in self.calls[name]):
                continue
            if call.status == 0 and not self.may_miss(name, call.ended) and all(
                    self.after_good_time(self.request_time(True), AWAY, name, it) < call.began for it in unsettled):
                return call.ended
        return math.inf

    def may_block_until(self, name, pauser):
        """If `pause` fails halfway, or the store loses half of it, its grant may stay. No resume ends that."""
        is_torn = isinstance(pauser, Call) and (
            pauser.status == 69 or self.faults({FAILOVER, DATA_LOSS}, [name], pauser.began, pauser.ended))
        return max(self.may_pause_until(name, pauser), pauser.ended + PAUSING_TTL if is_torn else 0)

    def may_stay_paused(self):
        over = max([0, *(it.ended for it in self.record.calls if it.verb in ("pause", "resume"))])
        return [name for name in {*self.turns, *self.calls}
                if any(self.may_block_until(name, it) > over for it in self.pausers(name))]

    def why_unpaused(self, name, pauser, at):
        """A run must try for as long as its lease lasts. A pattern finds only the locks that the store remembers."""
        if isinstance(pauser, Call):
            written = min(it.began for it in [pauser, *self.turns[name] * (not pauser.name)])
        else:
            written = pauser.held_until or pauser.granted
            done = self.after_good_time(self.request_time(True), self.outages, name, written)
            if not pauser.armed and (NOT_PAUSED in pauser.said or pauser.lost) and \
                    self.cannot_renew(pauser, max(done, pauser.ended)):
                return "outage"
            if self.may_be_lost(pauser, pauser.ended):
                return "lost data"
        return (self.faults(self.losses, [name], written, pauser.ended) or
                self.faults({EMPTY, AMNESIA}, [name], written, at)) and "lost data"

    def has_seen_pause(self, waiter, name, at):
        """True if by then the store has told the waiter of the pause, which was there before it."""
        return any(it.ended < waiter.began for it in self.pausers(name)) and any(
            look.paused and waiter.note in look.waiters and look.ended < at and not self.faults(
                AWAY, [name], waiter.began, self.after_good_time(self.record.trip, (), name, look.ended))
            for look in self.calls[name])

    def stands_aside(self, waiter, turn, name):
        """True if a pause keeps the waiter from being in this turn's way: a run with --during-pause passes it, and
        with -l it releases its other locks."""
        if self.faults(self.outages | {MOVING, FAILOVER, DATA_LOSS}, waiter.names, waiter.began, turn.ended) or \
                (waiter.granted or math.inf) < turn.ended or DURING in waiter.options:
            return False
        return any(since < turn.began and turn.ended < until and
                   (DURING in turn.options if each == name else self.has_seen_pause(waiter, each, turn.began)) and
                   not self.too_slow(turn.began, turn.ended, turn.wait, 2 * self.request_time(True))
                   for each in waiter.names for since, until in (self.promised(each, it) for it in self.pausers(each)))

    # --- the rules ---

    def broken_pauses(self):
        """A client that gets in during a pause, or a `status` that shows none. Lost data is no excuse for a waiter
        that has seen the pause, unless another client has got the lock first."""
        for name in {*self.turns, *self.calls}:
            for pauser in self.pausers(name):
                since, until = self.promised(name, pauser)
                inside = [it for it in self.others(pauser, name) if (it.held_until or 0) > since and it.granted < until]
                for turn in (it for it in inside if DURING not in it.options):
                    knew = self.has_seen_pause(turn, name, turn.granted) and \
                        all(it.granted >= turn.granted for it in inside)
                    yield [pauser, turn], not knew and self.why_unpaused(name, pauser, turn.granted)
                for look in self.calls[name]:
                    if look.verb == "foreign" and look.status == 0 and since < look.began and look.ended < until:
                        yield [pauser, look], self.faults(
                            self.losses | {EMPTY, AMNESIA}, [name], pauser.began, look.ended) and "lost data"
                    is_leased = getattr(pauser, "armed", "") and (
                        look.unread or pauser.fences.get(name) in look.holders)
                    if look.verb == "status" and look.status == 0 and not look.paused and not is_leased and \
                            max(since, pauser.ended) < look.began and look.ended < until:
                        yield [pauser, look], self.why_unpaused(name, pauser, look.ended) or self.why_unread(look)

    def why_unread(self, look):
        """While a slot moves, `status` cannot see the pause beneath a run. It must then say that it is partial."""
        return look.unread and self.faults({MOVING}, [look.name], look.began, look.ended) and any(
            DURING in it.options and it.began < look.ended and not (it.released and it.ended < look.began)
            for it in self.turns[look.name]) and "a moving slot"

    def revived_pauses(self):
        """A pause that is seen after its resume has exited with 0."""
        for name, calls in self.calls.items():
            for look in calls:
                if look.paused and all(self.may_pause_until(name, it) < look.began for it in self.pausers(name)):
                    yield [*self.pausers(name), look], None

    def failed_steps(self):
        """A step that has not run under the grant of the run around it, although that run has kept its lock."""
        for step in (it for it in self.record.calls if it.verb == "nested"):
            run, = self.turns[step.name]
            if (step.status, step.fence) != (0, run.fences[step.name]):
                is_last = run.lost is not None and (run.held_until or 0) < step.ended + run.ttl
                yield [run, step], step.status == 69 and self.why_unreachable(step) or is_last and "lost lock"

    def overlaps(self):
        """More holders than a limit allows, two in one slot, or a process that has outlived its lock."""
        for name, turns in self.turns.items():
            holders = []
            for turn in sorted((it for it in turns if it.granted is not None), key=lambda it: it.granted):
                holders = [it for it in [*holders, turn] if (it.held_until or 0) > turn.granted]
                if any(self.knew_of(turn, it, name) for it in holders[:-1]) and self.is_crowded(holders):
                    yield holders, None
                elif self.is_crowded(holders):
                    excuses = [self.may_overlap(it, turn.granted) for it in holders]
                    rest = [it for it, excuse in zip(holders, excuses) if not excuse]
                    yield holders, not self.is_crowded(rest) and next(filter(None, excuses))
                elif name in turn.crowded:
                    yield self.witnessed(turn, name)

    @staticmethod
    def is_crowded(holders):
        slots, shares = [slot for it in holders for slot in it.slots], sum(max(1, len(it.slots)) for it in holders)
        return any(shares > it.limit for it in holders) or len(set(slots)) < len(slots)

    def knew_of(self, waiter, holder, name):
        """True if the store has told the waiter of a lease that still runs, and nobody else came between.
        The waiter must then stay out, even if the store loses its data."""
        if not holder.granted < waiter.began or waiter.granted >= holder.began + 0.98 * holder.ttl or any(
                it is not waiter and it.began < waiter.granted and holder.granted < it.ended
                for it in self.others(holder, name)) or self.evicted(holder, {"break"}):
            return False
        return any(waiter.note in look.waiters and holder.fences[name] in look.holders and not self.faults(
            AWAY, [name], waiter.began, self.after_good_time(self.record.trip, (), name, look.ended))
            for look in self.calls[name])

    def witnessed(self, turn, name):
        """The kernel does not say whose process it was. One that was killed with its vlock may linger."""
        runs = [it for it in self.turns[name]
                if it.kind in ("run", "step") and it.began < turn.granted and turn.began < it.ended]
        excuses = ("kill" if it is not turn and it.deed in ("both", "group") else self.may_overlap(it, turn.granted)
                   for it in runs)
        return [turn], next(filter(None, excuses), None)

    def fences(self):
        """A fence that is not greater than that of an earlier grant."""
        for name, turns in self.turns.items():
            granted = [it for it in turns if name in it.fences]
            for turn in granted:
                alone = turn.limit == 1 and turn.held_until and not self.may_overlap(turn, turn.held_until) and \
                    not self.evicted(turn, {"stop"})
                before = turn.granted if alone and turn.lost is None else turn.began
                for other in granted:
                    if other is not turn and other.granted < before and other.fences[name] >= turn.fences[name]:
                        yield [other, turn], None
                        break

    def losses_of_locks(self):
        """A 79 without a break, a stop, lost data, or an outage longer than the lease bears."""
        for turn in self.record.turns:
            if turn.lost is not None:
                yield [turn], self.why_lost(turn)

    def why_lost(self, turn):
        evictions = [call for name in turn.names for call in self.calls[name] if call.verb in ("break", "stop")]
        if self.evicted(turn, {"break", "stop"}, turn.lost) or \
                not turn.fences and any(turn.began < it.ended and it.began < turn.lost for it in evictions):
            return "break or stop"
        if "--preempt" in turn.options and any(
                "--preempt" in it.options and it.began < turn.lost and turn.began < it.ended and
                (turn.serial is None or it.serial > turn.serial or self.may_forget(turn.names[0], turn, turn.lost))
                for it in self.others(turn, turn.names[0])):
            return "break or stop"
        if self.may_be_lost(turn, turn.lost):
            return "lost data"
        if turn.kind == "acquire" and turn.granted is not None:
            return turn.lost >= turn.lease_until and "lease over"
        return self.cannot_renew(turn, turn.lost) and "outage"

    def refusals(self):
        """A 75, or a silent -E 0, although nobody held or waited. Or "done" in a period without a success."""
        for name, turns in self.turns.items():
            for turn in turns:
                if not self.was_refused(turn) or name != turn.names[0]:
                    continue
                earlier = [(it, each) for each in turn.names for it in self.others(turn, each) if it.began < turn.ended]
                jobs = [it for it, each in earlier if each == name and self.is_job(it, name, {"--once"})]
                if turn.outcome == "already-done":
                    yield [turn], any(it.granted is not None and it.status != 3 and it.period[1] >= turn.period[0] and
                                      not self.must_forget(name, it, turn) for it in jobs) and "done"
                elif len(turn.names) > 1 and (done := [it for it in jobs if it.ended < turn.began and self.holds_back(
                        it, turn) and not self.may_repeat(name, it, turn.ended)]):
                    yield [done[0], turn], None  # it has waited for its other locks in vain
                elif turn.outcome == "superseded":
                    yield [turn], any(self.may_outrank(it, turn, name) for it, _ in reversed(earlier)) and "superseded"
                else:
                    waited = turn.ended >= turn.began + turn.wait - REST
                    yield [turn], waited and (self.was_in_use(turn, reversed(earlier)) and "in use" or
                                              IN_GRACE in turn.said and self.may_pause_for_itself(turn) and "paused")

    def may_outrank(self, other, turn, name):
        if turn.serial is not None:
            return (other.serial or 0) > turn.serial and not self.must_forget(name, other, turn)
        return RANKED & set(other.options) and self.may_last_until(other, name) >= turn.began

    def older_holders(self, turn, name):
        """The waiters of 1.3.0 that `status` has shown as the holder, while this turn was in the queue.
        The record lacks their fences, so such a holder is one with a fence that no turn has."""
        known = {it.fences.get(name) for it in self.turns[name]}
        looks = [it for it in self.calls[name] if turn.note in it.waiters and set(it.holders) - known]
        return [it for it in self.calls[name] if it.verb == "foreign" and it.said == "released_vlock" and
                any(it.began < look.began and look.ended < it.ended for look in looks)]

    def was_in_use(self, turn, others):
        """A waiter must also get a lock that has become free for good, long before the wait ends."""
        away = {it.effect for it in self.faults(AWAY, turn.names, turn.began, turn.ended)}
        ends = ((self.may_last_until(it, name), it.ttl) for it, name in others if not self.stands_aside(it, turn, name))
        pauses = ((self.may_block_until(name, it), turn.ttl) for name in turn.names for it in self.pausers(name)
                  if it.began < turn.ended and DURING not in turn.options)
        older = ((it.ended, turn.ttl) for name in turn.names for it in self.older_holders(turn, name))
        for until, ttl in itertools.chain(ends, pauses, older):
            # A waiter cannot know if a server that has restarted has lost the holder, and waits for its lease.
            in_grace = OUTAGE in away and IN_GRACE in turn.said
            rest = max(turn.ttl, ttl) if in_grace else turn.ttl if away else CLAIM / 2
            deadline = turn.began + turn.wait
            if until >= turn.began and (until >= deadline or max(self.good_times(
                    AWAY | {MOVING}, turn.names, until, deadline)) < rest + self.request_time(True)):
                return True
        return False

    def may_pause_for_itself(self, turn):
        """A failover may lose a grant that no replica has acknowledged. Its waiter cannot know who else got in, and
        waits for one more lease."""
        deadline = turn.began + turn.wait
        return self.record.sure and self.faults({FAILOVER}, turn.names, turn.began, deadline) and any(
            max(self.good_times(self.outages | {MOVING}, turn.names, max(it.began, turn.began), deadline)) <
            turn.ttl + self.request_time(True) for it in self.faults({OUTAGE}, turn.names, turn.began, deadline))

    def revivals(self):
        """A grant that is seen, or relied on, after its release or break has exited with 0."""
        for name, calls in self.calls.items():
            ends = [(it, it.fence) for it in calls if it.verb in ("release", "break") and it.status == 0]
            ends += [(it, it.fences[name]) for it in self.turns[name] if it.kind == "run" and it.released]
            signs = collections.defaultdict(list)
            for call in calls:
                for fence in [call.fence] if call.verb in ("owned", "reacquire") and call.status == 0 else call.holders:
                    signs[fence].append((call.began, call))
            for turn in self.turns[name]:
                if name in turn.fences and turn.held_until and turn.kind != "acquire":
                    signs[turn.fences[name]].append((turn.held_until - turn.ttl - self.stalled(
                        turn.began, turn.held_until), turn))
            for end, fence in ends:
                if late := [sign for at, sign in signs[fence] if at > end.ended]:
                    yield [end, late[0]], self.may_be_undone(name, end, fence) and "lost data"

    def may_be_undone(self, name, end, fence):
        """A holder reclaims a grant that another process has ended, if it has not heard of that."""
        is_by_another = getattr(end, "verb", "") == "break" or any(
            it.kind == "keeper" and it.fences.get(name) == fence for it in self.turns[name])
        return self.faults({FAILOVER, DATA_LOSS}, [name], end.began, end.ended) or \
            is_by_another and self.may_miss(name, end.ended)

    def repeats(self):
        """A run with --once after a success of the same or a later period. A DUR outlasts the use of its name."""
        for name in self.turns:
            for turn, earlier in self.in_order(name, {"--once"}):
                yield from self.worst(turn, ((it, self.may_repeat(name, it, turn.granted))
                                             for it in earlier if self.holds_back(it, turn)))

    @staticmethod
    def holds_back(first, turn):
        return first.granted is not None and first.status == 0 and first.deed != "term" and \
            first.period[0] >= turn.period[1]

    def may_repeat(self, name, success, at):
        return MAY_REPEAT in success.said and not self.must_record(success) and "warning" or \
            self.may_forget(name, success, at)

    def must_record(self, success):
        """True if the run has ended around a restart that it could outlast. Its warning is then no excuse."""
        over = success.held_until or success.granted
        losses = self.faults({DATA_LOSS}, success.names, self.last_lease(success), success.ended)
        if not losses or self.may_be_lost(success, success.ended) or self.evicted(success, {"break", "stop"}):
            return False
        needed = self.request_time(True) + RECLAIM_TRIPS * self.record.trip
        done = self.after_good_time(needed, self.outages, success.names[0], over)
        return done < over + CONNECT and not self.cannot_renew(success, max(done, success.ended))

    def smaller_serials(self):
        """A run after a greater serial was granted."""
        for name in self.turns:
            for turn, earlier in self.in_order(name, {"--serial"}):
                yield from self.worst(turn, (
                    (it, MAY_GO_BACK in it.said and "warning" or self.may_forget(name, it, turn.granted))
                    for it in earlier if it.serial > turn.serial))

    def older_runs(self):
        """A run with --latest and no serial after one that was started later."""
        for name in self.turns:
            for turn, earlier in self.in_order(name, {"--latest", "--preempt"}):
                yield from self.worst(turn, (
                    (it, self.may_forget(name, it, turn.granted) or self.may_seem_later(turn, it.began - turn.started))
                    for it in earlier if turn.serial is None and it.began > turn.started))

    def may_seem_later(self, turn, seconds):
        """The store takes a start for later than it was, by the time that a request needs to reach it."""
        away = merged((max(it.began, turn.began), min(it.ended, turn.granted))
                      for it in self.faults(self.outages, turn.names, turn.began, turn.granted))
        seconds -= sum(b - a for a, b in away) + FREEZE * (turn.deed == "freeze")
        return self.too_slow(turn.began, turn.granted, seconds, self.record.trip + 2 * PAUSE) and "a request's delay"

    def passings(self):
        """A reader that gets in before a writer which `status` had shown in front of it."""
        for name, turns in self.turns.items():
            by_note, seen = {it.note: it for it in turns}, set()
            readers = [it for it in turns if it.limit > 1 and it.granted is not None]
            for look in self.calls[name] if readers else ():
                for place, writer in enumerate(map(by_note.get, look.waiters)):
                    if not writer or writer.limit > 1 or len(writer.names) > 1 or writer.deed in SIGNAL_SENT_BY:
                        continue
                    for reader in readers:
                        behind = reader.began > look.ended or reader.note in look.waiters[place + 1:]
                        if behind and self.has_passed(reader, writer, name) and (reader, writer) not in seen:
                            seen.add((reader, writer))
                            yield [writer, reader], self.why_passed(name, writer.began, reader.granted)

    @staticmethod
    def has_passed(reader, writer, name):
        if name in writer.fences:
            return reader.fences[name] < writer.fences[name]
        return writer.outcome == "busy" and reader.granted < min(writer.began + writer.wait, writer.ended)

    def why_passed(self, name, began, ended):
        """A waiter loses its turn while it has no connection, and if its claim ends before it is confirmed."""
        if self.faults(self.outages | {MOVING}, [name], began - self.request_time(True), ended):
            return "outage"
        known = {it.fences.get(name) for it in self.turns[name]}
        if any(it.verb in ("break", "stop") and it.fence not in known and began < it.ended and it.began < ended
               for it in self.calls[name]):
            return "break or stop"
        return self.too_slow(began, ended, CLAIM / 2, self.request_time(False) + 0.1) and "stall"

    def may_be_stuck(self):
        """The names of locks with -t none whose release may have failed, or may have been forgotten."""
        for turn in self.record.turns:
            span = turn.names, turn.began, turn.ended
            if turn.ttl == math.inf and (self.faults({FAILOVER, DATA_LOSS}, *span) or not turn.released and (
                    self.faults(self.outages | {MOVING}, *span) or
                    self.too_slow(turn.began, turn.ended, CLAIM, self.request_time(True)))):
                yield turn.names[0]

    def leftovers(self):
        """A lock that is not free, a key without expiry or a process, after faults and clients have ended."""
        stuck, paused = list(self.may_be_stuck()), self.may_stay_paused()
        for what, names in ("held", self.record.still_held), ("without expiry", self.record.endless_keys):
            for name in names:
                yield [f"{name} is {what}", *self.turns.get(name, [])[-3:]], \
                    any(it in name for it in stuck) and "-t none in an outage" or \
                    what == "held" and name in paused and "not resumed"
        for process in self.record.processes:
            yield [f"still runs: {process}"], None

    def failures(self):
        """A 69 while the store was whole or a wait could go on, a status that nothing explains, or a hang."""
        for it in self.record.turns + self.record.calls:
            verb, deed = getattr(it, "verb", None) or it.kind, getattr(it, "deed", "")
            signals = [SIGNAL_SENT_BY[deed]] if deed in SIGNAL_SENT_BY else []
            if verb == "nested" or it.status in STATUSES[verb]:
                continue
            if it.status == 69:
                yield [it], self.why_unreachable(it)
            elif verb in ("pause", "resume"):
                yield [it], self.why_not_operated(it)
            elif it.status == 78 and deed == "late":
                yield [it], self.stalled(it.began, it.ended) > REPLY and "stall"  # its password came too late
            elif not any(it.status in (-n, 128 + n) for n in signals):
                yield [it], None

    def why_not_operated(self, call):
        """A resume is refused only beside a run with --during-pause, and a pause only when its wait is over."""
        turns = [(it, name) for name in call.names for it in self.turns.get(name, ()) if it.began < call.ended]
        if call.status == NO_MATCH and not call.name:
            return self.faults(self.losses, call.names, min(it.began for it, _ in turns), call.ended) and "lost data"
        if call.status != 75 or call.verb == "pause" and call.ended < call.began + CONNECT - REST:
            return None
        if call.verb == "pause" and self.faults({YOUNG}, call.names, call.began + CONNECT - REST, call.ended):
            return "a young server"
        if call.verb == "pause" and IN_GRACE in call.said and self.record.sure and \
                self.faults({FAILOVER}, call.names, call.began, call.ended):
            return "paused"  # see may_pause_for_itself()
        return any((call.verb == "pause" or DURING in it.options) and self.may_last_until(it, name) >= call.began
                   for it, name in turns) and "in use"

    def why_unreachable(self, it):
        """An outage must have lasted until the client gave up, or until it was too late for a request.
        A silent server or a stall must also have used up the client's time, and a cut is no reason before that.
        Nothing is a reason to give up before -w has ended, except for a stop, whose -w begins after its request."""
        names, wait = [it.name] if isinstance(it, Call) else it.names, it.wait
        limit, needed = wait if 0 < wait < math.inf else REPLY, self.request_time(True)
        earliest = STOP_WAIT if getattr(it, "verb", None) == "stop" else limit
        timed_out, gave_up = it.ended >= it.began + earliest - REST, min(it.ended, it.began + limit)
        if 0 < wait < math.inf and not timed_out:
            return None
        effects = self.outages if timed_out else self.outages - {SILENCE, CUT}
        effects = effects | {MOVING} if timed_out or not wait else effects
        if self.faults(effects, names, it.began, it.ended) and (
                self.faults(effects, names, gave_up, it.ended) or
                [*self.good_times(effects, names, it.began, gave_up)][-1] < needed):
            return "outage"
        if not timed_out:
            return None
        if self.record.sure and wait and it.names and "replica" in it.said and self.may_be_granted_at(it, gave_up):
            return "a grant too late for the replicas"
        return self.too_slow(max(it.began, gave_up - REPLY), it.ended, min(earliest, REPLY), needed) and "stall"

    def may_be_granted_at(self, turn, deadline):
        """True if another client, or the turn's own earlier locks, may have delayed it until its last request."""
        free = max([turn.began, *(self.may_last_until(it, name) for name in turn.names
                                  for it in self.others(turn, name) if it.began < deadline),
                    *(self.may_block_until(name, it) for name in turn.names for it in self.pausers(name))])
        requests = 2 * len(turn.names) - 1  # a job takes its own lock twice
        return free >= deadline or deadline - free - self.stalled(free, deadline) < requests * self.request_time(True)


RULES = {"overlaps": Judge.overlaps, "fences out of order": Judge.fences, "false losses": Judge.losses_of_locks,
         "false refusals": Judge.refusals, "revived grants": Judge.revivals, "repeated jobs": Judge.repeats,
         "smaller serials": Judge.smaller_serials, "older runs": Judge.older_runs,
         "broken pauses": Judge.broken_pauses, "revived pauses": Judge.revived_pauses,
         "failed steps": Judge.failed_steps,
         "passed writers": Judge.passings, "leftovers": Judge.leftovers, "failures": Judge.failures}


@dataclasses.dataclass
class Verdict:
    findings: dict   # for each rule a list of findings, each of which is a list of entries
    explained: dict  # for each rule, how often each explanation was needed
    calls: float     # the share of the calls and turns that was judged
    time: float      # and that of the seconds

    @property
    def is_blind(self):
        return min(self.calls, self.time) < LEAST_SHARE


def verdict(record):
    """Applies each rule as if the machine had never stalled. What it then finds is a finding if the stalls
    do not explain it either, and otherwise is not judged."""
    strict, lenient = Judge(dataclasses.replace(record, stalls=[])), Judge(record)
    findings, explained, excused = {}, {}, set()
    for title, rule in RULES.items():
        cases = list(rule(strict))
        doubts = [entries for entries, why in cases if not why]
        findings[title] = [entries for entries, why in rule(lenient) if not why] if doubts else []
        explained[title] = collections.Counter(why for _, why in cases if why) + \
            collections.Counter(stall=len(doubts) - len(findings[title]))
        excused |= {id(it) for case in doubts for it in case} - {id(it) for case in findings[title] for it in case}

    def is_seen(began, ended):
        began = min(began, ended - 1)
        return lenient.stalled(began, ended) <= MOST_STALLED * (ended - began)
    calls = record.turns + record.calls
    seconds = range(int(min(it.began for it in calls)), math.ceil(max(it.ended for it in calls))) if calls else ()
    return Verdict(findings, explained,
                   sum(id(it) not in excused and is_seen(it.began, it.ended) for it in calls) / max(len(calls), 1),
                   sum(is_seen(it, it + 1) for it in seconds) / max(len(seconds), 1))
