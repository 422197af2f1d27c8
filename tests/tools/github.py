#!/usr/bin/env python3
"""The runner of GitHub Actions, as far as an action can see it: a job of two steps. It reads no workflow.

    github.py ACTION COMMAND [INPUT=VALUE...]

The first step is the action in the folder ACTION, the second one the shell command COMMAND, which
is left out if the first one fails. Then comes post.js, always. This process is called
Runner.Worker, or as the variable RUNNER_NAME says. An input or output that action.yml does not
declare is an error. With the variable WRAPPER that program starts node. With OUTER_INPUTS, which
has lines INPUT_NAME=VALUE, post.js gets these inputs, as it does in nested composite actions.
With STALE_DEFAULTS, post.js gets the defaults of the inputs as they were for main.js, and with
EVALUATES_VARIABLES, job.status is evaluated in the job's variables. Gitea's runner 3 does both.

SIGINT cancels the job: main.js gets SIGINT, after a while SIGTERM, and then SIGKILL. (The real
runner waits for 7.5 s and 2.5 s. This one is ten times as patient, for the sake of slow machines.)
With the variable IN_CONTAINER main.js gets nothing, as in a container; post.js must end it then, or
the job does not end.

Prints what the steps write. The exit status is 1 if one of them failed, or was cancelled. Leaves
job.json in the working directory: an object with env, outputs, state, and obeyed, the commands that
the runner found in the log, each [NAME, PROPERTIES, TEXT].
"""
import json
import os
import re
import signal
import subprocess
import sys

import yaml

COMMANDS = {"add-mask", "add-matcher", "add-path", "debug", "echo", "endgroup", "error", "group",
            "notice", "remove-matcher", "save-state", "set-env", "set-output", "stop-commands",
            "warning"}
FILES = {"GITHUB_ENV": "env", "GITHUB_OUTPUT": "outputs", "GITHUB_STATE": "state"}
RUN = {"GITHUB_SERVER_URL": "https://github.example", "GITHUB_REPOSITORY": "shop/web",
       "GITHUB_RUN_ID": "815", "GITHUB_RUN_ATTEMPT": "1", "GITHUB_JOB": "lock"}  # unless these variables are set


class Cancelled(Exception):
    pass


def cancel(*_):
    raise Cancelled


def pairs(text):
    """What a step has written to one of the runner's files: NAME=VALUE, or NAME<<END lines END."""
    lines = iter(text.split("\n"))
    for line in lines:
        if not line:
            continue
        name, kind, rest = re.fullmatch(r"(.+?)(=|<<)(.*)", line).groups()
        value = [rest] if kind == "=" else []
        if kind == "<<":
            while (line := next(lines)) != rest:
                value.append(line)
        yield name, "\n".join(value)


def unescape(text):
    for code, character in ("%0D", "\r"), ("%0A", "\n"), ("%3A", ":"), ("%2C", ","), ("%25", "%"):
        text = text.replace(code, character)
    return text


def command(line):
    """The command that the runner finds in a line of the log: ::NAME PROPERTIES::TEXT at its
    beginning, or ##[NAME PROPERTIES]TEXT anywhere."""
    for pattern in r"\s*::(.*?)::(.*)", r".*?##\[(.*?)\](.*)":
        found = re.fullmatch(pattern, line, re.S)
        name, _, properties = found[1].partition(" ") if found else ("", "", "")
        if name.lower() in COMMANDS:
            return [name, unescape(properties), unescape(found[2])]
    return None


class Job:
    def __init__(self, action, inputs):
        with open(action + "/action.yml") as f:
            self.manifest = yaml.safe_load(f)
        self.action = action
        self.left = None  # a step that goes on although it was cancelled
        self.found = {"env": {}, "outputs": {}, "state": {}, "obeyed": []}
        declared = self.manifest["inputs"]
        assert inputs.keys() <= declared.keys(), inputs
        defaults = {name: str(about.get("default", "")) for name, about in declared.items()}
        defaults["matrix"] = ""
        self.status = "success"
        if "STALE_DEFAULTS" in os.environ:
            defaults = self.evaluate(defaults)
        self.inputs = {f"INPUT_{name.upper()}": value for name, value in (defaults | inputs).items()}
        os.makedirs("temp", exist_ok=True)
        self.env = RUN | os.environ | {"RUNNER_TEMP": os.path.abspath("temp"), "GITHUB_ACTIONS": "true",
                                       "RUNNER_TRACKING_ID": "github_1", "GITHUB_PATH": os.path.abspath("temp/PATH")}
        open(self.env["GITHUB_PATH"], "w").close()

    def evaluate(self, values):
        return {name: value.replace("${{ job.status }}", self.status) for name, value in values.items()}

    def read_files(self):
        for variable, what in FILES.items():
            with open(self.env[variable], newline="") as f:
                self.found[what] |= pairs(f.read())
        assert self.found["outputs"].keys() <= self.manifest["outputs"].keys(), self.found
        with open("job.json", "w") as f:
            json.dump(self.found, f)

    def read_log(self, step):
        for line in step.stdout:
            print(line, end="", flush=True)
            if obeyed := command(line.rstrip("\n")):
                self.found["obeyed"].append(obeyed)

    def end(self, step):
        for number, seconds in (signal.SIGINT, 75), (signal.SIGTERM, 25), (signal.SIGKILL, None):
            step.send_signal(number)
            try:
                step.wait(seconds)
                return
            except subprocess.TimeoutExpired:
                pass

    def run(self, stage):
        """Runs main.js or post.js; whether it succeeded."""
        for variable in FILES:
            self.env[variable] = os.path.abspath(f"temp/{variable}_{stage}")
            open(self.env[variable], "w").close()
        state = {f"STATE_{name}": value for name, value in self.found["state"].items()}
        inputs = self.evaluate(self.inputs)
        variables = self.evaluate(self.found["env"]) if "EVALUATES_VARIABLES" in os.environ else self.found["env"]
        if stage == "post" and "OUTER_INPUTS" in os.environ:
            inputs = dict(pairs(os.environ["OUTER_INPUTS"]))
        step = subprocess.Popen([os.environ.get("WRAPPER", "node"),
                                 f"{self.action}/{self.manifest['runs'][stage]}"],
                                env=self.env | variables | inputs | state,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True)
        try:
            self.read_log(step)
            return step.wait() == 0
        except Cancelled:
            if "IN_CONTAINER" in os.environ:
                self.left = step
            else:
                self.end(step)
                self.read_log(step)
            return False
        finally:
            self.read_files()


def main():
    with open("/proc/self/comm", "w") as f:
        f.write(os.environ.get("RUNNER_NAME", "Runner.Worker"))
    signal.signal(signal.SIGINT, cancel)
    job = Job(sys.argv[1], dict(word.split("=", 1) for word in sys.argv[3:]))
    good = job.run("main")
    if good:
        with open(job.env["GITHUB_PATH"]) as f:
            path = ":".join([*reversed(f.read().splitlines()), job.env["PATH"]])
        step = subprocess.run(["sh", "-c", sys.argv[2]], env=job.env | job.found["env"] | {"PATH": path})
        good = step.returncode == 0
        job.read_files()
    job.status = "success" if good else "failure"
    good = job.run("post") and good
    if job.left:
        job.left.wait()
    sys.exit(not good)


main()
