#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the counts reported by commands equal the counts that the test keeps itself."""

import json
import os
import shlex
import time

from support import VERSION_1, Place, main


def run(node, line, **more):
    answer = node.json(*shlex.split(line), **more)
    assert answer.code == 0, (line, answer)
    return answer.lines()


def one(node, line, **more):
    (found,) = run(node, line, **more)
    return found


def txn(node, *ops):
    return one(node, "txn s", data="\n\n".join(json.dumps(op) for op in ops))


def put(collection, key, value="v"):
    return {"op": "put", "collection": collection, "key": key, "value": value}


def contents(checks, place):
    a, b = place.node("a"), place.node("b")
    run(a, "space create s")
    for words in ("r --type register", "c --type counter", "e --type set", "m --type map"):
        run(a, f"collection s {words}")
    run(b, "space join " + one(a, "space invite s --role writer")["ticket"])

    def carry(source, target):
        path = place.path("bundle")
        held = one(source, "digest s")["changes"], one(target, "digest s")["changes"]
        made = one(source, f"bundle create s {path}")
        checks.equal((made["changes"], made["bytes"]), (held[0], os.path.getsize(path)), "bundle")
        told = one(target, f"bundle apply {path}")
        new = one(target, "digest s")["changes"] - held[1]
        checks.equal((told["accepted"], told["duplicate"]), (new, held[0] - new), "bundle apply")
        os.unlink(path)
    carry(a, b)
    carry(b, a)
    checks.equal(one(a, "space invite s --list")["used"], 1, "devices that used the ticket")
    start, checked = one(a, "space info s"), one(a, "verify s")

    ops = [*(put("r", f"k{i}") for i in range(5)),
           *({"op": "add", "collection": "e", "key": "k", "value": name} for name in "xyz"),
           *({"op": "incr", "collection": "c", "key": name} for name in "xy"),
           *({**put("m", "k"), "op": "mset", "field": [name]} for name in "fg")]
    checks.equal(txn(a, *ops)["ops"], len(ops), "txn counts lines, but not blank ones")
    checks.equal(one(a, "verify s")["ops"] - checked["ops"], len(ops), "ops that verify replays")
    for line in ("put s r k0 again", "del s r k4", "incr s c x", "remove s e k z"):
        run(a, line)
    run(b, "mset s m k f concurrent")
    carry(b, a)
    live = {"c": 2, "e": 2, "m": 3, "r": 4}  # Both values of the conflict are entries.
    checks.equal({line["name"]: line["entries"] for line in run(a, "collection list s")}, live,
                 "entries of each collection")
    checks.equal((one(a, "mget s m k")["conflicts"], len(run(a, "conflicts s"))), (1, 1),
                 "conflicts")
    wanted = start["changes"] + 6, start["entries"] + sum(live.values())
    for line in ("space info s", "space list", "digest s", "status"):
        told = one(a, line)
        told = told["spaces"][0] if line == "status" else told
        checks.equal((told["changes"], told["entries"]), wanted, f"{line}: changes and entries")
    checks.equal(one(a, "verify s")["changes"], wanted[0], "changes that verify checks")
    run(a, "tag s first")
    checks.equal(one(a, "tag s first --check")["entries"], wanted[1], "entries at a tag")
    checks.equal(one(a, "space info s")["members"], 2, "members")
    run(a, "access revoke s " + one(b, "id")["id"])
    checks.equal(one(a, "space info s")["members"], 1, "members after a removal")

    rows = "".join(json.dumps({"key": f"i{i % 1001}", "value": "=1"}) + "\n" for i in range(1003))
    before = one(a, "digest s")["changes"]
    told = one(a, "import s r - --replace", data=rows)
    checks.equal([told[name] for name in ("rows", "replaced", "bytes", "transactions")],
                 [1003, 2, len(rows), one(a, "digest s")["changes"] - before], "import")
    checks.that(": 1,001;" in a.run("export", "s", "r", "--format", "csv").err, "formulas")
    told = one(a, f"backup {place.path('backup')}")
    checks.equal(told["bytes"], os.path.getsize(place.path("backup")), "bytes of a backup")


def discarding(checks, place):
    node = place.node("compacting")
    run(node, f"space create s --version {VERSION_1}")
    run(node, "collection s r --type register")
    run(node, "collection s own --type register --history live")
    for value in "abc":
        run(node, f"put s own secret {value}")
    for keys, values in (("secret secret missing --if-present", 3), ("secret", 0)):
        checks.equal(one(node, f"erase s own {keys}")["values"], values, f"erased values of {keys}")

    def stored():
        """Commits whose data is still in the log."""
        return len({line["version"] for key in range(8) for name in ("r", "own")
                    for line in node.json("history", "s", name, f"k{key}").lines()})
    node.start(listen=())  # One writer, so that no commit is the last of its chain and must stay.
    time.sleep(1.5)  # The node compacts "own" by itself after one second, and then every ten.
    for name in ("r", "own"):
        for key in range(8):
            txn(node, put(name, f"k{key}"))
    planned = one(node, "space compact s --dry-run")["looked_at"]
    checks.equal(one(node, "space compact s")["looked_at"], planned, "a dry run counts the same")
    before = stored()
    txn(node, *(put(name, f"k{key}", "new") for name in ("r", "own") for key in range(8)))
    told = one(node, "space compact s")
    checks.equal(before, 16, "live values keep their commits")
    checks.that(told["changes"] >= 15 and told["changes"] == before + 1 - stored(),
                "discarded changes", told)
    checks.equal(told["looked_at"], told["changes"] + 1, "they and the new one were looked at")
    node.stop()
    size = os.path.getsize(os.path.join(node.folder, "data.mdb"))
    freed = one(node, "shrink")["bytes"]
    checks.equal(freed, size - os.path.getsize(os.path.join(node.folder, "data.mdb")), "shrink")


def test(checks):
    with Place("counts") as place:
        contents(checks, place)
        discarding(checks, place)


if __name__ == "__main__":
    main(test)
