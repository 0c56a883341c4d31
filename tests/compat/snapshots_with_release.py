#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a released node that cannot exchange compacted history with the current one is
reported as needing an update, that its own changes still arrive, and that updating it is enough.
The stubs that release 0.2 wrote or received must go with the first snapshot.
usage: snapshots_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Place, converged, main, until  # noqa: E402


def needs_update(node):
    return node.json("status").one()["spaces"][0].get("needs_update")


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


def reported(checks, new, old):
    checks.that(until(lambda: needs_update(new), 60), "status reports the old peer")
    checks.equal(needs_update(new), {"peers": 1, "peer": old.json("id").one()["id"]}, "by its id")
    checks.that("peer needs an update" in new.run("status").out, "also as text")


def refuses_store(checks, node, what):
    answer = node.json("scan", "s", "c")
    checks.that(answer.error().get("name") == "MESHSYNC_E_STORE_VERSION", what, answer)


def old_peer_is_behind(checks, place, program):
    new, old = place.node("new hub"), place.node("old edge")
    old.program = program
    create(checks, new, old, "--version", "1")
    checks.that(old.start(peers=[new.address()]) and converged((new, old), "s", 60), "both sync")
    old.stop()
    compact(checks, new)
    old.run("put", "s", "c", "offline", "write")
    checks.that(old.start(peers=[new.address()]), "the old peer returns")
    reported(checks, new, old)
    checks.that(until(lambda: new.run("get", "s", "c", "offline").code == 0, 60), "it is heard")
    old.stop()
    checks.that(needs_update(new), "the report outlasts the session")
    old.program = MESHNODE
    checks.that(old.start(peers=[new.address()]) and converged((new, old), "s", 60), "updated")
    checks.equal(needs_update(new), None, "it is no longer reported")
    new.stop()
    new.program = program
    refuses_store(checks, new, "no store with a snapshot")


def old_hub_has_compacted(checks, place, program):
    old, new = place.node("old hub"), place.node("new edge")
    old.program = program
    create(checks, old, new, "--version", "1")
    compact(checks, old)
    checks.that(new.start(peers=[old.address()]), "the newcomer runs")
    reported(checks, new, old)
    address = old.address()
    old.stop()
    old.program = MESHNODE
    checks.that(old.start(listen=[address]), "the hub is updated")
    checks.that(converged((new, old), "s", 60), "the newcomer catches up")
    checks.equal(needs_update(new), None, "and no longer reports the hub")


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


def default_space(checks, place, program):
    new, old = place.node("new founder"), place.node("old joiner")
    old.program = program
    new.run("space", "create", "s")
    ticket = new.run("space", "invite", "s").out
    checks.that(old.run("space", "join", "-", data=ticket).code > 0, "no ticket of version 3")
    new.program = program
    refuses_store(checks, new, "no store with a space of version 3")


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


def bundles(checks, place, program):
    new, old = place.node("new sender"), place.node("old receiver")
    old.program = program
    first, reply, full = (place.path(name) for name in ("first", "reply", "full"))
    new.run("space", "create", "s", "--version", "1")
    new.run("collection", "s", "c", "--type", "register")
    old.run("space", "join", "-", data=new.run("space", "invite", "s").out)
    for value in "abc":
        new.run("put", "s", "c", "k", value)
    new.run("bundle", "create", "s", first)
    checks.equal(old.run("bundle", "apply", first).code, 0, "a bundle of whole changes")
    checks.that(new.json("space", "compact", "s").one().get("changes"), "they are compacted")
    new.run("put", "s", "c", "k", "later")
    new.run("bundle", "create", "s", reply, "--since", first)
    checks.equal(old.json("bundle", "apply", reply).one().get("accepted"), 1, "certificate skipped")
    new.run("bundle", "create", "s", full)
    refused = old.json("bundle", "apply", full).error().get("name")
    checks.equal(refused, "MESHSYNC_E_STORE_VERSION", "an image needs an update")


def test(checks):
    release = sys.argv[1]
    program = releases.meshnode(release)
    with Place("snapshots") as place:
        old_peer_is_behind(checks, place, program)
        bundles(checks, place, program)
        default_space(checks, place, program)
        if release != "0.1":  # Release 0.1 cannot compact.
            old_hub_has_compacted(checks, place, program)
            updated_stores_lose_their_stubs(checks, place, program)
            for case in ("alone", "upgraded"):
                updated_hub_serves_unasked(checks, place, program, case)


if __name__ == "__main__":
    main(test)
