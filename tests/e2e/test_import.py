#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that import finds the header below titles and comments, reads stray quotes, names the
option that resolves an ambiguous table, and rejects or warns about options that do not apply."""

import json
import os

from support import Place, main
from test_import_formats import Files

TABLE = "id,n\na,1\nb,2\n"
ROWS = {"a": {"n": 1}, "b": {"n": 2}}
COLUMN = {"a": {}, "b": {}}
MERGED = 'id\tn\na\t"Weird Al\nb\t2\nc\t5"\n'
WIDE = {f"c{i}": 1 for i in range(4096)}

# Lines above a header, whatever its width.
TITLES = ("Report\n", "Report\nSecond line\nThird line\n", "Report, draft\nBy Ada, Bob\n",
          "# one,two\n# three,four\n", '# a 24" screen\n', '# a,"open\n', '"Report" for May\n',
          '"Two\nid,n\nlines"\n', "// x;y\n% z\n", "# sorted by name, id\n",
          "Station,Oslo\nYear,2024\n\n", "# remark, with, commas\n" * 5000)


def item(text):
    return {"a": {"n": text}}


# What, the file, options, and the rows or a part of the error message.
TABLES = (
    ("padded title", "Report,\n,\n" + TABLE, (), ROWS),
    ("title that is the key's name", "ID\nSubtitle\n" + TABLE, (), ROWS),
    ("the same above semicolons", "ID\n" + TABLE.replace(",", ";") + "b;2\n" * 50,
     ("--replace",), ROWS),
    ("comment that quotes the header", "# columns: n,id\nn,id\n1,a\n2,b\n", (), ROWS),
    ("the same without a space", "#n,id\nn,id\n1,a\n2,b\n", (), ROWS),
    ("comment that names the key", "# sorted by n,id\n" + TABLE, (), ROWS),
    ("header repeated without spaces", "id, n\na, 1\nid,n\nb,2\n", ("--skip-headers",), ROWS),
    ("row like the header", "id,n\na,x\nid,n\n", (), "line 3: this line may be a repeated header"),
    ("the same, confirmed", "id,n\na,x\nid,N\n", ("--all-rows",), {**item("x"), "id": {"n": "N"}}),
    ("wider header below", "id,n\n" + "a,1\n" * 50 + "id,n,m\n", ("--skip-headers",), "line"),
    ("one column with its name", "id\na\nid\n", ("--skip-lines", "0"), {"a": {}, "id": {}}),
    ("the same, skipped", "id\na\nid\nb\n", ("--skip-lines", "0", "--skip-headers"), COLUMN),
    ("blank keys in quotes", 'id,n\n" ",\n,\n"",\na,1\n', (),
     {" ": {"n": None}, "": {"n": None}, **item(1)}),
    ("empty row, all in quotes", '"id","n"\n"a","1"\n"",""\n"b","2"\n', (), ROWS),
    ("empty string or empty row", 'id\na\n""\n', (), "line 3: this line may be an empty row"),
    ("the same, confirmed", 'id\na\n\n""\n', ("--all-rows",), {"a": {}, "": {}}),
    ("header that starts with #", "# title\n#n,id\n1,a\n", (), {"a": {"#n": 1}}),
    ("column named #", "#,id\n1,id\n", (), {"id": {"#": 1}}),
    ("key named with its #", "# title\n#id,n\na,1\n", (), "the columns are '#id', 'n'"),
    ("rows that start with #", "! title\nid,n\n#f00,1\n", (), {"#f00": {"n": 1}}),
    ("the same below a comment", "# title\nid,n\n#f00,1\n", (), "line 3: this line may be a comm"),
    ("the same in quotes", '# title\nid,n\n"#f00",1\n', (), {"#f00": {"n": 1}}),
    ("the same, confirmed", "# title\nid,n\n#f00,1\n", ("--all-rows",), {"#f00": {"n": 1}}),
    ("comment among short rows", "id,n\n# note\n", ("--short-rows",), "--comment '#' to skip"),
    ("comment among numbers", "id,n\n1,1\n# so, so\n", (), "--all-rows"),
    ("total below numbers", "id,n\n1,1\n2,2\nAll,3\n", (), "line 4: the last row may be a total"),
    ("rounded total", "id;n\na;10,33\nb;20,33\nc;30,67\n", (), "--all-rows"),
    ("total, confirmed", "id,n\n1,1\n2,2\nAll,3\n", ("--all-rows",),
     {"1": {"n": 1}, "2": {"n": 2}, "All": {"n": 3}}),
    ("sum by chance", "id,n\na,1\nb,2\nc,3\n", (), {**ROWS, "c": {"n": 3}}),
    ("key named Total", "id,n\na,1\nb,2\nTotal,777\n", (), {**ROWS, "Total": {"n": 777}}),
    ("comment between rows", "id,n\na,1\n# note\nb,2\n", (), "--comment '#'"),
    ("comments, named", '#a,"\nid,n\na,1\n# x,"y\n;z\nb,2\n#', ("--comment", "#", "--comment", ";"),
     ROWS),
    ("no comment within quotes", 'id,n\na,"x\n# y"\n', ("--comment", "#"), item("x\n# y")),
    ("header taken for a comment", "# title\n#n,id\n1,a\n", ("--comment", "#"), "--skip-lines 1"),
    ("empty comment", TABLE, ("--comment", ""), "--comment takes"),
    ("title or table", "Station,Oslo\nYear,2024\n" + TABLE, (), "--skip-lines 2"),
    ("title, settled", "Station,Oslo\r\n\r\nYear,2024\r" + TABLE, ("--skip-lines", "3"), ROWS),
    ("double-spaced table", "x,y\n\n1,2\n\nid,3\n\n4,5\n", (), "'x', 'y'"),
    ("name within a field", "x,y\n1,2\n3,u;id\n", (), "'x', 'y'"),
    ("title with an open quote", '"Report\n' + TABLE, (), ROWS),
    ("separator named below a title", "x\nsep=~\n" + TABLE.replace(",", "~"),
     ("--skip-lines", "1"), ROWS),
    ("too many skipped", TABLE, ("--skip-lines", "9"), "--skip-lines"),
    ("no number", TABLE, ("--skip-lines", "-1"), "--skip-lines takes"),
    ("wrong key below comments", "# x, y, z\n" * 50 + "nr,n\na,1\n", (), "are 'nr', 'n'"),
    ("line numbers count what is skipped", "x\ny\n" + TABLE + "c\n", ("--skip-lines", "2"),
     "line 6"),
    ("comment in a code page", b"# one\n# M\xfcller\n" + TABLE.encode(), (), "line 2: the byte"),
    ("one column with commas", "id\nAda, Bob\n", (), "--separator"),
    ("inches", 'id,n\na,24" or 27" screen\n', (), item('24" or 27" screen')),
    ("inches between tabs", 'id\tn\na\t24"\n', (), item('24"')),
    ("two quotes stay two", 'id,n\na,x""y\n', (), item('x""y')),
    ("quotation first", 'id,n\na,"Big" screen\n', (), item('"Big" screen')),
    ("quotations between tabs", 'id\tn\na\t"x" or "y"\n', (), item('"x" or "y"')),
    ("badly quoted", 'id,n\na,"say "hi""\n', (), "closing quote"),
    # A title that contains the key's name.
    ("padded title with the name", "Id,Oslo,\n,,\nid,n,m\na,1,2\n", (), "--skip-lines 2 if that"),
    ("the name alone, padded", "Id,\n" + TABLE, (), "--skip-lines 1 if that"),
    ("label and number", "id,2024\nid,n\na,x\n", (), "--skip-lines 1 if that"),
    ("label and name", "Sorted by,id\nid,n\na,x\n", (), "--skip-lines 0 if this"),
    ("title in another case", "ID,Oslo\nid,n\na,x\n", (), "--skip-lines 1 if that"),
    ("title above a gap", "id,Oslo\n\nid,n\na,x\n", (), "--skip-lines 2 if that"),
    ("title above numbers", "id,Oslo\nBy,Ada\n" + TABLE, (), "--skip-lines 2 if that"),
    ("title wider than the header", "By,id,rising\n" + TABLE, (), "--skip-lines 1 if that"),
    ("long title block", "id,Oslo,\n" + "x,y,\n" * 60 + "id,n,m\n", (), "--skip-lines 61 if that"),
    ("title above one column", "ID\nSubtitle\nid\na\n", (), "--skip-lines 2 if that"),
    ("title, skipped", "Sorted by,id\n" + TABLE, ("--skip-lines", "1"), ROWS),
    ("line 1, insisted on", "x,id\nid,a\n", ("--skip-lines", "0"), {"a": {"x": "id"}}),
    # A row that contains it.
    ("key that is the name", "id,n\nid,5\n", (), {"id": {"n": 5}}),
    ("the same with text", "id,n\nid,x\na,1\n", (), "--skip-lines 0 if this"),
    ("the same, settled", "id,n\nid,x\na,1\n", ("--skip-lines", "0"),
     {"id": {"n": "x"}, **item("1")}),
    ("value that is the name", "id,n\na,id\n", (), item("id")),
    ("unnamed first column", ",id\n0,id\n", (), {"id": {"": 0}}),
    ("header repeated in quotes", 'id,n\na,1\n\n"ID","N"\nb,2\n', ("--skip-headers",), ROWS),
    ("header like a comment", "# of items,id\n3,Id\n", (), {"Id": {"# of items": 3}}),
    ("the same above text", "# of items,id\nthree,Id\n", (), "--skip-lines 0 if this"),
    ("header like prose", "n, id\n1,id\n", (), {"id": {"n": 1}}),
    ("short row with the name", "id,n,m\nid,1\na,2\n", (), "--short-rows"),
    # Quotes that would merge rows.
    ("stray quotes between tabs", MERGED, (), "--quote none if"),
    ("the same with CRLF", MERGED.replace("\n", "\r\n"), (), "--quote none if"),
    ("the same between commas", MERGED.replace("\t", ","), (), "--quote none if"),
    ("the same in a middle column", 'id\tn\tm\na\t"x\t1\nb\t5"\t2\n', (), "--quote none if"),
    ("the same in the header", 'id\t"n\na\t5"\nb\t2\n', (), "--quote none if"),
    ("the same in short rows", 'id\tn\tm\na\t"x\nb\t5"\n', ("--short-rows",), "--quote none if"),
    ("quotes as text", MERGED, ("--quote", "none"),
     {**item('"Weird Al'), "b": {"n": "2"}, "c": {"n": '5"'}}),
    ("quotes as quotes", MERGED, ("--quote", "double"), item("Weird Al\nb\t2\nc\t5")),
    ("two lines between tabs", 'id\tn\na\t"x\r\ny"\n', (), item("x\r\ny")),
    ("quote that never closes", 'id\tn\na\t"x\nb\t2\n', (), "--quote none"),
    ("quote that closes early", 'id\tn\na\t"x\nb\t5" disk\n', (), "--quote none"),
    # Short rows.
    ("short row", "id,n\na\n", (), "--short-rows"),
    ("short rows, accepted", "id,n\nb,2\na\n", ("--short-rows",), {**ROWS, **item(None)}),
    ("short row without its key", "n,id\n1\n", ("--short-rows",), "1 fields"),
    ("long row", "id,n\na,1,2\n", ("--short-rows",), "3 fields"),
    ("comments that start like the header", "# x\n#n\tid\tm\n1\ta\n# end\n",
     ("--short-rows", "--comment", "#", "--skip-lines", "1"),
     {"a": {"#n": 1, "m": None}}),
    ("the same with the name in a list", "#n\tid\nx,id,y\ta\n2\tb\n", ("--comment", "#"),
     "add --skip-lines 0"),
    # Width.
    ("wide header", "Title\n" + ",".join(WIDE) + ",id\n" + "1," * len(WIDE) + "a", (), {"a": WIDE}),
    ("wider than a table", "Title\n" + "".join(f"c{i}," for i in range(10000)) + "id\n", (),
     "more than 4,096 columns"),
    ("too wide", "x," * 524288 + "id\n", (), "more than 524,288 fields"),
    ("skipped line in a code page", b"caf\xe9\n" + TABLE.encode(), ("--skip-lines", "1"),
     "--encoding"),
)

# The name of a file, its text, options, and a part of the warning.
WARNINGS = (
    ("x.json", '[{"id":1}]', ("--list", "nope"), "--list has no effect"),
)

# A user's members that have the names of meshnode's own, but not their form or their company.
MEMBERS = (
    {"error": "timeout"}, {"error": None}, {"row": 7}, {"row": {"line": 7}}, {"context": "test"},
    {"siblings": ["Ada"]}, {"unpacked": True}, {"conflict": "Korea"}, {"conflicts": 2},
    {"types": ["a"]}, {"types": {"n": "big"}}, {"type": "admin"}, {"other": 1},
    {"conflict": False, "context": "test"}, {"conflict": False, "unpacked": {}},
    {"conflict": False, "context": "test", "siblings": ["Ada"]})


def members(checks, files):
    """No member of a line is dropped, and what meshnode prints about a value is accepted."""
    node = files.node

    def load(name, data, *options):
        return node.run("import", "s", name, "-", *options, data=data)

    def refused(name, data, says, *options):
        answer = load(name, data, *options)
        checks.that(answer.code == 2 and says in answer.err, data[-99:], answer)

    plain, maps, counters = files.fresh(), files.fresh("map"), files.fresh("counter")
    node.run("collection", "s", "typed", "--key", "id:str", "--columns", "n:i8")
    for more in MEMBERS:
        line = json.dumps({"key": "k", "value": {"n": 1}, **more})
        for name, says in (plain, "line 1: "), (maps, "--key FIELD"), ("typed", "line 1"):
            refused(name, line, says)
    refused(counters, '{"key":"k","value":1,"type":"visit"}', '"type" is not')
    refused(plain, '{"key":"k","value":1,"type":"nil"}', "must be null")
    refused(plain, ",key,value\n,a,1\nnote,b,2\n", "line 3: field 1", "--format", "csv")
    refused(plain, "key,value\na,1\nkey,value\n", "line 3: this line may be", "--format", "csv")
    good = "".join(f'{{"key":"k{i}","value":1}}\n' for i in range(1500))
    refused(plain, good + '{"key":"k","value":"","type":"bytes","error":"damaged"}',
            'line 1501: "error" may report')
    checks.equal([files.held(name) for name in (plain, maps, counters)], [{}] * 3, "no writes")
    load("kept", '{"key":"k","value":1,"error":"timeout"}', "--key", "key")
    checks.equal(files.held("kept"), {"k": {"value": 1, "error": "timeout"}}, "the remedy")

    node.run("collection", "s", "fields", "--type", "register", "--fields", "n:i8")
    for name in "fields", plain:
        done = load(name, '{"key":"a","value":{"n":1}}\n{"key":"b","value":2}\n'
                          '{"key":"c","value":{"b64":"gaFuAw"},"type":"msgpack"}\n'
                          '{"key":"d","value":{"row":[4],"version":1},"type":"row"}')
        checks.equal(done.code, 0, done.err)
        for lines in (node.run("export", "s", name).out,
                      node.run("scan", "s", name, "--json").out,
                      "".join(node.run("get", "s", name, key, "--json").out for key in "abcd")):
            copy = files.fresh()
            checks.equal((load(copy, lines).err, len(files.held(copy))), ("", 4), lines)


def test(checks):
    with Place("import") as place:
        files = Files(checks, place)
        node = files.node
        node.start()
        members(checks, files)
        for title in TITLES:
            for table, rows in ((TABLE, ROWS), ("id\na\nb\n", COLUMN)):
                files.check(f"{title[:30]!r} above {table!r}", place.write("x.csv", title + table),
                            ("--key", "id"), rows)
        for what, data, options, wanted in TABLES:
            files.check(what, place.write("x.csv", data), ("--key", "id", *options), wanted)
        files.check("one column of a .tsv", place.write("x.tsv", "Title\nid\na, b\n"),
                    ("--key", "id"), {"a, b": {}})
        for option in (("--skip-lines", "1"), ("--comment", "#"), ("--quote", "none"),
                       ("--short-rows",), ("--all-rows",), ("--skip-headers",)):
            files.check(f"{option} with jsonl", place.write("x.jsonl", "{}"), option, "with csv")
        for line, says in (("// rows", "no comments"), ('{"key":"a","value":NaN}', "no NaN")):
            files.check(line, place.write("x.jsonl", line), (), says)

        files.check("export between tabs",
                    place.write("x.tsv", 'key\tvalue\ttype\nk\t"a\tb\nc\td"\tstring\n'), (),
                    {"k": "a\tb\nc\td"})
        os.mkdir(place.path("folder.csv"))
        files.check("a directory", place.path("folder.csv"), (), "is a directory")
        for name, data, options, says in WARNINGS:
            answer = node.run("import", "s", files.fresh(), place.write(name, data), "--key", "id",
                              *options)
            checks.that(answer.code == 0 and says in answer.err, f"warning for {data!r}", answer)

        file = place.write("x.csv", "# one\n\nTwo\nid,n\na,1\n")
        answer = node.run("import", "s", files.fresh(), file, "--key", "id")
        checks.that("passed over: 2" in answer.err, "skipped lines are reported", answer)
        file = place.write("x.csv", "# one\n\nTwo\nkey,value\na,1\n")
        answer = node.run("import", "s", "values", file, "--decimal", ",")
        checks.that("passed over: 2" in answer.err and "--decimal has no effect" in answer.err,
                    "also for values, and so are idle options", answer)
        counters = files.fresh("counter")
        for row, options, code, says in (
                ('"value":1', ("--ttl", "1h"), 2, "do not expire"),
                ('"value":1,"due_ms":4000000000000', (), 2, "do not expire"),
                ('"value":1.5', ("-v",), 2, "no row was committed"),
                ('"value":"1.000"', (), 2, "not an integer"),
                ('"value":5.0', ("--replace",), 0, "--replace has no effect")):
            answer = node.run("import", "s", counters, "-", *options, data=f'{{"key":"k",{row}}}')
            checks.that(answer.code == code and says in answer.err, f"{row} {options}", answer)
        checks.equal(files.held(counters), {"k": 5}, "refused rows add nothing")
        answer = node.run("import", "s", files.refused, "-", "-v", data='{"key":"k","value":1}\nx')
        checks.that("1 rows" not in answer.err, "progress counts no discarded row", answer)


if __name__ == "__main__":
    main(test)
