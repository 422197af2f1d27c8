#!/usr/bin/env python3
"""crontabs.py VLOCK SEED COUNT: converts random crontabs, and checks that --undo restores them byte for byte. A second
conversion must change nothing. The comment `# vlock: each host` must restore only the job below it."""
import random
import re
import subprocess
import sys

from cronlines import SHELL_FRAGMENTS, RISKY_FRAGMENTS

SCHEDULES = ["* * * * *", "0 4 * * *", "*/15 9-17 * * MON-fri", "00 04 1,15 * 7", "@daily", "@Hourly", "@reboot",
             "61 * * * *", "0 0 4 * * * *"]
PROGRAMS = ["job", "cd /app && php artisan schedule:run", "/bin/job -c 'a'", "A=1 job --once 'b' c -c", "run-parts /a",
            "vlock run -n -E 0 --once '0 4 * * *' a -c 'b'", "job \udcff"]
LINE_ENDINGS = ["", "", "", " ", "\t ", " # why", "\t#it's", ";#a", " &# b", ";", " # vlock: overlap",
                " # vlock: each host"]
NON_JOB_LINES = ["", " \t", "# a comment", "# vlock: overlap", "# vlock: each host", "# vlock: what", "MAILTO = 'a b'",
                 "CRON_TZ=CET-1", "TZ=UTC", "#0 4 * * * job"]


def random_line(rng, system):
    def random_whitespace():
        return rng.choice([" ", " ", " ", "  ", "\t", " \t"])

    if rng.random() < 0.2:
        return rng.choice(NON_JOB_LINES)
    words = rng.choice(SCHEDULES).split() + [rng.choice(["root", "deploy"])] * system + [rng.choice(PROGRAMS)]
    pieces = [rng.choice(RISKY_FRAGMENTS if rng.random() < 0.05 else SHELL_FRAGMENTS) for _ in range(rng.randint(0, 5))]
    return rng.choice(["", "", random_whitespace()]) + "".join(w + random_whitespace() for w in words) + "".join(
        pieces).rstrip() + rng.choice(LINE_ENDINGS)


def main(vlock, seed, count):
    def convert(options, lines):
        text = "".join(line + "\n" for line in lines)
        done = subprocess.run([vlock, "crontab", "-q", *options], input=text, capture_output=True, encoding="utf-8",
                              errors="surrogateescape", check=False)
        assert done.returncode in (0, 65) and done.stdout.endswith("\n"), done.stderr
        return done.stdout.split("\n")[:-1]

    def assert_same_lines(got, wanted):
        assert got == wanted, next((pair for pair in zip(got, wanted) if pair[0] != pair[1]), "other lines")

    def lock_names(lines):
        return [re.findall(r" (\S+-[0-9a-f]{6}\S*) -c ", line) for line in lines]

    rng, converted = random.Random(int(seed)), 0
    for _ in range(int(count)):
        system = rng.random() < 0.5
        base_options = ["-u", "local:", "--system"
                        if system else "--no-system"] + rng.choice([[], ["--prefix", "it's:"]])
        options = base_options + rng.choice([[], ["--zone", "UTC"], ["--zone", "CRON_TZ,UTC"]])
        old = [random_line(rng, system) for _ in range(30)]
        old += rng.sample(old, 5)
        new = convert(options, old)
        assert_same_lines(convert(["--undo"], new), old)
        assert_same_lines(convert(options, new), new)
        for one, other in zip(lock_names(new), lock_names(convert(base_options, old))):
            assert one == other or not other, (one, other)
        changed = [i for i, line in enumerate(old) if new[i] != line]
        converted += len(changed)
        for i in rng.sample(changed, min(len(changed), 1)):
            opt_out_comment = ["# vlock: each host"]
            assert_same_lines(convert(options, new[:i] + opt_out_comment + new[i:]),
                              new[:i] + opt_out_comment + [old[i]] + new[i + 1:])
    assert converted > 3 * int(count), converted
    print(f"{converted} lines are converted and restored")


if __name__ == "__main__":
    main(*sys.argv[1:])
