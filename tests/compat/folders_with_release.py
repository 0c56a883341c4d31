#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that after a rollback, a release removes a folder together with the rows that it does not
know, and that its folders and peers keep their limits. usage: folders_with_release.py RELEASE"""

import os
import sys
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Checks, Node, Place, main
from test_deltas import do
from test_folder_deletions import write_large
from test_folder_kept import unpack
from test_folder_retention import send


def holds_large_file(node: Node, data: Path) -> bool:
    write_large(data / "large", 20)
    do(node, "folder", "sync", "lab")
    (data / "large").unlink()
    do(node, "folder", "sync", "lab")
    return bool(do(node, "folder", "approve", "lab").one()["count"])


def limits(checks: Checks, place: Place) -> None:
    node, peer, data = place.node("upgraded"), place.node("peer"), Path(place.path("own/data"))
    node.program = peer.program = releases.meshnode(sys.argv[1])
    do(node, "space", "create", "lab")
    do(node, "folder", "add", "lab", data)
    node.program = MESHNODE
    checks.equal(holds_large_file(node, data), sys.argv[1] == "0.4", "the release's own limit")
    do(node, "folder", "remove", "lab")
    do(node, "folder", "add", "lab", data)
    assert node.start()
    do(peer, "space", "join", node.run("space", "invite", "lab").out.strip())
    for is_old in True, False:
        assert peer.start()
        do(node, "wait", "lab", "--peers", "1")
        checks.equal(holds_large_file(node, data), is_old, "a limit while the peer is old")
        peer.stop()
        peer.program = MESHNODE


def behind_hub(checks: Checks, place: Place) -> None:
    """The old member never connects to the folder's node."""
    node, hub, old = place.node("owner"), place.node("hub"), place.node("distant")
    data = Path(place.path("far/data"))
    old.program = releases.meshnode(sys.argv[1])
    do(hub, "space", "create", "lab")
    assert hub.start()
    for member in old, node:
        do(member, "space", "join", hub.run("space", "invite", "lab").out.strip())
        do(member, "sync")
    assert node.start()
    do(node, "folder", "add", "lab", data)
    for rule in "ask", "all":
        do(hub, "content", "want", "lab", rule)
        write_large(data / "large", 20)
        send(node, hub)
        (data / "large").unlink()
        send(node)
        checks.equal(do(node, "folder", "approve", "lab").one()["count"], int(rule == "ask"),
                     f"held behind a hub with the rule {rule}")


def test(checks: Checks) -> None:
    with Place("folders-release") as place:
        limits(checks, place)
        behind_hub(checks, place)
        _, (node, data) = unpack(place)
        do(node, "folder", "approve", "lab", "large")  # The current release writes rows too.
        node.program = releases.meshnode(sys.argv[1])
        do(node, "folder", "remove", "lab")
        checks.equal((data / "a.key").read_bytes(), b"private too", "the files stay")
        for name, program in (("old", node.program), ("new", MESHNODE)):
            node.program = program
            checks.that("nothing to repair" in node.run("repair").out, f"{name}: no damage")
            do(node, "verify", "lab")
            other = data.with_name(name)
            other.mkdir()
            (other / "file").write_bytes(b"bytes")
            do(node, "folder", "add", "lab", other)
            do(node, "folder", "sync", "lab")
            checks.equal(node.run("get", "lab", name, "file").raw, b"bytes", f"{name}: it syncs")


if __name__ == "__main__":
    main(test)
