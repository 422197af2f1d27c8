#!/usr/bin/env python3
"""shared.py VLOCK [KEYS [NAMES]]: measures what vlock costs a server that it shares with an application.

It prints the server's processor time and keyspace misses for one `list` among KEYS other keys (1000000), and what
each of NAMES names (1000) leaves behind after one run. Needs valkey-server.
"""
import os
import re
import statistics
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tools"))
import rig  # noqa: E402

VLOCK = os.path.realpath(sys.argv[1])
KEYS = int(sys.argv[2]) if len(sys.argv) > 2 else 1000000
NAMES = int(sys.argv[3]) if len(sys.argv) > 3 else 1000


def vlock(url, *words):
    return subprocess.check_output([VLOCK, "-q", "-u", url, *words], text=True)


def counter(server, pattern):
    """The sum of the fields of INFO whose names match."""
    return sum(map(float, re.findall(rf"^{pattern}:(\S+)", server.ask("INFO"), re.M)))


def measure_list(title, url, server, *pattern):
    fields, rounds = ("used_cpu_(?:sys|user)", "keyspace_misses"), []
    for _ in range(3):
        before = [counter(server, field) for field in fields]
        vlock(url, "list", "--runs", "--openmetrics", *pattern)
        rounds.append([counter(server, field) - was for field, was in zip(fields, before)])
    seconds, misses = map(statistics.median, zip(*rounds))
    print(f"one list {title}: {seconds:.3f} s of the server's processor, {misses:.0f} keyspace misses", flush=True)


def measure(url, server):
    vlock(url, "run", "backup", "true")
    before = counter(server, "used_memory")
    for number in range(NAMES):
        vlock(url, "run", f"order-{number}", "true")
    size = (counter(server, "used_memory") - before) / NAMES
    series = vlock(url, "list", "--runs", "--openmetrics").count('name="order-') / NAMES
    print(f"each name: {size:.0f} bytes, {series:.0f} series")
    server.ask("FLUSHALL")
    for first in range(0, KEYS, 10000):
        server.ask("EVAL", "for i = ARGV[1], ARGV[1] + 9999 do redis.call('SET', 'cache:' .. i, 'x') end", 0, first)
    for database in url, f"{url}/1":
        vlock(database, "run", "backup", "true")
    measure_list(f"among {KEYS} keys", url, server)
    measure_list("with a pattern", url, server, "back*")
    measure_list("in a database of its own", f"{url}/1", server)


with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
    topology = rig.Replicated(folder, replicas=0)
    try:
        measure(topology.url(), topology.primary())
    finally:
        topology.stop()
