#!/usr/bin/env python3
"""pause.py VLOCK [RUNS]: how the time of `pause --match` and `resume --match` grows from 100 to 1,000 locks.

Prints medians of RUNS runs (7) for a directory, a server, a cluster and a quorum. Each size has a store of its own, and
the sizes take turns. Exits with 1 if a pause of 1,000 locks takes more than 12 times as long. Needs valkey-server.
BENCH_STORES names some of the stores, as in "local server".
"""
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tools"))
import rig  # noqa: E402

VLOCK = os.path.realpath(sys.argv[1])
RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 7
STORES = {"local": None, "server": lambda folder: rig.Replicated(folder, replicas=0), "cluster": rig.Cluster,
          "quorum": rig.Quorum}
SIZES, MAX_RATIO = (100, 1000), 12
COMMANDS = {"pause": ["--for", "1h"], "resume": []}


def time_command_ms(url, command, size, *selection):
    began = time.perf_counter()
    done = subprocess.run([VLOCK, command, "-u", url, *COMMANDS[command], *selection], capture_output=True, text=True)
    assert done.returncode == 0 and f"{size} of {size}" in done.stderr, done.stderr[-1000:]
    return 1000 * (time.perf_counter() - began)


def start_store(store, size, cleanup):
    """Starts a store, creates `size` locks in it, and returns its URL."""
    folder = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="vlock-bench."))
    url = f"local:{folder}"
    if STORES[store]:
        topology = STORES[store](folder)
        cleanup.callback(topology.stop)
        url = topology.url()
    for command in COMMANDS:
        time_command_ms(url, command, size, *(f"job-{number}" for number in range(size)))
    return url


def main():
    missed_goal = False
    print("| store | command | 100 locks, ms | 1,000 locks, ms | ratio |\n| --- | --- | --: | --: | --: |")
    for store in os.environ.get("BENCH_STORES", " ".join(STORES)).split():
        times = {(size, command): [] for size in SIZES for command in COMMANDS}
        with contextlib.ExitStack() as cleanup:
            urls = {size: start_store(store, size, cleanup) for size in SIZES}
            for size, command in RUNS * list(times):
                times[size, command].append(time_command_ms(urls[size], command, size, "--match", "job-*"))
        for command in COMMANDS:
            small_ms, large_ms = (statistics.median(times[size, command]) for size in SIZES)
            print(f"| {store} | {command} | {small_ms:.0f} | {large_ms:.0f} | {large_ms / small_ms:.1f} |", flush=True)
            missed_goal = missed_goal or (command == "pause" and large_ms > MAX_RATIO * small_ms)
    return missed_goal


if __name__ == "__main__":
    sys.exit(main())
