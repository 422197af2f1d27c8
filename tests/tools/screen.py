#!/usr/bin/env python3
"""screen.py COLUMNS COMMAND...: runs the command with stdout on a terminal of that width, and prints its output. Exits
with the command's status. If $TYPED is set, stdin and stderr are on the terminal too, and $TYPED is typed at a [y/N]
prompt."""
import fcntl
import os
import struct
import subprocess
import sys
import termios

master, slave = os.openpty()
fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", 24, int(sys.argv[1]), 0, 0))
stdin_and_stderr = slave if "TYPED" in os.environ else None
command = subprocess.Popen(sys.argv[2:], stdin=stdin_and_stderr, stdout=slave, stderr=stdin_and_stderr)
os.close(slave)
try:
    while data := os.read(master, 65536):
        sys.stdout.buffer.write(data.replace(b"\r", b""))
        if data.endswith(b"[y/N] "):
            os.write(master, os.environb[b"TYPED"] + b"\n")
except OSError:  # the command has closed the terminal
    pass
sys.exit(command.wait())
