# SPDX-License-Identifier: Apache-2.0
"""Computes content ids from docs/internals/content-format.md alone, and checks the test vectors
that tests/unit/content/test_hash_tree.c checks against the library."""

import hashlib
import itertools
import json
import sys
from pathlib import Path

MASK = 2**64 - 1
VECTORS = Path(__file__).parent.parent / "vectors/contents.json"


def splitmix(index):
    z = (index + 1) * 0x9E3779B97F4A7C15 & MASK
    z = (z ^ z >> 30) * 0xBF58476D1CE4E5B9 & MASK
    z = (z ^ z >> 27) * 0x94D049BB133111EB & MASK
    return z ^ z >> 31


GEAR = [splitmix(i) for i in range(256)]


def digest(data, key=b""):
    return hashlib.blake2b(data, digest_size=32, key=key).digest()


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def cut(data, first=32768, bits=15, longest=196608):
    start = gear = 0
    for i, byte in enumerate(data):
        gear = (2 * gear + GEAR[byte]) & MASK
        boundary = i - start >= first and gear >> (64 - bits) == 0
        if boundary or i + 1 in (start + longest, len(data)):
            yield data[start:i + 1]
            start = i + 1


def nodes(entries, level):
    group = []
    for i, entry in enumerate(entries):
        group.append(entry)
        if len(group) == 512 or (len(group) >= 32 and entry[0][-1] % 128 == 0) \
                or i == len(entries) - 1:
            node = b"".join(h + varint(n) + varint(r) for h, n, r in group)
            size = sum(n * r for _, n, r in group)
            yield digest(bytes([level]) + node, b"meshsync list v1"), size, 1
            group = []


def root(chunks):
    entries = [(*chunk, len(list(run))) for chunk, run in itertools.groupby(chunks)]
    level = 0
    while len(entries) > 1 or entries[0][2] > 1:
        level += 1
        entries = list(nodes(entries, level))
    return {"id": entries[0][0].hex(), "levels": level}


def content_id(data):
    return root([(digest(chunk), len(chunk)) for chunk in cut(data)])


def block(index):
    return digest(index.to_bytes(8, "big"))


def expected(vector):
    """A vector describes `random` bytes followed by `zeros`, or only the hashes of `chunks`."""
    if "chunks" in vector:
        return root([(block(i), 40000 + i) for i in range(vector["chunks"])])
    data = b"".join(map(block, range(vector["random"] // 32 + 1)))[:vector["random"]]
    data += bytes(vector["zeros"])
    fine = b"".join(varint(len(b)) + digest(b)[:6] for b in cut(data, 256, 10, 4096))
    return {**content_id(data), "fine": digest(fine).hex()}


if __name__ == "__main__":
    wrong = [v for v in json.loads(VECTORS.read_text()) if {**v, **expected(v)} != v]
    sys.exit(f"these vectors differ from the specification: {wrong}" if wrong else 0)
