#!/usr/bin/env python3
"""any.py VLOCK [RUNS [SECONDS]]: what `run --any` costs with 4 and 32 locks, beside a plain run and --slots.

For a directory, a server, a cluster and a quorum it prints the time of a run whose locks are free (medians of RUNS
runs, default 200), and the jobs a second when twice as many clients as locks each hold for 50 ms
(SECONDS for each case, default 6).
The cases alternate, so that a change in the machine's load affects them equally. Needs valkey-server.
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
SIZES, HOLD_SECONDS, ROUNDS = (4, 32), 0.05, 3


def print_table_header(*headings):
    print("\n| " + " | ".join(headings) + " |\n| --- |" + " --: |" * (len(headings) - 1))


def print_row(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def benchmark_cases(store):
    """Returns {title: (number of locks, arguments of each client)}. Plain runs are spread evenly over the locks."""
    cases = {}
    for size in SIZES:
        names = [f"device-{size}-{number}" for number in range(size)]
        cases[f"plain, {size} locks"] = size, [[name] for name in 2 * names]
        if store != "quorum":  # a quorum does not support --slots
            cases[f"--slots {size}"] = size, 2 * size * [["--slots", str(size), f"slots-{size}"]]
        cases[f"--any of {size}"] = size, 2 * size * [["--any", ",".join(names)]]
    return cases


def time_run_seconds(url, arguments, *command):
    began = time.perf_counter()
    subprocess.run([VLOCK, "run", "-q", "-u", url, *arguments, "--", *command], check=True)
    return time.perf_counter() - began


def measure_contention(url, clients):
    """Returns the jobs that were done, and the seconds until the last of them had ended."""
    def run_jobs(arguments):
        jobs = 0
        while not jobs or time.perf_counter() < began + SECONDS / ROUNDS:
            time_run_seconds(url, arguments, "sleep", str(HOLD_SECONDS))
            jobs += 1
        return jobs

    began = time.perf_counter()
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        return sum(pool.map(run_jobs, clients)), time.perf_counter() - began


def measure(store, url):
    cases = benchmark_cases(store)
    times, contended = {title: [] for title in cases}, {title: [] for title in cases}
    for _ in range(RUNS):
        for title, (_, clients) in cases.items():
            times[title].append(time_run_seconds(url, clients[0], "true"))
    for _ in range(ROUNDS):
        for title, (_, clients) in cases.items():
            contended[title].append(measure_contention(url, clients))
    uncontended_ms = {title: 1000 * statistics.median(times[title]) for title in cases}
    rate = {title: sum(jobs for jobs, _ in contended[title]) / sum(span for _, span in contended[title])
            for title in cases}
    print_table_header(store, "free, ms", "to plain", "to --slots", "contended, jobs a second", "to plain",
                       "to --slots")
    for title, (size, _) in cases.items():
        bases = f"plain, {size} locks", f"--slots {size}"
        print_row(title, *(cell for figures in (uncontended_ms, rate) for cell in (f"{figures[title]:.1f}", *(
            f"{figures[title] / figures[base]:.2f}" if base in figures else "" for base in bases))))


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
