#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shows that import finds the header below any titles and comments, reads stray quotes, names the
option that settles an ambiguous table, and refuses or reports options that cannot apply."""

from support import Place, main
from test_files import Files

TABLE = "id,n\na,1\nb,2\n"
ROWS = {"a": {"id": "a", "n": "1"}, "b": {"id": "b", "n": "2"}}
COLUMN = {"a": {"id": "a"}, "b": {"id": "b"}}

# Lines above a header, whatever its width.
TITLES = ("Report\n", "Report\nSecond line\nThird line\n", "Report, draft\nBy Ada, Bob\n",
          "# one,two\n# three,four\n", '# a 24" screen\n', '# a,"open\n', '"Report" for May\n',
          '"Two\nid,n\nlines"\n', "// x;y\n% z\n", "# sorted by name, id\n",
          "Station,Oslo\nYear,2024\n\n", "# remark, with, commas\n" * 5000)


def item(text):
    return {"a": {"id": "a", "n": text}}


# What, the file, options, and the rows or a part of the error message.
TABLES = (
    ("padded title", "Report,\n,\n" + TABLE, (), ROWS),
    ("title that is the key's name", "ID\nSubtitle\n" + TABLE, (), ROWS),
    ("the same above semicolons", "ID\n" + TABLE.replace(",", ";") + "b;2\n" * 50,
     ("--replace",), ROWS),
    ("comment that quotes the header", "# columns: n,id\nn,id\n1,a\n2,b\n", (), ROWS),
    ("the same without a space", "#n,id\nn,id\n1,a\n2,b\n", (), ROWS),
    ("comment that names the key", "# sorted by n,id\n" + TABLE, (), ROWS),
    ("header repeated without spaces", "id, n\na, 1\nid,n\nb,2\n", (), ROWS),
    ("header that starts with #", "# title\n#n,id\n1,a\n", (), {"a": {"#n": "1", "id": "a"}}),
    ("column named #", "#,id\n1,id\n", (), {"id": {"#": "1", "id": "id"}}),
    ("key named with its #", "# title\n#id,n\na,1\n", (), "the columns are '#id', 'n'"),
    ("rows that start with #", "# title\nid,n\n#f00,1\n", (), {"#f00": {"id": "#f00", "n": "1"}}),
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
)


def test(checks):
    with Place("import") as place:
        files = Files(checks, place)
        node = files.node
        node.start()
        for title in TITLES:
            for table, rows in ((TABLE, ROWS), ("id\na\nb\n", COLUMN)):
                files.check(f"{title[:30]!r} above {table!r}", place.write("x.csv", title + table),
                            ("--key", "id"), rows)
        for what, data, options, wanted in TABLES:
            files.check(what, place.write("x.csv", data), ("--key", "id", *options), wanted)
        files.check("one column of a .tsv", place.write("x.tsv", "Title\nid\na, b\n"),
                    ("--key", "id"), {"a, b": {"id": "a, b"}})
        for option in (("--skip-lines", "1"), ("--comment", "#")):
            files.check(f"{option} with jsonl", place.write("x.jsonl", "{}"), option, "with csv")
        for line, says in (("// rows", "no comments"), ('{"key":"a","value":NaN}', "no NaN")):
            files.check(line, place.write("x.jsonl", line), (), says)

        file = place.write("x.csv", "# one\n\nTwo\nid,n\n#a,1\n")
        answer = node.run("import", "s", "values", file, "--key", "id", "--decimal", ",")
        checks.that(all(part in answer.err for part in ("passed over: 2", "imported as data: 1",
                                                        "--decimal has no effect")),
                    "skipped lines, doubtful rows and idle options are reported", answer)
        counters = files.fresh("counter")
        for row, options, code, says in (
                ('"value":1', ("--ttl", "1h"), 2, "do not expire"),
                ('"value":1,"due_ms":4000000000000', (), 2, "do not expire"),
                ('"value":1.5', ("-v",), 2, "no row was committed"),
                ('"value":"1.000"', (), 2, "no integer"),
                ('"value":5.0', ("--replace",), 0, "--replace has no effect")):
            answer = node.run("import", "s", counters, "-", *options, data=f'{{"key":"k",{row}}}')
            checks.that(answer.code == code and says in answer.err, f"{row} {options}", answer)
        checks.equal(files.held(counters), {"k": 5}, "refused rows add nothing")
        answer = node.run("import", "s", files.refused, "-", "-v", data='{"key":"k","value":1}\nx')
        checks.that("1 rows" not in answer.err, "progress counts no discarded row", answer)


if __name__ == "__main__":
    main(test)
