#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the limits of undo: erased values (even if the undo arrives in a bundle or after
compaction), the delete guard, and the device's access rights."""

import json
import os

from support import Place, converged, main

SECRET = "12 Private Road"


def create(place, name):
    node = place.node(name)
    node.run("space", "create", "s")
    node.run("collection", "s", "c", "--type", "register")
    return node


def join(checks, founder, node, *options):
    """Leaves the founder running, and the node stopped."""
    checks.that(founder.process is not None or founder.start(), "the founder runs")
    node.run("space", "join", founder.json("space", "invite", "s", *options).one()["ticket"])
    checks.that(node.start() and converged((founder, node), "s"), "the node has joined")
    node.stop()


def on_disk(node):
    node.run("shrink")
    found = False
    for entry in os.scandir(node.folder):
        if entry.is_file():
            with open(entry.path, "rb") as file:
                found = found or SECRET.encode() in file.read()
    return found


def carry(checks, place, source, target):
    path = place.path("bundle")
    source.run("bundle", "create", "s", path)
    answer = target.run("bundle", "apply", path, "--trust")
    checks.equal(answer.code, 0, f"a bundle is applied: {answer}")
    os.remove(path)


def erased(checks, place, name, undo_first, role="member"):
    eraser, undoer = create(place, name + "-eraser"), place.node(name + "-undoer")
    eraser.run("put", "s", "c", "ann", SECRET)
    delete = eraser.json("del", "s", "c", "ann").one()["version"]
    join(checks, eraser, undoer, "--role", role)
    eraser.stop()
    checks.equal(eraser.run("erase", "s", "c", "ann").code, 0, "the erasure")
    checks.equal(undoer.json("undo", "s", delete).one().get("restored"), 1, "the offline undo")
    if undo_first:
        for value in "abc":
            eraser.run("put", "s", "c", "other", value)
        checks.equal(eraser.run("space", "compact", "s").code, 0, "a compaction")
        carry(checks, place, undoer, eraser)
        checks.equal(eraser.run("get", "s", "c", "ann").code, 1, "the undo restores nothing")
        checks.that(not on_disk(eraser), "its bytes are gone at once")
        return
    carry(checks, place, eraser, undoer)
    checks.equal(undoer.run("get", "s", "c", "ann").code, 1, "the erasure removes the copy")
    for source, target in ((undoer, eraser), (eraser, undoer)):
        carry(checks, place, source, target)
    checks.that(converged((eraser, undoer), "s", 0), "the digests are equal")
    for node in (eraser, undoer):
        checks.that(not on_disk(node), "the bytes are gone")


def guard(checks, place):
    node = create(place, "guarded")
    node.run("collection", "s", "c", "--guard", "3")
    rows = "".join(json.dumps({"op": "put", "collection": "c", "key": key, "value": "1"}) + "\n"
                   for key in "abcde")
    version = node.json("txn", "s", data=rows).one()["version"]
    for options in ((), ("--dry-run",)):
        answer = node.run("undo", "s", version, *options)
        checks.that(answer.code == 5 and "5 of 5 keys" in answer.err, "it is refused", answer)
    checks.equal(len(node.json("scan", "s", "c").lines()), 5, "nothing is deleted")
    checks.equal(node.json("undo", "s", version, "--mass").one().get("changed"), 5, "--mass")


def reader(checks, place):
    founder, node = create(place, "founder"), place.node("reader")
    founder.run("put", "s", "c", "bread", "3")
    version = founder.json("put", "s", "c", "bread", "30").one()["version"]
    join(checks, founder, node, "--role", "reader")
    answer = node.run("undo", "s", version)
    checks.that(answer.code == 5 and "may not write" in answer.err, "a reader is refused", answer)


def unsynced(checks, place):
    """A device that has not synced yet does not know when the space was created."""
    founder, node = create(place, "inviter"), place.node("unsynced")
    node.run("space", "join", "-", data=founder.run("space", "invite", "s").out)
    node.run("collection", "s", "c", "--type", "register")
    node.run("put", "s", "c", "bread", "3")
    for words in (("undo", "s", "--to"), ("scan", "s", "c", "--at"), ("tag", "s", "v1", "--at")):
        answer = node.run(*words, "time:1700000000")
        checks.that(answer.code != 0 and "came to the space later" in answer.err,
                    f"{words[0]} refuses a time before the device joined", answer)
    checks.equal(node.run("get", "s", "c", "bread").out.strip(), "3", "the local write stays")


def test(checks):
    with Place("undo-limits") as place:
        erased(checks, place, "early", undo_first=True)
        erased(checks, place, "late", undo_first=False)
        erased(checks, place, "unprivileged", undo_first=False, role="writer")
        guard(checks, place)
        reader(checks, place)
        unsynced(checks, place)


if __name__ == "__main__":
    main(test)
