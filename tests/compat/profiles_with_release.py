#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the profiles that a release has merged from ones with an extension that it does not know.
usage: profiles_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from ml_site import do  # noqa: E402
from support import Place, main  # noqa: E402


def profiles(checks, place, program):
    node = place.node("profiles")
    current, node.program = node.program, program
    do(node, "init")  # The store of an upgraded node keeps its format, also for large imports.
    node.program = releases.meshnode(releases.BRIDGE)
    do(node, "space create lab")
    for name, start in (("a", 0), ("b", 900)):
        do(node, f"collection lab {name} --columns x:str")
        rows = "key,x\n" + "".join(f"k{i},{start + i}.5\n" for i in range(1500))
        do(node, f"import lab {name} {place.write('rows.csv', rows)}")
        do(node, f"profile lab {name} --publish lab/sites/{name}")
    node.program = program
    do(node, "drift lab/sites/a lab/a")
    do(node, "profile lab b --publish lab/sites/b-old")
    for name, source in (("copy", "b"), ("mixed", "b*"), ("all", "*")):
        do(node, f"profile lab/sites/{source} --publish lab/merged/{name}")
    node.program = current
    for name, verdict in (("copy", "stable"), ("mixed", "undecided"), ("all", "undecided")):
        columns = node.json("drift", f"lab/merged/{name}", "lab/b").one()["columns"]
        checks.equal([column["verdict"] for column in columns], [verdict], name)


def test(checks):
    with Place("profiles-released") as place:
        profiles(checks, place, releases.meshnode(sys.argv[1]))


if __name__ == "__main__":
    main(test)
