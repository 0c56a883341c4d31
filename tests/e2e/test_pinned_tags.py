#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that every command that takes a tag gives the same answer after compaction and at a
newcomer, that an erasure reaches pinned values, and that a revocation does not alter a tag."""

import json

from support import Place, converged, main, until

SECRET = "the-erased-value-7f3a"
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
         "--key", "id")
    must(checks, hub, "tag", "lab", "v2")
    must(checks, hub, "tag", "lab", "prod", "--as", "v2")
    for number in range(3):
        write(checks, hub, put("new", str(number)))


def test(checks):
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
        must(checks, hub, "access", "revoke", "lab", edge_id)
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
