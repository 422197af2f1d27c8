"""losses.py - plays a table of tests/server/losses.bats, which explains its rows.

    losses.py SERVER-PROGRAM waiters|holders <TABLE

Holders and waiters are real vlocks. A waiter is frozen, except while this tool relays one acquire of it to the
server, and so is a holder that renews. So the row alone decides in which order things happen. No verdict depends on
speed: leases are whole hours, and a short pause is made to last until the row ends it.

Prints each case that fails, and the number of cases. Works in the current directory.
"""
import itertools
import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import time

import resp

HOUR_MS = 3600000
SLACK_MS = HOUR_MS // 3  # no test runs for longer
BACK_MS = 2000  # the longest of the short pauses
HOURS = {"H": 2, "E": 1, "X": 1, "Y": 1, "F": 1, "R": 1, "Q": 1, "P": 5}
GROUP, YES, TWIN_KEYS = b"vlock:shared:", 1, 7
PATIENT = ["--connect-timeout", "1h", "--reply-timeout", "1h"]
MORTAL = ["setpriv", "--pdeathsig", "KILL"]


class Failure(Exception):
    pass


def now_ms():
    return int(time.time() * 1000)


def in_hours(end_ms):
    return "forever" if end_ms == float("inf") else f"{round((end_ms - now_ms()) / HOUR_MS)}h"


def await_next_second():
    time.sleep(1.01 - time.time() % 1)


def freeze(process):
    process.send_signal(signal.SIGSTOP)
    if process.returncode is None:
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


class Link:
    """A connection to a server."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(path)
        self.stream = self.socket.makefile("rb")

    def __call__(self, *words):
        self.socket.sendall(resp.encode([word if isinstance(word, bytes) else str(word).encode() for word in words]))
        reply = resp.read(self.stream)
        if reply.kind == b"-":
            raise Failure(f"{words[0]}: {reply.value.decode()}")
        return reply.value

    def close(self):
        """Returns when the server knows that this client has gone."""
        self.socket.shutdown(socket.SHUT_WR)
        self.stream.read()
        self.socket.close()


class Server:
    def __init__(self, program, name):
        self.path = os.path.abspath(name)
        self.command = [*MORTAL, program, "--port", "0", "--unixsocket", self.path, "--save", "",
                        "--dbfilename", f"{name}.rdb"]
        self.start()

    def start(self):
        self.process = subprocess.Popen(self.command, stdout=subprocess.DEVNULL)
        while self.process.poll() is None:
            try:
                self.call = Link(self.path)
                self.call("DBSIZE")
                return
            except (OSError, Failure):  # it does not listen yet, or is loading
                time.sleep(0.01)
        sys.exit("the server does not start")

    def stop(self):
        self.process.kill()
        self.process.wait()

    def restart(self):
        self.call("SAVE")
        self.stop()
        self.start()


class Waiter:
    """A vlock that waits, and reaches a server only through ask()."""

    def __init__(self, name, key, options):
        self.listener = socket.create_server(("127.0.0.1", 0))
        url = f"redis://127.0.0.1:{self.listener.getsockname()[1]}"
        self.process = subprocess.Popen(
            [*MORTAL, os.environ["VLOCK_BIN"], "acquire", "-vv", "-w", "9h", "-t", "4h", "--token", name, *PATIENT,
             *options, key], env={**os.environ, "VLOCK_URL": url}, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        self.knows = {}  # of each holder that it has heard of, the end of the lease

    def ask(self, server, is_lost):
        """Relays a new connection until an acquire is answered. Returns true if that has granted the lock."""
        self.process.send_signal(signal.SIGCONT)
        while not select.select([self.listener], [], [], 0.1)[0]:
            if self.process.poll() is not None:
                raise Failure(f"the waiter has ended too early, with status {self.process.returncode}")
        client, link = self.listener.accept()[0], Link(server.path)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with client, client.makefile("rb") as requests:
            answer = None
            while not answer:
                answer = self.relay(resp.read(requests), link, client, is_lost)
            freeze(self.process)
        link.close()
        return answer[0] == YES

    def relay(self, request, link, client, is_lost):
        """Returns the script's answer, unless vlock asks again at once: to join the queue, or with the twin."""
        link.socket.sendall(request.raw)
        reply = resp.read(link.stream)
        while reply.kind == b">" and reply.value[0] != b"ssubscribe":  # a waiter learns from answers alone
            reply = resp.read(link.stream)
        is_answer = request.value[0].startswith(b"EVAL") and reply.kind == b"*"
        if reply.kind == b"-" and request.value[0] == b"EVAL":
            raise Failure(reply.value.decode())
        is_last = is_answer and self.is_last(request.value, reply.value)
        if not (is_last and is_lost):
            client.sendall(reply.raw)
            if is_answer and not any(b"< acquire: verdict" in line for line in self.process.stderr):
                raise Failure("the waiter has ended without reading the answer")
        return reply.value if is_last else None

    @staticmethod
    def is_last(request, answer):
        keys = int(request[2])
        joins, lacks_twin = b"bell" in request[3 + keys + 3], keys < TWIN_KEYS and answer[3].startswith(GROUP)
        return answer[0] == YES or joins and not lacks_twin

    def end(self):
        self.process.kill()
        self.process.communicate()
        self.listener.close()


class Unbuffered:
    """Reads no more from a socket than it is asked for, so select() tells whether more has come."""

    def __init__(self, link):
        self.link = link

    def read(self, count):
        return self.link.recv(count, socket.MSG_WAITALL)

    def readline(self):
        line = b""
        while not line.endswith(b"\n") and (byte := self.read(1)):
            line += byte
        return line


class Holder:
    """A session with one lock, which reaches a server only through talk(). It renews when a connection has ended."""

    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.talker, its = socket.socketpair()
        with its:
            self.process = subprocess.Popen(
                [*MORTAL, os.environ["VLOCK_BIN"], "session", "-vv", "--json", *PATIENT], stdin=its, stdout=its,
                stderr=its, env={**os.environ, "VLOCK_URL": f"redis://127.0.0.1:{self.listener.getsockname()[1]}"})
        self.reclaim = None  # the last request that has reclaimed the lock
        self.is_asked = self.has_reclaimed = False

    def tell(self, *words):
        """If the answer to the last request was lost, the session is still busy with that one."""
        if not self.is_asked:
            self.talker.sendall(" ".join(["1", *words]).encode() + b"\n")
        self.is_asked = True

    def talk(self, server, loses=None):
        """Relays a new connection until the session has answered or renewed, and returns its word for that.
        Returns None as soon as the script `loses` says YES, which the session does not hear."""
        self.process.send_signal(signal.SIGCONT)
        link, client, word, self.has_reclaimed = Link(server.path), None, None, False
        while not word:
            ready = select.select([self.talker, client or self.listener], [], [])[0]
            if select.select([self.talker], [], [], 0)[0]:  # first, so that no request follows the last word
                word = self.hear(Unbuffered(self.talker).readline().decode())
            elif self.listener in ready:
                client = self.listener.accept()[0]
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            elif not self.relay(resp.read(Unbuffered(client)), link, client, loses):
                break
        freeze(self.process)
        link.close()
        if client:
            client.close()
        return word

    def hear(self, line):
        if not line:
            raise Failure("the session has ended")
        if not self.is_asked and re.search(rf"< renew\b.*: verdict {YES},", line):
            return "reclaimed" if self.has_reclaimed else "kept"
        said = json.loads(line) if line.startswith("{") else {}
        if "id" in said:
            self.is_asked = False
            return said["word"]
        return not self.is_asked and said.get("event") == "lost" and "lost"

    def relay(self, request, link, client, loses):
        """Returns false if the answer is lost."""
        link.socket.sendall(request.raw)
        while (reply := resp.read(link.stream)).kind == b">":  # a holder learns from answers alone
            pass
        if reply.kind == b"-" and request.value[0] == b"EVAL":
            raise Failure(reply.value.decode())
        if request.value[0].startswith(b"EVAL") and reply.kind == b"*" and reply.value[0] == YES:
            if (script := self.script_of(request.value)) == "reclaim":
                self.reclaim, self.has_reclaimed = request.value, True
            if script == loses:
                return False
        client.sendall(reply.raw)
        return True

    @staticmethod
    def script_of(request):
        """A renewal is the only script of a holder that does not declare the queue."""
        if any(word.startswith(b"had=") for word in request):
            return "reclaim"
        return "release" if any(word.endswith(b":vlock:queue") for word in request) else "renew"

    def end(self):
        self.process.kill()
        self.process.wait()
        self.talker.close()
        self.listener.close()


class Case:
    """One row with one kind of holder, on a lock of its own."""
    KINDS = ("vlock", "foreign", "share")
    ORDERS = ("H W", ("restart", "failover", "lost-reply", "lost-grant"), "W")  # every order needs a row
    AT_ONCE = 48

    def __init__(self, key, events, kind, wanted, servers):
        self.key, self.events, self.kind, self.wanted = key, events, kind, wanted
        self.unused = list(servers)
        self.server = self.unused.pop()
        self.fence, self.waiting, self.shares = (f"{{{key}}}:vlock:{part}" for part in ("fence", "waiters", "shares"))
        self.options = ["--slots", "2"] if kind == "share" else []
        self.waiter_options = list(self.options)
        self.waiters, self.before = {}, {}
        self.relies = {}  # of each holder, the end of the lease that it was given
        self.short_end, self.verdict, self.breach = None, None, None

    @staticmethod
    def restart(servers):
        for server in servers:
            server.restart()

    def call(self, *words):
        return self.server.call(*words)

    def vlock(self, command, holder, *words):
        done = subprocess.run([os.environ["VLOCK_BIN"], command, "--token", holder, *PATIENT, self.key, *words],
                              env={**os.environ, "VLOCK_URL": f"unix://{self.server.path}"}, capture_output=True)
        if done.returncode:
            raise Failure(f"{command} of {holder}: status {done.returncode}: {done.stderr.decode()}")

    # What the server has.

    def field(self, name):
        return int(self.call("HGET", self.fence, name) or 0)

    def leases(self):
        """Returns the end of each holder's lease."""
        value = self.call("GET", self.key)
        if value and value.startswith(GROUP):
            found = self.call("ZRANGE", self.shares, 0, -1, "WITHSCORES")
            return {token.decode(): float(end) for token, end in zip(found[::2], found[1::2])}
        end_ms = self.call("PEXPIRETIME", self.key)
        return {value.decode(): float("inf") if end_ms == -1 else end_ms} if value else {}

    def copy(self):
        keys = [self.key, *self.call("KEYS", f"{{{self.key}}}:*")]
        return [(key, max(self.call("PEXPIRETIME", key), 0), self.call("DUMP", key)) for key in keys]

    def move(self, copy):
        """A server on which this lock has never been takes over, with this state of it."""
        self.server = self.unused.pop()
        for key, end_ms, value in copy:
            if value:
                self.call("RESTORE", key, end_ms, value, "ABSTTL")

    # Holders.

    def is_foreign(self, holder):
        return holder == "F" or holder == "H" and self.kind == "foreign"

    def options_of(self, holder):
        return ["--shared"] if holder in "RQ" else self.options

    def take(self, holder):
        if self.is_foreign(holder):
            self.call("SET", self.key, holder, "NX", "PX", HOURS[holder] * HOUR_MS)
        else:
            self.vlock("acquire", holder, "-n", "-t", f"{HOURS[holder]}h", *self.options_of(holder))
        if holder != "P":  # a waiter may have a share beside it
            self.relies[holder] = self.leases()[holder]

    def release(self, holder):
        if self.is_foreign(holder):
            self.call("DEL", self.key)
        else:
            self.vlock("release", holder)
        self.relies.pop(holder, None)

    def set_lease(self, hours):
        if self.is_foreign("H"):
            self.call("PEXPIRE", self.key, hours * HOUR_MS)
        else:
            self.vlock("extend", "H", f"{hours}h", "--replace")
        self.relies["H"] = self.leases()["H"]

    def hand_off(self):
        line, = self.call("HVALS", self.waiting)
        bell = Link(self.server.path)
        bell("SSUBSCRIBE", b"vlock:bell:" + line.split()[3])
        self.release("H")
        bell.close()
        self.call("SET", self.key, line.split()[5], "PX", HOUR_MS)  # the claim would last for two seconds

    # Time.

    def reach(self, end_ms):
        """The holders whose leases end by then rely on them no more."""
        self.relies = {holder: end for holder, end in self.relies.items() if end > end_ms + SLACK_MS}

    def expire(self):
        self.reach(self.leases()["H"])
        self.lapse()

    def lapse(self):
        if self.kind == "share":
            self.call("ZADD", self.shares, 1, "H")
        else:
            self.call("DEL", self.key)

    def end_pause(self):
        self.reach(self.field("grace"))
        self.call("HSET", self.fence, "pause", 1, "grace", 1)

    # Waiters.

    def ask(self, name, is_lost=False):
        if name not in self.waiters:
            self.waiters[name] = Waiter(name, self.key, self.waiter_options)
        waiter, began_ms = self.waiters[name], now_ms()
        is_granted = waiter.ask(self.server, is_lost)
        pause, leases = self.field("pause"), self.leases()
        if is_granted:
            self.verdict = "granted"
        elif pause <= began_ms:
            self.verdict = f"held {in_hours(min(leases.values()))}" if leases else "refused without a reason"
        elif self.field("grace") == pause:
            self.verdict = f"grace {in_hours(pause)}"
        elif pause == self.short_end or pause <= now_ms() + BACK_MS:
            self.verdict, self.short_end = "short", now_ms() + SLACK_MS
            self.call("HSET", self.fence, "pause", self.short_end)
        else:
            self.verdict = f"an unmarked pause of {in_hours(pause)}"
        # Only a pause and the holder's own lease count: any other holder may release the lock at once.
        for holder, end_ms in waiter.knows.items():
            kept_out_ms = 0 if is_granted else max(pause, leases.get(holder, 0))
            if holder in self.relies and kept_out_ms + SLACK_MS < min(end_ms, self.relies[holder]):
                self.breach = f"{name} can get the lock while {holder} relies on a lease that {name} knew of"
        for holder, end_ms in {} if is_lost else leases.items():
            waiter.knows[holder] = max(end_ms, waiter.knows.get(holder, 0))

    def keep_copy(self, event):
        change = "release" if event.endswith("release") else {"H": "grant", "extend": "extend"}.get(event)
        if change and change not in self.before and f"lost-{change}" in self.events:
            self.before[change] = self.copy()

    def happen(self, event):
        if event in HOURS:
            return self.take(event)
        if event.endswith("-release") and event[0] in HOURS:
            return self.release(event[0])
        return {
            "W": lambda: self.ask("W"),
            "V": lambda: self.ask("V"),
            "lost-reply": lambda: self.ask("W", is_lost=True),
            "failover": lambda: self.move(self.copy()),
            "lost-grant": lambda: self.move(self.before.get("grant", [])),
            "lost-extend": lambda: self.move(self.before["extend"]),
            "lost-release": lambda: self.move(self.before["release"]),
            "release": lambda: self.release("H"),
            "extend": lambda: self.set_lease(3),
            "shorten": lambda: self.set_lease(1),
            "persist": lambda: self.call("PERSIST", self.key),
            "hand-off": self.hand_off,
            "expire": self.expire,
            "later": self.end_pause,
            "adopt": lambda: self.call("HSET", self.fence, "adopted", self.call("HINCRBY", self.fence, "fence", 9)),
            "sharers": lambda: self.waiter_options.extend(["--slots", "2"]),
            "replicas": lambda: self.waiter_options.extend(["--min-replicas", "1"]),
        }[event]()

    def play(self, failures):
        """A generator, which yields whenever it needs the servers restarted."""
        try:
            for event in ["P"] * (self.kind == "share") + self.events:
                if event == "restart":
                    yield True
                else:
                    self.keep_copy(event)
                    self.happen(event)
            found = self.verdict + (" UNSAFE" if self.breach else "")
            if found != self.wanted:
                raise Failure(f"wanted {self.wanted}, found {found}" + (f": {self.breach}" if self.breach else ""))
        except (Failure, OSError, EOFError, KeyError) as error:
            why = error if isinstance(error, Failure) else f"at {event}: {error!r}"
            failures.append(f"row '{' '.join(self.events)}', column {self.kind}: {why}")
        finally:
            self.end()

    def end(self):
        for waiter in self.waiters.values():
            waiter.end()


class RenewingCase(Case):
    """A row of the second table, in which H, P, Q and Y renew."""
    KINDS = ("vlock", "share")
    ORDERS = ("H", ("restart", "failover", "renew!", "lost-grant"), "renew")
    AT_ONCE = 150

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.sharers = f"{{{self.key}}}:vlock:sharers"
        self.holders, self.words = {}, []
        self.grants = {}  # of each holder, the fence and the slot that it was given
        self.ended = {}   # of each holder that must not go on, the reason

    @staticmethod
    def restart(servers):
        """A server tells its start in whole seconds, and a reclaim compares that with fences. So no grant may
        happen in the second of a start."""
        await_next_second()
        Case.restart(servers)
        await_next_second()

    def grant_of(self, holder):
        """Returns the fence and the slot that the server has for a holder. The whole lock has the slot None."""
        if self.call("GET", self.key).startswith(GROUP):
            return tuple(map(int, self.call("HGET", self.sharers, f"@{holder}").split()[2:4]))
        return self.field("fence"), None

    def note_grant(self, holder):
        fence, slot = self.grant_of(holder)
        if not self.is_foreign(holder) and any(fence <= earlier for earlier, _ in self.grants.values()):
            self.breach = f"the fence of {holder} is not the greatest"
        for other, (_, its) in self.grants.items():
            if None in (its, slot) or its == slot > 0:
                self.ended.setdefault(other, f"{holder} has had the lock")
        self.grants[holder] = fence, slot

    def take(self, holder):
        if holder in "HPQY":
            it = self.holders[holder] = Holder()
            it.tell("acquire", "-n", "-t", f"{HOURS[holder]}h", "--token", holder, *self.options_of(holder), self.key)
            if (word := it.talk(self.server)) != "acquired":
                raise Failure(f"acquire of {holder}: {word}")
            self.relies[holder] = self.leases()[holder]
        else:
            super().take(holder)
        self.note_grant(holder)

    def release(self, holder, loses=None):
        if holder not in self.holders:
            return super().release(holder)
        self.relies.pop(holder, None)
        self.ended[holder] = "it has released the lock"
        self.holders[holder].tell("release", self.key)
        self.talk(holder, loses)

    def talk(self, holder, loses=None):
        word = self.spare_others(holder, lambda: self.holders[holder].talk(self.server, loses))
        self.words += [word] if word else []
        if word == "lost":
            self.relies.pop(holder, None)
        if word not in ("kept", "reclaimed"):
            return
        self.relies[holder] = self.leases()[holder]
        if self.grant_of(holder) != self.grants[holder] or in_hours(self.relies[holder]) != f"{HOURS[holder]}h":
            raise Failure(f"{holder} goes on with another fence, slot or lease")
        if holder in self.ended:
            self.breach = f"{holder} goes on although {self.ended[holder]}"

    def spare_others(self, holder, request):
        """No request of a holder may lower the fence, or end a grant on which another client rightly relies."""
        fence, others = self.field("fence"), (self.leases().keys() & self.relies.keys()) - {holder, *self.ended}
        others -= {it for it, end_ms in self.leases().items() if end_ms < now_ms()}
        answer = request()
        if self.field("fence") < fence or others - self.leases().keys():
            raise Failure(f"{holder} has lowered the fence, or has replaced another holder")
        return answer

    def repeat_reclaim(self):
        """A copy arrives that the network has held back."""
        if not self.holders["H"].reclaim:
            raise Failure("H has not reclaimed")
        before = self.leases()
        self.spare_others("H", lambda: self.call(*self.holders["H"].reclaim))
        self.words.append("ignored" if self.leases() == before else "revived")

    def evict(self, verb, holder):
        """A stop exits with 75 while its holder has not ended."""
        done = subprocess.run([os.environ["VLOCK_BIN"], verb, "--fence", str(self.grants[holder][0]), *PATIENT,
                               *["-w", "0"] * (verb == "stop"), self.key],
                              env={**os.environ, "VLOCK_URL": f"unix://{self.server.path}"}, capture_output=True)
        if done.returncode != {"break": 0, "stop": 75}[verb]:
            raise Failure(f"{verb}: status {done.returncode}: {done.stderr.decode()}")
        self.relies.pop(holder, None)
        self.ended[holder] = f"of a {verb}"

    def unconfirm(self, holder):
        """Leaves what a snapshot has of a hand-off whose claim has run out. The first sharer's is the whole lock."""
        if len(self.leases()) > 1:
            row = self.call("HGET", self.sharers, f"@{holder}")
            self.call("HSET", self.sharers, f"@{holder}", row.replace(b" h ", b" c "))
            return self.call("ZADD", self.shares, 1, holder)
        self.call("DEL", self.key, self.shares, self.sharers)
        self.call("HDEL", self.fence, "who1", "who2")
        self.call("HSET", self.fence, "fence", self.grants[holder][0], "claim", 1)

    def delete(self, *keys):
        self.call("DEL", *keys)
        self.ended.update({holder: "of a DEL" for holder in self.grants})

    def ask(self, name, is_lost=False):
        is_first = name not in self.waiters
        if is_first and name == "N":
            self.waiters[name] = Waiter(name, self.key, [*self.waiter_options, "--restart-grace", "1h"])
        super().ask(name, is_lost)
        if not (is_first and self.verdict == "held 2h"):
            self.words.append(self.verdict)
        if self.verdict == "granted":
            self.note_grant(name)

    def happen(self, event):
        holder, deed = re.fullmatch(r"(?:([A-Z])-)?(.*)", event).groups("H")
        loses = deed[:-1] if deed.endswith("!") else None
        if deed in ("renew", "renew!", "reclaim!"):
            self.talk(holder, loses)
        elif deed in ("break", "stop"):
            self.evict(deed, holder)
        else:
            {
                "release!": lambda: self.release(holder, loses),
                "late-reclaim": self.repeat_reclaim,
                "N": lambda: self.ask("N"),
                "empty": lambda: self.move([]),
                "lapse": self.lapse,
                "unconfirmed": lambda: self.unconfirm(holder),
                "lapse-all": lambda: self.call("DEL", self.key, self.shares, self.sharers),
                "DEL": lambda: self.delete(self.key),
                "FLUSHDB": lambda: self.delete(*(key for key, _, _ in self.copy())),
            }.get(deed, lambda: Case.happen(self, event))()
        self.verdict = ", ".join(self.words)

    def end(self):
        super().end()
        for holder in self.holders.values():
            holder.end()


def read_table(text, kinds):
    """Returns the events and the verdicts of each row."""
    rows = [[cell.strip() for cell in line.split("|")] for line in text.splitlines() if line and line[0] != "#"]
    return [(events.split(), dict(zip(kinds, verdicts, strict=True))) for events, *verdicts in rows]


def missing_orders(rows, first, faults, last):
    whole = [events for events, verdicts in rows if "-" not in verdicts.values()]
    orders = ([*first.split(), *order, last] for order in itertools.permutations(faults))
    return [f"row '{' '.join(order)}' is missing, or lacks a verdict" for order in orders if order not in whole]


def play_all(rows, case, program):
    """Returns the number of cases, and the failures. Cases share their restarts, which cost the most."""
    servers = [Server(program, f"server{number}") for number in range(3)]
    await_next_second()
    cells = [(events, *cell) for events, verdicts in rows for cell in verdicts.items() if cell[1] != "-"]
    failures = []
    games = [case(f"lock{number}", *cell, servers).play(failures) for number, cell in enumerate(cells)]
    playing = []
    while games or playing:
        playing = [game for game in playing if next(game, False)]
        while games and len(playing) < case.AT_ONCE:
            game = games.pop(0)
            playing += [game] * next(game, False)
        if playing:
            case.restart(servers)
    for server in servers:
        server.stop()
    return len(cells), failures


def main():
    case = {"waiters": Case, "holders": RenewingCase}[sys.argv[2]]
    rows = read_table(sys.stdin.read(), case.KINDS)
    count, failures = play_all(rows, case, sys.argv[1])
    failures += missing_orders(rows, *case.ORDERS)
    print(*failures, f"{len(rows)} rows, {count} cases, {len(failures)} failures", sep="\n")
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
