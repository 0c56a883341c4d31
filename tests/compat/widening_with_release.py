#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a kept store in which numbers were widened to text, and a column was made nullable. A
release reads each value as it was written, and loses none. With --keep, this build first writes the
store into tests/vectors.
usage: widening_with_release.py RELEASE [--keep]"""

import sys
import tarfile
from pathlib import Path

import releases

sys.path.insert(0, f"{releases.ROOT}/tests/e2e")
from diagnosis import do  # noqa: E402
from support import Place, main, until  # noqa: E402

KEPT = f"{releases.ROOT}/tests/vectors/widening-0.6.tar.xz"


def row(node, key, *more):
    answer = node.json("get", "s", "t", key, *more)
    return answer.code == 0 and answer.one()["value"]


def said(answer):
    return answer.out + answer.err


def keep():
    with Place("widening") as place:
        node = place.node("node")
        do(node, "space", "create", "s", "--version", "2")
        do(node, "space", "upgrade", "s", "--version", "3")
        do(node, "collection", "s", "t", "--columns", "zip:i8,n:i8")
        do(node, "put", "s", "t", "k", '{"zip":10115,"n":1}')
        do(node, "tag", "s", "v1")
        do(node, "collection", "s", "t", "--columns", "zip:str", "--widen")
        do(node, "collection", "s", "t", "--nullable", "n")
        do(node, "put", "s", "t", "new", '{"zip":"01067","n":null}')
        with tarfile.open(KEPT, "w:xz") as archive:
            for name in ("data.mdb", "identity.key", "writer.lock"):
                archive.add(Path(node.folder, name), name)


def test(checks):
    if "--keep" in sys.argv:
        keep()
    with Place("widening") as place, tarfile.open(KEPT) as archive:
        new, old = map(place.node, ("new", "old"))
        old.program = releases.meshnode(sys.argv[1])
        Path(new.folder).mkdir(mode=0o700)
        archive.extractall(new.folder)
        checks.equal(row(new, "k"), {"zip": "10115", "n": 1}, "the number reads as text")
        checks.equal(row(new, "k", "--at", "v1"), {"zip": 10115, "n": 1}, "but not at the tag")
        assert new.start()
        do(old, "space", "join", do(new, "space", "invite", "s")["ticket"])
        assert old.start() and until(lambda: row(old, "new"), 60)
        checks.equal([row(old, key)["zip"] for key in ("k", "new")], [10115, "01067"],
                     "the release reads the values as they were written")
        checks.that("clashing types of zip" in said(old.run("collection", "list", "s")),
                    "and reports a clash")
        do(old, "put", "s", "t", "new", '{"n":2}', "--update")
        do(old, "put", "s", "t", "old", '{"zip":7,"n":3}')
        assert until(lambda: row(new, "old"), 60)
        checks.equal(row(new, "new"), {"zip": "01067", "n": 2}, "its update keeps the text")
        found = new.run("sql", "s", "select zip, typeof(zip) from t order by zip",
                        "--format", "csv")
        checks.equal(found.out.split()[1:], ["01067,text", '"10115",text', '"7",text'],
                     "in SQL too")
        checks.that("clashing" not in said(new.run("collection", "list", "s")), "without a clash")
        checks.equal(old.run("verify", "s").code, 0, "the release accepts the records")


if __name__ == "__main__":
    main(test)
