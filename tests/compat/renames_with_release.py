#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a kept store with renamed, dropped and restored columns. A release keeps using the old
names in it. With --keep, this build first writes the store into tests/vectors.
usage: renames_with_release.py RELEASE [--keep]"""

import sys
import tarfile
from pathlib import Path

import releases

sys.path.insert(0, f"{releases.ROOT}/tests/e2e")
from diagnosis import do  # noqa: E402
from support import Place, main, until  # noqa: E402

KEPT = f"{releases.ROOT}/tests/vectors/renames-0.5.tar.xz"


def row(node, key, *more):
    answer = node.json("get", "s", "t", key, *more)
    return answer.code == 0 and answer.one()["value"]


def keep():
    with Place("renames") as place:
        node = place.node("node")
        do(node, "space", "create", "s")
        do(node, "collection", "s", "t", "--columns", "a:i8,b:i8,c:i8")
        do(node, "put", "s", "t", "k", '{"a":1,"b":2,"c":3}')
        do(node, "tag", "s", "v1")
        do(node, "collection", "s", "t", "--rename-column", "a=z")
        do(node, "collection", "s", "t", "--drop-column", "b")
        do(node, "collection", "s", "t", "--add-column", "b:str")
        do(node, "undo", "s", do(node, "collection", "s", "t", "--drop-column", "c")["version"])
        with tarfile.open(KEPT, "w:xz") as archive:
            for name in ("data.mdb", "identity.key", "writer.lock"):
                archive.add(Path(node.folder, name), name)


def test(checks):
    if "--keep" in sys.argv:
        keep()
    with Place("renames") as place, tarfile.open(KEPT) as archive:
        new, hub, old = map(place.node, ("new", "hub", "old"))
        hub.program, old.program = map(releases.meshnode, (releases.BRIDGE, sys.argv[1]))
        Path(new.folder).mkdir(mode=0o700)
        archive.extractall(new.folder)
        checks.equal(row(new, "k"), {"z": 1, "c": 3, "b": None}, "the current columns")
        checks.equal(row(new, "k", "--at", "v1"), {"a": 1, "b": 2, "c": 3}, "those of the tag")
        do(new, "put", "s", "t", "new", '{"z":4,"b":"x"}')
        assert new.start()
        do(hub, "space", "join", do(new, "space", "invite", "s")["ticket"])
        assert hub.start() and until(lambda: row(hub, "new"), 60)
        do(old, "space", "join", do(hub, "space", "invite", "s")["ticket"])
        assert old.start() and until(lambda: row(old, "new"), 60)
        checks.equal(row(old, "new"), {"a": 4, "b": None, "c": None, "b_2": "x"}, "the old names")
        do(old, "put", "s", "t", "old", '{"a":5,"b":6,"c":7}')
        assert until(lambda: row(new, "old"), 60)
        checks.equal(row(new, "old"), {"z": 5, "c": 7, "b": None}, "the release revives nothing")
        checks.equal(old.run("verify", "s").code, 0, "and accepts the records")


if __name__ == "__main__":
    main(test)
