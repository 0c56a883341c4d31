#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that connectors continue on a store of release 0.3. It has:

- the source "plain", with a position and the dead letter of a row whose column was widened since;
- the source "shared", which has `nodes`, and has applied part of a transaction of increments;
- the sink "out", which delivered the key "sent", rejected "refused", and has yet to send "waiting".

The letters are dated a century ahead, so that they do not expire."""

import tarfile

from harness import ROOT, WAIT_SECONDS, Node, Place, main, section, wait
from puppet import Puppet


def start(place, node):
    """Starts the node; the drivers of plain, shared and out."""
    plain, shared, out = (Puppet(place.path(f"{i}.sock"), WAIT_SECONDS) for i in range(3))
    node.configure(section("source", "plain", plain.settings),
                   section("source", "shared", shared.settings, nodes=node.run("id").out.strip()),
                   section("sink", "out", out.settings, collections="c", start="now")).start()
    return plain, shared, out


def event(sink):
    while "flush" in (line := sink.receive()):
        pass
    return line


def test(checks):
    with Place("kept-connectors") as place:
        with tarfile.open(f"{ROOT}/tests/vectors/store-connectors.tar.gz") as archive:
            archive.extractall(place.folder)
        node = Node(place, "store")
        place.nodes.append(node)
        checks.equal([(letter["connector"], letter["collection"])
                      for letter in node.must("connector", "dead-letters").lines()],
                     [("source/plain", "t"), ("sink/out", "c")], "the letters")
        applied = node.values("n")["n"]
        plain, shared, out = start(place, node)
        checks.equal((plain.accept(), shared.accept()), ({"lsn": 2**70}, "before"), "the positions")
        shared.send(*[{"op": "incr", "collection": "n", "key": "n"}] * (applied + 1), {"commit": 1})
        checks.equal((shared.receive(), node.values("n")), ({"ack": 1}, {"n": applied + 1}),
                     "the applied part is skipped")
        out.accept()
        line = event(out)
        checks.equal((line["type"], line.get("subject")), ("meshsync.put", "c/waiting"), "cursor")
        out.send({"ack": line["id"]})
        node.must("connector", "retry", "out")
        checks.equal(event(out)["subject"], "c/refused", "the sink's letter")
        node.must("connector", "retry", "plain")
        checks.equal(wait(lambda: node.values("t")), {"7": {"a": 1000}}, "the source's letter")
        node.stop()
        checks.equal(node.run("verify", "s").code, 0, "the store verifies")


if __name__ == "__main__":
    main(test)
