#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""SQL and HTTP read nested values and local times, and every result loads back unchanged."""

import json
from decimal import Decimal

from http_support import JSON, Api, C, S, quote
from support import Place, main
from test_typed_rows import Site

CHAT = "list[struct[role:str,content:str,image:bytes,sent:time,scores:map[str,f4],extra:json]]"
TURN = {"role": "user", "content": '"a"\r\n', "image": "_w", "sent": "2026-07-01T00:00:00Z",
        "scores": {"": "NaN", "x": 0.1}, "extra": {"a": "1"}}
FORMATS = ("csv", "jsonl", "json")
FLOATS = [0.1, -0.0, 1e-7, 1.234, "NaN", "-Infinity"]
VALUES = {
    "bool": [True, False], "i8": [-2**63, 2**53 + 1], "u8": [2**64 - 1, 0],
    "f2": FLOATS, "f4": [*FLOATS, 3e38], "f8": [*FLOATS, 5e-324, 0.1 + 0.2],
    "decimal(38,3)": ["1.500", "-0.001", "9" * 35 + ".999", "1" + "0" * 25],
    "decimal(30,0)": ["9" * 30, "7"],
    "str": ["", " ", "NA", "007", "b64:_w", 'a,"b"\r\n', "a\0b", "NaN", '="1"', "\r"],
    "bytes": ["", "_wA", "YQ"], "date": ["0001-01-01", "9999-12-31", "+10000-01-01"],
    "time": ["1969-12-31T23:59:59.999999Z", "2026-07-01T00:00:00Z", "-0001-01-01T00:00:00Z"],
    "time_ns": ["2026-07-01T00:00:00.000000001Z"], "time_of_day": ["00:00:00", "23:59:59.000001"],
    "local_time": ["2026-07-01T00:00:00", "+10000-01-01T01:30:00"],
    "local_time_ns": ["2026-07-01T01:30:00.000000001"],
    "f4[2]": [[0.1, "NaN"]], "list[str]": [[], ["", None, "\\'", "None"]], "list[bytes]": [["_w"]],
    "list[json]": [[{"a": 1}, "1"], ["1", 1.0]], "list[duration]": [["-PT1.5S"]],
    "duration": ["PT0.000001S", "PT90S"], "json": [{"a": [1]}, "x", "", "1", 1, True],
    "duration_ns": ["-PT1.5S", "PT0S", "PT9000000000.000000001S"],
    "struct[b64:str]": [{"b64": "_w"}, {}], "map[date,list[i1]]": [{}, {"2026-07-01": [None]}],
    CHAT: [[], [TURN, None, {}]]}


def fill(site, table, values, formats=FORMATS):
    """Creates a table with these types and values, and an empty one for each format."""
    columns = ",".join(f"c{at}:{kind}" for at, (kind, _) in enumerate(values))
    values = [some for _, some in values]
    for name in (table, *(table + form for form in formats)):
        site.run("collection", "s", name, "--key", "id:i8", "--columns", columns)
    site.run("txn", "s", data="".join(json.dumps({
        "op": "put", "collection": table, "key": str(row),
        "value": {f"c{at}": some[row] for at, some in enumerate(values) if row < len(some)}
    }) + "\n" for row in range(1 + max(map(len, values)))))


def cells(site, table):
    return {(key, name, repr(value)) for key, row in site.rows(table)
            for name, value in row.items()}


def load(site, table, form, data, *options):
    return site.node.run("import", "s", table, "-", "--format", form, *options, data=data).err


def round_trips(site):
    equal = site.checks.equal
    fill(site, "t", VALUES.items())
    for form in FORMATS:
        result = site.run("sql", "s", "SELECT * FROM t", "--format", form).raw
        said = load(site, "t" + form, form, result)
        equal((said, cells(site, "t") ^ cells(site, "t" + form)), ("", set()), f"all in {form}")
    for form, data in (("json", result), ("jsonl", site.run("export", "s", "t").raw)):
        said = load(site, "new" + form, form, data, "--key", "id")
        equal((said, cells(site, "t") ^ cells(site, "new" + form)), ("", set()), "stated types")
    fill(site, "docs", [("json", [1])])
    equal(load(site, "docs", "jsonl", '{"id":1,"c0":"1"}\n{"id":2,"c0":"one"}'), "",
          "strings that are meant")
    site.run("collection", "s", "loose", "--type", "register")
    load(site, "loose", "jsonl", '{"key":"a","value":{"ok":true,"any":true}}\n'
                                 '{"key":"b","value":{"ok":false,"any":1}}')
    equal(site.run("sql", "s", "SELECT ok FROM loose", "--format", "csv").raw,
          b"ok\r\ntrue\r\nfalse\r\n", "booleans without a declared column")
    site.fails("booleans and numbers", "sql", "s", "SELECT any FROM loose", "--format", "jsonl")


def texts(site, table):
    return {row[0] for row in site.run("sql", "s", f"DESCRIBE {table}", "--json").one()["rows"]
            if row[-1] == "str"}


def new_tables(site):
    """A new table gets the values of each column back, unless the load names a better format."""
    same = {"str": [["1,234"], ["1,234.5", "NA"], ["[1,2]"], ['["a"] ', "[] "], ["7 \t", "x"],
                    ["2026-07-01"], ["PT1S"], ["007"], ["true"], ["", None], ["NaN"], ["NA"]],
            "f8": [["NaN"], [1e22]],
            "decimal(9,2)": [["1.50", "0.05"]], "decimal(30,0)": [["9" * 30]],
            "list[str]": [[["NaN"]]], "list[list[bool]]": [[[[True]], []]],
            "struct[a:i8,never:i8]": [[{"a": 1, "never": None}]],
            "struct[a:i8,b:list[str]]": [[{"a": 1, "b": ["2026-07-01"]}]]}
    hidden = ("date", "time", "local_time", "list[bytes]", "list[json]", "list[duration]", "json",
              "struct[b64:str]", "map[date,list[i1]]", CHAT)
    columns = [(kind, some) for kind, all_ in same.items() for some in all_]
    columns += [(kind, some) for kind, some in VALUES.items() if kind not in hidden]
    tables = [columns, *([(kind, VALUES[kind])] for kind in hidden)]
    for at, table in enumerate(tables):
        fill(site, f"n{at}", table, formats=())
        query = ("sql", "s", f"SELECT * FROM n{at}")
        for way, (writer, form) in enumerate((
                (query, "jsonl"), (query, "csv"), (("export", "s", f"n{at}"), "csv"))):
            data = site.run(*writer, "--format", form).raw
            said = load(site, f"n{at}_{way}", form, data, "--key", "id")
            if at > 0 and form == "csv":
                site.checks.that("--format jsonl" in said, f"{table[0][0]} in CSV", said)
            else:
                wanted = cells(site, f"n{at}")
                if writer is query and form == "csv":  # A query shows all digits of a large f4.
                    wanted = {(*place, text.replace("3e+38", "3.0000000054977558e+38"))
                              for *place, text in wanted}
                site.checks.equal(said or wanted ^ cells(site, f"n{at}_{way}"), set(),
                                  f"table {at} from {writer[0]} as {form}")
                site.checks.equal(texts(site, f"n{at}_{way}"), texts(site, f"n{at}"), "text")
    for query, first in (("SELECT 1 AS id, 1.50 AS p, 'x' AS t", 'id,"p",t\r\n1,1.50,x\r\n'),
                         ("SELECT 1.50 AS p", '"p"\r\n1.50\r\n')):
        site.checks.equal(site.run("sql", "s", query, "--format", "csv").raw.decode(), first, query)
    site.fails("--format jsonl", "sql", "s", "SELECT '1,234' AS a", "--format", "csv")
    mixed = site.run("sql", "s", "SELECT 1 AS id, 7 AS c UNION ALL SELECT 2, 'x'",
                     "--format", "csv")
    site.checks.that("CSV cannot show" in load(site, "mixed", "csv", mixed.raw, "--key", "id"),
                     "numbers among text", mixed.raw)
    site.fails("compares text with a number", "sql", "s",
               "SELECT key FROM loose WHERE any IN (7, '1')")
    fill(site, "halves", [("str", ["0.50"])], formats=())
    site.fails("whether to round", "sql", "s", "SELECT 1 FROM halves WHERE c0 = id")
    site.run("collection", "s", "untyped", "--columns", "n:i8")
    site.run("put", "s", "untyped", "7", '{"n":1}')
    load(site, "keyed", "csv", site.run("export", "s", "untyped", "--format", "csv").raw,
         "--key", "key")
    site.checks.equal(site.run("sql", "s", "SELECT * FROM keyed", "--json").one()["rows"],
                      [["7", 1]], "a text key that resembles a number")


def unmarked_numbers(site):
    """Numbers in a key, and decimals under a name that has no mark, are kept or refused."""
    for at, (key, rows, is_refused) in enumerate((
            ("f8", [("-Infinity", "1"), (2.5, "1"), (10.25, "1")], False),
            ("f8", [(1e22, "1")], False), ("decimal(4,2)", [("1.10", "1")], False),
            ("i8", [(1, "0.5"), (2, "0.10000000000000001")], True),
            ("i8", [(1, "0.10000000000000001"), (2, "0.10000000000000002001")], False),
            ("i8", [(1, "0.1"), (2, "1234.56")], False))):
        name = f"u{at}"
        site.run("collection", "s", name, "--key", f"id:{key}", "--columns", "é:decimal(30,20)")
        load(site, name, "jsonl", "".join(json.dumps({"id": id_, "é": number}) + "\n"
                                          for id_, number in rows))
        before = site.rows(name)
        for way, writer in enumerate((("export", "s", name),
                                      ("sql", "s", f"SELECT * FROM {name}"))):
            data = site.run(*writer, "--format", "csv").raw
            said = load(site, f"{name}_{way}", "csv", data, "--key", "id")
            if is_refused:
                site.checks.that("CSV cannot show" in said, f"{rows} from {writer[0]}", said)
            else:
                site.checks.equal(said or [(id_, Decimal(str(row["é"])))
                                           for id_, row in site.rows(f"{name}_{way}")],
                                  [(id_, Decimal(row["é"])) for id_, row in before], data)
            site.checks.equal((load(site, name, "csv", data), site.rows(name), len(before)),
                              ("", before, len(rows)), "the table itself takes the file")


def chosen_keys(site):
    """Any column of a result can be chosen as the key. It keeps its values, or is refused."""
    def column(query):
        rows = site.run("sql", "s", query, "--json").one()["rows"]
        return sorted(repr(row[0]) for row in rows)

    kept = [("f8", [0.1, 2.0, -10.25, 0.1 + 0.2]), ("f8", [1e22, 1.5]), ("f8", [1e-7, 1.234]),
            ("f8", ["-Infinity", 1.5]), ("f4", [0.5, 10.0]), ("decimal(9,2)", ["1.50", "10.05"]),
            ("str", ["1.5", "2.5"]), ("str", ["1.10", "2.50"]), ("str", ["[1]", "[2]"]),
            *((kind, VALUES[kind]) for kind in ("bool", "i8", "time_ns", "time_of_day",
                                                "duration", "local_time_ns")),
            ("date", ["2026-07-01"]), ("bytes", ["_wA", "YQ"])]
    refused = [("list[i8]", [[1, 2], [3]]), ("list[str]", [["a"]]), ("json", [1, "1"]),
               ("struct[a:i8]", [{"a": 1}]), ("f8", ["NaN", 1.5])]
    fill(site, "k", kept + refused, formats=())
    for at, (kind, values) in enumerate(kept + refused):
        ways = [("csv", "c", ", id", ()), ("jsonl", "c", ", id", ())]
        if kind.startswith(("f8", "decimal")):
            ways += [("csv", "c", "", ()), ("csv", "a b", ", id", ()),
                     ("csv", "c", ", 0.5 AS d", ()),
                     ("csv", "c", ", id", ("--separator", ";", "--decimal", ","))]
        for way, (form, name, others, options) in enumerate(ways):
            query = f'SELECT c{at} AS "{name}"{others} FROM k WHERE c{at} IS NOT NULL'
            data = site.run("sql", "s", query, "--format", form, *options).raw
            said = load(site, f"k{at}_{way}", form, data, "--key", name, *options)
            if at < len(kept) or not said:
                site.checks.equal(said or column(f'SELECT "{name}" FROM k{at}_{way}'),
                                  column(query), f"{values} as a key: {data}")
    load(site, "numbers", "csv", site.run("sql", "s", "SELECT value AS c FROM json_each('[1,2.5]')",
                                          "--format", "csv").raw, "--key", "c")
    site.checks.equal(column("SELECT c FROM numbers"), ["1.0", "2.5"], "integers among floats")
    site.checks.that("last zero" in load(site, "numbers", "csv", "c\n2.50\n"), "a possible id")
    site.checks.equal(load(site, "numbers", "csv", "c\n2.50\n", "--decimal", "."), "", "a number")


def foreign(site):
    """Files of other programs, and the types that their column c gets."""
    for at, (form, data, wanted) in enumerate((
            ("json", '[{"id":1,"c":NaN},{"id":2,"c":-Infinity}]', "f8"),
            ("json", '{"columns":["id","c"],"index":[0,1],"data":[[1,true],[2,null]]}', "bool"),
            ("json", '{"columns":["id","c"],"rows":[{"id":1,"c":7}]}', "i8"),
            ("jsonl", '{"id":1,"c":Infinity}\n{"id":2,"c":1}', "f8"),
            ("jsonl", '{"id":1,"c":"NaN"}\n{"id":2,"c":1}', "f8"),
            ("jsonl", '{"id":1,"c":{"a":["NaN",1],"b":"NaN"}}', "struct[a:list[f8],b:str]"),
            ("jsonl", '{"id":1,"c":"NaN"}\n{"id":2,"c":"2026-07-01"}', "str"),
            ("jsonl", '{"id":1,"c":{"b64":"YQ"}}\n{"id":2,"c":{"b64":"Y"}}', "struct[b64:str]"),
            ("csv", 'id,c\n1,"7"\n2,8\n', "str"), ("csv", '"id","c"\n1,"7"\n', "i8"),
            ("csv", 'id,c,city\n"1","7","Oslo"\n', "i8"), ("csv", 'id,c\n1,"1,234.5"\n', "f8"),
            ("csv", 'id,"c d"\n1,"1,234.5"\n', "f8"), ("csv", '"id","c",2026\n1,0.5,2\n', "f8"),
            ("csv", 'id,c\n1,"[""a""]"\n', "str"), ("csv", 'id,c\n1,"[""a""] "\n2,b\n', "str"),
            ("csv", "id,c\n1,12:30:00\n2,25:00:00\n", "str"), ("csv", "id,c\n1,12:30\n", "str"),
            ("csv", "id,c\n1,b64:YQ\n2, b64:YQ\n", "str"), ("csv", "id,c\n1,PT1H\n", "str"))):
        load(site, f"f{at}", form, data, "--key", "id")
        site.checks.equal(site.run("sql", "s", f"DESCRIBE f{at}", "--json").one()["rows"][1][-1],
                          wanted, data)
    for at, keys in enumerate((["1.10", "2.5"], ["1.23457E+11", "7"], ["1", "1.1"],
                               ["2301.10000", "2301.12345"])):
        load(site, f"ids{at}", "csv", "\n".join(["id", *keys]), "--key", "id")
        site.checks.equal([key for key, _ in site.rows(f"ids{at}")], keys, "ids stay text")
    for says, data in (
            ("one value for each", '{"columns":["id","c"],"rows":[[1,2],[2]]}'),
            ("name twice", '{"columns":["id","c","c"],"rows":[[1,2,3]]}'),
            ("array of at most", '{"columns":["id",7],"rows":[[1,2]]}'),
            ("column 'c'", '{"columns":["id","c"],"types":{"c":"what"},"rows":[[1,2]]}'),
            ("another JSON type", '[{"id":1,"c":true},{"id":2,"c":"NaN"}]')):
        site.fails(says, "import", "s", "bad", "-", "--format", "json", "--key", "id", data=data)


def nested(site, api):
    equal = site.checks.equal
    api.put(f"{C}/chats?key=at:local_time&columns=" + quote(f"turns:{CHAT},utc:time"))
    row = {"turns": [TURN], "utc": TURN["sent"]}
    for at in ("2026-07-01T01:30", "2026-07-02"):
        api.put(f"{C}/chats/keys/{at}", json.dumps(row), JSON)
    equal(api.get(f"{C}/chats/keys/2026-07-02T00:00").json()["value"], row, "a row over HTTP")
    api.expect(400, "GET", f"{C}/chats/keys/2026-07-02T00:00Z")
    for query, rows in {
            "SELECT at, turns ->> '$[0].scores.x' FROM chats WHERE at < '2026-07-01T02:00'":
                [["2026-07-01T01:30:00", 0.1]],
            "SELECT t.value ->> 'role', count(*) FROM chats, json_each(turns) t GROUP BY 1":
                [["user", 2]],
            "SELECT turns, utc, json_array(at > '2026-01-01'), utc - utc FROM chats LIMIT 1":
                [[[TURN], TURN["sent"], [True], "PT0S"]],
            "SELECT date(at) FROM chats WHERE at = '2026-07-02'": [["2026-07-02"]],
            "SELECT count(*) FROM chats WHERE datetime(at, '-2 hours') > utc": [[1]],
            "SELECT stored_type FROM information_schema.columns WHERE column_name = 'turns'":
                [[CHAT]]}.items():
        answer = site.run("sql", "s", query, "--json")
        equal((answer.one()["rows"], answer.err), (rows, ""), query)
        equal(api.expect(200, "POST", S + "/sql", query).json()["rows"], rows, "over HTTP")
    for other in ("utc", "'2026-07-01T02:00+02:00'"):
        site.fails("without a zone", "sql", "s", f"SELECT 1 FROM chats WHERE at > {other}")
    for says, line in (("remove the offset", "2026-07-03 01:00Z,[]"),
                       ("write it as JSON", "2026-07-03,[{'role': 'user'}]"),
                       ("rol", '2026-07-03,"[{""rol"":1}]"')):
        site.fails(says, "import", "s", "chats", "-", "--format", "csv", data=f"at,turns\n{line}\n")


def test(checks):
    with Place("sql-results") as place:
        api = Api(checks, place)
        site = Site(checks, api.node)
        round_trips(site)
        new_tables(site)
        unmarked_numbers(site)
        chosen_keys(site)
        foreign(site)
        nested(site, api)


if __name__ == "__main__":
    main(test)
