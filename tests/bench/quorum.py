#!/usr/bin/env python3
"""quorum.py VLOCK [RUNS [SECONDS]]: what a quorum of five servers costs, and how it shares a lock.

It prints the round trips of a run, the time to acquire with all members up and with two frozen (medians of RUNS
runs, 200), and the grants and waits of six clients in SECONDS (5), beside those of npm's redlock. Needs
valkey-server, strace and npm, with which it installs redlock into build/redlock.
BENCH_OLDER names an older vlock, which is measured beside it.
"""
import itertools
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "../tools"))
import rig  # noqa: E402
import trips  # noqa: E402

VLOCK = os.path.realpath(sys.argv[1])
PROGRAMS = {"vlock": VLOCK, **({"older": os.environ["BENCH_OLDER"]} if "BENCH_OLDER" in os.environ else {})}
RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 200
SECONDS = float(sys.argv[3]) if len(sys.argv) > 3 else 5
NPM_PREFIX = os.path.join(HERE, "../../build/redlock")
PACKAGES = ["redlock@5.0.0-beta.2", "ioredis@5.4.1"]
CLIENTS = 6
HOLD_SECONDS = 0.002


def print_table_header(*headings):
    print("\n| " + " | ".join(headings) + " |\n| --- |" + " --: |" * (len(headings) - 1))


def print_row(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def count_scripts_for(quorum, session, request):
    """Returns how many scripts the first member runs for this request."""
    def scripts_run():
        time.sleep(0.01)
        stats = quorum.each("INFO", "commandstats")[0].splitlines()
        return sum(int(line.split("=")[1].split(",")[0]) for line in stats if line.startswith("cmdstat_eval"))
    before = scripts_run()
    send_request(session, request)
    return scripts_run() - before


def measure_round_trips(quorum):
    print_table_header("before CMD starts", "connections", "round trips")
    for title, url in [("one server", quorum.plain_url(quorum.primary())), ("a quorum of five", quorum.url())]:
        trips.measure(VLOCK, "-u", url, "job")  # warm up the servers' script caches
        print_row(title, *trips.measure(VLOCK, "-u", url, "job"))
    print_table_header("requests to each member", "acquire", "renewal", "release")
    with subprocess.Popen([VLOCK, "session", "-q", "-u", quorum.url()], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as session:
        print_row("a session",
                  *(count_scripts_for(quorum, session, f"{verb} job") for verb in ("acquire", "reacquire", "release")))


def time_acquire_and_run_ms(vlock, url, name):
    """Returns the times of an acquire, of a run until its command prints a line, and of that whole run."""
    began = time.perf_counter()
    subprocess.run([vlock, "acquire", "-u", url, "-t", "1s", f"{name}-a"], check=True, stdout=subprocess.DEVNULL)
    acquired = time.perf_counter()
    with subprocess.Popen([vlock, "run", "-u", url, "-t", "5s", name, "/bin/echo"], stdout=subprocess.PIPE) as run:
        run.stdout.readline()
        started = time.perf_counter()
    if run.returncode:
        raise SystemExit(f"vlock run has ended with {run.returncode}")
    return [1000 * span for span in (acquired - began, started - acquired, time.perf_counter() - acquired)]


def measure_frozen_members(quorum):
    """Times vlock with all members up and with two frozen. The cases alternate, so changes in load affect them
    equally."""
    nodes = quorum.nodes()
    cases = {"all up": [], "the first two frozen": nodes[:2], "the last two frozen": nodes[3:]}
    samples = {(program, title): [] for program in PROGRAMS for title in cases}
    for turn in range(max(RUNS // 10, 1)):
        for number, (title, members) in enumerate(cases.items()):
            if members:
                quorum.freeze(*members)
            for i, (program, vlock) in itertools.product(range(10), PROGRAMS.items()):
                samples[program,
                        title].append(time_acquire_and_run_ms(vlock, quorum.url(), f"{program}-{turn}-{number}-{i}"))
            if members:
                quorum.revive(*members)
            quorum.each("PING")
    medians = {title: [statistics.median(column) for column in zip(*rows)] for title, rows in samples.items()}
    print_table_header("five members", "acquire", "run, until CMD starts", "run, whole")
    for title, figures in medians.items():
        print_row(", ".join(title),
                  *(f"{ms:.1f} ms ({ms / up:.2f})" for ms, up in zip(figures, medians["vlock", "all up"])))


def send_request(client, request):
    client.stdin.write(f"t {request}\n")
    client.stdin.flush()
    while (line := client.stdout.readline()).startswith("!") or line.split()[2:3] == ["waiting"]:
        pass
    if line.split()[1:2] != ["0"]:
        raise SystemExit(f"'{request}' was answered '{line.strip()}'")


def measure_contention(title, command, name):
    """Prints throughput and fairness for client processes that acquire the lock again as soon as they have released
    it."""
    clients = [subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
               for _ in range(CLIENTS)]
    waits, holders, overlaps = [[] for _ in clients], [], []

    def acquire_repeatedly(client, client_waits):
        while (asked := time.perf_counter()) < end:
            send_request(client, f"acquire {name}")
            client_waits.append((time.perf_counter(), time.perf_counter() - asked))
            holders.append(client)
            time.sleep(HOLD_SECONDS)
            overlaps.extend(holders[1:])
            holders.remove(client)
            send_request(client, f"release {name}")

    for client in clients * 200:  # warm up Node's JIT compiler
        send_request(client, f"acquire {name}-warm")
        send_request(client, f"release {name}-warm")
    end = time.perf_counter() + SECONDS
    threads = [threading.Thread(target=acquire_repeatedly, args=pair) for pair in zip(clients, waits)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for client in clients:
        client.communicate()
    grants = [sum(at < end for at, _ in client_waits) for client_waits in waits]
    spans = sorted(1000 * span for client_waits in waits for _, span in client_waits)
    print_row(title, f"{sum(grants) / SECONDS:.0f}", f"{min(grants)} to {max(grants)}",
              f"{spans[len(spans) * 99 // 100]:.0f} ms", f"{spans[-1]:.0f} ms", len(overlaps))


def compare_with_redlock(quorum):
    subprocess.run(["npm", "install", "--silent", "--ignore-scripts", "--prefix", NPM_PREFIX, *PACKAGES], check=True)
    redlock = ["node", f"{HERE}/redlock_client.js", os.path.abspath(f"{NPM_PREFIX}/node_modules")]
    print_table_header(f"{CLIENTS} clients, each holds for {HOLD_SECONDS * 1000:.0f} ms", "grants a second",
                       "grants of a client", "wait, 99 %", "longest wait", "overlaps")
    for program, vlock in PROGRAMS.items():
        measure_contention(f"{program} session", [vlock, "session", "-q", "-t", "2s", "-u", quorum.url()], program)
    measure_contention("redlock, with its own retries", [*redlock, "0", *quorum.url().split()], "slow")
    for ms in ("10", "50", "200"):
        measure_contention(f"redlock, asked again after {ms} ms", [*redlock, ms, *quorum.url().split()], f"after-{ms}")


def main():
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        quorum = rig.Quorum(folder)
        try:
            measure_round_trips(quorum)
            measure_frozen_members(quorum)
            compare_with_redlock(quorum)
        finally:
            quorum.stop()


if __name__ == "__main__":
    main()
