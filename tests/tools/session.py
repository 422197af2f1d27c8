#!/usr/bin/env python3
"""session.py VLOCK URL WHAT [N]: what a session must bear that takes many locks. Exits 0 if it did, and
says what it saw. crowd.py has many sessions at once.

    deaf N      a program that holds N locks and reads nothing for longer than their TTL loses none
    many N      N locks are acquired over one pipe, N more wait for them; the first are released,
                and the others acquired; then their keys are deleted (on a server) and all are lost
    order N     requests for N handles, mixed at random: each is answered as a model of its handle
                says, and in the order of that handle
    bounds      a program that only writes is not read for ever: so many answers, or requests that
                wait for one, are kept; then the pipe fills up, and no request is forgotten
    prefixes    a stream of requests is cut off after each byte: nothing is left, nothing half done
"""
import os
import random
import re
import select
import subprocess
import sys
import time

LONG = 120
PATIENT = ("--connect-timeout", "10m", "--reply-timeout", "10m")  # a busy machine takes minutes for a burst


def check(holds, text):
    if not holds:
        sys.exit(text)


class Session:
    """One `vlock session`, and what it has said."""

    def __init__(self, vlock, url, *options):
        command = [vlock, "-u", url, "session", "-q", *options]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        os.set_blocking(self.process.stdin.fileno(), False)
        os.set_blocking(self.process.stdout.fileno(), False)
        self.rest = b""
        self.over = False

    def send(self, text):
        """Sends all of it, and reads meanwhile: a session that is not read stops reading, too."""
        data = memoryview(text.encode())
        while data:
            try:
                written = self.process.stdin.write(data)
            except BrokenPipeError:
                self.over = True
                return
            if written:
                data = data[written:]
            else:
                select.select([self.process.stdout], [self.process.stdin], [])
                self.read()

    def press(self, request):
        """Writes it again and again, reading nothing, until the pipe has been full for a while. How often."""
        block, written = request.encode() * 1000, 0
        while select.select([], [self.process.stdin], [], 3)[1]:
            written += self.process.stdin.write(block[written % len(request):]) or 0
        self.send(request[written % len(request):] if written % len(request) else "")
        return -(-written // len(request))

    def read(self):
        while not self.over:
            heard = self.process.stdout.read(1 << 16)
            if heard is None:
                return
            self.over = not heard
            self.rest += heard

    def lines(self):
        """What has been said since the last call, split into its six columns."""
        self.read()
        *whole, self.rest = self.rest.split(b"\n")
        return [line.decode().split(" ", 5) for line in whole]

    def wait_for(self, count, word=None):
        """Reads on until `count` lines (with `word`) have come. All lines until then."""
        seen, until, found = [], time.monotonic() + LONG, 0
        while found < count and not self.over and time.monotonic() < until:
            new = self.lines()
            seen += new
            if new:
                until = time.monotonic() + LONG
            found += sum(word in (None, line[2]) for line in new)
            if found < count:
                select.select([self.process.stdout], [], [], 1)
        check(found >= count, f"{found} lines say {word}, not {count}; the last: {seen[-3:]}")
        return seen

    def end(self):
        """Closes the pipe, and reads the last answers. The exit status."""
        self.process.stdin.close()
        while not self.over:
            select.select([self.process.stdout], [], [])
            self.read()
        return self.process.wait(LONG)

    def memory(self):
        with open(f"/proc/{self.process.pid}/status", encoding="ascii") as status:
            return int(re.search(r"VmRSS:\s+(\d+)", status.read())[1])


def deaf(begin, count):
    check(keeps_all(begin("15s"), count, 20), "a lock was lost")


def keeps_all(session, count, seconds):
    session.send("".join(f"{i} acquire deaf{i}\n" for i in range(count)))
    heard = session.wait_for(count)
    flood = "".join(f"p{i} ping\n" for i in range(3000)).encode()
    until = time.monotonic() + seconds
    while time.monotonic() < until:  # the pipe to it fills up, as it waits for its reader
        session.process.stdin.write(flood)
        time.sleep(0.05)
    status = session.end()
    words = [line[2] for line in heard + session.lines()]
    check(status in (0, 79), f"the session ended with {status}")
    return status == 0 and words.count("acquired") == count and "lost" not in words


def bounds(begin, _count):
    pipes = 2 * 65536 + 16384  # both, and what the session has read of a request that it does not begin yet
    session = begin()
    sent = session.press("p ping\n")
    check(sent * len("p 0 pong - - -\n") <= (1 << 20) + 3 * pipes, f"{sent} answers are kept")
    session.wait_for(sent, "pong")
    holder = begin()
    holder.send("1 acquire bounds\n")
    holder.wait_for(1, "acquired")
    sent = session.press("w wait bounds\n")
    check(sent <= 65536 + pipes // len("w wait bounds\n"), f"{sent} requests are kept")
    check(session.end() == 0 and holder.end() == 0, "a session failed")
    heard = len(session.lines())
    check(heard == sent, f"{heard} answers to {sent} requests")


def many(begin, count):
    held, waiting = begin(), begin()
    before = held.memory()
    held.send("".join(f"{i} acquire many{i}\n" for i in range(count)))
    held.wait_for(count, "acquired")
    print(f"{(held.memory() - before) / count:.2f} KiB for each lock that is held")
    before = waiting.memory()
    waiting.send("".join(f"{i} acquire many{i}\n" for i in range(count)) + "p ping\n")
    waiting.wait_for(1, "pong")
    held.send("".join(f"r{i} release many{i}\n" for i in range(count)))
    held.wait_for(count, "released")
    waiting.wait_for(count, "acquired")
    print(f"{(waiting.memory() - before) / count:.2f} KiB for each lock that was waited for")
    if "SOCK" in os.environ:
        subprocess.run([os.environ["CLI"], "-s", os.environ["SOCK"], "del", *(f"many{i}" for i in range(count))],
                       check=True, stdout=subprocess.DEVNULL)
        waiting.wait_for(count, "lost")
        waiting.send("".join(f"r{i} release many{i}\n" for i in range(count)))
        waiting.wait_for(count, "lost")
    check(held.end() == 0 and waiting.end() == 0, "a session failed")


class Model:
    """What the requests for one handle come to, one after another."""

    def __init__(self, handle):
        self.handle = handle
        self.held = False
        self.wanted = []  # the answers that come in order
        self.at_once = []  # an acquire of a handle that is held: it need not wait for the others

    def ask(self, id):
        verb = random.choice(["acquire -n", "extend --replace", "reacquire", "release"])
        if verb == "acquire -n" and self.held:
            self.at_once.append((id, "busy"))
        elif verb == "acquire -n":
            self.wanted.append((id, "acquired"))
            self.held = True
        elif not self.held:
            self.wanted.append((id, "unknown"))
        else:
            self.wanted.append((id, {"extend --replace": "extended", "reacquire": "reset"}.get(verb, "released")))
            self.held = verb != "release"
        return f"{id} {verb} {self.handle}{' 50m' if verb.startswith('extend') else ''}\n"

    def compare(self, heard):
        at_once = [answer for answer in heard if answer in self.at_once]
        rest = [answer for answer in heard if answer not in self.at_once]
        check(len(at_once) == len(self.at_once) and rest == self.wanted,
              f"{self.handle}: {heard}, not {self.wanted} and {self.at_once}")


def order(begin, count):
    session, heard = begin(), {}
    models = [Model(f"order{i}") for i in range(count)]
    session.send("".join(random.choice(models).ask(str(id)) for id in range(20 * count)))
    for id, _status, word, _fence, _ttl, handle in session.wait_for(20 * count):
        heard.setdefault(handle, []).append((id, word))
    for model in models:
        model.compare(heard.get(model.handle, []))
    check(session.end() == 0, "the session failed")


def prefixes(begin, _count):
    stream = "1 acquire cut\n2 extend cut 5s\n3 release cut\n4 acquire -t 9m cut\n5 cancel 4\n"
    for length in range(len(stream) + 1):
        session = begin()
        session.send(stream[:length])
        check(session.end() == 0, f"failed after {length} bytes")
        answers = sorted(line[0] for line in session.lines())
        wanted = sorted(str(n + 1) for n in range(stream[:length].count("\n")))
        check(answers == wanted, f"after {length} bytes: answers to {answers}, not {wanted}")
    session = begin()
    session.send("1 locked cut\n")
    session.wait_for(1, "no")
    session.end()


if __name__ == "__main__":
    globals()[sys.argv[3]](lambda ttl="1h": Session(*sys.argv[1:3], "-t", ttl, *PATIENT),
                           int(sys.argv[4]) if len(sys.argv) > 4 else 0)
