#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A hub of an earlier release holds and forwards pushed versions. They survive a compaction.
usage: versions_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from sharers import Machine  # noqa: E402
from support import Place, main  # noqa: E402

ONE = {"a": os.urandom(300_000), "sub/b": b"b" * 200}
TWO = ONE | {"a": os.urandom(300_000)}


def test(checks):
    with Place("versions") as place:
        ada, ben, hub = Machine(place, "ada"), Machine(place, "ben"), place.node("hub")
        hub.program = releases.meshnode(sys.argv[1])
        for name, data in ONE.items():
            ada.write(f"d/{name}", data)
        ada.within = "sh", "-c", 'shift; exec "$0" "$@"', hub.program  # It makes a version 3 space.
        ada.must("push", "d", "--tag", "v1")
        ada.within = ()
        sharer, ticket = ada.serve("d", "--write")
        checks.equal(hub.run("space", "join", ticket).code, 0, "the release joins")
        hub.start()
        ada.must("wait", "d", "--peers", "1", "--content")
        sharer.stop()

        ben.must("clone", ticket, "d", "--peer", hub.address())
        checks.equal(ben.tree("d"), ONE, "a clone from the hub")
        ben.write("d/a", TWO["a"])
        checks.equal(ben.must("push", "d", "--json").one()["copies"], 1, "the hub counts as a copy")
        ada.must("pull", "d", "--at", "main", "--peer", hub.address())
        checks.equal(ada.tree("d"), TWO, "a pull from the hub")
        ada.write("d/a", "three" * 100)
        ada.must("push", "d")
        hub.stop()

        ada.must("space", "compact", "d")
        ada.write("d/a", "four" * 100)
        ada.must("push", "d", "--detach")
        ada.must("space", "compact", "d")
        ada.must("push", "d")  # It has no difference to commit.
        ada.must("pull", "d", "--at", "v1")
        checks.equal(ada.tree("d"), ONE, "the first version")
        checks.equal(len(ada.must("log", "d", "--json").lines()), 5, "the log")
        cat = Machine(place, "cat")
        cat.must("clone", ada.serve("d")[1], "d", "--at", "v1")
        checks.equal(cat.tree("d"), ONE, "a newcomer gets a compacted version")


if __name__ == "__main__":
    main(test)
