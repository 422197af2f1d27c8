#!/usr/bin/env python3
"""cronlines.py VLOCK URL SEED COUNT: converts random command lines, and gives each to sh before and after, as
Debian's cron would and as BusyBox's would. A line prints its arguments, so both must print the same."""
import random
import re
import subprocess
import sys

SHELL_FRAGMENTS = ["a", "b c", " ", "  ", "\t", "'d  e'", '"f  $V"', "$V", "${V}", "\"it's\"", "\\'",
                   '\\"', "\\\\", "\\ ", "\\%", "'\\%'", '"\\%"', "\\\\\\%", "'\\\\'", "''", "*", "~", "!", "é",
                   "=", "$0", "$?", "$(echo g 'h')", "`echo i`", "; printf [\\%s] ", " && printf [\\%s] ", " || echo j",
                   " | (read -r k; echo $k)", " # l'"]
RISKY_FRAGMENTS = ["'", '"', "\\", "%", "#", " #", ";#", "(", ")", "`", "$(", "${V", "$#", "' #'"]


def as_debian(command):
    """The command up to its first % without a backslash, and without the backslashes that cron drops."""
    return re.sub(r"\\([%\\])", r"\1", re.match(r"(?:\\.?|[^%])*", command).group())


def as_busybox(command):
    return command.split("#")[0].rstrip(" \t")


def run_as_cron(cron, line):
    """Runs the line as this cron would. Each cron gets its own LOGNAME, so that their jobs have different lock
    names."""
    done = subprocess.run(["/bin/sh", "-c", cron(line.removeprefix("@daily "))], capture_output=True, check=False,
                          stdin=subprocess.DEVNULL, env={"PATH": "/none", "V": "v  w", "LOGNAME": cron.__name__})
    return done.returncode, done.stdout, done.stderr


def main(vlock, url, seed, count):
    rng = random.Random(int(seed))
    lines = ["@daily printf [\\%s] " + "".join(rng.choice(RISKY_FRAGMENTS if rng.random() < 0.08 else SHELL_FRAGMENTS)
                                               for _ in range(rng.randint(1, 8))) for _ in range(int(count))]
    conversion = subprocess.run([vlock, "crontab", "-q", "-u", url], input="\n".join(lines), capture_output=True,
                                encoding="utf-8", check=False)
    refused = [int(number) for number in re.findall(r"^vlock: line (\d+) is not converted", conversion.stderr, re.M)]
    results = conversion.stdout.split("\n")[:-1]
    assert conversion.returncode == (65 if refused else 0) and len(results) == len(lines), conversion.stderr
    assert len(refused) < len(lines) / 3, conversion.stderr
    for number, (before, after) in enumerate(zip(lines, results), 1):
        assert (before == after) == (number in refused), before
        for cron in (as_debian, as_busybox) if before != after else ():
            old, new = run_as_cron(cron, before), run_as_cron(cron, after)
            assert old == new, f"{cron.__name__}\n{before}\n{old}\n{after}\n{new}"
    print(f"{len(lines) - len(refused)} lines do the same, {len(refused)} are refused")


if __name__ == "__main__":
    main(*sys.argv[1:])
