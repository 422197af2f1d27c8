"""The clients of a soak. Each worker plays one scene after the other, and records what it is told."""
import contextlib
import itertools
import json
import math
import os
import random
import select
import signal
import subprocess
import threading
import time
import urllib.parse

import redis
from rig import LOGIN
from soak_record import ANY, CONNECT, FREEZE, GROUP_SIGNALS, KILL_AFTER, STOP_WAIT, Call, Turn, now

SECTION = os.path.join(os.path.dirname(os.path.abspath(__file__)), "section.sh")
TAGS = ("{a}", "{b}", "{c}")  # each name begins with one; in a cluster they are on three shards
TTL, LONG_TTL = 4, 10         # a holder with the long one must outlast a failover
HANG = 180                    # seconds after which a silent vlock counts as hanging
PAUSE_FOR = "30d"             # no pause runs out
ENDLESS_CLAIM_MS = 30000      # see vlock-protocol(7)

# What becomes of a run, and how often. The first ones are for section.sh, the others for disturb().
DEEDS = {"plain": 30, "stray": 3, "deaf": 2, "daemon": 3, "front": 4, "guard": 4, "both": 1, "group": 1,
         "term": 3, "freeze": 2, **dict.fromkeys(GROUP_SIGNALS, 1)}
FEATURES = {"shares", "stop", "latest", "once", "endless", "periods", "serial", "login", "stop a share", "schedules",
            "equal serials", "repair", "take", "pauses", "during", "steps", "armed"}
# A program that refuses these options lacks these features.
CAME_WITH = {("--once", "1s"): {"once"}, ("--once", "day"): {"periods", "serial", "login", "stop a share"},
             ("--once", "* * * * *"): {"schedules", "equal serials", "repair"},
             ("--slots", "1", "--take", "1"): {"take"}, ("--during-pause",): {"pauses", "during", "steps"},
             ("--pause-unless-done", "1s"): {"armed"}}
MINUTE, HOUR, DAY = 60, 3600, 86400
PERIODS = {"* * * * *": MINUTE, "hour": HOUR, "day": DAY}
EARLY = 1.9  # since vlock knows schedules, a run that starts so shortly before a period belongs to it


class Child:
    """A process whose output and messages are read as lines, until all its descendants have closed them."""

    def __init__(self, command, env, fds=()):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
                                        stderr=subprocess.STDOUT, env=env, start_new_session=True, pass_fds=fds)
        self.rest, self.over, self.poll = b"", False, select.poll()
        self.poll.register(self.process.stdout, select.POLLIN)

    def tell(self, line):
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(line.encode() + b"\n")

    def line(self, seconds=HANG):
        """The next line. None at the end, and if none comes in time."""
        while b"\n" not in self.rest:
            if self.over or not self.poll.poll(max(seconds, 0) * 1000):
                return None
            more = self.process.stdout.read(1 << 16)
            self.rest, self.over = self.rest + more, not more
        line, _, self.rest = self.rest.partition(b"\n")
        return line.decode(errors="replace")

    def end(self):
        """Returns the status, or None if the process hangs and had to be killed."""
        if not self.over:
            self.process.kill()
        self.process.stdin.close()
        self.process.stdout.close()
        status = self.process.wait()
        return status if self.over else None


def guards_of(pid):
    try:
        with open(f"/proc/{pid}/task/{pid}/children") as children:
            return [int(it) for it in children.read().split() if open(f"/proc/{it}/comm").read() == "lock-guard\n"]
    except OSError:
        return []


def has_started(pid, given):
    """The loader opens only files. A guard, or a socket or pipe that it was not given, is vlock's own work."""
    with contextlib.suppress(OSError):
        return bool(guards_of(pid)) or any(not os.readlink(f"/proc/{pid}/fd/{fd}").startswith("/")
                                           for fd in os.listdir(f"/proc/{pid}/fd") if int(fd) not in (0, 1, 2, *given))
    return False


def zone(east):
    """The TZ that is so many seconds ahead of UTC."""
    return f"SOAK{'-' if east > 0 else '+'}{abs(east) // HOUR}:{abs(east) // 60 % 60:02}:{abs(east) % 60:02}"


def period_at(wall, unit, east):
    """Days are compared by their dates, and other periods by their beginnings."""
    return int(wall + east) // DAY if unit == "day" else int(wall) - int(wall + east) % PERIODS[unit]


def disturb(pid, deed):
    """The process has not been waited for, so its number is still its own."""
    with contextlib.suppress(ProcessLookupError):
        if deed in ("front", "guard", "both"):
            for victim in [pid] * (deed != "guard") + guards_of(pid) * (deed != "front"):
                os.kill(victim, signal.SIGKILL)
        elif deed == "group":
            os.killpg(pid, signal.SIGKILL)
        elif deed in GROUP_SIGNALS:
            os.killpg(pid, GROUP_SIGNALS[deed])
        elif deed == "term":
            os.kill(pid, signal.SIGTERM)
        elif deed == "freeze":
            os.kill(pid, signal.SIGSTOP)
            time.sleep(FREEZE)
            os.kill(pid, signal.SIGCONT)


def let_children_trap_signals():
    """A shell cannot trap a signal that it inherits as ignored, as under nohup. A handler is not inherited."""
    for number in GROUP_SIGNALS.values():
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, lambda *_: None)


def slots_of(answer):
    return (answer["slot"],) if answer.get("slot") else ()


def beat(seconds):
    """The time between two signs of life of a client that holds a lock for so long."""
    return min(seconds, max(0.1, seconds / 25))


def terms(turn):
    """The options that run, acquire and a session's acquire have in common."""
    return [*(["-w", f"{turn.wait}s"] if turn.wait < math.inf else []), "--note", turn.note,
            *["--pause-unless-done", PAUSE_FOR] * bool(turn.armed),
            "-t", f"{turn.ttl}s" if turn.ttl < math.inf else "none",
            *{1: [], ANY: ["--shared"]}.get(turn.limit, ["--slots", str(turn.limit)])]


class Client:
    """Uses one program in each of its ways, and records that."""

    def __init__(self, crowd, program):
        self.crowd, self.record, self.program = crowd, crowd.record, program
        self.vlock, self.session, self.ids = [crowd.programs[program], "-q", *crowd.options], None, itertools.count()

    def turn(self, kind, names, **fields):
        turn = Turn(kind, tuple(names), now(), note=f"turn{next(self.crowd.numbers)}", program=self.program, **fields)
        self.record.turns.append(turn)
        return turn

    def command(self, entry, words, env=()):
        """Runs a command to its end, and returns the JSON that it has printed."""
        child, answer = Child([*self.vlock, *words], {**self.crowd.env, **dict(env)}), {}
        while (line := child.line()) is not None:
            if line.startswith('{"version"'):
                answer = json.loads(line)
            else:
                entry.said += line + "\n"
        entry.status = child.end()
        return answer

    def call(self, verb, name, *words, fence=None, env=()):
        call = Call(verb, name, now(), fence=fence)
        answer = self.command(call, [verb, *words, *filter(None, [name])], env)
        call.ended = now()
        self.record.calls.append(call)
        return call, answer

    def operate(self, verb, names, match=None):
        """Pauses or resumes these locks, by their names or by a pattern."""
        call = Call(verb, "" if match else names[0], now(), names=tuple(names))
        self.command(call, [verb, *["--for", PAUSE_FOR, "-w", f"{CONNECT}s"] * (verb == "pause"),
                            *(["--match", match] if match else names)])
        call.ended = now()
        self.record.calls.append(call)
        return call

    def wait_as_foreigner(self, name, seconds):
        """Waits as 1.3.0 and as redis-py do, where the soak has them. Each frees the lock as soon as it gets it."""
        def record(waiter):
            call = Call("foreign", name, now(), said=waiter.__name__)
            call.status, call.ended = 0 if waiter() else 75, now()
            self.record.calls.append(call)

        def released_vlock():
            command = [os.environ["SOAK_WAITER"], *self.crowd.options, "run", "-t", f"{TTL}s", "-w", f"{seconds}s",
                       name, "true"]
            return subprocess.run(command, env=self.crowd.env, capture_output=True, timeout=HANG).returncode == 0

        def redis_py():
            has_entered = False
            with contextlib.suppress(redis.RedisError), redis.Redis.from_url(self.crowd.url, socket_timeout=2) as to:
                lock = to.lock(f"{self.crowd.title}:{name}", timeout=1, sleep=0.3, blocking_timeout=seconds)
                if has_entered := lock.acquire():
                    lock.release()
            return has_entered
        waiters = [released_vlock] * ("SOAK_WAITER" in os.environ) + [redis_py] * bool(self.crowd.url)
        self.crowd.together(*(lambda it=it: record(it) for it in waiters))

    def repair(self, down):
        """True if it has brought all members level, except so many that are down."""
        for _ in range(3):
            call, got = self.call("repair", "", "--json")
            lacking = [it["lacking"] for it in got.get("members", [])]
            level = lacking.count(0) == len(lacking) - down > 0
            if down and (level or call.status == 0):
                call.verb = "partial repair"
            if level:
                return True
        return False

    def status(self, name):
        call, lock = self.call("status", name, "--json")
        call.paused = bool(lock.get("paused") or lock.get("during_pause_until"))
        call.unread = bool(lock.get("partial") and lock.get("held"))
        if lock.get("held") and not any(map(lock.get, ("stopping", "split", "paused"))):
            call.holders = tuple(filter(None, (it.get("fence") for it in lock.get("holders") or [lock])))
        call.waiters = tuple(it["note"] for it in lock.get("waiters") or [])
        return call, lock

    def run(self, names, seconds, after=0, fails=False, env=(), fds=(), steps=(), meanwhile=None, turn=None, **fields):
        """The command lasts for `seconds`, and runs the `steps` of section.sh in rotation. The deed is done `after`
        seconds after the start of vlock. meanwhile() begins with the command, and is waited for."""
        turn, beside = turn or self.turn("run", names, **fields), threading.Thread(target=meanwhile, daemon=True)
        words, step = itertools.cycle([word for it in steps for word in (*3 * ["still"], it)] or ["still"]), None
        child = Child([*self.vlock, "run", *terms(turn), *turn.options, "--kill-after", f"{KILL_AFTER}s", "--log", "-",
                       *["--pause-on-failure", PAUSE_FOR] * turn.pauses,
                       *(word for name in names[1:] for word in ("-l", name)), names[0], "--", "sh", SECTION,
                       self.crowd.dir, turn.deed, "-x" if turn.limit == 1 else "-s", *names],
                      {**self.crowd.env, **dict(env)}, fds)
        deed_at, ask_at, asked, logged = turn.began + after, math.inf, None, False
        if {"--latest", "--preempt"} & set(turn.options):
            self.await_start(turn, child, fds, deed_at)
        while not child.over and now() < turn.began + seconds + HANG:
            line = child.line(min(deed_at, ask_at, now() + HANG) - now())
            if line is None and now() >= deed_at:
                turn.signalled_at = now() if turn.deed in GROUP_SIGNALS else None
                disturb(child.process.pid, turn.deed)
                deed_at = math.inf
            elif line is None and now() >= ask_at:
                asked, ask_at = now(), math.inf
                word = next(words) if self.goes_on(turn, seconds) else f"exit {3 * fails}"
                step = Call("nested", names[0], now(), wait=CONNECT) if word in steps else None
                child.tell(word)
            elif line is not None and line.startswith("stepped "):
                step.ended, step.status, step.fence = now(), *(int(it or 0) for it in line.split(" ")[1:])
                self.record.calls.append(step)
                step, ask_at = None, now()
            elif line == "interrupted":
                turn.interrupted = True
            elif line == "here":
                turn.held_until, ask_at = asked, now() + beat(seconds)
            elif line is not None and line.startswith("in "):
                self.enter(turn, *line.split()[1:])
                beside.start()
                ask_at = now() + beat(seconds)
            elif line is not None and line.startswith("crowded "):
                turn.crowded += (line.split()[1],)
            elif line is not None and line.startswith("{"):
                turn.outcome, logged = json.loads(line)["outcome"], True
            elif line is not None and not line.startswith("sh: "):
                (step or turn).said += line + "\n"
        turn.said += step.said if step else ""
        turn.status, turn.ended = child.end(), now()
        turn.lost = turn.ended if turn.status == 79 else None
        turn.released = logged and turn.granted is not None and turn.status in (0, 3) and not turn.warned
        if beside.ident:
            beside.join()
        return turn

    def step(self, name, seconds, **fields):
        """Only the step renews the lease. If it finds the lock lost, it takes a new one."""
        turn = self.turn("step", [name], options=("--reenter",), **fields)
        path = f"{self.crowd.dir}/{turn.note}"
        self.command(turn, ["acquire", "--token-file", path, *terms(turn), name])
        if turn.status == 0:
            with open(path) as file:
                fence, env = int(file.read().partition("\nfence=")[2].split()[0]), {"VLOCK_TOKEN_FILE": path}
            self.run([name], seconds, env=env, turn=turn)
            if turn.granted is not None and turn.fences[name] != fence:
                turn.lost = turn.granted
            call, _ = self.call("release", name, fence=fence, env=env)
            turn.released = call.status == 0 and not call.said
        turn.ended = now()

    @staticmethod
    def await_start(turn, child, fds, until):
        while not (seen := has_started(child.process.pid, fds)) and now() < until and not child.poll.poll(20):
            pass
        turn.started = now() if seen else math.inf

    def run_in_zone(self, names, seconds, unit, east, **fields):
        """vlock reads its clock at some instant before the grant or the refusal."""
        wall, early = time.time() - now(), EARLY * ("schedules" in self.crowd.features[self.program])
        turn = self.run(names, seconds, options=("--once", unit, "-E", "0"), env={"TZ": zone(east)}, **fields)
        turn.period = (period_at(wall + turn.began + early - 0.05, unit, east),
                       period_at(wall + (turn.granted or turn.ended) + 0.05, unit, east))

    def goes_on(self, turn, seconds):
        return now() < turn.granted + seconds and not self.crowd.over.is_set()

    @staticmethod
    def enter(turn, slots, fences):
        turn.granted, turn.slots = now(), tuple(filter(None, map(int, slots.split(","))))
        turn.fences = {urllib.parse.unquote(name): int(fence)
                       for name, fence in (it.split("=") for it in fences.split(","))}

    def acquire(self, name, seconds, keeper=False, **fields):
        """Only a reacquire proves that the lock is still held: `owned` does not wait for replicas."""
        turn = self.turn("keeper" if keeper else "acquire", [name], **fields)
        script = keeper and Child(["cat"], self.crowd.env)
        got = self.command(turn, ["acquire", "--format", "json", *terms(turn), *turn.options,
                                  *([f"--keep-alive={script.process.pid}"] if keeper else []), name])
        if turn.status == 0:
            turn.granted, turn.fences, turn.slots = now(), {name: got["fence"]}, slots_of(got)
            turn.lease_until = turn.began + 0.98 * turn.ttl
            self.hold(turn, seconds, fence=got["fence"], env={"VLOCK_TOKEN": got["token"]})
        turn.outcome, turn.ended = "busy" if turn.status == 75 else "", now()
        turn.lost = turn.ended if turn.status == 79 else turn.lost
        if keeper:
            script.end()

    def hold(self, turn, seconds, **grant):
        name = turn.names[0]
        self.crowd.over.wait(seconds if turn.kind == "keeper" else 0)
        call, _ = self.call("reacquire", name, "-t", f"{turn.ttl}s", **grant)
        if call.status == 0:
            turn.lease_until = call.began + 0.98 * turn.ttl
        self.crowd.over.wait(0 if turn.kind == "keeper" else seconds)
        turn.held_until = min(now(), turn.lease_until)
        if call.status != 79 and turn.armed == "fails":
            return
        if call.status != 79:
            call, _ = self.call("release", name, *["--pause", PAUSE_FOR] * turn.pauses, **grant)
        if call.status == 79:
            turn.lost, turn.said = call.ended, turn.said + call.said
        turn.released = call.status == 0 and not call.said
        if turn.released:
            self.call("owned", name, **grant)

    def ask(self, turn, *words):
        """Returns the session's answer, and notes in the turn what the session says before it."""
        if not self.session or self.session.over:
            self.session = Child([*self.vlock, "session", "--json", "--grace", f"{KILL_AFTER}s"], self.crowd.env)
        number = str(next(self.ids))
        self.session.tell(" ".join([number, *words]))
        while (line := self.session.line()) is not None:
            said = json.loads(line) if line.startswith("{") else {}
            if said.get("handle") == turn.note and said.get("status") == 79 and turn.lost is None:
                turn.lost, turn.said = now(), line
            if said.get("id") == number:
                return said
        return {"status": None}

    def through_session(self, name, seconds, **fields):
        turn = self.turn("session", [name], **fields)
        got = self.ask(turn, "acquire", "--as", turn.note, *terms(turn), name)
        turn.status, turn.outcome = got["status"], got.get("word", "")
        if turn.status == 0:
            turn.granted, turn.fences, turn.slots = now(), {name: got["fence"]}, slots_of(got)
            while turn.lost is None and (turn.held_until is None or self.goes_on(turn, seconds)):
                time.sleep(beat(seconds))
                asked = now()
                if self.ask(turn, "ping")["status"] != 0:
                    break
                turn.held_until = asked if turn.lost is None else turn.held_until
            call = Call("release", name, now(), fence=got["fence"])
            call.status, call.ended = self.ask(turn, "release", turn.note)["status"], now()
            self.record.calls.append(call)
            turn.released = call.status == 0
        else:
            turn.said = got.get("message", "")
        if turn.status not in (0, 75) or turn.status == 0 and call.status not in (0, 79):
            self.leave()  # or it would go on trying, for a turn that has ended
        turn.ended = now()

    def leave(self):
        if self.session:
            self.session.process.stdin.close()
            while self.session.line() is not None:
                pass
            self.session.end()
            self.session = None


class Worker:
    """Chooses scenes by its seed. A scene draws from a generator of its own, so its course changes no later one."""

    def __init__(self, crowd, seed, program, tags):
        self.crowd, self.seeds, self.client = crowd, random.Random(seed), Client(crowd, program)
        self.has, self.rand, self.tags = crowd.features[program], None, tags

    def work(self, scenes):
        scenes = {scene: weight for scene, (weight, needs) in scenes.items() if needs in self.has | {None}}
        while scenes and not self.crowd.over.is_set():
            self.rand = random.Random(self.seeds.random())
            self.rand.choices(list(scenes), list(scenes.values()))[0](self)
            self.crowd.over.wait(self.rand.uniform(0, 0.4))
        self.client.leave()

    def seconds(self):
        return self.rand.choices([0, 0.05, 0.3, 1, TTL + 0.5], [10, 10, 10, 3, 1])[0]

    def deed(self):
        return {"deed": self.rand.choices(list(DEEDS), list(DEEDS.values()))[0],
                "after": self.rand.choice([0, 0.02, 0.1, 0.3, 1])}

    def fresh_name(self):
        return f"{self.rand.choice(self.tags)}fresh{next(self.crowd.numbers)}."

    def take(self, name, seconds, calm=False, **fields):
        """Takes the lock in any of the four ways."""
        fields = {"ttl": TTL, "wait": self.rand.choice([0, 0, 2, 8, 8, math.inf]), **fields}
        way = self.rand.choice(["run", "run", "run", "acquire", "keeper", "session"])
        if way == "run":
            deed = {} if calm else self.deed()
            self.client.run([name], seconds, options=self.rand.choice([(), ("-E", "0")]), **deed, **fields)
        elif way == "session":
            self.client.through_session(name, seconds, **fields)
        else:
            self.client.acquire(name, seconds, keeper=way == "keeper", **fields)

    def contend(self):
        self.take("{a}plain", self.seconds())

    def share(self):
        self.take("{b}group", self.seconds(), limit=self.rand.choice([1, 1, 2, 3, ANY, ANY]))

    def take_two(self):
        self.client.run(self.rand.sample(["{a}plain", "{b}group", "{c}latest"], 2), self.seconds(), ttl=TTL,
                        wait=self.rand.choice([0, 8]), **self.deed())

    def take_slots(self):
        """Jobs of several sizes share a pool. If they deadlock, one that waits without end hangs."""
        limit, size = self.rand.choice([(4, 1), (4, 2), (4, 2), (4, 3), (3, 2), (1, 1)])
        self.client.run(["{c}pool"], self.seconds(), ttl=TTL, wait=self.rand.choice([0, 8, math.inf]), limit=limit,
                        options=("--take", str(size)) if size > 1 else (), **self.deed())

    def be_latest(self):
        self.client.run(["{c}latest"], self.rand.uniform(0, 1.5), ttl=TTL, wait=8,
                        options=(self.rand.choice(["--latest", "--preempt"]),), **self.deed())

    def do_once(self):
        """Every few seconds there is a new job, which the clients of that time all try. Some come late."""
        job = int(now() / 3) - self.rand.choice([0, 0, 0, 0, 1, 2, 3, 4])
        self.client.run([f"{TAGS[job % 3]}once{job}."], self.rand.uniform(0, 1), fails=self.rand.random() < 0.2,
                        ttl=TTL, wait=self.rand.choice([0, 8]), options=("--once", "1h", "-E", "0"))

    def do_each_period(self):
        """As do_once(), but the hour or the day ends while the job is in use, and in each zone at another second."""
        job = int(time.time() / 8) - self.rand.choice([0, 0, 0, 1])
        name, unit = f"{TAGS[job % 3]}period{job}.", ("hour", "day")[job % 2]
        east = -(8 * job + self.rand.choice([2, 5, 8])) % DAY - self.rand.choice([0, 0, DAY])
        for _ in range(2):
            self.client.run_in_zone([name], self.rand.uniform(0, 0.5), unit, east, fails=self.rand.random() < 0.2,
                                    ttl=TTL, wait=self.rand.choice([0, 8]))
            if self.crowd.over.is_set():
                return
            if self.rand.random() < 0.15:
                self.client.call("forget", name, "--yes")

    def do_old_job(self):
        """Tries a job of do_once() again, after faults that may have made the store forget its success."""
        job = int(self.rand.uniform(max(0, now() - 300), now()) / 3)
        self.client.run([f"{TAGS[job % 3]}once{job}."], 0, ttl=TTL, wait=8, options=("--once", "1h", "-E", "0"))

    def do_on_one_disk(self):
        """Two jobs share a lock. Its own job must not count their successes. Their minute ends while they are tried."""
        job = int(time.time() / 8) - self.rand.choice([0, 0, 0, 1])
        disk, east = f"{TAGS[job % 3]}disk{job}.", -(8 * job + 6) % MINUTE
        for names in self.rand.sample([[f"{{a}}full{job}.", disk], [f"{{c}}daily{job}.", disk], [disk]], 2):
            self.client.run_in_zone(names, self.rand.uniform(0, 0.7), "* * * * *", east, ttl=TTL,
                                    fails=self.rand.random() < 0.2, wait=self.rand.choice([2, 8, 8]))
            if self.crowd.over.is_set():
                return

    def build_matrix(self):
        """The jobs of one build have the same serial, so none of them supersedes or stops another."""
        name, options = self.fresh_name(), ("--serial", "7", *self.rand.choice([(), ("--preempt",)]))
        self.crowd.together(*3 * [lambda: self.client.run([name], 0.3, ttl=TTL, wait=8, serial=7, options=options)])

    def deploy(self):
        """The builds are numbered by the time. Some are slow, and some are tried again."""
        for _ in range(2):
            serial = 100 + int(now() / 2) - self.rand.choice([0, 0, 1, 2, 8])
            self.client.run(["{b}serial"], self.rand.uniform(0, 0.7), ttl=TTL, wait=8, serial=serial,
                            options=("--serial", str(serial), *self.rand.choice([(), ("--preempt",)])), **self.deed())
            if self.crowd.over.is_set():
                return
            if self.rand.random() < 0.1:
                self.client.call("forget", "{b}serial", "--yes")

    def come_late(self):
        """The older run reaches the store last, because it waits for its password."""
        name, client, (reader, writer) = self.fresh_name(), self.client, os.pipe()
        login = "--user", LOGIN[0], "--password-file", f"/dev/fd/{reader}"

        def give_password():
            self.crowd.over.wait(self.rand.uniform(1.5, 2.5))
            os.write(writer, LOGIN[1].encode())
            os.close(writer)

        def newer():
            self.crowd.over.wait(1.3)
            client.run([name], 0.05, ttl=TTL, wait=8, options=("--latest",))
        self.crowd.together(give_password, newer, lambda: client.run(
            [name], 0, ttl=TTL, wait=8, options=("--latest", *login), fds=[reader], deed="late", after=1))
        os.close(reader)

    def stop_a_slot(self):
        """Two commands that ignore TERM have the slots, and a third waits. One is stopped."""
        name, client = self.fresh_name(), self.client

        def hold():
            client.run([name], 2, ttl=self.rand.choice([TTL, LONG_TTL]), wait=8, limit=2, deed="stubborn")
        self.crowd.together(hold, hold, lambda: time.sleep(0.5) or client.run([name], 0.2, ttl=TTL, wait=8, limit=2),
                            lambda: time.sleep(0.6) or self.evict("stop", [name], "-w", f"{STOP_WAIT}s"))

    def tick(self):
        """The same line of a crontab on some hosts, for a lock that is free."""
        name = self.fresh_name()
        self.crowd.together(*self.rand.randint(1, 3) * [
            lambda: self.client.run([name], 0.05, ttl=TTL, options=("-E", "0"))])

    def queue_up(self):
        """A reader holds, a writer waits, and a later reader must wait, too."""
        name, client = self.fresh_name(), self.client

        def later_reader():
            time.sleep(0.9)
            client.status(name)
            client.run([name], 0, ttl=TTL, wait=8, limit=ANY)
        self.crowd.together(lambda: client.run([name], 1.8, ttl=TTL, limit=ANY), later_reader,
                            lambda: time.sleep(0.4) or client.run([name], 0, ttl=TTL, wait=8))

    def hold_endless(self):
        name = self.fresh_name()
        self.client.run([name], 0.3, ttl=math.inf, deed=self.rand.choice(["guard", "guard", "front"]),
                        after=self.rand.uniform(0, 0.4), options=self.rand.choice([(), ("--token", name)]))

    def relay(self):
        """Three in a row. Each knows only of the one before it, so nobody else can explain a refusal."""
        name, client, seconds = self.fresh_name(), self.client, self.rand.randint(1, 4)

        def last():
            time.sleep(0.6)
            self.crowd.together(lambda: client.run([name], 0, ttl=TTL, wait=seconds + 4, options=("-E", "0")),
                                lambda: time.sleep(0.4) or client.status(name))
        client.run([name], 1, ttl=TTL)
        self.crowd.together(lambda: client.acquire(name, seconds, ttl=LONG_TTL), last)

    def do_once_slowly(self):
        """A job that may end during a fault, and a second try after it."""
        name = self.fresh_name()
        for seconds in self.rand.uniform(1, 4), 0:
            self.client.run([name], seconds, ttl=LONG_TTL, wait=8, options=("--once", "1h"))
            self.crowd.over.wait(seconds)

    def hold_long(self, limit=1):
        """Holds a lock of its own through whatever comes."""
        self.take(self.fresh_name(), self.rand.uniform(4, 12), ttl=self.rand.choice([TTL, TTL, LONG_TTL]), limit=limit,
                  wait=8, calm=True)

    def take_alone(self):
        """Takes a lock of its own again and again, so nobody else can explain a refusal. Some grants are broken."""
        name = self.fresh_name()
        for _ in range(4):
            if self.crowd.over.is_set():
                return
            breaks = self.rand.random() < 0.3
            self.crowd.together(lambda: self.take(name, 1.5 if breaks else 0.7, calm=True, ttl=LONG_TTL, wait=0),
                                lambda: breaks and (time.sleep(0.7) or self.evict("break", [name])))

    def share_long(self):
        self.hold_long(self.rand.choice([2, ANY]))

    def nest(self):
        self.client.run([self.fresh_name()], self.rand.uniform(4, 12), ttl=LONG_TTL, wait=8,
                        steps=self.rand.sample(["reenter", "script"], 2))

    def step_long(self):
        """Another client tries the lock now and then."""
        name, seconds = self.fresh_name(), self.rand.randint(4, 10)

        def rival():
            for _ in range(seconds // 2):
                if not self.crowd.over.wait(1.5):
                    self.client.run([name], 0, ttl=TTL)
        self.crowd.together(lambda: self.client.step(name, seconds, ttl=LONG_TTL, wait=8), rival)

    def wait_behind(self, *names, seconds=8):
        self.client.run(names, 0, ttl=TTL, wait=seconds)

    def resume(self, names, match=None):
        """A run that was killed during the pause keeps it from ending for one lease."""
        for _ in range(2 * TTL):
            if self.client.operate("resume", names, match).status == 0 or self.crowd.over.wait(1):
                break
        self.client.status(names[-1])

    def fail_and_repair(self):
        """A deploy fails or is stopped while the next one waits. Then come the rollbacks, and the resume."""
        name, client, seconds = self.fresh_name(), self.client, self.rand.uniform(0.7, 2)
        way = self.rand.choice(["run", "acquire", "keeper", *2 * ["stop"] * ("stop" in self.has)])
        fields = {"ttl": self.rand.choice([TTL, LONG_TTL]), "wait": 8, "pauses": True}

        def roll_back(deed, fails, resumes):
            return lambda: client.run([name], 1.2, ttl=TTL, wait=8, options=("--during-pause",), fails=fails, **deed,
                                      meanwhile=lambda: resumes and client.operate("resume", [name]))

        def operator():
            if way == "stop":
                client.run([name], seconds + 2, fails=True, **fields, meanwhile=lambda: time.sleep(seconds) or
                           self.evict("stop", [name], "-w", f"{STOP_WAIT}s"))
            elif way == "run":
                client.run([name], seconds, fails=True, **fields)
            else:
                client.acquire(name, seconds, keeper=way == "keeper", **fields)
            if "during" in self.has and not self.crowd.over.is_set():
                kill = {"deed": self.rand.choice(["front", "guard", "both", "group"]), "after": self.rand.random()}
                self.crowd.together(*(roll_back(deed, self.rand.random() < 0.3, self.rand.random() < 0.3)
                                      for deed in self.rand.sample([{}, self.deed(), kill], self.rand.randint(1, 2))))
            client.status(name)
            self.resume([name])
        self.crowd.together(operator, lambda: time.sleep(0.6) or self.wait_behind(name, seconds=10))

    def deploy_armed(self):
        """A deploy with --pause-unless-done succeeds, fails, is killed, or never releases, while others wait."""
        way, seconds = self.rand.choice(["run", "run", "acquire", "keeper"]), self.rand.uniform(0.7, 2)
        fields = {"armed": self.rand.choice(["succeeds", "fails", "fails"])}
        if way == "run" and fields["armed"] == "fails":
            fields.update(fails=True, deed=self.rand.choice(["plain", "front", "guard", "both", "group"]),
                          after=self.rand.uniform(0, seconds))
        self.deploy_while_others_wait(way, seconds, **fields)

    def interrupt_armed_deploy(self):
        """A deploy with --pause-unless-done gets INT, TERM or HUP, and exits with 0. Some signals come too late."""
        seconds = self.rand.uniform(0.7, 2)
        self.deploy_while_others_wait("run", seconds, armed="succeeds", deed=self.rand.choice(list(GROUP_SIGNALS)),
                                      after=self.rand.uniform(0.1, seconds + 0.5))

    def deploy_while_others_wait(self, way, seconds, **fields):
        name, client, fields = self.fresh_name(), self.client, {"ttl": TTL, "wait": 8, **fields}

        def operator():
            if way == "run":
                client.run([name], seconds, **fields)
            else:
                client.acquire(name, seconds, keeper=way == "keeper", **fields)
            for _ in range(3 * TTL):  # until the lease is over, also at the end of the soak
                look, lock = client.status(name)
                if look.status == 0 and (look.paused or not lock["held"]):
                    break
                time.sleep(1)

        def rivals():
            time.sleep(0.6)
            self.crowd.together(lambda: self.wait_behind(name, seconds=TTL + 3),
                                lambda: client.wait_as_foreigner(name, TTL + 3))
        self.crowd.together(operator, rivals)
        self.resume([name])

    def pause_long(self):
        """A waiter has seen the pause, whatever comes then. If it needs another lock too, that one stays usable."""
        stem, client, seconds = self.fresh_name(), self.client, self.rand.randint(2, 6)
        *others, name = self.rand.choice([[stem], [stem + "a", stem + "b"]])

        def operator():
            time.sleep(1)
            client.status(name)
            for other in others:
                self.wait_behind(other, seconds=3)
            self.crowd.over.wait(seconds)
            self.resume([name])
        client.operate("pause", [name])
        self.crowd.together(operator, lambda: self.wait_behind(*others, name, seconds=seconds + 6))

    def pause_many(self):
        """A maintenance window. The last job has failed before it, and a pattern must spare that pause."""
        stem, client = self.fresh_name(), self.client
        names, match = [stem + it for it in "abc"], self.rand.choice([None, f"*{stem.partition('}')[2]}?"])
        runs = [client.run([it], 0, ttl=TTL, wait=8, fails=it == names[-1], pauses=it == names[-1]) for it in names]
        if all(it.released for it in runs[:-1]):
            window = names if match else names[:-1]
            client.operate("pause", window, match)
            self.crowd.together(*(lambda it=it: self.wait_behind(it) for it in names[:-1]),
                                lambda: time.sleep(1) or self.resume(window, match))
        self.resume(names[-1:])

    def look(self):
        self.client.status(self.rand.choice(["{a}plain", "{b}group", "{b}group"]))

    def evict(self, verb, names, *words):
        name = self.rand.choice(names)
        if holders := self.client.status(name)[0].holders:
            fence = self.rand.choice(holders)
            self.client.call(verb, name, "--fence", str(fence), *words, fence=fence)
            self.client.status(name)

    def break_one(self):
        self.evict("break", ["{a}plain", "{b}group"])

    def stop_one(self):
        self.evict("stop", ["{a}plain", "{c}latest"], "-w", f"{STOP_WAIT}s")

    def stop_a_share(self):
        self.evict("stop", ["{b}group"], "-w", f"{STOP_WAIT}s")


# How often each scene is played, and the feature that it needs.
SCENES = {Worker.contend: (10, None), Worker.share: (10, "shares"), Worker.take_two: (2, None),
          Worker.take_slots: (8, "take"),
          Worker.be_latest: (4, "latest"), Worker.do_once: (8, "once"), Worker.tick: (4, None),
          Worker.queue_up: (1, "shares"), Worker.hold_endless: (3, "endless"), Worker.look: (3, None),
          Worker.break_one: (3, None), Worker.stop_one: (2, "stop"), Worker.do_each_period: (6, "periods"),
          Worker.deploy: (4, "serial"), Worker.come_late: (2, "login"), Worker.stop_a_slot: (1, "stop a share"),
          Worker.stop_a_share: (2, "stop a share"), Worker.do_old_job: (4, "once"),
          Worker.do_on_one_disk: (5, "schedules"), Worker.build_matrix: (1, "equal serials"),
          Worker.fail_and_repair: (1, "pauses"), Worker.pause_many: (1, "pauses"), Worker.deploy_armed: (1, "armed"),
          Worker.interrupt_armed_deploy: (1, "armed")}
# These last long enough to meet a fault in their middle, and cost little. Each has workers of its own.
LONG_SCENES = [{Worker.hold_long: (2, None), Worker.nest: (1, "steps"), Worker.step_long: (1, "steps")},
               {Worker.share_long: (3, "shares"), Worker.take_alone: (1, None)},
               {Worker.relay: (1, None), Worker.do_once_slowly: (1, "once")},
               {Worker.fail_and_repair: (3, "pauses"), Worker.pause_long: (2, "pauses"),
                Worker.pause_many: (1, "pauses"), Worker.deploy_armed: (3, "armed"),
                Worker.interrupt_armed_deploy: (3, "armed")}]


class Crowd:
    """The clients of one store. `programs` has the path of "new", and perhaps of "older"."""

    def __init__(self, title, record, directory, env, programs, options, features=FEATURES):
        self.title, self.record, self.env, self.programs, self.options = title, record, env, programs, options
        self.dir, self.over, self.numbers = os.path.join(directory, title), threading.Event(), itertools.count()
        self.features = {program: features - self.lacks(path) for program, path in programs.items()}
        self.threads, self.url = [], None  # the URL for redis-py, if that takes part
        os.mkdir(self.dir)

    def lacks(self, path):
        def refuses(options):
            return subprocess.run([path, "-u", f"local:{self.dir}.trial", "run", *options, "trial", "--", "true"],
                                  env=self.env, stdin=subprocess.DEVNULL, capture_output=True).returncode == 64
        if lacking := {it for options, features in CAME_WITH.items() if refuses(options) for it in features}:
            print(f"{self.title}: left out, because {path} lacks them:", ", ".join(sorted(lacking)))
        return lacking

    @staticmethod
    def together(*functions):
        threads = [threading.Thread(target=function, daemon=True) for function in functions]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def start(self, seed, workers):
        """A small crowd also has fewer workers for the long scenes, which then share the tags."""
        let_children_trap_signals()
        few = min(workers, len(TAGS))
        roles = workers * [(SCENES, TAGS)] + [(scenes, TAGS[i::few]) for scenes in LONG_SCENES for i in range(few)]
        for i, (scenes, tags) in enumerate(roles):
            worker = Worker(self, f"{seed} {self.title} {i}", list(self.programs)[i % len(self.programs)], tags)
            self.threads.append(threading.Thread(target=worker.work, args=(scenes,), daemon=True))
            self.threads[-1].start()

    def join(self):
        for thread in self.threads:
            thread.join()

    def held(self):
        """The names that are not free. A lock that rests is not listed, so the shared names are tried, too.
        A run with -t none that was killed may leave a long claim, whose end is not worth the wait."""
        client, endless = Client(self, "new"), {it.names[0] for it in self.record.turns if it.ttl == math.inf}
        names = [it["name"] for it in client.call("list", "", "--json")[1].get("locks", [])
                 if it["held"] and not (it["name"] in endless and 0 < (it["ttl_ms"] or 0) <= ENDLESS_CLAIM_MS)]
        for name in {"{a}plain", "{b}group", "{c}latest", "{b}serial", "{c}pool"} - set(names):
            client.run([name], 0, ttl=TTL)
            names += [name] * (self.record.turns[-1].granted is None)
        return names
