"""The faults of a soak, and the stalls that the machine adds. Each fault records what it does to clients."""
import contextlib
import math
import random
import socket
import threading
import time

import rig
from soak_crowd import LONG_TTL, TAGS, TTL, Client
from soak_record import (AMNESIA, CUT, DATA_LOSS, EMPTY, FAILOVER, HARMLESS, MOVING, NO_REPLICA, OUTAGE, RESTART_GRACE,
                         SILENCE, YOUNG, Fault, merged, now)


class Stalls:
    """Measures when the network's loop is late, and when a node that was not frozen answers late."""

    def __init__(self, loop, nodes):
        self.spans, self.thawed, self.loop = [], {}, loop
        loop.call_soon_threadsafe(self.tick, now())
        for node in nodes:
            threading.Thread(target=self.watch, args=(node,), daemon=True).start()

    def note(self, began):
        """A stall counts twice, by up to a second: it leaves a backlog, and other processes are late in their turn."""
        self.spans.append((began, now() + min(now() - began, 1)))

    def tick(self, due):
        if now() > due + 0.005:
            self.note(due)
        self.loop.call_later(0.02, self.tick, now() + 0.02)

    def watch(self, node):
        while True:
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as link:
                link.connect(f"{node.dir}/sock")
                while True:
                    asked = now()
                    link.sendall(b"PING\r\n")
                    if not link.recv(4096):
                        break
                    if now() > asked + 0.02 and self.thawed.get(node, -1) < asked:
                        self.note(asked)
                    else:
                        time.sleep(0.2)
            time.sleep(0.2)


class Faults:
    """Plays the faults of all() in rounds, each round in another order. heal() follows each fault."""
    PAUSE = 2.5  # the longest time between two faults

    def __init__(self, topology, seed):
        self.it, self.seeds, self.rand = topology, random.Random(seed), None
        self.record, self.what, self.crowds = [], "", []
        self.stalls = Stalls(topology.network.loop, topology.servers + topology.watchers)

    def go_on(self, until):
        faults = []
        while True:
            faults = faults or self.seeds.sample(self.all(), len(self.all()))
            fault, self.rand = faults.pop(), random.Random(self.seeds.random())
            self.linger(self.PAUSE)
            if now() > until:
                return
            self.what = fault.__name__.replace("_", " ")
            self.play(fault)

    def play(self, fault):
        fault()

    @contextlib.contextmanager
    def causing(self, *effects, tags=()):
        faults = [Fault(self.what, effect, now(), tags=tags) for effect in effects]
        self.record += faults
        yield
        for fault in faults:
            fault.ended = now()

    def linger(self, most, least=0.05):
        time.sleep(self.rand.uniform(least, most))

    def freeze(self, node):
        self.stalls.thawed[node] = math.inf
        self.it.freeze(node)

    def heal(self):
        self.it.heal()
        self.stalls.thawed.update({node: now() for node, at in self.stalls.thawed.items() if at > now()})

    def restart(self, node):
        self.it.kill(node)
        self.heal()

    def cuts(self):
        with self.causing(CUT):
            self.it.cut()


class ServerFaults(Faults):
    """One server with an append-only file."""

    def all(self):
        return [self.cuts, self.pauses, self.freezes, self.restarts, self.rolling_restarts, self.partitions,
                self.old_snapshots, self.empty_restarts]

    def away(self, how, *seconds):
        server = self.it.servers[0]
        with self.causing(SILENCE if how == self.freeze else OUTAGE):
            how(server)
            self.linger(*seconds)
            restarts = server.is_dead()
            self.heal()
        if restarts:
            self.note_youth(server)

    def note_youth(self, server):
        """The server counts its uptime in whole seconds, and the grace begins when the first of them has ended."""
        began, info = now(), server.info("server")
        ends = int(info["server_time_usec"]) // 10 ** 6 - int(info["uptime_in_seconds"]) + 1 + RESTART_GRACE
        self.record.append(Fault(self.what, YOUNG, began, max(began, now() + ends - time.time())))

    def pauses(self):
        self.away(self.freeze, 0.8)

    def freezes(self):
        self.away(self.freeze, 1.3 * TTL, 0.6 * TTL)

    def restarts(self):
        self.away(self.it.kill, 3)

    def partitions(self):
        self.away(self.it.cut_off, 3)

    def rolling_restarts(self):
        for _ in range(3):
            self.away(self.it.kill, 0, 0)

    def old_snapshots(self):
        """Some are older than the TTL. What is written after the restart is not lost."""
        def restore(server):
            self.it.restore(server)
            self.record.append(Fault(self.what, DATA_LOSS, began, now()))
        began = now()
        self.it.snapshot(self.it.servers[0])
        self.linger(1.25 * TTL, 1)
        self.away(restore, 0.3)
        self.spare_youth()

    def empty_restarts(self):
        def destroy(server):
            with self.causing(DATA_LOSS, EMPTY):
                self.it.destroy(server)
        self.away(destroy, 1)
        self.spare_youth()

    def spare_youth(self):
        """A fault in the restart-grace excuses the holders, so most of the time there is none."""
        if self.rand.random() < 0.75:
            time.sleep(RESTART_GRACE)


class FailoverFaults(Faults):
    """Primaries with replicas. While nodes are hasty, a slow machine may make any primary fail over."""

    def all(self):
        return [self.cuts, self.pauses, self.planned_failovers, self.killed_primaries, self.frozen_primaries,
                self.old_snapshots, self.lost_replicas, self.rolling_restarts]

    def play(self, fault):
        """Records a failover that nobody has ordered, too."""
        began, before, self.replaced = now(), {tag: self.it.primary(tag) for tag in TAGS}, None
        fault()
        gone = set(before.values()) - set(self.it.primaries()) - {self.replaced}
        if tags := tuple(tag for tag in TAGS if before[tag] in gone):
            self.note_failover("a failover by itself", began, tags)

    def note_failover(self, what, began, tags=()):
        self.record += [Fault(what, FAILOVER, began, now(), tags), Fault(what, OUTAGE, began, now())]

    def shard(self):
        """A key, and the tags that are on its primary."""
        key = self.rand.choice(TAGS)
        return key, tuple(tag for tag in TAGS if self.it.primary(tag) is self.it.primary(key))

    def synced(self):
        for tag in TAGS:
            self.it.synced(tag)

    def pauses(self):
        key, tags = self.shard()
        with self.causing(SILENCE, tags=tags):
            self.freeze(self.it.primary(key))
            self.linger(0.8)
            self.heal()

    def hand_over(self, key, tags):
        """As docs/topologies.md advises, so no write may be lost."""
        self.replaced = self.it.primary(key)
        with self.causing(OUTAGE, tags=tags):
            self.step_down(self.replaced)
            self.heal()

    def planned_failovers(self):
        self.hand_over(*self.shard())

    def lose(self, how, unsent=False):
        key, tags = self.shard()
        began, primary = now(), self.it.primary(key)
        self.replaced = primary
        with self.causing(FAILOVER, NO_REPLICA, tags=tags):
            self.synced()
            if unsent:
                self.it.detach(*self.it.replicas(key))
                self.linger(3, 1)
            with self.causing(OUTAGE):
                how(primary)
                self.it.replace(primary)
            if any(b - a > rig.HASTY_MS / 2000 for a, b in merged(self.stalls.spans) if b > began):
                self.note_failover("a stall while the nodes were hasty", began)
            self.it.each("CONFIG", "SET", "masteruser", rig.LOGIN[0])
            self.linger(1)
            self.heal()

    def killed_primaries(self):
        self.lose(self.it.kill)

    def frozen_primaries(self):
        self.lose(self.freeze)

    def old_snapshots(self):
        """A replica that has long been cut off takes over."""
        self.lose(self.it.kill, unsent=True)

    def lost_replicas(self):
        key, tags = self.shard()
        with self.causing(NO_REPLICA, tags=tags):
            self.rand.choice([self.it.kill, self.freeze])(self.rand.choice(self.it.replicas(key)))
            self.linger(2 * TTL, 0.5 * TTL)
            self.heal()

    def rolling_restarts(self):
        """As for an upgrade: the replicas, a planned failover, and the former primary."""
        key, tags = self.shard()
        primary = self.it.primary(key)
        for node in [*self.it.replicas(key), primary]:
            if node is primary:
                self.hand_over(key, tags)
            with self.causing(NO_REPLICA, tags=tags):
                self.restart(node)


class SentinelFaults(FailoverFaults):
    def all(self):
        return [*super().all(), self.forced_failovers, self.lost_sentinels, self.restarted_sentinels]

    def step_down(self, primary):
        self.stalls.thawed[primary] = math.inf
        self.it.shut_down(primary)
        self.it.replace(primary, ordered=True)

    def forced_failovers(self):
        """The old primary goes on until its clients hear of the new one."""
        self.replaced = self.it.primary()
        with self.causing(FAILOVER, OUTAGE):
            self.synced()
            self.it.replace(self.replaced)
            self.heal()

    def lost_sentinels(self):
        with self.causing(HARMLESS):
            self.rand.choice([self.it.kill, self.freeze])(self.rand.choice(self.it.sentinels()))
            self.linger(TTL)
            self.heal()

    def restarted_sentinels(self):
        """A client may miss one Sentinel after the other, and so a majority."""
        with self.causing(OUTAGE):
            for node in self.it.sentinels():
                self.restart(node)


class ClusterFaults(FailoverFaults):
    def all(self):
        return [*super().all(), self.migrations, self.half_moved_slots, self.half_moved_slots]

    def step_down(self, primary):
        """The primary holds writes back for a limited time. After that the rig makes the nodes hasty."""
        began = now()
        self.it.replace(primary)
        if now() > began + 5:
            self.note_failover("a planned failover that took too long", began)

    def migrate(self, seconds):
        """Each key is among those that move first by chance. The others follow after so many seconds."""
        key = self.rand.choice(TAGS)
        with self.causing(MOVING, tags=(key,)):
            self.it.begin_move(key)
            for other in self.it.unmoved(key):
                if self.rand.random() < 0.5:
                    self.it.move_key(other)
            time.sleep(seconds)
            self.it.end_move(key)
            self.synced()

    def migrations(self):
        self.migrate(self.rand.uniform(0, 0.3))

    def half_moved_slots(self):
        self.migrate(self.rand.uniform(1, 1.5) * TTL)


class QuorumFaults(Faults):
    """Only a minority fails at a time, so no client may notice. The next fault may follow at once."""
    PAUSE = 1
    replaced = 0  # members so far

    def all(self):
        return [self.rolling_restarts, self.rolling_restarts, self.failed_members, self.failed_members,
                self.failed_members, self.cuts, self.replaced_members]

    def minority(self):
        return self.rand.sample(self.it.nodes(), len(self.it.nodes()) // 2)

    def rolling_restarts(self):
        with self.causing(HARMLESS):
            for node in self.rand.sample(self.it.nodes(), len(self.it.nodes())):
                self.it.kill(node)
                self.linger(self.rand.choice([0, 0.5]), 0)
                self.it.revive(node)

    def failed_members(self):
        with self.causing(HARMLESS):
            for node in self.minority():
                self.rand.choice([self.it.kill, self.freeze, self.it.cut_off])(node)
            self.linger(1.5 * TTL)
            self.heal()

    def replaced_members(self):
        """By the recipe of docs/quorum.md, and all in turn. They come back empty or with an old snapshot.
        No result may be lost, unless a repair could not do its work."""
        count, members = self.rand.randint(1, len(self.it.nodes()) // 2), self.it.nodes()
        nodes = [members[(self.replaced + i) % len(members)] for i in range(count)]
        began, client, self.replaced = now(), Client(self.crowds[0], "new"), self.replaced + count
        with self.causing(HARMLESS):
            for node in nodes:
                self.it.snapshot(node)
            self.linger(2)
            for node in nodes:
                self.rand.choice([self.it.destroy, self.it.destroy, self.it.restore])(node)
            time.sleep(LONG_TTL + 1)
            level = "repair" in self.crowds[0].features["new"] and client.repair(down=count)
            self.heal()
            level = level and client.repair(down=0)
        if not level:
            self.record.append(Fault("no repair", AMNESIA, began, now()))
