#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that upgraded nodes serve the history that release 0.2 has compacted, and that the stubs
that it wrote or received go with the first snapshot.
usage: snapshots_with_release.py 0.2"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Place, converged, main, until  # noqa: E402


def create(checks, founder, other, *options):
    founder.run("space", "create", "s", *options)
    founder.run("collection", "s", "c", "--type", "register")
    checks.that(founder.start(), "the founder runs")
    ticket = founder.run("space", "invite", "s").out
    checks.equal(other.run("space", "join", "-", data=ticket).code, 0, "the other node joins")


def compact(checks, node):
    for value in range(6):
        node.run("put", "s", "c", "k", str(value) * 4000)
    checks.that(node.json("space", "compact", "s").one().get("changes"), "changes are compacted")


def old_hub_has_compacted(checks, place, program):
    old, new = place.node("old hub"), place.node("new edge")
    old.program = program
    create(checks, old, new, "--version", "1")
    compact(checks, old)
    old.stop()
    old.program = MESHNODE
    checks.that(old.start() and new.start(peers=[old.address()]), "the hub is updated")
    checks.that(converged((new, old), "s", 60), "the newcomer catches up")


def updated_hub_serves_unasked(checks, place, program, case):
    """Release 0.2 wrote no checkpoint in these cases, so only the stubs call for a snapshot."""
    founder, hub, late = (place.node(f"{case} {name}") for name in ("founder", "hub", "late"))
    founder.program = hub.program = program
    create(checks, founder, hub, *(() if case == "alone" else ("--version", "1")))
    if case != "upgraded":
        compact(checks, founder)
    checks.that(hub.start(peers=[founder.address()]) and converged((founder, hub), "s", 60), case)
    if case == "upgraded":
        checks.that(until(lambda: hub.run("put", "s", "c", "k", "v", "--ack", "1").code == 0
                          and hub.json("space", "compact", "s").one()["changes"], 60), "compacted")
        checks.equal(founder.run("space", "upgrade", "s").code, 0, "the space is upgraded")
        checks.that(converged((founder, hub), "s", 60), "on both nodes")
    for node in (founder, hub):
        node.stop()
        node.program = MESHNODE
    late.run("space", "join", "-", data=founder.run("space", "invite", "s").out)
    apart = ("--exchange", "none", "--no-remember")
    checks.that(hub.start(extra=apart) and late.start(peers=[hub.address()], extra=apart)
                and founder.start(listen=(), peers=[hub.address()], extra=apart), "all run")
    checks.that(converged((founder, hub, late), "s", 60), f"{case}: the newcomer catches up")
    for node in (founder, hub, late):
        node.stop()


def stubs(node):
    report = node.json("verify", "s").one()
    return report["changes"] - report["signatures"]


def updated_stores_lose_their_stubs(checks, place, program):
    """The founder wrote the stubs, and the member received them."""
    nodes = founder, member = place.node("stub writer"), place.node("stub receiver")
    founder.program = member.program = program
    create(checks, founder, member)
    compact(checks, founder)
    checks.that(member.start(peers=[founder.address()]) and converged(nodes, "s", 60), "both sync")
    for node in nodes:
        node.stop()
        node.program = MESHNODE
        checks.that(stubs(node) > 0, "the updated store has stubs")
    member.run("put", "s", "c", "after", "the update")
    checks.that(founder.start() and member.start(peers=[founder.address()]), "both run again")
    checks.that(converged(nodes, "s", 60), "stores with stubs sync")
    for node in nodes:
        checks.that(until(lambda node=node: node.run("space", "compact", "s").code == 0
                          and stubs(node) == 0, 60), "the stubs are deleted")
    late = place.node("newcomer")
    late.run("space", "join", "-", data=founder.run("space", "invite", "s").out)
    founder.stop()
    checks.that(late.start(peers=[member.address()]) and converged((member, late), "s", 60),
                "the member serves a newcomer")
    for node in (founder, member, late):
        values = {row["key"]: row["value"] for row in node.json("scan", "s", "c").lines()}
        checks.that(values == {"after": "the update", "k": "5" * 4000}, "the values are intact")
        checks.equal(node.run("verify", "s").code, 0, "the store is sound")


def test(checks):
    program = releases.meshnode(sys.argv[1])
    with Place("snapshots") as place:
        old_hub_has_compacted(checks, place, program)
        updated_stores_lose_their_stubs(checks, place, program)
        for case in ("alone", "upgraded"):
            updated_hub_serves_unasked(checks, place, program, case)


if __name__ == "__main__":
    main(test)
