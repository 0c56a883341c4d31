#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an earlier release gets nothing of a space that requires a label, and that it keeps
syncing with a device that rotates its key.

usage: labels_with_release.py RELEASE"""

import os
import pathlib
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from devices import do, found, gets, has, id_of, says, ticket, without_label  # noqa: E402
from support import Place, main  # noqa: E402


def earlier(place, name):
    node = place.node(name)
    node.program = releases.meshnode(sys.argv[1])
    return node


def label(place, checks):
    new, old = place.node("new"), earlier(place, "old")
    found(new, "--version", 2, "--require-label", "eu")
    do(new, "put", "s", "r", "secret", "x")
    store = pathlib.Path(new.folder, "data.mdb")
    before = store.read_bytes()
    answer = earlier(place, "new").run("put", "s", "r", "k", "v")
    checks.that(answer.code != 0 and store.read_bytes() == before, "the store is refused", answer)
    text = ticket(new)
    for digit in "123":
        checks.that(old.run("space", "join", f"mst{digit}{text[4:]}").code != 0, "and the ticket")
    do(new, "bundle", "create", "s", place.path("bundle"))
    old.run("init")
    checks.equal(old.json("bundle", "apply", place.path("bundle")).error().get("name"),
                 "MESHSYNC_E_STORE_VERSION", "and the encrypted bundle")
    if sys.argv[1] != "0.1":
        do(old, "space", "join", without_label(text))
        do(new, "access", "grant", "s", id_of(old), "reader", "--label", "eu")
        new.start()
        old.start(peers=[new.address()])
        checks.that(says(new, "too old", "peers") and not has(old, "secret"), "even with a grant")


def rotation(place, checks):
    new, old = place.node("new"), earlier(place, "old")
    found(old)
    old.start()
    do(new, "space", "join", ticket(old))
    for turn in ("before", "after"):
        do(old, "put", "s", "r", "old " + turn, "x")
        new.start()
        checks.that(gets(new, "old " + turn), f"it receives {turn} the rotation")
        do(new, "put", "s", "r", "new " + turn, "x")
        checks.that(gets(old, "new " + turn), f"it sends {turn} the rotation")
        new.stop()
        do(new, "key", "rotate")


def test(checks):
    for part in (label, rotation):
        with Place("keys-release") as place:
            part(place, checks)


if __name__ == "__main__":
    main(test)
