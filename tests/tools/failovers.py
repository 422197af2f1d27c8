#!/usr/bin/env python3
"""failovers.py VLOCK KIND FAULT [LOCKS [SERVER]]: aims locks at a failover, and counts second holders.

    unshare -rnpf --kill-child --mount-proc tests/tools/failovers.py build/release/vlock sentinel partition

It needs those namespaces, ip, nft and flock. LOCKS runs (4) and as many scripts with `acquire` ask for a lock each,
with default settings, while the fault begins. Two more runs hold theirs already. Then a rival asks for every lock.
The witness is the kernel: each job takes a flock(2) on the file of its lock.

KIND is cluster, sentinel, listed (the first clients' URL lists only one of the three Sentinels), or plain (the URL
names one address, which moves to the promoted replica). FAULT is one of:

    kill        the primary gets SIGKILL
    planned     SENTINEL FAILOVER or CLUSTER FAILOVER
    cut         the links to the replicas drop all packets, and then the primary dies
    reset       these links are closed, and then the primary dies. Only runs take part, as a script's lock is lost
    lag         the replicas get each write 1.5 s late, and the primary dies when the first job has started
    partition   the primary, one Sentinel and the first clients are cut off from the others
    split       the same, but it lasts until the first clients have given up

It prints how many locks of runs and of scripts had two jobs at once, and how many running jobs were stopped.
"""
import os
import subprocess
import sys
import tempfile
import time

import distance
import rig

VLOCK, KIND, FAULT = os.path.realpath(sys.argv[1]), sys.argv[2], sys.argv[3]
LOCKS = int(sys.argv[4]) if len(sys.argv) > 4 else 4
SERVER = sys.argv[5] if len(sys.argv) > 5 else "valkey-server"
IS_PARTITION = FAULT in ("partition", "split")
# A rival reaches the servers at a second address, so that a rule can tell it from the first clients.
NEAR, FAR = "127.0.0.1", "127.0.0.3"
JOB = 'exec 9>>"$1.job"; flock -n 9 || : >"$1.twice"; : >"$1.$2"; exec sleep 1000'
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
    pass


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


class Trial:
    def __init__(self, topology):
        self.topology, self.old = topology, topology.primary("{a}")
        self.replicas = topology.replicas("{a}")
        self.first, self.rivals = {}, {}
        self.environment = {"PATH": os.environ["PATH"], "HOME": os.getcwd(), "VLOCK_URL": topology.url()}
        if KIND == "listed":
            self.environment["VLOCK_URL"] = f"valkey+sentinel://{NEAR}:{topology.watchers[0]}/{rig.SERVICE}"
        if FAULT == "reset":  # the holders must reclaim their locks in this time, also on a busy machine
            self.environment["VLOCK_RESTART_GRACE"] = "4s"
        self.old.ask("SET", "{a}", "1")
        rig.wait_until(lambda: ",offset=0," not in self.old.ask("INFO", "replication"), "the replicas are in sync")

    def start(self, log, *command):
        with open(log, "w") as errors:
            return subprocess.Popen(command, env=self.environment, stdin=subprocess.DEVNULL, stderr=errors)

    def start_run(self, name, *options):
        ttl = ["-t", "18s"] if IS_PARTITION else []  # only to save time
        self.first[name] = self.start(name + ".err", VLOCK, "run", *ttl, *options, name, "--", "sh", "job", name,
                                      "first")

    def aim(self, number):
        self.start_run(f"{{a}}run{number}", "-n")
        if FAULT != "reset":
            name = f"{{a}}script{number}"
            self.first[name] = self.start(name + ".err", "sh", "-c", SCRIPT, VLOCK, name)

    def aim_all_at_old_primary(self):
        for number in range(LOCKS):
            self.aim(number)
        rig.wait_until(lambda: all(self.old.ask("EXISTS", name) for name in self.first), "the primary has all locks")

    def start_rivals(self):
        far = ["-u", self.topology.url()]
        if KIND != "plain" and FAULT != "lag":
            far = ["-u", self.topology.url().replace(NEAR, FAR), "--map-address", f"{NEAR}={FAR}"]
        for name in self.first:
            self.rivals[name] = self.start(name + ".rival.err", VLOCK, "run", *far, "-w", "10m", name, "--",
                                           "sh", "job", name, "rival")

    def await_promotion(self):
        if KIND == "plain":
            self.topology.promote(self.replicas[0])
            self.topology.move_address()
        self.topology.patience(rig.SHORT_TIMEOUT_MS)
        rig.wait_until(self.new_primary, "a replica is promoted")
        for node in self.topology.servers + self.topology.watchers:
            if node.is_running() and node is not self.old:
                if KIND == "cluster":
                    node.ask("CONFIG", "SET", "cluster-node-timeout", rig.LONG_TIMEOUT_MS)
                elif node in self.topology.watchers:
                    node.ask("SENTINEL", "SET", rig.SERVICE, "down-after-milliseconds", rig.LONG_TIMEOUT_MS)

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
        if KIND != "cluster" or not self.new_primary():
            self.topology.replace(self.old)
        self.start_rivals()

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
        print("stopped:", sum(os.path.exists(name + ".first") and client.poll() is not None
                              for name, client in self.first.items()))


def main():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    nft("add table ip t; add chain ip t out { type filter hook output priority 0; }")
    with tempfile.TemporaryDirectory(prefix="failovers.") as folder:
        os.chdir(folder)
        with open("job", "w") as job:
            job.write(JOB)
        topology = TOPOLOGIES[KIND](folder, program=SERVER, network=distance.Relay() if FAULT == "lag" else None)
        try:
            trial = Trial(topology)
            trial.run()
            trial.report()
        finally:
            topology.stop()


if __name__ == "__main__":
    if os.getpid() != 1:
        sys.exit("failovers.py changes the firewall, and leaves its jobs running: start it with unshare -rnpf")
    main()
