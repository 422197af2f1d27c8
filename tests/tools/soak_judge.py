"""Checks the record of a soak test for events that no injected fault, machine stall or other client explains.

Each rule yields (entries, explanation). Entries without an explanation are a finding. A fault explains an event only if
it affected that lock or client, at that time, and for long enough.

The rules do not depend on the machine's speed. Where a client needs time, only "healthy time" counts, in which the
store had no fault and the machine did not stall. So a busy machine hides findings, and verdict() reports how much of
the record could be judged."""
import bisect
import collections
import dataclasses
import functools
import itertools
import math
import signal

from soak_record import (RESULTS_LOST, CONNECT_TIMEOUT, DISCONNECT, DATA_LOSS,
                         EMPTY_RESTART, FAILOVER, FREEZE_SECONDS, GROUP_SIGNALS, KILL_AFTER, SLOT_MIGRATION,
                         FROZEN_REPLICA, UNREPLICATED, REMOVED_MESSAGE,
                         NO_REPLICA, OUTAGE, UNRESPONSIVE, STOP_WAIT, IN_RESTART_GRACE, Call, merged)

MAX_STALLED_FRACTION = 0.2  # a call or a second is not judged if the machine stalled for more of it than this
LEAST_SHARE = 0.9   # a soak is inconclusive ("blind") if a smaller share of its calls or its time was judged

# From src/store/valkey, in seconds.
CLAIM_SECONDS = 2          # MOST_CLAIM_MS: the time that a waiter has to confirm a hand-off
RECONNECT_GRACE = 0.3         # LOST_MS: how long a free lock is kept for waiters that are reconnecting
MAX_BACKOFF = 0.25       # the longest delay between two attempts
REPLY_TIMEOUT = 5          # the default of --reply-timeout
PAUSE_COMMAND_TTL = 10   # the TTL with which `vlock pause` acquires the lock before it pauses it
RECLAIM_TRIPS = 2  # extra round trips to reclaim a lost lock: the reclaim, and the repeated request
RECONNECT_TRIPS = 3   # extra round trips on a new connection: Sentinels or redirections, and loading the script


SIGKILL_DEEDS = {"main", "guard", "both", "group"}
SIGNAL_SENT_BY = {**dict.fromkeys(SIGKILL_DEEDS, signal.SIGKILL), "term": signal.SIGTERM, **GROUP_SIGNALS}
EXPECTED_STATUSES = {"run": {0, 3, 75, 79}, "acquire": {0, 75, 79}, "keeper": {0, 75, 79}, "session": {0, 75, 79},
                     "status": {0}, "owned": {0, 1}, "reacquire": {0, 79}, "release": {0, 79}, "break": {0, 79},
                     "stop": {0, 75, 79}, "list": {0}, "forget": {0}, "repair": {0}, "partial repair": {69},
                     "step": {0, 75, 79}, "pause": {0}, "resume": {0}, "foreign": {0, 75},
                     "promote": {0, 79}, "remove": {0, 79}, "clear": {0}}
ORDERING_OPTIONS = {"--latest", "--preempt", "--serial"}
UNREACHABLE = {OUTAGE, UNRESPONSIVE, DISCONNECT}
MAY_REPEAT_WARNING = "the next run with --once may run the command again"
SERIAL_LOST_WARNING = "could not keep the serial"
GRACE_MESSAGE = "blocked by a grace period"
NOT_PAUSED_WARNING = "paused: to keep others out"
EXIT_NO_MATCH = 78  # the exit status if --match finds no lock
DURING_PAUSE = "--during-pause"


def kill_margin(ttl):
    """The time from the KILL of a command to the end of its lease: see src/lock/lease.h."""
    return ttl / 100 + min(ttl / 20, 0.25)


class Judge:
    def __init__(self, record):
        self.record, self.stalls = record, merged(record.stalls)
        self.stall_ends = [ended for _, ended in self.stalls]
        self.outage_effects = UNREACHABLE | {NO_REPLICA if record.sure else FROZEN_REPLICA}
        self.loss_effects = {DATA_LOSS} if record.sure else {DATA_LOSS, UNREPLICATED}
        self.turns, self.calls = collections.defaultdict(list), collections.defaultdict(list)
        for turn in record.turns:
            for name in turn.names:
                self.turns[name].append(turn)
        for call in record.calls:
            for name in call.names or [call.name]:
                self.calls[name].append(call)

    # --- time ---

    def stalled_seconds(self, began, ended):
        later = itertools.islice(self.stalls, bisect.bisect(self.stall_ends, began), None)
        return sum(min(b, ended) - max(a, began) for a, b in itertools.takewhile(lambda it: it[0] < ended, later))

    def faults_during(self, effects, names, began, ended):
        """Returns the faults with one of these effects on one of these locks in this interval. The name "" stands for
        all locks."""
        return [fault for fault in self.record.faults if fault.effect in effects and fault.began <= ended and
                began <= fault.ended and any(not name or fault.affects_lock(name) for name in names)]

    def healthy_durations(self, effects, names, began, ended):
        """Splits the interval at the faults with these effects. Yields the seconds of each part, less the stalls."""
        for a, b in merged((fault.began, fault.ended) for fault in self.faults_during(effects, names, began, ended)):
            yield max(0, a - began - self.stalled_seconds(began, a))
            began = b
        yield max(0, ended - began - self.stalled_seconds(began, ended))

    def after_healthy_time(self, seconds, effects, name, began):
        """Returns the first time after `began` by which `seconds` have passed without a fault, not counting stalls."""
        ended = began + seconds
        while (best := max(self.healthy_durations(effects, [name], began, ended))) < seconds - 0.001:
            ended += max(seconds - best, 0.01)
        return ended

    def before_healthy_time(self, seconds, ended):
        """Returns the time that lies `seconds` before `ended`, not counting stalls."""
        began = ended - seconds
        while (missing := seconds - (ended - began - self.stalled_seconds(began, ended))) > 0.001:
            began -= max(missing, 0.01)
        return began

    def request_time(self, reconnects):
        return (self.record.trips + reconnects * RECONNECT_TRIPS) * self.record.trip + reconnects * MAX_BACKOFF

    def stalled_too_long(self, began, ended, allowed, needed):
        """True if, in some window of `allowed` seconds in this interval, stalls leave less than `needed` seconds."""
        starts = [began, *(a for a, _ in self.stalls if began < a < ended)]
        return any(allowed - self.stalled_seconds(a, min(a + allowed, ended)) < needed for a in starts)

    def earliest_last_renewal(self, turn):
        """Returns the earliest time at which the holder can have last renewed. Earlier faults cannot explain a loss."""
        alive = turn.held_until or turn.began
        return max(turn.began, self.before_healthy_time(min(turn.ttl, alive - turn.began), alive))

    def store_may_have_lost(self, turn, at):
        """True if the store may have lost the holder's lease by the time `at`, and the holder may have been unable to
        reclaim it. Faults while the client was still waiting do not count."""
        since = self.earliest_last_renewal(turn)
        if turn.kind == "step" and any(fault.ended < (turn.granted or math.inf) for fault in self.faults_during(
                self.loss_effects, turn.names, turn.began if at <= (turn.granted or at) else since, at)):
            return True  # the data was lost before the run with --reenter began to renew
        if turn.granted is not None and not turn.acquires_several:
            since = max(since, self.before_healthy_time(self.request_time(True) + FREEZE_SECONDS, turn.granted))
        losses = self.faults_during(self.loss_effects, turn.names, min(since, at), at)
        return not all(self.must_reclaim(turn, fault, at) for fault in losses)

    def must_reclaim(self, turn, loss, at):
        """True if the holder must have reclaimed its lock after the server lost it in a restart. That needs a holder
        that renews, and that could reconnect before any other client got the lock. redis-py ignores the restart grace
        period. may_have_missed_renewal() covers a lease that expires meanwhile."""
        grace_periods = [fault for fault in self.faults_during({IN_RESTART_GRACE}, turn.names, loss.ended, math.inf)
                         if fault.began >= loss.ended]
        if not grace_periods or turn.kind == "acquire" or turn.ttl == math.inf:
            return False
        if any(call.verb == "foreign" and call.status == 0 and call.said == "redis_py" and call.began < at and
               loss.ended < call.ended for call in self.calls[turn.names[0]]):
            return False
        grace, needed = min(grace_periods, key=lambda it: it.began), \
            self.request_time(True) + FREEZE_SECONDS * (turn.deed == "freeze")
        if max(self.healthy_durations(self.outage_effects, turn.names, grace.began, grace.ended)) >= needed:
            return True
        # After the grace period, any other client may win the race. A keeper may also lose it to its script's release.
        return turn.kind != "keeper" and not any(other.began < at and loss.ended < other.ended for name in turn.names
                                                 for other in self.other_turns(turn, name))

    def restarted_empty_soon_after(self, name, ended):
        """True if the server restarted empty so soon after `ended` that a client may have missed a change at that
        time."""
        return self.faults_during({EMPTY_RESTART}, [name], ended, self.after_healthy_time(
            self.request_time(True) + FREEZE_SECONDS, UNREACHABLE, name, ended))

    def may_have_missed_renewal(self, turn, until):
        """True if faults or stalls may have delayed a renewal until the holder had to stop its command."""
        if turn.ttl == math.inf:
            return False
        renewal_window = turn.ttl * 2 / 3 - kill_margin(turn.ttl) - (KILL_AFTER if turn.kind != "keeper" else 0)
        due = self.earliest_last_renewal(turn) + turn.ttl / 3
        while due + renewal_window <= until + 0.1:
            direct, reconnected = self.request_time(False) + MAX_BACKOFF, self.request_time(True)
            if self.faults_during({SLOT_MIGRATION}, turn.names, due, due + renewal_window):
                # During a migration, vlock first retries with all keys.
                direct = reconnected = reconnected + turn.ttl / 6
            if self.faults_during({DATA_LOSS}, turn.names, self.earliest_last_renewal(turn), due + renewal_window):
                direct = reconnected = reconnected + RECLAIM_TRIPS * self.record.trip
            first, *others = self.healthy_durations(self.outage_effects - {FROZEN_REPLICA}, turn.names, due,
                                                    due + renewal_window)
            if first < direct and all(seconds < reconnected for seconds in others):
                return True
            due += 0.05
        return False

    # --- how other clients and faults affect a holder ---

    def was_evicted(self, turn, verbs, at=math.inf):
        """True if a break or a stop may have ended this grant by the time `at`. One that exited with 79 (lost) had no
        effect, unless an outage made it send its request twice."""
        return any(call.verb in verbs and call.fence == fence and call.began < at and
                   (call.status != 79 or self.faults_during(UNREACHABLE | {FAILOVER}, [name], call.began, call.ended))
                   for name, fence in turn.fences.items() for call in self.calls[name])

    def other_turns(self, turn, name):
        return (other for other in self.turns[name] if other is not turn)

    def explain_overlap(self, turn, at):
        """Returns why a second client may have got this holder's lock by the time `at`, or False."""
        if self.was_evicted(turn, {"break"}, at):
            return "break"
        if self.store_may_have_lost(turn, at):
            return "lost data"
        return self.was_killed_late(turn, at) and "stall"

    def was_killed_late(self, turn, at):
        """True if the lease may have run out, and the machine has stalled for most of the time since KILL was due."""
        if turn.released or turn.kind not in ("run", "session", "step") or at < turn.began + 0.98 * turn.ttl:
            return False
        due, alive = at - kill_margin(turn.ttl), max(at, turn.held_until or 0)
        return self.stalled_seconds(due, alive) > (alive - due) / 2

    @functools.cache
    def may_occupy_lock_until(self, turn, name):
        """Returns until when this turn may keep others out: as a holder, as a waiter, or by a grace period."""
        unsettled = self.outage_effects | {SLOT_MIGRATION, FAILOVER, DATA_LOSS}
        disturbed = self.faults_during(unsettled, [name], turn.began, turn.ended + RECONNECT_GRACE)
        breaks = [call.ended for call in self.calls[name]
                  if call.verb == "break" and call.status == 0 and call.fence == turn.fences.get(name)]
        ended_at = max([turn.ended, *breaks])
        may_return = self.faults_during({FAILOVER, DATA_LOSS}, [name], turn.began, ended_at) or \
            turn.kind == "keeper" and self.restarted_empty_soon_after(name, ended_at)
        if (turn.released or breaks) and not may_return:
            return ended_at
        if turn.granted is not None or turn.deed in SIGKILL_DEEDS or turn.has_warned or disturbed or \
                not self.was_refused(turn):
            extra_time = turn.ttl + CLAIM_SECONDS
        elif turn.wait or turn.acquires_several:
            extra_time = RECONNECT_GRACE
        else:
            return -math.inf
        return extra_time if extra_time == math.inf else \
            self.after_healthy_time(extra_time + self.request_time(True), unsettled, name, turn.ended)

    @staticmethod
    def was_refused(turn):
        return turn.granted is None and (turn.status == 75 or turn.status == 0 and turn.kind == "run")

    # --- what the store must remember ---

    def explain_forgotten_run(self, name, first, at):
        """Returns why the store may have forgotten the run `first` by the time `at`, if it may. The store records a
        success at the release, and a serial or a start time at the grant."""
        written = (first.held_until or first.began, first.ended) if "--once" in first.options else \
            (first.began, first.granted or first.ended)
        if any(call.verb == "forget" and call.began < at and first.began < self.may_arrive_until(call)
               for call in self.calls[name]):
            return "forget"
        return (self.faults_during(self.loss_effects, [name], *written) or
                self.faults_during({EMPTY_RESTART}, [name], written[0], at) or
                self.faults_during({RESULTS_LOST}, [name], first.began, at)) and "lost data"

    def may_arrive_until(self, call):
        """Returns the latest time at which the request may reach the store. After an outage, a delayed copy may
        arrive."""
        if call.status == 0 and not self.faults_during(UNREACHABLE, [call.name], call.began, call.ended):
            return call.ended
        return self.after_healthy_time(self.request_time(True), UNREACHABLE, call.name, call.ended)

    def must_forget(self, name, first, turn):
        """True if a `forget` has succeeded between these runs, and no old data can have come back."""
        return first.released and \
            not self.faults_during({FAILOVER, DATA_LOSS, RESULTS_LOST}, [name], first.began, turn.ended) and \
            any(call.verb == "forget" and call.status == 0 and first.ended < call.began and call.ended < turn.began
                for call in self.calls[name])

    @staticmethod
    def has_job_option(turn, name, options):
        """True if the run has one of these options for this lock. They apply to its first name, not to locks of -l."""
        return turn.names[0] == name and options & set(turn.options)

    def runs_in_grant_order(self, name, options):
        """Yields each granted run that has one of these options, with the list of those that were granted before it."""
        ran = sorted((run for run in self.turns[name] if self.has_job_option(run, name, options) and
                      run.granted is not None), key=lambda it: it.fences[name])
        return ((turn, ran[:place]) for place, turn in enumerate(ran))

    @staticmethod
    def least_explained_case(turn, cases):
        """Yields at most one of the (earlier run, explanation) pairs of a run, and prefers one without an
        explanation."""
        for first, why in sorted(cases, key=lambda it: bool(it[1]))[:1]:
            yield [first, turn], why

    # --- pauses: none expires in a soak; a `pauser` is the call or the turn that may have created one ---

    def pause_sources(self, name):
        return [call for call in self.calls.get(name, ()) if call.verb == "pause"] + [
            turn for turn in self.turns.get(name, ()) if turn.armed or turn.pauses and turn.granted is not None]

    def matching_resumes(self, name, pauser):
        """Returns the resumes that can end this pause. `resume --match` ends only a pause made by `pause --match`."""
        return [call for call in self.calls[name] if call.verb == "resume" and call.ended > pauser.began and
                (call.name or isinstance(pauser, Call) and not pauser.name)]

    def guaranteed_pause_span(self, name, pauser):
        """Returns the interval in which only runs with --during-pause may get the lock. For a failed job it starts at
        the grant, because the lock must never be free between the job and its pause."""
        if isinstance(pauser, Call):
            since = pauser.ended if pauser.status == 0 else math.inf
        elif pauser.armed:
            has_failed = pauser.armed == "fails" or pauser.interrupted
            since = pauser.granted if has_failed and pauser.granted is not None else math.inf
        else:
            has_failed = pauser.status in (3, 79) if pauser.kind == "run" else pauser.released
            since = pauser.granted if has_failed else math.inf
        return since, \
            min([math.inf, *(resume.began for resume in self.matching_resumes(name, pauser) if resume.status != 75 or
                             self.faults_during(UNREACHABLE | {FAILOVER}, [name], resume.began, resume.ended))])

    def may_pause_until(self, name, pauser):
        """Returns the latest time until which this pause may exist. A resume does not count if the store may have lost
        it, or if a disconnected waiter may have restored the pause afterwards. With --pause-unless-done, a resume
        counts only once the pause has begun, and a success must leave no pause."""
        armed = getattr(pauser, "armed", "")
        # After a signal a pause is always allowed: vlock may get the signal before it sees that the command has ended.
        has_succeeded = armed == "succeeds" and pauser.signalled_at is None and not pauser.interrupted
        if has_succeeded and pauser.released and not self.restarted_empty_soon_after(name, pauser.ended) and \
                not self.faults_during({FAILOVER, DATA_LOSS}, [name], pauser.began, pauser.ended):
            return pauser.ended
        for call in self.matching_resumes(name, pauser):
            losses = self.faults_during({FAILOVER, DATA_LOSS}, [name], pauser.began, call.ended)
            is_clear = pauser.status == 0 if isinstance(pauser, Call) else \
                pauser.released or pauser.kind == "run" and NOT_PAUSED_WARNING not in pauser.said
            unsettled = [fault.ended for fault in losses] + [pauser.ended] * (not is_clear)
            if armed and not any(other.paused and max([pauser.ended, *unsettled]) < other.began and
                                 other.ended < call.began for other in self.calls[name]):
                continue
            if call.status == 0 and not self.restarted_empty_soon_after(name, call.ended) and \
                    all(self.after_healthy_time(self.request_time(True), UNREACHABLE, name, it) < call.began
                        for it in unsettled):
                return call.ended
        return math.inf

    def may_block_until(self, name, pauser):
        """Returns until when this pause may keep clients out. If `vlock pause` fails halfway, or the store loses its
        second write, it leaves the lock held for one TTL, even after a resume."""
        is_half_written = isinstance(pauser, Call) and (
            pauser.status == 69 or self.faults_during({FAILOVER, DATA_LOSS}, [name], pauser.began, pauser.ended))
        return max(self.may_pause_until(name, pauser), pauser.ended + PAUSE_COMMAND_TTL if is_half_written else 0)

    def may_stay_paused(self):
        ended_at = max([0, *(call.ended for call in self.record.calls if call.verb in ("pause", "resume"))])
        return [name for name in {*self.turns, *self.calls}
                if any(self.may_block_until(name, pauser) > ended_at for pauser in self.pause_sources(name))]

    def explain_missing_pause(self, name, pauser, at):
        """Returns why this pause may be missing at the time `at`, if it may. An outage excuses a run only if it
        outlasts the lease. `pause --match` misses the locks that the store has lost."""
        if isinstance(pauser, Call):
            written = min(entry.began for entry in [pauser, *self.turns[name] * (not pauser.name)])
        else:
            written = pauser.held_until or pauser.granted
            done = self.after_healthy_time(self.request_time(True), self.outage_effects, name, written)
            if not pauser.armed and (NOT_PAUSED_WARNING in pauser.said or pauser.lost) and \
                    self.may_have_missed_renewal(pauser, max(done, pauser.ended)):
                return "outage"
            if self.store_may_have_lost(pauser, pauser.ended):
                return "lost data"
        return (self.faults_during(self.loss_effects, [name], written, pauser.ended) or
                self.faults_during({EMPTY_RESTART, RESULTS_LOST}, [name], written, at)) and "lost data"

    def has_seen_pause(self, waiter, name, at):
        """True if the lock was paused before the waiter came, and the waiter has learnt of that by the time `at`."""
        return any(pauser.ended < waiter.began for pauser in self.pause_sources(name)) and any(
            query.paused and waiter.note in query.waiters and query.ended < at and not self.faults_during(
                UNREACHABLE, [name], waiter.began, self.after_healthy_time(self.record.trip, (), name, query.ended))
            for query in self.calls[name])

    def is_waiter_parked_by_pause(self, waiter, turn, name):
        """True if `waiter` waits for a paused lock, and so cannot block `turn`. A run with --during-pause overtakes
        such a waiter, and a waiter with -l releases its other locks."""
        if self.faults_during(self.outage_effects | {SLOT_MIGRATION, FAILOVER, DATA_LOSS}, waiter.names,
                              waiter.began, turn.ended) or \
                (waiter.granted or math.inf) < turn.ended or DURING_PAUSE in waiter.options:
            return False
        return any(since < turn.began and turn.ended < until and
                   (DURING_PAUSE in turn.options if each == name else self.has_seen_pause(waiter, each, turn.began)) and
                   not self.stalled_too_long(turn.began, turn.ended, turn.wait, 2 * self.request_time(True))
                   for each in waiter.names for since, until in (self.guaranteed_pause_span(each, pauser)
                                                                 for pauser in self.pause_sources(each)))

    # --- the rules ---

    def find_broken_pauses(self):
        """Finds clients that got a paused lock, and `status` calls that missed a pause. Data loss does not excuse a
        waiter that knew of the pause, unless another client got the lock first."""
        for name in {*self.turns, *self.calls}:
            for pauser in self.pause_sources(name):
                since, until = self.guaranteed_pause_span(name, pauser)
                inside = [other for other in self.other_turns(pauser, name)
                          if (other.held_until or 0) > since and other.granted < until]
                for turn in (other for other in inside if DURING_PAUSE not in other.options):
                    knew = self.has_seen_pause(turn, name, turn.granted) and \
                        all(other.granted >= turn.granted for other in inside)
                    yield [pauser, turn], not knew and self.explain_missing_pause(name, pauser, turn.granted)
                for query in self.calls[name]:
                    if query.verb == "foreign" and query.status == 0 and since < query.began and query.ended < until:
                        yield [pauser, query], self.faults_during(self.loss_effects | {EMPTY_RESTART, RESULTS_LOST},
                                                                  [name], pauser.began, query.ended) and "lost data"
                    is_leased = getattr(pauser, "armed", "") and (
                        query.unread or pauser.fences.get(name) in query.holders)
                    if query.verb == "status" and query.status == 0 and not query.paused and not is_leased and \
                            max(since, pauser.ended) < query.began and query.ended < until:
                        yield [pauser, query], self.explain_missing_pause(name, pauser, query.ended) or \
                            self.explain_partial_status(query)

    def explain_partial_status(self, query):
        """During a slot migration, `status` may miss the pause of a lock that a run with --during-pause holds. That is
        excused only if it marks its output as partial."""
        return query.unread and self.faults_during({SLOT_MIGRATION}, [query.name], query.began, query.ended) and \
            any(DURING_PAUSE in turn.options and turn.began < query.ended and
                not (turn.released and turn.ended < query.began) for turn in self.turns[query.name]) and "a moving slot"

    def find_pauses_after_resume(self):
        """Finds pauses that `status` still shows after a successful resume."""
        for name, calls in self.calls.items():
            for query in calls:
                if query.paused and all(self.may_pause_until(name, pauser) < query.began
                                        for pauser in self.pause_sources(name)):
                    yield [*self.pause_sources(name), query], None

    def find_failed_steps(self):
        """Finds nested steps that did not run under the enclosing run's lock, although that run still held it."""
        for step in (call for call in self.record.calls if call.verb == "nested"):
            run, = self.turns[step.name]
            if (step.status, step.fence) != (0, run.fences[step.name]):
                is_last = run.lost is not None and (run.held_until or 0) < step.ended + run.ttl
                yield [run, step], step.status == 69 and self.explain_unreachable(step) or is_last and "lost lock"

    def find_overlaps(self):
        """Finds more holders than the limit allows, two holders of one slot, and processes that outlived their lock."""
        for name, turns in self.turns.items():
            holders = []
            for turn in sorted((other for other in turns if other.granted is not None), key=lambda it: it.granted):
                holders = [it for it in [*holders, turn] if (it.held_until or 0) > turn.granted]
                if any(self.waiter_knew_of_lease(turn, holder, name)
                       for holder in holders[:-1]) and self.exceeds_limit(holders):
                    yield holders, None
                elif self.exceeds_limit(holders):
                    excuses = [self.explain_overlap(holder, turn.granted) for holder in holders]
                    unexcused = [holder for holder, excuse in zip(holders, excuses) if not excuse]
                    yield holders, not self.exceeds_limit(unexcused) and next(filter(None, excuses))
                elif name in turn.crowded:
                    yield self.explain_flock_conflict(turn, name)

    @staticmethod
    def exceeds_limit(holders):
        slots, shares = [slot for holder in holders
                         for slot in holder.slots], sum(max(1, len(holder.slots)) for holder in holders)
        return any(shares > holder.limit for holder in holders) or len(set(slots)) < len(slots)

    def waiter_knew_of_lease(self, waiter, holder, name):
        """True if the store has told the waiter of a lease that still runs, and nobody else came between.
        The waiter must then stay out, even if the store loses its data."""
        if not holder.granted < waiter.began or waiter.granted >= holder.began + 0.98 * holder.ttl or any(
                turn is not waiter and turn.began < waiter.granted and holder.granted < turn.ended
                for turn in self.other_turns(holder, name)) or self.was_evicted(holder, {"break"}):
            return False
        return any(waiter.note in query.waiters and holder.fences[name] in query.holders and not self.faults_during(
            UNREACHABLE, [name], waiter.began, self.after_healthy_time(self.record.trip, (), name, query.ended))
            for query in self.calls[name])

    def explain_flock_conflict(self, turn, name):
        """Returns (entries, explanation) for a job that found its flock(1) file locked. Any concurrent run may be the
        owner. A command may legitimately outlive its lock if both vlock processes were killed."""
        runs = [other for other in self.turns[name]
                if other.kind in ("run", "step") and other.began < turn.granted and turn.began < other.ended]
        excuses = ("kill" if other is not turn and other.deed in ("both", "group") else
                   self.explain_overlap(other, turn.granted) for other in runs)
        return [turn], next(filter(None, excuses), None)

    def find_fences_out_of_order(self):
        """Finds grants whose fencing token is not greater than that of an earlier grant."""
        for name, turns in self.turns.items():
            granted = [other for other in turns if name in other.fences]
            for turn in granted:
                alone = turn.limit == 1 and turn.held_until and not self.explain_overlap(turn, turn.held_until) and \
                    not self.was_evicted(turn, {"stop"})
                before = turn.granted if alone and turn.lost is None else turn.began
                for other in granted:
                    if other is not turn and other.granted < before and other.fences[name] >= turn.fences[name]:
                        yield [other, turn], None
                        break

    def find_lost_locks(self):
        """Finds holders that lost their lock (status 79). A break, a stop, data loss or a long outage explains that."""
        for turn in self.record.turns:
            if turn.lost is not None:
                yield [turn], self.explain_lost_lock(turn)

    def explain_lost_lock(self, turn):
        evictions = [call for name in turn.names for call in self.calls[name] if call.verb in ("break", "stop")]
        if self.was_evicted(turn, {"break", "stop"}, turn.lost) or \
                not turn.fences and any(turn.began < call.ended and call.began < turn.lost for call in evictions):
            return "break or stop"
        if "--preempt" in turn.options and \
                any("--preempt" in other.options and other.began < turn.lost and turn.began < other.ended and
                    (turn.serial is None or other.serial > turn.serial or self.explain_forgotten_run(
                        turn.names[0], turn, turn.lost)) for other in self.other_turns(turn, turn.names[0])):
            return "break or stop"
        if self.store_may_have_lost(turn, turn.lost):
            return "lost data"
        if turn.kind == "acquire" and turn.granted is not None:
            return turn.lost >= turn.lease_until and "lease over"
        return self.may_have_missed_renewal(turn, turn.lost) and "outage"

    def find_refusals(self):
        """Finds clients that were refused although nobody held or waited for the lock, and runs that --once skipped
        although their period had no success."""
        for name, turns in self.turns.items():
            for turn in turns:
                if not self.was_refused(turn) or name != turn.names[0]:
                    continue
                earlier = [(other, each) for each in turn.names
                           for other in self.other_turns(turn, each) if other.began < turn.ended]
                jobs = [other
                        for other, each in earlier if each == name and self.has_job_option(other, name, {"--once"})]
                if REMOVED_MESSAGE in turn.said:
                    yield [turn], self.may_be_removed(turn) and "removed"
                elif turn.outcome == "already-done":
                    yield [turn], \
                        any(other.granted is not None and other.status != 3 and other.period[1] >= turn.period[0] and
                            not self.must_forget(name, other, turn) for other in jobs) and "done"
                elif len(turn.names) > 1 and \
                        (done := [other for other in jobs if other.ended < turn.began and self.success_blocks_run(
                            other, turn) and not self.explain_repeated_job(name, other, turn.ended)]):
                    # The job was already done, so it should not have waited for its other locks.
                    yield [done[0], turn], None
                elif turn.outcome == "superseded":
                    yield [turn], any(self.may_supersede(other, turn, name)
                                      for other, _ in reversed(earlier)) and "superseded"
                else:
                    waited = turn.ended >= turn.began + turn.wait - RECONNECT_GRACE
                    yield [turn], waited and (self.was_in_use(turn, reversed(earlier)) and "in use" or
                                              GRACE_MESSAGE in turn.said and self.may_wait_out_own_lost_grant(turn) and
                                              "paused")

    def may_be_removed(self, turn):
        return any((call.verb == "clear" or call.verb == "remove" and call.target == turn.note) and
                   call.began < turn.ended and turn.began < self.may_arrive_until(call)
                   for name in turn.names for call in self.calls[name])

    def may_supersede(self, other, turn, name):
        if turn.serial is not None:
            return (other.serial or 0) > turn.serial and not self.must_forget(name, other, turn)
        return ORDERING_OPTIONS & set(other.options) and self.may_occupy_lock_until(other, name) >= turn.began

    def holders_of_older_version(self, turn, name):
        """Returns the calls of the last release that `status` showed as the holder while this turn waited. Their
        fencing tokens are not recorded, so they are recognized by a token that no turn has."""
        known = {other.fences.get(name) for other in self.turns[name]}
        queries = [call for call in self.calls[name] if turn.note in call.waiters and set(call.holders) - known]
        return [call for call in self.calls[name] if call.verb == "foreign" and call.said == "released_vlock" and
                any(call.began < query.began and query.ended < call.ended for query in queries)]

    def was_in_use(self, turn, others):
        """True if another client or a pause explains the refusal. It does not if the lock became free, and stayed free,
        well before the wait ended."""
        outages = {fault.effect for fault in self.faults_during(UNREACHABLE, turn.names, turn.began, turn.ended)}
        ends = ((self.may_occupy_lock_until(other, name), other.ttl)
                for other, name in others if not self.is_waiter_parked_by_pause(other, turn, name))
        pauses = ((self.may_block_until(name, pauser), turn.ttl)
                  for name in turn.names for pauser in self.pause_sources(name)
                  if pauser.began < turn.ended and DURING_PAUSE not in turn.options)
        older = ((call.ended, turn.ttl) for name in turn.names for call in self.holders_of_older_version(turn, name))
        for until, ttl in itertools.chain(ends, pauses, older):
            # After a restart the server may have lost the holder, so a waiter waits until that lease would end.
            in_grace = OUTAGE in outages and GRACE_MESSAGE in turn.said
            extra_time = max(turn.ttl, ttl) if in_grace else turn.ttl if outages else CLAIM_SECONDS / 2
            deadline = turn.began + turn.wait
            if until >= turn.began and (until >= deadline or max(self.healthy_durations(UNREACHABLE | {
                    SLOT_MIGRATION}, turn.names, until, deadline)) < extra_time + self.request_time(True)):
                return True
        return False

    def may_wait_out_own_lost_grant(self, turn):
        """True if a failover may have lost this waiter's own grant before a replica acknowledged it. The waiter then
        cannot know who else got the lock, and waits for one more TTL."""
        deadline = turn.began + turn.wait
        return self.faults_during({FAILOVER}, turn.names, turn.began, deadline) and \
            any(max(self.healthy_durations(self.outage_effects | {SLOT_MIGRATION}, turn.names,
                                           max(fault.began, turn.began), deadline)) < turn.ttl + self.request_time(True)
                for fault in self.faults_during({OUTAGE}, turn.names, turn.began, deadline))

    def find_grants_after_release(self):
        """Finds grants that are still shown or used after a successful release or break."""
        for name, calls in self.calls.items():
            ends = [(call, call.fence) for call in calls if call.verb in ("release", "break") and call.status == 0]
            ends += [(other, other.fences[name])
                     for other in self.turns[name] if other.kind == "run" and other.released]
            sightings = collections.defaultdict(list)
            for call in calls:
                for fence in [call.fence] if call.verb in ("owned", "reacquire") and call.status == 0 else call.holders:
                    sightings[fence].append((call.began, call))
            for turn in self.turns[name]:
                if name in turn.fences and turn.held_until and turn.kind != "acquire":
                    sightings[turn.fences[name]].append((turn.held_until - turn.ttl - self.stalled_seconds(
                        turn.began, turn.held_until), turn))
            for end, fence in ends:
                if late := [sighting for at, sighting in sightings[fence] if at > end.ended]:
                    yield [end, late[0]], self.may_be_undone(name, end, fence) and "lost data"

    def may_be_undone(self, name, end, fence):
        """True if data loss may have undone this release or break. A holder also reclaims its lock after a restart if
        it has not yet learnt that another process ended its grant."""
        is_by_another = getattr(end, "verb", "") == "break" or any(
            turn.kind == "keeper" and turn.fences.get(name) == fence for turn in self.turns[name])
        return self.faults_during({FAILOVER, DATA_LOSS}, [name], end.began, end.ended) or \
            is_by_another and self.restarted_empty_soon_after(name, end.ended)

    def find_repeated_jobs(self):
        """Finds runs with --once that ran after a success in the same or a later period. A duration, as in --once 1h,
        never ends while the soak uses the lock."""
        for name in self.turns:
            for turn, earlier in self.runs_in_grant_order(name, {"--once"}):
                yield from self.least_explained_case(turn, ((other, self.explain_repeated_job(
                    name, other, turn.granted)) for other in earlier if self.success_blocks_run(other, turn)))

    @staticmethod
    def success_blocks_run(first, turn):
        return first.granted is not None and first.status == 0 and first.deed != "term" and \
            first.period[0] >= turn.period[1]

    def explain_repeated_job(self, name, success, at):
        return MAY_REPEAT_WARNING in success.said and not self.must_record_success(success) and "warning" or \
            self.explain_forgotten_run(name, success, at)

    def must_record_success(self, success):
        """True if the server restarted as the run ended, but came back in time for the run to record its success. A
        warning that the job may run again is then no excuse."""
        ended_at = success.held_until or success.granted
        losses = self.faults_during({DATA_LOSS}, success.names, self.earliest_last_renewal(success), success.ended)
        if not losses or self.store_may_have_lost(success, success.ended) or \
                self.was_evicted(success, {"break", "stop"}):
            return False
        needed = self.request_time(True) + RECLAIM_TRIPS * self.record.trip
        done = self.after_healthy_time(needed, self.outage_effects, success.names[0], ended_at)
        return done < ended_at + CONNECT_TIMEOUT and not self.may_have_missed_renewal(success, max(done, success.ended))

    def find_serials_out_of_order(self):
        """Finds runs that got the lock after a run with a greater --serial."""
        for name in self.turns:
            for turn, earlier in self.runs_in_grant_order(name, {"--serial"}):
                yield from self.least_explained_case(turn, ((other, SERIAL_LOST_WARNING in other.said and "warning" or
                                                             self.explain_forgotten_run(name, other, turn.granted))
                                                            for other in earlier if other.serial > turn.serial))

    def find_runs_out_of_order(self):
        """Finds runs with --latest and no serial that got the lock after a run that started later."""
        for name in self.turns:
            for turn, earlier in self.runs_in_grant_order(name, {"--latest", "--preempt"}):
                yield from self.least_explained_case(turn, (
                    (other, self.explain_forgotten_run(name, other, turn.granted) or
                     self.explain_start_order(turn, other.began - turn.started))
                    for other in earlier if turn.serial is None and other.began > turn.started))

    def explain_start_order(self, turn, seconds):
        """Excuses a run whose request may have been delayed by `seconds`: the store then sees its start as that much
        later."""
        outages = merged((max(fault.began, turn.began), min(fault.ended, turn.granted))
                         for fault in self.faults_during(self.outage_effects, turn.names, turn.began, turn.granted))
        seconds -= sum(b - a for a, b in outages) + FREEZE_SECONDS * (turn.deed == "freeze")
        return self.stalled_too_long(turn.began, turn.granted, seconds, self.record.trip + 2 * MAX_BACKOFF) and \
            "a request's delay"

    def find_overtaken_writers(self):
        """Finds readers that got the lock before a writer that `status` had shown ahead of them in the queue."""
        for name, turns in self.turns.items():
            by_note, seen = {turn.note: turn for turn in turns}, set()
            readers = [turn for turn in turns if turn.limit > 1 and turn.granted is not None]
            for query in self.calls[name] if readers else ():
                for place, writer in enumerate(map(by_note.get, query.waiters)):
                    if not writer or writer.limit > 1 or len(writer.names) > 1 or writer.deed in SIGNAL_SENT_BY:
                        continue
                    for reader in readers:
                        behind = reader.began > query.ended or reader.note in query.waiters[place + 1:]
                        if behind and self.has_overtaken(reader, writer, name) and (reader, writer) not in seen:
                            seen.add((reader, writer))
                            yield [writer, reader], self.explain_overtaking(name, writer.began, reader.granted)

    @staticmethod
    def has_overtaken(reader, writer, name):
        if name in writer.fences:
            return reader.fences[name] < writer.fences[name]
        return writer.outcome == "busy" and reader.granted < min(writer.began + writer.wait, writer.ended)

    def explain_overtaking(self, name, began, ended):
        """Returns why a waiter may have been skipped, such as a lost connection or a hand-off that it confirmed too
        late."""
        if self.faults_during(self.outage_effects | {SLOT_MIGRATION}, [name], began - self.request_time(True), ended):
            return "outage"
        known = {turn.fences.get(name) for turn in self.turns[name]}
        if any(call.verb in ("break", "stop") and call.fence not in known and began < call.ended and call.began < ended
               for call in self.calls[name]):
            return "break or stop"
        return self.stalled_too_long(began, ended, CLAIM_SECONDS / 2, self.request_time(False) + 0.1) and "stall"

    def steered_turns(self, verb):
        """Yields (call, turn) for each waiter that `vlock queue` has reported as promoted or as removed."""
        by_note = {turn.note: turn for turn in self.record.turns}
        return ((call, by_note[call.target]) for call in self.record.calls if call.verb == verb and call.status == 0)

    def find_revived_waiters(self):
        """Finds removed waiters that ran their command, or that `status` has shown in that queue again."""
        for call, turn in self.steered_turns("remove"):
            sightings = [it for it in self.calls[call.name] if it.began > call.ended and turn.note in it.waiters]
            if turn.granted is not None or sightings:
                yield [call, turn, *sightings[:1]], \
                    self.faults_during({FAILOVER, DATA_LOSS}, [call.name], call.began, turn.ended) and "lost data"

    def find_ignored_promotions(self):
        """Finds promoted waiters that `status` has then shown behind another waiter."""
        for call, turn in self.steered_turns("promote"):
            for query in self.calls[call.name]:
                if query.began > call.ended and turn.note in query.waiters[1:]:
                    yield [call, turn, query], self.explain_lost_place(call, turn, query)

    def explain_lost_place(self, promotion, turn, query):
        name = promotion.name
        if any(call.verb == "promote" and call is not promotion and call.began < query.ended and
               promotion.began < self.may_arrive_until(call) for call in self.calls[name]):
            return "a later promotion"
        if len(turn.names) > 1:
            return "began again"  # a run with -l takes a new place after it has lost its other lock
        if self.faults_during({FAILOVER, DATA_LOSS}, [name], promotion.began, query.ended):
            return "lost data"
        # A waiter that was skipped, or whose hand-off has lapsed, comes back with its earlier ticket.
        ahead = query.waiters[:query.waiters.index(turn.note)]
        began = min([promotion.began, *(other.began for other in self.turns[name] if other.note in ahead)])
        return self.explain_overtaking(name, began, query.ended)

    def may_be_stuck(self):
        """The names of locks with -t none whose release may have failed, or may have been forgotten."""
        for turn in self.record.turns:
            span = turn.names, turn.began, turn.ended
            if turn.ttl == math.inf and (self.faults_during({FAILOVER, DATA_LOSS}, *span) or not turn.released and (
                    self.faults_during(self.outage_effects | {SLOT_MIGRATION}, *span) or
                    self.stalled_too_long(turn.began, turn.ended, CLAIM_SECONDS, self.request_time(True)))):
                yield turn.names[0]

    def find_leftovers(self):
        """Finds held locks, keys without an expiry, and processes that remain after the soak has ended."""
        stuck, paused = list(self.may_be_stuck()), self.may_stay_paused()
        for what, names in ("held", self.record.still_held), ("without expiry", self.record.endless_keys):
            for name in names:
                yield [f"{name} is {what}", *self.turns.get(name, [])[-3:]], \
                    any(it in name for it in stuck) and "-t none in an outage" or \
                    what == "held" and name in paused and "not resumed"
        for process in self.record.processes:
            yield [f"still runs: {process}"], None

    def find_unexpected_statuses(self):
        """Finds hangs and unexpected exit statuses, such as 69 (unreachable) while the store was healthy."""
        for entry in self.record.turns + self.record.calls:
            verb, deed = getattr(entry, "verb", None) or entry.kind, getattr(entry, "deed", "")
            signals = [SIGNAL_SENT_BY[deed]] if deed in SIGNAL_SENT_BY else []
            if verb == "nested" or entry.status in EXPECTED_STATUSES[verb]:
                continue
            if verb in ("promote", "remove", "clear") and entry.status == 64:
                yield [entry], self.explain_refused_steering(entry)
            elif entry.status == 69:
                yield [entry], self.explain_unreachable(entry)
            elif verb in ("pause", "resume"):
                yield [entry], self.explain_failed_pause_or_resume(entry)
            elif entry.status == 78 and deed == "late":
                # Its password came too late.
                yield [entry], self.stalled_seconds(entry.began, entry.ended) > REPLY_TIMEOUT and "stall"
            elif not any(entry.status in (-n, 128 + n) for n in signals):
                yield [entry], None

    def explain_refused_steering(self, call):
        turns = [turn for turn in self.turns[call.name] if turn.began < call.ended]
        return call.verb == "promote" and any(turn.limit > 1 for turn in turns) and "shared"

    def explain_failed_pause_or_resume(self, call):
        """Returns why the call may have failed. A resume may be refused only while a run with --during-pause holds the
        lock, and a pause only after its -w has run out."""
        turns = [(turn, name) for name in call.names for turn in self.turns.get(name, ()) if turn.began < call.ended]
        if call.status == EXIT_NO_MATCH and not call.name:
            return self.faults_during(self.loss_effects, call.names, min(turn.began for turn, _ in turns),
                                      call.ended) and "lost data"
        if call.status != 75 or call.verb == "pause" and call.ended < call.began + CONNECT_TIMEOUT - RECONNECT_GRACE:
            return None
        if call.verb == "pause" and self.faults_during({IN_RESTART_GRACE}, call.names,
                                                       call.began + CONNECT_TIMEOUT - RECONNECT_GRACE, call.ended):
            return "a young server"
        if call.verb == "pause" and GRACE_MESSAGE in call.said and \
                self.faults_during({FAILOVER}, call.names, call.began, call.ended):
            return "paused"  # see may_wait_out_own_lost_grant()
        return any((call.verb == "pause" or DURING_PAUSE in turn.options) and
                   self.may_occupy_lock_until(turn, name) >= call.began for turn, name in turns) and "in use"

    def explain_unreachable(self, entry):
        """Returns why status 69 (unreachable) is justified, if it is. An outage must have lasted until too little time
        was left for a request. A stall, an unresponsive server or a broken connection counts only if the client used up
        its timeout. No client may give up before its -w has run out, except `vlock stop`, whose -w starts after its
        request."""
        if isinstance(entry, Call) and len(entry.names) > 1 and entry.said_at:
            # A pause or resume reports a lock that has failed at once, and goes on with the others.
            entry = dataclasses.replace(entry, ended=entry.said_at)
        names, wait = [entry.name] if isinstance(entry, Call) else entry.names, entry.wait
        limit, needed = wait if 0 < wait < math.inf else REPLY_TIMEOUT, self.request_time(True)
        earliest = STOP_WAIT if getattr(entry, "verb", None) == "stop" else limit
        timed_out, gave_up = entry.ended >= entry.began + earliest - RECONNECT_GRACE, \
            min(entry.ended, entry.began + limit)
        if 0 < wait < math.inf and not timed_out:
            return None
        effects = self.outage_effects if timed_out else self.outage_effects - {UNRESPONSIVE, DISCONNECT}
        effects = effects | {SLOT_MIGRATION} if timed_out or not wait else effects
        if self.faults_during(effects, names, entry.began, entry.ended) and (
                self.faults_during(effects, names, gave_up, entry.ended) or
                [*self.healthy_durations(effects, names, entry.began, gave_up)][-1] < needed):
            return "outage"
        if not timed_out:
            return None
        if self.record.sure and wait and entry.names and "replica" in entry.said and \
                self.may_be_granted_at(entry, gave_up):
            return "a grant too late for the replicas"
        return self.stalled_too_long(max(entry.began, gave_up - REPLY_TIMEOUT), entry.ended,
                                     min(earliest, REPLY_TIMEOUT), needed) and "stall"

    def may_be_granted_at(self, turn, deadline):
        """True if the lock may have been granted just before the deadline, because other clients or this turn's other
        locks delayed it."""
        free = max([turn.began, *(self.may_occupy_lock_until(other, name) for name in turn.names
                                  for other in self.other_turns(turn, name) if other.began < deadline),
                    *(self.may_block_until(name, pauser) for name in turn.names
                      for pauser in self.pause_sources(name))])
        requests = 2 * len(turn.names) - 1  # a run with -l may acquire its first lock twice
        return free >= deadline or \
            deadline - free - self.stalled_seconds(free, deadline) < requests * self.request_time(True)


RULES = {"overlaps": Judge.find_overlaps, "fences out of order": Judge.find_fences_out_of_order,
         "false losses": Judge.find_lost_locks, "false refusals": Judge.find_refusals,
         "revived grants": Judge.find_grants_after_release, "repeated jobs": Judge.find_repeated_jobs,
         "smaller serials": Judge.find_serials_out_of_order, "older runs": Judge.find_runs_out_of_order,
         "broken pauses": Judge.find_broken_pauses, "revived pauses": Judge.find_pauses_after_resume,
         "failed steps": Judge.find_failed_steps, "passed writers": Judge.find_overtaken_writers,
         "revived waiters": Judge.find_revived_waiters, "ignored promotions": Judge.find_ignored_promotions,
         "leftovers": Judge.find_leftovers, "failures": Judge.find_unexpected_statuses}


@dataclasses.dataclass
class Verdict:
    findings: dict   # for each rule a list of findings, each of which is a list of entries
    explained: dict  # for each rule, how often each explanation was needed
    calls: float     # the share of the calls and turns that was judged
    time: float      # the share of the soak's duration that was judged

    @property
    def is_blind(self):
        return min(self.calls, self.time) < LEAST_SHARE


def verdict(record):
    """Applies each rule twice: first ignoring the machine's stalls, then allowing for them. A case that fails both
    passes is a finding. A case that only a stall explains counts as not judged."""
    strict, lenient = Judge(dataclasses.replace(record, stalls=[])), Judge(record)
    findings, explained, excused = {}, {}, set()
    for title, rule in RULES.items():
        cases = list(rule(strict))
        unexplained = [entries for entries, why in cases if not why]
        findings[title] = [entries for entries, why in rule(lenient) if not why] if unexplained else []
        explained[title] = collections.Counter(why for _, why in cases if why) + \
            collections.Counter(stall=len(unexplained) - len(findings[title]))
        excused |= {id(entry) for case in unexplained
                    for entry in case} - {id(entry) for case in findings[title] for entry in case}

    def is_judged(began, ended):
        began = min(began, ended - 1)
        return lenient.stalled_seconds(began, ended) <= MAX_STALLED_FRACTION * (ended - began)
    calls = record.turns + record.calls
    seconds = range(int(min(call.began for call in calls)), math.ceil(max(call.ended for call in calls))) \
        if calls else ()
    return Verdict(findings, explained, sum(id(call) not in excused and is_judged(call.began, call.ended)
                                            for call in calls) / max(len(calls), 1),
                   sum(is_judged(it, it + 1) for it in seconds) / max(len(seconds), 1))
