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
RUNS, LISTS, LOCKS, LOCAL_LOCKS = 1000, 11, 10000, 1000
NOTE = "deploy: backup.sh --full /srv/shop"
MULTIPLY = "for i = 2, ARGV[1] do redis.call('COPY', KEYS[1], '{job-' .. i .. '}:vlock:fence') end"


def vlock(side, urls, verb, *words, status=0):
    """Returns how many milliseconds it has taken."""
    began = time.perf_counter()
    pid = os.posix_spawn(PROGRAMS[side], ["vlock", verb, "-u", urls[side], *words], {},
                         file_actions=[(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)])
    if os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) != status:
        raise SystemExit(f"{PROGRAMS[side]} {verb} has failed")
    return (time.perf_counter() - began) * 1000


def medians(count, *arguments, **options):
    times = [], []
    for turn in range(count):
        for side in turn % 2, 1 - turn % 2:
            times[side].append(vlock(side, *arguments, **options))
    return [statistics.median(its) for its in times]


def runs(count, urls, name="job-1", fails=False):
    return medians(count, urls, "run", "--note", NOTE, name, "--", "/bin/false" if fails else "/bin/true", status=fails)


def lists(urls, count):
    for program, url in zip(PROGRAMS, urls):
        if subprocess.check_output([program, "list", "--runs", "-u", url], env={}).count(b"job-") != count:
            raise SystemExit(f"{program} does not list {count} locks")
    return medians(LISTS, urls, "list", "--runs")


def memory(servers):
    return [sum(one.ask("MEMORY", "USAGE", key, "SAMPLES", 0) for key in one.ask("KEYS", "*")) for one in servers]


def row(title, both):
    old, new = (f"{one:,} B" if isinstance(one, int) else f"{one:.2f} ms" for one in both)
    print(f"| {title} | {old} | {new} | {both[1] / both[0]:.2f} |", flush=True)


def on_servers(servers):
    urls = [f"valkey://127.0.0.1:{server.port}" for server in servers]
    runs(1, urls)
    row("server: a name that is used once", memory(servers))
    runs(1, urls, fails=True)
    row("server: a run", runs(RUNS, urls))
    row("server: a lock with a full history", memory(servers))
    for server in servers:
        server.ask("EVAL", MULTIPLY, 1, "{job-1}:vlock:fence", LOCKS)
    row(f"server: `list --runs`, {LOCKS:,} such locks", lists(urls, LOCKS))


def in_directories(urls):
    row("directory: a run", runs(RUNS, urls))
    firsts = [runs(1, urls, f"job-{number}") for number in range(2, LOCAL_LOCKS + 1)]
    row("directory: the first run of a name", [statistics.median(its) for its in zip(*firsts)])
    row(f"directory: `list --runs`, {LOCAL_LOCKS:,} locks", lists(urls, LOCAL_LOCKS))


def main():
    print("| | old | new | new / old |\n| --- |" + " --: |" * 3)
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        rigs = [rig.Replicated(folder, replicas=0) for _ in PROGRAMS]
        try:
            on_servers([one.servers[0] for one in rigs])
        finally:
            for one in rigs:
                one.stop()
        in_directories([f"local:{folder}/{side}" for side in ("old", "new")])


if __name__ == "__main__":
    main()
