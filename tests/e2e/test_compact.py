#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that compacting nodes stay converged and that a new node receives exactly the live values.
Three nodes overwrite, delete and compact; then a fourth joins, an offline node returns, and writing
continues. The scenario is repeated in a space with administrators, where a device is then revoked.
Finally, a newcomer loses the only peer that holds the snapshot it is downloading, and must converge
with another member by itself."""

import json

from support import VERSION_1, Place, converged, digests, main, until

KEYS = 400
GONE = 40
ROUNDS = 3  # A node keeps its first and its last change: between them is one to forget.


def joins(checks, founder, node):
    node.run("init")
    checks.that(node.start(), "it runs")
    ticket = founder.json("space", "invite", "home").one().get("ticket", "")
    node.run("space", "join", "-", data=ticket + "\n")


def writes(checks, place, node, word):
    """Writes all keys over, in one command."""
    rows = "".join(json.dumps({"key": f"k{i}", "value": f"{word} {i}"}) + "\n" for i in range(KEYS))
    answer = node.run("import", "home", "notes", place.write(f"{word}.jsonl", rows))
    checks.equal(answer.code, 0, f"{word}: {answer}")


def content(node):
    lines = node.json("scan", "home", "notes").lines()
    return {row.get("key"): row.get("value") for row in lines}


def compacts(checks, node):
    """Forgets something as soon as its peers have said that they hold all."""
    def forgot():
        told = node.json("space", "compact", "home").one()
        return told if told.get("changes", 0) > 0 else None
    told = until(forgot, 30, pause=0.5)
    checks.that(told and told["readable_ms"], "it forgets changes",
                node.json("space", "compact", "home", "--dry-run"))


def together(checks, nodes, words):
    checks.that(converged(nodes, "home", 60), words, [digests(nodes, "home"), *(
        node.json("peers") for node in nodes)])


def states(node):
    """Of the peers in session: live, or syncing."""
    peers = node.json("status").one().get("peers", [])
    return {peer["state"] for peer in peers if peer["state"] != "idle"}


def lost_server(checks):
    with Place("lost-server") as place:
        lost, whole, node = (place.node(name) for name in ("lost", "whole", "node"))
        lost.run("space", "create", "home")
        lost.run("collection", "home", "notes", "--type", "register")
        checks.that(lost.start(), "it runs")
        for i in range(4):
            writes(checks, place, lost, f"value {i} of")
        ticket = lost.json("space", "invite", "home").one().get("ticket", "")
        # By a file: nodes do not forget what a peer lacks that they met lately.
        lost.run("bundle", "create", "home", place.path("bundle"))
        whole.run("space", "join", "-", data=ticket + "\n")
        answer = whole.run("bundle", "apply", place.path("bundle"))
        checks.equal(answer.code, 0, f"one node has all changes whole: {answer}")
        writes(checks, place, lost, "news of")
        for i in range(3):
            row = json.dumps({"key": f"large {i}", "value": "x" * 500000})
            answer = lost.run("import", "home", "notes", place.write("large.jsonl", row + "\n"))
            checks.equal(answer.code, 0, f"more than a budget: {answer}")
        compacts(checks, lost)

        node.run("init")
        checks.that(node.start(extra=("--metered", "notes")), "it runs")
        node.run("space", "join", "-", data=ticket + "\n")
        got = node.json("sync", "--budget", "50kB").one()
        checks.that(got.get("more"), "a newcomer gets a part", got)
        checks.equal(lost.kill(), -9, "who forgot is lost")
        checks.equal(node.stop(), 0, "the newcomer ends in order")
        checks.that(whole.start() and node.start(peers=[whole.address()]), "the others run")
        together(checks, [whole, node], "the newcomer gets the whole changes instead")
        checks.equal(node.run("put", "home", "notes", "own", "words").code, 0, "it writes")
        checks.that(until(lambda: states(node) == {"live"}, 30), "it is in sync",
                    node.json("status"))
        together(checks, [whole, node], "both are equal")
        checks.equal(content(node), content(whole), "and show the same")
        checks.equal(content(whole).get("own"), "words", "with its own words")
        checks.equal(node.run("verify", "home").code, 0, "and its log says so")


def removal(checks, place, nodes):
    """A member cannot forget what the founder has not seen, and a removal takes that out."""
    founder, member, thief = nodes[:3]
    lives = content(founder)
    checks.equal(founder.stop(), 0, "the founder goes")
    for i in range(ROUNDS):
        writes(checks, place, thief, f"nonsense {i} of")
    together(checks, nodes[1:], "the others have what a thief wrote")
    told = member.json("space", "compact", "home").one()
    checks.that(told.get("held_by"), "that is held", told)
    checks.equal(thief.stop(), 0, "the thief goes")
    answer = founder.run("access", "revoke", "home", thief.json("id").one().get("id", ""),
                         "--offline")
    checks.equal(answer.code, 0, f"and is removed: {answer}")
    nodes.remove(thief)
    checks.that(founder.start(), "the founder is back")
    together(checks, nodes, "all hear of it")
    checks.equal(content(member), lives, "what the thief had replaced is back")
    member.run("put", "home", "notes", "k0", "again")
    together(checks, nodes, "and the others write on")
    checks.that(until(lambda: member.json("space", "compact", "home").one().get("held_by") is None,
                      30, pause=0.5), "nothing holds any more")


def mesh(checks, *options):
    with Place("compact") as place:
        nodes = [place.node(name) for name in "abcd"]
        founder, away, newcomer = nodes[0], nodes[2], nodes[3]
        founder.run("space", "create", "home", *options)
        founder.run("collection", "home", "notes", "--type", "register")
        checks.that(founder.start(), "it runs")
        for node in nodes[1:3]:
            joins(checks, founder, node)
        together(checks, nodes[:3], "three nodes are equal")
        for i in range(3 * ROUNDS):
            writes(checks, place, nodes[i % 3], f"value {i} of")
            together(checks, nodes[:3], "all have new values")
        for i in range(GONE):
            nodes[1].run("del", "home", "notes", f"k{i}")
        together(checks, nodes[:3], "all know what was deleted")
        lives = {f"k{i}": f"value {3 * ROUNDS - 1} of {i}" for i in range(GONE, KEYS)}
        compacts(checks, founder)  # With administrators this writes a checkpoint.
        together(checks, nodes[:3], "they stay equal")
        before = digests(nodes[:3], "home")
        for node in nodes[1:3]:
            compacts(checks, node)
        checks.equal(digests(nodes[:3], "home"), before, "what lives stays")

        answer = away.run("shrink")
        checks.that(answer.code != 0 and "stop" in answer.err, "no shrinking while it runs", answer)
        checks.equal(away.stop(), 0, "one goes")
        checks.that(away.json("shrink").one().get("bytes", 0) > 0, "and gives disk back")
        joins(checks, founder, newcomer)
        together(checks, [founder, nodes[1], newcomer], "a fourth node joins")
        checks.equal(content(newcomer), lives, "it has all that lives")
        answer = newcomer.run("wait", "home", "--agreed", "--peers", "2", "--timeout", "50")
        checks.equal(answer.code, 0, f"two members vouch for it: {answer}")
        answer = newcomer.run("wait", "home", "--agreed", "--peers", "3", "--timeout", "0")
        checks.that(answer.code == 1 and "2 of 3 peers" in answer.err, "no third does", answer)
        newcomer.run("put", "home", "notes", "k0", "again")
        checks.that(away.start(), "who went is back")
        together(checks, nodes, "all four are equal")
        lives["k0"] = "again"
        if "2" in options:
            removal(checks, place, nodes)
        for node in nodes:
            checks.equal(content(node), lives, "and show the same")
            checks.equal(node.run("verify", "home").code, 0, "and their logs say so")
            checks.equal(node.stop(), 0, "it ends in order")


def by_policy(checks):
    """Nodes without any option follow the policy of a collection, and leave the others alone."""
    with Place("compact-policy") as place:
        nodes = [place.node(name) for name in ("first", "second")]
        first = nodes[0]
        # Nobody waits for a checkpoint.
        first.run("space", "create", "home", "--version", VERSION_1)
        for name in ("notes", "audit"):
            first.run("collection", "home", name, "--type", "register")
        checks.that(first.start(), "it runs")
        joins(checks, first, nodes[1])
        together(checks, nodes, "both are in")
        told = first.json("collection", "home", "notes", "--history", "1s").one()
        checks.equal(told.get("history"), "1s", "the policy")
        version = first.json("put", "home", "audit", "k", "old").one()["version"]
        for number in range(ROUNDS):
            writes(checks, place, first, f"round{number}")
            first.run("put", "home", "audit", "k", f"new{number}")
        together(checks, nodes, "both have all")
        for node in nodes:
            checks.that(until(lambda one=node: len(one.json("history", "home", "notes",
                                                            "k0").lines()) == 1, 30), "it forgets")
            checks.equal(node.run("scan", "home", "notes", "--at", version).code, 5, "and says so")
            checks.equal(node.run("get", "home", "audit", "k", "--at", version).out, "old\n",
                         "the other collection reads as before")
        checks.equal(first.run("collection", "home", "notes", "--history", "7").code, 2, "no span")


def repeated(checks):
    """The deletion of a tag has no data, so no snapshot is signed for it."""
    with Place("compact-again") as place:
        node = place.node("node")
        node.run("space", "create", "home")
        node.run("collection", "home", "notes", "--type", "register")
        node.run("put", "home", "notes", "k", "v")
        node.run("tag", "home", "v1")
        checks.that(node.json("space", "compact", "home").one()["looked_at"] > 0, "it examines")
        node.run("tag", "home", "v1", "--delete")
        node.run("space", "compact", "home")
        checks.equal(node.json("space", "compact", "home").one()["looked_at"], 0, "nothing is left")


def test(checks):
    repeated(checks)
    by_policy(checks)
    mesh(checks, "--version", VERSION_1)
    mesh(checks, "--version", "2", "--compactable")
    lost_server(checks)


if __name__ == "__main__":
    main(test)
