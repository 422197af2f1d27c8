#!/usr/bin/env python3
"""limits.py VLOCK [OLD [ROUNDS [LOCKS]]]: measures the cost of shared locks and job results against a baseline.

It prints the requests of a run, the time of a hand-off, the server's time for one more sharer, the time of
`list --runs` over LOCKS locks (10000), and the bytes of a result. OLD is a release without these features, or "".
Times are the medians of ROUNDS rounds (200), in which the cases take turns. Needs valkey-server and strace.
"""
import concurrent.futures
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tools"))
import rig  # noqa: E402
import trips  # noqa: E402

VLOCK = os.path.realpath(sys.argv[1])
OLD = sys.argv[2] if len(sys.argv) > 2 else ""
ROUNDS = int(sys.argv[3]) if len(sys.argv) > 3 else 200
LOCKS = int(sys.argv[4]) if len(sys.argv) > 4 else 10000
NOTE = "root: /usr/local/bin/nightly-backup"


def print_row(*cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def print_table_header(*headings):
    print()
    print_row(*headings)
    print_row("---", *["--:"] * (len(headings) - 1))


def print_comparison(title, unit, rounds, first, second):
    """A row with the medians of two measurements, and their ratio."""
    one, other = map(statistics.median, zip(*[(first(number), second(number)) for number in range(rounds)]))
    print_row(title, f"{one:.0f} {unit}", f"{other:.0f} {unit}", f"{other / one:.2f}")


def run_vlock(url, *words, program=VLOCK):
    subprocess.run([program, "-q", "-u", url, *words], stdout=subprocess.DEVNULL, check=True)


class Session:
    def __init__(self, url):
        self.process = subprocess.Popen([VLOCK, "session", "-q", "-t", "1h", "-u", url],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.communicate()

    def send(self, request):
        print("1", request, file=self.process.stdin, flush=True)

    def expect_success(self):
        while (line := self.process.stdout.readline()).startswith("!"):
            pass
        if line.split()[1:2] != ["0"]:
            raise SystemExit(f"the session has answered '{line.strip()}'")

    def ask(self, request):
        self.send(request)
        self.expect_success()


def script_stats_during(server, action):
    """Runs action(), and returns how many scripts the server ran meanwhile, and their total microseconds."""
    server.ask("CONFIG", "RESETSTAT")
    action()
    found = re.findall(r"cmdstat_eval(?:sha)?:calls=(\d+),usec=(\d+)", server.ask("INFO", "commandstats"))
    return sum(int(calls) for calls, _ in found), sum(int(us) for _, us in found)


def measure_round_trips(url, server):
    print_table_header("an uncontended run", "round trips before CMD", "scripts in all")
    cases = [("plain, the older release", OLD)] * bool(OLD) + [
        ("plain", VLOCK), ("--shared", VLOCK, "--shared"), ("--slots 3", VLOCK, "--slots=3"),
        ("--once", VLOCK, "--once=1ms")]
    for title, program, *options in cases:
        def run():
            run_vlock(url, "run", *options, "job", "--", "true", program=program)
        run()  # warm up the server's script cache
        print_row(title, trips.measure(program, "-u", url, *options, "job")[1], script_stats_during(server, run)[0])


def measure_hand_offs(title, url):
    with Session(url) as holder, Session(url) as waiter:
        def time_hand_off_us(name, options, holders):
            for number in range(holders):
                holder.ask(f"acquire {options} --as h{number} {name}")
            waiter.send(f"acquire -w 1m {options} --as w {name}")
            time.sleep(0.01)  # let the waiter join the queue
            began = time.perf_counter()
            holder.send("release h0")
            waiter.expect_success()
            took = time.perf_counter() - began
            holder.expect_success()
            waiter.ask("release w")
            for number in range(1, holders):
                holder.ask(f"release h{number}")
            return 1e6 * took

        print_comparison(title, "µs", ROUNDS, lambda _: time_hand_off_us("plain", "", 1),
                         lambda _: time_hand_off_us("pool", "--slots 3", 3))


def measure_joining_shared_lock(option, url, server):
    with Session(url) as group, Session(url) as newcomer:
        for size in 50, 500:
            for number in range(size):
                group.ask(f"acquire {option} --as {size}.{number} group{size}")

        def acquire(name):
            us = script_stats_during(server, lambda: newcomer.ask(f"acquire {option} {name}"))[1]
            newcomer.ask(f"release {name}")
            return us

        print_comparison(option, "µs", ROUNDS, lambda _: acquire("group50"), lambda _: acquire("group500"))


def measure_listing(url, server):
    def list_ms(option):
        began = time.perf_counter()
        run_vlock(url, "list", option)
        return 1000 * (time.perf_counter() - began)

    server.ask("FLUSHALL")
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(lambda number: run_vlock(url, "run", "--note", NOTE, f"job{number}", "--", "true"), range(LOCKS)))
    print_comparison(f"{LOCKS:,} locks with a result", "ms", max(ROUNDS // 20, 1), lambda _: list_ms("-a"),
                     lambda _: list_ms("--runs"))


def measure_result_size(url, server):
    def stored_bytes():
        return sum(server.ask("MEMORY", "USAGE", key, "SAMPLES", 0) for key in server.ask("KEYS", "*"))

    print_table_header("a free lock on the server", "without a result", "with one", "the result")
    for title, note in (f"a note of {len(NOTE)} bytes", NOTE), ("the longest note", 32 * "a b "):
        server.ask("FLUSHALL")
        with Session(url) as session:
            session.ask("acquire job")
            session.ask("release job")
        without = stored_bytes()
        run_vlock(url, "run", "--once=1h", "--note", note, "job", "--", "true")
        print_row(title, f"{without} bytes", f"{stored_bytes()} bytes", f"{stored_bytes() - without} bytes")


def measure(url, server, directory):
    measure_round_trips(url, server)
    print_table_header("from a release to the waiter's answer", "plain", "one of 3 slots", "ratio")
    measure_hand_offs("a server", url)
    measure_hand_offs("a directory", f"local:{directory}")
    print_table_header("the server's time for one more sharer", "beside 50", "beside 500", "ratio")
    for option in "--shared", "--slots 1000":
        measure_joining_shared_lock(option, url, server)
    print_table_header("list", "-a", "--runs", "ratio")
    measure_listing(url, server)
    measure_result_size(url, server)


def main():
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        topology = rig.Replicated(folder, replicas=0)
        try:
            os.mkdir(f"{folder}/locks", 0o700)
            measure(topology.url(), topology.primary(), f"{folder}/locks")
        finally:
            topology.stop()


main()
