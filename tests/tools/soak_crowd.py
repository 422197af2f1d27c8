"""The clients of a soak test. Each worker runs random scenarios, and records what vlock answers."""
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
from soak_record import UNLIMITED, CONNECT_TIMEOUT, FREEZE_SECONDS, GROUP_SIGNALS, KILL_AFTER, STOP_WAIT, Call, Turn, \
    now

JOB_SCRIPT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "section.sh")
HASH_TAGS = ("{a}", "{b}", "{c}")  # each lock name starts with one; in a cluster they map to three shards
TTL, LONG_TTL = 4, 10         # in seconds; a holder with LONG_TTL must survive a failover
HANG_TIMEOUT = 180                    # seconds without output after which a vlock counts as hanging
PAUSE_DURATION = "30d"             # so long that no pause expires during a soak
FAILURE_PAUSE = "60d"              # longer, because `pause --match` fails if a pause that it leaves alone ends sooner
NO_TTL_CLAIM_MS = 30000      # how long a waiter with -t none has to confirm a hand-off: ENDLESS_CLAIM_MS

# A deed is a way to disturb a run. These are their relative frequencies. With LEFTOVER_DEEDS, section.sh leaves a
# process behind. "plain" does nothing, and send_signals() carries out the others.
LEFTOVER_DEEDS = ("stray", "deaf", "daemon")
DEED_WEIGHTS = {"plain": 30, "stray": 3, "deaf": 2, "daemon": 3, "main": 4, "guard": 4, "both": 1, "group": 1,
                "term": 3, "freeze": 2, **dict.fromkeys(GROUP_SIGNALS, 1)}
# What some scenarios need, and not every store has.
FEATURES = {"shares", "stop", "latest", "endless", "serial", "login", "during", "armed", "steer"}
MINUTE, HOUR, DAY = 60, 3600, 86400
PERIOD_SECONDS = {"* * * * *": MINUTE, "hour": HOUR, "day": DAY}
EARLY_START_SECONDS = 1.9  # a run that starts this shortly before a --once period counts for that period


class ChildProcess:
    """A process whose stdout and stderr are read line by line, until all its descendants have closed them."""

    def __init__(self, command, env, fds=()):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
                                        stderr=subprocess.STDOUT, env=env, start_new_session=True, pass_fds=fds)
        self.buffer, self.at_eof, self.poll = b"", False, select.poll()
        self.poll.register(self.process.stdout, select.POLLIN)

    def send_line(self, line):
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(line.encode() + b"\n")

    def read_line(self, seconds=HANG_TIMEOUT):
        """Returns the next line of output, or None at end of file or after the timeout."""
        while b"\n" not in self.buffer:
            if self.at_eof or not self.poll.poll(max(seconds, 0) * 1000):
                return None
            more = self.process.stdout.read(1 << 16)
            self.buffer, self.at_eof = self.buffer + more, not more
        line, _, self.buffer = self.buffer.partition(b"\n")
        return line.decode(errors="replace")

    def finish(self):
        """Returns the status, or None if the process hangs and had to be killed."""
        if not self.at_eof:
            self.process.kill()
        self.process.stdin.close()
        self.process.stdout.close()
        status = self.process.wait()
        return status if self.at_eof else None


def guard_pids(pid):
    try:
        with open(f"/proc/{pid}/task/{pid}/children") as children:
            return [int(it) for it in children.read().split() if open(f"/proc/{it}/comm").read() == "lock-guard\n"]
    except OSError:
        return []


def has_started(pid, inherited_fds):
    """True if vlock's own code is running: it has forked its guard process, or has opened a socket or a pipe. Open
    files prove nothing, because the dynamic loader opens files too."""
    with contextlib.suppress(OSError):
        return bool(guard_pids(pid)) or any(not os.readlink(f"/proc/{pid}/fd/{fd}").startswith(
            "/") for fd in os.listdir(f"/proc/{pid}/fd") if int(fd) not in (0, 1, 2, *inherited_fds))
    return False


def tz_with_offset(utc_offset):
    """Returns a value of TZ for a zone that is `utc_offset` seconds ahead of UTC."""
    return f"SOAK{'-' if utc_offset > 0 else '+'}{abs(utc_offset) // HOUR}:" \
           f"{abs(utc_offset) // 60 % 60:02}:{abs(utc_offset) % 60:02}"


def period_at(wall, unit, utc_offset):
    """Returns a number that identifies the --once period at this time: the date of a day, or else the start time."""
    return int(wall + utc_offset) // DAY if unit == "day" else int(wall) - int(wall + utc_offset) % PERIOD_SECONDS[unit]


def send_signals(pid, deed):
    """Sends the signals that `deed` stands for. The process is not reaped yet, so its PID cannot have been reused."""
    with contextlib.suppress(ProcessLookupError):
        if deed in ("main", "guard", "both"):
            for victim in [pid] * (deed != "guard") + guard_pids(pid) * (deed != "main"):
                os.kill(victim, signal.SIGKILL)
        elif deed == "group":
            os.killpg(pid, signal.SIGKILL)
        elif deed in GROUP_SIGNALS:
            os.killpg(pid, GROUP_SIGNALS[deed])
        elif deed == "term":
            os.kill(pid, signal.SIGTERM)
        elif deed == "freeze":
            os.kill(pid, signal.SIGSTOP)
            time.sleep(FREEZE_SECONDS)
            os.kill(pid, signal.SIGCONT)


def let_children_trap_signals():
    """A shell cannot trap a signal that it inherits as ignored, as under nohup. A handler is not inherited."""
    for number in GROUP_SIGNALS.values():
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, lambda *_: None)


def slots_of(answer):
    return (answer["slot"],) if answer.get("slot") else ()


def heartbeat_interval(seconds):
    """Returns how often to check that a client still holds a lock that it is to hold for `seconds`."""
    return min(seconds, max(0.1, seconds / 25))


def acquire_options(turn):
    """The options that run, acquire and a session's acquire have in common."""
    return [*(["-w", f"{turn.wait}s"] if turn.wait < math.inf else []), "--note", turn.note,
            *["--pause-unless-done", PAUSE_DURATION] * bool(turn.armed),
            "-t", f"{turn.ttl}s" if turn.ttl < math.inf else "none",
            *{1: [], UNLIMITED: ["--shared"]}.get(turn.limit, ["--slots", str(turn.limit)])]


class Client:
    """Runs the commands of one vlock binary, and records their results."""

    def __init__(self, crowd, program):
        self.crowd, self.record, self.program = crowd, crowd.record, program
        self.vlock, self.session, self.ids = [crowd.programs[program], "-q", *crowd.options], None, itertools.count()

    def new_turn(self, kind, names, **fields):
        turn = Turn(kind, tuple(names), now(), note=f"turn{next(self.crowd.numbers)}", program=self.program, **fields)
        self.record.turns.append(turn)
        return turn

    def run_command(self, entry, words, env=()):
        """Runs a command to its end, and returns the JSON that it has printed."""
        child, answer = ChildProcess([*self.vlock, *words], {**self.crowd.env, **dict(env)}), {}
        while (line := child.read_line()) is not None:
            if line.startswith('{"version"'):
                answer = json.loads(line)
            else:
                entry.said += line + "\n"
                if isinstance(entry, Call):
                    entry.said_at = now()
        entry.status = child.finish()
        return answer

    def call(self, verb, name, *words, fence=None, env=()):
        call = Call(verb, name, now(), fence=fence)
        answer = self.run_command(call, [verb, *words, *filter(None, [name])], env)
        call.ended = now()
        self.record.calls.append(call)
        return call, answer

    def pause_or_resume(self, verb, names, match=None):
        """Pauses or resumes these locks, by their names or by a pattern."""
        call = Call(verb, "" if match else names[0], now(), names=tuple(names))
        self.run_command(call, [verb, *["--for", PAUSE_DURATION, "-w", f"{CONNECT_TIMEOUT}s"] * (verb == "pause"),
                                *(["--match", match] if match else names)])
        call.ended = now()
        self.record.calls.append(call)
        return call

    def wait_with_foreign_clients(self, name, seconds):
        """Waits for the lock with the last release and with redis-py, if available. Each releases it at once."""
        def record(waiter):
            call = Call("foreign", name, now(), said=waiter.__name__)
            call.status, call.ended = 0 if waiter() else 75, now()
            self.record.calls.append(call)

        def released_vlock():
            command = [os.environ["SOAK_WAITER"], *self.crowd.options, "run", "-t", f"{TTL}s", "-w", f"{seconds}s",
                       name, "true"]
            return subprocess.run(command, env=self.crowd.env, capture_output=True,
                                  timeout=HANG_TIMEOUT).returncode == 0

        def redis_py():
            has_entered = False
            with contextlib.suppress(redis.RedisError), \
                    redis.Redis.from_url(self.crowd.url, socket_timeout=2) as server:
                lock = server.lock(f"{self.crowd.title}:{name}", timeout=1, sleep=0.3, blocking_timeout=seconds)
                if has_entered := lock.acquire():
                    lock.release()
            return has_entered
        waiters = [released_vlock] * ("SOAK_WAITER" in os.environ) + [redis_py] * bool(self.crowd.url)
        self.crowd.together(*(lambda it=it: record(it) for it in waiters))

    def repair(self, down):
        """Runs `vlock repair` up to three times. True if all members are then up to date, except the `down` dead
        ones."""
        for _ in range(3):
            call, answer = self.call("repair", "", "--json")
            lacking = [it["lacking"] for it in answer.get("members", [])]
            is_repaired = lacking.count(0) == len(lacking) - down > 0
            if down and (is_repaired or call.status == 0):
                call.verb = "partial repair"
            if is_repaired:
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

    def steer(self, verb, name, rand):
        """Clears the queue, or promotes or removes a random run in it. Other waiters share their HOST:PID."""
        waiters = self.status(name)[1].get("waiters") or []
        runs = {turn.note for turn in self.record.turns if turn.kind == "run"}
        waiters = [it for it in waiters if it["note"] in runs and it["pid"]]
        if not waiters:
            return
        waiter = rand.choice(waiters)
        call = Call(verb, name, now(), target="" if verb == "clear" else waiter["note"])
        self.run_command(call, ["queue", f"--{verb}", f"{waiter['host']}:{waiter['pid']}" if call.target else "--yes",
                                name])
        call.ended = now()
        self.record.calls.append(call)
        self.status(name)

    def run(self, names, seconds, after=0, fails=False, env=(), fds=(), steps=(), meanwhile=None, turn=None, **fields):
        """Runs section.sh under `vlock run` for `seconds`, and returns the recorded Turn. The job repeats the nested
        `steps` in rotation. The run is disturbed `after` seconds after its start. meanwhile() runs in a thread from the
        start of the job, and is waited for."""
        turn, background = turn or \
            self.new_turn("run", names, **fields), threading.Thread(target=meanwhile, daemon=True)
        words, step = itertools.cycle([word for it in steps for word in (*3 * ["still"], it)] or ["still"]), None
        # A leftover would keep the job's flock.
        stops = ["--stop-children"] * (turn.deed in LEFTOVER_DEEDS)
        child = ChildProcess([*self.vlock, "run", *acquire_options(turn), *turn.options, *stops, "--kill-after",
                              f"{KILL_AFTER}s", "--log", "-", *["--pause-on-failure", FAILURE_PAUSE] * turn.pauses,
                              *(word for name in names[1:] for word in ("-l", name)), names[0], "--", "sh", JOB_SCRIPT,
                              self.crowd.dir, turn.deed, "-x" if turn.limit == 1 else "-s", *names],
                             {**self.crowd.env, **dict(env)}, fds)
        deed_at, ping_at, pinged_at, logged = turn.began + after, math.inf, None, False
        if {"--latest", "--preempt"} & set(turn.options):
            self.await_start(turn, child, fds, deed_at)
        while not child.at_eof and now() < turn.began + seconds + HANG_TIMEOUT:
            line = child.read_line(min(deed_at, ping_at, now() + HANG_TIMEOUT) - now())
            if line is None and now() >= deed_at:
                turn.signalled_at = now() if turn.deed in GROUP_SIGNALS else None
                send_signals(child.process.pid, turn.deed)
                deed_at = math.inf
            elif line is None and now() >= ping_at:
                pinged_at, ping_at = now(), math.inf
                word = next(words) if self.should_keep_holding(turn, seconds) else f"exit {3 * fails}"
                step = Call("nested", names[0], now(), wait=CONNECT_TIMEOUT) if word in steps else None
                child.send_line(word)
            elif line is not None and line.startswith("stepped "):
                step.ended, step.status, step.fence = now(), *(int(it or 0) for it in line.split(" ")[1:])
                self.record.calls.append(step)
                step, ping_at = None, now()
            elif line == "interrupted":
                turn.interrupted = True
            elif line == "here":
                turn.held_until, ping_at = pinged_at, now() + heartbeat_interval(seconds)
            elif line is not None and line.startswith("in "):
                self.record_grant(turn, *line.split()[1:])
                background.start()
                ping_at = now() + heartbeat_interval(seconds)
            elif line is not None and line.startswith("crowded "):
                turn.crowded += (line.split()[1],)
            elif line is not None and line.startswith("{"):
                turn.outcome, logged = json.loads(line)["outcome"], True
            elif line is not None and not line.startswith("sh: "):
                (step or turn).said += line + "\n"
        turn.said += step.said if step else ""
        turn.status, turn.ended = child.finish(), now()
        turn.lost = turn.ended if turn.status == 79 else None
        turn.released = logged and turn.granted is not None and turn.status in (0, 3) and not turn.has_warned
        if background.ident:
            background.join()
        return turn

    def acquire_and_reenter(self, name, seconds, **fields):
        """Acquires the lock, and runs a job under it with --reenter. Only that run renews the lease. If it finds the
        lock lost, it acquires the lock again."""
        turn = self.new_turn("step", [name], options=("--reenter",), **fields)
        path = f"{self.crowd.dir}/{turn.note}"
        self.run_command(turn, ["acquire", "--token-file", path, *acquire_options(turn), name])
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

    def run_in_zone(self, names, seconds, unit, utc_offset, **fields):
        """Runs a job with --once in this time zone. Records a range of possible periods, because vlock reads its clock
        at an unknown time between its start and the answer."""
        wall = time.time() - now()
        turn = self.run(names, seconds, options=("--once", unit, "-E", "0"), env={"TZ": tz_with_offset(utc_offset)},
                        **fields)
        turn.period = (period_at(wall + turn.began + EARLY_START_SECONDS - 0.05, unit, utc_offset),
                       period_at(wall + (turn.granted or turn.ended) + 0.05, unit, utc_offset))

    def should_keep_holding(self, turn, seconds):
        return now() < turn.granted + seconds and not self.crowd.over.is_set()

    @staticmethod
    def record_grant(turn, slots, fences):
        turn.granted, turn.slots = now(), tuple(filter(None, map(int, slots.split(","))))
        turn.fences = {urllib.parse.unquote(name): int(fence)
                       for name, fence in (it.split("=") for it in fences.split(","))}

    def acquire(self, name, seconds, keeper=False, **fields):
        """Holds the lock with `vlock acquire`. Checks it with `reacquire`, because `owned` does not wait for
        replicas."""
        turn = self.new_turn("keeper" if keeper else "acquire", [name], **fields)
        script = keeper and ChildProcess(["cat"], self.crowd.env)
        answer = self.run_command(turn, ["acquire", "--format", "json", *acquire_options(turn), *turn.options,
                                  *([f"--keep-alive={script.process.pid}"] if keeper else []), name])
        if turn.status == 0:
            turn.granted, turn.fences, turn.slots = now(), {name: answer["fence"]}, slots_of(answer)
            turn.lease_until = turn.began + 0.98 * turn.ttl
            self.hold_and_release(turn, seconds, fence=answer["fence"], env={"VLOCK_TOKEN": answer["token"]})
        turn.outcome, turn.ended = "busy" if turn.status == 75 else "", now()
        turn.lost = turn.ended if turn.status == 79 else turn.lost
        if keeper:
            script.finish()

    def hold_and_release(self, turn, seconds, **grant):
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
            call, _ = self.call("release", name, *["--pause", FAILURE_PAUSE] * turn.pauses, **grant)
        if call.status == 79:
            turn.lost, turn.said = call.ended, turn.said + call.said
        turn.released = call.status == 0 and not call.said
        if turn.released:
            self.call("owned", name, **grant)

    def session_request(self, turn, *words):
        """Sends a request to the session, and returns the answer. Records in `turn` if the lock is reported lost."""
        if not self.session or self.session.at_eof:
            self.session = ChildProcess([*self.vlock, "session", "--json", "--grace", f"{KILL_AFTER}s"], self.crowd.env)
        number = str(next(self.ids))
        self.session.send_line(" ".join([number, *words]))
        while (line := self.session.read_line()) is not None:
            reply = json.loads(line) if line.startswith("{") else {}
            if reply.get("handle") == turn.note and reply.get("status") == 79 and turn.lost is None:
                turn.lost, turn.said = now(), line
            if reply.get("id") == number:
                return reply
        return {"status": None}

    def hold_in_session(self, name, seconds, **fields):
        turn = self.new_turn("session", [name], **fields)
        answer = self.session_request(turn, "acquire", "--as", turn.note, *acquire_options(turn), name)
        turn.status, turn.outcome = answer["status"], answer.get("word", "")
        if turn.status == 0:
            turn.granted, turn.fences, turn.slots = now(), {name: answer["fence"]}, slots_of(answer)
            while turn.lost is None and (turn.held_until is None or self.should_keep_holding(turn, seconds)):
                time.sleep(heartbeat_interval(seconds))
                pinged_at = now()
                if self.session_request(turn, "ping")["status"] != 0:
                    break
                turn.held_until = pinged_at if turn.lost is None else turn.held_until
            call = Call("release", name, now(), fence=answer["fence"])
            call.status, call.ended = self.session_request(turn, "release", turn.note)["status"], now()
            self.record.calls.append(call)
            turn.released = call.status == 0
        else:
            turn.said = answer.get("message", "")
        if turn.status not in (0, 75) or turn.status == 0 and call.status not in (0, 79):
            self.close_session()  # otherwise the session would keep retrying the failed request
        turn.ended = now()

    def close_session(self):
        if self.session:
            self.session.process.stdin.close()
            while self.session.read_line() is not None:
                pass
            self.session.finish()
            self.session = None


class Worker:
    """Runs random scenarios. Each has its own random generator, so its timing cannot change which ones follow."""

    def __init__(self, crowd, seed, program, tags):
        self.crowd, self.seeds, self.client = crowd, random.Random(seed), Client(crowd, program)
        self.features, self.rand, self.tags = crowd.features, None, tags

    def run_scenarios(self, scenarios):
        scenarios = {scenario: weight
                     for scenario, (weight, needs) in scenarios.items() if needs in self.features | {None}}
        while scenarios and not self.crowd.over.is_set():
            self.rand = random.Random(self.seeds.random())
            self.rand.choices(list(scenarios), list(scenarios.values()))[0](self)
            self.crowd.over.wait(self.rand.uniform(0, 0.4))
        self.client.close_session()

    def random_hold_time(self):
        return self.rand.choices([0, 0.05, 0.3, 1, TTL + 0.5], [10, 10, 10, 3, 1])[0]

    def random_disturbance(self):
        return {"deed": self.rand.choices(list(DEED_WEIGHTS), list(DEED_WEIGHTS.values()))[0],
                "after": self.rand.choice([0, 0.02, 0.1, 0.3, 1])}

    def new_lock_name(self):
        return f"{self.rand.choice(self.tags)}fresh{next(self.crowd.numbers)}."

    def hold_by_random_method(self, name, seconds, undisturbed=False, **fields):
        """Holds the lock with a run, an acquire, an acquire with --keep-alive, or a session."""
        fields = {"ttl": TTL, "wait": self.rand.choice([0, 0, 2, 8, 8, math.inf]), **fields}
        method = self.rand.choice(["run", "run", "run", "acquire", "keeper", "session"])
        if method == "run":
            deed = {} if undisturbed else self.random_disturbance()
            self.client.run([name], seconds, options=self.rand.choice([(), ("-E", "0")]), **deed, **fields)
        elif method == "session":
            self.client.hold_in_session(name, seconds, **fields)
        else:
            self.client.acquire(name, seconds, keeper=method == "keeper", **fields)

    def contend_for_exclusive_lock(self):
        self.hold_by_random_method("{a}plain", self.random_hold_time())

    def contend_for_shared_lock(self):
        self.hold_by_random_method("{b}group", self.random_hold_time(),
                                   limit=self.rand.choice([1, 1, 2, 3, UNLIMITED, UNLIMITED]))

    def run_with_two_locks(self):
        self.client.run(self.rand.sample(["{a}plain", "{b}group", "{c}latest"], 2), self.random_hold_time(), ttl=TTL,
                        wait=self.rand.choice([0, 8]), **self.random_disturbance())

    def run_with_several_slots(self):
        """Jobs take different numbers of slots of one semaphore. A deadlock shows as a hang of a job without -w."""
        limit, size = self.rand.choice([(4, 1), (4, 2), (4, 2), (4, 3), (3, 2), (1, 1)])
        self.client.run(["{c}pool"], self.random_hold_time(), ttl=TTL, wait=self.rand.choice([0, 8, math.inf]),
                        limit=limit, options=("--take", str(size)) if size > 1 else (), **self.random_disturbance())

    def run_latest_or_preempt(self):
        self.client.run(["{c}latest"], self.rand.uniform(0, 1.5), ttl=TTL, wait=8,
                        options=(self.rand.choice(["--latest", "--preempt"]),), **self.random_disturbance())

    def run_once_job(self):
        """Runs a job with --once. Its name changes every 3 seconds, so several clients try each job, some of them
        late."""
        job = int(now() / 3) - self.rand.choice([0, 0, 0, 0, 1, 2, 3, 4])
        self.client.run([f"{HASH_TAGS[job % 3]}once{job}."], self.rand.uniform(0, 1), fails=self.rand.random() < 0.2,
                        ttl=TTL, wait=self.rand.choice([0, 8]), options=("--once", "1h", "-E", "0"))

    def run_once_across_periods(self):
        """Runs a job with --once hour or day, in a time zone chosen so that the period ends while clients try the
        job."""
        job = int(time.time() / 8) - self.rand.choice([0, 0, 0, 1])
        name, unit = f"{HASH_TAGS[job % 3]}period{job}.", ("hour", "day")[job % 2]
        utc_offset = -(8 * job + self.rand.choice([2, 5, 8])) % DAY - self.rand.choice([0, 0, DAY])
        for _ in range(2):
            self.client.run_in_zone([name], self.rand.uniform(0, 0.5), unit, utc_offset, fails=self.rand.random() < 0.2,
                                    ttl=TTL, wait=self.rand.choice([0, 8]))
            if self.crowd.over.is_set():
                return
            if self.rand.random() < 0.15:
                self.client.call("forget", name, "--yes")

    def retry_old_once_job(self):
        """Tries a job of run_once_job() again, after faults that may have made the store forget its success."""
        job = int(self.rand.uniform(max(0, now() - 300), now()) / 3)
        self.client.run([f"{HASH_TAGS[job % 3]}once{job}."], 0, ttl=TTL, wait=8, options=("--once", "1h", "-E", "0"))

    def run_once_jobs_sharing_a_lock(self):
        """Two jobs with --once share a lock through -l. Their successes must not count for a third job that has the
        name of that lock. The period of one minute ends while clients try them."""
        job = int(time.time() / 8) - self.rand.choice([0, 0, 0, 1])
        disk, utc_offset = f"{HASH_TAGS[job % 3]}disk{job}.", -(8 * job + 6) % MINUTE
        for names in self.rand.sample([[f"{{a}}full{job}.", disk], [f"{{c}}daily{job}.", disk], [disk]], 2):
            self.client.run_in_zone(names, self.rand.uniform(0, 0.7), "* * * * *", utc_offset, ttl=TTL,
                                    fails=self.rand.random() < 0.2, wait=self.rand.choice([2, 8, 8]))
            if self.crowd.over.is_set():
                return

    def run_with_equal_serials(self):
        """The jobs of one build have the same serial, so none of them supersedes or stops another."""
        name, options = self.new_lock_name(), ("--serial", "7", *self.rand.choice([(), ("--preempt",)]))
        self.crowd.together(*3 * [lambda: self.client.run([name], 0.3, ttl=TTL, wait=8, serial=7, options=options)])

    def deploy_with_serial(self):
        """Deploys with a --serial that grows with time. Some runs have an older serial, as slow or retried builds
        do."""
        for _ in range(2):
            serial = 100 + int(now() / 2) - self.rand.choice([0, 0, 1, 2, 8])
            self.client.run(["{b}serial"], self.rand.uniform(0, 0.7), ttl=TTL, wait=8, serial=serial, options=(
                "--serial", str(serial), *self.rand.choice([(), ("--preempt",)])), **self.random_disturbance())
            if self.crowd.over.is_set():
                return
            if self.rand.random() < 0.1:
                self.client.call("forget", "{b}serial", "--yes")

    def delay_older_latest_run(self):
        """The older run reaches the store last, because it waits for its password."""
        name, client, (reader, writer) = self.new_lock_name(), self.client, os.pipe()
        login = "--user", LOGIN[0], "--password-file", f"/dev/fd/{reader}"

        def give_password():
            self.crowd.over.wait(self.rand.uniform(1.5, 2.5))
            os.write(writer, LOGIN[1].encode())
            os.close(writer)

        def run_newer():
            self.crowd.over.wait(1.3)
            client.run([name], 0.05, ttl=TTL, wait=8, options=("--latest",))
        self.crowd.together(give_password, run_newer, lambda: client.run(
            [name], 0, ttl=TTL, wait=8, options=("--latest", *login), fds=[reader], deed="late", after=1))
        os.close(reader)

    def stop_slot_holder(self):
        """Two commands that ignore TERM hold both slots while a third waits. `vlock stop` ends one of the holders."""
        name, client = self.new_lock_name(), self.client

        def hold():
            client.run([name], 2, ttl=self.rand.choice([TTL, LONG_TTL]), wait=8, limit=2, deed="stubborn")
        self.crowd.together(hold, hold, lambda: time.sleep(0.5) or client.run([name], 0.2, ttl=TTL, wait=8, limit=2),
                            lambda: time.sleep(0.6) or self.evict_random_holder("stop", [name], "-w", f"{STOP_WAIT}s"))

    def start_cron_job_on_several_hosts(self):
        """Starts the same job up to three times at once on a free lock, as cron does on several hosts."""
        name = self.new_lock_name()
        self.crowd.together(*self.rand.randint(1, 3) * [
            lambda: self.client.run([name], 0.05, ttl=TTL, options=("-E", "0"))])

    def queue_reader_behind_writer(self):
        """A reader holds, a writer waits, and a later reader must wait, too."""
        name, client = self.new_lock_name(), self.client

        def later_reader():
            time.sleep(0.9)
            client.status(name)
            client.run([name], 0, ttl=TTL, wait=8, limit=UNLIMITED)
        self.crowd.together(lambda: client.run([name], 1.8, ttl=TTL, limit=UNLIMITED), later_reader,
                            lambda: time.sleep(0.4) or client.run([name], 0, ttl=TTL, wait=8))

    def kill_run_without_ttl(self):
        name = self.new_lock_name()
        self.client.run([name], 0.3, ttl=math.inf, deed=self.rand.choice(["guard", "guard", "main"]),
                        after=self.rand.uniform(0, 0.4), options=self.rand.choice([(), ("--token", name)]))

    def pass_lock_along_three_clients(self):
        """Three clients use a new lock one after the other. No other client uses it, so a false refusal stands out."""
        name, client, seconds = self.new_lock_name(), self.client, self.rand.randint(1, 4)

        def third_client():
            time.sleep(0.6)
            self.crowd.together(lambda: client.run([name], 0, ttl=TTL, wait=seconds + 4, options=("-E", "0")),
                                lambda: time.sleep(0.4) or client.status(name))
        client.run([name], 1, ttl=TTL)
        self.crowd.together(lambda: client.acquire(name, seconds, ttl=LONG_TTL), third_client)

    def run_slow_once_job_twice(self):
        """A job that may end during a fault, and a second try after it."""
        name = self.new_lock_name()
        for seconds in self.rand.uniform(1, 4), 0:
            self.client.run([name], seconds, ttl=LONG_TTL, wait=8, options=("--once", "1h"))
            self.crowd.over.wait(seconds)

    def hold_lock_through_faults(self, limit=1):
        """Holds an uncontended lock for several seconds, so that faults happen while it is held."""
        self.hold_by_random_method(self.new_lock_name(), self.rand.uniform(4, 12),
                                   ttl=self.rand.choice([TTL, TTL, LONG_TTL]), limit=limit, wait=8, undisturbed=True)

    def acquire_uncontended_lock(self):
        """Acquires an uncontended lock repeatedly, so that a false refusal stands out. Sometimes breaks the lock."""
        name = self.new_lock_name()
        for _ in range(4):
            if self.crowd.over.is_set():
                return
            breaks = self.rand.random() < 0.3
            self.crowd.together(lambda: self.hold_by_random_method(name, 1.5 if breaks else 0.7,
                                                                   undisturbed=True, ttl=LONG_TTL, wait=0),
                                lambda: breaks and (time.sleep(0.7) or self.evict_random_holder("break", [name])))

    def hold_share_through_faults(self):
        self.hold_lock_through_faults(self.rand.choice([2, UNLIMITED]))

    def run_with_nested_steps(self):
        self.client.run([self.new_lock_name()], self.rand.uniform(4, 12), ttl=LONG_TTL, wait=8,
                        steps=self.rand.sample(["reenter", "script"], 2))

    def reenter_while_rival_tries(self):
        """Holds a lock in a long run with --reenter, while another client tries to acquire it now and then."""
        name, seconds = self.new_lock_name(), self.rand.randint(4, 10)

        def rival():
            for _ in range(seconds // 2):
                if not self.crowd.over.wait(1.5):
                    self.client.run([name], 0, ttl=TTL)
        self.crowd.together(lambda: self.client.acquire_and_reenter(name, seconds, ttl=LONG_TTL, wait=8), rival)

    def wait_for_locks(self, *names, seconds=8):
        self.client.run(names, 0, ttl=TTL, wait=seconds)

    def resume(self, names, match=None):
        """Retries `vlock resume`, which is refused until the lease of a killed run with --during-pause has expired."""
        for _ in range(2 * TTL):
            if self.client.pause_or_resume("resume", names, match).status == 0 or self.crowd.over.wait(1):
                break
        self.client.status(names[-1])

    def fail_deploy_and_roll_back(self):
        """A deploy fails or is stopped while the next one waits. Then come the rollbacks, and the resume."""
        name, client, seconds = self.new_lock_name(), self.client, self.rand.uniform(0.7, 2)
        method = self.rand.choice(["run", "acquire", "keeper", *2 * ["stop"] * ("stop" in self.features)])
        fields = {"ttl": self.rand.choice([TTL, LONG_TTL]), "wait": 8, "pauses": True}

        def roll_back(deed, fails, resumes):
            return lambda: client.run([name], 1.2, ttl=TTL, wait=8, options=("--during-pause",), fails=fails, **deed,
                                      meanwhile=lambda: resumes and client.pause_or_resume("resume", [name]))

        def operator():
            if method == "stop":
                client.run([name], seconds + 2, fails=True, **fields, meanwhile=lambda: time.sleep(seconds) or
                           self.evict_random_holder("stop", [name], "-w", f"{STOP_WAIT}s"))
            elif method == "run":
                client.run([name], seconds, fails=True, **fields)
            else:
                client.acquire(name, seconds, keeper=method == "keeper", **fields)
            if "during" in self.features and not self.crowd.over.is_set():
                kill = {"deed": self.rand.choice(["main", "guard", "both", "group"]), "after": self.rand.random()}
                self.crowd.together(
                    *(roll_back(deed, self.rand.random() < 0.3, self.rand.random() < 0.3)
                      for deed in self.rand.sample([{}, self.random_disturbance(), kill], self.rand.randint(1, 2))))
            client.status(name)
            self.resume([name])
        self.crowd.together(operator, lambda: time.sleep(0.6) or self.wait_for_locks(name, seconds=10))

    def deploy_with_pause_unless_done(self):
        """A deploy with --pause-unless-done succeeds, fails, is killed, or never releases, while others wait."""
        method, seconds = self.rand.choice(["run", "run", "acquire", "keeper"]), self.rand.uniform(0.7, 2)
        fields = {"armed": self.rand.choice(["succeeds", "fails", "fails"])}
        if method == "run" and fields["armed"] == "fails":
            fields.update(fails=True, deed=self.rand.choice(["plain", "main", "guard", "both", "group"]),
                          after=self.rand.uniform(0, seconds))
        self.deploy_while_others_wait(method, seconds, **fields)

    def interrupt_deploy(self):
        """A deploy with --pause-unless-done gets INT, TERM or HUP, and exits with 0. Some signals come too late."""
        seconds = self.rand.uniform(0.7, 2)
        self.deploy_while_others_wait("run", seconds, armed="succeeds", deed=self.rand.choice(list(GROUP_SIGNALS)),
                                      after=self.rand.uniform(0.1, seconds + 0.5))

    def deploy_while_others_wait(self, method, seconds, **fields):
        name, client, fields = self.new_lock_name(), self.client, {"ttl": TTL, "wait": 8, **fields}

        def operator():
            if method == "run":
                client.run([name], seconds, **fields)
            else:
                client.acquire(name, seconds, keeper=method == "keeper", **fields)
            for _ in range(3 * TTL):  # poll until the lease has expired, even if the soak is ending
                status_call, lock = client.status(name)
                if status_call.status == 0 and (status_call.paused or not lock["held"]):
                    break
                time.sleep(1)

        def rivals():
            time.sleep(0.6)
            self.crowd.together(lambda: self.wait_for_locks(name, seconds=TTL + 3),
                                lambda: client.wait_with_foreign_clients(name, TTL + 3))
        self.crowd.together(operator, rivals)
        self.resume([name])

    def pause_while_client_waits(self):
        """Keeps a lock paused for some seconds while a client waits for it. The waiter must stay out even if the store
        loses data. If it also needs a second lock, it must leave that one free for others."""
        prefix, client, seconds = self.new_lock_name(), self.client, self.rand.randint(2, 6)
        *others, name = self.rand.choice([[prefix], [prefix + "a", prefix + "b"]])

        def operator():
            time.sleep(1)
            client.status(name)
            for other in others:
                self.wait_for_locks(other, seconds=3)
            self.crowd.over.wait(seconds)
            self.resume([name])
        client.pause_or_resume("pause", [name])
        self.crowd.together(operator, lambda: self.wait_for_locks(*others, name, seconds=seconds + 6))

    def pause_several_locks(self):
        """Pauses and resumes several locks, as for maintenance. The last lock is already paused by a failed job, and
        --match must leave that pause alone."""
        prefix, client = self.new_lock_name(), self.client
        names, match = [prefix + it for it in "abc"], self.rand.choice([None, f"*{prefix.partition('}')[2]}?"])
        runs = [client.run([it], 0, ttl=TTL, wait=8, fails=it == names[-1], pauses=it == names[-1]) for it in names]
        if all(it.released for it in runs[:-1]):
            window = names if match else names[:-1]
            client.pause_or_resume("pause", window, match)
            self.crowd.together(*(lambda it=it: self.wait_for_locks(it) for it in names[:-1]),
                                lambda: time.sleep(1) or self.resume(window, match))
        self.resume(names[-1:])

    def steer_contended_queue(self):
        verb = self.rand.choice(["promote", "promote", "remove", "remove", "clear"])
        self.client.steer(verb, self.rand.choice(["{a}plain", "{a}plain", "{c}pool"]), self.rand)

    def steer_own_queue(self):
        """Waiters of both programs queue up behind a holder, and some are killed. An operator steers them
        meanwhile."""
        name, operator = self.new_lock_name(), Client(self.crowd, self.client.program)
        verbs = self.rand.choices(["promote", "remove", "clear"], [4, 3, 1], k=3)

        def waiter(program, deed):
            return lambda: time.sleep(0.3) or Client(self.crowd, program).run([name], 0.3, ttl=TTL, wait=8, **deed)

        def steer():
            for verb in verbs:
                time.sleep(0.6)
                operator.steer(verb, name, self.rand)
        waiters = [waiter(self.rand.choice(["new", *self.crowd.programs]), deed)
                   for deed in ({}, {}, {}, self.random_disturbance())]
        self.crowd.together(lambda: self.client.run([name], 1.5, ttl=TTL, wait=8), steer, *waiters)

    def query_random_status(self):
        self.client.status(self.rand.choice(["{a}plain", "{b}group", "{b}group"]))

    def evict_random_holder(self, verb, names, *words):
        name = self.rand.choice(names)
        if holders := self.client.status(name)[0].holders:
            fence = self.rand.choice(holders)
            self.client.call(verb, name, "--fence", str(fence), *words, fence=fence)
            self.client.status(name)

    def break_random_holder(self):
        self.evict_random_holder("break", ["{a}plain", "{b}group"])

    def stop_exclusive_holder(self):
        self.evict_random_holder("stop", ["{a}plain", "{c}latest"], "-w", f"{STOP_WAIT}s")

    def stop_shared_holder(self):
        self.evict_random_holder("stop", ["{b}group"], "-w", f"{STOP_WAIT}s")


# For each scenario: its relative frequency, and the feature of the store that it needs.
SCENARIOS = {Worker.contend_for_exclusive_lock: (10, None), Worker.contend_for_shared_lock: (10, "shares"),
             Worker.run_with_two_locks: (2, None), Worker.run_with_several_slots: (8, "shares"),
             Worker.run_latest_or_preempt: (4, "latest"), Worker.run_once_job: (8, None),
             Worker.start_cron_job_on_several_hosts: (4, None), Worker.queue_reader_behind_writer: (1, "shares"),
             Worker.kill_run_without_ttl: (3, "endless"), Worker.query_random_status: (3, None),
             Worker.break_random_holder: (3, None), Worker.stop_exclusive_holder: (2, "stop"),
             Worker.run_once_across_periods: (6, None), Worker.deploy_with_serial: (4, "serial"),
             Worker.delay_older_latest_run: (2, "login"), Worker.stop_slot_holder: (1, "stop"),
             Worker.stop_shared_holder: (2, "stop"), Worker.retry_old_once_job: (4, None),
             Worker.run_once_jobs_sharing_a_lock: (5, None), Worker.run_with_equal_serials: (1, "serial"),
             Worker.fail_deploy_and_roll_back: (1, None), Worker.pause_several_locks: (1, None),
             Worker.deploy_with_pause_unless_done: (1, "armed"), Worker.interrupt_deploy: (1, "armed"),
             Worker.steer_contended_queue: (8, "steer"), Worker.steer_own_queue: (2, "steer")}
# These scenarios are cheap, and last long enough for a fault to hit them midway. Each group has its own workers.
LONG_SCENARIOS = [{Worker.hold_lock_through_faults: (2, None),
                   Worker.run_with_nested_steps: (1, None), Worker.reenter_while_rival_tries: (1, None)},
                  {Worker.hold_share_through_faults: (3, "shares"), Worker.acquire_uncontended_lock: (1, None)},
                  {Worker.pass_lock_along_three_clients: (1, None), Worker.run_slow_once_job_twice: (1, None),
                   Worker.steer_own_queue: (1, "steer")},
                  {Worker.fail_deploy_and_roll_back: (3, None), Worker.pause_while_client_waits: (2, None),
                   Worker.pause_several_locks: (1, None), Worker.deploy_with_pause_unless_done: (3, "armed"),
                   Worker.interrupt_deploy: (3, "armed")}]


class Crowd:
    """All clients of one store. `programs` maps "new", and optionally "older", to the path of a vlock binary."""

    def __init__(self, title, record, directory, env, programs, options, features=FEATURES):
        self.title, self.record, self.env, self.programs, self.options = title, record, env, programs, options
        self.dir, self.over, self.numbers = os.path.join(directory, title), threading.Event(), itertools.count()
        self.features = features
        self.threads, self.url = [], None  # `url` is set if redis-py also uses this store
        os.mkdir(self.dir)

    @staticmethod
    def together(*functions):
        threads = [threading.Thread(target=function, daemon=True) for function in functions]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def start(self, seed, workers):
        """Starts the worker threads. Each group of long scenarios gets up to one worker for each hash tag."""
        let_children_trap_signals()
        long_workers = min(workers, len(HASH_TAGS))
        roles = workers * [(SCENARIOS, HASH_TAGS)] + [(scenarios, HASH_TAGS[i::long_workers])
                                                      for scenarios in LONG_SCENARIOS for i in range(long_workers)]
        for i, (scenarios, tags) in enumerate(roles):
            worker = Worker(self, f"{seed} {self.title} {i}", list(self.programs)[i % len(self.programs)], tags)
            self.threads.append(threading.Thread(target=worker.run_scenarios, args=(scenarios,), daemon=True))
            self.threads[-1].start()

    def join(self):
        for thread in self.threads:
            thread.join()

    def held(self):
        """Returns the names of the locks that are not free. `vlock list` omits a lock in a grace period, so this also
        tries to acquire the contended locks. It ignores the unconfirmed hand-off that a killed run with -t none may
        leave, which takes long to expire."""
        client, endless = Client(self, "new"), {it.names[0] for it in self.record.turns if it.ttl == math.inf}
        names = [it["name"] for it in client.call("list", "", "--json")[1].get("locks", [])
                 if it["held"] and not (it["name"] in endless and 0 < (it["ttl_ms"] or 0) <= NO_TTL_CLAIM_MS)]
        for name in {"{a}plain", "{b}group", "{c}latest", "{b}serial", "{c}pool"} - set(names):
            client.run([name], 0, ttl=TTL)
            names += [name] * (self.record.turns[-1].granted is None)
        return names
