#!/usr/bin/env python3
"""oracle.py ASKER URL SEED STEPS [jobs|pauses]: a model-based test. It sends random requests to a real store through
asker.c, and compares each answer, and the lock's state after each step, with a model.

`jobs` adds results, skips, --once, --tries, --latest, --serial, --preempt, --hold-for, stops, forget and `vlock queue`,
and also compares the history and its events. `pauses` further adds pauses by operators, failures and releases, runs
during them, resumes, and --pause-unless-done.
On a server, the foreign client connects to VLOCK_TEST_SOCKET.

The steps depend on SEED alone, so two stores that pass have given the same answers. Each episode of steps uses a new
lock. Leases last for an hour, and a step expires one by resetting it to a millisecond. But an unconfirmed hand-off
expires in real time, so an episode that fails on a slow machine is repeated. After a second of hand-offs, a server
leaves the lock free for foreign clients. The model lacks that, so each step postpones it by an hour."""
import collections
import json
import os
import pwd
import random
import subprocess
import sys
import time

UNLIMITED = 2**32 - 1
MINUTE_MS, HOUR_MS, DAY_MS = 60000, 3600000, 86400000
MIN_CLAIM_SECONDS = 0.1
STEPS_PER_EPISODE, MAX_ATTEMPTS, MAX_CLIENTS = 100, 25, 12
OPERATOR_CONNECTION, FOREIGN_CONNECTION = 30, 31  # connection numbers that no ordinary client uses
ALREADY_DONE, SUPERSEDED, REMOVED = 1, 2, 3
STEERING = "promote", "remove", "clear"  # the actions of struct steer
MANUAL_PAUSE_PID, FAILURE_PAUSE_PID = 2**31 - 1, 2**31 - 2  # the reserved PIDs that mark a token as a pause
EVENTS_KEPT, FAILURES_KEPT, USER_BACKFILL_EVENTS = 20, 10, 4
OWN_USER = pwd.getpwuid(os.geteuid()).pw_name


class Mismatch(Exception):
    pass


def expect(what, got, expected):
    if got != expected:
        raise Mismatch(f"{what}: the store says {got}, the rule says {expected}")


def new_id():
    return os.urandom(16).hex()


def wall_ms():
    return time.time_ns() // 1000000


class ExpectedTime:
    """Compares equal to any timestamp within the current step. After the first match, it equals only that timestamp."""
    step_began_ms = 0

    def __init__(self):
        self.earliest, self.reported = ExpectedTime.step_began_ms - 1, None

    def __eq__(self, reported):
        if self.reported is None and self.earliest <= reported <= wall_ms() + 1:
            self.reported = reported
        return reported == self.reported

    def __repr__(self):
        return f"{self.reported or f'{self.earliest} or a little later'}"


class LaterTime:
    """Compares equal to any timestamp from `earliest` until now: a store may notice an expiry late."""

    def __init__(self, earliest):
        self.earliest = earliest

    def __eq__(self, reported):
        return self.earliest <= reported <= wall_ms() + 1


class Client:
    """One attempt to acquire the lock, and its grant if it succeeds."""

    def __init__(self, serial, connection, limit, **options):
        self.connection, self.limit, self.options = connection, limit, options
        self.id = new_id()
        note = "vlock%20pause" if "ahead" in options else f"c{serial}"
        self.token = f"vl1:{new_id()}:1:{serial}:host:{note}"
        self.name = f"vl1:{0:032}:1:{serial}:host:{note}"
        self.held_limit = self.slot = self.fence = self.since = None  # set while the client holds the lock
        self.listens = self.confirmed = self.stopped = self.has_result = False
        self.superseded_by = None
        self.underlying_pause = None  # the pause that continues when this client's grant ends
        self.armed_pause = None  # with --pause-unless-done: the pause that begins unless the lock is released

    def __repr__(self):
        return self.token.rsplit(":", 1)[-1]

    def name_and_serial(self):
        return self.name, self.options.get("serial")

    def has_same_serial(self, other):
        return "serial" in self.options and self.options["serial"] == other.options.get("serial")

    def supersedes(self, other):
        own, theirs = self.options.get("serial"), other.options.get("serial")
        if None not in (own, theirs):
            return own > theirs
        return self.options["began_ms"] > other.options["began_ms"]


class Pause(Client):
    """A pause, modelled as an exclusive holder that takes over a client's grant."""

    def __init__(self, serial, pid, ttl_ms):
        super().__init__(serial, None, 1)
        who = f"1:{pid}:host:paused%20by%20p{serial}"
        self.token, self.name = f"vl1:{new_id()}:{who}", f"vl1:{0:032}:{who}"
        self.held_limit, self.slot, self.ttl_ms = 1, 0, ttl_ms
        self.confirmed = self.has_result = True


class LockModel:
    """The expected holders and waiters of the lock, independent of how a store represents them."""

    def __init__(self):
        self.holders, self.queue = [], []

    def has_room_for(self, client):
        return len(self.holders) < min([client.limit] + [holder.held_limit for holder in self.holders])

    def admit(self, client, limit):
        taken = {holder.slot for holder in self.holders if holder is not client}
        client.held_limit = limit
        client.slot = 0 if limit in (1, UNLIMITED) else min(set(range(1, len(taken) + 2)) - taken)
        if client not in self.holders:
            self.holders.append(client)
            client.since = ExpectedTime()

    def admit_waiters(self):
        """Admits waiters from the head of the queue while there is room. A free lock is first handed off as
        exclusive."""
        while self.queue and self.has_room_for(self.queue[0]):
            first = self.queue.pop(0)
            self.admit(first, first.limit if self.holders else 1)

    def current_pause(self):
        return next((holder for holder in self.holders if isinstance(holder, Pause)), None)

    def acquire(self, client):
        self.admit_waiters()
        if client in self.holders:
            if client.held_limit != client.limit:
                self.admit(client, client.limit)
        elif "during" in client.options and self.current_pause():
            client.underlying_pause = self.holders.pop()
            self.remove(client)
            self.admit(client, 1)
        elif not self.queue and self.has_room_for(client):
            self.admit(client, client.limit)
        else:
            if client.options.get("waits") and client not in self.queue:
                self.queue.insert(0 if "ahead" in client.options else len(self.queue), client)
            return "HELD"
        client.confirmed = True
        self.admit_waiters()
        return "DONE"

    def is_shared(self):
        return any(one.held_limit > 1 for one in self.holders) or any(one.limit > 1 for one in self.queue)

    def promote(self, client):
        ahead = self.queue[:self.queue.index(client)]
        self.queue.remove(client)
        self.queue.insert(max((at + 1 for at, one in enumerate(ahead) if "ahead" in one.options), default=0), client)

    def remove(self, client):
        for clients in self.holders, self.queue:
            if client in clients:
                clients.remove(client)


class EventsModel:
    """What `vlock history` must show. An event is a list, as asker.c prints it."""
    KIND, FENCE, WHO, STATUS, OUTCOME, UNSEEN, USER, ENDED, STEP, SUPERSEDED = range(10)

    def __init__(self):
        self.reported, self.new, self.unseen = [], [], 0  # the oldest first
        self.deaths = []  # deaths of holders, which a store may delay recording until its next event
        self.may_have_user = set()
        self.step_statuses = {}  # of the last failed step, by the fence of its grant

    def add(self, kind, fence, name, user=OWN_USER, status=-1, outcome="", superseded=False):
        step = self.step_statuses.get(fence, 0) if kind in ("acquire", "died") else 0
        self.new.append([kind, fence, name, status, outcome, 0, user, ExpectedTime(), step, int(superseded)])

    def record_death(self, client):
        self.add("died", client.fence, client.name, "")
        self.deaths.append(self.new.pop())

    def backfill_user(self, client):
        self.may_have_user.add(client.name)
        for event in (self.reported + self.deaths)[-USER_BACKFILL_EVENTS:]:
            if event[self.WHO] == client.name and event not in self.deaths:
                event[self.USER] = OWN_USER

    def is_failure(self, event):
        if event[self.SUPERSEDED]:
            return False
        return event[self.KIND] == "died" or event[self.STEP] or event[self.OUTCOME] and (
            event[self.STATUS], event[self.OUTCOME]) != (0, "done")

    def fail_superseded_run(self, client, kind, status=-1, outcome=""):
        """The run's event stays in its place, if the store still has it."""
        for event in self.reported[-EVENTS_KEPT:]:
            if event[self.FENCE] == client.fence and event[self.SUPERSEDED]:
                event[self.KIND], event[self.STATUS], event[self.OUTCOME] = kind, status, outcome
                event[self.ENDED], event[self.SUPERSEDED] = LaterTime(event[self.ENDED].reported), 0

    def failures_in_period(self, options):
        """Counts the failures that use a try. No period begins or ends within an episode, and a failure also
        counts for each earlier period."""
        if options.get("begins_ms", 0) > wall_ms():
            return 0
        events = self.reported + self.new
        older = [event for event in events[:-EVENTS_KEPT] if self.is_failure(event)][-FAILURES_KEPT:]
        return sum(bool(self.is_failure(event)) and event[self.OUTCOME] != "not-started"
                   for event in older + events[-EVENTS_KEPT:] + self.deaths)

    def has_old_failure(self):
        """A death counts at once, because one store may record it a request later than another."""
        return any(self.is_failure(event) for event in (self.reported + self.deaths)[:-EVENTS_KEPT])

    def compare(self, peek):
        noted = [death for got in peek["events"][::-1] for death in self.deaths if death[:3] == got[:3]]
        self.deaths = [death for death in self.deaths if death not in noted]
        expect("deaths without an event", sorted(peek["unnoted"]), sorted(death[1:3] for death in self.deaths))
        if self.new:
            expect("deaths that a later event has passed over", self.deaths, [])
        for event in noted + self.new:
            if event[self.KIND] not in STEERING:
                event[self.UNSEEN], self.unseen = self.unseen, 0
            self.reported.append(event)
        self.new, newest = [], self.reported[::-1]
        old_failures = [at for at, event in enumerate(newest) if at >= EVENTS_KEPT and self.is_failure(event)]
        kept = list(range(min(len(newest), EVENTS_KEPT))) + old_failures[:FAILURES_KEPT]
        for got, at, older in zip(peek["events"], kept, kept[1:] + [None]):
            event = newest[at]
            if event[self.WHO] in self.may_have_user and got[self.USER]:
                event[self.USER] = OWN_USER
            expect(f"event {at}", got, event + [older - at - 1 if older else 0])
        expect("events, unseen, damaged", (len(peek["events"]), peek["unseen"], peek["damaged"]),
               (len(kept), self.unseen, 0))


class HistoryModel:
    """The expected job history: what `status` shows of past runs, and what decides whether later runs are skipped."""

    def __init__(self):
        self.last = self.ended = None
        self.unrecorded = []  # the clients whose grant has ended without a result since the last result
        self.successes, self.once_successes = [], []  # the clients that have succeeded, and those of them with --once
        self.possible_blockers = [""]  # the holders that the store may name as the cause of the last skip
        # The last holder with --latest, and the holder with the greatest serial.
        self.last_latest_holder = self.greatest_serial_holder = None
        self.expected_fields = {"skips": 0, "skip_ms": 0, "held_back_ms": 0, "superseded_ms": 0, "superseder": ""}
        self.dead, self.due_ms = None, 0
        self.failed_step = None  # the holder under which a step has failed last
        self.events = EventsModel()

    def record_result(self, client, status, outcome, by="", superseded=False):
        if not client.has_result:
            client.has_result = True
            self.last, self.ended = [status, outcome, client.fence, client.name, by, client.since], ExpectedTime()
            self.unrecorded, self.dead = [], None
            self.events.add("run", client.fence, client.name, "" if by else OWN_USER, status, outcome, superseded)
            if (status, outcome) == (0, "done"):
                self.successes.append(client)
            if (status, outcome) == (0, "done") and "once_ms" in client.options:
                self.once_successes.append(client)
                self.due_ms = client.options["ends_ms"] if client.options.get("scheduled") else 0

    def compare_failed_step(self, got, holders, former_clients):
        """A failed step may be dropped once a later holder has ended, and must be after an exclusive one."""
        client = self.failed_step
        if not client or any(one.confirmed and one.limit == 1 and one.fence > client.fence for one in former_clients):
            return expect("the failed step", got[0], 0)
        is_open = client in holders and not client.has_result
        if got[0] or is_open and client.limit == 1:
            expect("the failed step", got[:2], [self.events.step_statuses[client.fence], client.fence])
        if got[0] and (is_open or client.limit == 1 and not any(one.limit > 1 for one in holders)):
            expect("whether the failed step's grant is over", got[3], int(not is_open))
        if got[0] and is_open:
            expect("the holder of the failed step", got[2], client.name)

    def record_skip(self, holders):
        self.expected_fields.update(skips=self.expected_fields["skips"] + 1, skip_ms=ExpectedTime())
        self.possible_blockers = ["" if holder.stopped else holder.name for holder in holders]
        if not any(holder.held_limit == 1 or holder.confirmed and not holder.has_result for holder in holders):
            self.possible_blockers.append("")  # a server may not know the names of the other holders of a shared lock

    def record_latest_grant(self, client):
        self.last_latest_holder = client
        if "serial" in client.options:
            self.greatest_serial_holder = client  # a client with a smaller serial would have been declined

    def success_blocks_run(self, client):
        """True if --once must skip this client. No --once duration ends within an episode."""
        own, others = client.options, [one.options for one in self.once_successes]
        if "once_ms" not in own or not others:
            return False
        if "begins_ms" not in own:
            return True
        by = "begins_ms" if own["is_hour"] else "date"
        return (any(by in theirs and theirs[by] >= own[by] for theirs in others) or
                "begins_ms" not in others[-1] and own["begins_ms"] <= wall_ms())

    def superseding_grants(self, client):
        """Returns [(name, serial)] of the earlier grant that supersedes this client, or an empty list."""
        if self.last_latest_holder and self.last_latest_holder.supersedes(client):
            return [self.last_latest_holder.name_and_serial()]
        is_behind = self.greatest_serial_holder and \
            self.greatest_serial_holder.options["serial"] > client.options.get("serial", 2**53)
        return [("", self.greatest_serial_holder.options["serial"])] if is_behind else []

    def once_until_ms(self):
        last = self.once_successes and self.once_successes[-1]
        return last.options.get("ends_ms") or last.since.reported + last.options["once_ms"] if last else 0

    def compare(self, peek):
        self.events.compare(peek)
        expect("the last run", peek["last"], self.last)
        if self.last:
            expect("the end of the last run", peek["last"][-1] + peek["duration_ms"], self.ended)
        for fact, expected in self.expected_fields.items():
            expect(fact, peek[fact], expected)
        if peek["behind"] not in self.possible_blockers:
            expect("behind", peek["behind"], self.possible_blockers)
        expect("the last success", peek["success_ms"], max((one.since.reported for one in self.successes), default=0))
        expect("once_until_ms", peek["once_until_ms"], self.once_until_ms())
        expect("when a success is due", peek["due_ms"], self.due_ms)
        expect("the last WHEN", peek["when"], self.once_successes[-1].options["when"] if self.once_successes else "")
        expect("the serial", peek["greatest"], self.greatest_serial_holder and
               self.greatest_serial_holder.options["serial"])
        expect("who died", peek["died"], self.dead and [self.dead.name, self.dead.since])
        if not self.unrecorded:
            expect("stale", peek["stale"], 0)
        elif any(client.confirmed and client.fence > (self.last or [0, 0, 0])[2] for client in self.unrecorded):
            expect("stale", peek["stale"], 1)


class Store:
    """The store under test, and a foreign client that locks with a plain SET NX."""

    def __init__(self, asker, url, writes_events):
        self.writes_events = writes_events
        self.process = subprocess.Popen([asker, url], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.key, self.log, self.server = None, [], None
        if not url.startswith("local:"):
            import redis
            self.server = redis.Redis(unix_socket_path=os.environ["VLOCK_TEST_SOCKET"])

    def ask(self, connection, verb, **fields):
        fields.setdefault("events", int(self.writes_events))
        words = " ".join(f"{name}={value}" for name, value in fields.items() if value is not None)
        request = f"{connection} {self.key} {verb} {words}"
        print(request, file=self.process.stdin, flush=True)
        reply = self.process.stdout.readline()
        self.log.append((request, reply.strip()))
        if not reply:
            sys.exit(f"asker has ended with {self.process.wait()} at: {request}")
        return json.loads(reply)

    def close(self, connection):
        self.ask(connection, "close")
        if self.server:  # after two PINGs, the server has certainly noticed the closed connection
            self.server.ping()
            self.server.ping()

    def postpone_foreign_window(self):
        fence = f"{{{self.key}}}:vlock:fence"
        if self.server and self.server.hexists(fence, "handing"):
            self.server.hset(fence, "handing", wall_ms() + HOUR_MS)

    def foreign_acquire(self, token):
        """Locks with SET NX. The local store has no foreign clients, so there an acquire with a foreign token stands
        in."""
        if not self.server:
            return self.ask(FOREIGN_CONNECTION, "acquire", token=token, id=new_id(), ttl_ms=HOUR_MS)["outcome"]
        self.log.append((f"# SET {self.key} {token} NX PX {HOUR_MS}", ""))
        return "DONE" if self.server.set(self.key, token, nx=True, px=HOUR_MS) else "HELD"

    def foreign_release(self, token):
        if self.server:
            self.log.append((f"# DEL {self.key}", ""))
            self.server.delete(self.key)
        else:
            self.ask(FOREIGN_CONNECTION, "release", token=token)


class Episode:
    """A series of random steps on one lock. Each step_ method returns a false value if its step is not possible now."""

    def __init__(self, store, seed, jobs):
        self.store, self.rand, self.jobs = store, random.Random(seed), jobs
        self.model, self.history, self.coverage = LockModel(), HistoryModel(), collections.Counter()
        self.serial, self.last_fence, self.former_clients, self.dead = 0, 0, [], set()
        self.limits = self.rand.choice([[1, 2, 3, 4, UNLIMITED], [1, UNLIMITED, UNLIMITED, UNLIMITED], [3],
                                        [2, 3, 5, 5, UNLIMITED, UNLIMITED]])
        if jobs:
            self.limits = self.rand.choice([[1], [1], self.limits])
        self.foreign = Client(0, None, 1)
        self.foreign.token, self.foreign.fence = "foreign", 0
        self.operator = Client(999, OPERATOR_CONNECTION, 1)
        self.wall_ms, self.boot_ms = wall_ms(), time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000000
        self.once_is_hourly, self.serial_base = self.rand.random() < 0.5, self.rand.choice([0, 2**53 - 100])
        self.answer = None  # the store's answer to the last acquire
        # In some episodes few runs fail, so that the last failure becomes older than the kept events.
        self.rarely_fails = jobs and self.rand.random() < 0.2

    # ---- helpers

    def pick_client(self, clients, predicate=lambda client: True):
        clients = [client for client in clients if client is not self.foreign and predicate(client)]
        return self.rand.choice(clients) if clients else None

    def pick_holder(self):
        return self.pick_client(self.model.holders,
                                lambda one: one.confirmed and not one.stopped and one is not self.model.current_pause())

    def send(self, client, verb, expected, **fields):
        """Sends the request. Now and then its reply is lost, and the client sends it again."""
        connection = OPERATOR_CONNECTION if client.connection is None or "id" not in fields else client.connection
        answer = self.store.ask(connection, verb, token=client.token, **fields)
        expect(f"{verb} by {client}", answer["outcome"], expected)
        if expected == "LOST" and verb in ("renew", "release"):
            self.history.events.backfill_user(client)
        if self.rand.random() < 0.15 and not answer["declined"]:
            self.coverage["lost replies"] += 1
            again = self.store.ask(connection, verb, token=client.token, **fields)
            if verb == "acquire" and expected == "DONE":
                for field in "outcome", "fence", "slot":
                    expect(f"{field} of the second copy", again[field], answer[field])
        return answer

    def remove_client(self, client):
        """Removes the client from the model's holders and queue. The caller calls admit_waiters() if a hand-off is
        due."""
        if client in self.model.holders and not client.has_result:
            self.history.unrecorded.append(client)
        self.model.remove(client)
        self.former_clients.append(client)
        self.disconnect(client)
        if client.underlying_pause:
            client.underlying_pause.fence, client.underlying_pause.since = client.fence, client.since
            self.model.holders.append(client.underlying_pause)

    def record_event(self, kind, client, by=None):
        self.history.events.add(kind, client.fence, (by or self.operator).name)

    def disconnect(self, client):
        if client.connection is not None:
            self.store.close(client.connection)
        client.connection = None

    def latest_waiters(self, excluded):
        return [client for client in self.model.holders + self.model.queue if "latest" in client.options and
                not client.confirmed and not client.superseded_by and client is not excluded]

    def predict_decline(self, client):
        """Returns why the acquire must be declined, or 0, and each (name, serial) that the store may give as the
        superseder."""
        if client.confirmed:
            return 0, []
        if self.history.success_blocks_run(client):
            return ALREADY_DONE, []
        if "latest" not in client.options:
            return 0, []
        waiters = [client.superseded_by] if client.superseded_by else [
            one for one in self.latest_waiters(client) if one.supersedes(client)]
        superseders = [one.name_and_serial() for one in waiters] + self.history.superseding_grants(client)
        return SUPERSEDED if superseders else 0, superseders

    def check_decline(self, client, answer, superseders):
        if answer["declined"] == SUPERSEDED:
            if (answer["holder"], answer["serial"]) not in superseders:
                expect(f"who supersedes {client}", (answer["holder"], answer["serial"]), superseders)
            self.history.expected_fields.update(superseded_ms=ExpectedTime(), superseder=answer["holder"])
            self.coverage["superseded" if client.superseded_by else "outranked"] += 1
        else:
            began_ms = self.history.once_successes[-1].since.reported
            expect(f"the success that holds {client} back", answer["since_ms"], began_ms)
            self.history.expected_fields.update(held_back_ms=ExpectedTime())
            if "begins_ms" not in client.options:
                expect("its end, less once_left_ms", began_ms + client.options["once_ms"] - answer["once_left_ms"],
                       ExpectedTime())
            self.coverage["already done"] += 1
        client.has_result = True  # a declined client that passes its hand-off on does not change the history
        had_place = client in self.model.holders + self.model.queue
        self.remove_client(client)
        if had_place:
            self.model.admit_waiters()

    def check_tries(self, client, answer):
        failures = self.history.events.failures_in_period(client.options)
        expect(f"the failures for {client}", min(answer["failures"], FAILURES_KEPT), min(failures, FAILURES_KEPT))
        expect(f"no try left for {client}", answer["no_try"], failures >= client.options["tries"])
        self.coverage["no try left" if answer["no_try"] else "further tries" if failures else "first tries"] += 1

    def acquire(self, client):
        declined, superseders = self.predict_decline(client)
        expected = "HELD" if declined else self.model.acquire(client)
        if expected == "HELD" and not declined and "skips" in client.options:
            self.history.record_skip(self.model.holders)
        answer = self.answer = self.send(client, "acquire", expected, id=client.id, ttl_ms=HOUR_MS, limit=client.limit,
                                         **client.options)
        expect(f"declined for {client}", answer["declined"], declined)
        if "tries" in client.options and not declined:
            self.check_tries(client, answer)
        if expected == "DONE":
            self.coverage["shares" if client.limit > 1 else "plain grants"] += 1
            expect(f"the share of {client}", (answer["holder"], answer["share_limit"], answer["slot"]),
                   (client.token, client.limit, client.slot))
            if answer["fence"] != client.fence:  # a hand-off that is confirmed as a share gets a new fencing token
                self.record_fence(client, answer["fence"])
            if "latest" in client.options:
                self.history.record_latest_grant(client)
            if client.options.get("scheduled"):
                self.history.due_ms = min(self.history.due_ms or 2**53, client.options["begins_ms"])
        elif declined:
            self.check_decline(client, answer, superseders)
        elif client not in self.model.queue:
            self.remove_client(client)
        elif not client.listens:  # ask again, because a server counts a waiter as alive only from its second request on
            client.listens = True
            self.acquire(client)
        return expected

    def new_client(self, limit, **options):
        self.serial += 1
        used = {client.connection for client in self.model.holders + self.model.queue}
        return Client(self.serial, min(set(range(OPERATOR_CONNECTION)) - used), limit, **options)

    def new_pause(self, pid):
        """Returns a pause with a unique number of hours, so that its TTL identifies it."""
        self.serial += 1
        return Pause(self.serial, pid, (self.rand.randrange(3) * 200 + self.serial + 1) * HOUR_MS)

    def maybe_add_pause_unless_done(self, client):
        if self.jobs == "pauses" and client.limit == 1 and "once_ms" not in client.options and self.rand.random() < 0.4:
            client.armed_pause = self.new_pause(FAILURE_PAUSE_PID)
            client.options.update(unless=client.armed_pause.token, unless_ms=client.armed_pause.ttl_ms)
        return client

    def leave_armed_pause(self, client, how):
        if client.armed_pause and client.confirmed:
            self.coverage[f"armed {how}"] += 1
            self.coverage["two pauses beneath a run"] += bool(client.underlying_pause)
            client.underlying_pause = max(filter(None, (client.underlying_pause, client.armed_pause)),
                                          key=lambda pause: pause.ttl_ms)

    def trigger_hand_off(self):
        """Sends an acquire, because a store notices an expiry or a dead waiter only at the next request."""
        waiter = self.pick_client(self.model.queue, lambda client: not self.predict_decline(client)[0])
        if not waiter or self.rand.random() < 0.4:
            waiter = self.new_client(self.rand.choice(self.limits), waits=1)
        self.acquire(waiter)

    def expire(self, client):
        self.store.ask(OPERATOR_CONNECTION, "reset", token=client.token, ttl_ms=1)
        time.sleep(0.004)
        if client.confirmed and not client.has_result:
            self.history.dead = client
            self.coverage["died"] += 1
            self.coverage["died during a pause"] += bool(client.underlying_pause)
            self.history.events.record_death(client)
        self.leave_armed_pause(client, "leases that end")
        self.remove_client(client)
        self.trigger_hand_off()

    def compare(self):
        peek = self.store.ask(OPERATOR_CONNECTION, "peek")
        holders = self.model.holders
        expect("the holders",
               [(one["token"].startswith("vlock:stopping:") or one["token"], one["limit"], one["slot"])
                for one in peek["holders"]],
               [(client.stopped or client.token, client.held_limit, client.slot) for client in holders])
        expect("the waiters",
               [(one["token"], one["limit"]) for one in peek["waiters"] if one["token"] not in self.dead],
               [(client.token, client.limit) for client in self.model.queue])
        expect("the smallest limit", peek["limit"], min((client.held_limit for client in holders), default=0))
        self.compare_fences([(client, holder["fence"]) for client, holder in zip(holders, peek["holders"])
                             if client is not self.foreign and not client.stopped])
        if self.jobs:
            expect("since when they hold", [one["since_ms"] for client, one in zip(holders, peek["holders"])
                                            if not client.stopped], [one.since for one in holders if not one.stopped])
            self.history.compare(peek)
            self.history.compare_failed_step(peek["step"], holders, self.former_clients)
            self.coverage["old failures"] += self.history.events.has_old_failure()
        for field, pause in ("ttl_ms", self.model.current_pause()), \
                ("pause_ms", holders and holders[0].underlying_pause):
            if pause or field == "pause_ms":
                expect(f"{field}, in hours", round(peek[field] / HOUR_MS), pause.ttl_ms // HOUR_MS if pause else 0)
        self.coverage["steps with a group and a queue"] += len(holders) > 1 and bool(self.model.queue)

    def record_fence(self, client, fence):
        if fence <= self.last_fence:
            raise Mismatch(f"{client} has the fence {fence}, and {self.last_fence} was given before")
        client.fence = fence

    def compare_fences(self, pairs):
        fences = [fence for _, fence in pairs]
        expect("the fences, which differ and grow", fences, sorted(set(fences)))
        for client, fence in pairs:
            if client.fence is None:
                self.record_fence(client, fence)
            expect(f"the fence of {client}", fence, client.fence)
        self.last_fence = max([self.last_fence] + fences)

    # ---- steps for exclusive and shared locks

    def step_arrive(self):
        if len(self.model.holders + self.model.queue) >= MAX_CLIENTS:
            return False
        limit, waits = self.rand.choice(self.limits), self.rand.random() < 0.8
        options = {"waits": 1} if waits else {"skips": 1} if self.jobs else {}
        if self.jobs and limit == 1 and self.rand.random() < 0.25:
            options.update(self.random_once_options())
        return self.acquire(self.maybe_add_pause_unless_done(self.new_client(limit, **options)))

    def step_confirm(self):
        client = self.pick_client(self.model.holders, lambda client: not client.confirmed)
        return client and self.acquire(client)

    def step_ask_again(self):
        client = self.pick_client(self.model.queue)
        return client and self.acquire(client)

    def step_release(self):
        client = self.pick_holder()
        if not client:
            return False
        # The release comes from the holder, or from another process that knows only the token.
        fields = self.rand.choice([{"id": client.id, "limit": client.limit}, {"id": client.id}, {}])
        if self.jobs and fields and self.rand.random() < 0.8:
            fields.update(self.record_random_result(client))
        elif self.jobs and not client.has_result and self.rand.random() < 0.3 and not self.history.dead:
            fields.update(events=0)  # release without a history event, as a session does
            self.history.events.unseen += 1
            self.coverage["unseen"] += 1
        elif not client.has_result:
            self.history.events.add("acquire", client.fence, client.name)
        self.history.dead = None
        self.coverage["armed releases"] += bool(client.armed_pause)
        self.send(client, "release", "DONE", **fields)
        self.remove_client(client)
        self.model.admit_waiters()
        return True

    def step_withdraw(self):
        client = self.pick_client(self.model.queue + self.model.holders, lambda client: client.connection is not None)
        if not client:
            return False
        skips = bool(self.jobs) and client in self.model.queue
        if skips:
            self.history.record_skip(self.model.holders)
        client.confirmed = False  # a withdrawal undoes the grant
        self.send(client, "withdraw", "DONE", id=client.id, skips=int(skips), limit=self.rand.choice([0, client.limit]))
        self.remove_client(client)
        self.model.admit_waiters()
        return True

    def step_keep(self):
        """A holder renews, resets or extends its lease."""
        client = self.pick_holder()
        if not client:
            return False
        verb, fields = self.rand.choice([("renew", {"id": client.id, "limit": client.limit}), ("renew", {}),
                                         ("reset", {}), ("extend", {"id": new_id()})])
        answer = self.send(client, verb, "DONE", ttl_ms=HOUR_MS, **fields)
        expect(f"{verb} by {client}", (answer["holder"], answer["fence"], answer["slot"]),
               (client.token, client.fence, client.slot))
        return True

    def step_former_holder(self):
        client = self.pick_client(self.former_clients)
        return client and self.send(client, self.rand.choice(["release", "renew", "reset"]), "LOST", ttl_ms=HOUR_MS,
                                    limit=self.rand.choice([0, client.limit]))

    def step_same_token(self):
        client = self.pick_holder()
        if not client:
            return False
        answer = self.store.ask(OPERATOR_CONNECTION, "acquire", token=client.token, id=new_id(),
                                ttl_ms=HOUR_MS, limit=UNLIMITED)
        expect(f"a second acquire with the token of {client}", answer["outcome"], "HELD")
        return True

    def step_break(self):
        client = self.pick_holder()
        if not client:
            return False
        self.send(client, "break", "LOST", fence=client.fence + 1)
        self.history.record_result(client, -1, "lost", self.operator.name)
        self.record_event("break", client)
        self.send(client, "break", "DONE", fence=client.fence, by=self.operator.token if self.jobs else None)
        self.remove_client(client)
        self.model.admit_waiters()
        return True

    def step_recover(self):
        """A lease expires, and its holder recovers the lock before anyone else takes it. That must not count as a
        death."""
        client = self.pick_holder()
        if not client or client.limit > 1 or self.model.queue or client.underlying_pause or client.has_result or \
                client.armed_pause:
            return False
        self.store.ask(OPERATOR_CONNECTION, "reset", token=client.token, ttl_ms=1)
        time.sleep(0.004)
        return self.send(client, "recover", "DONE", fence=client.fence, ttl_ms=HOUR_MS)

    def step_expiry(self):
        """Expires a holder's lease, or a hand-off that its waiter has not confirmed."""
        client = self.pick_client(self.model.holders, lambda client: not client.stopped)
        if not client:
            return False
        self.expire(client)
        return True

    def step_death(self):
        client = self.pick_client(self.model.queue + [self.pick_holder() or self.foreign])
        if not client:
            return False
        if client in self.model.holders:  # a dead holder keeps the lock until its lease expires
            self.disconnect(client)
            return True
        self.dead.add(client.token)
        self.remove_client(client)
        self.trigger_hand_off()
        return True

    def step_foreign(self):
        """The foreign client releases the lock if it holds it, and otherwise tries to acquire it."""
        if self.foreign in self.model.holders:
            self.store.foreign_release(self.foreign.token)
            self.model.remove(self.foreign)
            self.trigger_hand_off()
        elif self.jobs and not self.model.holders:
            return False  # on the local store, the simulated foreign client would change the history
        else:
            expect("the foreign client", self.store.foreign_acquire(self.foreign.token),
                   self.model.acquire(self.foreign))
        return True

    # ---- steps for job options and results

    def random_once_options(self):
        """Returns the request fields of --once with a duration, or with a period near the current one."""
        tries = {"tries": self.serial % FAILURES_KEPT + 1} if self.serial % 3 else {}
        if self.rand.random() < 0.3:
            return {"once_ms": self.rand.choice([HOUR_MS, DAY_MS]), "when": f"dur{self.serial}", **tries}
        length, number = HOUR_MS if self.once_is_hourly else DAY_MS, self.rand.randint(-3, 2)
        begins_ms = self.wall_ms + number * length - length // 2
        zone_ms = self.rand.choice([0, 0, length // 4])
        return {"once_ms": length, "begins_ms": begins_ms + zone_ms, "ends_ms": begins_ms + zone_ms + length,
                "date": begins_ms // DAY_MS, "is_hour": int(self.once_is_hourly), "when": f"*/{self.serial}",
                "scheduled": int(self.once_is_hourly and self.rand.random() < 0.7), **tries}

    def record_random_result(self, client):
        """Records a random result in the model, and returns the request fields that record it in the store."""
        status, outcome = self.rand.choice([(0, "done"), (0, "done"), (3, "done"), (0, "timeout"),
                                            (127, "not-started")])
        if self.rarely_fails and self.history.last:
            status, outcome = 0, "done"
        self.coverage["not started"] += outcome == "not-started"
        self.history.record_result(client, status, outcome)
        once = {name: client.options.get(name)
                for name in ("once_ms", "begins_ms", "ends_ms", "date", "is_hour", "when", "scheduled")}
        return dict(once, status=status, outcome=outcome)

    def new_latest_client(self):
        """Returns a client with --latest and a unique start time. Most start later than the previous one, and have no
        smaller serial."""
        options = self.rand.choice([{"skips": 1}] + 2 * [{"waits": 1}] + 5 * [{"waits": 1, "preempts": 1}])
        client = self.new_client(1, latest=1, **options)
        minutes = 200 * (self.serial - self.rand.choice([0, 0, 0, 2, 9])) + self.serial - 50000
        client.options["began_ms"] = self.boot_ms + minutes * MINUTE_MS
        if self.rand.random() < 0.5:
            client.options["serial"] = self.serial_base + max(self.serial // 4 - self.rand.choice([0, 0, 1, 3]), 0)
        peer = self.pick_client(self.latest_waiters(client) + self.model.holders, lambda one: "serial" in one.options)
        if peer and self.rand.random() < 0.3:
            client.options["serial"] = peer.options["serial"]
        # Waiters with the same serial arrive in the order of their starts.
        if any(map(client.has_same_serial, self.latest_waiters(client))):
            client.options["began_ms"] = self.boot_ms + (201 * self.serial - 50000) * MINUTE_MS
        if self.rand.random() < 0.1:
            client.options.update(self.random_once_options())
        return self.maybe_add_pause_unless_done(client)

    def step_latest(self):
        if len(self.model.queue) >= MAX_CLIENTS:
            return False
        waiters = self.latest_waiters(None)
        # The last waiter asks again, so that the store records it in place of a departed waiter with the same serial.
        if waiters and "serial" in waiters[-1].options:
            self.acquire(waiters[-1])
        client, holder = self.new_latest_client(), self.pick_client(self.model.holders, lambda client: client.confirmed)
        arrives = "waits" in client.options and not self.predict_decline(client)[0]
        earlier = [one for one in self.latest_waiters(client) if arrives and not one.has_same_serial(client)]
        self.coverage["equal serials"] += arrives and any(map(client.has_same_serial, self.latest_waiters(client)))
        for waiter in earlier:
            waiter.superseded_by = client
        self.model.queue = [waiter for waiter in self.model.queue if waiter not in earlier]
        preempts = arrives and "preempts" in client.options and holder
        # `forget` removes the holder's serial.
        is_same_build = preempts and holder is self.history.last_latest_holder and holder.has_same_serial(client)
        if preempts and "preempts" in holder.options and not holder.has_result and not is_same_build:
            self.coverage["preempted"] += 1
            holder.armed_pause = None
            self.mark_stopped(holder, client)
        self.acquire(client)
        expect(f"preempted, for {client}", self.answer["preempted"],
               bool(preempts and holder.stopped and holder.stopper is not self.operator))
        for waiter in earlier:
            self.acquire(waiter)
        if earlier:
            self.trigger_hand_off()
        return True

    def step_preempt(self):
        """Among the other clients, two runs with --preempt would rarely meet."""
        return all("preempts" in one.options and not one.stopped for one in self.model.holders) and self.step_latest()

    def mark_stopped(self, client, by):
        client.stopped, client.stopper = True, by
        self.history.record_result(client, -1, "lost", by.name, superseded=by is not self.operator)
        self.record_event("stop", client, by)

    def step_stop(self):
        client = self.pick_holder()
        if not client:
            return False
        is_kept = client.has_result
        self.send(client, "stop", "LOST", fence=client.fence + 1)
        if is_kept:
            self.coverage["stops of what is only kept"] += 1
            self.record_event("stop", client)
            self.remove_client(client)
            self.model.admit_waiters()
        else:
            self.coverage["stops of shares"] += client.limit > 1
            self.mark_stopped(client, self.operator)
        answer = self.send(client, "stop", "DONE", fence=client.fence, by=self.operator.token)
        expect(f"stopping, for {client}", answer["stopping"], not is_kept)
        if not is_kept:
            peek = self.store.ask(OPERATOR_CONNECTION, "peek", token=answer["holder"])
            expect("a peek with the marker", peek["outcome"], "DONE")
        return True

    def step_hold_for(self):
        client = self.pick_holder()
        return client and not client.armed_pause and \
            self.send(client, "hold-for", "DONE", ttl_ms=HOUR_MS, **self.record_random_result(client))

    def step_unused(self):
        """A run with --once and -l gives its own lock back, before it waits for the others. So does one
        without a try left."""
        client = self.pick_client(self.model.holders, lambda one: one.confirmed and one.limit == 1 and
                                  not (one.stopped or one.has_result) and "once_ms" in one.options)
        if not client:
            return False
        client.has_result = True
        self.send(client, "release", "DONE", id=client.id, status=-1, outcome="busy",
                  once_ms=client.options["once_ms"])
        self.remove_client(client)
        self.model.admit_waiters()
        return True

    def step_end_of_step(self):
        """A command ends under a holder's lock. That is not the holder's result."""
        client = self.pick_holder()
        if not client or client.has_result:
            return False
        status = self.rand.choice([0, 1, 255])
        if status:
            self.history.failed_step, self.history.events.step_statuses[client.fence] = client, status
        return self.send(client, "renew", "DONE", ttl_ms=1, step=1, status=status, outcome="done")

    def step_forget(self):
        self.history = HistoryModel()
        expect("forget", self.store.ask(OPERATOR_CONNECTION, "forget", token=self.operator.token)["outcome"], "DONE")
        return True

    def step_end_stop(self):
        client = self.pick_client(self.model.holders, lambda client: client.stopped)
        if not client:
            return False
        self.send(client, "renew", "LOST", id=client.id, ttl_ms=HOUR_MS)
        self.send(client, "release", "LOST")  # without ends_stop, the lock stays marked as stopping
        self.compare()
        status, outcome = self.rand.choice([(143, "lost"), (124, "stopped")])
        if status == 124 and client.stopper is not self.operator:
            self.coverage["preempted after a timeout"] += 1
            self.history.events.fail_superseded_run(client, "run", status, outcome)
        answer = self.send(client, "release", "LOST", id=client.id, ends_stop=1, status=status, outcome=outcome)
        # The store must remember who stopped a run only for the last run.
        is_last = self.history.last and self.history.last[2] == client.fence
        expect(f"who has stopped {client}", (answer["stopped"], answer["holder"]),
               (1, client.stopper.name if is_last or answer["holder"] else ""))
        self.leave_armed_pause(client, "stops")
        self.remove_client(client)
        self.model.admit_waiters()
        return True

    def step_preempted_and_dead(self):
        """The marker of a run that --preempt has stopped expires without a release."""
        client = self.pick_client(self.model.holders, lambda one: one.stopped and one.stopper is not self.operator)
        if not client:
            return False
        marker = self.store.ask(OPERATOR_CONNECTION, "peek")["holder"]
        self.store.ask(OPERATOR_CONNECTION, "reset", token=marker, ttl_ms=1)
        time.sleep(0.004)
        self.history.events.fail_superseded_run(client, "died")
        self.remove_client(client)
        self.trigger_hand_off()
        return True

    # ---- steps for `vlock queue`

    def steer(self, action, waiter, count, is_shared=False):
        fields = {"token": self.operator.token, "id": new_id(), "action": STEERING.index(action),
                  "waiters": waiter.id if waiter else ""}
        # Only a server can get a request twice.
        for _ in range(2 if self.rand.random() < 0.3 and self.store.server else 1):
            answer = self.store.ask(OPERATOR_CONNECTION, "steer", **fields)
            expect(f"{action} of {waiter}", (answer["outcome"], answer["steered"]), ("DONE", [count, is_shared]))
        if count:
            self.coverage[f"{action}: done"] += 1
            self.history.events.add(action, 0, self.operator.name)

    def pick_waiter_to_steer(self):
        """Now and then, the waiter has got the lock or has left."""
        others = self.model.holders + self.former_clients[-2:]
        return self.pick_client(self.model.queue if self.rand.random() < 0.8 else others)

    def step_promote(self):
        client = self.pick_waiter_to_steer()
        if not client:
            return False
        is_done = client in self.model.queue and not self.model.is_shared()
        self.steer("promote", client, int(is_done), self.model.is_shared())
        if is_done:
            self.model.promote(client)
            self.coverage["promotions behind a pause"] += self.model.queue[0] is not client
        return True

    def step_remove(self):
        client = self.pick_waiter_to_steer()
        if not client:
            return False
        removed = [client] * (client in self.model.queue)
        self.steer("remove", client, len(removed))
        return self.end_removed(removed)

    def step_clear(self):
        removed = [client for client in self.model.queue if "ahead" not in client.options]
        self.steer("clear", None, len(removed))
        return self.end_removed(removed)

    def end_removed(self, removed):
        """Each removed waiter learns of it, whether it asks again or withdraws. That counts no skip."""
        for client in removed:
            verb, outcome, fields = self.rand.choice([("acquire", "HELD", client.options),
                                                      ("withdraw", "DONE", {"skips": 1})])
            answer = self.send(client, verb, outcome, id=client.id, ttl_ms=HOUR_MS, limit=client.limit, **fields)
            expect(f"the removal of {client}", (answer["declined"], answer["whose"]), (REMOVED, self.operator.name))
            self.remove_client(client)
        if removed:
            self.trigger_hand_off()
        return True

    # ---- steps for pauses

    def convert_to_pause(self, client, pid, **fields):
        """Turns the client's grant into a pause, which lasts at least as long as its --pause-unless-done."""
        pause = self.new_pause(pid)
        asked_ms, pause.ttl_ms = pause.ttl_ms, max(pause.ttl_ms, client.armed_pause.ttl_ms if client.armed_pause else 0)
        if not client.underlying_pause or client.underlying_pause.ttl_ms < pause.ttl_ms:
            client.underlying_pause = pause
            self.record_event("pause", client, pause)
        else:
            self.coverage["pauses that end too soon"] += 1
        self.send(client, "pause", "DONE", pause=pause.token, ttl_ms=asked_ms, **fields)
        self.remove_client(client)
        return True

    def step_pauser(self):
        """A `vlock pause` asks for the lock, and goes to the head of the queue."""
        if len(self.model.queue) >= MAX_CLIENTS or any("ahead" in one.options for one in self.model.queue):
            return False
        return not self.model.current_pause() and self.acquire(self.new_client(1, waits=1, ahead=1))

    def step_pause(self):
        """Pauses the lock as `vlock pause`, a failed run or `release --pause` does. `vlock pause` can also replace an
        existing pause, or a lock that --hold-for keeps."""
        client = self.model.current_pause() or self.pick_holder()
        if not client or client.limit > 1:
            return False
        if client.has_result:
            return self.convert_to_pause(client, MANUAL_PAUSE_PID)
        if "ahead" in client.options:
            client.has_result = True
            return self.convert_to_pause(client, MANUAL_PAUSE_PID, status=-1, outcome="busy")
        if self.rand.random() < 0.5:
            return self.convert_to_pause(client, FAILURE_PAUSE_PID, ends_stop=1, **self.record_random_result(client))
        self.coverage["releases into a pause"] += 1
        self.history.events.add("acquire", client.fence, client.name, outcome="failed")
        return self.convert_to_pause(client, FAILURE_PAUSE_PID)

    def step_pause_after_stop(self):
        client = self.pick_client(self.model.holders, lambda one: one.stopped and one.limit == 1)
        if not client:
            return False
        fields = {"ends_stop": 1, "status": 143, "outcome": "lost"}
        self.send(client, "renew", "LOST", id=client.id, ttl_ms=HOUR_MS)
        if client.stopper is self.operator:
            return self.convert_to_pause(client, FAILURE_PAUSE_PID, **fields)
        return self.send(client, "pause", "LOST", pause=Pause(0, FAILURE_PAUSE_PID, 0).token, ttl_ms=HOUR_MS, **fields)

    def step_during(self):
        """A run with --during-pause asks for the lock."""
        if len(self.model.queue) >= MAX_CLIENTS or not self.model.current_pause() and self.rand.random() < 0.8:
            return False
        return self.acquire(self.maybe_add_pause_unless_done(self.new_client(1, waits=1, during=1)))

    def step_resume(self):
        pause, run = self.model.current_pause(), self.pick_client(self.model.holders, lambda one: one.underlying_pause)
        if run:
            self.coverage["resumes beside a run"] += 1
            return self.send(run.underlying_pause, "resume", "LOST", author=self.operator.token)
        if not pause:
            return False
        self.record_event("resume", pause)
        self.send(pause, "resume", "DONE", author=self.operator.token)
        self.remove_client(pause)
        self.model.admit_waiters()
        return True

    def run(self):
        weights = {"arrive": 26, "confirm": 30, "ask_again": 5, "release": 16, "withdraw": 4, "keep": 4, "break": 2,
                   "former_holder": 2, "same_token": 1, "expiry": 3, "death": 3, "foreign": 5}
        if self.jobs:
            weights.update(latest=14, stop=4, end_stop=10, hold_for=5, forget=2, recover=6, unused=8, end_of_step=6,
                           promote=6, remove=3, clear=1, preempt=60, preempted_and_dead=12)
        if self.jobs == "pauses":
            weights.update(pauser=5, pause=12, pause_after_stop=15, during=25, resume=12, arrive=12, latest=6, expiry=7,
                           stop=9, end_stop=15, preempt=0)
        if self.rarely_fails:
            weights.update({"break": 0}, stop=0, latest=0, expiry=0, forget=0, confirm=100, release=100,
                           end_of_step=1, preempt=0)
        steps = 0
        while steps < STEPS_PER_EPISODE:
            step, = self.rand.choices(list(weights), list(weights.values()))
            ExpectedTime.step_began_ms = wall_ms()
            if getattr(self, "step_" + step)():
                steps += 1
                self.coverage[step.replace("_", " ")] += 1
                self.compare()
                self.store.postpone_foreign_window()
        return self.coverage


def run_episode(store, seed, jobs):
    """Runs one episode, and returns how often each situation occurred. Exits if the store differs from the model."""
    for attempt in range(MAX_ATTEMPTS):
        store.key, store.log = f"oracle-{os.getpid()}-{seed}-{attempt}", []
        began = time.monotonic()
        try:
            return Episode(store, seed, jobs).run()
        except Mismatch as error:
            if time.monotonic() - began < MIN_CLAIM_SECONDS or attempt == MAX_ATTEMPTS - 1:
                for number, (request, reply) in enumerate(store.log):
                    if " peek " not in request or number >= len(store.log) - 3:
                        print(f"{request}\n    {reply}")
                sys.exit(f"episode {seed}: {error}")
            print(f"episode {seed} was slow, and is repeated: {error}", file=sys.stderr)
        finally:
            for connection in range(FOREIGN_CONNECTION + 1):
                store.ask(connection, "close")


def main():
    asker, url, seed, steps = sys.argv[1:5]
    jobs = "".join(sys.argv[5:])
    store, coverage = Store(asker, url, bool(jobs)), collections.Counter()
    for number in range(int(steps) // STEPS_PER_EPISODE):
        coverage += run_episode(store, f"{seed}.{number}", jobs)
    store.process.stdin.close()
    print(json.dumps(coverage, sort_keys=True))
    sys.exit(store.process.wait())


main()
