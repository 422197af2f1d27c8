#!/usr/bin/env python3
"""cronlines.py VLOCK URL SEED COUNT: converts random command lines, and gives each to sh before and after, as
Debian's cron would and as BusyBox's would. A line prints its arguments, so both must print the same."""
import random
import re
import subprocess
import sys

PIECES = ["a", "b c", " ", "  ", "\t", "'d  e'", '"f  $V"', "$V", "${V}", "\"it's\"", "\\'", '\\"', "\\\\", "\\ ",
          "\\%", "'\\%'", '"\\%"', "\\\\\\%", "'\\\\'", "''", "*", "~", "!", "é", "=", "$0", "$?", "$(echo g 'h')",
          "`echo i`", "; printf [\\%s] ", " && printf [\\%s] ", " || echo j", " | (read -r k; echo $k)", " # l'"]
RISKY = ["'", '"', "\\", "%", "#", " #", ";#", "(", ")", "`", "$(", "${V", "$#", "' #'"]


def as_debian(command):
    """The command up to its first % without a backslash, and without the backslashes that cron drops."""
    return re.sub(r"\\([%\\])", r"\1", re.match(r"(?:\\.?|[^%])*", command).group())


def as_busybox(command):
    return command.split("#")[0].rstrip(" \t")


def run(cron, line):
    """Each cron has its own user, and so its own names of the jobs."""
    done = subprocess.run(["/bin/sh", "-c", cron(line.removeprefix("@daily "))], capture_output=True, check=False,
                          stdin=subprocess.DEVNULL, env={"PATH": "/none", "V": "v  w", "LOGNAME": cron.__name__})
    return done.returncode, done.stdout, done.stderr


def main(vlock, url, seed, count):
    chance = random.Random(int(seed))
    lines = ["@daily printf [\\%s] " + "".join(chance.choice(RISKY if chance.random() < 0.08 else PIECES)
                                               for _ in range(chance.randint(1, 8))) for _ in range(int(count))]
    made = subprocess.run([vlock, "crontab", "-q", "-u", url], input="\n".join(lines), capture_output=True,
                          encoding="utf-8", check=False)
    refused = [int(number) for number in re.findall(r"^vlock: line (\d+) is not converted", made.stderr, re.M)]
    results = made.stdout.split("\n")[:-1]
    assert made.returncode == (65 if refused else 0) and len(results) == len(lines), made.stderr
    assert len(refused) < len(lines) / 3, made.stderr
    for number, (before, after) in enumerate(zip(lines, results), 1):
        assert (before == after) == (number in refused), before
        for cron in (as_debian, as_busybox) if before != after else ():
            old, new = run(cron, before), run(cron, after)
            assert old == new, f"{cron.__name__}\n{before}\n{old}\n{after}\n{new}"
    print(f"{len(lines) - len(refused)} lines do the same, {len(refused)} are refused")


if __name__ == "__main__":
    main(*sys.argv[1:])
