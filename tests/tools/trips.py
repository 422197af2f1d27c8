#!/usr/bin/env python3
"""trips.py VLOCK [OPTION...] NAME: prints the connections and the round trips of a run before CMD starts.

It reads the system calls of `vlock run`, so it needs no proxy, and works on every topology without TLS.
Round trips that do not wait for each other count as one. The handshakes of TCP do not count.
"""
import re
import subprocess
import sys
import tempfile

CMD = "/bin/true"


def count_round_trips(calls):
    connections = trips = 0
    completed_trips = {}  # for each socket: how many round trips were complete when it last connected or received
    request_trip = {}  # for each socket: the number of the round trip that its last request belongs to
    for line in calls:
        if f'execve("{CMD}"' in line:
            return connections, trips
        call = re.match(r"(connect|sendto|sendmsg|writev?|recvfrom|read)\((\d+)<(?:TCP|socket).* = (-?\d+)", line)
        if not call:
            continue
        name, fd, result = call[1], call[2], int(call[3])
        if name == "connect" and "AF_INET" in line and "EISCONN" not in line and "EALREADY" not in line:
            if result < 0 or fd not in completed_trips:  # a second connect() only asks how the first has ended
                connections += 1
                completed_trips[fd] = trips
        elif fd in completed_trips and result > 0 and name in ("recvfrom", "read"):
            completed_trips[fd] = request_trip[fd]
            trips = max(trips, request_trip[fd])
        elif fd in completed_trips and result > 0:
            request_trip[fd] = completed_trips[fd] + 1
    raise SystemExit("CMD did not start")


def join_split_calls(log):
    """Yields the lines of strace without their PIDs. Joins the halves of a call that strace has printed as
    unfinished."""
    unfinished = {}
    for line in log:
        pid, call = line.rstrip().split(None, 1)
        if call.endswith("<unfinished ...>") and not call.startswith("execve"):
            unfinished[pid] = call
        else:
            yield unfinished.pop(pid, "") + call


def measure(vlock, *arguments):
    with tempfile.NamedTemporaryFile("r") as log:
        subprocess.run(["strace", "-f", "-qq", "-y", "-o", log.name, "-E", "ASAN_OPTIONS=detect_leaks=0", "-e",
                        "trace=execve,connect,sendto,sendmsg,write,writev,recvfrom,read",
                        vlock, "-q", "run", *arguments, "--", CMD], check=True)
        return count_round_trips(join_split_calls(log))


if __name__ == "__main__":
    print(*measure(*sys.argv[1:]))
