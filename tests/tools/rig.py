#!/usr/bin/env python3
"""Topologies of real servers on loopback, for the suites, the soak and the benchmarks.

    rig.py DIR replicated|sentinel|cluster|quorum [--tls] [--password] [--shards N] [--replicas N]
           [--members N] [--durable] [--relay] [--program SERVER] [--conf LINE]...

As a program it starts the servers, writes shell variables to DIR/env, and serves requests from
lib/topologies.bash. A request names a public method of the topology. A node is named by its port.

The servers die with the thread that started them. Their timeouts are long, so a busy machine causes no
failover: failover() shortens the timeouts only while it waits for a failure to be noticed. The rig
reaches the servers through their unix sockets as the user `rig`, which replicas and Sentinels use, too.
So a test may change the default user, and with --tls no port speaks plain text.
"""
import argparse
import binascii
import contextlib
import itertools
import os
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import time

LOGIN = ("rig", "rig-secret")
PASSWORD, SENTINEL_PASSWORD, SERVICE = "data-secret", "sentinel-secret", "locks"
LONG_TIMEOUT_MS, SHORT_TIMEOUT_MS = 25000, 1000
SLOTS = 16384
CLOCK_SHIM_SOURCE = """
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>
int gettimeofday(struct timeval *now, void *zone) {
    int result = (int)syscall(SYS_gettimeofday, now, zone);
    now->tv_sec += SECONDS;
    return result;
}
"""


class ErrorReply(Exception):
    """An error reply."""


def slot_of(key):
    tag = re.match(rb"[^{]*\{([^}]+)\}", os.fsencode(key))
    return binascii.crc_hqx(tag[1] if tag else os.fsencode(key), 0) % SLOTS


def encode_command(words):
    words = [os.fsencode(str(word)) for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def read_reply(stream):
    line = stream.readline()
    if not line:
        raise ConnectionError("closed")
    kind, rest = line[:1], os.fsdecode(line[1:-2])
    if kind in b"$*" and int(rest) < 0:
        return None
    if kind == b"$":
        return os.fsdecode(stream.read(int(rest) + 2)[:-2])
    if kind == b"*":
        return [read_reply(stream) for _ in range(int(rest))]
    return ErrorReply(rest) if kind == b"-" else int(rest) if kind == b":" else rest


def pairs_to_dict(words):
    return dict(zip(words[::2], words[1::2]))


def wait_until(condition, what, seconds=180):
    """Polls until condition() returns a true value, and returns it. The timeout only guards against a hang."""
    deadline, delay, last_error = time.monotonic() + seconds, 0.01, ""
    while time.monotonic() < deadline:
        try:
            if found := condition():
                return found
        except (OSError, ErrorReply) as error:
            last_error = f" ({error})"
        time.sleep(delay)
        delay = min(delay * 1.3, 0.1)
    raise TimeoutError(f"never came true: {what}{last_error}")


def claim_port(port, directory):
    """Reserves the port. Returns false if another test suite has reserved it: see claim_port in lib/stores.bash."""
    if not (temporary := os.environ.get("VLOCK_TEST_TEMPORARY")):
        return True
    claim = os.path.join(temporary, f"port-{port}")
    if os.path.exists(claim):
        return False
    with contextlib.suppress(OSError):
        os.remove(claim)
    with contextlib.suppress(OSError):
        os.symlink(os.path.abspath(directory), claim)
    return True


def free_ports(directory):
    """Yields free ports below the ephemeral range, so that a killed node finds its port still free when it restarts."""
    for port in random.SystemRandom().sample(range(10000, 32000), 1000):
        with socket.socket() as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        if claim_port(port, directory):
            yield port


class Node:
    """One server or Sentinel."""

    def __init__(self, directory, port, program, *flags):
        self.port, self.id, self.process = port, os.urandom(20).hex(), None
        self.dir, self.killed_at = os.path.join(directory, str(port)), None
        self.command = ["setpriv", "--pdeathsig", "KILL", program, f"{self.dir}/conf", *flags]
        os.mkdir(self.dir)

    def __str__(self):
        return str(self.port)

    def append_lines(self, name, lines):
        with open(f"{self.dir}/{name}", "a") as file:
            file.writelines(line + "\n" for line in lines)

    def start(self):
        with open(f"{self.dir}/log", "a") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def await_start(self):
        wait_until(lambda: self.is_dead() or self.ask("PING"), f"{self} starts")
        if self.is_dead():
            with open(f"{self.dir}/log") as log:
                raise ChildProcessError(log.read())

    def is_dead(self):
        return self.process is None or self.process.poll() is not None

    def is_running(self):
        if self.is_dead():
            return False
        with open(f"/proc/{self.process.pid}/stat") as stat:
            return stat.read().rpartition(") ")[2][0] not in "TtZ"

    def send_pipeline(self, *requests):
        """Sends the requests on one new connection, and returns the last reply."""
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(60)
            connection.connect(f"{self.dir}/sock")
            connection.sendall(b"".join(map(encode_command, [("AUTH", *LOGIN), *requests])))
            with connection.makefile("rb") as stream:
                reply = [read_reply(stream) for _ in range(len(requests) + 1)][-1]
        if isinstance(reply, ErrorReply):
            raise reply
        return reply

    def ask(self, *words):
        return self.send_pipeline(words)

    def info(self, section):
        return dict(line.split(":", 1) for line in self.ask("INFO", section).splitlines() if ":" in line)

    def primary_port(self):
        """The port of its primary, or None."""
        role = self.ask("ROLE")
        return role[2] if role[0] == "slave" else None


class Replicated:
    """One primary and its replicas. The rig itself promotes a replica, as an operator would."""

    def __init__(self, directory, tls=None, password=False, shards=1, replicas=2, program="valkey-server", conf=(),
                 network=None):
        """tls: the directory of make_certificates (lib/stores.bash). conf: more lines for each server.
        network: a distance.Network, through which all clients and nodes then reach each node."""
        self.network, self.host = network, network.BACKEND_HOST if network else "127.0.0.1"
        self.dir, self.tls, self.password, self.program = directory, tls, password, program
        self.shard_count, self.replica_count, self.conf = shards, replicas, conf
        self.servers, self.watchers, self.ports = [], [], free_ports(directory)
        for tries_left in (2, 1, 0):
            try:
                self._start()
                return
            except ChildProcessError:  # another program may have taken a port
                self.stop()
                if not tries_left:
                    raise

    def _new_port(self):
        port = next(self.ports)
        if self.network:
            self.network.listen(port)
        return port

    def _new_node(self, password, *flags):
        node = Node(self.dir, self._new_port(), self.program, *flags)
        node.append_lines("conf", [f"bind {self.host}", f'dir "{node.dir}"', f'unixsocket "{node.dir}/sock"',
                                   "user %s on >%s ~* &* +@all" % LOGIN, f"port {0 if self.tls else node}"])
        if self.password:
            node.append_lines("conf", [f"user default on >{password} ~* &* +@all"])
        if self.tls:
            node.append_lines("conf",
                              [f"tls-port {node}", "tls-replication yes", "tls-auth-clients no",
                               f'tls-ca-cert-file "{self.tls}/ca.crt"', f'tls-cert-file "{self.tls}/server.crt"',
                               f'tls-key-file "{self.tls}/server.key"'])
        return node

    def _start(self):
        self.servers = [self._new_node(PASSWORD) for _ in range(self.shard_count * (1 + self.replica_count))]
        self._configure_roles()
        for node in self.servers:
            node.append_lines("conf",
                              ['save ""', "repl-diskless-sync no", "repl-timeout 600", "enable-debug-command local",
                               f"masteruser {LOGIN[0]}", f"masterauth {LOGIN[1]}", *self.conf])
        for group in self.servers[:self.shard_count], self.servers[self.shard_count:]:
            for node in group:
                node.start()
            for node in group:
                node.await_start()
        wait_until(self._is_healthy, "the servers have found each other")

    def _configure_roles(self):
        self.leader = self.servers[0]
        for node in self.servers[1:]:
            node.append_lines("conf", [f"replicaof 127.0.0.1 {self.leader}"])

    def _is_healthy(self):
        """True if all replicas are in sync. Asks them too: a primary shows a replica as online while it is still
        loading."""
        return all(self._has_all_replicas(node) for node in self.primaries()) and \
            all(node.info("replication").get("master_link_status", "up") == "up" for node in self.servers)

    def _has_all_replicas(self, node):
        return node.ask("INFO", "replication").count("state=online") == self.replica_count

    def _node(self, port):
        return {node.port: node for node in self.servers + self.watchers}[int(str(port))]

    def _running_servers(self):
        return [node for node in self.servers if node.is_running()]

    def _url(self, kind, nodes, path=""):
        host = "localhost" if self.tls else "127.0.0.1"
        return f"valkey{'s' if self.tls else ''}{kind}://{','.join(f'{host}:{node}' for node in nodes)}{path}"

    def stop(self):
        for node in self.servers + self.watchers:
            self.kill(node)

    # --- addresses and roles ---

    def url(self):
        """The URL of the topology, without a login."""
        return self.plain_url(self.primary())

    def plain_url(self, port):
        return self._url("", [port])

    def nodes(self):
        return self.servers

    def primary(self, key=""):
        return self.leader

    def primaries(self):
        return [self.primary()]

    def replicas(self, key=""):
        """The running replicas of the primary that has the key."""
        port = self.primary(key).port
        return [node for node in self._running_servers() if node.primary_port() == port]

    def pid(self, port):
        return self._node(port).process.pid

    # --- commands ---

    def on(self, port, *words):
        return self._node(port).ask(*words)

    def each(self, *words):
        """Sends a command to every running server, also to the replicas."""
        return [node.ask(*words) for node in self._running_servers()]

    def cli(self, *words):
        return self.primary().ask(*words)

    def synced(self, key=""):
        """Waits until the connected replicas have all that the key's primary has now."""
        primary = self.primary(key)
        offset = int(primary.info("replication")["master_repl_offset"])

        def has_caught_up(node):
            info = node.info("replication")
            return info["master_link_status"] != "up" or int(info["slave_repl_offset"]) >= offset
        wait_until(lambda: all(map(has_caught_up, self.replicas(key))), "the replicas have caught up")

    # --- faults ---

    def kill(self, *ports):
        for node in map(self._node, ports):
            if not node.is_dead():
                node.process.kill()
                node.process.wait()
                node.killed_at = time.monotonic()
                if self.network:
                    self.network.refuse(node.port)

    def freeze(self, *ports):
        for node in map(self._node, ports):
            node.process.send_signal(signal.SIGSTOP)
            wait_until(lambda: not node.is_running(), f"{node} stops")

    def revive(self, *ports):
        """Resumes frozen nodes, and restarts dead ones. A restarted node is empty, unless it has an append-only
        file."""
        for node in map(self._node, ports):
            if node.is_dead():
                if os.path.exists(f"{node.dir}/dump.rdb"):
                    os.remove(f"{node.dir}/dump.rdb")
                node.start()
            node.process.send_signal(signal.SIGCONT)
            node.await_start()
            if self.network:
                self.network.listen(node.port)

    def cut(self):
        """Closes the connections of the default user."""
        self.each("CLIENT", "KILL", "USER", "default")

    def detach(self, *ports):
        """Cuts a replica off from its primary until heal(). It still answers, and may be promoted."""
        for node in map(self._node, ports):
            node.send_pipeline(("CONFIG", "SET", "masteruser", "nobody"), ("CLIENT", "KILL", "TYPE", "master"))

    def lag(self, seconds, *ports):
        """With --relay: these replicas get each write so much later."""
        self.network.lags.update({self._node(port).port: float(seconds) for port in ports})

    def add_silence(self, ms):
        """With --relay: a server that the Sentinels do not hear seems to have been silent for so much longer."""
        self.network.added_silence_ms = int(ms)

    def patience(self, ms):
        """Sets the timeout after which an unresponsive primary is replaced. Does nothing without automatic failover."""

    def failover(self, how, key=""):
        """Replaces the key's primary, and returns the new one. how: planned, kill or freeze.

        Replication is asynchronous, so the replicas first get what the primary has by now."""
        old = self.primary(key)
        self.synced(key)
        if how != "planned":
            {"kill": self.kill, "freeze": self.freeze}[how](old)
        return self.replace(old)

    def replace(self, port):
        """Has a replica take the place of this primary, which may be dead or frozen. Returns the new one."""
        return self.promote(next(node for node in self._running_servers() if node is not self._node(port)))

    def promote(self, port):
        """Makes this replica the primary, even if it lacks some writes. The old primary is not told."""
        old, self.leader = self.leader, self._node(port)
        self.leader.ask("REPLICAOF", "NO", "ONE")
        self._attach_to_primary(node for node in self._running_servers() if node is not old)
        return self.leader

    def _attach_to_primary(self, nodes):
        primary = self.primary()
        for node in nodes:
            if node is not primary and node.primary_port() != primary.port:
                node.ask("REPLICAOF", "127.0.0.1", primary)

    def heal(self):
        """Ends every fault, and waits until each primary has all its replicas."""
        self.revive(*self.servers, *self.watchers)
        self.each("CONFIG", "SET", "masteruser", LOGIN[0])
        self.patience(LONG_TIMEOUT_MS)
        wait_until(lambda: self._attach_to_primary(self.servers) or self._is_healthy(), "the topology is whole again")


class Sentinel(Replicated):
    """One primary, its replicas and three Sentinels."""

    def _start(self):
        self.watchers = []
        super()._start()
        self.watchers = [self._new_node(SENTINEL_PASSWORD, "--sentinel") for _ in range(3)]
        for node in self.watchers:
            node.append_lines("conf", ["sentinel " + line for line in [
                f"myid {node.id}", f"monitor {SERVICE} 127.0.0.1 {self.leader} 2",
                f"down-after-milliseconds {SERVICE} {LONG_TIMEOUT_MS}", f"failover-timeout {SERVICE} 6000",
                f"parallel-syncs {SERVICE} 9", f"auth-user {SERVICE} {LOGIN[0]}", f"auth-pass {SERVICE} {LOGIN[1]}",
                f"sentinel-user {LOGIN[0]}", f"sentinel-pass {LOGIN[1]}",
                *(f"known-replica {SERVICE} 127.0.0.1 {other}" for other in self.servers[1:]),
                *(f"known-sentinel {SERVICE} 127.0.0.1 {it} {it.id}" for it in self.watchers if it is not node)]])
            node.start()
        self.revive(*self.watchers)
        wait_until(self._is_healthy, "the Sentinels know the servers")

    def _sentinel_views(self):
        return [pairs_to_dict(node.ask("SENTINEL", "MASTER", SERVICE)) for node in self.watchers if node.is_running()]

    def _agreed_primary(self):
        """The primary, if every running Sentinel names the same one and sees nothing wrong with it."""
        views = {(view["port"], view["flags"]) for view in self._sentinel_views()}
        port, flags = views.pop()
        return not views and flags == "master" and self._node(port)

    def _is_healthy(self):
        return super()._is_healthy() and (not self.watchers or self._agreed_primary())

    def _attach_to_primary(self, nodes):
        """Attaches the nodes to the primary, except during a failover, where that would demote the new primary."""
        if not any("failover_in_progress" in view["flags"] for view in self._sentinel_views()):
            super()._attach_to_primary(nodes)

    def url(self):
        return self._url("+sentinel", self.sentinels(), "/" + SERVICE)

    def sentinels(self):
        return sorted(self.watchers, key=str)

    def primary(self, key=""):
        views = [view for view in self._sentinel_views() if "failover_in_progress" not in view["flags"]]
        if views:
            self.leader = self._node(max(views, key=lambda view: int(view["config-epoch"]))["port"])
        return self.leader

    def revive(self, *ports):
        super().revive(*ports)
        for node in set(map(self._node, ports)) & set(self.watchers):
            # After a freeze, a Sentinel stays passive in TILT mode for 30 s by default. Shorten that.
            node.ask("SENTINEL", "DEBUG", "tilt-period", 1000)

    def patience(self, ms):
        for node in self.watchers:
            if node.is_running():
                node.ask("SENTINEL", "SET", SERVICE, "down-after-milliseconds", ms)

    def shut_down(self, port):
        """Stops this primary, which first waits until its replicas have all its writes."""
        node = self._node(port)
        with contextlib.suppress(ConnectionError):
            node.send_pipeline(("CONFIG", "SET", "shutdown-timeout", 600), ("SHUTDOWN",))
        node.process.wait()
        if self.network:
            self.network.refuse(node.port)

    def replace(self, port, ordered=False):
        """Has the Sentinels replace this primary. With `ordered`, uses SENTINEL FAILOVER even if the primary is
        down."""
        old = self._node(port)
        ordered = ordered or old.is_running()

        def is_replaced():
            if ordered and all(view["port"] == str(old) and "failover_in_progress" not in view["flags"] and
                               (view["flags"] == "master" or not old.is_running()) for view in self._sentinel_views()):
                next(node for node in self.watchers if node.is_running()).ask("SENTINEL", "FAILOVER", SERVICE)
            views = self._sentinel_views()
            for node, view in zip(filter(Node.is_running, self.watchers), views):
                # Restore the long timeout, or this Sentinel might mark the new primary as down too.
                if node in with_short_timeout and view["port"] != str(old):
                    node.ask("SENTINEL", "SET", SERVICE, "down-after-milliseconds", LONG_TIMEOUT_MS)
                    with_short_timeout.remove(node)
            return all(view["port"] != str(old) for view in views)
        with_short_timeout = set() if ordered else set(self.watchers)
        if not ordered:
            # Sentinels do not promote a replica that has been disconnected for ten times down-after-milliseconds. So
            # scale that timeout with the time for which the primary has been dead.
            dead_ms = (time.monotonic() - old.killed_at) * 1000 if old.is_dead() and old.killed_at else 0
            self.patience(max(SHORT_TIMEOUT_MS, min(int(dead_ms / 2), LONG_TIMEOUT_MS)))
        wait_until(is_replaced, f"the Sentinels replace {old}")
        self.patience(LONG_TIMEOUT_MS)
        return self.primary()

    def promote(self, port):
        others = [node for node in self.replicas() if node is not self._node(port)]
        for node in others:
            node.ask("CONFIG", "SET", "replica-priority", 0)
        self._await_priorities(others, "0")
        new = self.replace(self.primary())
        for node in others:
            node.ask("CONFIG", "SET", "replica-priority", 100)
        self._await_priorities(others, "100")
        return new

    def _await_priorities(self, nodes, priority):
        for watcher in filter(Node.is_running, self.watchers):
            watcher.ask("SENTINEL", "DEBUG", "info-period", 200)
        for watcher in filter(Node.is_running, self.watchers):
            wait_until(lambda: all(view["slave-priority"] == priority
                                   for view in map(pairs_to_dict, watcher.ask("SENTINEL", "REPLICAS", SERVICE))
                                   if self._node(view["port"]) in nodes), "the Sentinels know the priorities")
            watcher.ask("SENTINEL", "DEBUG", "info-period", 10000)


class Cluster(Replicated):
    """A cluster whose shards have equal slot ranges. Each node starts with a nodes.conf that lists all the others."""

    def __init__(self, directory, shards=3, replicas=1, **options):
        self.migrations = {}
        super().__init__(directory, shards=shards, replicas=replicas, **options)

    def _configure_roles(self):
        count, lines = self.shard_count, {}
        # From version 8.12, Redis needs this for a bus without TLS. A server without the option would refuse it.
        with open(shutil.which(self.program), "rb") as program:
            open_bus = ["cluster-bus-port-protected-mode no"] * (b"cluster-bus-port-protected-mode" in program.read())
        for i, node in enumerate(self.servers):
            bus, shard = self._new_port(), i % count
            role = f"master - 0 0 {i + 1} connected {SLOTS * i // count}-{SLOTS * (i + 1) // count - 1}" \
                if i < count else f"slave {self.servers[shard].id} 0 0 {shard + 1} connected"
            lines[node] = f"{node.id} 127.0.0.1:{node}@{bus},,shard-id={self.servers[shard].id} ", role
            node.append_lines("conf",
                              ["cluster-enabled yes", f"cluster-port {bus}", f"cluster-node-timeout {LONG_TIMEOUT_MS}",
                               "cluster-replica-validity-factor 0", "cluster-allow-replica-migration no",
                               "cluster-announce-ip 127.0.0.1", f"tls-cluster {'yes' if self.tls else 'no'}",
                               *open_bus])
        for node in self.servers:
            node.append_lines("nodes.conf",
                              [who + "myself," * (it is node) + role for it, (who, role) in lines.items()])
            node.append_lines("nodes.conf", [f"vars currentEpoch {count} lastVoteEpoch 0"])

    def _slot_owners(self, observer):
        """The ranges of slots as this node sees them: (first, last, primary)."""
        by_id = {node.id: node for node in self.servers}
        return sorted((first, last, by_id[owner[2]]) for first, last, owner, *_ in observer.ask("CLUSTER", "SLOTS"))

    def _nodes_agree(self):
        nodes = self._running_servers()
        return all("cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in nodes) and \
            len({tuple(self._slot_owners(node)) for node in nodes}) == 1

    def _is_healthy(self):
        return self._nodes_agree() and super()._is_healthy() and \
            not any("fail" in node.ask("CLUSTER", "NODES") for node in self.servers)

    def _attach_to_primary(self, nodes):
        """Does nothing: cluster nodes find their primaries by themselves."""

    def url(self):
        return self._url("+cluster", sorted(self.servers[:self.shard_count], key=str))

    def cluster_url(self, *ports):
        return self._url("+cluster", ports)

    def primary(self, key=""):
        slot = slot_of(key)
        return next(node
                    for first, last, node in self._slot_owners(self._running_servers()[0]) if first <= slot <= last)

    def primaries(self):
        return list(dict.fromkeys(node for _, _, node in self._slot_owners(self._running_servers()[0])))

    def slot(self, key):
        return slot_of(key)

    def name_on(self, port, prefix):
        """Returns a lock name that starts with `prefix`, and whose slot is on this primary."""
        ranges = [(first, last)
                  for first, last, node in self._slot_owners(self._running_servers()[0]) if node is self._node(port)]
        return next(name for name in (f"{prefix}-{n}" for n in itertools.count())
                    if any(first <= slot_of(name) <= last for first, last in ranges))

    def cli(self, *words):
        """A command with a key goes to the node that has the key, any other to every running primary."""
        try:
            key = self._running_servers()[0].ask("COMMAND", "GETKEYS", *words)[0]
        except (ErrorReply, IndexError):
            replies = [node.ask(*words) for node in self.primaries() if node.is_running()]
            if all(isinstance(reply, int) for reply in replies):
                return sum(replies)
            return replies[0] if replies[0] == "OK" else [reply for reply in replies if reply]
        try:
            return self.primary(key).ask(*words)
        except ErrorReply as error_reply:
            if not str(error_reply).startswith("ASK "):
                raise
        return self.migrations[slot_of(key)][1].send_pipeline(["ASKING"], words)

    def patience(self, ms):
        self.each("CONFIG", "SET", "cluster-node-timeout", ms)

    def replace(self, port):
        old = self._node(port)
        candidates = [node for node in self._running_servers() if node.primary_port() == old.port]
        if old.is_running():
            return self._take_over(candidates[0])
        self.patience(SHORT_TIMEOUT_MS)
        new = wait_until(lambda: next((node for node in candidates if not node.primary_port()), None),
                         f"{old} is replaced")
        self.patience(LONG_TIMEOUT_MS)
        wait_until(self._nodes_agree, "the nodes agree")
        return new

    def promote(self, port):
        return self._take_over(self._node(port), "TAKEOVER")

    def _take_over(self, replica, *how):
        """Repeats CLUSTER FAILOVER until the replica is the primary. An attempt times out after 5 s. The nodes vote
        again only after a few node timeouts, so a retry shortens that timeout."""
        for seconds_left in range(180, -1, -6):
            try:
                if replica.primary_port():
                    replica.ask("CLUSTER", "FAILOVER", *how)
                wait_until(lambda: not replica.primary_port(), f"{replica} takes over", 6)
                break
            except (TimeoutError, ErrorReply):
                if not seconds_left:
                    raise
                self.patience(2 * SHORT_TIMEOUT_MS)
        self.patience(LONG_TIMEOUT_MS)
        wait_until(self._nodes_agree, "the nodes agree")
        return replica

    def begin_move(self, key):
        """Begins to migrate the key's slot to the next primary, and returns that one. No key moves yet."""
        slot, source, primaries = slot_of(key), self.primary(key), sorted(self.primaries(), key=str)
        target = primaries[(primaries.index(source) + 1) % len(primaries)]
        target.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
        source.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
        self.migrations[slot] = source, target
        return target

    def unmoved(self, key):
        """The keys of the migrating slot that are still at the source."""
        return sorted(self.migrations[slot_of(key)][0].ask("CLUSTER", "GETKEYSINSLOT", slot_of(key), 100000))

    def move_key(self, key):
        source, target = self.migrations[slot_of(key)]
        source.ask("MIGRATE", self.host, target, key, 0, 60000, "AUTH2", *LOGIN)

    def end_move(self, key):
        """Moves the remaining keys one by one, and gives the slot to the target."""
        while keys := self.unmoved(key):
            self.move_key(keys[0])
        source, target = self.migrations.pop(slot_of(key))
        for node in dict.fromkeys([target, source, *filter(Node.is_running, self.primaries())]):
            node.ask("CLUSTER", "SETSLOT", slot_of(key), "NODE", target.id)
        wait_until(self._nodes_agree, "the nodes agree")

    def move(self, key):
        target = self.begin_move(key)
        self.end_move(key)
        return target

    def heal(self):
        super().heal()
        for slot in list(self.migrations):
            self.end_move(next(str(n) for n in itertools.count() if slot_of(str(n)) == slot))


class Quorum(Replicated):
    """Independent servers without replication. nodes() returns them in the order in which vlock sorts them."""

    def __init__(self, directory, members=5, durable=False, conf=(), **options):
        """durable: a member that was killed comes back with its keys."""
        conf = [*conf, "appendonly yes", "appendfsync always"] if durable else conf
        super().__init__(directory, shards=members, replicas=0, conf=conf, **options)

    def _configure_roles(self):
        self.servers.sort(key=lambda node: node.port)

    def _is_healthy(self):
        return True

    def _attach_to_primary(self, nodes):
        """Does nothing: the members of a quorum do not replicate."""

    def _set_port(self, node, port):
        node.ask("CONFIG", "SET", "tls-port" if self.tls else "port", port)

    def url(self):
        return " ".join(map(self.plain_url, self.servers))

    def primary(self, key=""):
        return self._running_servers()[0]

    def primaries(self):
        return self.servers

    def cli(self, *words):
        """Sends a command to every running member, and returns the reply that most of them give. Of numbers,
        such as the time left, it returns the median: a minority may not have had the last request yet."""
        replies = self.each(*words)
        if all(isinstance(reply, int) for reply in replies):
            return sorted(replies)[len(replies) // 2]
        return max(replies, key=replies.count)

    def having(self, key):
        """The running members on which the key exists."""
        return [node for node in self._running_servers() if node.ask("EXISTS", key)]

    def restart(self, *ports):
        self.kill(*ports)
        self.revive(*ports)

    def destroy(self, *ports):
        """Kills these members, and removes what they have on disk."""
        self.kill(*ports)
        for node in map(self._node, ports):
            shutil.rmtree(f"{node.dir}/appendonlydir", ignore_errors=True)

    def snapshot(self, port):
        """Copies what this member has on disk, for restore()."""
        node = self._node(port)
        shutil.rmtree(f"{node.dir}/snapshot", ignore_errors=True)
        shutil.copytree(f"{node.dir}/appendonlydir", f"{node.dir}/snapshot")

    def restore(self, port):
        """Kills this member. It will come back with the data of its snapshot."""
        self.destroy(port)
        os.rename(f"{self._node(port).dir}/snapshot", f"{self._node(port).dir}/appendonlydir")

    def set_clock(self, port, seconds):
        """Restarts the member with a clock that is `seconds` ahead."""
        node = self._node(port)
        subprocess.run(["gcc", "-shared", "-fPIC", f"-DSECONDS={seconds}", "-o", f"{node.dir}/ahead.so", "-xc", "-"],
                       input=CLOCK_SHIM_SOURCE.encode(), check=True)
        node.command = ["env", f"LD_PRELOAD={node.dir}/ahead.so", *node.command]
        self.restart(node)

    def cut_off(self, *ports):
        """No client reaches these members until join() or heal(). They run on, and keep their keys."""
        for node in map(self._node, ports):
            self._set_port(node, 0)
            node.ask("CLIENT", "KILL", "USER", "default")

    def join(self, *ports):
        for node in map(self._node, ports):
            wait_until(lambda: not self._set_port(node, node.port), f"{node} listens again")

    def heal(self):
        self.revive(*self.servers)
        self.join(*self.servers)


TOPOLOGIES = {"replicated": Replicated, "sentinel": Sentinel, "cluster": Cluster, "quorum": Quorum}


def format_reply(reply):
    """A reply as valkey-cli prints it into a pipe."""
    if isinstance(reply, list):
        return "\n".join(map(format_reply, reply))
    return "" if reply is None else str(reply)


def serve_request(rig, connection):
    """Reads the number of words and the words, each ended by NUL. Answers with a status digit and text."""
    data = b""
    while not data or data.count(b"\0") <= int(data.partition(b"\0")[0]):
        if not (more := connection.recv(65536)):
            return
        data += more
    method, *words = map(os.fsdecode, data.split(b"\0")[1:-1])
    try:
        answer = "0" + format_reply(getattr(rig, method.replace("-", "_"))(*words))
    except ErrorReply as error_reply:  # valkey-cli, too, prints an error reply and succeeds
        answer = ("0" if method in ("cli", "on") else "1") + str(error_reply)
    except Exception as error:
        answer = f"1{error!r}"
    connection.sendall(os.fsencode(answer))


def main():
    parser = argparse.ArgumentParser(argument_default=argparse.SUPPRESS)
    parser.add_argument("directory")
    parser.add_argument("topology", choices=TOPOLOGIES)
    parser.add_argument("--tls", action="store_const", const=os.environ.get("CERTS"))
    parser.add_argument("--password", action="store_true")
    parser.add_argument("--shards", type=int)
    parser.add_argument("--replicas", type=int)
    parser.add_argument("--members", type=int)
    parser.add_argument("--durable", action="store_true")
    parser.add_argument("--program")
    parser.add_argument("--conf", action="append")
    parser.add_argument("--relay", action="store_true")
    options = vars(parser.parse_args())
    if options.pop("relay", False):
        import distance  # only here, because asyncio is slow to load
        options["network"] = distance.Relay()
    rig = TOPOLOGIES[options.pop("topology")](**options)
    # Avoid 127.0.0.1: a vlock of another test may still connect to this port there, if its proxy used it before.
    listener = socket.create_server(("127.0.0.2", 0))
    first = rig.primary()
    variables = {"RIG_PORT": listener.getsockname()[1], "RIG_URL": rig.url(), "SERVICE": SERVICE,
                 "RIG_PASSWORD": PASSWORD * rig.password, "SENTINEL_PASSWORD": SENTINEL_PASSWORD * rig.password,
                 "PORT": first.port, "SOCK": f"{first.dir}/sock", "SERVER_PID": first.process.pid}
    with open(f"{rig.dir}/env.new", "w") as file:
        file.writelines(f"export {name}={shlex.quote(str(value))}\n" for name, value in variables.items())
    os.rename(f"{rig.dir}/env.new", f"{rig.dir}/env")
    while True:
        with listener.accept()[0] as connection:
            try:
                serve_request(rig, connection)
            except ConnectionError:  # the test was ended
                pass


if __name__ == "__main__":
    main()
