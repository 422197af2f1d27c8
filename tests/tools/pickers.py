#!/usr/bin/env python3
"""pickers.py VLOCK NAME ROUNDS [--seed N] [--patience SECONDS] [--far TOPOLOGY]: a crowd of runs with --any and mixed
lists wants the locks NAME.0 to NAME.3 in the store of VLOCK_URL, beside plain runs, kills and pauses.

In each round a few things happen at once. No command ends by itself, so the crowd must then come to rest: whoever
still waits finds each lock of its list in use or paused. Leases outlast the patience, so a grant that was not given
back keeps the crowd from its rest. It plays ROUNDS, and on until it has seen each thing happen. Exits 0 if

  - no lock had two commands at a time, or a command and a pause;
  - each run got a lock of its list, and has ended as it should;
  - the crowd came to rest after each round, and all locks are free in the end.

The seed decides the deeds, and the machine their races. With --far it starts servers of its own, behind distance
and jitter. The primary of `sentinel` is then killed now and then.
"""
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

LOCKS, MOST_RUNS, FAILOVER_ROUNDS = 4, 10, 6
PATIENT = ["--connect-timeout", "60s", "--reply-timeout", "60s"]
# It says who it is, and stays inside until it reads its exit status.
CMD = ["sh", "-c", 'echo $$ "$VLOCK_NAME"; read -r status; exit "${status:-0}"']
KINDS = {"any": [], "plain": [], "hasty": ["-n"], "failing": ["--pause-on-failure", "1h"]}
WANTED = ["any", "plain", "failing", "served after a wait", "killed inside", "killed outside", "pause", "resume"]
TOPOLOGIES = {"server": (rig.Replicated, {"replicas": 0}), "sentinel": (rig.Sentinel, {}),
              "cluster": (rig.Cluster, {}), "quorum": (rig.Quorum, {})}


class Finding(Exception):
    pass


def lives(pid):
    with contextlib.suppress(OSError), open(f"/proc/{pid}/stat") as stat:
        return stat.read().rsplit(") ", 1)[1][0] not in "ZX"
    return False


def guard_of(pid):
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


class Crowd:
    """The mutex is held except in sleep(). So a client's thread sees whole deeds."""

    def __init__(self, options):
        self.options, self.rand = options, random.Random(options.seed)
        self.names = [f"{options.name}.{number}" for number in range(LOCKS)]
        self.clients, self.paused, self.findings, self.seen = [], set(), [], collections.Counter()
        self.mutex = threading.Condition()

    def command(self, verb, *words):
        return [self.options.vlock, verb, *PATIENT, *words]

    def status(self, name):
        return subprocess.run(self.command("status", "--json", name), stdout=subprocess.PIPE, text=True).stdout

    def sleep(self, seconds):
        self.mutex.wait(seconds)
        if self.findings:
            raise Finding(self.findings[0])

    def inside(self, name):
        return [client for client in self.clients if client.lock == name and lives(client.pid)]

    def check(self, name):
        if len(self.inside(name)) + (name in self.paused) > 1:
            self.findings.append(f"overlap in {name}: {self.inside(name)}{' and a pause' * (name in self.paused)}")

    def follow(self, client):
        words = client.process.stdout.readline().split()
        if words:
            with self.mutex:
                client.pid, client.lock = int(words[0]), words[1]
                if client.lock not in client.names:
                    self.findings.append(f"{client} has got {client.lock}")
                self.check(client.lock)
                self.seen.update([client.kind] + ["served after a wait"] * client.has_waited)
        errors, status = client.process.stderr.read(), client.process.wait()
        with self.mutex:
            self.clients.remove(client)
            self.judge_end(client, status, errors)

    def judge_end(self, client, status, errors):
        if (client.kind, status) in (("pause", 0), ("failing", 3)):
            self.paused.add(client.lock or client.names[0])
            self.check(client.lock or client.names[0])
            self.seen["pause"] += client.kind == "pause"
        elif not (client.is_killed or client.is_leaving and status == 0 or (client.kind, status) == ("hasty", 75)):
            self.findings.append(f"{client} has ended with {status}: {errors}")

    def start(self, kind, names, *words):
        self.clients.append(Client(kind, names, self.command(*words)))
        threading.Thread(target=self.follow, args=[self.clients[-1]], daemon=True).start()

    def pick(self, test):
        found = [client for client in self.clients if not client.is_leaving and test(client)]
        return self.rand.choice(found) if found else None

    # ---- deeds ----

    def arrive(self):
        if len(self.clients) < MOST_RUNS:
            kind = self.rand.choice([*KINDS, "any", "any", "any"])
            names = self.rand.sample(self.names, 1 if kind == "plain" else self.rand.randint(2, LOCKS))
            which = names if kind == "plain" else ["--any", ",".join(names)]
            self.start(kind, names, "run", "-t", "1h", *KINDS[kind], *which, "--", *CMD)

    def leave(self):
        if client := self.pick(lambda client: client.lock):
            client.is_leaving = True
            with contextlib.suppress(BrokenPipeError):  # follow() tells why
                print(3 if client.kind == "failing" else 0, file=client.process.stdin, flush=True)

    def kill(self):
        """Not what may leave a pause: the crowd would not know whether there is one."""
        if client := self.pick(lambda client: client.kind not in ("failing", "pause")):
            client.is_leaving = client.is_killed = True
            how, pid = self.rand.choice(["term", "front", "guard"]), client.process.pid
            with contextlib.suppress(ProcessLookupError):
                os.kill(how == "guard" and guard_of(pid) or pid, signal.SIGTERM if how == "term" else signal.SIGKILL)
            self.seen["killed inside" if client.lock else "killed outside"] += 1

    def pause(self):
        name = self.rand.choice(self.names)
        if name not in self.paused and not self.pick(lambda client: client.kind == "pause"):
            self.start("pause", [name], "pause", "--for", "1h", name)

    def resume(self):
        """Only at rest, when no further pause is on its way."""
        name = self.rand.choice(sorted(self.paused))
        self.paused.remove(name)
        done = subprocess.run(self.command("resume", name), stderr=subprocess.PIPE, text=True)
        if done.returncode:
            raise Finding(f"resume {name} has ended with {done.returncode}: {done.stderr}")
        self.seen["resume"] += 1

    # ---- rounds ----

    def unrest(self):
        """Returns what has yet to happen, or None."""
        for client in self.clients:
            if client.is_leaving or client.kind == "hasty" and not client.lock:
                return f"{client} does not end"
            if client.kind == "pause" and client.names[0] in self.paused:
                return f"{client} waits for a pause"
            for name in [] if client.lock else client.names:
                if name not in self.paused and not self.inside(name):
                    return f"{name} is idle while {client} waits"
        return None

    def left_over(self):
        for name in self.names:
            status = json.loads(self.status(name))
            if status["held"] or status["waiting"]:
                return f"{name} is not free in the end"
        return None

    def outwait(self, trouble):
        deadline = time.monotonic() + self.options.patience
        while found := trouble():
            if time.monotonic() > deadline:
                raise Finding(found)
            self.sleep(0.005)

    def play_round(self):
        if self.rand.random() < 0.4 * len(self.paused):
            self.resume()
        deeds = 6 * [self.arrive] + 4 * [self.leave] + 2 * [self.kill] + [self.pause]
        for deed in self.rand.choices(deeds, k=self.rand.randint(2, 6)):
            deed()
            self.sleep(self.rand.choice([0, 0, 0.002, 0.01, distance.LONGEST_TRIP if self.options.far else 0.02]))
        self.outwait(self.unrest)
        for client in self.clients:
            client.has_waited = not client.lock

    def play(self, after_round):
        while self.seen["rounds"] < self.options.rounds or min(self.seen[what] for what in WANTED) < 2:
            self.play_round()
            self.seen["rounds"] += 1
            after_round(self.seen["rounds"])
        while self.clients or self.paused:
            (self.resume if self.paused else self.leave)()
            self.outwait(self.unrest)
        self.outwait(self.left_over)
        self.sleep(0)

    def judge(self, after_round=lambda _: None):
        with self.mutex:
            try:
                self.play(after_round)
            except Finding as finding:
                return f"{finding}\n" + "".join(map(self.status, self.names))
            finally:
                print(f"seed {self.options.seed}: {dict(self.seen)}", flush=True)
                for client in self.clients:
                    client.process.kill()
        return 0


def judge_far(options):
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
            return Crowd(options).judge(fail_over)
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
    sys.exit(judge_far(options) if options.far else Crowd(options).judge())


main()
