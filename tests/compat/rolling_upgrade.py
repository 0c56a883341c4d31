#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that no acknowledged write is lost when three nodes of a release are upgraded in turn under
load.
usage: rolling_upgrade.py RELEASE"""

import os
import sys
import threading

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Place, converged, main, until  # noqa: E402

WRITES_PER_STEP = 8
SECONDS = 120


class Writer(threading.Thread):
    """Writes new keys to a node, also while it stops. Holding `gate` pauses the writes."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.acknowledged = node, []
        self.gate, self.done = threading.Lock(), threading.Event()
        self.start()

    def run(self):
        sent = 0
        while not self.done.wait(0.02):
            sent += 1
            key = f"{os.path.basename(self.node.folder)}-{sent}"
            with self.gate:
                if self.node.run("put", "lab", "notes", key, key).code == 0:
                    self.acknowledged.append(key)


def keep_writing(checks, writers):
    goals = [(one, len(one.acknowledged) + WRITES_PER_STEP) for one in writers]
    checks.that(until(lambda: all(len(one.acknowledged) >= goal for one, goal in goals), SECONDS),
                "all nodes accept writes")


def upgrade(checks, writer, addresses):
    """Restarts a node with the current binary."""
    node = writer.node
    answer = node.run("wait", "lab", "--peers", 1, "--timeout", SECONDS, seconds=None)
    checks.equal(answer.code, 0, f"a peer has the node's writes: {answer}")
    checks.equal(node.stop(), 0, "the node stops")
    with writer.gate:
        node.program = MESHNODE
        services = ("--http", "127.0.0.1:0", "--metrics", "127.0.0.1:0")
        assert node.start(peers=addresses, extra=services), node.run("status")


def test(checks):
    old = releases.meshnode(sys.argv[1])
    with Place("rolling") as place:
        nodes = [place.node(name) for name in "abc"]
        for node in nodes:
            node.program = old
            if node is nodes[0]:
                node.run("space", "create", "lab")
                node.run("collection", "lab", "notes", "--type", "register")
            else:
                node.run("space", "join", "-", data=nodes[0].run("space", "invite", "lab").out)
            assert node.start(peers=[other.address() for other in nodes if other.process])
        writers = [Writer(node) for node in nodes]
        try:
            for writer in writers:
                keep_writing(checks, writers)
                upgrade(checks, writer,
                        [node.address() for node in nodes if node is not writer.node])
            keep_writing(checks, writers)
        finally:
            for writer in writers:
                writer.done.set()
                writer.join()
        checks.that(converged(nodes, "lab", SECONDS), "the nodes converge")
        acknowledged = {key for writer in writers for key in writer.acknowledged}
        for node in nodes:
            rows = node.json("scan", "lab", "notes").lines()
            checks.equal(acknowledged - {row["key"] for row in rows if row["value"] == row["key"]},
                         set(), "no acknowledged write is lost")
            checks.equal(node.run("verify", "lab").code, 0, "the store is sound")
            node.stop()
        print(f"{len(acknowledged)} acknowledged writes")


if __name__ == "__main__":
    main(test)
