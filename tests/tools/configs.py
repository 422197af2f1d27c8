#!/usr/bin/env python3
"""configs.py OLD NEW SEED COUNT: writes random configuration files to ./conf. If the vlock OLD accepts one, the vlock
NEW must accept it too, with the same settings. `vlock config` hides a password, so that is read from the login."""
import json
import os
import random
import socket
import subprocess
import sys

VALUES = {"note": "a", "prefix": "ci:", "log": "log", "cacert": "/ca", "url": "local:/l", "user": "ci", "sni": "h",
          "map-address": "a=b", "ttl": "90", "insecure": "1", "password": "secret"}
FRAGMENTS = [" ", " ", "\t", "\f", "\u00a0", "\u202f", "#", " #", " # c", ";", " ; c", '"', '"', "'", "'", '""', "$V",
             "\\", "`", ":", ": ", "=", " #c=d", "@", "~", "null", "[", "]", " VLOCK_TTL=5", "é"]


def random_value(rng, key):
    before, after = (rng.choices(FRAGMENTS, k=rng.choice(counts)) for counts in ([0, 0, 1, 2], [0, 1, 2, 3]))
    quote = rng.choice(["", "", "", '"', "'"])
    return "".join(before + [quote, VALUES[key] if rng.random() < 0.9 else "", quote] + after)


def show_settings(vlock):
    done = subprocess.run([vlock, "--config", "conf", "config", "--json"], capture_output=True, env={})
    return done.returncode, json.loads(done.stdout or "{}"), done.stderr


def without_new_settings(shown, before):
    """A release may add a setting. It must have its default, because the file does not name it."""
    settings = shown[1].get("settings", {})
    for key in set(settings) - set(before[1]["settings"]):
        assert not settings.pop(key)["set"], key
    return shown


def sent_password(vlock):
    """Returns the password in the login that vlock sends."""
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("sock")
        server.listen()
        client = subprocess.Popen([vlock, "--config", "conf", "locked", "job"], env={})
        with server.accept()[0] as connection, connection.makefile("rb") as request:
            words = []
            while words[-3:-1] != [b"AUTH", b"default"]:
                line = request.readline()
                assert line, words
                if line.startswith(b"$"):
                    words.append(request.read(int(line[1:]) + 2)[:-2])
            client.kill()
            client.wait()
    os.remove("sock")
    return words[-1]


def main():
    old, new, seed, count = sys.argv[1:]
    rng, accepted = random.Random(seed), 0
    os.umask(0o077)
    for _ in range(int(count)):
        key = rng.choice(list(VALUES))
        text = rng.choice(["", " ", "\t"]) + key + rng.choice(["=", " = "]) + random_value(rng, key) + "\n"
        is_unused = rng.random() < 0.2  # a profile that is not chosen gets fewer checks
        if is_unused:
            text = "[profile other]\n" + text
        with open("conf", "w", encoding="utf-8") as file:
            file.write(text if key == "url" else f"url = unix://{os.getcwd()}/sock\n{text}")
        before = show_settings(old)
        if before[0] != 0:
            continue
        accepted += 1
        assert without_new_settings(show_settings(new), before) == before, repr(text)
        if key == "password" and not is_unused:
            assert sent_password(old) == sent_password(new), repr(text)
    assert accepted > int(count) / 4, f"only {accepted} files were accepted"


main()
