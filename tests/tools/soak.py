#!/usr/bin/env python3
"""soak.py SECONDS SEED TOPOLOGY, or soak.py RECORD: see tests/lock/soak.sh. It runs the soak, and reports."""
import collections
import contextlib
import math
import os
import signal
import sys
import tempfile
import threading
import time
import traceback

import distance
import rig
import soak_faults
import soak_judge
from soak_crowd import FEATURES, LONG_TTL, Crowd
from soak_record import Record, describe, load, merged, now, save

# The file is written before each reply, which is enough for a process that is killed.
DURABLE = ["appendonly yes", "appendfsync no"]


class ServerWithReplica(rig.Quorum):
    """The replica is only a backup. It is among the watchers, which the faults of a server leave alone."""

    def _start(self):
        super()._start()
        self.watchers = [self._new_node(rig.PASSWORD)]
        self.watchers[0].append_lines("conf", ['save ""', f"replicaof 127.0.0.1 {self.servers[0]}"])
        self.revive(*self.watchers)
        rig.wait_until(lambda: "state=online" in self.servers[0].ask("INFO", "replication"), "the replica is connected")


TOPOLOGIES = {"server": (rig.Quorum, {"members": 1, "conf": DURABLE}, soak_faults.ServerFaults),
              "replica": (ServerWithReplica, {"members": 1, "conf": DURABLE}, soak_faults.ServerFaults),
              "cluster": (rig.Cluster, {}, soak_faults.ClusterFaults),
              "sentinel": (rig.Sentinel, {}, soak_faults.SentinelFaults),
              "quorum": (rig.Quorum, {"members": 5, "conf": DURABLE}, soak_faults.QuorumFaults),
              "quorum3": (rig.Quorum, {"members": 3, "conf": DURABLE}, soak_faults.QuorumFaults)}
MARK = f"{os.getpid()}.{time.time():.0f}"
ENDLESS_KEYS = """local found = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  if redis.call('PTTL', key) == -1 then found[#found + 1] = key end
end
return found"""
SHOWN = 5  # findings of each kind
AROUND, BEFORE = 40, 5  # for each of them: at most so many other events, from so many seconds before it
BLIND = 77  # the exit status


def make_crowds(kind, topology, faults, directory):
    """The crowds of a topology meet the same faults. Their prefixes differ, and their slots do not."""
    programs = {"new": os.environ["VLOCK_BIN"]}
    if os.environ.get("SOAK_OLDER"):
        programs["older"] = os.path.abspath(os.environ["SOAK_OLDER"])

    def crowd(title, *options, features=FEATURES, **facts):
        if title != "local":
            options = ("-u", topology.url(), f"--prefix={title}:", *options)
            facts.update(trip=distance.LONGEST_TRIP, faults=faults.record)
        record = Record(stalls=faults.stalls.spans, **facts)
        return Crowd(title, record, directory, {**os.environ, "SOAK_MARK": MARK}, programs, options, features)
    if kind == "server":
        os.mkdir(f"{directory}/locks", 0o700)
        server = crowd("server")
        server.url = "redis://" + topology.url().partition("://")[2]
        return [server, crowd("local", "-u", f"local:{directory}/locks", features=FEATURES - {"login"})]
    if kind == "replica":
        return [crowd("replica", trips=2)]
    if kind.startswith("quorum"):
        return [crowd("quorum", features=set(), trips=3)]
    return [crowd("sure", f"--min-replicas={topology.replica_count}", sure=True, trips=3),
            crowd("plain", trips=4)]


def marked():
    """The processes that the crowds have started, and their descendants."""
    found = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/environ", "rb") as environ:
            if f"SOAK_MARK={MARK}".encode() in environ.read().split(b"\0"):
                with open(f"/proc/{pid}/cmdline") as words:
                    found[int(pid)] = words.read().replace("\0", " ")
    return found


def remains(find, stalls):
    """What find() still returns after several leases, not counting the time in which something stood still."""
    began = now()
    while True:
        over = now() - began - sum(b - max(a, began) for a, b in merged(stalls) if b > began) > 3 * LONG_TTL
        if not (found := find()) or over:
            return found
        time.sleep(0.5)


def note_leftovers(crowd, topology):
    record = crowd.record
    judge = soak_judge.Judge(record)
    stuck = [*judge.may_be_stuck(), *judge.may_stay_paused()]

    def find():
        record.still_held = crowd.held()
        record.endless_keys = [key for node in topology.primaries() for key in node.ask("EVAL", ENDLESS_KEYS, 0)
                               if f"{crowd.title}:" in key]
        return [it for it in record.still_held + record.endless_keys if not any(name in it for name in stuck)]
    remains(find, record.stalls)


def surroundings(record, entries):
    """The other turns and calls on the locks of a finding, and the faults, during it and shortly before."""
    def names_of(it):
        return {*it.names, getattr(it, "name", "")} - {""}
    timed = [it for it in entries if not isinstance(it, str)]
    if not timed:
        return []
    names = set().union(*map(names_of, timed))
    began, ended = min(it.began for it in timed) - BEFORE, max(it.ended for it in timed)
    others = [it for it in record.turns + record.calls if names & names_of(it) and it not in timed]
    near = (it for it in others + record.faults if began <= it.ended and it.began <= ended)
    return sorted(near, key=lambda it: it.began)[-AROUND:]


def report_crowd(title, record):
    """Prints the findings and the counts. Returns the number of findings that count, and the verdict."""
    verdict, total = soak_judge.verdict(record), 0
    for rule, findings in verdict.findings.items():
        total += len(findings)
        for entries in findings[:SHOWN]:
            print(f"{title}: {rule}:", *(it if isinstance(it, str) else describe(it) for it in entries), sep="\n    ")
            print("  around it:", *map(describe, surroundings(record, entries)), sep="\n    ")
    granted = collections.Counter(turn.kind for turn in record.turns if turn.granted is not None)
    print(f"{title}: granted: {listed(granted)}; calls: {listed(call.verb for call in record.calls)}")
    explained = (f"{rule}: {listed(why)}" for rule, why in verdict.explained.items() if why)
    print(f"{title}: explained are", "; ".join(explained) or "none")
    counts = ", ".join(f"{len(it)} {rule}" for rule, it in verdict.findings.items() if it or not verdict.is_blind)
    print(f"soak: {title}: {sum(granted.values())} grants in {len(record.turns)} tries; {counts or 'blind'}")
    return total + (not granted and not verdict.is_blind), verdict


def report(records):
    """Returns the exit status. A finding fails the soak, however little was judged."""
    totals, verdicts = zip(*(report_crowd(title, record) for title, record in records.items()))
    print("faults:", listed(f"{it.what} ({it.effect})" for it in next(iter(records.values())).faults))
    judged = f"judged {math.floor(100 * min(it.calls for it in verdicts))} % of the calls and " \
             f"{math.floor(100 * min(it.time for it in verdicts))} % of the time"
    if not any(totals) and any(it.is_blind for it in verdicts):
        print(f"soak: blind: the machine stalled too often: {judged}, and needs {100 * soak_judge.LEAST_SHARE:.0f} %")
        return BLIND
    print(f"soak: {sum(totals)} findings; {judged}")
    return int(any(totals))


def listed(things):
    return ", ".join(f"{n} {what}" for what, n in sorted(collections.Counter(things).items()))


def show_logs(topology):
    for node in topology.servers + topology.watchers:
        with open(f"{node.dir}/log") as log:
            print(f"the log of {node} ends:\n", *log.readlines()[-40:])


def soak(seconds, seed, kind, directory, cleanup):
    build, options, troubles = TOPOLOGIES[kind]
    topology = build(directory, network=distance.Network(seed), **options)
    cleanup.callback(topology.stop)
    faults = troubles(topology, seed)
    crowds = faults.crowds = make_crowds(kind, topology, faults, directory)
    for crowd in crowds:
        cleanup.callback(crowd.over.set)
        crowd.start(seed, int(os.environ.get("SOAK_WORKERS", "6")))
    try:
        faults.go_on(now() + seconds)
    except TimeoutError:
        show_logs(topology)
        raise
    for crowd in crowds:
        crowd.over.set()
    for crowd in crowds:
        crowd.join()
    crowds[0].record.processes = list(remains(marked, faults.stalls.spans).values())
    Crowd.together(*(lambda crowd=crowd: note_leftovers(crowd, topology) for crowd in crowds))
    return {crowd.title: crowd.record for crowd in crowds}


def kill_marked():
    for pid in marked():
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def main():
    if len(sys.argv) == 2:
        sys.exit(report(load(sys.argv[1])))
    if len(sys.argv) != 4 or sys.argv[3] not in TOPOLOGIES:
        sys.exit(f"usage: soak.sh [SECONDS [SEED [{'|'.join(TOPOLOGIES)}]]], or soak.sh --judge RECORD")
    seconds, seed, kind = float(sys.argv[1]), int(sys.argv[2]), sys.argv[3]
    crashes = []  # a worker that has crashed records nothing, which must not look like a clean soak
    threading.excepthook = lambda it: crashes.append(traceback.print_exception(it.exc_value))
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    print(f"soak: {kind}, {seconds:.0f} s, seed {seed}", flush=True)
    with contextlib.ExitStack() as cleanup:
        directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="soak.", ignore_cleanup_errors=True))
        cleanup.callback(kill_marked)
        records = soak(seconds, seed, kind, directory, cleanup)
    if os.environ.get("SOAK_RECORD"):
        save(os.environ["SOAK_RECORD"], records)
    status = report(records)
    sys.exit(1 if crashes else status)


if __name__ == "__main__":
    main()
