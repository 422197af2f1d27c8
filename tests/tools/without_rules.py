#!/usr/bin/env python3
"""without_rules.py DIRECTORY: takes each rule of a quorum out in turn, and runs the simulation without it.

It builds in DIRECTORY. Prints the fault that each removal leads to; the status is 1 if one leads to none."""
import pathlib
import re
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
STEPS = "400000"

# The rule, its file, its text, and what stands there without it.
RULES = [
    ("a promise refuses older writes", "model.h",
     "if (version_compare(&call->version, &m->promise) < 0)",
     "if (version_compare(&call->version, &m->version) < 0)"),
    ("a write needs the promises of a majority", "ballot.c", "view->yes >= b->panel->needed &&", "view->yes &&"),
    ("a write needs a majority", "ballot.c", "} else if (view->yes >= needed) {", "} else if (view->yes) {"),
    ("the newest value is the truth", "ballot.c", "version_compare(&told->version, &b->version) > 0", "first"),
    ("a client that has sent an accept does not just leave", "rules.c", "return !b->acquire.open || (view",
     "return true || (view"),
    ("a withdrawal outlasts its deadline", "ballot.c",
     "if (b->occasion.deadline_ms < now_ms + PATIENCE_MS + 16 * b->trip_ms)", "if (false)"),
    ("an extend applies once", "value.c", 'if (strstr(get(value->fields, "changes", list), item))', "if (false)"),
    ("the time left is that of the newest lease", "view.c", "told->grant.lease == grant->lease", "true"),
    ("the time left is the longest", "view.c", "told->left_ms > view->left_ms", "!view->left_ms"),
    ("an accept never shortens a lease", "model.h", "if (same && grant->lease", "if (false && grant->lease"),
    ("a renewal needs a lease that runs", "rules.c", "withdraws ? IF_ALLOWED : IF_HELD", "IF_ALLOWED"),
    ("a release that finds a later holder has not lost", "rules.c",
     "return in_time || value_remembers(&b->newest, b->target.fence);", "return false;"),
    ("a break is listed", "value.c", "    if (loss)\n        push", "    if (false)\n        push"),
    ("a release writes even if it reads free", "rules.c", "    if (!ends ||", "    if (true ||"),
    ("a break writes even if it reads free", "rules.c", "if (!request->settles ||", "if (true ||"),
    ("a break also writes over a promise", "rules.c", "!view->pending &&", ""),
    ("a member with a lease only tells", "ballot.c", "ASK_ACQUIRE) {\n        prepare(b, IF_FREE",
     "ASK_ACQUIRE) {\n        prepare(b, IF_ALLOWED"),
    ("a member is polite after a promise", "model.h", "call->condition != IF_ALLOWED && out->rival", "false"),
    ("a holder's promise stands", "ballot.c", "b->call.urgent = request", "b->call.urgent = false && request"),
    ("the loser of a duel does not run after the winner", "rules.c", "!own && was_busy(b)", "false"),
    ("an extend has a lease of its own", "rules.c", "call->value.grant.lease = (id",
     "call->value.grant.lease = kind == ASK_EXTEND ? call->value.grant.lease : (id"),
    ("a first ballot fits the member's clock", "model.h", "(call->guesses &&", "(false &&"),
    ("a stranger's key is left alone", "model.h", "if (*grant->id && stranger)", "if (false)"),
    ("a stranger's token goes to the scripts for one server", "rules.c",
     "!*b->target.id && foreign_count(b, b->token) ?", "false ?"),
    ("a break by 0.2.0 ends a grant", "view.c", "if (seat->told.ended &&", "if (false &&"),
    ("a fence exceeds the last one", "rules.c", "greater(last + 1, rules_clock_us(b, now_ms))",
     "greater(view->most.adopted + 1, rules_clock_us(b, now_ms))"),
    ("a member refuses a fence below that of 0.2.0", "model.h", "*grant->id && m->adopted >= grant->fence", "false"),
    ("a grant has one fence", "view.c", "passed ? view->most.fence : b->newest.grant.fence", "view->most.fence + 1"),
    ("a newcomer lets earlier waiters go first", "rules.c", "if (!own && must_yield(b, view))", "if (false)"),
    ("a release rings the first waiter", "model.h", "    m->ring(m, m->turn);\n", ""),
    ("a waiter loses its turn", "model.h", "if (model_left(m) || out->turn_ms > 0)", "if (true)"),
    ("a success holds later runs back", "rules.c", "is_declined(b, now_ms) || busy", "busy"),
]


def compile_one(work, source):
    subprocess.run(["cc", "-c", "-w", "-O1", "-std=c17", "-D_GNU_SOURCE", f"-I{ROOT}/src", f"-I{ROOT}/tests/unit",
                    source], cwd=work, check=True)


def first_fault(work):
    """Returns what the simulation says first against the objects in `work`, or None."""
    subprocess.run(["cc", "-o", "simulation", *work.glob("*.o")], cwd=work, check=True)
    said = subprocess.run([work / "simulation", STEPS, "first"], capture_output=True, text=True).stdout
    found = re.search(r"^# seed .* ms: (.*)", said, re.M)
    return found and found[1]


def main():
    work, missed = pathlib.Path(sys.argv[1]), 0
    for path in [*ROOT.glob("src/store/quorum/*.c"), *ROOT.glob("tests/unit/store/quorum/*.h"),
                 ROOT / "tests/unit/store/quorum/simulation_test.c",
                 *(ROOT / f"src/base/{name}.c" for name in ("text", "clock", "workflow")), ROOT / "src/store/job.c"]:
        if path.name != "quorum.c":
            shutil.copy(path, work)
    for _, name, text, _ in RULES:
        if (work / name).read_text().count(text) != 1:
            sys.exit(f"{name} does not have just once: {text}")
    for source in work.glob("*.c"):
        compile_one(work, source)
    if fault := first_fault(work):
        sys.exit(f"with all rules: {fault}")
    for rule, name, text, instead in RULES:
        path = work / name
        source = path if name.endswith(".c") else work / "simulation_test.c"
        whole, built = path.read_text(), source.with_suffix(".o").read_bytes()
        path.write_text(whole.replace(text, instead))
        compile_one(work, source)
        fault = first_fault(work)
        print(f"{rule}: {fault or 'NO FAULT WITHOUT IT'}", flush=True)
        missed += not fault
        path.write_text(whole)
        source.with_suffix(".o").write_bytes(built)
    sys.exit(missed > 0)


if __name__ == "__main__":
    main()
