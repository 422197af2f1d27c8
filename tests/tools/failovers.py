#!/usr/bin/env python3
"""failovers.py VLOCK[,OTHER] KIND FAULT [LOCKS [SERVER]]: aims locks at a failover, and counts second holders.

    unshare -rnpf --kill-child --mount-proc tests/tools/failovers.py build/release/vlock sentinel partition

It needs those namespaces, ip, nft, flock and pgrep. LOCKS runs (4) and as many scripts with `acquire` ask for a lock
each, with default settings, while the fault begins. Two more runs hold theirs already. Then a rival asks for every
lock. The witness is the kernel: each job takes a flock(2) on the file of its lock. Every other client is the program
OTHER, if that is given.

KIND is cluster, sentinel, listed (the first clients' URL lists only one of the three Sentinels), or plain (the URL
names one address, which moves to the promoted replica). FAULT is one of:

    kill        the primary gets SIGKILL
    planned     SENTINEL FAILOVER or CLUSTER FAILOVER
    cut         the links to the replicas drop all packets, and then the primary dies
    reset       these links are closed, and then the primary dies. Only runs take part, as a script's lock is lost
    lag         the replicas get each write 1.5 s late, and the primary dies when the first job has started
    partition   the primary, one Sentinel and the first clients are cut off from the others
    split       the same, but it lasts until the first clients have given up

It prints how many locks of runs and of scripts had two jobs at once, and how many running jobs of each program
were stopped.

Three more faults are routine work on the server. They meet LOCKS locks, each with a running job and three queued runs:

    queued      a planned failover, during which the running jobs end
    race        FLUSHDB during each job. Waiters leave a holder only 0.3 s then, so the result depends on the load
    flush       the same, but the waiters stand still until each holder has reclaimed its lock or has ended

They print how many runs began beside another, and the longest time from the end of a job to the start of the next.
"""
import contextlib
import itertools
import os
import signal
import subprocess
import sys
import tempfile
import time

import distance
import rig

PROGRAMS = [os.path.realpath(program) for program in sys.argv[1].split(",")]
KIND, FAULT = sys.argv[2], sys.argv[3]
LOCKS = int(sys.argv[4]) if len(sys.argv) > 4 else 4
SERVER = sys.argv[5] if len(sys.argv) > 5 else "valkey-server"
IS_PARTITION = FAULT in ("partition", "split")
# A rival reaches the servers at a second address, so that a rule can tell it from the first clients.
NEAR, FAR = "127.0.0.1", "127.0.0.3"
JOB = 'exec 9>>"$1.job"; flock -n 9 || : >"$1.twice"; : >"$1.$2"; exec sleep 1000'
# This job ends when its input is closed.
QUEUED_JOB = 'exec 9>>"$1.job"; flock -n 9 || : >"$2.twice"; : >"$2.began"; read -r _ || :'
RUNS_PER_LOCK = 4
SCRIPT = '"$0" acquire -n -t 10m --token-file "$1.token" "$1" && exec sh job "$1" first'


class OwnAddresses:
    """Gives each node a source address of its own."""

    def _new_node(self, password, *flags):
        node = super()._new_node(password, *flags)
        if self.network:  # all connections come from the relay
            return node
        self.node_count = getattr(self, "node_count", 0) + 1
        node.source = f"127.0.1.{self.node_count}"
        node.append_lines("conf", [f"bind {NEAR} {FAR}", f"bind-source-addr {node.source}", "protected-mode no",
                                   f"sentinel announce-ip {NEAR}" if flags else f"replica-announce-ip {NEAR}"])
        return node


class Sentinel(OwnAddresses, rig.Sentinel):
    pass


class Cluster(OwnAddresses, rig.Cluster):
    def finish_failover(self, replica):
        """Waits for a CLUSTER FAILOVER that may be over already, and repeats it if it times out."""
        self._take_over(replica)


class Plain(OwnAddresses, rig.Replicated):
    """The address is a symbolic link to the primary's socket."""

    def _start(self):
        super()._start()
        self.move_address()

    def move_address(self):
        os.symlink(f"{self.leader.dir}/sock", "address.new")
        os.rename("address.new", "address")

    def url(self):
        return f"unix://{self.dir}/address"


TOPOLOGIES = {"cluster": Cluster, "sentinel": Sentinel, "listed": Sentinel, "plain": Plain}


def nft(command):
    subprocess.run(["nft", command], check=True)


def ports_of(node):
    return [node.port] + ([node.ask("CONFIG", "GET", "cluster-port")[1]] if KIND == "cluster" else [])


def drop(sources, ports):
    """Drops the packets of all connections from these addresses to these ports, in both directions."""
    sources, ports = ", ".join(sources), ", ".join(map(str, ports))
    nft(f"add rule ip t out ip saddr {{ {sources} }} tcp dport {{ {ports} }} drop")
    nft(f"add rule ip t out ip daddr {{ {sources} }} tcp sport {{ {ports} }} drop")


def children_of(pid):
    return map(int, subprocess.run(["pgrep", "-P", str(pid)], stdout=subprocess.PIPE, check=False).stdout.split())


class Trial:
    def __init__(self, topology):
        self.topology, self.old = topology, topology.primary("{a}")
        self.replicas = topology.replicas("{a}")
        self.first, self.rivals = {}, {}
        self.program_of = {}  # of each first client
        self.turns = {role: itertools.cycle(PROGRAMS) for role in ("run", "script")}
        self.environment = {"PATH": os.environ["PATH"], "HOME": os.getcwd(), "VLOCK_URL": topology.url()}
        if KIND == "listed":
            self.environment["VLOCK_URL"] = f"valkey+sentinel://{NEAR}:{topology.watchers[0]}/{rig.SERVICE}"
        if FAULT == "reset":  # the holders must reclaim their locks in this time, also on a busy machine
            self.environment["VLOCK_RESTART_GRACE"] = "4s"
        self.old.ask("SET", "{a}", "1")
        rig.wait_until(lambda: ",offset=0," not in self.old.ask("INFO", "replication"), "the replicas are in sync")

    def start(self, log, *command, stdin=subprocess.DEVNULL):
        with open(log, "w") as errors:
            return subprocess.Popen(command, env=self.environment, stdin=stdin, stderr=errors)

    def start_run(self, name, *options):
        ttl = ["-t", "18s"] if IS_PARTITION else []  # only to save time
        program = self.program_of[name] = next(self.turns["run"])
        self.first[name] = self.start(name + ".err", program, "run", *ttl, *options, name, "--", "sh", "job", name,
                                      "first")

    def aim(self, number):
        self.start_run(f"{{a}}run{number}", "-n")
        if FAULT != "reset":
            name = f"{{a}}script{number}"
            program = self.program_of[name] = next(self.turns["script"])
            self.first[name] = self.start(name + ".err", "sh", "-c", SCRIPT, program, name)

    def aim_all_at_old_primary(self):
        for number in range(LOCKS):
            self.aim(number)
        rig.wait_until(lambda: all(self.old.ask("EXISTS", name) for name in self.first), "the primary has all locks")

    def start_rivals(self):
        far = ["-u", self.topology.url()]
        if KIND != "plain" and FAULT != "lag":
            far = ["-u", self.topology.url().replace(NEAR, FAR), "--map-address", f"{NEAR}={FAR}"]
        for name in self.first:
            other = PROGRAMS[PROGRAMS.index(self.program_of[name]) - 1]
            self.rivals[name] = self.start(name + ".rival.err", other, "run", *far, "-w", "10m", name, "--",
                                           "sh", "job", name, "rival")

    def await_promotion(self):
        if KIND == "plain":
            self.topology.promote(self.replicas[0])
            self.topology.move_address()
        began = time.monotonic()
        self.topology.patience(rig.SHORT_TIMEOUT_MS)
        if KIND == "cluster":
            self.force_slow_election()
        rig.wait_until(self.new_primary, "a replica is promoted")
        print(f"the promotion took {time.monotonic() - began:.0f} s", file=sys.stderr)
        for node in self.topology.servers + self.topology.watchers:
            if node.is_running() and node is not self.old:
                if KIND == "cluster":
                    node.ask("CONFIG", "SET", "cluster-node-timeout", rig.LONG_TIMEOUT_MS)
                elif node in self.topology.watchers:
                    node.ask("SENTINEL", "SET", rig.SERVICE, "down-after-milliseconds", rig.LONG_TIMEOUT_MS)

    def force_slow_election(self):
        """On a busy machine, votes can come too late again and again. No job outlasts an outage of a minute."""
        try:
            rig.wait_until(self.new_primary, "a replica is elected", 15)
        except TimeoutError:
            with contextlib.suppress(rig.ErrorReply):  # it has just been elected
                self.replicas[0].ask("CLUSTER", "FAILOVER", "TAKEOVER")

    def new_primary(self):
        return next((node for node in self.replicas if not node.primary_port()), None)

    def kill_primary(self):
        self.topology.kill(self.old)
        self.start_rivals()
        if FAULT == "reset":
            rig.wait_until(lambda: all(os.path.getsize(name + ".rival.err") for name in self.rivals),
                           "the rivals have seen the outage")
        self.await_promotion()

    def kill(self):
        for number in range(LOCKS):
            self.aim(number)
        rig.wait_until(lambda: self.old.ask("EXISTS", f"{{a}}script{LOCKS // 2}"), "the primary grants the locks")
        self.kill_primary()

    def planned(self):
        if KIND != "cluster":
            rig.wait_until(lambda: self.topology.watchers[0].ask("SENTINEL", "FAILOVER", rig.SERVICE), "it begins")
            rig.wait_until(self.new_primary, "a replica is promoted")
        for number in range(LOCKS):
            self.aim(number)
            if KIND == "cluster" and number == LOCKS // 2:
                self.replicas[0].ask("CLUSTER", "FAILOVER")
            time.sleep(0.2 / LOCKS)
        self.finish_planned_failover()
        self.start_rivals()

    def finish_planned_failover(self):
        if KIND == "cluster":
            self.topology.finish_failover(self.replicas[0])
        else:
            self.topology.replace(self.old)

    def cut(self):
        drop([node.source for node in self.replicas], [self.old.port])
        self.aim_all_at_old_primary()
        self.kill_primary()

    def reset(self):
        self.topology.detach(*self.replicas)
        self.aim_all_at_old_primary()
        rig.wait_until(lambda: all(os.path.exists(name + ".first") for name in self.first), "the jobs run")
        self.kill_primary()

    def lag(self):
        self.topology.lag(1.5, *self.replicas)
        self.aim_all_at_old_primary()
        rig.wait_until(lambda: any(os.path.exists(name + ".first") for name in self.first if "before" not in name),
                       "a job has started")
        self.kill_primary()

    def partition(self):
        near = [self.old] + self.topology.watchers[:1]
        far = [node for node in self.topology.servers + self.topology.watchers if node not in near]
        near_ports, far_ports = ([port for node in side for port in ports_of(node)] for side in (near, far))
        drop([node.source for node in near], far_ports)
        drop([node.source for node in far], near_ports)
        self.aim_all_at_old_primary()  # a new client needs a majority of the Sentinels
        for address, ports, action in (NEAR, far_ports, "drop"), (FAR, near_ports, "reject with tcp reset"):
            nft(f"add rule ip t out ip saddr {{ {NEAR}, {FAR} }} ip daddr {address} "
                f"tcp dport {{ {', '.join(map(str, ports))} }} {action}")
        self.await_promotion()
        self.start_rivals()

    split = partition

    def is_settled(self, name):
        """True if both clients of the lock have shown what they do."""
        has_rival = os.path.exists(name + ".rival")
        is_decided = os.path.exists(name + ".first") or self.first[name].poll() is not None
        if not has_rival and self.rivals[name].poll() is not None:
            with open(name + ".rival.err") as errors:
                sys.exit(f"a rival has failed: {errors.read()}")
        if IS_PARTITION:
            return has_rival and (is_decided or FAULT == "partition")
        new = self.new_primary()  # during a grace period, a rival also queues for a free lock
        return is_decided and (has_rival or new.ask("ZCARD", name + ":vlock2:queue") and new.ask("EXISTS", name))

    def run(self):
        for number in range(2):
            self.start_run(f"{{a}}run-before{number}", "-w", "10m")
        rig.wait_until(lambda: all(os.path.exists(name + ".first") for name in self.first), "two jobs run")
        self.topology.synced("{a}")
        getattr(self, FAULT)()
        rig.wait_until(lambda: all(map(self.is_settled, self.first)), "all clients are served or queued")

    def report(self):
        for kind in "run", "script":
            names = [name for name in self.first if kind in name]
            print(f"{kind}s: {sum(os.path.exists(name + '.twice') for name in names)} of {len(names)}, ", end="")
        self.report_stopped([name for name, client in self.first.items()
                             if os.path.exists(name + ".first") and client.poll() is not None])

    def report_stopped(self, names):
        programs = [self.program_of[name] for name in names]
        print("stopped:", " + ".join(str(programs.count(program)) for program in PROGRAMS))


class QueueTrial(Trial):
    """Each lock has a queue of runs. `first` has all of them, under the names LOCK.0, LOCK.1 and so on."""

    def __init__(self, topology):
        super().__init__(topology)
        self.locks = {f"{{a}}lock{number}": [] for number in range(LOCKS)}
        self.free_since = {}  # for each lock, when its last job was told to end
        self.longest_wait = 0
        self.environment["VLOCK_WAIT"] = "10m"

    def add_run(self, lock, program):
        runs = self.locks[lock]
        name = f"{lock}.{len(runs)}"
        self.program_of[name] = program
        self.first[name] = self.start(name + ".err", program, "run", lock, "--", "sh", "-c", QUEUED_JOB, "job", lock,
                                      name, stdin=subprocess.PIPE)
        runs.append(name)

    def running(self, lock):
        return [name for name in self.locks[lock] if os.path.exists(name + ".began") and
                not self.first[name].stdin.closed and self.first[name].poll() is None]

    def waiting(self, lock):
        return [name for name in self.locks[lock]
                if not os.path.exists(name + ".began") and self.first[name].poll() is None]

    def is_settled(self, lock):
        """True if the lock has a job and the server knows its holder and its waiters, or if all its runs are over."""
        running, waiting, primary = self.running(lock), self.waiting(lock), self.topology.primary(lock)
        if running and lock in self.free_since:
            self.longest_wait = max(self.longest_wait, time.monotonic() - self.free_since.pop(lock))
        if not running:
            return not waiting
        return primary.ask("EXISTS", lock) and primary.ask("ZCARD", lock + ":vlock2:queue") >= len(waiting)

    def settle(self):
        rig.wait_until(lambda: all([self.is_settled(lock) for lock in self.locks]), "each lock has its next job")

    def end_jobs(self, locks):
        for lock in locks:
            for name in self.running(lock):
                self.first[name].stdin.close()
                self.free_since[lock] = time.monotonic()

    def queued(self):
        if KIND == "cluster":
            self.replicas[0].ask("CLUSTER", "FAILOVER")
        else:
            rig.wait_until(lambda: self.topology.watchers[0].ask("SENTINEL", "FAILOVER", rig.SERVICE), "it begins")
            rig.wait_until(self.new_primary, "a replica is promoted")
        self.end_jobs(self.locks)
        self.finish_planned_failover()
        self.settle()

    def race(self):
        self.old.ask("FLUSHDB")
        self.settle()

    def flush(self):
        waiters = [self.first[name].pid for lock in self.locks for name in self.waiting(lock)]
        waiters += [child for pid in waiters for child in children_of(pid)]
        for pid in waiters:
            os.kill(pid, signal.SIGSTOP)
        self.old.ask("FLUSHDB")
        rig.wait_until(lambda: all(self.old.ask("EXISTS", lock) or not self.running(lock) for lock in self.locks),
                       "the holders have noticed the flush")
        for pid in waiters:
            os.kill(pid, signal.SIGCONT)
        self.settle()

    def run(self):
        for place in range(RUNS_PER_LOCK):
            for number, lock in enumerate(self.locks):
                self.add_run(lock, PROGRAMS[(number + place) % len(PROGRAMS)])
            self.settle()
        self.topology.synced("{a}")
        if FAULT == "queued":
            self.queued()
        while any(map(self.running, self.locks)):
            if FAULT != "queued":
                getattr(self, FAULT)()
            self.end_jobs(self.locks)
            self.settle()

    def report(self):
        for name, client in self.first.items():
            if client.wait() and not os.path.exists(name + ".began"):
                with open(name + ".err") as errors:
                    sys.exit(f"a waiter has failed: {errors.read()}")
        overlaps = sum(os.path.exists(name + ".twice") for name in self.first)
        print(f"runs: {overlaps} of {len(self.first)}, longest wait: {self.longest_wait:.1f} s, ", end="")
        self.report_stopped([name for name, client in self.first.items() if client.returncode])


def main():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    nft("add table ip t; add chain ip t out { type filter hook output priority 0; }")
    with tempfile.TemporaryDirectory(prefix="failovers.") as folder:
        os.chdir(folder)
        with open("job", "w") as job:
            job.write(JOB)
        topology = TOPOLOGIES[KIND](folder, program=SERVER, network=distance.Relay() if FAULT == "lag" else None)
        try:
            trial = (QueueTrial if FAULT in ("queued", "race", "flush") else Trial)(topology)
            trial.run()
            trial.report()
        finally:
            topology.stop()


if __name__ == "__main__":
    if os.getpid() != 1:
        sys.exit("failovers.py changes the firewall, and leaves its jobs running: start it with unshare -rnpf")
    main()
