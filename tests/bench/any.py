#!/usr/bin/env python3
"""any.py VLOCK [RUNS [SECONDS]]: what `run --any` costs with 4 and 32 locks, beside a plain run and --slots.

For a directory, a server, a cluster and a quorum it prints the time of a run whose locks are free (medians of RUNS
runs, 200), and the jobs a second when twice as many clients as locks each hold for 50 ms (SECONDS for each case, 6).
The cases take turns, so that a change of the machine's load meets them all. Needs valkey-server.
BENCH_STORES names some of the stores, as in "local server".
"""
import concurrent.futures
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
RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 200
SECONDS = float(sys.argv[3]) if len(sys.argv) > 3 else 6
STORES = {"local": None, "server": lambda folder: rig.Replicated(folder, replicas=0), "cluster": rig.Cluster,
          "quorum": rig.Quorum}
SIZES, HOLD_S, TURNS = (4, 32), 0.05, 3


def table(*heads):
    print("\n| " + " | ".join(heads) + " |\n| --- |" + " --: |" * (len(heads) - 1))


def row(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def cases_of(store):
    """Returns {title: (locks, the words of each client)}. The plain runs beside a list share its locks evenly."""
    cases = {}
    for size in SIZES:
        names = [f"device-{size}-{number}" for number in range(size)]
        cases[f"plain, {size} locks"] = size, [[name] for name in 2 * names]
        if store != "quorum":  # it has no slots
            cases[f"--slots {size}"] = size, 2 * size * [["--slots", str(size), f"slots-{size}"]]
        cases[f"--any of {size}"] = size, 2 * size * [["--any", ",".join(names)]]
    return cases


def run_s(url, words, *command):
    began = time.perf_counter()
    subprocess.run([VLOCK, "run", "-q", "-u", url, *words, "--", *command], check=True)
    return time.perf_counter() - began


def contend(url, clients):
    """Returns the jobs that were done, and the seconds until the last of them had ended."""
    def work(words):
        jobs = 0
        while not jobs or time.perf_counter() < began + SECONDS / TURNS:
            run_s(url, words, "sleep", str(HOLD_S))
            jobs += 1
        return jobs

    began = time.perf_counter()
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        return sum(pool.map(work, clients)), time.perf_counter() - began


def measure(store, url):
    cases = cases_of(store)
    times, turns = {title: [] for title in cases}, {title: [] for title in cases}
    for _ in range(RUNS):
        for title, (_, clients) in cases.items():
            times[title].append(run_s(url, clients[0], "true"))
    for _ in range(TURNS):
        for title, (_, clients) in cases.items():
            turns[title].append(contend(url, clients))
    free = {title: 1000 * statistics.median(times[title]) for title in cases}
    rate = {title: sum(jobs for jobs, _ in turns[title]) / sum(span for _, span in turns[title]) for title in cases}
    table(store, "free, ms", "to plain", "to --slots", "contended, jobs a second", "to plain", "to --slots")
    for title, (size, _) in cases.items():
        bases = f"plain, {size} locks", f"--slots {size}"
        row(title, *(cell for of in (free, rate) for cell in (
            f"{of[title]:.1f}", *(f"{of[title] / of[base]:.2f}" if base in of else "" for base in bases))))


def main():
    for store in os.environ.get("BENCH_STORES", " ".join(STORES)).split():
        with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder, contextlib.ExitStack() as cleanup:
            url = f"local:{folder}"
            if STORES[store]:
                topology = STORES[store](folder)
                cleanup.callback(topology.stop)
                url = topology.url()
            measure(store, url)


if __name__ == "__main__":
    main()
