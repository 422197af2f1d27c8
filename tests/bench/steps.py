#!/usr/bin/env python3
"""steps.py VLOCK BASELINE [RUNS]: what acquire, a step and release take together, beside another vlock.

The lock is free, and the step does nothing. The two programs take turns, RUNS times (300), and the ratio is the median
of the ratios of each pair. Needs valkey-server.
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
RUNS = int(sys.argv[3]) if len(sys.argv) > 3 else 300
SCRIPTS = {
    "variable": 'VLOCK_TOKEN=$("$0" acquire -t 1m job); export VLOCK_TOKEN; '
                '"$0" run --owned job -- true; "$0" release job',
    "file": '"$0" acquire -t 1m --token-file token job; "$0" run --token-file token job -- true; '
            '"$0" release --token-file token job',
}


def time_ms(script, program, url, folder):
    env = {"PATH": os.defpath, "HOME": folder, "VLOCK_URL": url, "VLOCK_RESTART_GRACE": "0"}
    began = time.perf_counter()
    subprocess.run(["sh", "-ec", script, program], env=env, cwd=folder, check=True)
    return (time.perf_counter() - began) * 1000


def time_pair_ms(turn, script, url, folder):
    """Returns the times of both programs. Each goes first in every other turn."""
    order = 1 if turn % 2 else -1
    return [time_ms(script, program, url, folder) for program in PROGRAMS[::order]][::order]


def measure(folder, server_url):
    print("| token, store | vlock | baseline | ratio |\n| --- | --: | --: | --: |")
    for store, url in ("local", f"local:{folder}/locks"), ("TCP", server_url):
        for carrier, script in SCRIPTS.items():
            pairs = [time_pair_ms(turn, script, url, folder) for turn in range(RUNS)]
            ours, baseline = map(statistics.median, zip(*pairs))
            ratio = statistics.median(one / other for one, other in pairs)
            print(f"| {carrier}, {store} | {ours:.1f} ms | {baseline:.1f} ms | {ratio:.2f} |")


def main():
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        server = rig.Replicated(folder, replicas=0)
        try:
            measure(folder, server.url())
        finally:
            server.stop()


if __name__ == "__main__":
    main()
