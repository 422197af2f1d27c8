"""lua_coverage.py - measures which blocks of the Lua scripts run on a server, for ../coverage.sh.

    lua_coverage.py instrument SCRIPTS OUT    copies the scripts to OUT/scripts, with a probe in each block
    lua_coverage.py wrap OUT SERVER NAME      writes OUT/bin/NAME, which runs SERVER and records its probes
    lua_coverage.py report OUT                prints the figures of each file, and the blocks that never ran

A block is the body of a function, of a branch or of a loop. Its probe is a call of math.tan(), which the scripts do not
use otherwise. Unlike a command, it changes no key, reply or statistic that a test could see. The wrapper preloads a
tan() that sets a byte in the mapped file OUT/hits, so a server that is killed loses nothing. That needs cc, and a
server that is linked dynamically."""
import collections
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys

# What follows `--@old-server ` is code (prelude.lua). embed.cmake refuses long strings and long comments.
TOKEN = re.compile(r"""--@old-server |--.*|'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|\w+|\n|.""")

RECORDER = """
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>
static char *hits;
__attribute__((constructor)) static void map_hits(void) {
    int fd = open(HITS, O_RDWR);
    hits = mmap(NULL, COUNT, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (hits == MAP_FAILED)
        abort();
    close(fd);
}
double tan(double number) {
    if (number >= 0 && number < COUNT)
        hits[(int)number] = 1;
    return 0;
}
"""


def add_probes(name, source, blocks):
    """Returns the source with its probes, each on the line on which its block begins. Adds the blocks to `blocks`."""
    lines, result, line, in_parameters = source.split("\n"), [], 1, False
    for token in TOKEN.findall(source):
        result.append(token)
        if token == "\n":
            line += 1
        elif token == "function":
            in_parameters = True
        elif token in ("then", "else", "do", "repeat") or (token == ")" and in_parameters):
            result.append(f" math.tan({len(blocks)});")
            blocks.append([name, line, "function" if in_parameters else token, lines[line - 1].strip()])
            in_parameters = False
    return "".join(result)


def instrument(scripts, out):
    out, blocks = pathlib.Path(out).resolve(), []
    (out / "scripts").mkdir(parents=True)
    for path in sorted(pathlib.Path(scripts).glob("*.lua")):
        source = path.read_text()
        if "math.tan" in source:
            sys.exit(f"{path} uses math.tan, which is the probe")
        (out / "scripts" / path.name).write_text(add_probes(path.name, source, blocks))
    (out / "blocks.json").write_text(json.dumps(blocks))
    (out / "hits").write_bytes(bytes(len(blocks)))
    (out / "hits").chmod(0o666)  # some tests start a server as another user
    subprocess.run(["cc", "-shared", "-fPIC", f"-DHITS={json.dumps(str(out / 'hits'))}", f"-DCOUNT={len(blocks)}",
                    "-o", out / "recorder.so", "-xc", "-"], input=RECORDER, text=True, check=True)


def wrap(out, server, name):
    out = pathlib.Path(out).resolve()
    (out / "bin").mkdir(exist_ok=True)
    (out / "bin" / name).write_text(f"#!/bin/sh\nLD_PRELOAD=$LD_PRELOAD:{shlex.quote(str(out / 'recorder.so'))} "
                                    f'exec {shlex.quote(server)} "$@"\n')
    (out / "bin" / name).chmod(0o755)


def report(out):
    out = pathlib.Path(out)
    blocks, hits = json.loads((out / "blocks.json").read_text()), (out / "hits").read_bytes()
    total, ran, missed = collections.Counter(), collections.Counter(), []
    for (name, line, kind, text), hit in zip(blocks, hits):
        total[name] += 1
        ran[name] += hit
        if not hit:
            missed.append(f"{name}:{line} ({kind}): {text}")
    total["TOTAL"], ran["TOTAL"] = sum(total.values()), sum(ran.values())
    for name in total:
        print(f"{name:16}{ran[name]:4} of {total[name]:3}  {100 * ran[name] / total[name]:5.1f}%")
    print("\nblocks that never ran:", *missed, sep="\n")


if __name__ == "__main__":
    os.umask(0o022)
    {"instrument": instrument, "wrap": wrap, "report": report}[sys.argv[1]](*sys.argv[2:])
