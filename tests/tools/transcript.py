#!/usr/bin/env python3
"""transcript.py [--no-terminal]: runs the transcript on stdin in one bash, and compares the output.

A line that begins with `$ ` is a command. It continues after a backslash, and to the end of a here-document. The lines
up to the next command are its stdout and stderr, as a wide terminal shows them. Its stdin is empty. A command that
fails must show some output, or be followed by `echo $?`. `await COMMAND...` silently waits until COMMAND succeeds.

The real output may differ from the transcript in spacing, in the places of line breaks, and in what VOLATILE lists.
A page may call this machine and its user by any name in HOSTS and USERS. `...` stands for any text, also for lines."""
import os
import pty
import pwd
import re
import socket
import subprocess
import sys
import termios

HOSTS = r"(?:web|ci|build|node|db)\d|laptop|" + re.escape(socket.gethostname())
USERS = r"alice|bob|root|" + re.escape(pwd.getpwuid(os.getuid()).pw_name)
VOLATILE = [
    (r"vl1:[^\s\"']+", "TOKEN"),
    (r"\d{4}-\d\d-\d\d(?:[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?|\b\d\d:\d\d:\d\d\b", "TIME"),
    (r"\b\d{13,}\b", "FENCE"),
    (r"\b(?:\d+(?:\.\d+)? ?(?:ms|us|[smhd]))+\b", "DURATION"),
    (rf"(?<![\w-])(?:{HOSTS})(?![\w-]|\.\w)", "HOST"),
    (rf"(?<![\w/-])(?:{USERS})(?![\w-])", "USER"),
    (r"(\bpid\"?[ :]|\bHOST:)\d+", r"\1PID"),
    (r"\b(Valkey|Redis|valkey|redis) \d+(?:\.\d+)+", "SERVER"),
]
STATUS_DELIMITER = "\x1e"  # the shell prints a command's status between two of these
PRELUDE = """
await() { for _ in $(seq 3000); do "$@" >/dev/null 2>&1 && return; sleep 0.1; done; return 1; }
transcript_end() { local status=$?; printf '\\036%d\\036' $status; return $status; }
"""


def parse_transcript(text):
    """Returns pairs of a command and the output that is shown for it."""
    steps, lines = [], iter(text.splitlines())
    for line in lines:
        if not line.startswith("$ "):
            if not steps:
                sys.exit(f"output before the first command: {line}")
            steps[-1][1] += line + "\n"
            continue
        command = line[2:]
        while command.endswith("\\"):
            command += "\n" + next(lines)
        here_document = re.search(r"(?<!<)<<['\"]?(\w+)", command)
        while here_document and not command.endswith("\n" + here_document[1]):
            command += "\n" + next(lines)
        steps.append([command, ""])
    return steps


def run_commands(commands, at_terminal):
    """Returns pairs of output and status, for the commands that the shell has finished."""
    reader, writer = pty.openpty() if at_terminal else os.pipe()
    if at_terminal:
        termios.tcsetwinsize(writer, (50, 120))
    script = PRELUDE + "".join(f"{command}\ntranscript_end\n" for command in commands)
    # The script is not in argv, where a command could find it with ps.
    shell = subprocess.Popen(["bash", "-c", 'eval "$(cat)"'], stdin=subprocess.PIPE, stdout=writer, stderr=writer,
                             env=dict(os.environ, TERM="dumb", NO_COLOR="1"))
    os.close(writer)
    shell.stdin.write(script.encode())
    shell.stdin.close()
    output = b""
    try:  # a background process may keep the output open, so count the commands
        while output.count(STATUS_DELIMITER.encode()) < 2 * len(commands) and (more := os.read(reader, 65536)):
            output += more
    except OSError:  # a closed terminal gives EIO instead of end of file
        pass
    shell.wait()
    parts = output.decode(errors="replace").replace("\r\n", "\n").split(STATUS_DELIMITER)
    return list(zip(parts[::2], map(int, parts[1::2])))


def mask_volatile_text(text):
    text = " ".join(text.split())
    for pattern, word in VOLATILE:
        text = re.sub(pattern, word, text)
    return text


def output_matches(expected, actual):
    return re.fullmatch(".*".join(re.escape(part.strip()) for part in mask_volatile_text(expected).split("...")),
                        mask_volatile_text(actual))


def main():
    steps = parse_transcript(sys.stdin.read())
    if not steps:
        sys.exit("the transcript has no command")
    commands = [command for command, _ in steps]
    results = run_commands(commands, "--no-terminal" not in sys.argv)
    errors = [f"the shell ended at: {command}" for command in commands[len(results):][:1]]
    for (command, expected), (actual, status), following in zip(steps, results, commands[1:] + [""]):
        print(f"$ {command}\n{actual}", end="")
        if not output_matches(expected, actual):
            errors.append(f"$ {command}\nthe page shows:\n{expected}but it printed:\n{actual}")
        elif status and not expected.strip(". \n") and not following.startswith("echo $?"):
            errors.append(f"$ {command}\nfailed with status {status}, and the page does not show that")
    sys.exit("".join(f"\nWRONG: {fault}" for fault in errors) or 0)


main()
