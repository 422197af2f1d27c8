#!/usr/bin/env python3
"""pickers.py VLOCK NAME ROUNDS [--seed N] [--patience SECONDS] [--far TOPOLOGY]: a stress test of `run --any`. Runs
with random lists compete for the locks NAME.0 to NAME.3 in the store of VLOCK_URL, among plain runs, kills and pauses.

Each round does a few actions at once. No command ends by itself, so the state must then settle: a client may still wait
only if each lock of its list is held or paused. Leases are longer than --patience, so a leaked grant fails the test. It
runs at least ROUNDS rounds, and until each situation has occurred. Exits with 0 if
- no lock had two commands at a time, or a command and a pause;
- each run got a lock of its list, and ended with the expected status;
- the state settled after each round, and all locks are free in the end.

The seed fixes the actions, but not their timing. With --far it starts its own servers, behind latency and jitter. The
primary of `sentinel` is then killed now and then."""
import argparse
import collections
import contextlib
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time

import distance
import rig

LOCKS, MAX_RUNS, FAILOVER_ROUNDS = 4, 10, 6
LONG_TIMEOUTS = ["--connect-timeout", "60s", "--reply-timeout", "60s"]
# The job prints its PID and its lock, and runs until it reads its exit status from stdin.
JOB_COMMAND = ["sh", "-c", 'echo $$ "$VLOCK_NAME"; read -r status; exit "${status:-0}"']
OPTIONS_BY_KIND = {"any": [], "plain": [], "hasty": ["-n"], "failing": ["--pause-on-failure", "1h"]}
REQUIRED_COVERAGE = ["any", "plain", "failing", "served after a wait", "killed inside", "killed outside", "pause",
                     "resume"]
TOPOLOGIES = {"server": (rig.Replicated, {"replicas": 0}), "sentinel": (rig.Sentinel, {}),
              "cluster": (rig.Cluster, {}), "quorum": (rig.Quorum, {})}


class Violation(Exception):
    pass


def is_alive(pid):
    with contextlib.suppress(OSError), open(f"/proc/{pid}/stat") as stat:
        return stat.read().rsplit(") ", 1)[1][0] not in "ZX"
    return False


def guard_pid(pid):
    with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{pid}/children") as children:
        for child in children.read().split():
            with open(f"/proc/{child}/comm") as comm:
                if comm.read() == "lock-guard\n":
                    return int(child)
    return None


class Client:
    """A run, or a `vlock pause`. `lock` and `pid` are set once its command has begun."""

    def __init__(self, kind, names, command):
        self.kind, self.names, self.lock, self.pid = kind, names, None, None
        self.has_waited, self.is_leaving, self.is_killed = False, False, False
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.PIPE, text=True)

    def __repr__(self):
        return f"{self.kind} {self.process.pid} of {','.join(self.names)}"


class StressTest:
    """The main thread holds the mutex except in sleep(), so the clients' threads never see a half-done action."""

    def __init__(self, options):
        self.options, self.rand = options, random.Random(options.seed)
        self.names = [f"{options.name}.{number}" for number in range(LOCKS)]
        self.clients, self.paused, self.violations, self.coverage = [], set(), [], collections.Counter()
        self.mutex = threading.Condition()

    def command(self, verb, *words):
        return [self.options.vlock, verb, *LONG_TIMEOUTS, *words]

    def status(self, name):
        return subprocess.run(self.command("status", "--json", name), stdout=subprocess.PIPE, text=True).stdout

    def sleep(self, seconds):
        self.mutex.wait(seconds)
        if self.violations:
            raise Violation(self.violations[0])

    def holders_of(self, name):
        return [client for client in self.clients if client.lock == name and is_alive(client.pid)]

    def check_no_overlap(self, name):
        if len(self.holders_of(name)) + (name in self.paused) > 1:
            self.violations.append(
                f"overlap in {name}: {self.holders_of(name)}{' and a pause' * (name in self.paused)}")

    def watch_client(self, client):
        words = client.process.stdout.readline().split()
        if words:
            with self.mutex:
                client.pid, client.lock = int(words[0]), words[1]
                if client.lock not in client.names:
                    self.violations.append(f"{client} has got {client.lock}")
                self.check_no_overlap(client.lock)
                self.coverage.update([client.kind] + ["served after a wait"] * client.has_waited)
        errors, status = client.process.stderr.read(), client.process.wait()
        with self.mutex:
            self.clients.remove(client)
            self.check_exit_status(client, status, errors)

    def check_exit_status(self, client, status, errors):
        if (client.kind, status) in (("pause", 0), ("failing", 3)):
            self.paused.add(client.lock or client.names[0])
            self.check_no_overlap(client.lock or client.names[0])
            self.coverage["pause"] += client.kind == "pause"
        elif not (client.is_killed or client.is_leaving and status == 0 or (client.kind, status) == ("hasty", 75)):
            self.violations.append(f"{client} has ended with {status}: {errors}")

    def start(self, kind, names, *words):
        self.clients.append(Client(kind, names, self.command(*words)))
        threading.Thread(target=self.watch_client, args=[self.clients[-1]], daemon=True).start()

    def pick_client(self, predicate):
        found = [client for client in self.clients if not client.is_leaving and predicate(client)]
        return self.rand.choice(found) if found else None

    # ---- random actions ----

    def start_random_run(self):
        if len(self.clients) < MAX_RUNS:
            kind = self.rand.choice([*OPTIONS_BY_KIND, "any", "any", "any"])
            names = self.rand.sample(self.names, 1 if kind == "plain" else self.rand.randint(2, LOCKS))
            lock_arguments = names if kind == "plain" else ["--any", ",".join(names)]
            self.start(kind, names, "run", "-t", "1h", *OPTIONS_BY_KIND[kind], *lock_arguments, "--", *JOB_COMMAND)

    def finish_random_job(self):
        if client := self.pick_client(lambda client: client.lock):
            client.is_leaving = True
            with contextlib.suppress(BrokenPipeError):  # watch_client() reports an early exit
                print(3 if client.kind == "failing" else 0, file=client.process.stdin, flush=True)

    def kill(self):
        """Kills a random client. Spares those that may pause a lock, because the test could not tell if they did."""
        if client := self.pick_client(lambda client: client.kind not in ("failing", "pause")):
            client.is_leaving = client.is_killed = True
            how, pid = self.rand.choice(["term", "main", "guard"]), client.process.pid
            with contextlib.suppress(ProcessLookupError):
                os.kill(how == "guard" and guard_pid(pid) or pid, signal.SIGTERM if how == "term" else signal.SIGKILL)
            self.coverage["killed inside" if client.lock else "killed outside"] += 1

    def pause(self):
        name = self.rand.choice(self.names)
        if name not in self.paused and not self.pick_client(lambda client: client.kind == "pause"):
            self.start("pause", [name], "pause", "--for", "1h", name)

    def resume(self):
        """Resumes a random paused lock. Call it only between rounds, when no pause request is in flight."""
        name = self.rand.choice(sorted(self.paused))
        self.paused.remove(name)
        done = subprocess.run(self.command("resume", name), stderr=subprocess.PIPE, text=True)
        if done.returncode:
            raise Violation(f"resume {name} has ended with {done.returncode}: {done.stderr}")
        self.coverage["resume"] += 1

    # ---- rounds ----

    def pending_change(self):
        """Describes a change that must still happen before the state has settled, or returns None."""
        for client in self.clients:
            if client.is_leaving or client.kind == "hasty" and not client.lock:
                return f"{client} does not end"
            if client.kind == "pause" and client.names[0] in self.paused:
                return f"{client} waits for a pause"
            for name in [] if client.lock else client.names:
                if name not in self.paused and not self.holders_of(name):
                    return f"{name} is idle while {client} waits"
        return None

    def find_leftover_lock(self):
        for name in self.names:
            status = json.loads(self.status(name))
            if status["held"] or status["waiting"]:
                return f"{name} is not free in the end"
        return None

    def wait_until_gone(self, find_problem):
        deadline = time.monotonic() + self.options.patience
        while found := find_problem():
            if time.monotonic() > deadline:
                raise Violation(found)
            self.sleep(0.005)

    def run_round(self):
        if self.rand.random() < 0.4 * len(self.paused):
            self.resume()
        actions = 6 * [self.start_random_run] + 4 * [self.finish_random_job] + 2 * [self.kill] + [self.pause]
        for action in self.rand.choices(actions, k=self.rand.randint(2, 6)):
            action()
            self.sleep(self.rand.choice([0, 0, 0.002, 0.01, distance.LONGEST_TRIP if self.options.far else 0.02]))
        self.wait_until_gone(self.pending_change)
        for client in self.clients:
            client.has_waited = not client.lock

    def run_all_rounds(self, after_round):
        while self.coverage["rounds"] < self.options.rounds or \
                min(self.coverage[what] for what in REQUIRED_COVERAGE) < 2:
            self.run_round()
            self.coverage["rounds"] += 1
            after_round(self.coverage["rounds"])
        while self.clients or self.paused:
            (self.resume if self.paused else self.finish_random_job)()
            self.wait_until_gone(self.pending_change)
        self.wait_until_gone(self.find_leftover_lock)
        self.sleep(0)

    def run_and_report(self, after_round=lambda _: None):
        with self.mutex:
            try:
                self.run_all_rounds(after_round)
            except Violation as violation:
                return f"{violation}\n" + "".join(map(self.status, self.names))
            finally:
                print(f"seed {self.options.seed}: {dict(self.coverage)}", flush=True)
                for client in self.clients:
                    client.process.kill()
        return 0


def run_with_latency(options):
    def fail_over(rounds):
        if options.far == "sentinel" and rounds % FAILOVER_ROUNDS == 0:
            old = topology.primary()
            topology.failover("kill")
            topology.revive(old)

    build, settings = TOPOLOGIES[options.far]
    with tempfile.TemporaryDirectory(prefix="vlock-pickers.") as folder:
        topology = build(folder, network=distance.Network(options.seed), **settings)
        try:
            os.environ["VLOCK_URL"] = topology.url()
            return StressTest(options).run_and_report(fail_over)
        finally:
            topology.stop()


def main():
    parser = argparse.ArgumentParser()
    for name, kind in (("vlock", str), ("name", str), ("rounds", int)):
        parser.add_argument(name, type=kind)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--patience", type=float, default=60)
    parser.add_argument("--far", choices=TOPOLOGIES)
    options = parser.parse_args()
    sys.exit(run_with_latency(options) if options.far else StressTest(options).run_and_report())


main()
