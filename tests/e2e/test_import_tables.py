#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that import writes typed rows to a table with columns, checks a file before it writes, and
prints an id with which undo reverts any import."""

import json

from support import Place, main
from test_import_formats import Files

TABLE = "Report\n\nsite;id;x;day\nA;007;1.234,5;31.01.2024\nA;7;NA;01.02.2024\n"
ROWS = {"A/007": {"x": 1234.5, "day": "2024-01-31"}, "A/7": {"x": None, "day": "2024-02-01"}}


def typed_rows(checks, files):
    node, name = files.node, files.fresh()
    node.run("collection", "s", name, "--columns", "x:f8,day:date")

    def load(text, *options):
        return node.json("import", "s", name, "-", "--format", "csv", *options, data=text)

    checks.equal(load(TABLE, "--key", "site,id").one().get("rows"), 2, "rows")
    checks.equal(files.held(name), ROWS, "a composite key of text")
    for options, unchanged in (((), 2), (("--rewrite",), None)):
        again = load(TABLE, "--key", "site,id", *options).one()
        checks.equal((again["rows"], again.get("unchanged")), (2, unchanged), f"again: {options}")
    many = "key,x\n" + "".join(f"k{i},1\n" for i in range(3000))
    for text, options, words in (
            (many + "z,old\n", (), "line 3002, column 'x': the value 'old'"),
            (many + "k0,2\n", (), "--duplicates"),
            ("key,x\n,1\n", (), "--skip-missing-keys"),
            ("key,y\na,1\n", (), "--add-columns"),
            ("key;x\na;1,234\n", (), "--decimal ,"),
            ("key,day\na,01/02/2024\n", (), "--date-order dmy"),
            (many, ("--duplicates", "first", "--replace"), "only one")):
        answer = load(text, *options)
        checks.that(answer.code == 2 and words in answer.error().get("message", ""), words, answer)
    checks.equal(files.held(name), ROWS, "refused files write nothing")

    result = load("key,x,day\nA/7,?,01/02/2024\nA/7,2,\n,3,\n", "--duplicates", "first",
                  "--skip-missing-keys", "--missing", "?", "--date-order", "mdy").one()
    checks.equal((result.get("rows"), result.get("skipped")), (1, 2), "skipped rows")
    checks.equal(files.held(name)["A/7"], {"x": None, "day": "2024-01-02"}, "the options apply")
    node.run("undo", "s", "--load", result["load"])
    checks.equal(files.held(name), ROWS, "undo reverts the load")
    load("key,y\nA/007,true\n", "--update", "--add-columns")
    checks.equal(files.held(name)["A/007"], {**ROWS["A/007"], "y": True}, "an update")
    load("key,x\nA/7,1\n")
    checks.equal(files.held(name)["A/7"], {**ROWS["A/7"], "x": 1, "y": None}, "also by default")

    for form in ("csv", "jsonl"):
        copy = files.fresh()
        exported = node.run("export", "s", name, "--format", form).out
        node.run("import", "s", copy, "-", "--format", form, "--infer-types", data=exported)
        checks.equal(files.held(copy), files.held(name), f"a round trip through {form}")


def new_tables(checks, files):
    def load(name, text, *options):
        return files.node.json("import", "s", name, "-", *options, data=text)

    def exported(name):
        return files.node.run("export", "s", name).lines()

    csv = ("--format", "csv", "--key", "site,id")
    wanted = [{"key": key.split("/"), "value": row} for key, row in ROWS.items()]
    for name, options in (("plain", ()), ("named", ("--infer-types",))):
        load(name, TABLE, *csv, *options)
        checks.equal(exported(name), wanted, f"inferred types and a typed key: {options}")
    answer = load("plain", "site,id,x\n", *csv, "--mirror")
    checks.that(answer.code > 0 and "--mass" in answer.err, "an empty mirror", answer)
    result = load("plain", "site,id,x\nA,7,1\nB,1,2\n", *csv, "--mirror").one()
    checks.equal([result.get(word) for word in ("added", "changed", "removed")], [1] * 3, "counts")
    checks.equal([line["value"] for line in exported("plain")], [{"x": 1}, {"x": 2}], "a mirror")

    load("expiring", TABLE, *csv, "--ttl", "1y")
    text, wanted = files.node.run("export", "s", "expiring").out, exported("expiring")
    checks.that(all("due_ms" in line for line in wanted), "the rows expire", wanted)
    for name, options in (("expiring", ()), ("named", ()), ("copy", ("--key", "site,id"))):
        checks.equal((load(name, text, *options).code, exported(name)), (0, wanted),
                     f"an export with expiry times goes into '{name}'")
    answer = load(files.refused, text)
    checks.that(answer.code == 2 and "--key" in answer.err, "a typed key needs names", answer)

    name = files.fresh()
    load(name, '{"key":"1","value":{"zip":"7","n":1}}')
    load(name, "id,zip,n,new\n2,8,2,x\n", "--format", "csv", "--key", "id")
    checks.equal(files.held(name).get("2"), {"zip": "8", "n": 2, "new": "x"},
                 "rows without columns keep their types, and accept new columns")


def rows_by_position(checks, files):
    node, name = files.node, files.fresh()
    node.run("import", "s", name, "-", "--format", "csv", "--infer-types",
             data="key,x,n\na,1.5,1\n")
    for cells, fits in (([2.5, 7], True), ([2.5, 0.5], False), ([2.5, 7, 1], False)):
        value = {"row": cells, "version": len(cells)}
        line = {"op": "put", "collection": name, "key": "a", "type": "row", "value": value}
        for answer in (node.run("txn", "s", data=json.dumps(line) + "\n"),
                       node.run("put", "s", name, "a", json.dumps(value), "--json-value",
                                "--type", "row")):
            checks.that((answer.code == 0) == fits, f"the row {cells}", answer)
    checks.equal(node.json("get", "s", name, "a").one().get("row"), {"x": 2.5, "n": 7}, "names")


def unusual_json(checks, files):
    node, name = files.node, files.fresh()
    node.run("collection", "s", name, "--columns", "v:json,text:str")
    cells = (r'"\ud800"', r'["\udc00"]', r'{"a":{"b\u0000":1}}', r'{"\ud800":1}', '{"a":1,"a":2}')
    lines = "".join(f'{{"key":"{i}","value":{{ "v": {cell}}}}}\n' for i, cell in enumerate(cells))
    for unchanged in (None, len(cells)):
        answer = node.json("import", "s", name, "-", data=lines)
        checks.equal((answer.code, answer.one().get("unchanged")), (0, unchanged), "any JSON")
        lines = node.run("export", "s", name).out
        checks.that(all(cell in lines for cell in cells), "it is exported as it was", lines)
    for row in (r'{"text":"\ud800"}', r'{"key":"\ud800"}', '{"v":[1,]}'):
        answer = node.run("import", "s", name, "-", data=f'{{"key":"k","value":{row}}}\n')
        checks.that(answer.code == 2, f"{row} is refused", answer)


def plain_values(checks, files):
    node, name = files.node, files.fresh()
    lines = "".join(f'{{"key":"k{i}","value":1,"error":2}}\n' for i in range(1500))
    answer = node.run("import", "s", name, "-", data=lines)
    checks.that(answer.code == 2 and 'line 1: "error" is neither' in answer.err, "unknown", answer)
    lines = lines.replace(',"error":2', "")
    result = node.json("import", "s", name, "-", data=lines).one()
    checks.equal(result["transactions"], 2, "the transactions")
    fields = files.fresh()
    node.run("import", "s", fields, "-",
             data='{"key":"k","value":{"a":"x"}}\n{"key":"l","value":{}}')
    node.run("collection", "s", fields, "--fields", "a:i8")
    for reader in (("get", "s", name, "k1"), ("scan", "s", name)):
        answer = node.run("import", "s", files.fresh(), "-", data=node.json(*reader).out)
        checks.equal((answer.code, answer.err), (0, ""), f"the members of {reader[0]}")
    answer = node.run("import", "s", files.fresh(), "-", data=node.json("export", "s", fields).out)
    checks.that(answer.code == 2 and "could not be read" in answer.err, "a misfit row", answer)
    node.run("undo", "s", "--load", result["load"])
    checks.equal(files.held(name), {}, "undo reverts every transaction")
    answer = node.run("import", "s", name, "-", "--update", data=lines)
    checks.that(answer.code == 2 and "--infer-types" in answer.err, "options of tables", answer)


def test(checks):
    with Place("import-tables") as place:
        files = Files(checks, place)
        typed_rows(checks, files)
        new_tables(checks, files)
        rows_by_position(checks, files)
        unusual_json(checks, files)
        plain_values(checks, files)


if __name__ == "__main__":
    main(test)
