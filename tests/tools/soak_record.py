"""What a soak writes down. The crowd and the faults fill the record, and the judge reads nothing else.

Instants are those of now(). A beginning is noted before the thing begins, and an end after it has ended.
So a slow machine makes a span longer than the truth, never shorter. Only the span of a hold is noted
from within: the client has surely relied on its lock from `granted` to `held_until`.
"""
import dataclasses
import json
import math
import re
import signal
import time

START = time.monotonic()
KILL_AFTER = 0.2   # the --kill-after of each run, and the --grace of each session
STOP_WAIT = 2      # the -w of each stop
CONNECT = 5        # the default of --connect-timeout, for which a release or a step waits for the server
FREEZE = 0.5       # for how long the deed "freeze" stops a vlock
RESTART_GRACE = 1  # the default, which all clients have
ANY = math.inf     # the limit of --shared

# These deeds send a signal to the process group of a run, whose command traps it and exits with 0.
GROUP_SIGNALS = {"group-int": signal.SIGINT, "group-term": signal.SIGTERM, "group-hup": signal.SIGHUP}

# What a fault does to clients.
OUTAGE = "outage"          # requests fail or wait, and connections break
SILENCE = "silence"        # requests wait
CUT = "cut"                # connections break, but new ones work
NO_REPLICA = "no replica"  # an outage, but only with --min-replicas
MOVING = "moving"          # a slot migrates: holders go on, and nobody else gets in
FAILOVER = "failover"      # the writes of this span may be lost, unless replicas have acknowledged them
DATA_LOSS = "data loss"    # the writes of this span may be lost
AMNESIA = "amnesia"        # results may be lost, but no grant whose lease still runs
EMPTY = "empty"            # all earlier results are lost; the DATA_LOSS beside it tells of the grants
YOUNG = "young"            # the one server is back from a restart, and its restart-grace has not ended
HARMLESS = "harmless"      # no client may notice

# These messages report no trouble with the store.
ROUTINE = re.compile("the command exited but left|superseded|was not run")


def now():
    return time.monotonic() - START


@dataclasses.dataclass
class Fault:
    what: str
    effect: str
    began: float
    ended: float = math.inf
    tags: tuple = ()  # it hits the names that begin with one of these; none: all names

    def hits(self, name):
        return not self.tags or name.startswith(self.tags)


@dataclasses.dataclass
class Call:
    """One command of vlock, or one request to a session. With the verb "foreign", a client that knows nothing of
    --pause-unless-done has waited for the lock; the status is 0 if it got in."""
    verb: str
    name: str
    began: float
    ended: float = math.inf
    status: int = None    # None: it did not end
    said: str = ""        # its warnings and errors
    fence: int = None     # the grant that it is about
    holders: tuple = ()   # status: the fences of the holders
    waiters: tuple = ()   # status: the notes of the waiters, in order
    paused: bool = False  # status: there is a pause, perhaps beneath a run
    unread: bool = False  # status: the lock is held, and it has said that it could read only a part
    names: tuple = ()     # pause, resume: its locks. With --match, `name` is empty, as for a list
    wait: float = 0       # for how long it must go on trying


@dataclasses.dataclass(eq=False)
class Turn:
    """One client's try for its locks, from the request to the release."""
    kind: str             # run, acquire, keeper, session, or step: an acquire with a run --reenter under it
    names: tuple
    began: float
    ended: float = math.inf
    note: str = ""
    program: str = "new"
    ttl: float = 4        # math.inf: -t none
    wait: float = 0
    limit: float = 1
    options: tuple = ()
    serial: int = None
    period: tuple = (0, 0)     # --once: the least and the greatest number that the period of its start may have
    started: float = math.inf  # --latest: by then vlock has surely begun to work
    deed: str = "plain"   # what its command leaves behind, or what the soak does to its processes
    status: int = None    # of the run, or of the acquire
    outcome: str = ""     # the word of --log
    said: str = ""
    fences: dict = dataclasses.field(default_factory=dict)
    slots: tuple = ()
    granted: float = None
    held_until: float = None
    crowded: tuple = ()   # the names whose kernel lock its command has found taken
    lost: float = None    # when it was told that it has lost the lock
    lease_until: float = None  # acquire: its lease lasts at least until then
    released: bool = False     # it was told that the lock is released, without a warning
    pauses: bool = False       # it has --pause-on-failure, or ends with release --pause
    armed: str = ""            # with --pause-unless-done: its job "succeeds", or "fails" in some way
    signalled_at: float = None  # when one of GROUP_SIGNALS was sent, which may be after the command has finished
    interrupted: bool = False   # the command's trap has run, so a signal arrived before the command had finished

    @property
    def has_parts(self):
        """It may hold a lock or a slot while it asks for another."""
        return len(self.names) > 1 or "--take" in self.options

    @property
    def warned(self):
        return not all(map(ROUTINE.search, self.said.splitlines()))


@dataclasses.dataclass
class Record:
    """What one crowd has done, and what has happened to its store and to the machine."""
    mixed: bool = False   # half of its clients are an older program
    sure: bool = False    # its clients have --min-replicas with all replicas
    trips: int = 1        # the round trips of a renewal that meets no fault
    trip: float = 0       # the longest time that the network adds to a round trip
    turns: list = dataclasses.field(default_factory=list)
    calls: list = dataclasses.field(default_factory=list)
    faults: list = dataclasses.field(default_factory=list)
    stalls: list = dataclasses.field(default_factory=list)  # (began, ended): the soak or a server ran late
    still_held: list = dataclasses.field(default_factory=list)    # names, when all leases have ended
    endless_keys: list = dataclasses.field(default_factory=list)  # keys without expiry, at that time
    processes: list = dataclasses.field(default_factory=list)     # those that were left behind


def merged(spans):
    """The same instants as sorted spans that do not touch."""
    result = []
    for began, ended in sorted(spans):
        if result and began <= result[-1][1]:
            result[-1] = result[-1][0], max(result[-1][1], ended)
        else:
            result.append((began, ended))
    return result


def given(entry):
    """The fields that do not have their default."""
    return {field.name: round(value, 6) if isinstance(value, float) else value for field in dataclasses.fields(entry)
            if (value := getattr(entry, field.name)) not in (field.default, {}) or field.name == "status"}


def describe(entry):
    """One line for a fault, a call or a turn."""
    return " ".join(f"{name}={value:.2f}" if isinstance(value, float) else f"{name}={value!r}"
                    for name, value in given(entry).items())


LISTS = {"fault": Fault, "call": Call, "turn": Turn}


def save(path, records):
    """Writes a line of JSON, [crowd, kind, fields], for each crowd and then for each event, in the order of time."""
    lines = []
    for title, record in records.items():
        facts = given(dataclasses.replace(record, turns=[], calls=[], faults=[], stalls=[]))
        lines.append((-1, [title, "record", facts]))
        lines += [(span[0], [title, "stall", [round(it, 6) for it in span]]) for span in merged(record.stalls)]
        lines += [(it.began, [title, kind, given(it)]) for kind in LISTS for it in getattr(record, kind + "s")]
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
                getattr(records[title], kind + "s").append(
                    LISTS[kind](**{name: tuple(it) if isinstance(it, list) else it for name, it in fields.items()}))
    return records
