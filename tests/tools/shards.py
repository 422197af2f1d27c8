#!/usr/bin/env python3
"""A proxy as providers have them: it knows neither HELLO nor RESP3, and has one or more shards.

    shards.py SOCKET [--hide PATTERN] [--only COMMAND,...] [--close] SHARD_SOCKET...

A script goes to the shard of its first key, another command to that of its first argument, and AUTH
to all. --hide takes the lines that begin with PATTERN out of the answer to INFO. With --only all
other commands are unknown. With --close an unknown command ends the connection.
SOCKET exists when the proxy is ready.
"""
import argparse
import binascii
import os
import re
import socket
import socketserver

import resp

parser = argparse.ArgumentParser()
parser.add_argument("socket")
parser.add_argument("--hide")
parser.add_argument("--only")
parser.add_argument("--close", action="store_true")
parser.add_argument("shards", nargs="+")
OPTIONS = parser.parse_intermixed_args()


def shard_of(words):
    keys = words[3:] if words[0].startswith(b"EVAL") else words[1:]
    key = keys[0] if keys else b""
    tag = re.match(rb"[^{]*\{([^}]+)\}", key)
    return binascii.crc_hqx(tag[1] if tag else key, 0) % len(OPTIONS.shards)


class Client(socketserver.StreamRequestHandler):
    def ask(self, shard, raw):
        self.links[shard].write(raw)
        self.links[shard].flush()
        return resp.read(self.links[shard])

    def answer(self, raw, words):
        command = words[0].decode()
        if command in ("HELLO", "SUBSCRIBE") or (
                OPTIONS.only and command not in OPTIONS.only.split(",")):
            if OPTIONS.close:
                raise EOFError
            return b"-ERR unknown command\r\n"
        if command == "AUTH":
            return [self.ask(shard, raw).raw for shard in range(len(self.links))][0]
        reply, kind, text = self.ask(shard_of(words), raw)
        if command != "INFO" or not OPTIONS.hide or kind != b"$":
            return reply
        body = re.sub(b"(?m)^(%s).*\n" % OPTIONS.hide.encode(), b"", text)
        return b"$%d\r\n%s\r\n" % (len(body), body)

    def handle(self):
        self.links = []
        for path in OPTIONS.shards:
            with socket.socket(socket.AF_UNIX) as link:
                link.connect(path)
                self.links.append(link.makefile("rwb"))
        try:
            while True:
                raw, _, words = resp.read(self.rfile)
                self.wfile.write(self.answer(raw, words))
        except (EOFError, OSError):
            pass


server = socketserver.ThreadingUnixStreamServer(OPTIONS.socket + ".new", Client)
os.rename(OPTIONS.socket + ".new", OPTIONS.socket)
server.serve_forever()
