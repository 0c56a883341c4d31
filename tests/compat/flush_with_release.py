#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an earlier release refuses a node that was killed during a background flush without
harming it, and reads all of it once this release has recovered it.

The kept node was created by release 0.1. It was killed between two transactions of its second
flush, with records in both halves of the journal.

usage: flush_with_release.py RELEASE"""

import os
import sys
import tarfile

import releases
from keys_with_release import files_of

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, command, main  # noqa: E402

KEPT = os.path.join(releases.ROOT, "tests", "vectors", "half-flushed-1.tar.gz")
ROWS = 750


def test(checks):
    program = releases.meshnode(sys.argv[1])
    with Place("flush-release") as place:
        with tarfile.open(KEPT) as archive:
            archive.extractall(place.folder)
        node = place.node("killed")
        before = files_of(node)
        for line in ("put s r new v", "get s r k0", "verify s"):
            answer = command(node.folder, *line.split(), program=program)
            checks.that(answer.code > 0 and "journal" in answer.err, f"{line} is refused", answer)
        checks.that(files_of(node) == before, "the killed node is unchanged")
        checks.equal(node.run("put", "s", "r", "new", "v").code, 0, "this release recovers it")
        checks.equal(command(node.folder, "verify", "s", program=program).code, 0, "it is whole")
        rows = command(node.folder, "scan", "s", "r", program=program).out.splitlines()
        checks.equal(len(rows), ROWS + 1, "and has every acknowledged row")


if __name__ == "__main__":
    main(test)
