#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests undo in a mesh in which a hub connects a member of an earlier release. If a concurrent
undo restores an erased value, that member must delete the value too. From release 0.2, the member
itself makes that undo, and also the first of two consecutive undos.
usage: undo_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, converged, digests, main, until  # noqa: E402


def write(node, *words):
    return node.json(words[0], "s", "c", *words[1:]).one()["version"]


def together(checks, nodes, what):
    checks.that(converged(nodes, "s"), what, digests(nodes, "s"))


def two_undos(checks, nodes, first, second):
    versions = [write(second, "put", "bread", price) for price in ("3", "30", "300")]
    together(checks, nodes, "all have the prices")
    for node, version in ((first, versions[2]), (second, versions[1])):
        checks.equal(node.json("undo", "s", version).one().get("restored"), 1, "an undo")
        together(checks, nodes, "all have the undo")
    for node in nodes:
        checks.equal(node.run("get", "s", "c", "bread").out, "3\n", "the first price is back")


def concurrent_undo(checks, nodes, eraser, undoer, offline):
    write(eraser, "put", "ann", "12 Private Road")
    delete = write(eraser, "del", "ann")
    together(checks, nodes, "all have the delete")
    offline.stop()
    checks.equal(eraser.run("erase", "s", "c", "ann").code, 0, "the erasure")
    checks.equal(undoer.json("undo", "s", delete).one().get("restored"), 1, "the concurrent undo")
    online = [node for node in nodes if node is not offline]
    together(checks, online, "the others have one of the two")
    if offline is eraser:
        checks.that(all("Private" in node.run("get", "s", "c", "ann").out for node in online),
                    "they show the restored value")
    checks.that(offline.start(peers=(nodes[1].address(),)), "it is back")
    checks.that(until(lambda: undoer.run("get", "s", "c", "ann").code == 1, 30), "the copy goes")
    checks.that(until(lambda: "Private" not in eraser.run("history", "s", "c", "ann").out, 30),
                "the copy is redacted")
    write(eraser, "put", "after", "1")
    together(checks, nodes, "all go on syncing")
    for node in nodes:
        checks.equal(node.run("get", "s", "c", "ann").code, 1, "nobody shows the value")


def test(checks):
    release = sys.argv[1]
    program = releases.meshnode(release)
    with Place("undo-released") as place:
        nodes = old, hub, new, other = [place.node(name) for name in ("old", "hub", "new", "other")]
        old.program, hub.program = program, releases.meshnode(releases.BRIDGE)
        founder = old if release == "0.1" else new  # 0.1 cannot join a space of version 2.
        options = () if founder is old else ("--version", "2", "--compactable")
        founder.run("space", "create", "s", *options)
        founder.run("collection", "s", "c", "--type", "register")
        checks.that(founder.start(), "the founder runs")
        for node in (hub, *(node for node in (old, new, other) if node is not founder)):
            node.run("space", "join", founder.run("space", "invite", "s").out.strip())
            checks.that(node.start(peers=hub.addresses), "a member runs")
        undoer = other if release == "0.1" else old  # 0.1 has no undo.
        two_undos(checks, nodes, undoer, new)
        # 0.1 accepts no redacted change, so it must get the undo before the hub gets the erasure.
        concurrent_undo(checks, nodes, new, undoer, offline=new if release == "0.1" else undoer)


if __name__ == "__main__":
    main(test)
