#!/usr/bin/env python3
"""nameserver.py ADDRESS DIRECTORY: a name server on UDP port 53 of ADDRESS, for tests.

DIRECTORY/zone says what it answers, read anew for each question: lines `NAME ADDRESS...`, with IPv4
and IPv6 addresses, `NAME servfail`, or `NAME silence`. A name that is not there does not exist.
With `after=SECONDS` behind the name, the answer is sent that much later.
With `fails=COUNT` behind the name, so many questions of each type get SERVFAIL first.
DIRECTORY/asked gets a line `NAME TYPE` for each question; DIRECTORY/ready says that it listens.
"""
import collections
import ipaddress
import os
import socket
import struct
import sys
import threading

A, AAAA = 1, 28


def question(packet):
    """The name and type asked for, and where the question ends."""
    at, labels = 12, []
    while packet[at]:
        labels.append(packet[at + 1:at + 1 + packet[at]].decode())
        at += 1 + packet[at]
    return ".".join(labels), struct.unpack("!H", packet[at + 1:at + 3])[0], at + 5


def zone(directory):
    with open(os.path.join(directory, "zone")) as lines:
        return {words[0]: words[1:] for words in map(str.split, lines) if words}


def answer(packet, known):
    """The reply; None: there is none."""
    name, kind, end = question(packet)
    values = known.get(name)
    if values == ["silence"]:
        return None
    code, records = (3 if values is None else 0), b""
    if values == ["servfail"]:
        code, values = 2, []
    count = 0
    for address in map(ipaddress.ip_address, values or []):
        if kind == (A if address.version == 4 else AAAA):
            records += struct.pack("!HHHIH", 0xC00C, kind, 1, 0, len(address.packed))
            records += address.packed
            count += 1
    return packet[:2] + struct.pack("!HHHHH", 0x8180 | code, 1, count, 0, 0) + packet[12:end] + records


def main():
    address, directory = sys.argv[1:]
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((address, 53))
    seen = collections.Counter()
    with open(os.path.join(directory, "asked"), "w", buffering=1) as asked:
        open(os.path.join(directory, "ready"), "w").close()
        while True:
            packet, client = server.recvfrom(2048)
            name, kind, _ = question(packet)
            asked.write(f"{name} {kind}\n")
            known = zone(directory)
            seen[name, kind] += 1
            if known.get(name) and known[name][0].startswith("fails="):
                has_recovered = seen[name, kind] > int(known[name].pop(0)[len("fails="):])
                known[name] = known[name] if has_recovered else ["servfail"]
            is_late = known.get(name) and known[name][0].startswith("after=")
            delay_s = float(known[name].pop(0)[len("after="):]) if is_late else 0
            reply = answer(packet, known)
            if reply:
                threading.Timer(delay_s, server.sendto, (reply, client)).start()


main()
