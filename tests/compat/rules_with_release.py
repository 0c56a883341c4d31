#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that current nodes agree on the bad values that a partitioned node and a member of a
release without rules wrote.

usage: rules_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from devices import do, found, id_of, ticket  # noqa: E402
from support import Place, converged, main  # noqa: E402


def test(checks):
    with Place("rules") as place:
        nodes = old, hub, one, two = [place.node(name) for name in ("old", "hub", "one", "two")]
        hub.program, old.program = map(releases.meshnode, (releases.BRIDGE, sys.argv[1]))
        found(old)
        old.start()
        for node, inviter in ((hub, old), (one, hub), (two, hub)):
            do(node, "space", "join", ticket(inviter))
            node.start()
            assert converged([inviter, node], "s")
        checks.that(converged(nodes, "s"), "all have joined")
        two.stop()
        do(one, "rules", "s", "r", "-", data='{"minimum": 0}')
        for node, key, value in ((old, "a", "1"), (old, "b", "10"), (two, "c", "2")):
            do(node, "put", "s", "r", key, "--json-value", value)
        do(one, "rules", "s", "r", "-", "--force", data='{"minimum": 5}')
        checks.that(converged([old, one], "s"), "the earlier release stores the rules")
        one.stop()
        two.start()
        checks.that(converged([old, two], "s"), "the other node gets them")
        do(two, "tag", "s", "v1")
        one.start()
        checks.that(converged(nodes, "s"), "the digests are equal")
        checks.equal(len(do(old, "scan", "s", "r")), 3, "the earlier release hides nothing")
        for node in (one, two):
            for at in (("s", "r"), ("s", "r", "--at", "v1")):
                checks.equal([line["key"] for line in do(node, "scan", *at)], ["b"], "the reads")
                checks.equal([(line["key"], line["device"])
                              for line in node.json("quarantine", *at).lines()],
                             [("a", id_of(old)), ("c", id_of(two))], "the quarantine")


if __name__ == "__main__":
    main(test)
