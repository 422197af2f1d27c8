#!/usr/bin/env python3
"""oracle_pauses.py VLOCK SEED STEPS: runs random commands about pauses on the store in VLOCK_URL.

Several names, --match and --no-replace are decided above store.h, where oracle.py does not see them. After each
command this compares its status, and each lock's pause and events, with what the manual says.
"""
import collections
import fnmatch
import json
import random
import subprocess
import sys

NAMES = ["shop-a", "shop-b", "mail-a"]
HOUR_MS, EXIT_BUSY = 3600000, 75
Pause = collections.namedtuple("Pause", "hours cause is_matched")


def expect(what, got, wanted):
    if got != wanted:
        sys.exit("\n".join(log[-30:] + [f"{what}: vlock says {got}, the rule says {wanted}"]))


def run_vlock(allowed_statuses, *words):
    done = subprocess.run([sys.argv[1], *words], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
    if "--json" not in words:
        log.append(f"vlock {' '.join(words)}\n{done.stderr}")
    if done.returncode not in allowed_statuses:
        expect(f"the status of {words}", done.returncode, allowed_statuses)
    return done.stdout


def random_locks():
    """Returns some lock names, and the arguments that select them: the names themselves, or --match."""
    if rand.random() < 0.5:
        pattern = rand.choice(["shop-*", "*-a"])
        return fnmatch.filter(NAMES, pattern), ["--match", pattern]
    names = rand.sample(NAMES, rand.randint(1, len(NAMES)))
    return names, names


def record_pause(name, *pause):
    pauses[name] = Pause(*pause)
    events[name].append("pause")


def step_pause(hours):
    names, words = random_locks()
    flags, status = rand.choice([[], ["--no-replace"]]), 0
    for name in names:
        if name in pauses and "--match" in words and not pauses[name].is_matched:
            coverage["spared"] += 1
            status = EXIT_BUSY if pauses[name].hours < hours else status
        elif name in pauses and flags:
            coverage["refused"] += 1
            status = EXIT_BUSY
        elif name in pauses and pauses[name].cause == "failure" and pauses[name].hours > hours:
            coverage["spared"] += 1
        else:
            coverage["replaced" if name in pauses else "paused"] += 1
            record_pause(name, hours, "manual", "--match" in words)
    run_vlock([status], "pause", "--for", f"{hours}h", *flags, *words)


def step_resume(_):
    names, words = random_locks()
    for name in names:
        if name in pauses and (pauses[name].is_matched or "--match" not in words):
            coverage["resumed"] += 1
            del pauses[name]
            events[name].append("resume")
    run_vlock([0], "resume", *words)


def step_run_during_pause(hours):
    name, status = rand.choice(NAMES), rand.choice([0, 3])
    coverage["during"] += name in pauses
    events[name].append("run")
    if status and (name not in pauses or pauses[name].hours < hours):
        record_pause(name, hours, "failure", False)
    elif status and pauses[name].is_matched:
        record_pause(name, pauses[name].hours, "failure", False)
    run_vlock([status], "run", "-n", "--during-pause", "--pause-on-failure", f"{hours}h", name, "-c", f"exit {status}")


def step_release_with_pause(hours):
    name = rand.choice([name for name in NAMES if name not in pauses] or NAMES)
    token = run_vlock([EXIT_BUSY if name in pauses else 0], "acquire", "-n", "-t", "1h", name).strip()
    if name not in pauses:
        coverage["released"] += 1
        events[name].append("acquire")
        record_pause(name, hours, "failure", False)
        run_vlock([0], "release", "--pause", f"{hours}h", "--token", token, name)


def compare_with_model(name):
    status, history = (json.loads(run_vlock([0, EXIT_BUSY], verb, "--json", name)) for verb in ("status", "history"))
    expect(f"the pause of {name}", status["pause"] and (round(status["ttl_ms"] / HOUR_MS), status["pause"]["cause"]),
           pauses[name][:2] if name in pauses else None)
    expect(f"the events of {name}", [one["event"] for one in history["events"][:20]], events[name][::-1][:20])
    expect(f"unseen grants of {name}", sum(one["unseen"] for one in [history] + history["events"]), 0)


def main():
    for name in NAMES:
        run_vlock([0], "run", name, "--", "true")
    steps = int(sys.argv[3])
    for hours in rand.sample(range(1, steps + 1), steps):
        rand.choice(2 * [step_pause, step_resume, step_release_with_pause] + [step_pause, step_run_during_pause])(hours)
        for name in NAMES:
            compare_with_model(name)
    print(json.dumps(coverage, sort_keys=True))


rand, coverage, log = random.Random(sys.argv[2]), collections.Counter(), []
pauses, events = {}, {name: ["run"] for name in NAMES}
main()
