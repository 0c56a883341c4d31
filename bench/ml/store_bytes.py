# SPDX-License-Identifier: Apache-2.0
"""Attributes each byte of a closed, unencrypted node to a part of its store, by reading the pages
of data.mdb. docs/internals/storage.md describes the rows."""

import struct
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

PAGE_HEAD, NODE_HEAD, BRANCH, OVERFLOW = 16, 8, 1, 1
SHORT_LEAF = 2
DATABASE = struct.Struct("<IHHQQQQQ")  # MDB_db


def varint(data: bytes, at: int) -> tuple[int, int]:
    """The number at `at`, and the position after it."""
    value = shift = 0
    while True:
        value |= (data[at] & 127) << shift
        shift, at = shift + 7, at + 1
        if data[at - 1] < 128:
            return value, at


class Tree:
    """One B-tree of an LMDB file."""

    def __init__(self, file: bytes, page_bytes: int, record: bytes) -> None:
        self.file, self.page_bytes = file, page_bytes
        _, _, _, branches, leaves, overflows, self.count, self.root = DATABASE.unpack_from(record)
        self.bytes = (branches + leaves + overflows) * page_bytes
        self.unused = 0  # In the leaf pages that rows() has read.

    def rows(self) -> Iterator[tuple[bytes, bytes]]:
        pages = [self.root] if self.count else []
        while pages:
            page = pages.pop() * self.page_bytes
            kind, lower, upper = struct.unpack_from("<HHH", self.file, page + 10)
            self.unused += 0 if kind & BRANCH else upper - lower
            for offset, in struct.iter_unpack("<H", self.file[page + PAGE_HEAD:page + lower]):
                size, flags, key_len = struct.unpack_from("<IHH", self.file, page + offset)
                if kind & BRANCH:
                    pages.append(flags << 32 | size)
                    continue
                at = page + offset + NODE_HEAD + key_len
                key = self.file[at - key_len:at]
                if flags & OVERFLOW:
                    at = struct.unpack_from("<Q", self.file, at)[0] * self.page_bytes + PAGE_HEAD
                yield key, self.file[at:at + size]


def leaf_values(leaf: bytes) -> Iterator[tuple[int, bool]]:
    """The length of each value of a leaf, and whether the leaf holds a copy."""
    if leaf[4] == SHORT_LEAF:
        yield leaf[10] + 1, False
        return
    count, at = varint(leaf, varint(leaf, 5)[1])
    for _ in range(count):
        for _ in range(3):
            at = varint(leaf, at)[1]
        tagged, at = varint(leaf, at + 16)
        at = at + tagged // 2 if tagged & 1 else varint(leaf, at)[1] + 4
        yield tagged // 2, bool(tagged & 1)


def disk_bytes(folder: Path) -> int:
    return sum(max(info.st_size, info.st_blocks * 512)
               for info in (path.stat() for path in folder.rglob("*") if path.is_file()))


def account(folder: Path) -> dict[str, int]:
    """The bytes of each part. They add up to disk_bytes()."""
    file = (folder / "data.mdb").read_bytes()
    page_bytes, = struct.unpack_from("<I", file, 40)
    meta = max(0, page_bytes, key=lambda at: struct.unpack_from("<Q", file, at + 144))
    pages = struct.unpack_from("<Q", file, meta + 136)[0] + 1
    free, main = (Tree(file, page_bytes, file[meta + at:meta + at + 48]) for at in (40, 88))
    named = dict(main.rows())
    log, state = (Tree(file, page_bytes, named[name]) for name in (b"log", b"state"))
    sums: Counter[str] = Counter()
    for key, leaf in state.rows():
        sums["keys"] += len(key)
        sums["leaves"] += len(leaf)
        for length, inline in leaf_values(leaf):
            sums["values"] += length
            sums["copies"] += length * inline
            sums["hashes"] += 16
    changes = sum(struct.unpack_from(">I", record, 38)[0] for _, record in log.rows())
    unused = sum(struct.unpack_from("<Q", listed)[0] for _, listed in free.rows()) * page_bytes
    return {
        "Log: value": sums["values"],
        "Log: key, op header and signed change header": changes - sums["values"],
        "Log: history link, record header and page padding": log.bytes - changes,
        "State: key": sums["keys"],
        "State: copy of the value": sums["copies"],
        "State: op hash": sums["hashes"],
        "State: checksum, dot and lengths": sums["leaves"] - sums["copies"] - sums["hashes"],
        "State: LMDB's headers and branch pages":
            state.bytes - state.unused - sums["keys"] - sums["leaves"],
        "State: unused space in pages": state.unused,
        "Other tables": pages * page_bytes - unused - log.bytes - state.bytes,
        "Free pages": unused,
        "Preallocation and other files": disk_bytes(folder) - pages * page_bytes}
