#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests failure detection among five node processes. One node is killed, restarted, suspended,
resumed and shut down; each time, all others must report its state and the reason."""

import signal
import time

from support import Place, main, until

NODES = 5
SECONDS = 60  # In the sight of a machine that does other things too.


def states(viewer, node_id):
    lines = viewer.json("nodes").lines()
    return [line for line in lines if line["id"] == node_id]


def all_see(checks, nodes, number, state, what):
    """Waits until the others take node number for that; how long it took."""
    others = [node for index, node in enumerate(nodes) if index != number]
    node_id = nodes[number].id
    begun = time.monotonic()
    seen = until(lambda: all([line["state"] for line in states(node, node_id)] == [state]
                             for node in others), SECONDS)
    took = time.monotonic() - begun
    found = [states(node, node_id) for node in others]
    checks.that(seen, what, found)
    reasons = {line["reason"] for lines in found for line in lines}
    checks.equal(None in reasons, state == "alive", f"{what}: a reason")
    print(f"{what}: known to all after {took:.1f} s {sorted(map(str, reasons))[0]!r}", flush=True)
    return took


def begin(checks, place):
    nodes = [place.node(f"node{i}") for i in range(NODES)]
    for node in nodes:
        node.id = node.json("init").one().get("id")
    checks.equal(nodes[0].run("space", "create", "home").code, 0, "the space is founded")
    ticket = nodes[0].json("space", "invite", "home").one().get("ticket", "")
    checks.that(nodes[0].start(), "the first runs")
    for node in nodes[1:]:
        checks.equal(node.run("space", "join", "-", data=ticket + "\n").code, 0, "it joins")
        checks.that(node.start(peers=(nodes[0].address(),)), "it runs")
    for number in range(NODES):
        all_see(checks, nodes, number, "alive", f"node {number} came")
    return nodes


def run(checks):
    with Place("members") as place:
        nodes = begin(checks, place)
        first = nodes[0].address()
        nodes[2].kill()
        all_see(checks, nodes, 2, "dead", "node 2 was killed")
        checks.that(nodes[2].start(peers=(first,)), "it runs again")
        all_see(checks, nodes, 2, "alive", "node 2 returned")
        nodes[3].process.send_signal(signal.SIGSTOP)
        all_see(checks, nodes, 3, "dead", "node 3 was stopped")
        nodes[3].process.send_signal(signal.SIGCONT)
        all_see(checks, nodes, 3, "alive", "node 3 went on")
        nodes[4].stop()
        all_see(checks, nodes, 4, "left", "node 4 said goodbye")


if __name__ == "__main__":
    main(run)
