#!/usr/bin/env python3
"""output.py VLOCK [RUNS]: what --keep-output costs if stdout and stderr are one pipe or socket, which cat(1) reads.

The bare job, a run without the option and a run with it take turns, with a local store. A silent job runs RUNS times
(300), and one that prints 1 GB in lines of 100 bytes runs seven times. The processor time includes that of the reader.
"""
import os
import socket
import statistics
import sys
import tempfile
import time

VLOCK = os.path.realpath(sys.argv[1])
RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 300
WAYS = {"bare": [], "run": [VLOCK, "run", "job", "--"], "--keep-output": [VLOCK, "run", "--keep-output", "job", "--"]}


def open_socket() -> tuple[int, int]:
    near, far = socket.socketpair()
    return near.detach(), far.detach()


def measure_ms(argv: list[str], open_stream) -> tuple[float, float]:
    """Returns the time by the wall clock and the processor time."""
    near, far = open_stream()
    reader = os.posix_spawnp("cat", ["cat"], os.environ, file_actions=[
        (os.POSIX_SPAWN_DUP2, near, 0), (os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)])
    began = time.perf_counter()
    job = os.posix_spawnp(argv[0], argv, os.environ, file_actions=[(os.POSIX_SPAWN_DUP2, far, fd) for fd in (1, 2)])
    os.close(near)
    os.close(far)
    ends = [os.wait4(pid, 0) for pid in (job, reader)]
    assert all(status == 0 for _, status, _ in ends), argv
    return (time.perf_counter() - began) * 1000, sum(used.ru_utime + used.ru_stime for _, _, used in ends) * 1000


def compare(title: str, job: list[str], open_stream, runs: int) -> None:
    rounds = [[measure_ms(way + job, open_stream) for way in WAYS.values()] for _ in range(runs)]
    print(title)
    for i, way in enumerate(WAYS):
        wall, processor = (statistics.median(times[i][kind] for times in rounds) for kind in (0, 1))
        ratio = statistics.median(times[i][1] / times[0][1] for times in rounds)
        print(f"  {way:14} {wall:8.2f} ms, {processor:8.2f} ms of a processor, {ratio:.2f} times that of the bare job")


with tempfile.TemporaryDirectory() as folder:
    os.environ["VLOCK_URL"] = f"local:{folder}/locks"
    with open(f"{folder}/lines", "wb") as lines:
        lines.write((b"x" * 99 + b"\n") * 100_000)
    for name, opener in ("pipe", os.pipe), ("socket", open_socket):
        compare(f"a silent job, {name}", ["true"], opener, RUNS)
        compare(f"1 GB, {name}", ["cat"] + [lines.name] * 100, opener, 7)
