#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that every command that takes a tag gives the same answer after compaction and at a
newcomer, that an erasure reaches pinned values, that a revocation does not alter a tag, and that
concurrent undos to a pinned tag give the same result as with the history."""

import json
import os

from support import Place, converged, main, until

SECRET = "the-erased-value-7f3a"
TYPES = {"notes": "register", "hits": "counter", "marks": "set", "docs": "map"}
READS = [("export", "lab", name, "--at", at) for name in ("notes", "hits", "rows")
         for at in ("v1", "prod")] + [("get", "lab", "notes", "gone", "--at", "v1"),
                                      ("diff", "lab", "v1", "v2"), ("diff", "lab", "v1"),
                                      ("tag", "lab", "v1", "--check")]


def must(checks, node, *words, **more):
    answer = node.run(*words, **more)
    codes = (0, 1) if words[0] == "diff" else (0,)  # 1 means that the versions differ.
    checks.that(answer.code in codes, " ".join(words), answer)
    return answer.out


def write(checks, node, *ops):
    must(checks, node, "txn", "lab", data="".join(json.dumps(op) + "\n" for op in ops))


def put(key, value):
    return {"op": "put", "collection": "notes", "key": key, "value": value}


def reads(checks, node):
    return [must(checks, node, *words) for words in READS]


def compact(checks, node):
    report = node.json("space", "compact", "lab").one()
    checks.that(report.get("changes") and report["held_by"] is None, "nothing holds it", report)


def join(checks, place, name, hub, role="writer"):
    node = place.node(name)
    node.run("init")
    ticket = hub.json("space", "invite", "lab", "--role", role).one()["ticket"]
    checks.that(node.start(), f"{name} runs")
    must(checks, node, "space", "join", "-", data=ticket + "\n")
    checks.that(converged([hub, node], "lab", 60), f"{name} joins")
    return node


def history(checks, place, hub):
    must(checks, hub, "collection", "lab", "notes", "--type", "register")
    must(checks, hub, "collection", "lab", "hits", "--type", "counter")
    must(checks, hub, "collection", "lab", "rows", "--type", "register")
    write(checks, hub, put("kept", "1"), put("gone", "2"), put("private", SECRET))
    must(checks, hub, "incr", "lab", "hits", "page", "5")
    must(checks, hub, "import", "lab", "rows", place.write("1.csv", "id,x\na,1\nb,2\n"),
         "--key", "id")
    must(checks, hub, "tag", "lab", "v1")
    write(checks, hub, put("new", "3"), put("private", "other"),
          {"op": "del", "collection": "notes", "key": "gone"})
    must(checks, hub, "incr", "lab", "hits", "page", "2")
    must(checks, hub, "import", "lab", "rows", place.write("2.csv", "id,x,y\na,7,8\nc,9,1\n"),
         "--key", "id", "--add-columns")
    must(checks, hub, "tag", "lab", "v2")
    must(checks, hub, "tag", "lab", "prod", "--as", "v2")
    for number in range(3):
        write(checks, hub, put("new", str(number)))


class Pair:
    """Two stopped nodes that exchange bundles, with a tag v1 and later changes of every type."""

    def __init__(self, checks, place, name, compacting, version=()):
        self.checks, self.file = checks, place.write(name + ".bundle", "")
        self.nodes = self.first, self.second = place.node(name + "1"), place.node(name + "2")
        must(checks, self.first, "space", "create", "lab", *version)
        for collection, kind in TYPES.items():
            self.do(self.first, f"collection {collection} --type {kind}")
        ticket = self.first.json("space", "invite", "lab").one()["ticket"]
        must(checks, self.second, "space", "join", "-", data=ticket + "\n")
        self.sync()
        self.do(self.first, f"put notes private {SECRET}", "put notes both 1", "incr hits page 7",
                "incr hits reset 4", "add marks key old", "mset docs key a.b 1")
        self.do(self.second, "put notes both 2")
        self.sync()
        self.do(self.first, "tag v1", "del notes private", "put notes both 3", "incr hits page 3",
                "del hits reset", "incr hits new 3", "remove marks key old", "add marks key new",
                "del docs key", "mset docs key a 2")
        self.sync()
        for node in self.nodes[:compacting]:
            must(checks, node, "space", "compact", "lab")
            self.sync()
        self.tagged = self.state(self.first, "--at", "v1")

    def do(self, node, *commands):
        for verb, *rest in map(str.split, commands):
            must(self.checks, node, verb, "lab", *rest)

    def undo(self, node, *words):
        return node.json("undo", "lab", *(words or ("--to", "v1"))).one()

    def sync(self, rounds=1):
        for source, target in (self.nodes, self.nodes[::-1]) * rounds:
            os.remove(self.file)
            must(self.checks, source, "bundle", "create", "lab", self.file)
            must(self.checks, target, "bundle", "apply", self.file, "--trust")

    def state(self, node, *at):
        return [must(self.checks, node, "export", "lab", name, *at)
                for name in TYPES]

    def expect(self, state, what):
        self.sync()
        self.checks.equal([self.state(node) for node in self.nodes], [state] * 2, what)


def concurrent_undos(checks, place, compacting):
    """`compacting` nodes have lost the history, and the others undo in the ordinary way."""
    pair = Pair(checks, place, f"undo{compacting}-", compacting)
    first, second = pair.nodes
    before = pair.state(first)
    report = pair.undo(first)
    checks.equal(report["changes"] == 0, compacting > 0, "the undo uses the pinned tag")
    pair.expect(pair.tagged, "an undo restores the tag")
    pair.undo(first, report["version"])
    pair.expect(before, "the undo can be undone")

    pair.do(second, "incr hits page 20")  # Only one of the two undos sees this increment.
    reports = [pair.undo(node) for node in pair.nodes]
    pair.expect(pair.tagged, "concurrent undos restore everything once")
    checks.equal([report["added"] for report in reports], [0, 0], "no counter is at risk")
    checks.equal(pair.undo(first, "--to", "v1", "--collection", "hits")["changed"], 0,
                 "a repeated undo changes no counter")

    pair.do(first, "incr hits page 1", "del notes private")
    pair.sync()
    pair.do(second, "incr hits page 100", "del hits reset")
    pair.undo(first, "--to", "v1", "--collection", "hits")
    pair.sync()
    for node in pair.nodes:
        checks.equal(must(checks, node, "get", "lab", "hits", "page"), "107\n",
                     "a concurrent increment is kept")
        checks.that(node.run("get", "lab", "hits", "reset").code != 0, "and so is a delete")

    pair.do(first, "erase notes private")
    checks.that(pair.undo(second)["restored"] > 0, "a node restores a value that is being erased")
    pair.sync(3)
    for node in pair.nodes:
        checks.that(node.run("get", "lab", "notes", "private").code != 0, "the copy is deleted")
        must(checks, node, "space", "compact", "lab")
        checks.equal(pair.state(node)[1], pair.tagged[1], "compaction keeps restored counters")
        must(checks, node, "verify", "lab")
        must(checks, node, "backup", node.folder + ".backup")
        with open(node.folder + ".backup", "rb") as file:
            checks.that(SECRET.encode() not in file.read(), "the store lacks the copy")


def undos_before_version_3(checks, place):
    pair = Pair(checks, place, "old", 2, ("--version", "2", "--compactable"))
    checks.equal([pair.undo(node)["added"] for node in pair.nodes], [3, 3],
                 "the report counts the counters at risk")
    pair.sync()
    pair.undo(pair.first)
    pair.sync()
    checks.equal([must(checks, node, "get", "lab", "hits", "page") for node in pair.nodes],
                 ["7\n"] * 2, "repeating the undo corrects them")


def sync_rounds(checks, place):
    """`sync` carries a snapshot, the later changes and the tags, in either direction."""
    laptop, hub, phone = map(place.node, ("laptop", "hub", "phone"))
    must(checks, laptop, "space", "create", "lab")
    must(checks, laptop, "collection", "lab", "notes", "--type", "register")
    ticket = laptop.json("space", "invite", "lab").one()["ticket"]
    for node in (hub, phone):
        must(checks, node, "space", "join", "-", data=ticket + "\n")
    for tag in ("v1", "v2", "v3"):
        write(checks, laptop, *(put(str(key), os.urandom(20).hex()) for key in range(1500)))
        must(checks, laptop, "tag", "lab", tag)
    compact(checks, laptop)
    write(checks, laptop, put("last", "1"))
    checks.that(hub.start(), "the hub runs")
    for node, receiver in ((laptop, hub), (phone, phone)):
        rounds = next((count for count in range(1, 30) if not node.json(
            "sync", "--peer", hub.address(), "--budget", "150kB").one()["more"]), 0)
        checks.that(rounds > 2, "the rounds keep to their budget, and finish", rounds)
        must(checks, receiver, "get", "lab", "notes", "last")
        must(checks, receiver, "tag", "lab", "v1", "--check")


def test(checks):
    with Place("pinned-sync") as place:
        sync_rounds(checks, place)
    with Place("pinned-undo") as place:
        for compacting in range(3):
            concurrent_undos(checks, place, compacting)
        undos_before_version_3(checks, place)
    with Place("pinned-tags") as place:
        hub = place.node("hub")
        must(checks, hub, "space", "create", "lab")
        checks.that(hub.start(), "the hub runs")
        history(checks, place, hub)
        before = reads(checks, hub)
        compact(checks, hub)
        checks.equal(reads(checks, hub), before, "compaction changes no answer")

        edge = join(checks, place, "edge", hub)
        tag = next(tag for tag in hub.json("tag", "lab").lines() if tag["name"] == "v2")
        must(checks, edge, "wait", "lab", "--version", tag["version"])
        checks.equal(reads(checks, edge), before, "after the wait, a newcomer reads the same")

        must(checks, edge, "undo", "lab", "--to", "v1")
        checks.equal(must(checks, edge, "diff", "lab", "v1", "--json").count('"notes"'), 0,
                     "an undo restores the pinned values")
        checks.equal(must(checks, edge, "export", "lab", "hits"), before[2], "and the counter")
        checks.equal(edge.json("undo", "lab", "--to", "v1").one()["changed"], 0,
                     "a second undo has nothing to do")

        checks.that(converged([hub, edge], "lab", 60), "the undo reaches the hub")
        must(checks, hub, "erase", "lab", "notes", "private")
        late = join(checks, place, "late", hub, "member")
        for node in (hub, edge, late):
            checks.that(until(lambda node=node: "gone" in (out := node.run(*READS[0]).out)
                              and SECRET not in out, 60), "the tag has all but the erased value")
            checks.that(node.run(*READS[-1]).code != 0, "and no longer matches its digest")
            backup = node.folder + ".backup"
            checks.that(until(lambda node=node: node.run("erase", "lab").code == 0, 60), "it ends")
            must(checks, node, "backup", backup)
            with open(backup, "rb") as file:
                checks.that(SECRET.encode() not in file.read(), "the store lacks the value")

        write(checks, edge, put("revoked", "seen"))
        edge_id = edge.json("id").one()["id"]
        checks.that(converged([hub, edge, late], "lab", 60), "all have the edge's write")
        checks.equal(hub.stop(), 0, "the hub stops")
        write(checks, edge, put("revoked", "unseen"))
        must(checks, hub, "access", "revoke", "lab", edge_id, "--offline")
        checks.equal(late.stop(), 0, "the last node stops")
        checks.that(late.start(peers=[edge.address()]) and converged([edge, late], "lab", 60),
                    "it gets a write that the revocation will exclude")
        must(checks, late, "tag", "lab", "v3")
        checks.that(hub.start(peers=[late.address()]) and converged([hub, late], "lab", 60),
                    "the revocation arrives")
        for _ in range(2):
            for node in (hub, late):
                checks.equal([must(checks, node, "get", "lab", "notes", "revoked", *at)
                              for at in ((), ("--at", "v3"))], ["seen\n", "unseen\n"],
                             "the tag shows what its author saw")
                must(checks, node, "tag", "lab", "v3", "--check")
            must(checks, hub, "space", "compact", "lab")


if __name__ == "__main__":
    main(test)
