#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that separate `sync` processes fetch a file with a budget that is smaller than its chunks,
and that an erasure removes the part that has arrived."""

from pathlib import Path
from random import Random

from diagnosis import do, run_scenes
from support import ENCRYPTED, main
from test_relayed_files import get, put

BUDGET = 30_000


def pair(scene):
    source, node = scene.place.node("source"), scene.place.node("node")
    do(source, "space", "create", "s")
    do(source, "collection", "s", "c", "--type", "register")
    do(node, "space", "join", do(source, "space", "invite", "s")["ticket"])
    assert source.start()

    def sync():
        return do(node, "sync", "--budget", str(BUDGET), "--peer", source.address())["in_bytes"]

    sync()
    return source, node, sync


def advances(scene, checks):
    source, node, sync = pair(scene)
    sizes = {"small": 50_000, "large": 300_000}
    wanted = {key: put(scene, source, key, Random(size).randbytes(size))
              for key, size in sizes.items()}
    spent = [sync() for _ in range(sum(sizes.values()) // BUDGET + 4)]
    source.stop()
    checks.that(max(spent) < 1.2 * BUDGET, "each sync keeps to its budget", spent)
    checks.that(sum(spent) < 1.15 * sum(sizes.values()), "no bytes are fetched twice", spent)
    checks.that({key: get(scene, node, key) for key in wanted} == wanted, "the files are whole")


def holders(node, data):
    return [path for path in Path(node.folder).rglob("*")
            if path.is_file() and data[1000:1032] in path.read_bytes()]


def erased(scene, checks):
    source, node, sync = pair(scene)
    for size in (50_000, 1_500_000):
        data = put(scene, source, f"secret{size}", Random(size).randbytes(size))
        sync()
        checks.equal(len(holders(node, data)), 0 if ENCRYPTED else 1, "files with its plain start")
        do(source, "erase", "s", "c", f"secret{size}")
        sync()
        checks.equal(holders(node, data), [], "the erasure removes it")


def damaged(scene, checks):
    source, node, sync = pair(scene)
    data = put(scene, source, "k", Random(2).randbytes(50_000))
    sync()
    (pack,) = Path(node.folder).rglob("*.pack")
    with pack.open("r+b") as file:
        file.seek(1000)
        file.write(b"damage")
    for _ in range(4):
        sync()
    source.stop()
    checks.that(get(scene, node, "k") == data, "a damaged start is fetched again")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, advances, erased, damaged))
