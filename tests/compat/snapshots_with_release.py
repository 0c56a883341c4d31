#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a released node that cannot exchange compacted history with the current one is
reported as needing an update, that its own changes still arrive, and that updating it is enough.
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
    answer = new.run("scan", "s", "c")
    checks.that(answer.code != 0 and "format" in answer.err, "no store with a snapshot", answer)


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
    checks.equal(old.run("space", "compact", "s").code, 0, "and signs a snapshot")
    checks.that(converged((new, old), "s", 60), "the newcomer catches up")
    checks.equal(needs_update(new), None, "and no longer reports the hub")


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
        if release != "0.1":  # Release 0.1 cannot compact.
            old_hub_has_compacted(checks, place, program)


if __name__ == "__main__":
    main(test)
