#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a release without stamps never gets a row that it would misread, and that its late
writes are listed once it is upgraded.
usage: cells_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from diagnosis import SECONDS, do  # noqa: E402
from support import MESHNODE, Checks, Node, Place, converged, main, until  # noqa: E402


def write(node: Node, key: str, a: int, b: int) -> None:
    do(node, "put", "s", "t", key, f'{{"a": {a}, "b": {b}}}', "--json-value")


def row(node: Node, key: str) -> object:
    return node.json("get", "s", "t", key).one()["value"]


def upgraded(checks: Checks, place: Place, program: str) -> None:
    new, old = place.node("new"), place.node("old")
    old.program = new.program = program
    do(new, "space", "create", "s")
    do(new, "collection", "s", "t", "--columns", "a:i8,b:i8")
    write(new, "k", 0, 0)
    write(new, "late", 0, 0)
    do(old, "space", "join", "-", data=new.run("space", "invite", "s").out)
    new.program = MESHNODE
    assert new.start() and old.start(peers=[new.address()]) and converged((old, new), "s", SECONDS)
    old.stop()
    write(new, "k", 1, 0)
    write(old, "k", 0, 2)
    assert old.start(peers=[new.address()]) and converged((old, new), "s", SECONDS)
    checks.equal(row(new, "k"), row(old, "k"), "both releases read alike")
    checks.that("space upgrade s --version 4" in new.run("doctor").out, "doctor names the upgrade")
    answer = new.run("space", "upgrade", "s", "--version", 4)
    checks.that(answer.code != 0 and "would stop syncing" in answer.err, "it is refused", answer)
    stale = row(old, "k")
    do(new, "space", "upgrade", "s", "--version", 4, "--anyway")
    checks.equal(row(new, "k"), {"a": 1, "b": 2}, "the upgrade merges the conflict")
    checks.that("space upgrade" not in new.run("doctor").out, "doctor no longer names it")
    write(new, "late", 1, 0)
    write(old, "late", 0, 2)
    checks.that(until(lambda: [c["key"] for c in new.json("conflicts", "s").lines()] == ["late"],
                      SECONDS), "a late write arrives, and counts as an insert")
    checks.equal(row(old, "k"), stale, "the older node reads the earlier state")
    old.stop()
    old.program = MESHNODE
    assert old.start(peers=[new.address()])
    checks.that(converged((old, new), "s", SECONDS), "it catches up once it is upgraded")
    checks.equal(row(old, "k"), {"a": 1, "b": 2}, "and reads the merged row")


def created(checks: Checks, place: Place, program: str) -> None:
    new, old = place.node("founder"), place.node("reader")
    old.program = program
    do(new, "space", "create", "s", "--version", 4)
    do(new, "collection", "s", "t", "--columns", "a:i8,b:i8")
    write(new, "k", 0, 0)
    write(new, "k", 1, 0)
    answer = old.run("space", "join", "-", data=new.run("space", "invite", "s").out)
    checks.that(answer.code != 0, "the older release refuses the ticket", answer)
    do(new, "bundle", "create", "s", place.path("bundle"))
    answer = old.run("bundle", "apply", place.path("bundle"))
    checks.that(answer.code == 1 and old.run("scan", "s", "t").code != 0, "and the bundle", answer)


def test(checks: Checks) -> None:
    with Place("cells") as place:
        for scene in (upgraded, created):
            scene(checks, place, releases.meshnode(sys.argv[1]))


if __name__ == "__main__":
    main(test)
