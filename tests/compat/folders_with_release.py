#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a release's folder keeps its limit after an upgrade, and that a member of the release
behind a hub does not cause the loss of a file. usage: folders_with_release.py RELEASE"""

import os
import sys
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Checks, Node, Place, main
from test_deltas import do
from test_folder_deletions import write_large
from test_folder_retention import send


def holds_large_file(node: Node, data: Path) -> bool:
    write_large(data / "large", 20)
    do(node, "folder", "sync", "lab")
    (data / "large").unlink()
    send(node)
    return bool(do(node, "folder", "approve", "lab").one()["count"])


def limits(checks: Checks, place: Place) -> None:
    node, data = place.node("upgraded"), Path(place.path("own/data"))
    node.program = releases.meshnode(sys.argv[1])
    do(node, "space", "create", "lab")
    do(node, "folder", "add", "lab", data)
    node.program = MESHNODE
    checks.equal(holds_large_file(node, data), sys.argv[1] == "0.4", "the release's own limit")


def behind_hub(checks: Checks, place: Place) -> None:
    """The old member never connects to the folder's node."""
    node, hub, old = place.node("owner"), place.node("hub"), place.node("distant")
    data = Path(place.path("far/data"))
    hub.program, old.program = map(releases.meshnode, (releases.BRIDGE, sys.argv[1]))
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


if __name__ == "__main__":
    main(test)
