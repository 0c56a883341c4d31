#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Up to release 0.4, an undo also reverts the records of connectors. Tests that a current connector
repairs them. usage: positions_with_release.py RELEASE"""

import os
import sys
from unittest import mock

import releases

sys.path.insert(0, f"{releases.ROOT}/tests/connect")
from harness import MESHNODE, Place, concurrently, main  # noqa: E402
import support  # noqa: E402
from support import Checks  # noqa: E402
from test_failover import DRIVER, RECORDS, Outside, expect, mesh  # noqa: E402
from test_lifecycle import repeats_without_history, undone_correction  # noqa: E402


def undo_by_peer(checks: Checks, place: Place, program: str) -> None:
    owner, = mesh(place, "owner", 1)
    owner.program = MESHNODE
    hub, old = place.node("hub", None), place.node("old", None)
    old.program = program
    outside = Outside(place, "peer")
    owner.configure(outside.section("source", "x"), outside.section("sink", "x", start="now"))
    old.join(hub.join(owner.start()).start()).start()
    outside.put("1")
    expect(checks, "the source runs", outside.acked, owner)
    owner.must("tag", "s", "early")
    outside.put("2")
    expect(checks, "the release has both rows", lambda: "2" in old.values("c"), owner, old)
    [(key, before)] = old.values(RECORDS).items()
    old.must("undo", "s", "--to", "early")
    expect(checks, "the running owner repairs its record",
           lambda: old.values(RECORDS) == {key: {**before, "serial": before["serial"] + 1}}, owner)
    expect(checks, "the sink runs", lambda: outside.read("out"), owner)
    checks.equal([(event["type"], event["subject"]) for event in outside.read("out")],
                 [("meshsync.del", "c/2")], "a bridge sends the undo")


def undone_repeats(checks: Checks, place: Place, program: str) -> None:
    repeats_without_history(checks, place, "undo", program)


def test(checks: Checks) -> None:
    program = releases.meshnode(sys.argv.pop(1))  # Further words select cases.
    # The nodes start with the last release whose stores the earlier one opens.
    with (Place("positions") as place,
          mock.patch.object(support, "MESHNODE", releases.meshnode(releases.BRIDGE))):
        os.chmod(place.write("driver", f"#!{sys.executable} -S{DRIVER}"), 0o755)
        concurrently(checks, [undo_by_peer, undone_repeats, undone_correction], place, program)


if __name__ == "__main__":
    main(test)
