#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the current meshnode and a released one, built from its commit, can share a space with
tags, policies and TTL while they compact and erase, and that the current binary can take over the
released node's data directory.
usage: mixed_mesh.py RELEASE"""

import json
import os
import random
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from diagnosis import do  # noqa: E402
from support import MESHNODE, Checks, Node, Place, converged, digests, main, until  # noqa: E402

KEYS = 200
BULK_OPS = 3000  # Enough for the hashing thread to share the work.


def joins(checks, member, node, space="home"):
    node.run("init")
    checks.that(node.start(), "it runs")
    return node.run("space", "join", "-", data=member.run("space", "invite", space).out)


def writes(checks, node, word, first=0):
    rows = "".join(json.dumps({"key": f"k{i}", "value": f"{word} {i}"}) + "\n"
                   for i in range(first, KEYS))
    answer = node.run("import", "home", "notes", "-", data=rows)
    checks.equal(answer.code, 0, f"{word}: {answer}")


def content(node, space="home", collection="notes"):
    return {row["key"]: row["value"] for row in node.json("scan", space, collection).lines()}


def together(checks, nodes, words):
    checks.that(converged(nodes, "home", 60), words, digests(nodes, "home"))
    checks.that(all(content(node) == content(nodes[0]) for node in nodes), f"{words}, by scans")


def share(checks, old, new):
    old.run("space", "create", "home")
    old.run("collection", "home", "notes", "--type", "register")
    checks.that(old.start(), "the older runs")
    checks.equal(joins(checks, old, new).code, 0, "the newer joins")
    together(checks, (old, new), "they are equal")
    writes(checks, old, "first")
    together(checks, (old, new), "the newer has the older's rows")
    checks.equal(new.run("tag", "home", "v1").code, 0, "a tag")
    checks.equal(new.run("collection", "home", "notes", "--guard", "900", "50").code, 0, "a policy")
    writes(checks, new, "wrong")
    checks.equal(new.run("undo", "home", "--to", "v1").code, 0, "an undo")
    new.run("put", "home", "notes", "short", "lived", "--ttl", "1s")
    checks.that(until(lambda: len(new.json("history", "home", "notes", "short").lines()) == 2, 30),
                "a value ends")
    together(checks, (old, new), "the older takes all that")
    checks.equal(content(old), {f"k{i}": f"first {i}" for i in range(KEYS)}, "as it is meant")
    answer = new.run("wait", "home", "--agreed")
    checks.equal(answer.code, 0, f"the older vouches: {answer}")


def bulk(checks, old, new):
    """Each node overwrites and deletes values of both nodes, and of the same change."""
    names = ("bulk", "a-collection-with-a-long-name")
    expected = {name: {} for name in names}
    old.run("space", "create", "large")
    for name in names:
        old.run("collection", "large", name, "--type", "register")
    new.run("space", "join", "-", data=old.run("space", "invite", "large").out)
    checks.that(converged((old, new), "large", 60), "the newer joins a second space")
    draw = random.Random(1)
    for turn, node in enumerate((new, new, old, new)):
        lines = []
        for _ in range(BULK_OPS):
            name, key = draw.choice(names[:1 + turn % 2]), f"k{draw.randrange(BULK_OPS)}"
            op = {"op": "del", "collection": name, "key": key}
            expected[name].pop(key, None)
            if draw.random() < 0.8:
                expected[name][key] = str(turn) * draw.randrange(400)
                op.update(op="put", value=expected[name][key])
            lines.append(json.dumps(op) + "\n")
        checks.equal(node.run("txn", "large", data="".join(lines)).code, 0, "a large transaction")
        checks.that(converged((old, new), "large", 60), "equal digests after bulk writes",
                    digests((old, new), "large"))
    for node in (old, new):
        found = {name: content(node, "large", name) for name in names}
        checks.that(found == expected, "it has the expected values")
        checks.equal(node.run("verify", "large").code, 0, "and they verify")


def forget(checks, old, new, late):
    new.run("tag", "home", "v1", "--delete")
    for word, first in (("second", 0), ("third", 0), ("fourth", KEYS // 10)):
        writes(checks, new, word, first)
    new.run("wait", "home", "--peers", "1")
    told = old.json("space", "compact", "home").one()
    checks.that(told.get("changes"), "the older signs a snapshot", told)
    checks.that(new.json("erase", "home", "notes", "k0").one().get("values"), "and erases")
    together(checks, (old, new), "the older stays equal")
    checks.that("k0" not in content(old), "and deletes what was erased")
    checks.equal(joins(checks, new, late).code, 0, "another old node joins through the newer")
    together(checks, (old, new, late), "it gets from the older what the newer has forgotten")
    late.run("put", "home", "notes", "k1", "late")
    together(checks, (old, new, late), "and writes")


def access_and_takeover(checks, old, new, late):
    new.run("space", "create", "ruled", "--version", "2", "--compactable")
    new.run("collection", "ruled", "notes", "--type", "register")
    ticket = new.run("space", "invite", "ruled", "--uses", "1").out
    checks.equal(old.run("space", "join", "-", data=ticket).code, 0, "a single-use ticket")
    checks.that(converged((old, new), "ruled", 60), "the older is admitted to a new space")
    checks.equal(new.run("access", "revoke", "ruled", old.json("id").one()["id"]).code, 0, "revoke")
    checks.that(until(lambda: old.run("put", "ruled", "notes", "k", "v").code == 5, 60),
                "the older learns of its revocation")
    for node in (old, new, late):
        checks.equal(node.run("verify", "home").code, 0, "its log is sound")
        checks.equal(node.stop(), 0, "it ends")
    before = content(new)
    old.program = new.program
    checks.that(content(old) == before, "the newer reads the older's directory")


def snapshots_and_archives(checks: Checks, place: Place, maker: Node, taker: Node) -> None:
    """`taker` installs a snapshot, and applies a bundle that `maker` wrote. The current release
    restores the backup."""
    do(maker, "space", "create", "home", *(("--version", 3) if maker.program == MESHNODE else ()))
    do(maker, "collection", "home", "notes", "--type", "register")
    assert maker.start()
    for word in ("first", "second"):
        writes(checks, maker, word)
    checks.that(do(maker, "space", "compact", "home")["changes"], "the maker compacts")
    checks.equal(joins(checks, maker, taker).code, 0, "the other release joins")
    together(checks, (maker, taker), "and installs the snapshot")
    rows = do(maker, "survey", "home")["nodes"]
    checks.equal(len({row.get("release") for row in rows} - {None}), 2, "both answer a survey")
    taker.stop()
    data = os.urandom(300_000)
    do(maker, "put", "home", "notes", "file", "--content", "--file", "-", data=data)
    do(maker, "bundle", "create", "home", place.path("bundle"), "--content", "--encrypt")
    do(maker, "backup", place.path("backup"), "--content")
    restored = place.node("restored")
    do(taker, "bundle", "apply", place.path("bundle"))
    do(restored, "restore", place.path("backup"))
    for node in (taker, restored):
        checks.that(node.run("get", "home", "notes", "file", "--file", "-").raw == data, "the file")
        do(node, "verify", "home")


def test(checks):
    program = releases.meshnode(sys.argv[1])
    with Place("released") as place:
        old, new, late = (place.node(name) for name in ("old", "new", "late"))
        old.program = late.program = program
        share(checks, old, new)
        bulk(checks, old, new)
        forget(checks, old, new, late)
        access_and_takeover(checks, old, new, late)
    for programs in ((program, MESHNODE), (MESHNODE, program)):
        with Place("released") as place:
            maker, taker = place.node("maker"), place.node("taker")
            maker.program, taker.program = programs
            snapshots_and_archives(checks, place, maker, taker)


if __name__ == "__main__":
    main(test)
