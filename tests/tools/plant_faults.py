#!/usr/bin/env python3
"""Plants small faults in random lines that src has gained since a commit, and counts how many the tests notice.

docs/contributing/testing.md has the method. The work is done in a copy of the tree, in build/faults.
Needs root, for namespaces. Exits with 1 if a fault has survived."""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPY = ROOT / "build/faults"
BUILD = COPY / "build/dev"
TEST_TIMEOUT_S = 120  # a fault can make a test hang
FEW_SUITES = 6  # a commit that changes more suites says little about any of its lines

# A faulty vlock may signal any process, or connect anywhere. So each job gets its own processes and network.
# The shell stays as process 1, to reap orphans.
ISOLATED = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--net",
            "sh", "-c", 'ip link set lo up && "$@"; exit', "sh"]

# The suites that should notice a fault, as NAME or NAME@STORE. The first row that matches the path below src counts.
SUITES = [
    (r"cli/crontab/|cmd_crontab", "crontab-flock-files crontab-changes no-store crontab"),
    (r"cli/doctor/|cmd_doctor",
     "doctor-replicas doctor-remedies doctor-restarts doctor-standby doctor-advice doctor-causes doctor"),
    (r"cli/script/|cmd_script", "no-store script script-ends"),
    (r"cli/view/|cmd_list|cmd_status|cmd_history",
     "why-not list width group-views stop status-pauses last-run history operator"),
    (r"cmd_help|cli/command\.|cli/completion/|main\.c", "help mistakes no-store empty-token completion"),
    (r"cmd_config", "topology-settings no-store nested-logins config"),
    (r"cmd_reacquire|grant_terms", "reacquire reacquire@valkey inherited-terms token-rules moving-slot"),
    (r"cmd_(wait|locked)|free_wait|conf/plural",
     "wait-free wait-free@valkey session-grace wait-end mistakes operator wait-free@quorum"),
    (r"cmd_(pause|resume)|lock/pause", "pause-names pause wait-free pause-faults cron-waits reclaim"),
    (r"cmd_(stop|break|forget)|cli/operator/", "batch-names wait-free forget stop keeper-stop operator leftovers take"),
    (r"cmd_release", "token-rules empty-token release-faults keeper-stop unless-done step-release carriers "
                     "temporary-token-file private-directory step-outages tokens pause background-cases"),
    (r"cmd_acquire|token|inherit/",
     "token-rules empty-token carriers temporary-token-file nested-logins repeated-options step-release "
     "private-directory step-outages unsure-requests tokens keeper-stop keepalive background-cases background"),
    (r"cli/context/", "no-store token-rules empty-token mistakes keeper-stop tokens step-outages slow-names"),
    (r"cli/acquire/result", "early-tries periods schedules"),
    (r"conf/options/|cli/acquire/", "repeated-options mistakes token-rules no-store pairs input"),
    (r"conf/(login|connect)", "nested-logins nested-own-login topology-settings logins stalled-replicas slow-names"),
    (r"conf/", "nested-logins nested-own-login no-store topology-settings logins config map"),
    (r"session/", "session-steps wait-free wait-free@valkey session-grace session session-faults stalled-replicas"),
    (r"keeper/", "keeper-ends keeper-stop step-release keepalive unless-done holders-after-stop slow-names"),
    (r"proc/cron|acquire/(progress|wait)", "cron-waits progress"),
    (r"proc/tree|supervise/(background|treatment)",
     "background-cases background-kinds background daemons wait-children supervise-tree namesake no-proc unkillable"),
    (r"proc/(guard|child)|supervise/relay",
     "background-cases cancel background signals shell-signals supervise-signals early-signals crash guard terminal"),
    (r"supervise/(loss|stop)", "background-cases background supervise-lost supervise-limits if-taken "
                               "holders-after-stop double-faults one-result partial-release unkillable"),
    (r"supervise/step_", "step-release script-ends cancel reenter owned background-cases"),
    (r"cli/run/(acquire|prepare|start)", "step-terms repeated-options token-rules owned reenter late-runs "
                                         "private-directory step-release periods background"),
    (r"cli/run/release|supervise/(success|cleanup)",
     "one-result unless-done unkillable crash signalled-results unless-done-faults background run"),
    (r"proc/|supervise/|cli/run/|cmd_run",
     "background-cases background cancel daemons wait-children step-release one-result reenter run crash "
     "repeated-options unless-done local-reboot signals supervise-tree supervise-lost"),
    (r"wire/", "calls@valkey protocol logins slow-names tls dialects"),
    (r"store/local/directory", "private-directory local-space cloned-hosts contract"),
    (r"store/local/", "local-reboot local-stamps local-serial local-machines local-space cloned-hosts contract pause"),
    (r"store/quorum/|(register|member|copy)\.lua", "quorum-rules contract@quorum quorum repair"),
    (r"(peek|queue|waiters)\.lua", "waiter-entries group-views@valkey formats contract@valkey wakeup"),
    (r"(history|latest|reclaim)\.lua", "serial-lifetime reclaim history@valkey forget@valkey preempt"),
    (r"(release|result)\.lua|valkey/request/terms", "unless-done@valkey contract@valkey results"),
    (r"stop\.lua", "stop@valkey leftovers"),
    (r"(state|lock|prelude|confirm)\.lua", "contract@valkey serial-lifetime plain-replicas formats outages failovers"),
    (r"losses\.lua", "losses"),
    (r"store/valkey/.*(barrier|replica|sentinel|primary)",
     "plain-replicas stalled-replicas min-replicas demoted-primary sentinel failovers"),
    (r"store/valkey/", "contract@valkey serial-lifetime stalled-replicas troubled-hosts refusing-nodes "
                       "endless-hand-off sentinel-grace reclaim history@valkey"),
    (r"", "contract contract@valkey progress why-not notes local-reboot run"),
]

# The faults, as a pattern and its replacement. The patterns see neither comments nor the text of strings.
TERM = r"[!*&]*\w(?:[\w.\[\]]|->)*(?:\((?:[^()]|\([^()]*\))*\))?"
CONDITION = rf"{TERM}(?: (?:[=!~<>]=|[<>]) {TERM})?"
COMMON_FAULTS = [(r" < ", " >= "), (r" <= ", " > "), (r" > ", " <= "), (r" >= ", " < "), (r" \+ ", " - "),
                 (r" - ", " + "), (r"\btrue\b", "false"), (r"\bfalse\b", "true")]
FAULTS = {
    ".c": COMMON_FAULTS + [
        (r" == ", " != "), (r" != ", " == "), (r"&&", "||"), (r"\|\|", "&&"), (r"!(?=[\w*(])", ""),
        (rf"{CONDITION}(?= &&)|(?<=&& ){CONDITION}(?=[;)])", "true"),
        (rf"{CONDITION}(?= \|\|)|(?<=\|\| ){CONDITION}(?=[;)])", "false"),
        (rf"(?:(?<=if \(){CONDITION}(?=\))|{CONDITION}(?= \?))", "false"),
        (rf"^ +(?:{TERM}(?: [-+|&]?= .*|\+\+|--)?|(?<=     )return\b.*);$", ";")],
    ".lua": COMMON_FAULTS + [
        (r" == ", " ~= "), (r" ~= ", " == "), (r" and ", " or "), (r" or ", " and "), (r"\bnot ", ""),
        (r"(?<=if ).*(?= then)", "false"), (rf"^ +(?!end\b|else\b){TERM}(?: = .*)?$", "")],
}
COMMENTS = {".c": r"/\*(?s:.*?)\*/|(?m:^#.*)", ".lua": r"--.*"}
STRINGS = r""""(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'"""


@dataclasses.dataclass(frozen=True)
class Fault:
    path: str
    number: int
    before: str
    after: str


@dataclasses.dataclass(frozen=True)
class Failure:
    job: str  # a unit test's target, or a suite as in SUITES
    test: str  # empty for a unit test


def git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], cwd=ROOT, check=True, capture_output=True, text=True).stdout


def added_lines(since: str, pathspecs: list[str]) -> Iterator[tuple[str, int]]:
    """Yields the path and number of each line of C or Lua that the working tree has added or changed."""
    path = ""
    for line in git("diff", "--no-ext-diff", "--no-color", "--no-prefix", "-U0", since, "--", *pathspecs).splitlines():
        if line.startswith("+++ "):
            path = line.removeprefix("+++ ")
        elif (hunk := re.match(r"@@ \S+ \+(\d+)(?:,(\d+))?", line)) and pathlib.Path(path).suffix in FAULTS:
            yield from ((path, int(hunk[1]) + i) for i in range(int(hunk[2] or 1)))


def faults_of(path: str, number: int) -> list[Fault]:
    source = COPY / path
    text = source.read_text()
    code = re.sub(f"({STRINGS})|{COMMENTS[source.suffix]}",
                  lambda found: re.sub(".", "_" if found[1] else " ", found[0]), text)
    line, masked = text.split("\n")[number - 1], code.split("\n")[number - 1].rstrip()
    return [Fault(path, number, line, line[:found.start()] + replacement + line[found.end():])
            for pattern, replacement in FAULTS[source.suffix] for found in re.finditer(pattern, masked)]


def draw_faults(since: str, pathspecs: list[str], seed: int) -> Iterator[Fault]:
    """Yields one fault for each added line that has any, in an order that the seed and the source decide."""
    dice = random.Random(seed)
    lines = list(added_lines(since, pathspecs))
    dice.shuffle(lines)
    for path, number in lines:
        if faults := faults_of(path, number):
            yield dice.choice(faults)


def copy_tree() -> None:
    """Brings COPY up to date. Unchanged files keep their times, so that a later draw builds only what has changed."""
    names = {name for name in git("ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
             if (ROOT / name).is_file()}
    for path in [*COPY.glob("src/**/*"), *COPY.glob("tests/**/*")]:
        if path.is_file() and str(path.relative_to(COPY)) not in names:
            path.unlink()
    for name in names:
        copy = COPY / name
        if not copy.exists() or copy.read_bytes() != (ROOT / name).read_bytes():
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, copy)
    BUILD.mkdir(parents=True, exist_ok=True)
    for download in "hiredis", "newest", "old-redis":
        if (ROOT / "build" / download).exists() and not (BUILD.parent / download).exists():
            (BUILD.parent / download).symlink_to(ROOT / "build" / download)


def builds(*targets: str) -> bool:
    return subprocess.run(["cmake", "--build", BUILD, "--target", *targets], capture_output=True).returncode == 0


@contextlib.contextmanager
def line_replaced(fault: Fault, line: str) -> Iterator[None]:
    """Puts `line` in the place of the fault's line for a while. The caller builds."""
    source = COPY / fault.path
    text = source.read_text()
    lines = text.split("\n")
    lines[fault.number - 1] = line
    source.write_text("\n".join(lines))
    try:
        yield
    finally:
        source.write_text(text)


def suites_of_commit(fault: Fault) -> list[str]:
    """Returns the suites that were changed together with the fault's line."""
    commit = git("blame", "--porcelain", f"-L{fault.number},{fault.number}", "--", fault.path).split()[0]
    if not commit.strip("0"):  # not committed yet
        return []
    names = git("show", "--format=", "--name-only", commit, "--", "tests/*/*.bats").split()
    return [pathlib.Path(name).stem for name in names if (COPY / name).exists()] if len(names) <= FEW_SUITES else []


def jobs_for(fault: Fault) -> list[str]:
    """Returns the unit tests of the file's folder or header, the suites of the line's commit, and those of SUITES."""
    name = pathlib.Path(fault.path).relative_to("src")
    units = [unit.relative_to(COPY / "tests").with_suffix("") for unit in sorted(COPY.glob("tests/unit/**/*_test.c"))
             if unit.parent == COPY / "tests/unit" / name.parent or f'"{name.with_suffix(".h")}"' in unit.read_text()]
    suites = next(suites for pattern, suites in SUITES if re.search(pattern, str(name)))
    return list(dict.fromkeys(["_".join(unit.parts) for unit in units] + suites_of_commit(fault) + suites.split()))


def command_of(job: str, test: str) -> list[str]:
    """Returns the command for the tests of `job` that CI runs, or for only one of them."""
    if job.startswith("unit_"):
        return ["timeout", str(TEST_TIMEOUT_S), str(BUILD / "tests/unit" / job)]
    suite, _, store = job.partition("@")
    [file] = COPY.glob(f"tests/*/{suite}.bats")
    words = ".*".join(re.findall(r"\w+", re.sub(r"^[\w-]+: ", "", test)))  # without the prefix that names the store
    # As in tests/CMakeLists.txt, the tags `same` and `server` together keep a test off the base store.
    tags = ["--filter-tags", "!all,!search,!same", "--filter-tags", f"!all,!search,{'' if store else '!'}server"]
    return ["env", *([f"VLOCK_TEST_STORE={store}"] if store else []), "bats", "--tap", *tags,
            *(["--filter", words] if test else []), str(file)]


class Trial:
    """Runs jobs on the present build, until one has a failure that is not among `ignored`."""

    def __init__(self, ignored: frozenset[Failure] = frozenset()) -> None:
        self.ignored = ignored
        self.failure: Failure | None = None
        self.finished: set[str] = set()
        self.processes: list[subprocess.Popen[str]] = []
        self.is_stopped = False
        self.mutex = threading.Lock()

    def stop(self, failure: Failure | None) -> None:
        with self.mutex:
            if not self.is_stopped and failure not in self.ignored:
                self.is_stopped, self.failure = True, failure
                for process in self.processes:
                    process.kill()

    def run_job(self, job: str, test: str = "") -> None:
        with tempfile.TemporaryDirectory(prefix="", ignore_cleanup_errors=True) as directory:
            os.chmod(directory, 0o1777)  # some tests change their user
            variables = {"TMPDIR": directory, "VLOCK_BIN": str(BUILD / "vlock"),
                         "BATS_TEST_TIMEOUT": str(TEST_TIMEOUT_S)}
            with self.mutex:
                if self.is_stopped:
                    return
                process = subprocess.Popen(ISOLATED + command_of(job, test), cwd=COPY, env=os.environ | variables,
                                           text=True, errors="replace", process_group=0,
                                           stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
                self.processes.append(process)
            self.read_results(job, process)

    def read_results(self, job: str, process: subprocess.Popen[str]) -> None:
        is_unit, has_plan = job.startswith("unit_"), False
        with process:
            for line in process.stdout or []:
                has_plan = has_plan or line.startswith("1..")
                if not is_unit and (found := re.match(r"not ok \d+ (.*?)( # timeout after.*)?$", line)):
                    self.stop(Failure(job, "" if found[1].endswith("_file failed") else found[1]))
        if is_unit and process.returncode:
            self.stop(Failure(job, ""))
        if not (is_unit or has_plan or self.is_stopped):
            sys.exit(f"bats has not started: {process.args!r}")
        if not self.is_stopped:
            self.finished.add(job)

    def run(self, jobs: list[str], at_once: int) -> Failure | None:
        with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
            try:
                list(pool.map(self.run_job, jobs))
            finally:
                self.stop(None)
        return self.failure


def fails_again(failure: Failure) -> bool:
    trial = Trial()
    trial.run_job(failure.job, failure.test)
    return trial.failure is not None


def find_failure(fault: Fault, at_once: int) -> Failure | None:
    """Returns a test that fails twice with the planted fault, and passes without it."""
    jobs = jobs_for(fault)
    targets = ["vlock", "watcher", "many", "asker", "members", *(job for job in jobs if job.startswith("unit_"))]
    ignored: frozenset[Failure] = frozenset()
    while True:
        if not builds(*targets):
            sys.exit(f"cannot build {' '.join(targets)} in {BUILD}")
        trial = Trial(ignored)
        if not (failure := trial.run(jobs, at_once)):
            return None
        if fails_again(failure):
            with line_replaced(fault, fault.before):
                if builds(failure.job if failure.job in targets else "vlock") and not fails_again(failure):
                    return failure
        print(f"    ignored, as it passes alone or fails without the fault: {failure.job} {failure.test}", flush=True)
        ignored |= {failure}
        jobs = [job for job in jobs if job not in trial.finished]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("since", help="a commit; faults go into the lines that were added after it")
    parser.add_argument("pathspec", nargs="*", default=["src"], help="the files to draw from, as for git diff")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--count", type=int, default=20, help="how many faults to plant (default: 20)")
    parser.add_argument("--only", type=int, action="append", metavar="N", help="try only this fault of the draw")
    parser.add_argument("--jobs", type=int, default=4, help="how many suites run at once (default: 4)")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    copy_tree()
    subprocess.run(["cmake", "--preset", "dev", "-DVLOCK_WERROR=OFF"], cwd=COPY, check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["cmake", "--build", BUILD, "--target", "vlock"], check=True, stdout=subprocess.DEVNULL)
    drawn = tried = noticed = 0
    for fault in draw_faults(options.since, options.pathspec, options.seed):
        if drawn == options.count:
            break
        with line_replaced(fault, fault.after):
            if not builds("vlock"):
                continue
            drawn += 1
            if options.only and drawn not in options.only:
                continue
            print(f"{drawn}. {fault.path}:{fault.number}\n    - {fault.before.strip()}\n    + {fault.after.strip()}",
                  flush=True)
            failure = find_failure(fault, options.jobs)
        tried += 1
        noticed += failure is not None
        print(f"    noticed by {failure.job} {failure.test}" if failure else "    SURVIVED", flush=True)
    print(f"seed {options.seed}: the tests have noticed {noticed} of {tried} faults")
    return int(noticed < tried)


if __name__ == "__main__":
    sys.exit(main())
