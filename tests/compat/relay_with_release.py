#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an earlier release syncs with a relay as an ordinary peer, refuses its tickets, and
neither serves nor harms its mailboxes after a downgrade.

usage: relay_with_release.py RELEASE"""

import os
import sys
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from diagnosis import SECONDS, Scene, do  # noqa: E402
from support import MESHNODE, Place, converged, main  # noqa: E402


def test(checks):
    with Place("relay-release") as place:
        scene, hub, old = Scene(checks, place), place.node("hub"), place.node("old")
        old.program = releases.meshnode(sys.argv[1])
        address = "unix:" + place.path("socket")
        assert hub.start(listen=[address])
        ticket = do(hub, "relay", "create")["ticket"]
        checks.equal(old.run("space", "join", ticket).code, 2, "it refuses a mailbox ticket")
        do(hub, "space", "create", "own", "--version", "1")
        do(old, "space", "join", do(hub, "space", "invite", "own")["ticket"])
        checks.that(old.start() and converged([hub, old], "own", SECONDS), "it is a peer")
        old.stop()
        a = scene.founder()
        do(a, "relay", "add", "s", ticket)
        do(a, "sync")
        hub.stop()

        def files():
            return {path: path.read_bytes() for path in Path(hub.folder, "mailboxes").iterdir()}

        before, hub.program = files(), old.program
        assert hub.start(listen=[address])
        answer = a.run("sync")
        checks.that("upgrade it" in answer.err, "a member names the cause", answer)
        hub.stop()
        checks.that(files() == before, "the mailboxes are untouched")
        hub.program = MESHNODE
        assert hub.start(listen=[address])
        checks.equal(a.run("sync").code, 0, "and work again")


if __name__ == "__main__":
    main(test)
