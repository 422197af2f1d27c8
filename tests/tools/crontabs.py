#!/usr/bin/env python3
"""crontabs.py VLOCK SEED COUNT: converts random crontabs, and undoes that. The result must be the original, byte for
byte. A second conversion must change nothing, and a mark must turn back its own job alone."""
import random
import re
import subprocess
import sys

from cronlines import PIECES, RISKY

SCHEDULES = ["* * * * *", "0 4 * * *", "*/15 9-17 * * MON-fri", "00 04 1,15 * 7", "@daily", "@Hourly", "@reboot",
             "61 * * * *", "0 0 4 * * * *"]
PROGRAMS = ["job", "cd /app && php artisan schedule:run", "/bin/job -c 'a'", "A=1 job --once 'b' c -c", "run-parts /a",
            "vlock run -n -E 0 --once '0 4 * * *' a -c 'b'", "job \udcff"]
ENDS = ["", "", "", " ", "\t ", " # why", "\t#it's", ";#a", " &# b", ";", " # vlock: overlap", " # vlock: each host"]
OTHERS = ["", " \t", "# a comment", "# vlock: overlap", "# vlock: each host", "# vlock: what", "MAILTO = 'a b'",
          "CRON_TZ=CET-1", "TZ=UTC", "#0 4 * * * job"]


def make_line(chance, system):
    def blanks():
        return chance.choice([" ", " ", " ", "  ", "\t", " \t"])

    if chance.random() < 0.2:
        return chance.choice(OTHERS)
    words = chance.choice(SCHEDULES).split() + [chance.choice(["root", "deploy"])] * system + [chance.choice(PROGRAMS)]
    pieces = [chance.choice(RISKY if chance.random() < 0.05 else PIECES) for _ in range(chance.randint(0, 5))]
    return chance.choice(["", "", blanks()]) + "".join(w + blanks() for w in words) + "".join(pieces).rstrip() + \
        chance.choice(ENDS)


def main(vlock, seed, count):
    def crontab(options, lines):
        text = "".join(line + "\n" for line in lines)
        done = subprocess.run([vlock, "crontab", "-q", *options], input=text, capture_output=True, encoding="utf-8",
                              errors="surrogateescape", check=False)
        assert done.returncode in (0, 65) and done.stdout.endswith("\n"), done.stderr
        return done.stdout.split("\n")[:-1]

    def expect(got, wanted):
        assert got == wanted, next((pair for pair in zip(got, wanted) if pair[0] != pair[1]), "other lines")

    def names(lines):
        return [re.findall(r" (\S+-[0-9a-f]{6}\S*) -c ", line) for line in lines]

    chance, converted = random.Random(int(seed)), 0
    for _ in range(int(count)):
        system = chance.random() < 0.5
        plain = ["-u", "local:", "--system" if system else "--no-system"] + chance.choice([[], ["--prefix", "it's:"]])
        options = plain + chance.choice([[], ["--zone", "UTC"], ["--zone", "CRON_TZ,UTC"]])
        old = [make_line(chance, system) for _ in range(30)]
        old += chance.sample(old, 5)
        new = crontab(options, old)
        expect(crontab(["--undo"], new), old)
        expect(crontab(options, new), new)
        for one, other in zip(names(new), names(crontab(plain, old))):
            assert one == other or not other, (one, other)
        changed = [i for i, line in enumerate(old) if new[i] != line]
        converted += len(changed)
        for i in chance.sample(changed, min(len(changed), 1)):
            mark = ["# vlock: each host"]
            expect(crontab(options, new[:i] + mark + new[i:]), new[:i] + mark + [old[i]] + new[i + 1:])
    assert converted > 3 * int(count), converted
    print(f"{converted} lines are converted and restored")


if __name__ == "__main__":
    main(*sys.argv[1:])
