#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that separate `sync` processes fetch a file with a budget that is smaller than its chunks,
and that an erasure removes the part that has arrived."""

from pathlib import Path
from random import Random

from diagnosis import do, run_scenes
from support import main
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


def erased(scene, checks):
    source, node, sync = pair(scene)
    data = Random(1).randbytes(50_000)

    def has_part():
        return any(data[1000:1032] in path.read_bytes()
                   for path in Path(node.folder).rglob("*") if path.is_file())

    put(scene, source, "secret", data)
    sync()
    checks.that(has_part(), "the start of the file is stored")
    do(source, "erase", "s", "c", "secret")
    sync()
    checks.that(not has_part(), "the erasure removes it")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, advances, erased))
