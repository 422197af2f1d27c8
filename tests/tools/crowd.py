#!/usr/bin/env python3
"""crowd.py VLOCK URL SECONDS: 50 sessions with up to 100 handles each ask for 100 locks, and release and
cancel them at random, for SECONDS and until enough was seen to judge by. Sessions are killed and ended. If the server
is known (SERVER_PID, CLI, SOCK), connections are cut and the server is frozen. Exits 0 if

  - no lock was ever held twice: see Witness;
  - each request was answered, unless its session was killed;
  - those that waited for a lock, and got it, got it in the order in which they came.

The driver, a session or the server may stand still at any moment. So when an answer is read decides nothing. A fence
is the server's time of its grant, in microseconds, and that is the clock to judge by.
"""
import collections
import json
import os
import random
import select
import signal
import subprocess
import sys
import threading
import time

from session import LONG, PATIENT, Session, check

VLOCK, URL = sys.argv[1:3]
NAMES, FEW_NAMES, SESSIONS, HANDLES = 100, 10, 50, 100
SHORT_TTL, LONG_TTL, CLAIM, POLLED = 6, 36000, 2, 1  # seconds


class Grant:
    """A lock, from its answer until the program gives it up, is told that it is lost, or has lost its session."""

    def __init__(self, name, fence, ttl):
        self.name, self.fence, self.ttl = name, fence, ttl
        self.is_overtaken = False


class Witness:
    """While a program has a grant, the lock may go to another one only if the lease has ended. So the fences differ
    by at least the TTL, and the session must say that the lock is lost. No long lease ends in a test."""

    def __init__(self):
        self.grants = collections.defaultdict(list)  # NAME: those that programs have
        self.newest = collections.defaultdict(int)  # NAME: fence
        self.overtaken = 0

    def take(self, grant):
        check(grant.fence != self.newest[grant.name], f"{grant.name} was granted twice under {grant.fence}")
        newest = self.newest[grant.name] = max(self.newest[grant.name], grant.fence)
        self.grants[grant.name].append(grant)
        for old in self.grants[grant.name]:
            if old.fence < newest and not old.is_overtaken:
                check(newest - old.fence >= old.ttl * 1e6,
                      f"{old.name} is held twice: under {old.fence} for {old.ttl} s, and under {newest}")
                old.is_overtaken = True
                self.overtaken += 1

    def drop(self, grant):
        self.grants[grant.name].remove(grant)


class Order:
    """Compares the order of the waiters, as `status` shows it, with that of the fences that they got."""

    def __init__(self):
        self.queues = []  # (NAME, when, notes)
        self.fences = {}  # note: fence
        self.turns = collections.defaultdict(dict)  # NAME: {fence: the earliest time at which that grant has ended}
        self.late = set()  # the notes of waiters that poll, and may once have been silent for POLLED

    def watch_polls(self):
        """Such a waiter rightly loses its place. Its line on the server says when it has last asked."""
        import redis
        server, asked = redis.Redis(unix_socket_path=os.environ["SOCK"], decode_responses=True), {}
        while True:
            time.sleep(0.1)
            reads = server.pipeline(transaction=False)
            for number in range(NAMES):
                reads.hvals(f"{{crowd{number}}}:vlock:waiters")
            try:
                *tables, (now, us) = reads.time().execute()
            except redis.ConnectionError:
                continue
            before, asked = asked, {line.rsplit(":", 1)[1]: int(line.split()[1]) / 1000
                                    for table in tables for line in table if line.startswith("p ")}
            self.late |= {note for note, when in (asked | before).items() if now + us / 1e6 - when >= POLLED}

    def look(self, names):
        name = f"crowd{random.randrange(names)}"
        when = time.time() * 1e6
        shown = subprocess.run([VLOCK, "-u", URL, *PATIENT, "status", "--json", name], stdout=subprocess.PIPE,
                               check=True)
        self.queues.append((name, when, [waiter.get("note") for waiter in json.loads(shown.stdout)["waiters"]]))

    def may_have_lapsed(self, name, since, until):
        """Whether there was time for a claim that nobody confirmed. That waiter is rightly passed over."""
        turns = sorted(self.turns[name].items())
        return any(since < fence <= until and fence - ended >= CLAIM * 0.95e6
                   for (_, ended), (fence, _) in zip([(0, 0)] + turns, turns))

    def compare(self):
        """The pairs of neighbours, and how many of them changed places without a reason."""
        pairs = wrong = 0
        for name, when, queue in self.queues:
            served = [(note, self.fences[note]) for note in queue if note in self.fences]
            pairs += max(len(served) - 1, 0)
            wrong += sum(first > second and note not in self.late and not self.may_have_lapsed(name, when, second)
                         for (note, first), (_, second) in zip(served, served[1:]))
        return pairs, wrong

    def saw_enough(self):
        return len(self.fences) > 100 and self.compare()[0] >= 10


class Program:
    """A session, and the program behind it."""

    count = 0

    def __init__(self, witness, order):
        Program.count += 1
        self.number = Program.count
        self.ttl = random.choice([SHORT_TTL, LONG_TTL])
        self.session = Session(VLOCK, URL, "-t", f"{self.ttl}s", *PATIENT)
        self.witness, self.order = witness, order
        self.asked = {}  # ID: (what, handle, NAME)
        self.held = {}  # handle: Grant
        self.next = 0
        self.heard = False  # anything at all

    def stop(self, handle):
        """Ends what the lock protects."""
        grant = self.held.pop(handle)
        self.witness.drop(grant)
        if self.ttl == LONG_TTL or time.time() * 1e6 < grant.fence + self.ttl * 1e6:
            self.order.turns[grant.name][grant.fence] = time.time() * 1e6

    def settle(self):
        """Waits until the session has said of each lock that has gone to another that it is lost."""
        until = time.monotonic() + LONG
        while any(grant.is_overtaken for grant in self.held.values()):
            check(time.monotonic() < until, "a lock has gone to another, and its session does not say so")
            select.select([self.session.process.stdout], [], [], 1)
            self.hear()

    def hear(self):
        for id, status, word, fence, _ttl, handle in self.session.lines():
            self.heard = True
            if id != "!":
                self.hear_answer(id, status, word, fence)
            elif word == "lost" and handle in self.held:
                check(self.ttl == SHORT_TTL, f"{self.held[handle].name} was lost under a long lease")
                self.stop(handle)
        if self.session.over:
            for handle in list(self.held):
                self.stop(handle)

    def hear_answer(self, id, status, word, fence):
        check(id in self.asked, f"an answer to nothing: {id} {status} {word}")
        what, handle, name = self.asked.pop(id)
        if what == "acquire" and status == "0":
            self.order.fences[f"{self.number}.{id}"] = int(fence)
            self.order.turns[name][int(fence)] = int(fence)
            self.held[handle] = Grant(name, int(fence), self.ttl)
            self.witness.take(self.held[handle])
        if what == "cancel":
            check(word == "cancelled" or name not in self.asked, f"cancel {name}: {word}")

    def ask(self, is_calm):
        self.settle()
        self.next += 1
        id, handle = str(self.next), f"h{random.randrange(HANDLES)}"
        waits = [other for other, asked in self.asked.items() if asked[0] == "acquire"]
        if is_calm and self.held:
            handle = next(iter(self.held))
        elif is_calm and self.asked:
            return
        if handle in self.held:
            self.stop(handle)
            self.asked[id] = ("release", handle, None)
            self.session.send(f"{id} release {handle}\n")
        elif waits and random.random() < 0.1:
            other = random.choice(waits)
            self.asked[other] = ("cancelled", *self.asked[other][1:])  # if it is granted, it is not used
            self.asked[id] = ("cancel", self.asked[other][1], other)
            self.session.send(f"{id} cancel {other}\n")
        elif not any(asked[1] == handle for asked in self.asked.values()):
            name = f"crowd{random.randrange(FEW_NAMES if is_calm else NAMES)}"
            wait = random.choice(["0", "1s", "30s"])
            self.asked[id] = ("acquire", handle, name)
            self.session.send(f"{id} acquire -w {wait} --note {self.number}.{id} --as {handle} {name}\n")

    def leave(self, how):
        """The session is killed, receives a signal, or reads the end."""
        if how == signal.SIGKILL:
            self.session.process.kill()
            self.session.process.wait()
            self.hear()
            return
        self.settle()
        for handle in list(self.held):
            self.stop(handle)
        if how:
            self.session.process.send_signal(how)
        status = self.session.end()
        check(status in ((-how, 128 + how) if how else (0, 79)), f"a session ended with {status}")
        for id, *_rest in self.session.lines():
            self.heard = True
            self.asked.pop(id, None)
        if how and status == -how and not self.heard:
            return  # the signal came before the session had begun
        check(not self.asked, f"no answer to {self.asked}")


def trouble_server():
    """Cuts all connections, or stops the server for less than a second."""
    if random.random() < 0.5:
        subprocess.run([os.environ["CLI"], "-s", os.environ["SOCK"], "client", "kill", "type", "normal"],
                       stdout=subprocess.DEVNULL, check=True)
        return
    os.kill(int(os.environ["SERVER_PID"]), signal.SIGSTOP)
    time.sleep(random.random())
    os.kill(int(os.environ["SERVER_PID"]), signal.SIGCONT)


def run(seconds, witness, order):
    programs, left = [], dict.fromkeys([None, signal.SIGKILL, signal.SIGTERM], 0)
    until = time.monotonic() + seconds
    while time.monotonic() < until or not order.saw_enough():
        # A thousand waiters that poll can swamp a slow server, so that hardly any is served. If too little was seen
        # in time, each program goes on with one lock at a time.
        is_calm = time.monotonic() >= until
        while len(programs) < SESSIONS:
            programs.append(Program(witness, order))
        select.select([program.session.process.stdout for program in programs], [], [], 0.01)
        for program in programs:
            program.hear()
        for program in random.sample(programs, 10):
            program.ask(is_calm)
        if random.random() < 0.02:
            how = random.choice(list(left))
            program = random.choice(programs)
            if how != signal.SIGKILL or program.ttl == SHORT_TTL:  # its locks must expire
                left[how] += 1
                programs.remove(program)
                program.leave(how)
        if random.random() < 0.02:
            order.look(FEW_NAMES if is_calm else NAMES)
        if random.random() < 0.002 and "SOCK" in os.environ:
            trouble_server()
    for program in programs:
        program.leave(None)
    return left


def main():
    order, witness = Order(), Witness()
    if os.environ.get("SERVER") == "old-redis":
        threading.Thread(target=order.watch_polls, daemon=True).start()
    left = run(int(sys.argv[3]), witness, order)
    pairs, wrong = order.compare()
    print(f"{len(order.fences)} locks acquired by {Program.count} sessions; ended, killed, terminated: "
          f"{list(left.values())}; {witness.overtaken} leases ended unseen; "
          f"{wrong} of {pairs} neighbours changed places; {len(order.late)} waiters may have polled late")
    # A waiter whose connection was cut may be passed over.
    check(wrong <= 1 + pairs / 50, "the order was not kept")


main()
