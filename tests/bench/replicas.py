#!/usr/bin/env python3
"""replicas.py VLOCK [RUNS]: what the default wait for replicas costs a run, as a ratio to min-replicas = 0.

It times `vlock run NAME true` with both settings in turn, RUNS times each (300), and prints the medians. It also
prints the round trips before CMD starts. Needs valkey-server and strace.
"""
import os
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tools"))
import rig  # noqa: E402
import trips  # noqa: E402

VLOCK = os.path.realpath(sys.argv[1])
RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 300
SETTINGS = [[], ["--min-replicas=0"]]


def time_run_ms(url, options):
    began = time.perf_counter()
    subprocess.run([VLOCK, "-u", url, "run", *options, "job", "true"], check=True)
    return 1000 * (time.perf_counter() - began)


def measure(title, kind):
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        topology = kind(folder)
        try:
            primary = topology.primary("job")
            url = topology.cluster_url(primary) if kind is rig.Cluster else topology.url()
            time_run_ms(url, [])  # waits for the restart grace, and loads the scripts
            rig.wait_until(lambda: ",offset=0," not in primary.ask("INFO", "replication"), "the replicas are in sync")
            rounds = [[time_run_ms(url, options) for options in SETTINGS] for _ in range(RUNS)]
            counts = [trips.measure(VLOCK, "-u", url, *options, "job")[1] for options in SETTINGS]
        finally:
            topology.stop()
    default_ms, off_ms = map(statistics.median, zip(*rounds))
    ratio = default_ms / off_ms
    print(f"| {title} | {default_ms:.2f} ms | {off_ms:.2f} ms | {ratio:.2f} | {counts[0]} | {counts[1]} |")


print("| a run | default | min-replicas = 0 | ratio | round trips | with min-replicas = 0 |\n| --- |" + " --: |" * 5)
measure("one server, two replicas", rig.Replicated)
measure("a cluster, one replica for each shard", rig.Cluster)
measure("three Sentinels, two replicas", rig.Sentinel)
