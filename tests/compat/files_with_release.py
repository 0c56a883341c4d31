#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a node of a release without files, which has stored only their references, fetches
and forwards the files once it is upgraded.
usage: files_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Place, converged, main  # noqa: E402

FILES = {"tiny": b"inline", "small": os.urandom(5000), "large": os.urandom(1_500_000)}


def must(node, *words, **more):
    answer = node.run(*words, **more)
    assert answer.code == 0, (words, answer)
    return answer


def test(checks):
    with Place("files-released") as place:
        nodes = source, old, sink = [place.node(name) for name in ("source", "old", "sink")]
        old.program = releases.meshnode(sys.argv[1])
        source.program = sink.program = releases.meshnode(releases.BRIDGE)
        must(old, "space", "create", "s")
        must(old, "collection", "s", "c", "--type", "register")
        assert old.start()
        for node in (source, sink):  # Neither listens, so they cannot reach each other.
            must(node, "space", "join", must(old, "space", "invite", "s").out.strip())
            assert node.start(listen=(), peers=(old.address(),))
        assert converged(nodes, "s")
        for key, data in FILES.items():
            must(source, "put", "s", "c", key, "--file", "-", "--content", data=data)
        checks.that(converged(nodes, "s"), "all have the references")

        address = old.address()
        old.stop()
        old.program = MESHNODE
        assert old.start(listen=(address,))
        for node in (old, sink):
            must(node, "wait", "s", "--content", "--timeout", "50")
        for node in nodes:
            node.stop()
            checks.that(all(node.run("get", "s", "c", key, "--file", "-").raw == data
                            for key, data in FILES.items()), "each node has the files")


if __name__ == "__main__":
    main(test)
