#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a released meshnode carries the records of all ML workflows between two current nodes
that never run together, and that both quarantine a row with which it breaks the rules.
usage: ml_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from ml_site import do, populate, readings, submit  # noqa: E402
from support import Place, converged, digests, main  # noqa: E402


def visit(checks, node, old):
    checks.that(node.start(peers=(old.address(),)), "the node runs")
    checks.that(converged((node, old), "lab"), "equal digests", digests((node, old), "lab"))
    node.stop()


def test(checks):
    release = sys.argv[1]
    with Place("ml-released") as place:
        first, old, second = map(place.node, ("first", "old", "second"))
        old.program = releases.meshnode(release)
        do(old, "space create lab")
        checks.that(old.start(), "the release runs")
        for node in (first, second):
            do(node, "space join -", do(old, "space invite lab"))
            visit(checks, node, old)
        visit(checks, first, old)
        task = populate(first, second)
        visit(checks, first, old)
        do(old, 'put lab rows bad {"km":-4} --json-value')
        visit(checks, second, old)
        submit(second, task)
        visit(checks, second, old)
        visit(checks, first, old)
        do(first, f"task aggregate lab {task} --once")
        visit(checks, first, old)
        visit(checks, second, old)

        checks.equal(readings(second), readings(first), "both read the same")
        results = [node.json("task", "result", "lab", task, 1).one() for node in (first, second)]
        checks.that(results[0] == results[1] and results[0].get("inputs") == 2, "the sum", results)
        checks.that("-4" in do(old, "get lab rows bad"), "the release hides nothing")
        old.stop()
        do(old, "verify lab")
        old.program = first.program
        for node in (first, second, old):
            checks.equal([row["key"] for row in node.json("quarantine", "lab", "rows").lines()],
                         ["bad"], "the quarantine, also after an upgrade")


if __name__ == "__main__":
    main(test)
