#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a member of an earlier release behind a relay gets only envelopes that it can read,
and that its upgrade starts compression.

usage: envelopes_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from diagnosis import do, run_scenes  # noqa: E402
from support import MESHNODE, converged, main  # noqa: E402
from test_compressed_envelopes import TEXT, sends_compressed  # noqa: E402
from test_relayed_spaces import admit, sync, value  # noqa: E402


def mixed(scene, checks):
    hub, old = scene.place.node("hub"), scene.place.node("old")
    hub.program, old.program = map(releases.meshnode, (releases.BRIDGE, sys.argv[1]))
    assert hub.start()
    do(old, "space", "create", "s")
    do(old, "collection", "s", "c", "--type", "register")
    do(old, "relay", "add", "s", do(hub, "relay", "create", "--address", hub.address())["ticket"])
    sync(old)
    new = admit(scene, old, "new")
    checks.that(not sends_compressed(scene, new, "a"), "an old member prevents compression")
    sync(old)
    checks.that(value(old, "a") == TEXT and do(old, "relay", "status", "s")["faults"] == 0,
                "it reads the new notes")
    do(new, "put", "s", "c", "b", "--file", scene.place.write("value", os.urandom(500_000)))
    do(new, "sync", "--budget", "100kB")
    sync(new, old, new)
    checks.that(converged([old, new], "s", 0), "it reads an envelope that was sent in parts")
    old.program = MESHNODE
    sync(old)
    checks.that(sends_compressed(scene, new, "c"), "its upgrade starts compression")
    sync(old)
    checks.equal(value(old, "c"), TEXT, "and it reads that too")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, mixed))
