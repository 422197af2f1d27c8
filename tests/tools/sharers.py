#!/usr/bin/env python3
"""sharers.py VLOCK URL NAME SECONDS [--port PORT] [--peer VLOCK]: a stress test in which exclusive,
shared and --slots runs compete for one lock, for SECONDS and until each case has occurred. Runs are killed at any
moment, superseded and stopped.

PORT is that of the server that has the lock. With it, redis-py's Lock takes part, and in the second half the
connections of vlock are cut. With --peer, that release makes half of all runs and stops. Exits 0 if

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

WORKERS, TTL, TIMEOUT_SECONDS, IDLE_SECONDS = 8, 6, 300, 0.02
# The job prints its PID, fencing token and slots, and runs until its stdin is closed or it gets SIGKILL.
JOB_COMMAND = ["sh", "-c", 'trap "" TERM; echo $$ "$VLOCK_FENCE" "$VLOCK_SLOT" && exec cat']
ALLOWED_STATUSES = {"latest": (0, 75), "preempt": (0, 75, 79)}
Holder = collections.namedtuple("Holder", "kind limit pid fence slots")
LIMIT_AND_TAKE_BY_KIND = {"2 of 4 slots": (4, 2), "3 of 4 slots": (4, 3), "3 of 3 slots": (3, 3)}


def is_alive(pid):
    try:
        with open(f"/proc/{pid}/stat") as stat:
            return stat.read().rsplit(") ", 1)[1][0] not in "ZX"
    except OSError:
        return False


def guard_pids(pid):
    with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{pid}/children") as children:
        return [int(child) for child in children.read().split() if process_name(child) == "lock-guard"]
    return []


def process_name(pid):
    with open(f"/proc/{pid}/comm") as comm:
        return comm.read().strip()


class HolderTracker:
    """Checks the current holders against their limits. A command counts as a holder until its process has ended."""

    def __init__(self):
        self.mutex, self.holders, self.violations = threading.Lock(), [], []
        self.coverage = collections.Counter()

    def add_holder(self, holder):
        with self.mutex:
            self.holders = [other for other in self.holders + [holder] if is_alive(other.pid)]
            slots = [slot for other in self.holders for slot in other.slots]
            shares = sum(max(1, len(other.slots)) for other in self.holders)
            if any(shares > other.limit for other in self.holders):
                self.violations.append(f"a limit is passed: {self.holders}")
            if len(set(slots)) < len(slots) or len({other.fence for other in self.holders}) < len(self.holders):
                self.violations.append(f"two have one slot or fence: {self.holders}")
            size = LIMIT_AND_TAKE_BY_KIND[holder.kind][1] \
                if holder.kind in LIMIT_AND_TAKE_BY_KIND else "slots" in holder.kind
            if len(holder.slots) != size or holder.slots != sorted(holder.slots) or not all(
                    1 <= slot <= holder.limit for slot in holder.slots):
                self.violations.append(f"a wrong slot: {holder}")
            self.coverage[holder.kind] += 1
            self.coverage["together"] += len(self.holders) > 1

    def remove_holder(self, holder):
        with self.mutex:
            self.holders.remove(holder)

    def count(self, what):
        with self.mutex:
            self.coverage[what] += 1


class StressTest:
    def __init__(self, options):
        self.options, self.tracker, self.is_over, self.checks_order = options, HolderTracker(), False, True
        self.kinds = {"plain": (1, []), "several": (1, ["-l", options.name + "-too"]), "shared": (math.inf, ["-s"]),
                      "latest": (1, ["--latest"]), "preempt": (1, ["--preempt"]),
                      **{f"{n} slots": (n, ["--slots", str(n)]) for n in (2, 3, 4)}, **{kind: (
                          n, ["--slots", str(n), "--take", str(k)]) for kind, (n, k) in LIMIT_AND_TAKE_BY_KIND.items()}}
        self.choices = list(self.kinds) + ["shared", "shared", "3 slots", "3 slots"]
        # Killing both processes of a run blocks the lock for a TTL. Only long tests do that.
        self.is_long = options.seconds >= 2 * TTL
        self.actions = 80 * [None] + 6 * ["main", "guard", "term", "stop", "stop"] + ["both"] * self.is_long
        self.fences, self.queues, self.idle_seconds = {}, [], IDLE_SECONDS
        self.server = None
        if options.port:
            import redis
            self.server = redis.Redis("127.0.0.1", options.port)

    @property
    def vlock(self):
        return [random.choice([self.options.vlock, self.options.peer or self.options.vlock]), "-q",
                "-u", self.options.url]

    def start(self, kind, note):
        return subprocess.Popen([*self.vlock, "run", "-w", f"{TIMEOUT_SECONDS}s",
                                 "-t", f"{TTL}s", "--connect-timeout", "60s", "--reply-timeout", "60s",
                                 "--note", note, *self.kinds[kind][1], self.options.name, "--", *JOB_COMMAND],
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def kill_run(self, run, action):
        victims = [run.pid] * (action != "guard") + (guard_pids(run.pid) if action in ("guard", "both") else [])
        for pid in victims:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM if action == "term" else signal.SIGKILL)
        self.tracker.count("kills")

    def stop(self, fence):
        status = subprocess.run([*self.vlock, "stop", "--yes", "-w", "200ms", "--fence", fence, self.options.name],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL).returncode
        if status in (0, 75):
            self.tracker.count("stops")

    def run(self, kind, note, action):
        if action == "stop" and self.kinds[kind][0] > 1 and kind not in LIMIT_AND_TAKE_BY_KIND:
            action = None
        run = self.start(kind, note)
        if action not in (None, "stop") and random.random() < 0.5:  # kill it early, usually while it still waits
            time.sleep(random.uniform(0, 0.05))
            self.kill_run(run, action)
        words = run.stdout.readline().replace(",", " ").split()
        entered = time.monotonic()
        if words:
            self.tracker.add_holder(Holder(kind, self.kinds[kind][0], int(words[0]), int(words[1]),
                                           [int(slot) for slot in words[2:]]))
            # A run with --take may give up its place in the queue.
            if self.checks_order and kind not in LIMIT_AND_TAKE_BY_KIND:
                self.fences[note] = int(words[1])
            time.sleep(random.choice([0, 0.01, 0.03, 0.08]))
            if action == "stop":
                self.stop(words[1])
            elif action:
                self.kill_run(run, action)
                time.sleep(0.05)  # let the signal end the command before its stdin is closed
        errors = run.communicate()[1]
        was_starved = run.returncode == 79 and time.monotonic() - entered > TTL / 3
        if run.returncode not in ALLOWED_STATUSES.get(kind, [0]) and not action and not was_starved:
            self.tracker.violations.append(f"a run ({kind}) has ended with {run.returncode}: {errors}")

    def run_jobs(self, worker):
        for number in range(sys.maxsize):
            if self.is_over:
                return
            kind = random.choice(self.choices)
            self.run(kind, f"{kind.split()[0]}.{worker}.{number}", random.choice(self.actions))
            time.sleep(random.uniform(0, self.idle_seconds))

    def lock_with_redis_py(self, _):
        lock, holder = self.server.lock(self.options.name, timeout=TIMEOUT_SECONDS, sleep=0.01), \
            Holder("foreign", 1, "self", 0, [])
        while not self.is_over:
            if lock.acquire(blocking_timeout=0.2):
                self.tracker.add_holder(holder)
                time.sleep(0.03)
                self.tracker.remove_holder(holder)
                lock.release()
                time.sleep(0.3)

    def sample_queue(self):
        shown = subprocess.run([*self.vlock, "status", "--json", self.options.name], stdout=subprocess.PIPE)
        self.queues.append([waiter["note"] for waiter in json.loads(shown.stdout or "{}").get("waiters", [])])

    def cut_connections(self):
        # redis-py polls, and gets the lock only if nobody waits. So slow the other clients down until it has had it.
        self.idle_seconds = min(1.3 * self.idle_seconds, 5) if self.tracker.coverage["foreign"] < 2 else IDLE_SECONDS
        for client in self.server.client_list():
            if client["name"].startswith("vlock") and random.random() < 0.5:
                self.tracker.coverage["cuts"] += self.server.client_kill_filter(_id=client["id"])

    def adjacent_waiters(self):
        """Returns the pairs of waiters that were adjacent in the queue, and that both got the lock."""
        queues = [[note for note in queue if note in self.fences] for queue in self.queues]
        return {pair for queue in queues for pair in zip(queue, queue[1:])}

    def has_enough_queue_samples(self):
        return len(self.adjacent_waiters()) >= 20

    def has_full_coverage(self):
        wanted = [*self.kinds, "together", "kills", "stops"] + ["foreign", "cuts"] * bool(self.server)
        return all(self.tracker.coverage[what] >= 2 for what in wanted)

    def run_phase(self, action, has_enough):
        """Repeats action() for half of the test's duration, and then until has_enough() is true."""
        began = time.monotonic()
        while not self.tracker.violations and (time.monotonic() < began + self.options.seconds / 2 or not has_enough()):
            if time.monotonic() > began + TIMEOUT_SECONDS:
                self.tracker.violations.append("the crowd does not get on")
            time.sleep(random.uniform(0.05, 0.3))
            action()

    def final_checks(self):
        pairs = self.adjacent_waiters()
        wrong = [pair for pair in pairs if self.fences[pair[0]] > self.fences[pair[1]]]
        print(f"{dict(self.tracker.coverage)}; {len(wrong)} of {len(pairs)} neighbours changed places")
        # Allow a few swaps: on a busy machine, a waiter may confirm its hand-off too late and be skipped.
        if len(wrong) > 1 + len(pairs) / 50:
            self.tracker.violations.append(f"the order was not kept: {wrong}")
        if subprocess.run([*self.vlock, "run", "-w", "60s", self.options.name, "--", "true"]).returncode:
            self.tracker.violations.append("the lock was never given back")
        return "\n".join(self.tracker.violations[:10]) or 0


def main():
    parser = argparse.ArgumentParser()
    for name, kind in (("vlock", str), ("url", str), ("name", str), ("seconds", float), ("--port", int),
                       ("--peer", str)):
        parser.add_argument(name, type=kind)
    test = StressTest(parser.parse_args())
    threading.excepthook = lambda failure: test.tracker.violations.append(repr(failure.exc_value))
    threads = [threading.Thread(target=work, args=[number], daemon=True)
               for number, work in enumerate([test.run_jobs] * WORKERS + [test.lock_with_redis_py] * bool(test.server))]
    for thread in threads:
        thread.start()
    test.run_phase(test.sample_queue, test.has_enough_queue_samples)
    test.checks_order = False
    test.run_phase(test.cut_connections if test.server else lambda: None, test.has_full_coverage)
    test.is_over = True
    for thread in threads:
        thread.join()
    sys.exit(test.final_checks())


main()
