#!/usr/bin/env python3
"""refuse.py CALL ERRNO CMD...: runs CMD under a seccomp filter that answers the system call CALL with
ERRNO. CALL may name a first argument, as in prctl:36, or a second, as in fcntl::37.
CALL+ also means all calls that Linux got later. All that CMD starts inherits the filter."""
import ctypes
import errno
import functools
import os
import re
import struct
import subprocess
import sys

LOAD, EQUALS, AT_LEAST, RETURN = 0x20, 0x15, 0x35, 0x06
NUMBER_AT, ARGUMENT_AT = 0, 16 if sys.byteorder == "little" else 20
ALLOW, FAIL = 0x7FFF0000, 0x50000
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 22, 38, 2
libc = ctypes.CDLL(None, use_errno=True)


@functools.lru_cache(maxsize=None)
def numbers():
    """The system calls of this machine, by name."""
    text = subprocess.run(["cc", "-E", "-dM", "-"], input="#include <asm/unistd.h>", text=True,
                          stdout=subprocess.PIPE, check=True).stdout
    macros = dict(re.findall(r"#define (\w+) (\w+)$", text, re.M))
    calls = {name[5:]: macros.get(value, value) for name, value in macros.items() if name[:5] == "__NR_"}
    return {name: int(value) for name, value in calls.items() if value.isdigit()}


def refuse(call, error):
    """Installs the filter in this process."""
    name, _, argument = call.rstrip("+").partition(":")
    test = AT_LEAST if call.endswith("+") else EQUALS
    steps = [(LOAD, 0, 0, NUMBER_AT), (test, 0, 3 if argument else 1, numbers()[name])]
    if argument:
        steps += [(LOAD, 0, 0, ARGUMENT_AT + 8 * argument.count(":")),
                  (EQUALS, 0, 1, int(argument.lstrip(":")))]
    steps += [(RETURN, 0, 0, FAIL | getattr(errno, error)), (RETURN, 0, 0, ALLOW)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program, 0, 0):
        raise OSError(ctypes.get_errno(), "no filter can be installed")


if __name__ == "__main__":
    import signal

    for ignored in signal.SIGPIPE, signal.SIGXFSZ:  # by Python
        signal.signal(ignored, signal.SIG_DFL)
    refuse(sys.argv[1], sys.argv[2])
    os.execvp(sys.argv[3], sys.argv[3:])
