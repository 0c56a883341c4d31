#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an undo takes effect on every node. Two offline nodes that undo the same change must
converge, and a large undo must resume after it is killed."""

import json
import subprocess

from support import MESHNODE, Place, converged, main, until

ROWS = 150000  # More than two commits can hold.
EVERY = 7919


def pair(checks, place):
    """Two running nodes with prices and a counter, and the version of a bad commit."""
    first, second = place.node("first"), place.node("second")
    first.run("space", "create", "shop")
    first.run("collection", "shop", "prices", "--type", "register")
    first.run("collection", "shop", "visits", "--type", "counter")
    first.run("put", "shop", "prices", "bread", "3")
    first.run("incr", "shop", "visits", "all", "5")
    checks.that(first.start(), "the first starts")
    ticket = first.json("space", "invite", "shop").one()["ticket"]
    checks.that(second.run("space", "join", ticket).code == 0 and second.start(),
                "the second joins")
    checks.that(until(lambda: second.run("get", "shop", "prices", "bread").out == "3\n", 20),
                "the second has the prices")
    bad = second.json("txn", "shop", data="".join(json.dumps(line) + "\n" for line in (
        {"op": "put", "collection": "prices", "key": "bread", "value": "300"},
        {"op": "put", "collection": "prices", "key": "soap", "value": "500"},
        {"op": "incr", "collection": "visits", "key": "all", "delta": 1000}))).one()["version"]
    second.run("incr", "shop", "visits", "all")
    checks.that(converged((first, second), "shop"), "both have the mistake")
    return first, second, bad


def at_once(checks, place):
    """Both undo the same while they cannot hear each other."""
    first, second, bad = pair(checks, place)
    first.stop()
    second.stop()
    for node in (first, second):
        told = node.json("undo", "shop", bad).one()
        checks.equal((told.get("changed"), told.get("commits")), (3, 1), "offline")
    checks.that(first.start() and second.start(peers=(first.address(),)), "they meet again")
    checks.that(converged((first, second), "shop"), "they agree")
    for node in (first, second):
        checks.equal(node.run("get", "shop", "prices", "bread").out, "3\n", "the old price")
        checks.equal(node.run("get", "shop", "prices", "soap").code, 1, "what was new is gone")
        checks.equal(node.run("get", "shop", "visits", "all").out, "6\n", "taken off once")
    told = first.json("undo", "shop", bad).one()
    checks.equal(told.get("changed"), 1, "one more run takes the second of two equal values away")
    checks.equal(first.json("conflicts", "shop").lines(), [], "no conflict is left")
    checks.equal(first.json("undo", "shop", bad).one().get("changed"), 0, "and there is no more")


def killed(checks, place):
    """A large undo is killed after its first commit."""
    node = place.node("large")
    node.run("space", "create", "lab")
    node.run("collection", "lab", "rows", "--type", "register")
    before = node.json("put", "lab", "rows", "kept", "1").one()["version"]
    rows = "".join(f'{{"key":"{i:06}","value":{i}}}\n' for i in range(ROWS))
    node.run("import", "lab", "rows", place.write("rows.jsonl", rows), seconds=300)
    with subprocess.Popen([MESHNODE, "-d", node.folder, "undo", "lab", "--to", before],
                          stdout=subprocess.DEVNULL) as process:
        until(lambda: node.run("get", "lab", "rows", "000000").code == 1, 120, pause=0.01)
        process.kill()
    told = node.json("undo", "lab", "--to", before, seconds=300).one()
    print("after the kill:", told.get("changed"), "of", ROWS)
    checks.that(0 <= told.get("changed", -1) < ROWS, "it goes on", told)
    left = [line["key"] for line in node.json("scan", "lab", "rows").lines()]
    checks.equal(left, ["kept"], "all is taken back")
    for i in range(0, ROWS, EVERY):
        lines = node.json("history", "lab", "rows", f"{i:06}").lines()
        checks.equal([line["ops"][0]["op"] for line in lines], ["del", "put"], "nothing twice")
    checks.equal(node.json("undo", "lab", "--to", before, seconds=300).one().get("changed"), 0,
                 "and there is no more")
    checks.equal(node.run("verify", "lab", seconds=300).code, 0, "the store is sound")


def test(checks):
    with Place("undo") as place:
        at_once(checks, place)
        killed(checks, place)


if __name__ == "__main__":
    main(test)
