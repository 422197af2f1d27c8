"""syslog.py SOCKET [stream] [stalled]: prints each message that comes in at SOCKET, a line each.

The file ./ready says that it listens. With `stalled`, it first fills its own queue, and reads only once ./go exists.
"""

import contextlib
import os
import socket
import sys
import time

path, is_stream = sys.argv[1], "stream" in sys.argv
kind = socket.SOCK_STREAM if is_stream else socket.SOCK_DGRAM
listener = socket.socket(socket.AF_UNIX, kind)
listener.bind(path)
if is_stream:
    listener.listen(8)
with contextlib.suppress(BlockingIOError):
    while "stalled" in sys.argv:
        with socket.socket(socket.AF_UNIX, kind | socket.SOCK_NONBLOCK) as client:
            client.connect(path)
            client.send(b"another program")
open("ready", "w").close()
while "stalled" in sys.argv and not os.path.exists("go"):
    time.sleep(0.05)
while True:
    print((listener.accept()[0] if is_stream else listener).recv(65536).decode().replace("\0", "<NUL>"), flush=True)
