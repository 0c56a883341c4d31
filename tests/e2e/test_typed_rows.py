#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the commands declare, write, show, export and drop tables with typed columns."""

import json

from support import Place, Shapes, converged, main

COLUMNS = "label:str,n:u8,x:f4,ok:bool,day:date,at:time,price:decimal(6,2),raw:bytes," \
          "v:f4[2,2],tags:list[str],doc:json,seen:local_time,votes:map[i2,json]," \
          'chat:list[struct[role:str,"a,b:]":bytes,sent:local_time_ns,box:f4[2],' \
          'cost:decimal(6,2),n:u8]]'
FULL = {"label": ' a,"b"\n=1', "n": 2 ** 64 - 1, "x": 0.1, "ok": True, "day": "2024-02-29",
        "at": "2024-02-29T12:00:00.250Z", "price": "-1.50", "raw": "_wA",
        "v": [[1.0, 2.5], [-3.0, "NaN"]], "tags": ["a", None, ""], "doc": {"a": [1, "b"]},
        "seen": "2024-02-29T01:30:00", "votes": {"7": [1], "-1": "x"},
        "chat": [None, {"role": "é'\n", "a,b:]": "_wA", "sent": "2024-02-29T01:30:00.000000001",
                        "box": [0.1, "NaN"], "cost": None, "n": 2 ** 64 - 1}]}
EMPTY = dict.fromkeys(FULL)
ROWS = [("a\\/b/-1", {**EMPTY, "label": "", "tags": [], "raw": "", "x": "-Infinity"}),
        ("oslo/9", FULL), ("oslo/10", EMPTY), ("oslon/1", {**EMPTY, "label": "NA", "doc": "x"})]


class Site:
    def __init__(self, checks, node):
        self.checks, self.node, self.shapes = checks, node, Shapes()

    def run(self, *words, code=0, **more):
        answer = self.node.run(*words, **more)
        self.checks.that(answer.code == code, " ".join(words), answer)
        return answer

    def lines(self, shape, *words, code=0):
        lines = self.run(*words, "--json", code=code).lines()
        for line in lines:
            self.checks.equal(self.shapes.wrong(shape, line), "", f"the shape of {words[0]}")
        return lines

    def fails(self, says, *words, **more):
        answer = self.node.run(*words, **more)
        self.checks.that(answer.code != 0 and says in answer.err, " ".join(words), answer)

    def rows(self, table, *options):
        return [(line["key"], line["value"])
                for line in self.lines("scan", "scan", "s", table, *options)]

    def keys(self, table, *options):
        return [key for key, _ in self.rows(table, *options)]


def round_trips(site, place, table, *storage):
    equal = site.checks.equal
    declare = ("--columns", COLUMNS, "--key", "site:str,id:i8", *storage)
    made = site.lines("collection", "collection", "s", table, *declare)[0]
    equal(",".join(f"{c['name']}:{c['type']}" for c in made["columns"]), COLUMNS, "the columns")
    for key, row in reversed(ROWS):
        site.run("put", "s", table, key, json.dumps(row))
    equal(site.rows(table), ROWS, "rows in the natural order of their keys")
    equal(site.lines("get", "get", "s", table, "oslo/9")[0]["value"], FULL, "get --json")
    equal(json.loads(site.run("get", "s", table, "oslo/9").out), FULL, "get")
    equal(site.keys(table, "--prefix", "oslo/"), ["oslo/9", "oslo/10"], "a whole column as prefix")
    equal(site.keys(table, "--prefix", "os"), ["oslo/9", "oslo/10", "oslon/1"], "a partial string")
    equal(site.keys(table, "--from", "oslo/10"), ["oslo/10", "oslon/1"], "--from")
    equal(site.keys(table, "--from", "oslo", "--reverse", "--limit", "1"), ["oslo/10"], "--reverse")
    for name, options in (("a.jsonl", ()), ("b.csv", ()), ("c.csv", ("--spreadsheet",)),
                          ("d.csv", ("--separator", ";", "--decimal", ","))):
        text = site.run("export", "s", table, "--format", name[2:], *options).raw
        copy = table + name[0]
        site.run("collection", "s", copy, *declare)
        site.run("import", "s", copy, place.write(name, text), *options)
        equal(site.rows(copy), ROWS, f"the export {name} of {table}")


def changes(site, table):
    equal = site.checks.equal
    site.fails('column "n"', "put", "s", table, "oslo/9", '{"n":-1}')
    site.fails("lable", "put", "s", table, "oslo/9", '{"lable":"x"}')
    site.fails("not valid JSON", "put", "s", table, "oslo/9", '{"n":')
    site.fails("does not fit i8", "get", "s", table, "oslo/09")
    site.fails("too few parts", "del", "s", table, "oslo")
    partial = {"op": "put", "collection": table, "key": "new/1", "value": {"n": 1}}
    site.fails("add --update", "put", "s", table, "oslo/9", '{"label":"cat"}')
    site.fails('column "label"', "txn", "s", data=(
        json.dumps({**partial, "value": {"label": "x"}}) + "\n" + json.dumps(partial)).encode())
    site.fails("is a table", "txn", "s", data=json.dumps({**partial, "value": 5}).encode())
    for plain in ("cat",), ("[1]", "--json-value"), ("--file", "-"), ("--file", "-", "--msgpack"):
        site.fails("is a table", "put", "s", table, "oslo/9", *plain, data=b"\x05")
    site.run("tag", "s", table)
    site.run("put", "s", table, "oslo/9", '{"n":7}', "--update")
    lines = [{"op": "put", "key": "oslo/9", "value": {"day": "2000-01-01"}, "update": True},
             {"op": "put", "key": "oslon/1", "value": {"n": 1, "label": None, "doc": None}},
             {"op": "del", "key": "oslo/10"}]
    site.run("txn", "s", data="".join(json.dumps({"collection": table, **line}) + "\n"
                                      for line in lines).encode())
    equal(site.rows(table)[1:], [("oslo/9", {**FULL, "n": 7, "day": "2000-01-01"}),
                                 ("oslon/1", {**EMPTY, "n": 1})], "update, put and del")
    equal(site.rows(table, "--at", table), ROWS, "the rows at a tag")


def past(site):
    equal = site.checks.equal
    history = site.lines("history", "history", "s", "rows", "oslo/9")
    equal([(op["key"], op["value"]["n"]) for change in history for op in change["ops"]],
          [("oslo/9", 7), ("oslo/9", 7), ("oslo/9", 2 ** 64 - 1)], "history")
    first = site.lines("watch", "watch", "s", "--collection", "rows", "--from", "start",
                       "--limit", "1")[0]
    equal((first["key"], first["value"]), ROWS[-1], "watch")
    found = site.lines("diff", "diff", "s", "cells", "--collection", "cells", "--prefix", "oslo/9",
                       code=1)
    equal([(line["key"], line["field"], line["after"]["value"]) for line in found],
          [("oslo/9", ["day"], "2000-01-01"), ("oslo/9", ["n"], 7)], "diff")
    site.run("mset", "s", "cells", "oslo/9", "price", "2.5")
    site.fails("price", "mset", "s", "cells", "oslo/9", "price", "2.555")
    equal(site.run("mget", "s", "cells", "oslo/9", "price").out, "2.50\n", "a cell")
    equal(site.lines("mget", "mget", "s", "cells", "oslo/9")[0]["value"]["v"], FULL["v"], "mget")
    site.run("undo", "s", "--to", "rows", "--collection", "rows", "--prefix", "oslo/")
    equal(site.rows("rows", "--prefix", "oslo/"), ROWS[1:3], "undo of a prefix")
    site.fails("--drop", "collection", "s", "rows", "--drop", "--priority", "bulk")
    site.run("collection", "s", "rows", "--drop")
    site.fails("no collection", "scan", "s", "rows")
    equal(site.rows("rows", "--at", "rows"), ROWS, "a dropped table at a tag")
    site.run("collection", "s", "rows", "--columns", "label:i4")
    found = site.lines("diff", "diff", "s", "rows", "--collection", "rows", code=1)
    equal([(line["key"], line["before"]["value"]) for line in found], ROWS, "diff across a drop")


def other_origins(site, place):
    """Rows that were stored before the columns were declared read by name, or give an error."""
    equal = site.checks.equal
    site.run("collection", "s", "old", "--type", "register")
    site.run("put", "s", "old", "a", '{"extra":true,"n":"5"}', "--json-value")
    site.run("collection", "s", "old", "--columns", "n:i4")
    site.fails("i4", "collection", "s", "old", "--columns", "n:str")
    site.run("collection", "s", "old", "--by-column")  # Every table merges by cell.
    site.run("put", "s", "old", "b", '{"n":6}', "--ttl", "1d")
    got = site.lines("get", "get", "s", "old", "a")[0]
    equal((got["value"], got["row"]), ({"extra": True, "n": "5"}, {"n": 5, "extra": True}), "JSON")
    equal(site.run("export", "s", "old", "--format", "csv").raw,
          b"key,n,extra\r\na,5,true\r\nb,6,\r\n", "undeclared members are columns")
    equal(["due_ms" in line for line in site.lines("export", "export", "s", "old")], [False, True],
          "expiry times")
    site.run("put", "s", "old", "c", "--file", place.write("c", b"\x81\xa1n\xa1x"), "--msgpack")
    site.fails('column "n"', "export", "s", "old")
    site.fails('column "n"', "get", "s", "old", "c")
    site.run("put", "s", "old", "cc", '{"n":7}')
    lines = site.lines("scan", "scan", "s", "old", code=2)
    site.checks.that('"n"' in lines[2]["error"] and lines[3]["key"] == "cc", "scan goes on", lines)
    site.run("scan", "s", "old", "--prefix", "cc")
    site.run("del", "s", "old", "cc")
    site.run("tag", "s", "unfit")
    site.run("put", "s", "old", "c", "--file", place.write("c", b"\x81\xa1n\xa1y"), "--msgpack")
    for words in ("scan", "s", "old"), ("get", "s", "old", "c", "--json"), ("diff", "s", "unfit"):
        site.fails("cannot be read as rows", *words)

    file = place.write("more.csv", b"key,n\nd,1\ne,2\n")
    load = site.run("import", "s", "old", file, "--json").one()["load"]
    site.run("undo", "s", "--load", load)
    site.run("put", "s", "old", "c", "{}")
    equal(site.keys("old"), ["a", "b", "c"], "undo --load")


def clash(site, place):
    other = Site(site.checks, place.node("other"))
    other.run("space", "join", site.run("space", "invite", "s").out.strip())
    for one, kind, value in ((site, "i4", 1), (other, "str", "one")):
        one.run("collection", "s", "both", "--columns", f"x:{kind}", "--key", "id:i4")
        one.run("put", "s", "both", "7", json.dumps({"x": value}))
        one.run("collection", "s", "split", "--columns", "i4:str,str:str", "--type", "map")
        for key, column in (("same", "str"), ("apart", kind)):
            one.run("put", "s", "split", key, json.dumps({column: kind}), "--update")
    site.node.start()
    other.node.start(peers=[site.node.address()])
    site.checks.that(converged([site.node, other.node], "s"), "the sites converge")
    listed = {line["name"]: line for line in site.lines("collection", "collection", "list", "s")}
    site.checks.equal(listed["both"].get("clashes"), ["x"], "the clash")
    found = site.lines("conflicts", "conflicts", "s")[0]
    site.checks.equal((found["key"], {s["value"]["x"] for s in found["siblings"]}),
                      ("7", {1, "one"}), "both values of the conflict")
    site.checks.that('{"x":"one"}' in site.run("conflicts", "s").out, "the conflict as text")
    for key in ("same", "apart"):
        site.checks.equal((site.lines("get", "get", "s", "split", key)[0]["conflict"],
                           "concurrently" in site.run("get", "s", "split", key).err),
                          (key == "same",) * 2, f"a conflict in the cells of {key}")


def test(checks):
    with Place("typed-rows") as place:
        site = Site(checks, place.node("node"))
        site.run("space", "create", "s")
        for table, *storage in (("rows",), ("cells", "--type", "map")):
            round_trips(site, place, table, *storage)
            changes(site, table)
        past(site)
        other_origins(site, place)
        clash(site, place)


if __name__ == "__main__":
    main(test)
