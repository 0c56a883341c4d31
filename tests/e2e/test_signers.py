#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests signers with real nodes. A member's 'space compact' waits for the founder's snapshot. While
the founder is offline, 'status' names it and the commands that help, and those commands work."""

import json
import re
import shlex

from support import Place, converged, main, until

ROUNDS = 5


def overwrite(checks, place, node, word):
    for number in range(ROUNDS):
        row = json.dumps({"key": "level", "value": f"{word} {number} " * 1000}) + "\n"
        answer = node.run("import", "home", "notes", place.write("row.jsonl", row))
        checks.equal(answer.code, 0, f"the import succeeds: {answer}")


def blocked(node):
    return node.json("status").one()["spaces"][0].get("compaction")


def test(checks):
    with Place("signers") as place:
        founder, edge = nodes = [place.node(name) for name in ("founder", "edge")]
        founder.run("space", "create", "home", "--version", "2", "--compactable")
        founder.run("collection", "home", "notes", "--type", "register")
        edge.run("init")
        checks.that(founder.start() and edge.start(), "both nodes run")
        ticket = founder.json("space", "invite", "home", "--role", "writer").one()["ticket"]
        edge.run("space", "join", "-", data=ticket + "\n")
        checks.that(converged(nodes, "home", 60), "the edge joins")
        founder_id, edge_id = (node.json("id").one()["id"] for node in nodes)

        overwrite(checks, place, edge, "first")
        checks.that(until(lambda: edge.json("space", "compact", "home").one()["changes"], 60),
                    "a member discards once the founder has signed")
        checks.equal(blocked(edge), None, "nothing is blocked")

        checks.equal(founder.stop(), 0, "the founder stops")
        overwrite(checks, place, edge, "second")
        report = edge.json("space", "compact", "home").one()
        checks.equal((report["changes"], report["held_by"], report["device"]),
                     (0, "administrator", founder_id), "the founder blocks compaction")
        checks.that(report["permanent_bytes"] > 0, "the report gives the rows that stay", report)
        checks.equal(blocked(edge)["remedy"], report["remedy"], "status gives the same remedy")
        checks.that(f"administrator {founder_id[:8]}" in edge.run("status").out, "also as text")

        answer = founder.run("access", "grant", "home", edge_id, "signer")
        checks.that(answer.code != 0 and "--version 3" in answer.err, "version 2 has none", answer)
        for command in re.findall(r"'meshnode ([^']*)'", report["remedy"])[1:]:
            answer = founder.json(*shlex.split(command.replace("DEVICE", edge_id)))
            checks.equal(answer.code, 0, f"{command}: {answer}")
        checks.equal(answer.one()["rights"], ["read", "write", "delete", "sign"],
                     "the signer keeps its rights")
        checks.that(founder.start() and converged(nodes, "home", 60), "the edge learns of it")
        checks.equal(founder.stop(), 0, "the founder stops again")

        overwrite(checks, place, edge, "third")
        checks.equal(edge.stop(), 0, "the edge stops")
        report = edge.json("space", "compact", "home").one()
        checks.that(report["changes"] >= ROUNDS and report["held_by"] is None,
                    "a signer compacts without the founder and without a running node", report)
        checks.that(founder.start() and edge.start() and converged(nodes, "home", 60),
                    "the founder catches up")
        for node in nodes:
            checks.equal(node.run("verify", "home").code, 0, "the store is sound")
        for _ in range(2):
            answer = founder.run("access", "revoke", "home", edge_id, "--stolen")
            checks.equal(answer.code, 0, f"a theft can be reported at any time: {answer}")


if __name__ == "__main__":
    main(test)
