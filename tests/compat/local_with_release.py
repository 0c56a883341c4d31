#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an earlier release works on a store with tokens and an access log, without seeing or
harming them.

usage: local_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, main  # noqa: E402


def test(checks):
    with Place("local-release") as place:
        new, old = place.node("node"), place.node("node")
        old.program = releases.meshnode(sys.argv[1])
        for line in ("space create s --version 1", "collection s r --type register", "put s r k v",
                     "token create t --role read"):
            checks.equal(new.run(*line.split()).code, 0, line)
        before = new.run("token", "list").out, new.run("audit", "log").out
        checks.equal([space["name"] for space in old.json("space", "list").lines()], ["s"], "list")
        checks.that(old.start(), "the earlier release runs")
        old.run("space", "create", "_local")
        old.kill()  # The next start verifies the whole log.
        for line in ("put s r k w", "verify s", "verify _local", "space leave _local --erase"):
            checks.equal(old.run(*line.split()).code, 0, line)
        checks.equal((new.run("token", "list").out, new.run("audit", "log").out), before, "kept")
        checks.equal(new.run("token", "revoke", "t").code, 0, "and writable")
        checks.that("nothing to repair" in new.run("repair").out, "all spaces verify")


if __name__ == "__main__":
    main(test)
