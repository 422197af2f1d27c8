"""resp.py - reads and writes RESP2 and RESP3 on a stream, for the tools that stand between client and server."""
import collections

# One RESP message. raw: its bytes. kind: its type byte. value: a number, bytes, a list of values, or None.
Frame = collections.namedtuple("Frame", "raw kind value")


def encode(words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def read(stream):
    """Returns the next frame, or raises EOFError."""
    line = stream.readline()
    if not line:
        raise EOFError
    kind, rest = line[:1], line[1:-2]
    if kind not in b"$*>%":
        return Frame(line, kind, int(rest) if kind == b":" else rest)
    if int(rest) < 0:
        return Frame(line, kind, None)
    if kind == b"$":
        body = stream.read(int(rest) + 2)
        return Frame(line + body, kind, body[:-2])
    parts = [read(stream) for _ in range(int(rest) * (2 if kind == b"%" else 1))]
    return Frame(line + b"".join(part.raw for part in parts), kind, [part.value for part in parts])
