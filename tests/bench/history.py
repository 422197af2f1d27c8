#!/usr/bin/env python3
"""history.py OLD NEW: the time of a run and of `list --runs`, and the server's memory for a history, in two programs.

Times are medians, and the two programs take turns. Each has a server and a directory (in TMPDIR) of its own. A
directory keeps only 1,000 free locks, so `list` has that many there. Needs valkey-server.
"""
import os
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tools"))
import rig  # noqa: E402

PROGRAMS = [os.path.realpath(path) for path in sys.argv[1:3]]
RUNS, LIST_REPEATS, LOCKS, LOCAL_LOCKS = 1000, 11, 10000, 1000
NOTE = "deploy: backup.sh --full /srv/shop"
COPY_RECORD_SCRIPT = "for i = 2, ARGV[1] do redis.call('COPY', KEYS[1], '{job-' .. i .. '}:vlock:fence') end"


def time_vlock_ms(side, urls, verb, *words, status=0):
    """Runs the old (side 0) or the new (side 1) vlock, and returns the milliseconds that it took."""
    began = time.perf_counter()
    pid = os.posix_spawn(PROGRAMS[side], ["vlock", verb, "-u", urls[side], *words], {},
                         file_actions=[(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)])
    if os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) != status:
        raise SystemExit(f"{PROGRAMS[side]} {verb} has failed")
    return (time.perf_counter() - began) * 1000


def median_times_ms(count, *arguments, **options):
    times = [], []
    for turn in range(count):
        for side in turn % 2, 1 - turn % 2:
            times[side].append(time_vlock_ms(side, *arguments, **options))
    return [statistics.median(samples) for samples in times]


def time_runs(count, urls, name="job-1", fails=False):
    return median_times_ms(count, urls, "run", "--note", NOTE, name, "--", "/bin/false"
                           if fails else "/bin/true", status=fails)


def time_listings(urls, count):
    for program, url in zip(PROGRAMS, urls):
        if subprocess.check_output([program, "list", "--runs", "-u", url], env={}).count(b"job-") != count:
            raise SystemExit(f"{program} does not list {count} locks")
    return median_times_ms(LIST_REPEATS, urls, "list", "--runs")


def memory_usage(servers):
    return [sum(one.ask("MEMORY", "USAGE", key, "SAMPLES", 0) for key in one.ask("KEYS", "*")) for one in servers]


def print_row(title, old_and_new):
    old, new = (f"{one:,} B" if isinstance(one, int) else f"{one:.2f} ms" for one in old_and_new)
    print(f"| {title} | {old} | {new} | {old_and_new[1] / old_and_new[0]:.2f} |", flush=True)


def measure_servers(servers):
    urls = [f"valkey://127.0.0.1:{server.port}" for server in servers]
    time_runs(1, urls)
    print_row("server: a name that is used once", memory_usage(servers))
    time_runs(1, urls, fails=True)
    print_row("server: a run", time_runs(RUNS, urls))
    print_row("server: a lock with a full history", memory_usage(servers))
    for server in servers:
        server.ask("EVAL", COPY_RECORD_SCRIPT, 1, "{job-1}:vlock:fence", LOCKS)
    print_row(f"server: `list --runs`, {LOCKS:,} such locks", time_listings(urls, LOCKS))
    for server in servers:
        server.ask("FLUSHALL")
    with tempfile.TemporaryFile() as log:
        for program, url in zip(PROGRAMS, urls):
            for _ in range(30):
                subprocess.run([program, "run", "-u", url, "--restart-grace=0", "--keep-output", "job-1",
                                "-c", "seq -s ' ' 200 >&2; false"], stderr=log)
    print_row("server: a full history of failures with their output", memory_usage(servers))


def measure_directories(urls):
    print_row("directory: a run", time_runs(RUNS, urls))
    first_runs = [time_runs(1, urls, f"job-{number}") for number in range(2, LOCAL_LOCKS + 1)]
    print_row("directory: the first run of a name", [statistics.median(samples) for samples in zip(*first_runs)])
    print_row(f"directory: `list --runs`, {LOCAL_LOCKS:,} locks", time_listings(urls, LOCAL_LOCKS))


def main():
    print("| | old | new | new / old |\n| --- |" + " --: |" * 3)
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        rigs = [rig.Replicated(folder, replicas=0) for _ in PROGRAMS]
        try:
            measure_servers([one.servers[0] for one in rigs])
        finally:
            for one in rigs:
                one.stop()
        measure_directories([f"local:{folder}/{side}" for side in ("old", "new")])


if __name__ == "__main__":
    main()
