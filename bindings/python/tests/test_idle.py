# SPDX-License-Identifier: Apache-2.0
"""The memory and the disk space that a bulk load needs are returned afterwards."""

import os
import subprocess
import time
from pathlib import Path

import meshsync as ms
import pytest
from conftest import start

MIB = 1 << 20
LOADER = """
    import os, sys, meshsync as ms
    node = ms.open(sys.argv[1], network=False)
    table = node.space("lab").table("t")
    for part in sys.stdin:
        table.update({f"{int(part)}.{i}": os.urandom(500) for i in range(200)})
        print(flush=True)
    node.close()"""


def eventually(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@pytest.fixture
def loader(tmp_path):
    with ms.open(tmp_path, network=False) as node:
        node.space("lab").table("t")
    with start(LOADER, tmp_path, stdin=subprocess.PIPE) as process:
        yield process
        process.kill()


def load(loader):
    """Make the other process write 10,000 rows, and yield after each of its commits."""
    for part in range(50):
        print(part, file=loader.stdin, flush=True)
        assert loader.stdout.readline()
        yield


@pytest.mark.parametrize("end", ["idle", "close", "kill"])
def test_the_space_reserved_for_a_flush_is_returned(loader, tmp_path, end):
    def reserved():
        file = os.stat(tmp_path / "data.mdb")
        return file.st_blocks * 512 - file.st_size

    list(load(loader))
    if end == "close":
        loader.communicate()
    elif end == "kill":
        loader.kill()
        loader.wait()
        ms.open(tmp_path, network=False).close()
    eventually(lambda: reserved() < (1.1 if end == "close" else 6) * MIB)
    with ms.open(tmp_path, read_only=True) as node:
        assert len(node.space("lab").table("t")) == 10_000


def test_an_idle_owner_returns_its_memtables(loader):
    def private():
        status = Path(f"/proc/{loader.pid}/status").read_text()
        return int(status.split("RssAnon:")[1].split()[0]) * 1024

    next(load(loader))
    before = private()
    for _ in range(4):
        list(load(loader))
    eventually(lambda: private() < before + 12 * MIB)


def test_an_idle_reader_frees_the_replayed_rows(loader, tmp_path):
    def threads():
        return set(Path("/proc/self/task").iterdir())

    with ms.open(tmp_path, read_only=True) as node:
        table, before = node.space("lab").table("t"), threads()
        for closes_at_once in False, True:
            seen = set()
            for _ in load(loader):
                assert "0.0" in table
                seen |= threads()
            assert seen - before
            if not closes_at_once:
                # The thread ends when the rows are gone. A call on the node could free them too.
                eventually(lambda: threads() <= before)
                assert len(table) == 10_000
    eventually(lambda: threads() <= before)
