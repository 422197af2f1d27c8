#!/usr/bin/env python3
"""oracle.py ASKER URL SEED STEPS [jobs|pauses]: takes random steps on a real store, through asker.c, and compares each
answer, and a peek after each step, with what the rule of limits says. With `jobs` the steps include results, skips,
--once, --latest, --serial, --preempt, --hold-for, stops and forget, and each fact and time of the history is compared.
So is each event. `pauses` adds pauses by operators, failures and releases, runs during them, resumes, and grants
with --pause-unless-done.
On a server, VLOCK_TEST_SOCKET is where the foreign client connects.

The steps depend on SEED alone, so two stores that pass have given the same answers. Every EPISODE steps begin with
a new lock. Leases last for an hour, and a step ends one by resetting it to a millisecond. But a claim ends by real
time, so on a slow machine an episode can differ for no fault. Such an episode is repeated. A server's pause for
foreign clients, after a second of hand-offs, is no part of the rule either: each step puts it off by an hour.
"""
import collections
import json
import os
import pwd
import random
import subprocess
import sys
import time

NONE = 2**32 - 1
MINUTE_MS, HOUR_MS, DAY_MS = 60000, 3600000, 86400000
SHORTEST_CLAIM = 0.1
EPISODE, ATTEMPTS, MOST_CLIENTS = 100, 25, 12
OPERATOR, FOREIGN = 30, 31  # the numbers of two connections that no client uses
ALREADY_DONE, SUPERSEDED = 1, 2
CHOSEN, FAILURE = 2**31 - 1, 2**31 - 2  # the PIDs of pauses
EVENTS_KEPT, SIGNED_WITHIN = 20, 4
OWN_USER = pwd.getpwuid(os.geteuid()).pw_name


class Differs(Exception):
    pass


def expect(what, got, wanted):
    if got != wanted:
        raise Differs(f"{what}: the store says {got}, the rule says {wanted}")


def new_id():
    return os.urandom(16).hex()


def wall_ms():
    return time.time_ns() // 1000000


class Instant:
    """A time that the store notes. It lies within the present step, and never changes once the store has told it."""
    step_began_ms = 0

    def __init__(self):
        self.earliest, self.told = Instant.step_began_ms - 1, None

    def __eq__(self, told):
        if self.told is None and self.earliest <= told <= wall_ms() + 1:
            self.told = told
        return told == self.told

    def __repr__(self):
        return f"{self.told or f'{self.earliest} or a little later'}"


class Client:
    """One acquisition."""

    def __init__(self, serial, line, limit, **options):
        self.line, self.limit, self.options = line, limit, options
        self.id = new_id()
        self.token = f"vl1:{new_id()}:1:{serial}:host:c{serial}"
        self.name = f"vl1:{0:032}:1:{serial}:host:c{serial}"
        self.held_limit = self.slot = self.fence = self.since = None  # while it holds; the store chooses the fence
        self.listens = self.confirmed = self.stopped = self.has_result = False
        self.displaced_by = None
        self.under = None  # the pause during which it holds
        self.armed = None  # the pause that its confirmed grant leaves unless it is released

    def __repr__(self):
        return self.token.rsplit(":", 1)[-1]

    def rank(self):
        return self.name, self.options.get("serial")

    def is_peer(self, other):
        return "serial" in self.options and self.options["serial"] == other.options.get("serial")

    def outranks(self, other):
        own, its = self.options.get("serial"), other.options.get("serial")
        if None not in (own, its):
            return own > its
        return self.options["began_ms"] > other.options["began_ms"]


class Pause(Client):
    """It takes over the grant of a client."""

    def __init__(self, serial, pid, ttl_ms):
        super().__init__(serial, None, 1)
        who = f"1:{pid}:host:paused%20by%20p{serial}"
        self.token, self.name = f"vl1:{new_id()}:{who}", f"vl1:{0:032}:{who}"
        self.held_limit, self.slot, self.ttl_ms = 1, 0, ttl_ms
        self.confirmed = self.has_result = True


class Rule:
    """Who holds and who waits. Knows nothing of markers, tables and scripts."""

    def __init__(self):
        self.holders, self.queue = [], []

    def fits(self, client):
        return len(self.holders) < min([client.limit] + [holder.held_limit for holder in self.holders])

    def admit(self, client, limit):
        taken = {holder.slot for holder in self.holders if holder is not client}
        client.held_limit = limit
        client.slot = 0 if limit in (1, NONE) else min(set(range(1, len(taken) + 2)) - taken)
        if client not in self.holders:
            self.holders.append(client)
            client.since = Instant()

    def settle(self):
        """A free lock goes to the first waiter as a plain claim. In a group, each first waiter that fits gets in."""
        while self.queue and self.fits(self.queue[0]):
            first = self.queue.pop(0)
            self.admit(first, first.limit if self.holders else 1)

    def pause(self):
        return next((holder for holder in self.holders if isinstance(holder, Pause)), None)

    def acquire(self, client):
        self.settle()
        if client in self.holders:
            if client.held_limit != client.limit:
                self.admit(client, client.limit)
        elif "during" in client.options and self.pause():
            client.under = self.holders.pop()
            self.remove(client)
            self.admit(client, 1)
        elif not self.queue and self.fits(client):
            self.admit(client, client.limit)
        else:
            if client.options.get("waits") and client not in self.queue:
                self.queue.insert(0 if "ahead" in client.options else len(self.queue), client)
            return "HELD"
        client.confirmed = True
        self.settle()
        return "DONE"

    def remove(self, client):
        for clients in self.holders, self.queue:
            if client in clients:
                clients.remove(client)


class Events:
    """What `vlock history` must show. An event is a list, as asker.c prints it."""
    KIND, FENCE, WHO, STATUS, OUTCOME, UNSEEN, USER = range(7)

    def __init__(self):
        self.told, self.new, self.unseen = [], [], 0  # the oldest first
        self.deaths = []  # a store may note them as late as its next event
        self.may_sign = set()

    def add(self, kind, fence, name, user=OWN_USER, status=-1, outcome=""):
        self.new.append([kind, fence, name, status, outcome, 0, user, Instant()])

    def died(self, client):
        self.add("died", client.fence, client.name, "")
        self.deaths.append(self.new.pop())

    def sign(self, client):
        self.may_sign.add(client.name)
        for event in (self.told + self.deaths)[-SIGNED_WITHIN:]:
            if event[self.WHO] == client.name and event not in self.deaths:
                event[self.USER] = OWN_USER

    def is_failure(self, event):
        return event[self.KIND] == "died" or event[self.OUTCOME] and (
            event[self.STATUS], event[self.OUTCOME]) != (0, "done")

    def compare(self, peek):
        noted = [death for got in peek["events"][::-1] for death in self.deaths if death[:3] == got[:3]]
        self.deaths = [death for death in self.deaths if death not in noted]
        expect("deaths without an event", sorted(peek["unnoted"]), sorted(death[1:3] for death in self.deaths))
        if self.new:
            expect("deaths that a later event has passed over", self.deaths, [])
        for event in noted + self.new:
            event[self.UNSEEN], self.unseen = self.unseen, 0
            self.told.append(event)
        self.new, newest = [], self.told[::-1]
        failure = next((at for at, event in enumerate(newest) if self.is_failure(event)), 0)
        kept = [event for at, event in enumerate(newest) if at < EVENTS_KEPT or at == failure]
        for at, (got, event) in enumerate(zip(peek["events"], kept)):
            if event[self.WHO] in self.may_sign and got[self.USER]:
                event[self.USER] = OWN_USER
            expect(f"event {at}", got, event)
        expect("events, unseen, dropped, damaged",
               (len(peek["events"]), peek["unseen"], peek["dropped"], peek["damaged"]),
               (len(kept), self.unseen, max(failure - EVENTS_KEPT, 0), 0))


class History:
    """What `status` must know of the runs, and what later runs depend on."""

    def __init__(self):
        self.last = self.ended = None
        self.unrecorded = []  # the clients whose grant has ended without a result since
        self.successes, self.once = [], []  # the clients that have had one; those with once_ms
        self.behind = [""]  # the names that will do
        self.granted = self.greatest = None  # the last client with `latest` to hold; that with the greatest serial
        self.facts = {"skips": 0, "skip_ms": 0, "held_back_ms": 0, "superseded_ms": 0, "superseder": ""}
        self.dead, self.due_ms = None, 0
        self.events = Events()

    def record(self, client, status, outcome, by=""):
        if not client.has_result:
            client.has_result = True
            self.last, self.ended = [status, outcome, client.fence, client.name, by, client.since], Instant()
            self.unrecorded, self.dead = [], None
            self.events.add("run", client.fence, client.name, "" if by else OWN_USER, status, outcome)
            if (status, outcome) == (0, "done"):
                self.successes.append(client)
            if (status, outcome) == (0, "done") and "once_ms" in client.options:
                self.once.append(client)
                self.due_ms = client.options["ends_ms"] if client.options.get("scheduled") else 0

    def skip(self, holders):
        self.facts.update(skips=self.facts["skips"] + 1, skip_ms=Instant())
        self.behind = ["" if holder.stopped else holder.name for holder in holders]
        if not any(holder.held_limit == 1 or holder.confirmed and not holder.has_result for holder in holders):
            self.behind.append("")  # a server may not know the names of the other sharers

    def grant(self, client):
        self.granted = client
        if "serial" in client.options:
            self.greatest = client  # a smaller one was declined

    def holds_back(self, client):
        """An episode is shorter than any DUR, and the period with the number 0 has begun."""
        own, others = client.options, [one.options for one in self.once]
        if "once_ms" not in own or not others:
            return False
        if "begins_ms" not in own:
            return True
        by = "begins_ms" if own["is_hour"] else "date"
        return (any(by in its and its[by] >= own[by] for its in others) or
                "begins_ms" not in others[-1] and own["begins_ms"] <= wall_ms())

    def outranking(self, client):
        """Returns name and serial of the grant that stands in the way of this client, in a list."""
        if self.granted and self.granted.outranks(client):
            return [self.granted.rank()]
        is_behind = self.greatest and self.greatest.options["serial"] > client.options.get("serial", 2**53)
        return [("", self.greatest.options["serial"])] if is_behind else []

    def until_ms(self):
        last = self.once and self.once[-1]
        return last.options.get("ends_ms") or last.since.told + last.options["once_ms"] if last else 0

    def compare(self, peek):
        self.events.compare(peek)
        expect("the last run", peek["last"], self.last)
        if self.last:
            expect("the end of the last run", peek["last"][-1] + peek["duration_ms"], self.ended)
        for fact, wanted in self.facts.items():
            expect(fact, peek[fact], wanted)
        if peek["behind"] not in self.behind:
            expect("behind", peek["behind"], self.behind)
        expect("the last success", peek["success_ms"], max((one.since.told for one in self.successes), default=0))
        expect("once_until_ms", peek["once_until_ms"], self.until_ms())
        expect("when a success is due", peek["due_ms"], self.due_ms)
        expect("the last WHEN", peek["when"], self.once[-1].options["when"] if self.once else "")
        expect("the serial", peek["greatest"], self.greatest and self.greatest.options["serial"])
        expect("who died", peek["died"], self.dead and [self.dead.name, self.dead.since])
        if not self.unrecorded:
            expect("stale", peek["stale"], 0)
        elif any(client.confirmed and client.fence > (self.last or [0, 0, 0])[2] for client in self.unrecorded):
            expect("stale", peek["stale"], 1)


class Store:
    """The real store, and its foreign client."""

    def __init__(self, asker, url, writes_events):
        self.writes_events = writes_events
        self.process = subprocess.Popen([asker, url], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.key, self.log, self.server = None, [], None
        if not url.startswith("local:"):
            import redis
            self.server = redis.Redis(unix_socket_path=os.environ["VLOCK_TEST_SOCKET"])

    def ask(self, line, verb, **fields):
        fields.setdefault("events", int(self.writes_events))
        words = " ".join(f"{name}={value}" for name, value in fields.items() if value is not None)
        request = f"{line} {self.key} {verb} {words}"
        print(request, file=self.process.stdin, flush=True)
        reply = self.process.stdout.readline()
        self.log.append((request, reply.strip()))
        if not reply:
            sys.exit(f"asker has ended with {self.process.wait()} at: {request}")
        return json.loads(reply)

    def close(self, line):
        self.ask(line, "close")
        if self.server:  # It sees the end of the connection no later than the first PING.
            self.server.ping()
            self.server.ping()

    def put_off_pause(self):
        fence = f"{{{self.key}}}:vlock:fence"
        if self.server and self.server.hexists(fence, "handing"):
            self.server.hset(fence, "handing", wall_ms() + HOUR_MS)

    def foreign_acquire(self, token):
        """A directory has no foreign clients. There a plain acquire with a foreign token stands in."""
        if not self.server:
            return self.ask(FOREIGN, "acquire", token=token, id=new_id(), ttl_ms=HOUR_MS)["outcome"]
        self.log.append((f"# SET {self.key} {token} NX PX {HOUR_MS}", ""))
        return "DONE" if self.server.set(self.key, token, nx=True, px=HOUR_MS) else "HELD"

    def foreign_release(self, token):
        if self.server:
            self.log.append((f"# DEL {self.key}", ""))
            self.server.delete(self.key)
        else:
            self.ask(FOREIGN, "release", token=token)


class Episode:
    """Each step_ method is one step. It returns False if it is not possible now."""

    def __init__(self, store, seed, jobs):
        self.store, self.rand, self.jobs = store, random.Random(seed), jobs
        self.rule, self.history, self.seen = Rule(), History(), collections.Counter()
        self.serial, self.last_fence, self.gone, self.dead = 0, 0, [], set()
        self.limits = self.rand.choice([[1, 2, 3, 4, NONE], [1, NONE, NONE, NONE], [3], [2, 3, 5, 5, NONE, NONE]])
        if jobs:
            self.limits = self.rand.choice([[1], [1], self.limits])
        self.foreign = Client(0, None, 1)
        self.foreign.token, self.foreign.fence = "foreign", 0
        self.operator = Client(999, OPERATOR, 1)
        self.wall_ms, self.boot_ms = wall_ms(), time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000000
        self.once_is_hourly, self.serial_base = self.rand.random() < 0.5, self.rand.choice([0, 2**53 - 100])
        self.answer = None  # of the last acquire
        self.is_calm = jobs and self.rand.random() < 0.2  # few runs fail, so that the last failure grows old

    # ---- helpers

    def pick(self, clients, wanted=lambda client: True):
        clients = [client for client in clients if client is not self.foreign and wanted(client)]
        return self.rand.choice(clients) if clients else None

    def pick_holder(self):
        return self.pick(self.rule.holders,
                         lambda one: one.confirmed and not one.stopped and one is not self.rule.pause())

    def send(self, client, verb, wanted, **fields):
        """Sends the request. Now and then its reply is lost, and the client sends it again."""
        line = OPERATOR if client.line is None or "id" not in fields else client.line
        answer = self.store.ask(line, verb, token=client.token, **fields)
        expect(f"{verb} by {client}", answer["outcome"], wanted)
        if wanted == "LOST" and verb in ("renew", "release"):
            self.history.events.sign(client)
        if self.rand.random() < 0.15 and not answer["declined"]:
            self.seen["lost replies"] += 1
            again = self.store.ask(line, verb, token=client.token, **fields)
            if verb == "acquire" and wanted == "DONE":
                for field in "outcome", "fence", "slot":
                    expect(f"{field} of the second copy", again[field], answer[field])
        return answer

    def end(self, client):
        """The client holds and waits no more. The caller settles, if the store must have done that."""
        if client in self.rule.holders and not client.has_result:
            self.history.unrecorded.append(client)
        self.rule.remove(client)
        self.gone.append(client)
        self.hang_up(client)
        if client.under:
            client.under.fence, client.under.since = client.fence, client.since
            self.rule.holders.append(client.under)

    def deed(self, kind, client, by=None):
        self.history.events.add(kind, client.fence, (by or self.operator).name)

    def hang_up(self, client):
        if client.line is not None:
            self.store.close(client.line)
        client.line = None

    def latest_waiters(self, but):
        return [client for client in self.rule.holders + self.rule.queue if "latest" in client.options and
                not client.confirmed and not client.displaced_by and client is not but]

    def judge(self, client):
        """Returns why the acquire is declined, or 0, and the ranks that may be named for it."""
        if client.confirmed:
            return 0, []
        if self.history.holds_back(client):
            return ALREADY_DONE, []
        if "latest" not in client.options:
            return 0, []
        waiters = [client.displaced_by] if client.displaced_by else [
            one for one in self.latest_waiters(client) if one.outranks(client)]
        above = [one.rank() for one in waiters] + self.history.outranking(client)
        return SUPERSEDED if above else 0, above

    def decline(self, client, answer, above):
        if answer["declined"] == SUPERSEDED:
            if (answer["holder"], answer["serial"]) not in above:
                expect(f"who supersedes {client}", (answer["holder"], answer["serial"]), above)
            self.history.facts.update(superseded_ms=Instant(), superseder=answer["holder"])
            self.seen["superseded" if client.displaced_by else "outranked"] += 1
        else:
            began_ms = self.history.once[-1].since.told
            expect(f"the success that holds {client} back", answer["since_ms"], began_ms)
            self.history.facts.update(held_back_ms=Instant())
            if "begins_ms" not in client.options:
                expect("its end, less once_left_ms", began_ms + client.options["once_ms"] - answer["once_left_ms"],
                       Instant())
            self.seen["already done"] += 1
        client.has_result = True  # a claim that is passed on leaves the history as it is
        had_place = client in self.rule.holders + self.rule.queue
        self.end(client)
        if had_place:
            self.rule.settle()

    def acquire(self, client):
        declined, above = self.judge(client)
        wanted = "HELD" if declined else self.rule.acquire(client)
        if wanted == "HELD" and not declined and "skips" in client.options:
            self.history.skip(self.rule.holders)
        answer = self.answer = self.send(client, "acquire", wanted, id=client.id, ttl_ms=HOUR_MS, limit=client.limit,
                                         **client.options)
        expect(f"declined for {client}", answer["declined"], declined)
        if wanted == "DONE":
            self.seen["shares" if client.limit > 1 else "plain grants"] += 1
            expect(f"the share of {client}", (answer["holder"], answer["share_limit"], answer["slot"]),
                   (client.token, client.limit, client.slot))
            if answer["fence"] != client.fence:  # a claim that becomes a group gets a new one
                self.give_fence(client, answer["fence"])
            if "latest" in client.options:
                self.history.grant(client)
            if client.options.get("scheduled"):
                self.history.due_ms = min(self.history.due_ms or 2**53, client.options["begins_ms"])
        elif declined:
            self.decline(client, answer, above)
        elif client not in self.rule.queue:
            self.end(client)
        elif not client.listens:  # A server knows that a waiter lives from its second request on.
            client.listens = True
            self.acquire(client)
        return wanted

    def new_client(self, limit, **options):
        self.serial += 1
        used = {client.line for client in self.rule.holders + self.rule.queue}
        return Client(self.serial, min(set(range(OPERATOR)) - used), limit, **options)

    def new_pause(self, pid):
        """No two pauses end in the same hour."""
        self.serial += 1
        return Pause(self.serial, pid, (self.rand.randrange(3) * 200 + self.serial + 1) * HOUR_MS)

    def maybe_arm(self, client):
        if self.jobs == "pauses" and client.limit == 1 and "once_ms" not in client.options and self.rand.random() < 0.4:
            client.armed = self.new_pause(FAILURE)
            client.options.update(unless=client.armed.token, unless_ms=client.armed.ttl_ms)
        return client

    def leave_armed_pause(self, client, how):
        if client.armed and client.confirmed:
            self.seen[f"armed {how}"] += 1
            self.seen["two pauses beneath a run"] += bool(client.under)
            client.under = max(filter(None, (client.under, client.armed)), key=lambda pause: pause.ttl_ms)

    def somebody_asks(self):
        """After a change that no request has made, a store goes on when the next client asks."""
        waiter = self.pick(self.rule.queue, lambda client: not self.judge(client)[0])
        if not waiter or self.rand.random() < 0.4:
            waiter = self.new_client(self.rand.choice(self.limits), waits=1)
        self.acquire(waiter)

    def expire(self, client):
        self.store.ask(OPERATOR, "reset", token=client.token, ttl_ms=1)
        time.sleep(0.004)
        if client.confirmed and not client.has_result:
            self.history.dead = client
            self.seen["died"] += 1
            self.seen["died during a pause"] += bool(client.under)
            self.history.events.died(client)
        self.leave_armed_pause(client, "leases that end")
        self.end(client)
        self.somebody_asks()

    def compare(self):
        peek = self.store.ask(OPERATOR, "peek")
        holders = self.rule.holders
        expect("the holders",
               [(one["token"].startswith("vlock:stopping:") or one["token"], one["limit"], one["slot"])
                for one in peek["holders"]],
               [(client.stopped or client.token, client.held_limit, client.slot) for client in holders])
        expect("the waiters",
               [(one["token"], one["limit"]) for one in peek["waiters"] if one["token"] not in self.dead],
               [(client.token, client.limit) for client in self.rule.queue])
        expect("the smallest limit", peek["limit"], min((client.held_limit for client in holders), default=0))
        self.compare_fences([(client, holder["fence"]) for client, holder in zip(holders, peek["holders"])
                             if client is not self.foreign and not client.stopped])
        if self.jobs:
            expect("since when they hold", [one["since_ms"] for client, one in zip(holders, peek["holders"])
                                            if not client.stopped], [one.since for one in holders if not one.stopped])
            self.history.compare(peek)
            self.seen["old failures"] += peek["dropped"] > 0
        for field, pause in ("ttl_ms", self.rule.pause()), ("pause_ms", holders and holders[0].under):
            if pause or field == "pause_ms":
                expect(f"{field}, in hours", round(peek[field] / HOUR_MS), pause.ttl_ms // HOUR_MS if pause else 0)
        self.seen["steps with a group and a queue"] += len(holders) > 1 and bool(self.rule.queue)

    def give_fence(self, client, fence):
        if fence <= self.last_fence:
            raise Differs(f"{client} has the fence {fence}, and {self.last_fence} was given before")
        client.fence = fence

    def compare_fences(self, pairs):
        fences = [fence for _, fence in pairs]
        expect("the fences, which differ and grow", fences, sorted(set(fences)))
        for client, fence in pairs:
            if client.fence is None:
                self.give_fence(client, fence)
            expect(f"the fence of {client}", fence, client.fence)
        self.last_fence = max([self.last_fence] + fences)

    # ---- the steps of limits

    def step_arrive(self):
        if len(self.rule.holders + self.rule.queue) >= MOST_CLIENTS:
            return False
        limit, waits = self.rand.choice(self.limits), self.rand.random() < 0.8
        options = {"waits": 1} if waits else {"skips": 1} if self.jobs else {}
        if self.jobs and limit == 1 and self.rand.random() < 0.25:
            options.update(self.once())
        return self.acquire(self.maybe_arm(self.new_client(limit, **options)))

    def step_confirm(self):
        client = self.pick(self.rule.holders, lambda client: not client.confirmed)
        return client and self.acquire(client)

    def step_ask_again(self):
        client = self.pick(self.rule.queue)
        return client and self.acquire(client)

    def step_release(self):
        client = self.pick_holder()
        if not client:
            return False
        # By the holder, or by another process that has nothing but the token.
        fields = self.rand.choice([{"id": client.id, "limit": client.limit}, {"id": client.id}, {}])
        if self.jobs and fields and self.rand.random() < 0.8:
            fields.update(self.result(client))
        elif self.jobs and not client.has_result and self.rand.random() < 0.3 and not self.history.dead:
            fields.update(events=0)  # as a session does
            self.history.events.unseen += 1
            self.seen["unseen"] += 1
        elif not client.has_result:
            self.history.events.add("acquire", client.fence, client.name)
        self.history.dead = None
        self.seen["armed releases"] += bool(client.armed)
        self.send(client, "release", "DONE", **fields)
        self.end(client)
        self.rule.settle()
        return True

    def step_withdraw(self):
        client = self.pick(self.rule.queue + self.rule.holders, lambda client: client.line is not None)
        if not client:
            return False
        skips = bool(self.jobs) and client in self.rule.queue
        if skips:
            self.history.skip(self.rule.holders)
        client.confirmed = False  # a withdrawal undoes the grant
        self.send(client, "withdraw", "DONE", id=client.id, skips=int(skips), limit=self.rand.choice([0, client.limit]))
        self.end(client)
        self.rule.settle()
        return True

    def step_keep(self):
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
        client = self.pick(self.gone)
        return client and self.send(client, self.rand.choice(["release", "renew", "reset"]), "LOST", ttl_ms=HOUR_MS,
                                    limit=self.rand.choice([0, client.limit]))

    def step_same_token(self):
        client = self.pick_holder()
        if not client:
            return False
        answer = self.store.ask(OPERATOR, "acquire", token=client.token, id=new_id(),
                                ttl_ms=HOUR_MS, limit=NONE)
        expect(f"a second acquire with the token of {client}", answer["outcome"], "HELD")
        return True

    def step_break(self):
        client = self.pick_holder()
        if not client:
            return False
        self.send(client, "break", "LOST", fence=client.fence + 1)
        self.history.record(client, -1, "lost", self.operator.name)
        self.deed("break", client)
        self.send(client, "break", "DONE", fence=client.fence, by=self.operator.token if self.jobs else None)
        self.end(client)
        self.rule.settle()
        return True

    def step_recover(self):
        """A lease ends, and its holder comes back before any other client. That is no death."""
        client = self.pick_holder()
        if not client or client.limit > 1 or self.rule.queue or client.under or client.has_result or client.armed:
            return False
        self.store.ask(OPERATOR, "reset", token=client.token, ttl_ms=1)
        time.sleep(0.004)
        return self.send(client, "recover", "DONE", fence=client.fence, ttl_ms=HOUR_MS)

    def step_expiry(self):
        """Of a lease, or of the claim of a waiter that is stopped or dead."""
        client = self.pick(self.rule.holders, lambda client: not client.stopped)
        if not client:
            return False
        self.expire(client)
        return True

    def step_death(self):
        client = self.pick(self.rule.queue + [self.pick_holder() or self.foreign])
        if not client:
            return False
        if client in self.rule.holders:  # its lease goes on
            self.hang_up(client)
            return True
        self.dead.add(client.token)
        self.end(client)
        self.somebody_asks()
        return True

    def step_foreign(self):
        if self.foreign in self.rule.holders:
            self.store.foreign_release(self.foreign.token)
            self.rule.remove(self.foreign)
            self.somebody_asks()
        elif self.jobs and not self.rule.holders:
            return False  # its stand-in in a directory would be a grant without a result
        else:
            expect("the foreign client", self.store.foreign_acquire(self.foreign.token),
                   self.rule.acquire(self.foreign))
        return True

    # ---- the steps of jobs

    def once(self):
        """Returns the options of a DUR, or of a period near the present one."""
        if self.rand.random() < 0.3:
            return {"once_ms": self.rand.choice([HOUR_MS, DAY_MS]), "when": f"dur{self.serial}"}
        length, number = HOUR_MS if self.once_is_hourly else DAY_MS, self.rand.randint(-3, 2)
        begins_ms = self.wall_ms + number * length - length // 2
        zone_ms = self.rand.choice([0, 0, length // 4])
        return {"once_ms": length, "begins_ms": begins_ms + zone_ms, "ends_ms": begins_ms + zone_ms + length,
                "date": begins_ms // DAY_MS, "is_hour": int(self.once_is_hourly), "when": f"*/{self.serial}",
                "scheduled": int(self.once_is_hourly and self.rand.random() < 0.7)}

    def result(self, client):
        """Records one, and returns the fields that have the store do the same."""
        status, outcome = self.rand.choice([(0, "done"), (0, "done"), (3, "done"), (0, "timeout")])
        if self.is_calm and self.history.last:
            status, outcome = 0, "done"
        self.history.record(client, status, outcome)
        once = {name: client.options.get(name)
                for name in ("once_ms", "begins_ms", "ends_ms", "date", "is_hour", "when", "scheduled")}
        return dict(once, status=status, outcome=outcome)

    def new_latest(self):
        """Most runs began after the one before, and have no smaller serial. No two began in the same minute."""
        options = self.rand.choice([{"skips": 1}] + 2 * [{"waits": 1}] + 5 * [{"waits": 1, "preempts": 1}])
        client = self.new_client(1, latest=1, **options)
        minutes = 200 * (self.serial - self.rand.choice([0, 0, 0, 2, 9])) + self.serial - 50000
        client.options["began_ms"] = self.boot_ms + minutes * MINUTE_MS
        if self.rand.random() < 0.5:
            client.options["serial"] = self.serial_base + max(self.serial // 4 - self.rand.choice([0, 0, 1, 3]), 0)
        peer = self.pick(self.latest_waiters(client) + self.rule.holders, lambda one: "serial" in one.options)
        if peer and self.rand.random() < 0.3:
            client.options["serial"] = peer.options["serial"]
        if any(map(client.is_peer, self.latest_waiters(client))):  # the jobs of a build arrive as they began
            client.options["began_ms"] = self.boot_ms + (201 * self.serial - 50000) * MINUTE_MS
        if self.rand.random() < 0.1:
            client.options.update(self.once())
        return self.maybe_arm(client)

    def step_latest(self):
        if len(self.rule.queue) >= MOST_CLIENTS:
            return False
        waiters = self.latest_waiters(None)
        if waiters and "serial" in waiters[-1].options:  # It takes the place of a later peer that has left.
            self.acquire(waiters[-1])
        client, holder = self.new_latest(), self.pick(self.rule.holders, lambda client: client.confirmed)
        arrives = "waits" in client.options and not self.judge(client)[0]
        earlier = [one for one in self.latest_waiters(client) if arrives and not one.is_peer(client)]
        self.seen["equal serials"] += arrives and any(map(client.is_peer, self.latest_waiters(client)))
        for waiter in earlier:
            waiter.displaced_by = client
        self.rule.queue = [waiter for waiter in self.rule.queue if waiter not in earlier]
        preempts = arrives and "preempts" in client.options and holder
        if preempts and "preempts" in holder.options and not holder.has_result and not holder.is_peer(client):
            self.seen["preempted"] += 1
            holder.armed = None
            self.stopped(holder, client)
        self.acquire(client)
        expect(f"preempted, for {client}", self.answer["preempted"],
               bool(preempts and holder.stopped and holder.stopper is not self.operator))
        for waiter in earlier:
            self.acquire(waiter)
        if earlier:
            self.somebody_asks()
        return True

    def stopped(self, client, by):
        client.stopped, client.stopper = True, by
        self.history.record(client, -1, "lost", by.name)
        self.deed("stop", client, by)

    def step_stop(self):
        client = self.pick_holder()
        if not client:
            return False
        is_kept = client.has_result
        self.send(client, "stop", "LOST", fence=client.fence + 1)
        if is_kept:
            self.seen["stops of what is only kept"] += 1
            self.deed("stop", client)
            self.end(client)
            self.rule.settle()
        else:
            self.seen["stops of shares"] += client.limit > 1
            self.stopped(client, self.operator)
        answer = self.send(client, "stop", "DONE", fence=client.fence, by=self.operator.token)
        expect(f"stopping, for {client}", answer["stopping"], not is_kept)
        if not is_kept:
            peek = self.store.ask(OPERATOR, "peek", token=answer["holder"])
            expect("a peek with the marker", peek["outcome"], "DONE")
        return True

    def step_hold_for(self):
        client = self.pick_holder()
        return client and not client.armed and self.send(client, "reset", "DONE", ttl_ms=HOUR_MS, **self.result(client))

    def step_unused(self):
        """A run with --once and -l gives its own lock back, before it waits for the others."""
        client = self.pick(self.rule.holders, lambda one: one.confirmed and one.limit == 1 and
                           not (one.stopped or one.has_result) and "once_ms" in one.options)
        if not client:
            return False
        client.has_result, self.history.dead = True, None
        self.send(client, "release", "DONE", id=client.id, status=-1, outcome="busy",
                  once_ms=client.options["once_ms"])
        self.end(client)
        self.rule.settle()
        return True

    def step_forget(self):
        self.history = History()
        expect("forget", self.store.ask(OPERATOR, "forget", token=self.operator.token)["outcome"], "DONE")
        return True

    def step_end_stop(self):
        client = self.pick(self.rule.holders, lambda client: client.stopped)
        if not client:
            return False
        self.send(client, "renew", "LOST", id=client.id, ttl_ms=HOUR_MS)
        self.send(client, "release", "LOST")  # leaves the marker
        self.compare()
        answer = self.send(client, "release", "LOST", id=client.id, ends_stop=1, status=143, outcome="lost")
        is_last = self.history.last and self.history.last[2] == client.fence  # else the name may be forgotten
        expect(f"who has stopped {client}", (answer["stopped"], answer["holder"]),
               (1, client.stopper.name if is_last or answer["holder"] else ""))
        self.leave_armed_pause(client, "stops")
        self.end(client)
        self.rule.settle()
        return True

    # ---- the steps of pauses

    def turn(self, client, pid, **fields):
        """Turns the grant into a pause, which is at least as long as that of an armed grant."""
        pause = self.new_pause(pid)
        asked_ms, pause.ttl_ms = pause.ttl_ms, max(pause.ttl_ms, client.armed.ttl_ms if client.armed else 0)
        if not client.under or client.under.ttl_ms < pause.ttl_ms:
            client.under = pause
            self.deed("pause", client, pause)
        else:
            self.seen["pauses that end too soon"] += 1
        self.send(client, "reset", "DONE", pause=pause.token, ttl_ms=asked_ms, **fields)
        self.end(client)
        return True

    def step_pauser(self):
        if len(self.rule.queue) >= MOST_CLIENTS or any("ahead" in one.options for one in self.rule.queue):
            return False
        return not self.rule.pause() and self.acquire(self.new_client(1, waits=1, ahead=1))

    def step_pause(self):
        """By `vlock pause`, which also replaces a pause and takes over from --hold-for; by a failure; by a release."""
        client = self.rule.pause() or self.pick_holder()
        if not client or client.limit > 1:
            return False
        if client.has_result:
            return self.turn(client, CHOSEN)
        if "ahead" in client.options:
            client.has_result = True
            return self.turn(client, CHOSEN, status=-1, outcome="busy")
        if self.rand.random() < 0.5:
            return self.turn(client, FAILURE, ends_stop=1, **self.result(client))
        self.seen["releases into a pause"] += 1
        self.history.events.add("acquire", client.fence, client.name, outcome="failed")
        return self.turn(client, FAILURE)

    def step_pause_after_stop(self):
        client = self.pick(self.rule.holders, lambda one: one.stopped and one.limit == 1)
        if not client:
            return False
        fields = {"ends_stop": 1, "status": 143, "outcome": "lost"}
        self.send(client, "renew", "LOST", id=client.id, ttl_ms=HOUR_MS)
        if client.stopper is self.operator:
            return self.turn(client, FAILURE, **fields)
        return self.send(client, "reset", "LOST", pause=Pause(0, FAILURE, 0).token, ttl_ms=HOUR_MS, **fields)

    def step_during(self):
        if len(self.rule.queue) >= MOST_CLIENTS or not self.rule.pause() and self.rand.random() < 0.8:
            return False
        return self.acquire(self.maybe_arm(self.new_client(1, waits=1, during=1)))

    def step_resume(self):
        pause, run = self.rule.pause(), self.pick(self.rule.holders, lambda one: one.under)
        if run:
            self.seen["resumes beside a run"] += 1
            return self.send(run.under, "break", "LOST", resumes=1, author=self.operator.token)
        if not pause:
            return False
        self.deed("resume", pause)
        self.send(pause, "break", "DONE", resumes=1, author=self.operator.token)
        self.end(pause)
        self.rule.settle()
        return True

    def run(self):
        weights = {"arrive": 26, "confirm": 30, "ask_again": 5, "release": 16, "withdraw": 4, "keep": 4, "break": 2,
                   "former_holder": 2, "same_token": 1, "expiry": 3, "death": 3, "foreign": 5}
        if self.jobs:
            weights.update(latest=14, stop=4, end_stop=10, hold_for=3, forget=2, recover=6, unused=8)
        if self.jobs == "pauses":
            weights.update(pauser=5, pause=12, pause_after_stop=15, during=25, resume=12, arrive=12, latest=6, expiry=7,
                           stop=9, end_stop=15)
        if self.is_calm:
            weights.update({"break": 0}, stop=0, latest=0, expiry=0, forget=0, confirm=100, release=100)
        steps = 0
        while steps < EPISODE:
            step, = self.rand.choices(list(weights), list(weights.values()))
            Instant.step_began_ms = wall_ms()
            if getattr(self, "step_" + step)():
                steps += 1
                self.seen[step.replace("_", " ")] += 1
                self.compare()
                self.store.put_off_pause()
        return self.seen


def play(store, seed, jobs):
    """Returns what has happened in the episode. Ends the program if the store differs from the rule."""
    for attempt in range(ATTEMPTS):
        store.key, store.log = f"oracle-{os.getpid()}-{seed}-{attempt}", []
        began = time.monotonic()
        try:
            return Episode(store, seed, jobs).run()
        except Differs as error:
            if time.monotonic() - began < SHORTEST_CLAIM or attempt == ATTEMPTS - 1:
                for number, (request, reply) in enumerate(store.log):
                    if " peek " not in request or number >= len(store.log) - 3:
                        print(f"{request}\n    {reply}")
                sys.exit(f"episode {seed}: {error}")
            print(f"episode {seed} was slow, and is repeated: {error}", file=sys.stderr)
        finally:
            for line in range(FOREIGN + 1):
                store.ask(line, "close")


def main():
    asker, url, seed, steps = sys.argv[1:5]
    jobs = "".join(sys.argv[5:])
    store, seen = Store(asker, url, bool(jobs)), collections.Counter()
    for number in range(int(steps) // EPISODE):
        seen += play(store, f"{seed}.{number}", jobs)
    store.process.stdin.close()
    print(json.dumps(seen, sort_keys=True))
    sys.exit(store.process.wait())


main()
