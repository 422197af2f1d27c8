#!/usr/bin/env python3
"""example.py SOCKET NAME=SHA1...: runs the worked example of vlock-protocol(7), which comes on stdin.

    A> COMMAND      sent over the connection of A, with the SHA1 of the script NAME for <NAME>
    A< REPLY        what that connection must receive next, as JSON; 'push' marks a push message

A line that begins with a blank continues the one before. Times differ from run to run: numbers of
16 digits must be in the order of the page, and milliseconds left may be up to half a minute off."""
import json
import re
import shlex
import socket
import sys

import resp


class Client:
    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(60)
        self.socket.connect(path)
        self.heard = self.socket.makefile("rb")
        self.send(["HELLO", "3"])
        self.receive()

    def send(self, words):
        self.socket.sendall(resp.encode([word.encode() for word in words]))

    def receive(self):
        """What comes next, and whether it is a push message."""
        frame = resp.read(self.heard)
        return json.loads(json.dumps(frame.value, default=bytes.decode)), frame.kind == b">"


def is_like(shown, found, times):
    """Notes in `times` what stands for each time of the page."""
    if isinstance(shown, list):
        return (isinstance(found, list) and len(shown) == len(found) and
                all(is_like(s, f, times) for s, f in zip(shown, found)))
    if type(shown) is not type(found):
        return False
    if isinstance(shown, str) and re.fullmatch(r"\d{16}", shown):
        return bool(re.fullmatch(r"\d{16}", found)) and times.setdefault(shown, found) == found
    if shown == "RUN":
        return bool(re.fullmatch(r"[0-9a-f]{40}", found))
    if isinstance(shown, int) and shown >= 1000:
        return 0 < found and abs(shown - found) < 30000
    return shown == found


def main():
    path, hashes = sys.argv[1], dict(word.split("=") for word in sys.argv[2:])
    lines = re.sub(r"\n +", " ", sys.stdin.read()).splitlines()
    clients, times, replies = {}, {}, 0
    for line in lines:
        name, way, rest = line[0], line[1], line[3:]
        if name not in clients:
            clients[name] = Client(path)
        if way == ">":
            clients[name].send([re.sub(r"^<(\w+)>$", lambda script: hashes[script[1]], word)
                                for word in shlex.split(rest)])
            continue
        is_push = rest.startswith("push ")
        found = clients[name].receive()
        if found[1] != is_push or not is_like(json.loads(rest.removeprefix("push ")), found[0], times):
            sys.exit(f"the page has: {line}\nthe server:   {json.dumps(found[0])}")
        replies += 1
    in_order = [times[shown] for shown in sorted(times)]
    if in_order != sorted(set(in_order)):
        sys.exit(f"not in the order of the page: {in_order}")
    print(f"{replies} replies are as the page has them")


main()
