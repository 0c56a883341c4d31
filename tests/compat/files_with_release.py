#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests files with a released meshnode. It must forward references unchanged between two current
nodes, fetch the files once it is updated, read default bundles and backups, and refuse the others.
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


def archives(checks, place, source, old, sink):
    must(sink, "bundle", "request", "s", place.path("request"))
    must(old, "bundle", "create", "s", place.path("answer"), "--since", place.path("request"))
    must(old, "bundle", "apply", place.path("request"))
    for name, options, expected in (("default", (), None),
                                    ("full", ("--content",), "MESHSYNC_E_STORE_VERSION")):
        bundle, backup = place.path(name + ".bundle"), place.path(name + ".backup")
        restored = place.node(name)
        restored.program = old.program
        must(source, "bundle", "create", "s", bundle, *options)
        must(source, "backup", backup, *options)
        for done in (old.json("bundle", "apply", bundle), restored.json("restore", backup)):
            checks.that(expected in done.err if expected else done.code == 0, name, done)
        if not expected:
            must(restored, "put", "s", "c", "more", "x" * 50000)
            must(restored, "verify", "s")


def test(checks):
    with Place("files-released") as place:
        nodes = source, old, sink = [place.node(name) for name in ("source", "old", "sink")]
        old.program = releases.meshnode(sys.argv[1])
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
        checks.equal(must(sink, "scan", "s", "c").out, must(source, "scan", "s", "c").out,
                     "they are unchanged")
        stuck = sink.run("get", "s", "c", "small", "--file", "-", "--timeout", "1")
        checks.that("no peer that supports files" in stuck.err, "a read says why it waits", stuck)
        archives(checks, place, source, old, sink)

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
