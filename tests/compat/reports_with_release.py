#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A released meshnode authorizes a reader's report of a failed model, and passes it on.
usage: reports_with_release.py RELEASE"""

import sys

import releases
from ml_with_release import Place, do, main, visit


def test(checks):
    with Place("reports-released") as place:
        old, pump, other = map(place.node, ("old", "pump", "other"))
        old.program = releases.meshnode(sys.argv[1])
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


if __name__ == "__main__":
    main(test)
