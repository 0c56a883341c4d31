#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that files and long envelopes pass through a relay of an earlier release, and between
members of both releases through the current relay.

usage: pipeline_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from diagnosis import Scene, do  # noqa: E402
from support import Place, main  # noqa: E402
from test_relay_links import put_value  # noqa: E402
from test_relayed_files import MB, get, put  # noqa: E402
from test_relayed_spaces import admit, sync  # noqa: E402


def test(checks):
    for old in "relay", "member":
        with Place("pipeline-release") as place:
            scene, hub, a = Scene(checks, place), place.node("hub"), place.node("a")
            (hub if old == "relay" else a).program = releases.meshnode(sys.argv[1])
            assert hub.start()
            do(a, "space", "create", "s")
            do(a, "collection", "s", "c", "--type", "register")
            do(a, "relay", "add", "s",
               do(hub, "relay", "create", "box", "--address", hub.address())["ticket"])
            sync(a)
            b = admit(scene, a, "b")
            for writer, reader in (a, b), (b, a):
                wanted = {"long": put_value(scene, writer, "long", 3 * MB),
                          "file": put(scene, writer, "file", os.urandom(3 * MB))}
                sync(writer, reader)
                checks.that({key: get(scene, reader, key) for key in wanted} == wanted,
                            f"both arrive with an earlier {old}")


if __name__ == "__main__":
    main(test)
