#!/usr/bin/env python3
"""stream.py KIND PACE CMD...: runs CMD with one stream as its stdout and stderr, and copies that stream to ./log.

KIND  pipe      of 64 KiB
      socket    a stream socket
      journal   the same as systemd makes it: only for writing, as large as we may, and named by JOURNAL_STREAM
      inetd     a stream socket that is also stdin
      datagram  a socket for datagrams, which is read only when CMD has ended
PACE  prompt, slow (256 bytes a second) or stalled (nothing). Once ./hurry exists, the reader is prompt.

Writes the PID of CMD to ./pid, and its status to ./status. Ends when nothing can write to the stream any more.
"""
import fcntl
import os
import socket
import subprocess
import sys
import threading
import time

SO_SNDBUFFORCE = 32
JOURNAL_BYTES = 8 << 20


def open_stream(kind: str) -> tuple[int, int]:
    if kind == "pipe":
        ours, theirs = os.pipe()
        fcntl.fcntl(ours, fcntl.F_SETPIPE_SZ, 65536)
        return ours, theirs
    near, far = socket.socketpair(type=socket.SOCK_DGRAM if kind == "datagram" else socket.SOCK_STREAM)
    if kind == "journal":
        far.shutdown(socket.SHUT_RD)
        try:
            far.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, JOURNAL_BYTES)
        except PermissionError:
            far.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, JOURNAL_BYTES)
        seen = os.fstat(far.fileno())
        os.environ["JOURNAL_STREAM"] = f"{seen.st_dev}:{seen.st_ino}"
    return near.detach(), far.detach()


def publish(name: str, number: int) -> None:
    with open(f"{name}.new", "w") as file:
        print(number, file=file)
    os.rename(f"{name}.new", name)


def wait_for_turn(pace: str) -> int:
    """Returns how many bytes to read."""
    until = time.monotonic() + {"prompt": 0, "slow": 0.25, "stalled": float("inf")}[pace]
    while time.monotonic() < until and not os.path.exists("hurry"):
        time.sleep(0.05)
    return 4096 if pace == "prompt" or os.path.exists("hurry") else 64


def main() -> None:
    kind, pace, *command = sys.argv[1:]
    ours, theirs = open_stream(kind)
    job = subprocess.Popen(command, stdin=theirs if kind == "inetd" else subprocess.DEVNULL, stdout=theirs,
                           stderr=theirs, start_new_session=True)
    os.close(theirs)
    publish("pid", job.pid)
    waiter = threading.Thread(target=lambda: publish("status", job.wait()))
    waiter.start()
    if kind == "datagram":
        waiter.join()
        os.set_blocking(ours, False)
    with open("log", "wb", buffering=0) as log:
        try:
            while data := os.read(ours, wait_for_turn(pace)):
                log.write(data)
        except BlockingIOError:
            pass


if __name__ == "__main__":
    main()
