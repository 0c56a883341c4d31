#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Commands drop and rename columns and merge conflicts, and sharing a file with other columns keeps
the concurrent edits of other writers."""

import json
from pathlib import Path

from diagnosis import do
from sharers import Machine
from support import Place, main, until


def fields(checks, place):
    node = place.node("fields")
    do(node, "space", "create", "s")
    do(node, "collection", "s", "t", "--columns", "a:i8,b:i8,c:i8", "--type", "map")
    do(node, "put", "s", "t", "k", '{"a":1,"b":2,"c":3}')
    events = Path(place.write("events", ""))
    config = place.write("conf", "[sink out]\ndriver = exec\nspace = s\ncollections = t\n"
                                 f"start = snapshot\ncommand = sh -c \"cat >> {events}\"\n")
    assert node.start(extra=("--config", config))
    assert until(lambda: do(node, "mset", "s", "t", "j", "a", "1") and
                 do(node, "del", "s", "t", "j") and '"j"' in events.read_text(), 60)
    resets = events.read_text().count('"reset"')
    dropped = node.json("collection", "s", "t", "--drop-column", "b")
    checks.that("erases nothing" in dropped.err, "a drop says so", dropped)
    do(node, "collection", "s", "t", "--rename-column", "a=z")
    checks.that("adds nothing" in node.run("collection", "s", "t", "--columns", "a:i8,b:i8").err,
                "an old schema is reported")
    for words in (("mset", "a", "5"), ("mdel", "b"), ("mget", "b"), ("put", '{"b":5}')):
        checks.equal(node.run(words[0], "s", "t", "k", *words[1:]).code, 2, f"{words} is refused")
    do(node, "mset", "s", "t", "k", "z", "7")
    checks.equal(node.run("mget", "s", "t", "k", "z").out.strip(), "7", "a field has its new name")
    checks.equal(node.run("sql", "s", "SELECT * FROM t", "--format", "csv").out.split(),
                 ["key,z,c", "k,7,3"], "so has SQL")
    checks.that(until(lambda: '{"z":7,"c":3}' in events.read_text(), 60), "and a sink")
    checks.that(until(lambda: events.read_text().count('"reset"') > resets, 60),
                "which starts over, since it has sent rows with the old names")
    do(node, "undo", "s", dropped.one()["version"])
    do(node, "erase", "s", "t", "k", "--field", "z")
    do(node, "collection", "s", "t", "--add-column", "a:str")
    checks.equal(do(node, "get", "s", "t", "k")["value"], {"z": None, "b": 2, "c": 3, "a": None},
                 "an undo, an erasure and a reused name")


def shares(checks, place):
    a, b = Machine(place, "a"), Machine(place, "b")
    share = ("t.csv", "--key", "id", "--write")

    def clone():
        b.must("clone", ticket, "t.csv")
        return b.text("t.csv").split()

    def edit(machine, key, **cells):
        machine.must("put", "t", "t", key, json.dumps(cells), "--update")

    a.write("t.csv", "id,label,old,n\n1,cat,1,1\n2,cat,2,2\n3,cat,3,3\n")
    _, ticket = a.serve(*share)
    clone()
    edit(b, "1", label="dog")
    b.must("del", "t", "t", "2")
    a.write("t.csv", "id,label,old,n\none,cat,1,1\n")
    answer = a.run("share", *share)
    checks.that(answer.code > 0 and "--overwrite" in answer.err, "a replacement asks", answer)
    a.write("t.csv", "id,label,n,new\n1,cat,1,\n2,cat,2,\n3,cat,3.5,x\n")
    said = a.must("share", *share).err
    checks.that("erases nothing" in said, "a share drops the column")
    checks.that("0 rows added, 1 changed" in said, "a new column rewrites no other row", said)
    checks.equal(clone(), ["id,label,n,new", "1,dog,1.0,", "3,cat,3.5,x"], "both edits survive")
    a.must("collection", "t", "t", "--drop-column", "new")
    checks.equal(clone()[0], "id,label,n", "a clone follows although no row has changed")

    for key, cells in (("1", {"n": 5}), ("3", {"label": "cow"})):
        edit(b, key, **cells)
        edit(a, key, label="hen")
    clone()
    checks.equal(clone()[1], "1,hen,5.0", "edits of different cells merge")
    answer = a.run("merge", "t", "t", "--conflicts", "--json")
    checks.equal((answer.code, answer.lines()[0], answer.lines()[1]["changes"]),
                 (1, {"conflict": ["3"]}, 0), "the true conflict remains")
    for rows in ("id,label,old\n1,a,b\n", "id,label,old\n1,a,2024-01-01\n"):
        a.write("t.csv", rows)
        a.share(*share, "--overwrite")
        checks.equal(clone(), rows.split(), "the file wins on request")


def test(checks):
    for case in (fields, shares):
        with Place("column-changes") as place:
            case(checks, place)


if __name__ == "__main__":
    main(test)
