#!/usr/bin/env python3
"""soak.py SECONDS SEED TOPOLOGY: see tests/lock/soak.sh."""
import collections
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time

import rig

SECONDS, SEED, TOPOLOGY = float(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
VLOCK = os.environ["VLOCK_BIN"]
WORKERS = int(os.environ.get("SOAK_WORKERS", "12"))
SECTION = os.path.join(os.path.dirname(os.path.abspath(__file__)), "section.sh")
DIR = tempfile.mkdtemp(prefix="vlock-soak.")
MARK = f"SOAK_MARK={os.getpid()}.{time.time():.0f}"
TTL = float(os.environ.get("SOAK_TTL", "3"))
NAMES = ["{a}", "{b}", "{c}"] if TOPOLOGY == "cluster" else ["a", "b", "c"]  # one for each shard
# Seconds of a section. A failover takes a second or two, and some sections must outlast one.
# On a quorum they must outlast a lease.
LONG = TTL + 1 if TOPOLOGY == "quorum" else 4
LENGTHS = [0, 0.01, 0.05, 0.1, 0.3] if TOPOLOGY == "server" else 5 * [0, 0.01, 0.05, 0.1, 0.3] + [LONG]
# What becomes of a run, and how often.
DEEDS = {"plain": 10, "stray": 4, "deaf": 2, "daemon": 3, "front": 8, "guard": 6, "both": 3,
         "group": 2, "term": 3, "stop": 2}
# The ends that a fault explains: no store, busy, lost, and our signals.
EXPLAINED = {0, 69, 75, 79, 137, 143, -signal.SIGKILL, -signal.SIGTERM} - ({69, 79} if TOPOLOGY == "quorum" else set())
done = collections.Counter()
counting = threading.Lock()
troubles = []


def count(what):
    with counting:
        done[what] += 1


def trouble(text):
    with counting:
        troubles.append(text)


def kill(number, *pids):
    for pid in pids:
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            pass


def guards_of(pid):
    found = []
    try:
        for child in open(f"/proc/{pid}/task/{pid}/children").read().split():
            if open(f"/proc/{child}/comm").read().strip() == "lock-guard":
                found.append(int(child))
    except OSError:
        pass
    return found


class Server:
    """A server with an append-only file, that can be frozen, killed and started again."""

    def __init__(self):
        self.lock = threading.Lock()
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.port = free.getsockname()[1]
        self.start()

    def start(self):
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "valkey-server", "--bind", "127.0.0.1", "--port",
             str(self.port), "--save", "", "--appendonly", "yes", "--appendfsync", "always",
             "--dir", DIR], stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT)
        end = time.time() + 60
        while self.ask("PING") != "+PONG":
            if time.time() > end or self.process.poll() is not None:
                raise SystemExit("the server does not start")
            time.sleep(0.02)

    def ask(self, *words):
        try:
            with socket.create_connection(("127.0.0.1", self.port), timeout=5) as it:
                it.sendall((" ".join(words) + "\r\n").encode())
                return it.recv(4096).decode().strip()
        except OSError:
            return ""

    def freeze(self, seconds):
        kill(signal.SIGSTOP, self.process.pid)
        time.sleep(seconds)
        kill(signal.SIGCONT, self.process.pid)

    def restart(self, seconds):
        self.process.kill()
        self.process.wait()
        time.sleep(seconds)
        self.start()


class Crowd:
    """Those that want the locks of one store."""

    def __init__(self, store, url, *options, may_overlap=False):
        self.store, self.may_overlap, self.over = store, may_overlap, False
        self.vlock = [VLOCK, "-q", "-u", url, *options]
        self.dir = os.path.join(DIR, store + ".sections")
        os.mkdir(self.dir)
        for name in NAMES:
            self.write(name + ".count", "0\n")
        rand = random.Random(f"{SEED} {store}")
        self.threads = [threading.Thread(target=self.work, args=(rand.random(),), daemon=True)
                        for _ in range(WORKERS // 2)]
        for thread in self.threads:
            thread.start()

    def write(self, name, text):
        with open(os.path.join(self.dir, name), "w") as file:
            file.write(text)

    def lines(self, name):
        try:
            return open(os.path.join(self.dir, name)).read().split("\n")[:-1]
        except FileNotFoundError:
            return []

    def work(self, seed):
        rand = random.Random(seed)
        while not self.over:
            deed = rand.choices(list(DEEDS), list(DEEDS.values()))[0]
            # After a SIGKILL of both what CMD had started lives on: it must be over soon.
            seconds = rand.choice(LENGTHS[:3] if deed == "both" else LENGTHS)
            self.run(rand.choice(NAMES), deed, seconds, rand.choice([0, 0.02, 0.1, 0.3, 1.0]))

    def run(self, name, deed, seconds, after):
        command = ["setpriv", "--pdeathsig", "KILL", *self.vlock, "run", "-w",
                   "20s", "-t", f"{TTL}s", "--kill-after", "200ms", name, "--",
                   "sh", SECTION, self.dir, name, str(seconds), deed]
        mark = dict([MARK.split("=")])
        errors = tempfile.TemporaryFile("r+", dir=DIR)
        it = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                              stderr=errors, env={**os.environ, **mark}, start_new_session=True)
        if deed in ("front", "guard", "both", "group", "term", "stop"):
            time.sleep(after)
            self.disturb(it, deed)
        try:
            it.wait(120)
        except subprocess.TimeoutExpired:
            trouble(f"{self.store}: a vlock ({deed}) did not end within 2 minutes")
            it.kill()
            it.wait()
        count(f"status {it.returncode}")
        with errors:
            errors.seek(0)
            if it.returncode not in EXPLAINED:
                trouble(f"{self.store}: status {it.returncode} ({deed}): {errors.read().strip()}")

    def disturb(self, it, deed):
        guards = guards_of(it.pid)
        if it.poll() is not None:
            return
        if deed == "front":
            kill(signal.SIGKILL, it.pid)
        elif deed == "guard":
            kill(signal.SIGKILL, *guards)
        elif deed == "both":
            kill(signal.SIGKILL, it.pid, *guards)
        elif deed == "group":
            os.killpg(it.pid, signal.SIGKILL)
        elif deed == "term":
            kill(signal.SIGTERM, it.pid)
        elif deed == "stop":
            kill(signal.SIGSTOP, it.pid)
            time.sleep(0.5)
            kill(signal.SIGCONT, it.pid)
        count(deed)

    def end(self):
        self.over = True
        for thread in self.threads:
            thread.join()

    def judge(self):
        broken = (lambda _: None) if self.may_overlap else trouble
        for line in self.lines("overlaps"):
            count("overlaps")
            count(self.store + " overlaps")
            broken(f"{self.store}: overlap: {line}")
        for name in NAMES:
            began, ended = self.lines(name + ".began"), self.lines(name + ".ended")
            with counting:
                done[self.store] += len(began)
            fences = [int(line.split()[0]) for line in began]
            for i in range(1, len(fences)):
                if fences[i] <= fences[i - 1]:
                    broken(f"{self.store}: {name}: fence {fences[i]} after {fences[i - 1]}")
            total = int(self.lines(name + ".count")[0])
            # One that was killed may have counted and not have said so.
            if not len(ended) <= total <= len(began):
                broken(f"{self.store}: {name}: counted to {total}, {len(ended)} to {len(began)}"
                       " sections ran: increments were lost")
            self.until_free(name)

    def until_free(self, name):
        status = subprocess.run([*self.vlock, "wait", "-w", "60s", name]).returncode
        if status != 0:
            trouble(f"{self.store}: {name} was never given back (status {status})")


def marked():
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            if MARK.encode() in open(f"/proc/{pid}/environ", "rb").read().split(b"\0"):
                found.append((int(pid), open(f"/proc/{pid}/cmdline").read().replace("\0", " ")))
        except OSError:
            pass
    return found


def nothing_left():
    """What a SIGKILL of both left behind is not vlock's to stop: it ends within a moment."""
    end = time.time() + 40
    while marked() and time.time() < end:
        time.sleep(0.1)
    for pid, what in marked():
        trouble(f"left behind: {pid} {what}")
        kill(signal.SIGKILL, pid)


def trouble_the_server(server, rand, until):
    deeds = []
    while time.time() < until:
        deeds = deeds or rand.sample(["cut", "short", "cut", "long", "restart", "cut"], 6)
        deed = deeds.pop()
        time.sleep(rand.uniform(0.2, 1.5))
        if deed == "cut":
            server.ask("CLIENT KILL TYPE normal")
        elif deed == "short":
            server.freeze(rand.uniform(0.05, 0.8))
        elif deed == "long":
            server.freeze(rand.uniform(1.1, 1.6) * TTL)
        else:
            server.restart(rand.uniform(0, 0.5))
        count({"cut": "cuts", "short": "freezes", "long": "freezes", "restart": "restarts"}[deed])


class Faults:
    """What can happen to a topology. Each fault hits the shard of one key, and heal() follows it."""

    def __init__(self, topology, rand):
        self.it, self.rand = topology, rand
        self.all = [self.cuts, self.pauses, self.planned_failovers, self.killed_primaries, self.frozen_primaries,
                    self.primaries_lost_with_unsent_writes, self.lost_replicas]
        self.all += {"cluster": 3 * [self.migrations], "sentinel": [self.lost_sentinels]}[TOPOLOGY]

    def linger(self, most):
        time.sleep(self.rand.uniform(0.05, most))

    def cuts(self, _):
        self.it.cut()

    def pauses(self, key):
        self.it.freeze(self.it.primary(key))
        self.linger(0.8)

    def planned_failovers(self, key):
        self.it.replace(self.it.primary(key))
        self.linger(2)

    def killed_primaries(self, key):
        self.lose(self.it.kill, self.it.primary(key))

    def frozen_primaries(self, key):
        self.lose(self.it.freeze, self.it.primary(key))

    def primaries_lost_with_unsent_writes(self, key):
        self.it.detach(*self.it.replicas(key))
        self.linger(1)
        self.killed_primaries(key)

    def lose(self, how, primary):
        how(primary)
        self.it.replace(primary)
        self.it.each("CONFIG", "SET", "masteruser", rig.LOGIN[0])
        self.linger(1)

    def lost_replicas(self, key):
        self.rand.choice([self.it.kill, self.it.freeze])(self.rand.choice(self.it.replicas(key)))
        self.linger(1.5 * TTL)

    def lost_sentinels(self, _):
        self.rand.choice([self.it.kill, self.it.freeze])(self.rand.choice(self.it.sentinels()))
        self.linger(1.5 * TTL)

    def migrations(self, key):
        self.it.begin_move(key)
        for other in self.it.unmoved(key):
            self.linger(0.3)
            self.it.move_key(other)
        self.it.end_move(key)

    def go_on(self, until):
        """Returns how often each fault has happened."""
        faults, happened = [], collections.Counter()
        while time.time() < until:
            faults = faults or self.rand.sample(self.all, len(self.all))
            fault = faults.pop()
            self.linger(4)
            fault(self.rand.choice(NAMES))
            self.it.heal()
            happened[fault.__name__.replace("_", " ")] += 1
        return happened


class MemberFaults:
    """What can happen to a quorum: any two members fail at once, each in its own way."""

    def __init__(self, quorum, rand):
        self.it, self.rand = quorum, rand
        self.all = {"killed": quorum.kill, "frozen": quorum.freeze, "cut off": quorum.cut_off,
                    "killed with their data": quorum.destroy}

    def go_on(self, until):
        """Returns how often each fault has happened. A fault begins a TTL after the last has healed."""
        faults, happened = [], collections.Counter()
        while time.time() < until:
            time.sleep(TTL)
            faults = faults or self.rand.sample(list(self.all), len(self.all))
            pair = [faults.pop(), self.rand.choice(list(self.all))]
            for fault, member in zip(pair, self.rand.sample(self.it.nodes(), 2)):
                self.all[fault](member)
                happened["members " + fault] += 1
            time.sleep(self.rand.uniform(1.1 if "killed with their data" in pair else 0.02, 1.6) * TTL)
            self.it.heal()
        return happened


def end_and_judge(crowds):
    for crowd in crowds:
        crowd.over = True
    for crowd in crowds:
        crowd.end()
    nothing_left()
    for crowd in crowds:
        crowd.judge()
        if not done[crowd.store]:
            trouble(f"{crowd.store}: no section ran")


def soak_one_server(until):
    """Returns what has come of it, and what has happened to the server."""
    os.mkdir(f"{DIR}/locks", 0o700)
    server = Server()
    crowds = [Crowd("local", f"local:{DIR}/locks"),
              Crowd("server", f"valkey://127.0.0.1:{server.port}")]
    trouble_the_server(server, random.Random(SEED), until)
    end_and_judge(crowds)
    server.process.kill()
    server.process.wait()
    return (f"{done['local'] + done['server']} sections ran ({done['local']} local, "
            f"{done['server']} on a server), {done['overlaps']} overlaps",
            f"{done['cuts']} cuts, {done['freezes']} freezes, {done['restarts']} restarts of the server")


def soak_topology(until):
    """Two crowds meet the same faults. Their prefixes differ, and their slots do not."""
    topology = rig.TOPOLOGIES[TOPOLOGY](DIR)
    option = f"--min-replicas={topology.replica_count}"
    crowds = [Crowd("sure", topology.url(), "--prefix=sure:", option),
              Crowd("plain", topology.url(), "--prefix=plain:", may_overlap=True)]
    happened = Faults(topology, random.Random(SEED)).go_on(until)
    end_and_judge(crowds)
    topology.stop()
    return (f"{done['sure']} sections ran with {option}, {done['sure overlaps']} overlaps; "
            f"{done['plain']} without it, {done['plain overlaps']} overlaps",
            ", ".join(f"{n} {fault}" for fault, n in sorted(happened.items())))


def soak_quorum(until):
    """A majority always lives, so no run may lose its lock or find no store."""
    quorum = rig.Quorum(DIR, durable=True)
    crowd = Crowd("quorum", quorum.url())
    happened = MemberFaults(quorum, random.Random(SEED)).go_on(until)
    end_and_judge([crowd])
    quorum.stop()
    return (f"{done['quorum']} sections ran, {done['overlaps']} overlaps, {done['status 79']} locks lost",
            ", ".join(f"{n} {fault}" for fault, n in sorted(happened.items())))


def main():
    print(f"soak: {TOPOLOGY}, {SECONDS:.0f} s, seed {SEED}", flush=True)
    began = time.time()
    result, faults = {"server": soak_one_server, "quorum": soak_quorum}.get(TOPOLOGY, soak_topology)(began + SECONDS)
    for text in troubles:
        print("soak:", text)
    print("soak: ends:", ", ".join(f"{n} x {k[7:]}" for k, n in sorted(done.items())
                                   if k.startswith("status ")))
    print(f"soak: {result}; SIGKILL of {done['front']} vlocks, {done['guard']} guards, {done['both']} of both, "
          f"{done['group']} groups; {faults}; {time.time() - began:.0f} s")
    sys.exit(1 if troubles else 0)


# Whoever stops it stops all of it: the vlocks die with their threads, and stop what they started.
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
try:
    main()
finally:
    shutil.rmtree(DIR, ignore_errors=True)
