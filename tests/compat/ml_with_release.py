#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a released meshnode carries the records of all ML workflows, and a reader's report of
a failed model, between current nodes that never run together.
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


def workflows(checks, release):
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
        old.stop()
        do(old, "verify lab")


def reports(checks, release):
    with Place("reports-released") as place:
        old, pump, other = map(place.node, ("old", "pump", "other"))
        old.program = releases.meshnode(release)
        for line in ("space create lab", "tag lab v1", "tag lab v2", "tag lab prod --as v1",
                     "rollout lab prod v2 --percent 100"):
            do(old, line)
        checks.that(old.start(), "the release runs")
        for node in (pump, other):
            do(node, "space join -", do(old, "space invite lab --role reader"))
        visit(checks, pump, old)
        do(pump, "rollout lab prod --begin")
        checks.equal(do(pump, "rollout lab prod --begin").strip(), "v1", "a crash is a failure")
        visit(checks, pump, old)
        visit(checks, other, old)
        old.stop()
        do(old, "verify lab")
        old.program = pump.program
        for node in (other, old):
            checks.equal(node.json("rollout", "lab", "prod").one()["state"], "rolled back",
                         "the report counts, also in the release's store")


def test(checks):
    workflows(checks, sys.argv[1])
    reports(checks, sys.argv[1])


if __name__ == "__main__":
    main(test)
