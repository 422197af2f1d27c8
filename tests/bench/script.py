#!/usr/bin/env python3
"""script.py VLOCK [RUNS]: what the line of `vlock script` costs, beside `vlock run` of the same script without it.

The lock is free, and the script does nothing. The floor is the least that such a line can cost: a script that evaluates
the output of true(1) on both passes. The cases take turns, RUNS times (500). Needs valkey-server.
"""
import os
import shutil
import statistics
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../tools"))
import rig  # noqa: E402

VLOCK = os.path.realpath(sys.argv[1])
RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 500
SCRIPTS = {"plain": "", "locked": 'eval "$(vlock script job) exit 1"',
           "floor": 'eval "$(/bin/true)"; [ "$VLOCK_NAME" ] || exec vlock run job -- "$SHELL" "$0"'}


def time_ms(argv, env):
    began = time.perf_counter()
    _, status = os.waitpid(os.posix_spawn(argv[0], argv, env), 0)
    assert status == 0, argv
    return (time.perf_counter() - began) * 1000


def median_times_ms(shell, url, folder):
    """Returns the median times of a script under `vlock run`, one that uses `vlock script`, and the baseline."""
    env = {"PATH": folder, "HOME": folder, "SHELL": shell, "VLOCK_URL": url}
    cases = [[shell, f"{folder}/{name}"] for name in SCRIPTS]
    cases[0][:0] = VLOCK, "run", "job", "--"
    rounds = [[time_ms(argv, env) for argv in cases] for _ in range(RUNS)]
    return map(statistics.median, zip(*rounds))


def measure(folder, server_url):
    os.symlink(VLOCK, f"{folder}/vlock")
    for name, line in SCRIPTS.items():
        with open(f"{folder}/{name}", "w") as file:
            print(line, ":", sep="\n", file=file)
    print("| an empty script | under `vlock run` | with the line | ratio | floor |\n| --- | --: | --: | --: | --: |")
    for store, url in ("local", f"local:{folder}/locks"), ("TCP", server_url):
        for shell in "dash", "bash":
            run, line, baseline = median_times_ms(shutil.which(shell), url, folder)
            print(f"| {shell}, {store} | {run:.1f} ms | {line:.1f} ms | {line / run:.1f} | {baseline / run:.1f} |")


def main():
    with tempfile.TemporaryDirectory(prefix="vlock-bench.") as folder:
        server = rig.Replicated(folder, replicas=0)
        try:
            measure(folder, server.url())
        finally:
            server.stop()


if __name__ == "__main__":
    main()
