#!/usr/bin/env python3
"""repair.py VLOCK [LOCKS...]: what `vlock repair` costs on three members with 10,000 and 100,000 locks.

For each number it repairs an empty member, and then a quorum in which nothing is missing. It prints the time, the
processor time of vlock and of all servers, and vlock's peak memory. Needs valkey-server and GNU time.
"""
import json
import os
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tools"))
import rig  # noqa: E402

VLOCK = os.path.realpath(sys.argv[1])
LOCK_COUNTS = [int(word) for word in sys.argv[2:]] or [10000, 100000]
COPY_RECORD_SCRIPT = "for i = ARGV[1], ARGV[2] do redis.call('COPY', KEYS[1], '{job-' .. i .. '}:vlock:fence') end"


def fill_two_members(quorum, count):
    """The first two members get `count` copies of a job that has succeeded, and the third is empty."""
    quorum.each("FLUSHALL")
    quorum.cut_off(quorum.servers[2])
    subprocess.run([VLOCK, "run", "-u", quorum.url(), "--once", "day", "job-0", "true"], check=True)
    quorum.join(quorum.servers[2])
    for server in quorum.servers[:2]:
        for first in range(1, count, 10000):
            server.ask("EVAL", COPY_RECORD_SCRIPT, 1, "{job-0}:vlock:fence", first, min(first + 10000, count) - 1)
    time.sleep(2)  # repair reads a recently written lock twice, which would distort the time


def server_cpu_s(quorum):
    return sum(float(server.info("cpu")[f"used_cpu_{kind}"]) for server in quorum.servers for kind in ("user", "sys"))


def measure(quorum, title, count, copies):
    before = server_cpu_s(quorum)
    done = subprocess.run(["time", "-f", "%e %U %S %M", VLOCK, "repair", "--json", "-u", quorum.url()], check=True,
                          capture_output=True, text=True)
    took, user, system, peak = map(float, done.stderr.split())
    report = json.loads(done.stdout)
    if (report["locks"], report["copied"], quorum.servers[2].ask("DBSIZE")) != (count, copies, count):
        raise SystemExit(f"the repair is not complete: {done.stdout}")
    print(f"| {count:,} locks, {title} | {took:.1f} s | {user + system:.2f} s | "
          f"{server_cpu_s(quorum) - before:.1f} s | {peak / 1024:.1f} MiB |", flush=True)


def main():
    print("| three members | time | processor, vlock | processor, all servers | peak memory |\n| --- |" + " --: |" * 4)
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        quorum = rig.Quorum(folder, members=3)
        try:
            for count in LOCK_COUNTS:
                fill_two_members(quorum, count)
                measure(quorum, "one member empty", count, count)
                measure(quorum, "none missing", count, 0)
        finally:
            quorum.stop()


if __name__ == "__main__":
    main()
