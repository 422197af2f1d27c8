#!/usr/bin/env python3
"""pictures.py DIRECTORY: plays the scenes below and writes each as DIRECTORY/NAME.svg. pictures.sh
starts it, in namespaces of its own.

Real processes play a scene on a real server. A picture holds what a terminal of 80 columns showed,
and no other text. From one run to the next only times change. For the README's picture, the server's
clock is set, so that a night passes in a moment."""
import contextlib
import fcntl
import html
import os
import pty
import re
import select
import socket
import struct
import subprocess
import sys
import termios
import time

import pyte

COLUMNS, ROWS = 80, 40
PATIENCE = 120  # seconds, a bound against hanging alone
PROMPT = "$ "
WAITING = r"waiting ([3-9]|\d\d+)s.* held by .* for \d.*s"  # a slow machine skips some seconds
HOUR, DAY = 3600, 86400


class Terminal:
    """A shell at a terminal of its own, and somebody who types."""

    def __init__(self):
        self.screen = pyte.Screen(COLUMNS, ROWS)
        self.stream = pyte.ByteStream(self.screen)
        pid, self.master = pty.fork()
        if pid == 0:
            fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", ROWS, COLUMNS, 0, 0))
            os.execvpe("sh", ["sh", "-i"], {**os.environ, "PS1": PROMPT})
        self.wait(self.is_ready)

    def lines(self):
        return [line.rstrip() for line in self.screen.display]

    def is_ready(self):
        return self.lines()[self.screen.cursor.y] == PROMPT.rstrip()

    def wait(self, is_true):
        end = time.monotonic() + PATIENCE
        while not is_true():
            if time.monotonic() > end:
                sys.exit("\n".join(["pictures.py: this never came to its end:", *self.lines()]))
            if select.select([self.master], [], [], 1)[0]:
                self.stream.feed(os.read(self.master, 65536))

    def enter(self, text):
        os.write(self.master, text.encode() + b"\r")
        self.wait(lambda: PROMPT + text in self.lines())

    def end_input(self):
        """Types Ctrl-D for the running command, and waits for its end."""
        os.write(self.master, b"\x04")
        self.wait(self.is_ready)

    def see(self, pattern):
        """What is shown as soon as a line matches."""
        self.wait(lambda: any(re.search(pattern, line) for line in self.lines()))
        return self.shown()

    def result(self):
        """What is shown when the shell is ready for the next command, without its new prompt."""
        self.wait(self.is_ready)
        return self.shown()[:-1]

    def shown(self):
        return "\n".join(self.lines()).rstrip().split("\n")


def on_host(host, pid, *command, **pipes):
    """Starts the command on a host of this name. It gets this pid, if the kernel lets us choose, so
    that each run shows the same."""
    with contextlib.suppress(OSError), open("/proc/sys/kernel/ns_last_pid", "w") as last:
        last.write(str(pid - 1))
    script = 'hostname "$0" && exec "$@"'
    return subprocess.Popen(["unshare", "--uts", "sh", "-c", script, host, *command], **pipes)


@contextlib.contextmanager
def held(host, pid, name, *options):
    """Within this the lock is held."""
    command = ["vlock", "run", *options, name, "--", "sh", "-c", "echo; exec cat"]
    pipe = subprocess.PIPE
    with on_host(host, pid, *command, stdin=pipe, stdout=pipe) as holder:
        holder.stdout.readline()
        yield
        holder.stdin.close()


@contextlib.contextmanager
def waited_for(host, pid, name, *options):
    """Within this somebody waits for the lock, if it stays held."""
    command = ["vlock", "run", *options, name, "--", "true"]
    with on_host(host, pid, *command, stderr=subprocess.PIPE) as waiter:
        waiter.stderr.readline()  # vlock says that it waits
        try:
            yield
        finally:
            waiter.terminate()


def is_listening(port):
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


@contextlib.contextmanager
def server(**variables):
    """Within this locks.example answers. It keeps nothing on disk, which the doctor finds."""
    with socket.socket() as any_socket:  # in a new network namespace the loopback device is down
        up = struct.pack("16sH14x", b"lo", 1)
        fcntl.ioctl(any_socket, 0x8914, up)  # SIOCSIFFLAGS, IFF_UP
    command = ["valkey-server", "--save", "", "--requirepass", os.environ["VLOCK_PASSWORD"],
               "--port", "0", "--tls-port", "6379", "--tls-auth-clients", "no",
               "--tls-cert-file", "cert", "--tls-key-file", "key"]
    with subprocess.Popen(command, env={**os.environ, **variables}, stdout=subprocess.DEVNULL) as process:
        try:
            while not is_listening(6379):
                if process.poll() is not None:
                    sys.exit("pictures.py: valkey-server does not start")
                time.sleep(0.05)
            yield
        finally:
            process.terminate()


def wait():
    """A run that waits for a lock, and one that has got it"""
    with open("deploy.sh", "w") as script:
        script.write("#!/bin/sh\necho 'version 2.5 is live'\n")
    os.chmod("deploy.sh", 0o755)
    terminal = Terminal()
    # Without a note the line that shows the wait fits the terminal.
    with held("ci-3", 4120, "deploy", "--note", ""):
        terminal.enter("vlock run deploy -- ./deploy.sh")
        waiting = terminal.see(WAITING)
    return [waiting, terminal.result()]


def readme_command(pattern):
    """The README's first command that matches, without a comment or the time fields of cron."""
    with open(os.path.join(os.path.dirname(__file__), os.pardir, "README.md"), encoding="utf-8") as readme:
        return re.search(pattern, readme.read()).group()


def set_server_clock(when):
    """Sets the clock of the server in front() to this time, from which it runs on."""
    with open("clock.new", "w") as file:
        file.write(str(round(when - time.time())))
    os.rename("clock.new", "clock")


@contextlib.contextmanager
def at_work(host, pid, line, began, ended):
    """Within this the job of that shell line waits for its input. By the server's clock, it has begun
    at `began`, and it is `ended` now. The long TTL outlasts that step of the clock."""
    set_server_clock(began)
    settings = {**os.environ, "VLOCK_TTL": "1h", "VLOCK_KEEP_OUTPUT": "yes"}
    pipe = subprocess.PIPE
    with open("mail", "w") as mail, \
            on_host(host, pid, "sh", "-c", "exec " + line, env=settings, stdin=pipe, stdout=pipe, stderr=mail) as job:
        job.stdout.readline()
        set_server_clock(ended)
        yield
        job.stdin.close()


def front():
    """A deploy waits for its turn, and the history shows why a backup has failed"""
    with open("Makefile", "w") as makefile:
        makefile.write("deploy:\n\t@echo; cat\n")
    with open("backup.sh", "w") as script:
        script.write("#!/bin/sh\necho; cat\necho 'tar: /backup/shop.tar: No space left on device' >&2\nexit 2\n")
    os.chmod("backup.sh", 0o755)
    nightly = readme_command(r"vlock run .* -- backup\.sh")
    deploy = readme_command(r"vlock run deploy -- make deploy")
    night = (time.time() - 4 * HOUR) // DAY * DAY  # the last one in which both tries are over
    set_server_clock(night)
    with server(LD_PRELOAD=os.path.abspath("clock.so")):
        for host, began, took in (("web1", 2.5 * HOUR + 1, 14 * 60 + 12), ("web2", 3.5 * HOUR + 1, 13 * 60 + 47)):
            with at_work(host, 911, nightly, night + began, night + began + took):
                pass
        deployer, reader = Terminal(), Terminal()
        with at_work("ci3", 412, deploy, time.time() - 130, time.time()):
            deployer.enter(deploy)
            waiting = deployer.see(WAITING)
        deployer.end_input()
        reader.enter(readme_command(r"vlock history --failed"))
        return [waiting, reader.result()]


def list_():
    """The locks of a server, and who waits for one of them"""
    terminal = Terminal()
    with held("db-1", 911, "backup", "-t", "5m", "--note", "nightly"), \
            held("ci-3", 4120, "deploy", "--note", "v2.4"), \
            waited_for("ci-7", 2276, "deploy", "--note", "v2.5"), \
            waited_for("ci-4", 3051, "deploy", "--note", "v2.6"):
        terminal.enter("vlock list")
        terminal.result()
        terminal.enter("vlock status deploy")
        return [terminal.result()]


def runs():
    """How the last run of each job has ended"""
    def run(host, name, *options, command="true"):
        on_host(host, 500, "vlock", "run", "-q", "--note", "", *options, "--prefix", "cron:", name,
                "--", "sh", "-c", command, stderr=subprocess.DEVNULL).wait()

    # A holder that never releases its lock has died when the lease ends, during the next run.
    on_host("db-2", 700, "vlock", "acquire", "-q", "--note", "", "-t", "1s", "--prefix", "cron:",
            "vacuum", stdout=subprocess.DEVNULL).wait()
    run("db-1", "backup", command="sleep 1.2")
    run("web-1", "mail")
    run("web-2", "mail", command="exit 3")
    run("web-2", "report", "--max-runtime", "500ms", command="sleep 60")
    run("web-1", "import")
    terminal = Terminal()
    with held("web-1", 2276, "import", "--note", "", "--prefix", "cron:"):
        for _ in range(2):
            run("web-2", "import", "-n")
        terminal.enter("vlock list --runs --prefix cron:")
        return [terminal.result()]


def doctor():
    """What the doctor says of a server, and what is to be done"""
    terminal = Terminal()
    terminal.enter("vlock doctor")
    return [terminal.result()]


SIZE, LINE, EDGE = 14, 20, 14  # of the letters, from line to line, around the text
STYLE = """
    rect { fill: #f6f8fa; stroke: #d0d7de }
    text { fill: #1f2328; font: %dpx ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace }
    .typed { font-weight: bold }
    @media (prefers-color-scheme: dark) {
      rect { fill: #161b22; stroke: #30363d }
      text { fill: #e6edf3 }
    }
""" % SIZE


def picture(title, screens):
    """The SVG: one window for each screen, from top to bottom."""
    width = int(COLUMNS * SIZE * 0.602) + 2 * EDGE  # a letter's width in most such fonts
    drawn, top = [], 0
    for lines in screens:
        height = len(lines) * LINE + 2 * EDGE - (LINE - SIZE)
        area = f'width="{width - 1}" height="{height - 1}"'
        drawn.append(f'<rect x="0.5" y="{top}.5" {area} rx="6"/>')
        for number, line in enumerate(lines):
            kind = ' class="typed"' if line.startswith(PROMPT) else ""
            place = f'x="{EDGE}" y="{top + EDGE + SIZE - 2 + number * LINE}"'
            drawn.append(f"<text {place}{kind}>{html.escape(line, quote=False)}</text>")
        top += height + EDGE
    size = f'width="{width}" height="{top - EDGE}" viewBox="0 0 {width} {top - EDGE}"'
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} role="img" xml:space="preserve">',
        f"<title>{html.escape(title)}</title>", f"<style>{STYLE}</style>", *drawn, "</svg>\n"])


def draw(scene):
    path = os.path.join(sys.argv[1], scene.__name__.rstrip("_") + ".svg")
    drawing = picture(scene.__doc__, scene())
    with open(path, "w", encoding="utf-8") as file:
        file.write(drawing)


def main():
    with server():
        for scene in (list_, wait, runs, doctor):
            draw(scene)
    draw(front)  # on a server of its own


main()
