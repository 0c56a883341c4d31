# SPDX-License-Identifier: Apache-2.0
"""A key that is damaged while the node is open gives an error, and never a shorter result."""

import contextlib
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import meshsync as ms
import pytest

KEYS = [f"key{i:03}" for i in range(160)]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    with ms.open(tmp_path / "node", network=False) as node:
        node.space("s").table("things").update(dict.fromkeys(KEYS, 1))
    ms.shrink(tmp_path / "node")
    return tmp_path / "node"


def places(folder: Path, pattern: bytes) -> list[tuple[int, bytes, bool]]:
    """The end and text of each match in a B-tree page, and whether that is a branch page."""
    data = (folder / "data.mdb").read_bytes()
    found = []
    for match in re.finditer(pattern, data):
        page = data[match.start() // 4096 * 4096:][:16]
        if int.from_bytes(page[:8], "little") == match.start() // 4096 and page[10] in (1, 2):
            found.append((match.end() - 1, match[0], page[10] == 1))
    return found


@contextlib.contextmanager
def flipped(folder: Path, at: int, bit: int) -> Iterator[None]:
    with open(folder / "data.mdb", "r+b") as file:
        old = os.pread(file.fileno(), 1, at)
        os.pwrite(file.fileno(), bytes([old[0] ^ bit]), at)
        yield
        os.pwrite(file.fileno(), old, at)


def check_ranges(table: Any, number: int) -> int:
    errors = 0
    for low, high in ((-3, 4), (0, 3), (1, 4), (-3, 1), (-3, 0)):
        wanted = KEYS[max(number + low, 0):number + high]
        for shift in (0, 1):
            ends = sorted((f"key{number + end - shift:03}" for end in (low, high)),
                          reverse=bool(shift))
            try:
                rows = table.items(start=ends[0], stop=ends[1], reverse=bool(shift))
                assert sorted(key for key, _ in rows) == wanted
            except ms.Error:
                errors += 1
    prefix = KEYS[number][:-1]
    with contextlib.suppress(ms.Error):
        assert len(list(table.keys(prefix=prefix))) == 10
    with contextlib.suppress(ms.Error):
        assert len(table) == len(KEYS)
    return errors


@pytest.mark.parametrize("journal", [False, True])
def test_ranges_are_whole(folder: Path, journal: bool) -> None:
    if journal:
        with ms.open(folder, network=False) as node:
            for key in KEYS[::3]:
                node.space("s").table("things")[key] = 2
            folder = shutil.copytree(folder, folder.with_name("copy"))
    found = places(folder, rb"key\d\d\d")
    edges = {int(key[3:]) + step for _, key, is_branch in found if is_branch for step in (-1, 0)}
    assert edges
    errors = 0
    with ms.open(folder, read_only=True) as node:
        table = node.space("s").table("things")
        for at, key, _ in found:
            if int(key[3:]) in {0, 20, 21, 22, 159, *edges}:
                for back, bit in ((0, 1), (0, 4), (2, 0x10), (2, 0x40), (6, 1)):
                    with flipped(folder, at - back, bit):
                        errors += check_ranges(table, int(key[3:]))
    assert errors


@pytest.mark.parametrize("bit", [0x10, 0x80])
@pytest.mark.parametrize("name", [b"key020", b"things"])
def test_the_writer_misses_no_row(folder: Path, name: bytes, bit: int) -> None:
    with ms.open(folder, network=False) as node, contextlib.ExitStack() as flips:
        table = node.space("s").table("things")
        for at, _, _ in places(folder, name):
            flips.enter_context(flipped(folder, at, bit))
        with pytest.raises(ms.Error, match=r"damaged|corrupt"):
            table["key020"] = 3
