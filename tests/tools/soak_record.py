"""The record of a soak test. The clients and the fault injector write it, and the judge reads nothing else.

All times come from now(). A start time is taken before the event starts, and an end time after it has ended. So a slow
machine can make a recorded interval longer than the real one, but never shorter. The exception is the time for which a
lock is held: the client has certainly relied on its lock from `granted` to `held_until`."""
import dataclasses
import json
import math
import re
import signal
import time

START_TIME = time.monotonic()
KILL_AFTER = 0.2   # the --kill-after of each run, and the --grace of each session
STOP_WAIT = 2      # the -w of each stop
CONNECT_TIMEOUT = 5        # the default --connect-timeout: how long a release or a step waits for the server
FREEZE_SECONDS = 0.5       # how long a run with the deed "freeze" stays stopped by SIGSTOP
RESTART_GRACE = 1  # the default --restart-grace, which all clients use
UNLIMITED = math.inf     # the maximum number of holders with --shared

# These deeds send a signal to the process group of a run, whose command traps it and exits with 0.
GROUP_SIGNALS = {"group-int": signal.SIGINT, "group-term": signal.SIGTERM, "group-hup": signal.SIGHUP}

# The effects that an injected fault can have on clients.
OUTAGE = "outage"          # requests fail or wait, and connections break
UNRESPONSIVE = "silence"        # the server does not answer, but connections stay open
DISCONNECT = "cut"                # connections break, but new ones work
NO_REPLICA = "no replica"  # a replica is down, which is an outage only for clients with --min-replicas
FROZEN_REPLICA = "frozen replica"  # it delays the grants of every client, and must stop no job of a default one
UNREPLICATED = "unreplicated"  # a failover without a replica in sync: only --min-replicas keeps the writes
SLOT_MIGRATION = "moving"          # a cluster slot migrates: holders can renew, but nobody can acquire
FAILOVER = "failover"      # writes during the fault may be lost, unless replicas have acknowledged them
DATA_LOSS = "data loss"    # writes during the fault may be lost
RESULTS_LOST = "amnesia"        # job results may be lost, but held locks are not
EMPTY_RESTART = "empty"            # all earlier job results are lost; a separate DATA_LOSS fault covers held locks
IN_RESTART_GRACE = "young"            # the single server has restarted, and is still in its restart grace period
HARMLESS = "harmless"      # the fault must not affect any client

# These messages report no trouble with the store.
REMOVED_MESSAGE = "removed from the queue"
ROUTINE_MESSAGES = re.compile(f"the command exited but left|superseded|was not run|{REMOVED_MESSAGE}")


def now():
    return time.monotonic() - START_TIME


@dataclasses.dataclass
class Fault:
    what: str
    effect: str
    began: float
    ended: float = math.inf
    tags: tuple = ()  # the name prefixes of the affected locks; empty if all locks are affected

    def affects_lock(self, name):
        return not self.tags or name.startswith(self.tags)


@dataclasses.dataclass
class Call:
    """One command of vlock, or one request to a session. With the verb "foreign", a client that knows nothing of
    --pause-unless-done has waited for the lock; the status is 0 if it got in."""
    verb: str
    name: str
    began: float
    ended: float = math.inf
    status: int = None    # the exit status, or None if the command hung
    said: str = ""        # the warnings and errors that it printed
    said_at: float = None  # when it printed the last of them
    fence: int = None     # the fencing token of the grant that it acts on
    holders: tuple = ()   # from `vlock status`: the fencing tokens of the holders
    waiters: tuple = ()   # from `vlock status`: the --note of each waiter, in queue order
    target: str = ""      # for promote and remove: the --note of the waiter
    paused: bool = False  # from `vlock status`: the lock is paused, even if a run with --during-pause holds it
    unread: bool = False  # from `vlock status`: the lock is held, and the output is marked as partial
    names: tuple = ()     # the locks of a pause or a resume; with --match, `name` is empty
    wait: float = 0       # the seconds for which it must keep retrying


@dataclasses.dataclass(eq=False)
class Turn:
    """One client's attempt to acquire its locks, from the request to the release."""
    kind: str             # run, acquire, keeper, session, or step: an acquire with a run --reenter under it
    names: tuple
    began: float
    ended: float = math.inf
    note: str = ""
    program: str = "new"
    ttl: float = 4        # in seconds; math.inf stands for -t none
    wait: float = 0
    limit: float = 1
    options: tuple = ()
    serial: int = None
    period: tuple = (0, 0)     # with --once: the earliest and the latest period in which it may have started
    started: float = math.inf  # with --latest: a time by which vlock had certainly started
    deed: str = "plain"   # how the run is disturbed: see DEED_WEIGHTS in soak_crowd.py
    status: int = None    # the exit status of the run or the acquire
    outcome: str = ""     # the outcome that --log has reported
    said: str = ""
    fences: dict = dataclasses.field(default_factory=dict)
    slots: tuple = ()
    granted: float = None
    held_until: float = None
    crowded: tuple = ()   # the locks whose flock(1) file the command found locked by another holder
    lost: float = None    # when it was told that it has lost the lock
    lease_until: float = None  # for an acquire: the earliest time at which its lease can expire
    released: bool = False     # it was told that the lock is released, without a warning
    pauses: bool = False       # it has --pause-on-failure, or ends with release --pause
    armed: str = ""            # with --pause-unless-done: its job "succeeds", or "fails" in some way
    signalled_at: float = None  # when one of GROUP_SIGNALS was sent, which may be after the command has finished
    interrupted: bool = False   # the command's trap has run, so a signal arrived before the command had finished

    @property
    def acquires_several(self):
        """True if the client may hold one lock or slot while it waits for another."""
        return len(self.names) > 1 or "--take" in self.options

    @property
    def has_warned(self):
        return not all(map(ROUTINE_MESSAGES.search, self.said.splitlines()))


@dataclasses.dataclass
class Record:
    """What one group of clients has done, with the faults of its store and the stalls of the machine."""
    sure: bool = False    # its clients have --min-replicas with all replicas
    trips: int = 1        # the round trips of a renewal that meets no fault
    trip: float = 0       # the longest time that the network adds to a round trip
    turns: list = dataclasses.field(default_factory=list)
    calls: list = dataclasses.field(default_factory=list)
    faults: list = dataclasses.field(default_factory=list)
    stalls: list = dataclasses.field(default_factory=list)  # (began, ended) of each stall of the machine
    # Locks still held after all leases should have expired.
    still_held: list = dataclasses.field(default_factory=list)
    endless_keys: list = dataclasses.field(default_factory=list)  # keys without an expiry at the end of the soak
    processes: list = dataclasses.field(default_factory=list)     # processes still running at the end of the soak


def merged(spans):
    """Merges overlapping (began, ended) intervals, and returns them sorted."""
    result = []
    for began, ended in sorted(spans):
        if result and began <= result[-1][1]:
            result[-1] = result[-1][0], max(result[-1][1], ended)
        else:
            result.append((began, ended))
    return result


def non_default_fields(entry):
    """The fields that do not have their default."""
    return {field.name: round(value, 6) if isinstance(value, float) else value for field in dataclasses.fields(entry)
            if (value := getattr(entry, field.name)) not in (field.default, {}) or field.name == "status"}


def describe(entry):
    """Formats a fault, a call or a turn as one line."""
    return " ".join(f"{name}={value:.2f}" if isinstance(value, float) else f"{name}={value!r}"
                    for name, value in non_default_fields(entry).items())


EVENT_CLASSES = {"fault": Fault, "call": Call, "turn": Turn}


def save(path, records):
    """Writes a line of JSON, [crowd, kind, fields], for each crowd and then for each event, in the order of time."""
    lines = []
    for title, record in records.items():
        facts = non_default_fields(dataclasses.replace(record, turns=[], calls=[], faults=[], stalls=[]))
        lines.append((-1, [title, "record", facts]))
        lines += [(span[0], [title, "stall", [round(it, 6) for it in span]]) for span in merged(record.stalls)]
        lines += [(it.began, [title, kind, non_default_fields(it)]) for kind in EVENT_CLASSES
                  for it in getattr(record, kind + "s")]
    with open(path, "w") as file:
        file.writelines(json.dumps(line) + "\n" for _, line in sorted(lines, key=lambda it: it[0]))


def load(path):
    """The records that save() has written."""
    records = {}
    with open(path) as file:
        for title, kind, fields in map(json.loads, file):
            if kind == "record":
                records[title] = Record(**fields)
            elif kind == "stall":
                records[title].stalls.append(tuple(fields))
            else:
                getattr(records[title], kind + "s").append(EVENT_CLASSES[kind](
                    **{name: tuple(it) if isinstance(it, list) else it for name, it in fields.items()}))
    return records
