#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""SQL and HTTP read nested values and local times, and every result loads back into its column."""

import json

from http_support import JSON, Api, C, S, quote
from support import Place, main
from test_typed_rows import Site

CHAT = "list[struct[role:str,content:str,image:bytes,sent:time,scores:map[str,f4],extra:json]]"
TURN = {"role": "user", "content": '"a"\r\n', "image": "_w", "sent": "2026-07-01T00:00:00Z",
        "scores": {"": "NaN", "x": 0.1}, "extra": {"a": "1"}}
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
    "struct[b64:str]": [{"b64": "_w"}, {}], "map[date,list[i1]]": [{}, {"2026-07-01": [None]}],
    CHAT: [[], [TURN, None, {}]]}


def fill(site, table, values):
    """Creates a table with these values, and an empty one for each format."""
    columns = ",".join(f"c{at}:{kind}" for at, kind in enumerate(values))
    for name in (table, table + "csv", table + "jsonl"):
        site.run("collection", "s", name, "--key", "id:i8", "--columns", columns)
    site.run("txn", "s", data="".join(json.dumps({
        "op": "put", "collection": table, "key": str(row),
        "value": {f"c{at}": some[row] for at, some in enumerate(values.values()) if row < len(some)}
    }) + "\n" for row in range(1 + max(map(len, values.values())))))


def load_back(site, table, form, columns="*"):
    """Returns the messages of the import, and the cells that differ afterwards."""
    result = site.run("sql", "s", f"SELECT {columns} FROM {table}", "--format", form).raw
    said = site.node.run("import", "s", table + form, "-", "--format", form, data=result).err
    before, after = ({(key, name, repr(value)) for key, row in site.rows(one)
                      for name, value in row.items()} for one in (table, table + form))
    return said, before ^ after


def round_trips(site):
    equal, that = site.checks.equal, site.checks.that
    fill(site, "t", VALUES)
    fill(site, "docs", {"json": [{"a": [1]}, "x", "", "1", 1, True]})
    fill(site, "spans", {"duration_ns": ["-PT1.5S", "PT0S", "PT9000000000.000000001S"]})
    for form in ("csv", "jsonl"):
        equal(load_back(site, "t", form), ("", set()), f"every type in {form}")
        that("has no unit" in load_back(site, "spans", form)[0], "a unit is not guessed")
        equal(load_back(site, "spans", form, """id, "c0:text" || 's' AS c0"""), ("", set()),
              "the remedy for durations")
        equal(load_back(site, "docs", form), ("", set()), f"JSON in {form}")
    exported = site.run("export", "s", "docsjsonl").raw
    for rows in (exported, '{"id":1,"c0":"1"}\n{"id":2,"c0":"one"}'):
        equal(site.run("import", "s", "docs", "-", "--format", "jsonl", data=rows).err, "",
              "strings that are meant")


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
                [["2026-07-01 01:30:00", 0.1]],
            "SELECT t.value ->> 'role', count(*) FROM chats, json_each(turns) t GROUP BY 1":
                [["user", 2]],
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
        nested(site, api)


if __name__ == "__main__":
    main(test)
