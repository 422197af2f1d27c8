#!/usr/bin/env python3
"""scan.py VLOCK: what `list` costs beside an application's keys, and `history` of all locks beside `list --runs`.

Each figure is the median of rounds in which the commands take turns. Needs valkey-server, valkey-cli and GNU time.
"""
import os
import statistics
import subprocess
import sys
import tempfile
import time

VLOCK = os.path.realpath(sys.argv[1])
KEYS, LOCKS, ROUNDS = 1000000, 10000, 5
NOTE = "deploy: backup.sh --full /srv/shop"
COPY_RECORD_SCRIPT = "for i = ARGV[1], ARGV[2] do redis.call('COPY', KEYS[1], '{job-' .. i .. '}:vlock:fence') end"


class Server:
    def __init__(self, folder):
        self.folder, path = folder, f"{folder}/socket"
        self.process = subprocess.Popen(["valkey-server", "--port", "0", "--unixsocket", path, "--save", "", "--dir",
                                         folder, "--enable-debug-command", "yes"], stdout=subprocess.DEVNULL)
        self.cli = ["valkey-cli", "-s", path]
        self.vlock = [VLOCK, "-u", f"unix://{path}"]
        while not os.path.exists(path):
            time.sleep(0.05)

    def ask(self, *words):
        return subprocess.check_output([*self.cli, *map(str, words)], text=True)

    def processor_s(self):
        with open(f"/proc/{self.process.pid}/schedstat") as file:
            return int(file.read().split()[0]) / 1e9

    def run_job(self, name, program):
        subprocess.run([*self.vlock, "run", "--note", NOTE, name, "--", program], env={})

    def measure(self, command):
        """Returns the wall time, the server's processor time, its time for a script or SCAN, and the memory."""
        self.ask("CONFIG", "RESETSTAT")
        before, began = self.processor_s(), time.monotonic()
        subprocess.run(["time", "-f", "%M", "-o", f"{self.folder}/memory", *command],
                       env={"PATH": os.environ["PATH"]}, stdout=subprocess.DEVNULL, check=True)
        wall, used = time.monotonic() - began, self.processor_s() - before
        call_us = max(float(line.split("usec_per_call=")[1].split(",")[0])
                      for line in self.ask("INFO", "commandstats").split()
                      if line.startswith(("cmdstat_scan", "cmdstat_evalsha")))
        with open(f"{self.folder}/memory") as file:
            return wall, used, call_us, int(file.read()) / 1024

    def compare(self, title, commands):
        """Prints a row for each command. The ratios are to the first."""
        rounds = [[self.measure(command) for command in commands.values()] for _ in range(ROUNDS)]
        rows = [[statistics.median(figures) for figures in zip(*samples)] for samples in zip(*rounds)]
        for name, (wall, used, call_us, memory) in zip(commands, rows):
            print(f"| {title} | `{name}` | {wall:.2f} s ({wall / rows[0][0]:.1f}) | {used:.2f} s "
                  f"({used / rows[0][1]:.1f}) | {call_us:.0f} µs | {memory:.0f} MiB |", flush=True)


def measure_list(server):
    server.run_job("job", "/bin/true")
    server.ask("DEBUG", "POPULATE", KEYS)
    server.compare(f"{KEYS:,} other keys", {
        "SCAN": [*server.cli, "--scan", "--pattern", "*:vlock*:fence", "--count", "1000"],
        "list -a": [*server.vlock, "list", "-a"]})


def measure_history(server, runs):
    """One lock in a hundred has a failure."""
    server.ask("FLUSHALL")
    for run in range(runs):
        server.run_job("good", "/bin/true")
        server.run_job("bad", "/bin/true" if run else "/bin/false")
    server.ask("EVAL", COPY_RECORD_SCRIPT, 1, "{bad}:vlock:fence", 3, LOCKS // 100)
    server.ask("EVAL", COPY_RECORD_SCRIPT, 1, "{good}:vlock:fence", LOCKS // 100 + 1, LOCKS)
    server.compare(f"{LOCKS:,} locks, each run {runs} times", {
        words: [*server.vlock, *words.split()]
        for words in ("list --runs", "history", "history --json", "history --failed")})


def main():
    print("| the server has | command | time | server's time | one call | memory |\n| --- | --- |" + " --: |" * 4)
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        server = Server(folder)
        try:
            measure_list(server)
            measure_history(server, 1)
            measure_history(server, 20)
        finally:
            server.process.kill()
            server.process.wait()


if __name__ == "__main__":
    main()
