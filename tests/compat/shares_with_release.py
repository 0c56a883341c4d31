#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`run --shares` serves a release's share, and a new node takes over that release's copy.
usage: shares_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from sharers import Machine  # noqa: E402
from support import Place, main  # noqa: E402
from test_share_lasting import fill, run  # noqa: E402


def test(checks):
    released = "sh", "-c", 'shift; exec "$0" "$@"', releases.meshnode(sys.argv[1])
    with Place("shares") as place:
        a, b = (Machine(place, name, released) for name in "ab")
        fill(a, ".", 1)
        node, ticket = a.serve("data")
        b.must("clone", ticket, "data")
        node.stop()
        a.within = b.within = ()
        run(a, "--shares")
        c = Machine(place, "c")
        c.must("clone", ticket, "data")
        checks.equal(c.tree("data"), a.tree("data"), "the release's ticket still works")
        fill(a, ".", 2)
        a.must("folder", "sync", "data")
        b.must("clone", ticket, "-d", "next")
        checks.equal(b.tree("data"), a.tree("data"), "its copy is taken over")
        checks.equal(sorted(os.listdir(b.home)), ["data", "meshnode-data", "next"], "in place")


if __name__ == "__main__":
    main(test)
