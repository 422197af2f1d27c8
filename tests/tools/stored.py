"""stored.py - reads and changes the files of local locks, and keeps their checksums right.

    stored.py revive FILE...          makes samples files of this machine and this boot
    stored.py set FILE PART NAME N    changes a number in PART: newer or older (a slot of the
                                      record), waiter (the first entry of the queue), floor, or once
    stored.py grow FILE PART          makes PART 8 bytes longer than its layout says
    stored.py lapse FILE              ends the lease of a grant with --pause-unless-done
    stored.py versions FILE           prints the versions of the two slots
    stored.py bell FILE               prints the name of the bell of the first waiter

It shares no code with vlock. Numbers are little-endian, as in tests/samples.
"""

import os
import re
import struct
import sys

SLOT = 4096
SHARES_AT = 40 << 20
SLOT_FIELDS = {"magic": (8, "Q"), "version": (16, "I"), "flags": (20, "I"), "fence": (32, "Q"),
               "expires": (40, "q"), "boot": (64, "I")}  # in either version a part of the boot id
FIELDS = {  # from the checksum on
    "newer": SLOT_FIELDS,
    "older": SLOT_FIELDS,
    "waiter": {"ttl": (24, "q"), "flags": (68, "I")},
    "floor": {"magic": (8, "Q"), "fence": (16, "Q"), "version": (24, "I"), "flags": (36, "I")},
    "once": {"began": (16, "q"), "until": (24, "q")},
}
BOOT_AT = {2: 56, 5: 64}  # by version; the lengths are 104 bytes further
HEAD_BYTES = {2: 208, 5: 232}
ENTRY_BYTES = {2: 72, 5: 88}


def sums(data):
    """Yields FNV-1a of each beginning of `data`."""
    total = 0xCBF29CE484222325
    for byte in data:
        total = (total ^ byte) * 0x100000001B3 % 2**64
        yield total


def number(data, at, form):
    return struct.unpack_from("<" + form, data, at)[0]


class Part:
    """A checksum and the bytes that it is the sum of."""

    def __init__(self, path, name):
        with open(path, "rb") as file:
            data = file.read(4 * SLOT)
        if name in ("newer", "older"):
            second_is_newer = number(data, SLOT + 24, "Q") > number(data, 24, "Q")
            self.at = SLOT if second_is_newer == (name == "newer") else 0
        else:
            self.at = {"floor": 0, "once": 0, "waiter": 2 * SLOT + 8}[name]
        data = data[self.at:self.at + SLOT]
        self.path = path
        self.data = bytearray(data[:9 + list(sums(data[8:])).index(number(data, 0, "Q"))])

    def replace_machine(self, at, length_at, machine):
        self.data[at:at + number(self.data, length_at, "H")] = machine
        struct.pack_into("<H", self.data, length_at, len(machine))

    def save(self):
        struct.pack_into("<Q", self.data, 0, list(sums(self.data[8:]))[-1])
        with open(self.path, "r+b") as file:
            file.seek(self.at)
            file.write(self.data)


def first_line(path):
    if not os.path.exists(path):
        return b""
    with open(path, "rb") as file:
        return file.readline().strip()


def version_of(path, slot="newer"):
    return number(Part(path, slot).data, 16, "I")


def revive(*paths):
    machine = first_line("/etc/machine-id")
    if not re.fullmatch(b"[0-9a-f]{32}", machine):
        machine = b"host:" + os.fsencode(os.uname().nodename)
    for path in paths:
        version, slot = version_of(path), Part(path, "newer")
        boot_at = BOOT_AT[version]
        slot.data[boot_at:boot_at + 36] = first_line("/proc/sys/kernel/random/boot_id")
        slot.replace_machine(HEAD_BYTES[version], boot_at + 104, machine)
        slot.save()
        if 2 * SLOT < os.path.getsize(path) < SHARES_AT:
            entry = Part(path, "waiter")
            entry.replace_machine(ENTRY_BYTES[version], 64, machine)
            entry.save()


def set_number(path, name, field, value):
    part, (at, form) = Part(path, name), FIELDS[name][field]
    struct.pack_into("<" + form, part.data, at, int(value))
    part.save()


def grow(path, name):
    part = Part(path, name)
    part.data += b"and more"
    part.save()


def lapse(path):
    slot = Part(path, "newer")
    start, end = re.search(rb"\^[0-9a-f]+ ([0-9a-f]+) ", slot.data).span(1)  # ^FENCE LEASE
    slot.data[start:end] = b"1".zfill(end - start)
    slot.save()


def versions(path):
    print(version_of(path, "older"), version_of(path))


def bell(path):
    entry = Part(path, "waiter").data
    print(".bell-" + (entry[32:64] if version_of(path) == 2 else entry[72:88]).decode())


COMMANDS = {"revive": revive, "set": set_number, "grow": grow, "lapse": lapse, "versions": versions, "bell": bell}
COMMANDS[sys.argv[1]](*sys.argv[2:])
