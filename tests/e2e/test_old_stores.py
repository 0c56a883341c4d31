#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that stores written by earlier versions still open. The store from release 0.1 must verify,
keep its digest and values, accept writes in a new epoch, and be left unchanged by a reader. Each
other store must match its JSON description:

- store-5.json: format 5, with a version 2 space, a revoked device whose later writes are excluded,
  an undo, a deleted map and a tag.
- store-forgot.json: compacted after two devices overwrote values before and after a tag.
- store-timed.json: values with expiry times.
- store-upgraded.json: compacted and upgraded, after which a member was revoked.
- store-final.json: a member that received stubs and a revocation, and compacted the changes that
  the founder had acknowledged.
- store-trimmed.json: trimmed changes, erased values and a collection that keeps all history.
- store-totals.json: digests with counter totals, in a new space and in an upgraded space with an
  older tag.
- store-undone.json: from 0.3, with undo records, a follow-up erasure and a space to which the node
  was not admitted.
- store-folded.json: from 0.3, with compacted counters in a new version 3 space and in a space that
  was upgraded after an undo.
- store-sealed.json: from 0.3, a named signer that holds its signed snapshot and an older tag.
- store-installed.json: from 0.3, a newcomer that installed that snapshot and fetched the tag."""

import json
import os
import tarfile

from support import ROOT, Place, converged, main, until

KEPT = os.path.join(ROOT, "tests", "vectors", "store-0.1.tar.gz")
SECOND = os.path.join(ROOT, "tests", "vectors", "store-5")
FORGOT = os.path.join(ROOT, "tests", "vectors", "store-forgot")
TIMED = os.path.join(ROOT, "tests", "vectors", "store-timed")
UPGRADED = os.path.join(ROOT, "tests", "vectors", "store-upgraded")
FINAL = os.path.join(ROOT, "tests", "vectors", "store-final")
TRIMMED = os.path.join(ROOT, "tests", "vectors", "store-trimmed")
TOTALS = os.path.join(ROOT, "tests", "vectors", "store-totals")
UNDONE = os.path.join(ROOT, "tests", "vectors", "store-undone")
FOLDED = os.path.join(ROOT, "tests", "vectors", "store-folded")
SEALED = os.path.join(ROOT, "tests", "vectors", "store-sealed")
INSTALLED = os.path.join(ROOT, "tests", "vectors", "store-installed")
CLOCK = "5cf173b15ae71d9edcd9b7cfe5cf4a9b3bb2706ce15f06cb6646d7c925556630"
DIGEST = "bc82fcc0ba4a76b3f7fb523c17a52a0a711fc4b74ec149278c3778c1be9103a1"
DEVICE = "b82769ded1a758b2fc4109bd242be1a2d63d84fd3a620764e39b6170faff9143"


def values(checks, node):
    """What was written by hand with version 0.1."""
    checks.equal(node.json("get", "notes", "words", "hello").one()["value"], "wörld", "a register")
    checks.equal(node.json("get", "notes", "words", "k3").one()["value"], "v3", "a transaction")
    checks.equal(node.run("get", "notes", "words", "gone").code, 1, "a deleted key")
    checks.equal(node.json("get", "notes", "hits", "page").one()["value"], 5, "a counter")
    checks.equal(node.json("members", "notes", "tags", "fruit").lines(),
                 [{"element": "apple"}], "a set")
    field = node.json("mget", "notes", "profile", "ann", "address.city").one()
    checks.equal(field["value"], "Rome", "a map")


def opened(place, path):
    """A node on a copy of a kept store."""
    with tarfile.open(path) as archive:
        archive.extractall(place.folder)
    return place.node("store")


def said(wanted, got):
    """Later versions may say more, and nothing else."""
    if isinstance(wanted, dict):
        return isinstance(got, dict) and all(
            key in got and said(value, got[key]) for key, value in wanted.items())
    if isinstance(wanted, list):
        return isinstance(got, list) and len(wanted) == len(got) and all(map(said, wanted, got))
    return wanted == got


def answers(checks, node, path):
    """Asks what was asked when the store was written."""
    with open(path, encoding="utf-8") as file:
        asked = json.load(file)
    for one in asked:
        answer = node.json(*one["command"].split())
        checks.equal(answer.code, one["code"], one["command"])
        lines = answer.lines() if answer.out else []
        checks.that(said(one["lines"], lines), one["command"], answer)


def forgot(checks):
    """A store of format 5 in which most of what was written over is only names."""
    with Place("kept-forgot") as place:
        node = opened(place, FORGOT + ".tar.gz")
        answers(checks, node, FORGOT + ".json")
        rows = "".join(json.dumps({"op": "put", "collection": "r", "key": "often", "value": text})
                       + "\n" for text in ("one", "two"))
        checks.equal(node.run("txn", "notes", data=rows).code, 0, "a new write")
        checks.equal(node.run("tag", "notes", "v1", "--delete").code, 0, "nothing holds any more")
        changes = node.json("space", "compact", "notes").one()["changes"]
        checks.that(changes >= 20, "more is forgotten", changes)
        checks.equal(node.run("get", "notes", "r", "often").out, "two\n", "what was written")
        checks.equal(node.run("get", "notes", "hits", "page").out, "10\n", "what lived before")
        checks.equal(node.run("verify", "notes").code, 0, "verify after forgetting more")
        report = node.json("verify", "notes").one()
        checks.equal(report["changes"], report["signatures"], "the snapshot deleted the stubs")


def second(checks):
    """A store of format 5, written by two nodes and a removed one."""
    with Place("kept-5") as place:
        node = opened(place, SECOND + ".tar.gz")
        answers(checks, node, SECOND + ".json")
        checks.equal(node.run("incr", "shop", "visits", "all").code, 0, "a new write")
        checks.equal(node.run("get", "shop", "visits", "all").out, "13\n", "on what counts")
        checks.equal(node.run("verify", "shop").code, 0, "verify after the write")


def timed(checks):
    """A store of format 4 with values that end in 2200, and one that ended but was not deleted."""
    with Place("kept-timed") as place:
        node = opened(place, TIMED + ".tar.gz")
        answers(checks, node, TIMED + ".json")
        node.run("mset", "lab", "m", "k", "g", "1")
        checks.that("due_ms" in node.json("mget", "lab", "m", "k", "g").one(), "its policy holds")


def upgraded(checks):
    """A store of format 5 whose space began with version 1, and whose devices have names."""
    with Place("kept-upgraded") as place:
        node = opened(place, UPGRADED + ".tar.gz")
        answers(checks, node, UPGRADED + ".json")
        checks.equal(node.run("put", "lab", "r", "k", "new").code, 0, "a new write")
        checks.equal(node.run("verify", "lab").code, 0, "verify after the write")


def final(checks):
    """A store of format 5 with checkpoints, whose founder has not confirmed the last writes."""
    with Place("kept-final") as place:
        node = opened(place, FINAL + ".tar.gz")
        answers(checks, node, FINAL + ".json")
        told = node.json("space", "compact", "fleet").one()
        checks.equal((told["changes"], told.get("name")), (0, "office"), "the founder holds them")
        checks.equal(node.run("put", "fleet", "r", "often", "new").code, 0, "a new write")
        checks.equal(node.run("verify", "fleet").code, 0, "verify after the write")


def trimmed(checks):
    """A store of format 5 with changes that lack ops, values, and both."""
    with Place("kept-trimmed") as place:
        node = opened(place, TRIMMED + ".tar.gz")
        answers(checks, node, TRIMMED + ".json")
        checks.equal(node.json("erase", "lab", "r", "k01").one()["values"], 1, "a new erasure")
        checks.equal(node.run("verify", "lab").code, 0, "verify after it")
        node.run("tag", "lab", "v1", "--delete")
        node.run("collection", "lab", "audit", "--history", "off")
        checks.that(node.json("space", "compact", "lab").one()["changes"] > 0, "its floor follows")
        checks.equal(node.run("verify", "lab").code, 0, "verify after that")


def totals(checks):
    """A store of format 5 whose counters were added to, removed, and taken back."""
    with Place("kept-totals") as place:
        node = opened(place, TOTALS + ".tar.gz")
        answers(checks, node, TOTALS + ".json")
        for space in ("usual", "raised"):
            entries = node.json("digest", space).one()["entries"]
            checks.equal(node.run("incr", space, "hits", "page").code, 0, "a new write")
            checks.equal(node.json("digest", space).one()["entries"], entries, "it is no new dot")
            checks.equal(node.run("verify", space).code, 0, "verify after it")


def undone(checks):
    """3, 30 and 300 were put, and the 30 was undone while the 300 hid it."""
    with Place("kept-undone") as place:
        node = opened(place, UNDONE + ".tar.gz")
        answers(checks, node, UNDONE + ".json")
        latest = node.json("history", "lab", "r", "bread").lines()[0]["version"]
        checks.equal(node.run("undo", "lab", latest).code, 0, "the 300 is undone")
        checks.equal(node.run("get", "lab", "r", "bread").out, "3\n", "the stored undo still holds")
        checks.equal(node.run("verify", "lab").code, 0, "verify after it")


def folded(checks):
    """In both spaces, the counter was reset, and then 300 and 4000 were added and 20 was undone."""
    with Place("kept-folded") as place:
        node = opened(place, FOLDED + ".tar.gz")
        answers(checks, node, FOLDED + ".json")
        for space in ("new", "upgraded"):
            reset = node.json("del", space, "hits", "page").one()["version"]
            checks.equal(node.run("undo", space, reset).code, 0, "a reset is undone")
            checks.equal(node.run("get", space, "hits", "page").out, "4300\n", "the old value")
            checks.equal(node.run("verify", space).code, 0, "verify after it")


def snapshots(checks):
    """Both stores read as they did, sync with each other, and serve a newcomer."""
    with Place("kept-sealed") as here, Place("kept-installed") as there:
        signer = opened(here, SEALED + ".tar.gz")
        member = opened(there, INSTALLED + ".tar.gz")
        answers(checks, signer, SEALED + ".json")
        answers(checks, member, INSTALLED + ".json")
        late = there.node("late")
        checks.that(member.start(), "the installed copy runs")
        late.run("space", "join", "-", data=member.run("space", "invite", "lab").out)
        checks.that(late.start(peers=[member.address()]) and converged((member, late), "lab", 60),
                    "it serves the snapshot")
        checks.that(until(lambda: late.run("get", "lab", "r", "often", "--at", "v1").out
                          == "tagged\n", 60), "and the tag")
        nodes = signer, member, late
        for node in nodes:
            checks.equal(node.run("incr", "lab", "hits", "page").code, 0, "a new write")
        checks.that(signer.start(peers=[member.address()]) and converged(nodes, "lab", 60), "sync")
        checks.equal(signer.run("space", "compact", "lab").code, 0, "the signer compacts again")
        for node in nodes:
            checks.equal(node.run("get", "lab", "hits", "page").out, "8\n", "the counter")
            checks.equal(node.run("verify", "lab").code, 0, "verify after it")


def test(checks):
    snapshots(checks)
    folded(checks)
    undone(checks)
    totals(checks)
    trimmed(checks)
    final(checks)
    upgraded(checks)
    timed(checks)
    second(checks)
    forgot(checks)
    with Place("kept") as place:
        node = opened(place, KEPT)
        checks.equal(node.json("id").one()["id"], DEVICE, "the device")
        before = node.json("digest", "notes").one()
        checks.equal((before["clock"], before["digest"]), (CLOCK, DIGEST), "the digest")
        report = node.json("verify", "notes").one()
        checks.equal((report["changes"], report["damaged_changes"], report["damaged_leaves"]),
                     (14, 0, 0), "verify")
        values(checks, node)
        checks.equal(node.json("digest", "notes").one(), before, "reading changes nothing")
        checks.equal(node.run("put", "notes", "words", "new", "value").code, 0, "a new write")
        after = node.json("digest", "notes").one()
        checks.equal(after["changes"], before["changes"] + 1, "one change more")
        checks.that(after["digest"] != before["digest"], "another digest", after)
        values(checks, node)
        checks.equal(node.run("verify", "notes").code, 0, "verify after the write")


if __name__ == "__main__":
    main(test)
