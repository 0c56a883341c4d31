#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that after a rollback, a release removes a folder together with the rows that it does not
know. usage: folders_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Checks, Place, main
from test_deltas import do
from test_folder_kept import unpack


def test(checks: Checks) -> None:
    with Place("folders-release") as place:
        _, (node, data) = unpack(place)
        do(node, "folder", "approve", "lab", "large")  # The current release writes rows too.
        node.program = releases.meshnode(sys.argv[1])
        do(node, "folder", "remove", "lab")
        checks.equal((data / "a.key").read_bytes(), b"private too", "the files stay")
        for name, program in (("old", node.program), ("new", MESHNODE)):
            node.program = program
            checks.that("nothing to repair" in node.run("repair").out, f"{name}: no damage")
            do(node, "verify", "lab")
            other = data.with_name(name)
            other.mkdir()
            (other / "file").write_bytes(b"bytes")
            do(node, "folder", "add", "lab", other)
            do(node, "folder", "sync", "lab")
            checks.equal(node.run("get", "lab", name, "file").raw, b"bytes", f"{name}: it syncs")


if __name__ == "__main__":
    main(test)
