#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a node that was killed during a background flush recovers every acknowledged row.

The kept node was created by release 0.1. It was killed between two transactions of its second
flush, with records in both halves of the journal."""

import os
import sys
import tarfile

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, main  # noqa: E402

KEPT = os.path.join(releases.ROOT, "tests", "vectors", "half-flushed-1.tar.gz")
ROWS = 750


def test(checks):
    with Place("flush") as place:
        with tarfile.open(KEPT) as archive:
            archive.extractall(place.folder)
        node = place.node("killed")
        checks.equal(node.run("put", "s", "r", "new", "v").code, 0, "the node recovers")
        checks.equal(node.run("verify", "s").code, 0, "it is whole")
        rows = node.run("scan", "s", "r").out.splitlines()
        checks.equal(len(rows), ROWS + 1, "and has every acknowledged row")


if __name__ == "__main__":
    main(test)
