#!/usr/bin/env python3
"""sharers.py VLOCK URL NAME SECONDS [--port PORT] [--old VLOCK] [--peer VLOCK]: a crowd of runs with all kinds of
limit and size wants one lock, for SECONDS and until enough was seen to judge by. Runs are killed at any
moment, superseded and stopped.

PORT is that of the server that has the lock. With it, redis-py's Lock takes part, and in the second half the
connections of vlock are cut. With --old, plain runs of that release take part. With --peer, that release makes
half of all runs and stops. Exits 0 if

  - never more shares were in use than the smallest of their limits, and they had different fences and slots;
  - every run that was left alone has ended as it should, and the lock is free in the end;
  - the waiters of the first half got the lock in the order in which `status` has shown them.
"""
import argparse
import collections
import contextlib
import json
import math
import os
import random
import signal
import subprocess
import sys
import threading
import time

WORKERS, TTL, LONG, REST = 8, 6, 300, 0.02
# It says who it is, and stays inside until its input ends or it gets SIGKILL.
CMD = ["sh", "-c", 'trap "" TERM; echo $$ "$VLOCK_FENCE" "$VLOCK_SLOT" && exec cat']
STATUSES = {"latest": (0, 75), "preempt": (0, 75, 79)}
Inside = collections.namedtuple("Inside", "kind limit pid fence slots")
TAKES = {"2 of 4 slots": (4, 2), "3 of 4 slots": (4, 3), "3 of 3 slots": (3, 3)}


def lives(pid):
    try:
        with open(f"/proc/{pid}/stat") as stat:
            return stat.read().rsplit(") ", 1)[1][0] not in "ZX"
    except OSError:
        return False


def guards_of(pid):
    with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{pid}/children") as children:
        return [int(child) for child in children.read().split() if name_of(child) == "lock-guard"]
    return []


def name_of(pid):
    with open(f"/proc/{pid}/comm") as comm:
        return comm.read().strip()


class Witness:
    """Counts who is inside. A command is inside until the kernel says that it has ended."""

    def __init__(self):
        self.mutex, self.inside, self.troubles = threading.Lock(), [], []
        self.seen = collections.Counter()

    def enter(self, one):
        with self.mutex:
            self.inside = [other for other in self.inside + [one] if lives(other.pid)]
            slots = [slot for other in self.inside for slot in other.slots]
            shares = sum(max(1, len(other.slots)) for other in self.inside)
            if any(shares > other.limit for other in self.inside):
                self.troubles.append(f"a limit is passed: {self.inside}")
            if len(set(slots)) < len(slots) or len({other.fence for other in self.inside}) < len(self.inside):
                self.troubles.append(f"two have one slot or fence: {self.inside}")
            size = TAKES[one.kind][1] if one.kind in TAKES else "slots" in one.kind
            if len(one.slots) != size or one.slots != sorted(one.slots) or not all(
                    1 <= slot <= one.limit for slot in one.slots):
                self.troubles.append(f"a wrong slot: {one}")
            self.seen[one.kind] += 1
            self.seen["together"] += len(self.inside) > 1

    def leave(self, one):
        with self.mutex:
            self.inside.remove(one)

    def count(self, what):
        with self.mutex:
            self.seen[what] += 1


class Crowd:
    def __init__(self, options):
        self.options, self.witness, self.is_over, self.is_calm = options, Witness(), False, True
        self.kinds = {"plain": (1, []), "several": (1, ["-l", options.name + "-too"]), "shared": (math.inf, ["-s"]),
                      "latest": (1, ["--latest"]), "preempt": (1, ["--preempt"]),
                      **{f"{n} slots": (n, ["--slots", str(n)]) for n in (2, 3, 4)},
                      **{kind: (n, ["--slots", str(n), "--take", str(k)]) for kind, (n, k) in TAKES.items()}}
        self.choices = list(self.kinds) + ["shared", "shared", "3 slots", "3 slots"]
        if options.old:
            self.kinds["old"] = (1, [])
            self.choices += ["old", "old", "plain"]
        # The others wait out the lease of a run that is killed whole, or is old and stopped. That takes a long test.
        self.is_long = options.seconds >= 2 * TTL
        self.deeds = 80 * [None] + 6 * ["front", "guard", "term", "stop", "stop"] + ["both"] * self.is_long
        self.fences, self.queues, self.rest = {}, [], REST
        self.server = None
        if options.port:
            import redis
            self.server = redis.Redis("127.0.0.1", options.port)

    @property
    def vlock(self):
        return [random.choice([self.options.vlock, self.options.peer or self.options.vlock]), "-q",
                "-u", self.options.url]

    def start(self, kind, note):
        vlock = self.vlock
        if kind in TAKES:
            vlock[0] = self.options.vlock
        if kind == "old":  # It knows one server only.
            vlock = [self.options.old, "-q", "-u",
                     f"redis://127.0.0.1:{self.options.port}" if self.server else self.options.url]
        return subprocess.Popen(
            [*vlock, "run", "-w", f"{LONG}s", "-t", f"{TTL}s", "--connect-timeout", "60s", "--reply-timeout", "60s",
             "--note", note, *self.kinds[kind][1], self.options.name, "--", *CMD],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def disturb(self, run, deed):
        victims = [run.pid] * (deed != "guard") + (guards_of(run.pid) if deed in ("guard", "both") else [])
        for pid in victims:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM if deed == "term" else signal.SIGKILL)
        self.witness.count("kills")

    def stop(self, fence):
        status = subprocess.run([*self.vlock, "stop", "--yes", "-w", "200ms", "--fence", fence, self.options.name],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL).returncode
        if status in (0, 75):
            self.witness.count("stops")

    def run(self, kind, note, deed):
        if deed == "stop" and (self.kinds[kind][0] > 1 and kind not in TAKES or kind == "old" and not self.is_long):
            deed = None
        run = self.start(kind, note)
        if deed not in (None, "stop") and random.random() < 0.5:  # at any moment, as a rule while it waits
            time.sleep(random.uniform(0, 0.05))
            self.disturb(run, deed)
        words = run.stdout.readline().replace(",", " ").split()
        entered = time.monotonic()
        if words:
            self.witness.enter(Inside(kind, self.kinds[kind][0], int(words[0]), int(words[1]),
                                      [int(slot) for slot in words[2:]]))
            if self.is_calm and kind not in TAKES:  # those may give their place up
                self.fences[note] = int(words[1])
            time.sleep(random.choice([0, 0.01, 0.03, 0.08]))
            if deed == "stop":
                self.stop(words[1])
            elif deed:
                self.disturb(run, deed)
                time.sleep(0.05)  # the command must not end by itself
        errors = run.communicate()[1]
        was_starved = run.returncode == 79 and time.monotonic() - entered > TTL / 3
        if run.returncode not in STATUSES.get(kind, [0]) and not deed and not was_starved:
            self.witness.troubles.append(f"a run ({kind}) has ended with {run.returncode}: {errors}")

    def work(self, worker):
        for number in range(sys.maxsize):
            if self.is_over:
                return
            kind = random.choice(self.choices)
            self.run(kind, f"{kind.split()[0]}.{worker}.{number}", random.choice(self.deeds))
            time.sleep(random.uniform(0, self.rest))

    def work_foreign(self, _):
        lock, one = self.server.lock(self.options.name, timeout=LONG, sleep=0.01), Inside("foreign", 1, "self", 0, [])
        while not self.is_over:
            if lock.acquire(blocking_timeout=0.2):
                self.witness.enter(one)
                time.sleep(0.03)
                self.witness.leave(one)
                lock.release()
                time.sleep(0.3)

    def look(self):
        shown = subprocess.run([*self.vlock, "status", "--json", self.options.name], stdout=subprocess.PIPE)
        self.queues.append([waiter["note"] for waiter in json.loads(shown.stdout or "{}").get("waiters", [])])

    def cut(self):
        # A client that polls gets its turn only when the lock is free. So the others rest until it has.
        self.rest = min(1.3 * self.rest, 5) if self.witness.seen["foreign"] < 2 else REST
        for client in self.server.client_list():
            if client["name"].startswith("vlock") and random.random() < 0.5:
                self.witness.seen["cuts"] += self.server.client_kill_filter(_id=client["id"])

    def neighbours(self):
        """The pairs of waiters that stood behind each other, and have both got the lock."""
        queues = [[note for note in queue if note in self.fences] for queue in self.queues]
        return {pair for queue in queues for pair in zip(queue, queue[1:])}

    def knows_the_order(self):
        pairs = self.neighbours()
        mixed = [pair for pair in pairs if sorted(note.split(".")[0] for note in pair) == ["old", "plain"]]
        return len(pairs) >= 20 and (len(mixed) >= 3 or not self.options.old)

    def saw_all(self):
        wanted = [*self.kinds, "together", "kills", "stops"] + ["foreign", "cuts"] * bool(self.server)
        return all(self.witness.seen[what] >= 2 for what in wanted)

    def go_on(self, act, has_enough):
        """For half of the time, and until there is enough."""
        began = time.monotonic()
        while not self.witness.troubles and (time.monotonic() < began + self.options.seconds / 2 or not has_enough()):
            if time.monotonic() > began + LONG:
                self.witness.troubles.append("the crowd does not get on")
            time.sleep(random.uniform(0.05, 0.3))
            act()

    def judge(self):
        pairs = self.neighbours()
        wrong = [pair for pair in pairs if self.fences[pair[0]] > self.fences[pair[1]]]
        print(f"{dict(self.witness.seen)}; {len(wrong)} of {len(pairs)} neighbours changed places")
        # A waiter that does not confirm its claim in time is passed over: on a busy machine that can happen.
        if len(wrong) > 1 + len(pairs) / 50:
            self.witness.troubles.append(f"the order was not kept: {wrong}")
        if subprocess.run([*self.vlock, "run", "-w", "60s", self.options.name, "--", "true"]).returncode:
            self.witness.troubles.append("the lock was never given back")
        return "\n".join(self.witness.troubles[:10]) or 0


def main():
    parser = argparse.ArgumentParser()
    for name, kind in (("vlock", str), ("url", str), ("name", str), ("seconds", float), ("--port", int), ("--old", str),
                       ("--peer", str)):
        parser.add_argument(name, type=kind)
    crowd = Crowd(parser.parse_args())
    threading.excepthook = lambda failure: crowd.witness.troubles.append(repr(failure.exc_value))
    threads = [threading.Thread(target=work, args=[number], daemon=True)
               for number, work in enumerate([crowd.work] * WORKERS + [crowd.work_foreign] * bool(crowd.server))]
    for thread in threads:
        thread.start()
    crowd.go_on(crowd.look, crowd.knows_the_order)
    crowd.is_calm = False
    crowd.go_on(crowd.cut if crowd.server else lambda: None, crowd.saw_all)
    crowd.is_over = True
    for thread in threads:
        thread.join()
    sys.exit(crowd.judge())


main()
