"""Injects the faults of a soak test, records their effects on clients, and detects stalls of the machine."""
import contextlib
import math
import random
import socket
import threading
import time

import rig
from soak_crowd import LONG_TTL, HASH_TAGS, TTL, Client
from soak_record import (RESULTS_LOST, DISCONNECT, DATA_LOSS, EMPTY_RESTART, FAILOVER, HARMLESS, SLOT_MIGRATION,
                         FROZEN_REPLICA, UNREPLICATED,
                         NO_REPLICA, OUTAGE, RESTART_GRACE, UNRESPONSIVE, IN_RESTART_GRACE, Fault, merged, now)


class StallDetector:
    """Records a stall whenever the proxy's event loop runs late, or a server that is not frozen answers late."""

    def __init__(self, loop, nodes):
        self.spans, self.thawed_at, self.loop = [], {}, loop
        loop.call_soon_threadsafe(self.check_loop_delay, now())
        for node in nodes:
            threading.Thread(target=self.ping_forever, args=(node,), daemon=True).start()

    def record_stall(self, began):
        """Records a stall with twice its length, but at most a second more: its backlog delays other processes too."""
        self.spans.append((began, now() + min(now() - began, 1)))

    def check_loop_delay(self, due):
        if now() > due + 0.005:
            self.record_stall(due)
        self.loop.call_later(0.02, self.check_loop_delay, now() + 0.02)

    def ping_forever(self, node):
        while True:
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as link:
                link.connect(f"{node.dir}/sock")
                while True:
                    asked = now()
                    link.sendall(b"PING\r\n")
                    if not link.recv(4096):
                        break
                    if now() > asked + 0.02 and self.thawed_at.get(node, -1) < asked:
                        self.record_stall(asked)
                    else:
                        time.sleep(0.2)
            time.sleep(0.2)


class FaultInjector:
    """Injects all fault_kinds() in random order, round after round. Each fault ends before the next begins."""
    MAX_GAP_SECONDS = 2.5  # the longest time between two faults

    def __init__(self, topology, seed):
        self.topology, self.seeds, self.rand = topology, random.Random(seed), None
        self.record, self.fault_name, self.crowds = [], "", []
        self.stalls = StallDetector(topology.network.loop, topology.servers + topology.watchers)

    def go_on(self, until):
        faults = []
        while True:
            faults = faults or self.seeds.sample(self.fault_kinds(), len(self.fault_kinds()))
            fault, self.rand = faults.pop(), random.Random(self.seeds.random())
            self.sleep_randomly(self.MAX_GAP_SECONDS)
            if now() > until:
                return
            self.fault_name = fault.__name__.replace("_", " ")
            self.inject(fault)

    def inject(self, fault):
        fault()

    @contextlib.contextmanager
    def recording_effects(self, *effects, tags=()):
        faults = [Fault(self.fault_name, effect, now(), tags=tags) for effect in effects]
        self.record += faults
        yield
        for fault in faults:
            fault.ended = now()

    def sleep_randomly(self, longest, shortest=0.05):
        time.sleep(self.rand.uniform(shortest, longest))

    def freeze(self, node):
        self.stalls.thawed_at[node] = math.inf
        self.topology.freeze(node)

    def heal(self):
        self.topology.heal()
        self.stalls.thawed_at.update({node: now() for node, at in self.stalls.thawed_at.items() if at > now()})

    def restart(self, node):
        self.topology.kill(node)
        self.heal()

    def cuts(self):
        """Closes the connections of all clients."""
        with self.recording_effects(DISCONNECT):
            self.topology.cut()


class ServerFaults(FaultInjector):
    """The faults of a single server with an append-only file."""

    def fault_kinds(self):
        return [self.cuts, self.pauses, self.freezes, self.restarts, self.rolling_restarts, self.partitions,
                self.old_snapshots, self.empty_restarts]

    def take_server_down(self, take_down, *seconds):
        server = self.topology.servers[0]
        with self.recording_effects(UNRESPONSIVE if take_down == self.freeze else OUTAGE):
            take_down(server)
            self.sleep_randomly(*seconds)
            restarts = server.is_dead()
            self.heal()
        if restarts:
            self.record_restart_grace(server)

    def record_restart_grace(self, server):
        """Records the restart grace period. Uptime counts in whole seconds, so the period starts when it reaches 1."""
        began, info = now(), server.info("server")
        ends = int(info["server_time_usec"]) // 10 ** 6 - int(info["uptime_in_seconds"]) + 1 + RESTART_GRACE
        self.record.append(Fault(self.fault_name, IN_RESTART_GRACE, began, max(began, now() + ends - time.time())))

    def pauses(self):
        """Freezes the server for much less than a TTL."""
        self.take_server_down(self.freeze, 0.8)

    def freezes(self):
        """Freezes the server for about one TTL."""
        self.take_server_down(self.freeze, 1.3 * TTL, 0.6 * TTL)

    def restarts(self):
        self.take_server_down(self.topology.kill, 3)

    def partitions(self):
        self.take_server_down(self.topology.cut_off, 3)

    def rolling_restarts(self):
        for _ in range(3):
            self.take_server_down(self.topology.kill, 0, 0)

    def old_snapshots(self):
        """Restarts the server from a snapshot, which is sometimes older than the TTL."""
        def restore(server):
            self.topology.restore(server)
            self.record.append(Fault(self.fault_name, DATA_LOSS, began, now()))
        began = now()
        self.topology.snapshot(self.topology.servers[0])
        self.sleep_randomly(1.25 * TTL, 1)
        self.take_server_down(restore, 0.3)
        self.usually_wait_out_restart_grace()

    def empty_restarts(self):
        def destroy(server):
            with self.recording_effects(DATA_LOSS, EMPTY_RESTART):
                self.topology.destroy(server)
        self.take_server_down(destroy, 1)
        self.usually_wait_out_restart_grace()

    def usually_wait_out_restart_grace(self):
        """Usually lets the restart grace period pass undisturbed, because a fault in it would excuse lost locks."""
        if self.rand.random() < 0.75:
            time.sleep(RESTART_GRACE)


class FailoverFaults(FaultInjector):
    """The faults of primaries with replicas. While the failure timeout is short, a stall can cause an extra
    failover."""

    def fault_kinds(self):
        return [self.cuts, self.pauses, self.planned_failovers, self.killed_primaries, self.frozen_primaries,
                self.old_snapshots, self.lost_replicas, self.rolling_restarts]

    def inject(self, fault):
        """Injects the fault, and also records any unplanned failover that happens meanwhile."""
        began, before, self.replaced = now(), {tag: self.topology.primary(tag) for tag in HASH_TAGS}, None
        fault()
        gone = set(before.values()) - set(self.topology.primaries()) - {self.replaced}
        if tags := tuple(tag for tag in HASH_TAGS if before[tag] in gone):
            self.record_failover("a failover by itself", began, tags)

    def record_failover(self, what, began, tags=()):
        self.record += [Fault(what, FAILOVER, began, now(), tags), Fault(what, UNREPLICATED, began, now(), tags),
                        Fault(what, OUTAGE, began, now())]

    def random_shard(self):
        """Returns a random hash tag, and all hash tags that are on the same primary."""
        key = self.rand.choice(HASH_TAGS)
        return key, tuple(tag for tag in HASH_TAGS if self.topology.primary(tag) is self.topology.primary(key))

    def wait_for_replicas(self):
        for tag in HASH_TAGS:
            self.topology.synced(tag)
            rig.wait_until(lambda: ",offset=0," not in self.topology.primary(tag).ask("INFO", "replication"),
                           "the primary knows that its replicas are in sync")

    def pauses(self):
        key, tags = self.random_shard()
        with self.recording_effects(UNRESPONSIVE, tags=tags):
            self.freeze(self.topology.primary(key))
            self.sleep_randomly(0.8)
            self.heal()

    def fail_over_gracefully(self, key, tags):
        """Does a planned failover as docs/topologies.md advises, which must lose no write."""
        self.replaced = self.topology.primary(key)
        with self.recording_effects(OUTAGE, tags=tags):
            self.step_down(self.replaced)
            self.heal()

    def planned_failovers(self):
        self.fail_over_gracefully(*self.random_shard())

    def lose_primary(self, take_down, loses_writes=False):
        key, tags = self.random_shard()
        began, primary = now(), self.topology.primary(key)
        self.replaced = primary
        with self.recording_effects(FAILOVER, NO_REPLICA, *[UNREPLICATED] * loses_writes, tags=tags):
            self.wait_for_replicas()
            if loses_writes:
                self.topology.detach(*self.topology.replicas(key))
                self.sleep_randomly(3, 1)
            with self.recording_effects(OUTAGE):
                take_down(primary)
                self.topology.replace(primary)
            if any(b - a > rig.SHORT_TIMEOUT_MS / 2000 for a, b in merged(self.stalls.spans) if b > began):
                self.record_failover("a stall while the nodes were hasty", began)
            self.topology.each("CONFIG", "SET", "masteruser", rig.LOGIN[0])
            self.sleep_randomly(1)
            self.heal()

    def killed_primaries(self):
        self.lose_primary(self.topology.kill)

    def frozen_primaries(self):
        self.lose_primary(self.freeze)

    def old_snapshots(self):
        """A replica that has long been cut off takes over."""
        self.lose_primary(self.topology.kill, loses_writes=True)

    def lost_replicas(self):
        key, tags = self.random_shard()
        take_down = self.rand.choice([self.topology.kill, self.freeze])
        with self.recording_effects(NO_REPLICA, *[FROZEN_REPLICA] * (take_down == self.freeze), tags=tags):
            take_down(self.rand.choice(self.topology.replicas(key)))
            self.sleep_randomly(2 * TTL, 0.5 * TTL)
            self.heal()

    def rolling_restarts(self):
        """As for an upgrade: the replicas, a planned failover, and the former primary."""
        key, tags = self.random_shard()
        primary = self.topology.primary(key)
        for node in [*self.topology.replicas(key), primary]:
            if node is primary:
                self.fail_over_gracefully(key, tags)
            with self.recording_effects(NO_REPLICA, tags=tags):
                self.restart(node)


class SentinelFaults(FailoverFaults):
    def fault_kinds(self):
        return [*super().fault_kinds(), self.forced_failovers, self.lost_sentinels, self.restarted_sentinels]

    def step_down(self, primary):
        self.stalls.thawed_at[primary] = math.inf
        self.topology.shut_down(primary)
        self.topology.replace(primary, ordered=True)

    def forced_failovers(self):
        """Fails over while the old primary still runs. It keeps serving its clients until they learn of the new one."""
        self.replaced = self.topology.primary()
        with self.recording_effects(FAILOVER, OUTAGE):
            self.wait_for_replicas()
            self.topology.replace(self.replaced)
            self.heal()

    def lost_sentinels(self):
        with self.recording_effects(HARMLESS):
            self.rand.choice([self.topology.kill, self.freeze])(self.rand.choice(self.topology.sentinels()))
            self.sleep_randomly(TTL)
            self.heal()

    def restarted_sentinels(self):
        """Restarts the Sentinels one by one. That counts as an outage, because a client may find each one down in
        turn."""
        with self.recording_effects(OUTAGE):
            for node in self.topology.sentinels():
                self.restart(node)


class ClusterFaults(FailoverFaults):
    def fault_kinds(self):
        return [*super().fault_kinds(), self.migrations, self.half_moved_slots, self.half_moved_slots]

    def step_down(self, primary):
        """Does a planned failover. The primary blocks writes for only 5 s, so a slower failover may lose some."""
        began = now()
        self.topology.replace(primary)
        if now() > began + 5:
            self.record_failover("a planned failover that took too long", began)

    def migrate(self, seconds):
        """Migrates a slot: a random half of its keys at once, and the others after `seconds`."""
        key = self.rand.choice(HASH_TAGS)
        with self.recording_effects(SLOT_MIGRATION, tags=(key,)):
            self.topology.begin_move(key)
            for other in self.topology.unmoved(key):
                if self.rand.random() < 0.5:
                    self.topology.move_key(other)
            time.sleep(seconds)
            self.topology.end_move(key)
            self.wait_for_replicas()

    def migrations(self):
        self.migrate(self.rand.uniform(0, 0.3))

    def half_moved_slots(self):
        self.migrate(self.rand.uniform(1, 1.5) * TTL)


class QuorumFaults(FaultInjector):
    """The faults of a quorum. Only a minority of its members fails at a time, which must not affect any client."""
    MAX_GAP_SECONDS = 1
    replaced = 0  # how many members have been replaced so far

    def fault_kinds(self):
        return [self.rolling_restarts, self.rolling_restarts, self.failed_members, self.failed_members,
                self.failed_members, self.cuts, self.replaced_members]

    def random_minority(self):
        return self.rand.sample(self.topology.nodes(), len(self.topology.nodes()) // 2)

    def rolling_restarts(self):
        with self.recording_effects(HARMLESS):
            for node in self.rand.sample(self.topology.nodes(), len(self.topology.nodes())):
                self.topology.kill(node)
                self.sleep_randomly(self.rand.choice([0, 0.5]), 0)
                self.topology.revive(node)

    def failed_members(self):
        with self.recording_effects(HARMLESS):
            for node in self.random_minority():
                self.rand.choice([self.topology.kill, self.freeze, self.topology.cut_off])(node)
            self.sleep_randomly(1.5 * TTL)
            self.heal()

    def replaced_members(self):
        """Replaces the next members as docs/quorum.md describes. They come back empty or from an old snapshot. No job
        result may be lost, unless `vlock repair` has failed."""
        count, members = self.rand.randint(1, len(self.topology.nodes()) // 2), self.topology.nodes()
        nodes = [members[(self.replaced + i) % len(members)] for i in range(count)]
        began, client, self.replaced = now(), Client(self.crowds[0], "new"), self.replaced + count
        with self.recording_effects(HARMLESS):
            for node in nodes:
                self.topology.snapshot(node)
            self.sleep_randomly(2)
            for node in nodes:
                self.rand.choice([self.topology.destroy, self.topology.destroy, self.topology.restore])(node)
            time.sleep(LONG_TTL + 1)
            is_repaired = client.repair(down=count)
            self.heal()
            is_repaired = is_repaired and client.repair(down=0)
        if not is_repaired:
            self.record.append(Fault("no repair", RESULTS_LOST, began, now()))
