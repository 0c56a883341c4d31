#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""'meshnode sql' and its route read every kind of collection and type exactly, show what other
reads show, touch no file, and end with an error at their limits."""

import json
import os
import shlex
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

from console_guide import run_guide
from http_support import Api, C, S
from support import Place, converged, main, until

COUNT = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "


def outcome(reply):
    return reply.status, reply.body, reply.headers.get("Meshsync-Warning", "")


class Sql(Api):
    def do(self, line, data=None):
        answer = self.node.run(*shlex.split(line), data=data)
        assert answer.code == 0, (line, answer)
        return answer.out

    def table(self, name, options, rows):
        self.do(f"collection s {name} {options}")
        self.do(f"import s {name} - --format jsonl", "".join(json.dumps(r) + "\n" for r in rows))

    def post(self, query, options="", **more):
        return self.ask("POST", S + "/sql" + options, query.encode(), **more)

    def gives(self, query, *rows, options=""):
        reply = self.post(query, options)
        got = json.loads(reply.body, parse_float=Decimal)
        self.checks.equal(got.get("rows", got), list(rows), query[:200])
        oracle = self.post(query, options + ("&" if options else "?") + "row-by-row")
        self.checks.equal(outcome(oracle), outcome(reply), "row by row: " + query[:200])
        return reply

    def judges(self, query, words, *params):
        """The query must fail with these words, or with None succeed. It never warns."""
        reply = self.post(json.dumps({"query": query, "params": params}))
        self.checks.that("Meshsync-Warning" not in reply.headers and (
            reply.status == 400 and words in reply.json()["error"]["message"] if words
            else reply.status == 200), query[:200], reply)

    def fails(self, query, words, status=400, options=""):
        reply = self.post(query, options)
        self.checks.that(reply.status == status and words in reply.json()["error"]["message"],
                         query[:200], reply)


def collections(sql):
    sql.fill()
    sql.gives("SELECT * FROM c", ["k", 5])
    sql.gives("SELECT * FROM E", ["k", "x"])
    sql.gives("SELECT * FROM m", ["k", "a.b", 1])
    sql.gives("SELECT key, value ->> 'size' FROM r", ["k", 256])
    sql.checks.equal(sql.gives("SELECT * FROM t").json()["columns"],
                     ["site", "day", "x", "label"], "an empty table has columns")
    for name in ("docs", "Twin", "twin", "a.b"):
        sql.put(f"{C}/{name}?type=register")
    sql.txn(200, *({"op": "put", "collection": name, "key": key, "value": value}
                   for name, key, value in (
        ("docs", "a", {"n": 1}), ("docs", "b", {"n": "2", "rare": {"x": 3}}),
        ("docs", "c", {"n": 3}), ("Twin", "k", {"a": 1, "A": 2, "key": 3}),
        ("twin", {"b64": "_w"}, "binary"), ("a.b", "k", 1))))
    sql.gives("SELECT * FROM docs", ["a", 1, None], ["b", "2", {"x": 3}], ["c", 3, None])
    sql.gives("SELECT rare ->> 'x', value ->> 'n' FROM docs WHERE key = 'b'", [3, "2"])
    sql.fails("SELECT key FROM docs WHERE n > 5", "text with a number")
    sql.gives("SELECT key FROM docs WHERE CAST(n AS REAL) > 1", ["b"], ["c"])
    sql.checks.equal(sql.do("sql s 'SELECT rare FROM docs ORDER BY key DESC' --format jsonl"),
                     '{"rare":null,"meshsync.types":{"rare":"json"}}\n'
                     '{"rare":{"x":3}}\n{"rare":null}\n', "JSON stays JSON")
    sql.gives('SELECT key, "a:2", "A:3", "key:4" FROM Twin', ["k", 1, 2, 3])
    sql.gives("SELECT * FROM twin WHERE key > 'z'", [{"b64": "_w"}, "binary"])
    sql.gives('SELECT value FROM "a.b"', [1])
    sql.table("main.c", "--type register", [{"key": "k", "value": 6}])
    sql.gives('SELECT main.c.value, b.key FROM main.c, "main.c" b, MAIN."a.b"', [5, "k"])
    sql.fails("SELECT * FROM main.absent", "no such table: absent", 404)
    sql.fails("SELECT * FROM a.b", "quotes")
    sql.fails("SELECT a FROM Twin", "no such column: a")
    sql.fails("SELECT * FROM twin, Twin", "cannot tell")
    sql.fails("SELECT * FROM nothing_here", "nothing_here", 404)
    for query in ("SELECT lable FROM t", 'SELECT "lable" FROM t', 'SELECT 1 FROM t WHERE "lable"'):
        sql.fails(query, "lable")


def types(sql):
    """Each list ascends."""
    big = "12345678901234567890.12"
    for number, (kind, stored, shown) in enumerate((
            ("bool", [False, True], [0, 1]),
            ("u8", [9, 2 ** 63, 2 ** 64 - 2, 2 ** 64 - 1], None),
            ("f4", ["-Infinity", 0.1, "Infinity", "NaN"],
             ["-Infinity", Decimal("0.1"), "Infinity", "NaN"]),
            ("decimal(38,2)", ["-10", "-9", "9.5", big], [-10, -9, 9.5, Decimal(big)]),
            ("time_ns", ["1969-12-31T23:59:59.5Z", "2024-01-02", "2024-01-02T00:00:00.000000001Z"],
             ["1969-12-31T23:59:59.500Z", "2024-01-02T00:00:00Z",
              "2024-01-02T00:00:00.000000001Z"]),
            ("date", ["0001-01-01", "2024-01-02", "+10000-01-01"], None),
            ("time_of_day", ["09:30:00", "12:00:00.250"], None),
            ("duration", ["-PT1.5S", "PT9S", "PT1M"], ["-PT1.5S", "PT9S", "PT60S"]),
            ("f4[2]", [[0.1, 2]], [[Decimal("0.1"), 2]]), ("list[str]", [["a", None]], None),
            ("json", [{"a": [1]}], None), ("str", ["", "a\0b"], None),
            ("bytes", ["_w"], [{"b64": "_w"}]))):
        sql.table(f"v{number}", f"--key id:i8 --columns v:{kind}",
                  [{"id": -i, "v": value} for i, value in enumerate(stored)])
        sql.gives(f"SELECT v FROM v{number} ORDER BY {'id' if '[' in kind else 1}",
                  *([value] for value in shown or stored))
    for table in ("v1", "v3"):
        for query in ("SELECT avg(v) FROM {}", "SELECT v FROM {} WHERE v > 0",
                      "SELECT v AS w FROM {} WHERE w > 0",
                      "SELECT v + 1, v FROM (SELECT v FROM {})",
                      "WITH w AS (SELECT v FROM {}) SELECT v FROM w WHERE v > 0"):
            sql.fails(query.format(table), '"v:text"')
    sql.gives(f"SELECT id FROM v1 WHERE \"v:text\" > '{2 ** 64 - 2}'", [-3])
    sql.gives("SELECT id FROM v2 WHERE \"v:text\" <> 'NaN' AND v = 0.1", [-1])
    sql.gives('SELECT sum(v), min(v) / 4 FROM v3 WHERE "v:text" < 10', [-9.5, -2.5])
    for time in ("2024-01-02", "2024-01-02T00:00:00Z", "2024-01-02 01:00+01:00"):
        sql.gives(f"SELECT id, strftime('%Y', v) FROM v4 WHERE v = '{time}'", [-1, "2024"])
    sql.fails("SELECT * FROM v5 WHERE v > 2024-01-01", "compares a date with a number")
    sql.fails("SELECT max(coalesce(v, v)) FROM v5", "COLLATE time")
    sql.gives("SELECT max(coalesce(v, v) COLLATE time) FROM v5", ["+10000-01-01"])
    sql.gives('SELECT sum(CAST("v:text" AS DECIMAL(38,2))) FROM v3',
              [Decimal(big) - Decimal("9.5")])
    sql.gives("SELECT id FROM v6 WHERE v <= '09:30'", [0])
    sql.gives("SELECT sum(v) FROM v7 WHERE v > 0", ["PT69S"])
    sql.gives("SELECT sum(value) FROM v8, json_each(v)", [Decimal("2.1")])
    days = [f"2024-01-{day:02}" for day in range(1, 31)]
    sql.table("days", "--key day:date --columns at:time", [{"day": d, "at": d} for d in days])
    sql.fails("SELECT day FROM days WHERE day < '2024-01-02 12:00'", "AS TIMESTAMP")
    sql.gives("SELECT day FROM days WHERE day < CAST('2024-01-02 12:00' AS TIMESTAMP) "
              "ORDER BY day DESC", [days[1]], [days[0]])
    for other in ("days", "(SELECT DISTINCT * FROM days)"):
        for on in ("a.day = b.at", "a.at = b.day"):
            sql.gives(f"SELECT count(b.at) FROM days a LEFT JOIN {other} b ON {on}", [30])


def mistaken_types(sql):
    sql.put(f"{C}/raw?type=register")
    sql.txn(200, *({"op": "put", "collection": "raw", "key": n,
                    "value": {"n": n, "gap": gap, "at": "2024-01-02T06:00:00Z"}}
                   for n, gap in (("9", "1"), ("10", "NA"))))
    sql.table("typed", "--key id:i8 --columns n:i8,s:str,at:time",
              [{"id": n, "n": n, "s": str(n), "at": "2024-01-02"} for n in (9, 10)])
    for query in ("SELECT 1 FROM {} WHERE n <> 9", "SELECT 1 FROM {} WHERE n IN (1, 9)",
                  "SELECT 1 FROM {} WHERE n NOT IN (1, 2, 3, 9)", "SELECT sum(n > 9) FROM {}",
                  "SELECT CASE n WHEN 9 THEN 1 END FROM {}", "SELECT 1 FROM {} WHERE n > ?",
                  "SELECT 1 FROM {} WHERE n IN (?, 2, 3)", "SELECT 1 FROM {} WHERE n < 2 * ?",
                  "SELECT 1 FROM {} WHERE coalesce(n, 0) > 9",
                  "SELECT 1 FROM {} a JOIN c ON a.n = c.value",
                  "SELECT 1 FROM {} WHERE n IN (SELECT value FROM c)",
                  "SELECT 1 FROM {0} WHERE n > (SELECT avg(n) FROM {0})",
                  "SELECT n FROM {} GROUP BY n HAVING n > count(*)",
                  "WITH w AS MATERIALIZED (SELECT n FROM {}) SELECT n > 9 FROM w"):
        for table, words in (("raw", "text with a number"), ("typed", None)):
            sql.judges(query.format(table), words, *[9] * query.count("?"))
    for query in ("SELECT max({}) FROM raw", "SELECT 1 FROM raw ORDER BY {}",
                  "SELECT 1 FROM raw ORDER BY {} DESC LIMIT 1", "SELECT {} > '5' FROM raw"):
        sql.judges(query.format("n"), "orders numbers as text")
        for text in ("CAST(n AS TEXT)", "key"):
            sql.judges(query.format(text), None)
    for condition, words in (("s > 9", "text with a number"), ("n = 'NA'", "'NA' as a number")):
        sql.judges(f"SELECT 1 FROM typed WHERE {condition}", words)
    sql.gives("SELECT strftime('%Y', at) = 2024, '0' || s = 9 FROM typed", [1, 1], [1, 0])
    sql.judges("""SELECT '{"a":true}' ->> 'a' = 'true'""", "text with a number")
    sql.judges("SELECT 1 FROM c WHERE value = ?", "text with a number", "5")
    sql.judges("SELECT 1 FROM typed WHERE s = ?", "bytes", {"b64": "OQ"})
    sql.judges("SELECT 1 FROM raw WHERE at < '2024-01-02 12:00'", "two formats")
    sql.judges("SELECT avg(gap) FROM raw", "'NA' as a number")
    for query in ("SELECT avg(gap) FROM raw WHERE gap <> 'NA'", "SELECT DISTINCT n FROM docs",
                  "SELECT 1 FROM raw WHERE CAST(n AS REAL) > 9", "SELECT n FROM raw GROUP BY n",
                  "SELECT 1 FROM raw JOIN typed USING (n)", "EXPLAIN SELECT 1",
                  "SELECT 1 FROM raw WHERE at < '2024-01-02 12:00' COLLATE time",
                  "SELECT 1 FROM typed WHERE s = 9 AND n > '1' AND at < '2025-01-01T00:00Z'",
                  "SELECT s IN (1, 2, 9), n IN ('1', '2', '9') FROM typed",
                  "SELECT 1 FROM typed WHERE id IN ('9', '10', '11')",
                  "SELECT lag(gap) OVER (PARTITION BY n ORDER BY at), ntile(2) OVER () FROM raw",
                  'SELECT 1 FROM v3 WHERE "v:text" < 10 ORDER BY "v:text"'):
        sql.judges(query, None)


def partial_values(sql):
    row = {"id": 1, "day": "2026-07-01", "at": "2026-07-01T10:00:00Z", "clock": "09:30:00",
           "v": [1, 2], "j": {"n": 1, "s": "3kg"}, "s": "12abc", "comma": "1,5", "b": "MTI",
           "end": " 12 ", "took": "PT90S"}
    sql.table("parts", "--key id:i8 --columns day:date,at:time,clock:time_of_day,v:f4[2],j:json,"
              "s:str,comma:str,b:bytes,end:str,took:duration", [row])
    values = {"day": "julianday", "at": "unixepoch", "date(at, '+0 days') || ''": "date(x",
              "clock": "time(x",
              "v": "->>", "(j ->> 's')": "substr", "s": "substr", "comma": "replace", "b": "hex",
              "end": None, "(j ->> 'n')": None, "strftime('%Y', at)": None,
              "unixepoch(day)": None, "nullif(s, '12abc')": None, "iif(id, 2, day)": None}
    for form in ("@ + 0.5", "2 * @", "-@", "~@", "abs(@)", "round(@, 1)", "sqrt(@)", "avg(@)",
                 "median(@)", "stddev(@) OVER ()", "CAST(@ AS REAL)", "CAST(@ AS INT)",
                 "count(*) * @", "first_value(@) OVER () / 2", "coalesce(NULL, @, 0) - 1",
                 "CASE WHEN id THEN @ ELSE 0 END + 1", "printf('%d', @)", "substr('a', @)",
                 "(WITH log(x) AS (SELECT @ UNION SELECT 1) SELECT sum(x) FROM log)"):
        for value, words in values.items():
            sql.judges(f"SELECT {form.replace('@', f'({value})')} FROM parts", words)
    for value, words in (
            ("1.5 & 1", "trunc(x)"), ("CAST(2.5 AS INT)", "trunc(x)"),
            ("CAST(s AS UUID)", "no such"),
            ("CAST(day AS VARCHAR(9))", None), ("NOT s", "condition"), ("NOT id", None),
            ("1.0 / 0", "nullif"), ("sqrt(-1)", "no value"), ("ln(0)", "no value"),
            (f"{2 ** 62} * 2", "overflow"), ("length(v)", "json_array_length"), ("v < v", "->>"),
            ("count(*) OVER (ORDER BY day RANGE 7 PRECEDING)", "julianday"),
            ("count(*) OVER (ORDER BY unixepoch(day) RANGE 7 * 86400 PRECEDING)", None),
            ("count(*) OVER (ORDER BY id RANGE BETWEEN 1 PRECEDING AND 1 FOLLOWING)", None),
            ("CAST('NaN' AS INT)", "isnan"), ("printf('%d', 'NaN')", "isnan"),
            ("printf('%d', 2.5)", "trunc(x)"), ("printf('%d')", "more values"),
            ("format('{}', id)", "not {}"), ("printf('%y', 1)", "'%y'"),
            ("printf('5%')", "cannot read"), ("hex(0.5)", "CAST"),
            ("date('NaN' / 1000, 'unixepoch')", "isnan"), ("date()", None),
            ("'NaN'" + " + id" * 300, None), ("id IN (1, 2) * day", "julianday"),
            ('(SELECT "id + 1" FROM (SELECT id + 1))', None)):
        sql.judges(f"SELECT {value} FROM parts", words)
    sql.judges("SELECT at AS d FROM parts WHERE d - ? > 0", "julianday", 1)
    sql.gives("SELECT 0.7 * 2 % 3, CAST('1e3' AS INT), round(1234.5, -2), 7 / 2, 1 / 0, upper('é')",
              [Decimal("1.4"), 1000, 1200, 3, None, "É"])
    sql.gives("SELECT at - day, day - '2026-06-01', day + 31, CAST(at AS DATE), at + took, "
              "took * 2, v ->> -1, json_object('j', j, 'b', id = 1) FROM parts",
              ["PT36000S", 30, "2026-08-01", "2026-07-01", "2026-07-01T10:01:30Z", "PT180S", 2,
               {"j": {"n": 1, "s": "3kg"}, "b": True}])
    sql.gives("SELECT v - v FROM v2 ORDER BY v", ["NaN"], [0], ["NaN"], ["NaN"])
    sql.gives("SELECT stddev(v) OVER (ORDER BY id ROWS 0 PRECEDING), var_pop(v) OVER (ORDER BY id "
              "ROWS 0 PRECEDING) FROM v2", *([None, v] for v in ("NaN", "NaN", 0, "NaN")))
    sql.fails("""SELECT ":cast"('1', 0, 0)""", "no such function")
    sql.fails("SELECT quantile_cont(id, 95) FROM parts", "0 to 1")
    sql.fails("SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY id) FROM parts", "(x, 0.5)")


def dialect(sql):
    for value, words in (
            ("date(s)", "time '12abc'"), ("DATE(at, '+1 day', '+1 week')", "modifier '+1 week'"),
            ("strftime(at, '%Y')", "format comes first"), ("strftime('%b', at)", "format '%b'"),
            ("time(1782900000)", "'unixepoch'"), ("datetime(1e15, 'unixepoch')", "milliseconds"),
            ("unixepoch(1782900000, 'unixepoch', s)", "modifier"), ("date(2026)", "4714 BC"),
            ("avg(julianday(date(s)))", "date() cannot read"),
            ("date(NULL), date(at, NULL), date(2460000), time(id, 'unixepoch')", None),
            ("date(s) IS NULL, iif(date(s) NOTNULL, date(s), 0), strftime('%Y')", None),
            ("(WITH time(x) AS (SELECT 1) SELECT x FROM time)", None)):
        sql.judges(f"SELECT {value} FROM parts", words)
    sql.judges("SELECT date(s) FROM parts WHERE date(s) IS NOT NULL GROUP BY 1", None)
    for value, words in (("at + INTERVAL 1 DAY", "'+1 day'"), ("at - interval '1 day'", "'+1 day'"),
                         ("extract(year FROM at)", "strftime"), ("at::date", "AS DATE"),
                         ("date_trunc('month', at)", "start of month")):
        sql.fails(f"SELECT {value} FROM parts", words)


def read_differently(sql):
    """Syntax to which SQLite gives another meaning than DuckDB and PostgreSQL."""
    for query, words in (
            ("v[1] FROM parts", "->> 0"), ("day '2026-07-01' FROM parts", "AS name"),
            ("'a' || 1 + 2", "parentheses"), ("v ->> 0 + 1 FROM parts", "parentheses"),
            ("~1 + 1", "parentheses"), ("1 < 2 < 3", "parentheses"),
            ("1 = 1 IN (1)", "parentheses"),
            ("1 UNION SELECT 2 INTERSECT SELECT 2", "subquery"), ("'Ab' LIKE 'a%'", "lower(x)"),
            ("1 FROM c ANTI JOIN e USING (key)", "NOT EXISTS"),
            ("1 FROM c, e RIGHT JOIN m ON true", "CROSS JOIN"),
            ("(SELECT n FROM typed)", "several"),
            ("n, count(*) FROM typed", "n has several"), ("n - avg(n) FROM typed", "GROUP BY"),
            ("* FROM typed GROUP BY at", "GROUP BY"),
            ("at FROM typed GROUP BY 1 ORDER BY n", "n has"),
            ("j ->> 'n' + 1, 1 = 1 IS NULL, 'a*_' LIKE 'a*!_' ESCAPE '!' FROM parts", None),
            ("s, count(*), (SELECT at FROM typed) FROM typed GROUP BY id", None),
            ("n / 100 + count(*) AS x FROM typed GROUP BY n / 100 ORDER BY -x", None)):
        sql.judges("SELECT " + query, words)
    sql.gives("SELECT s, max(n) FROM typed", ["10", 10])
    sql.gives("SELECT * FROM (VALUES (NULL), (2), (1)) ORDER BY 1", [1], [2], [None])
    sql.gives("WITH RECURSIVE d(day, x) AS (SELECT '2026-02-28', 0 UNION ALL SELECT date(day, "
              "'+1 day'), x + 0.1 FROM d WHERE x < 0.3) SELECT max(day) - min(day), max(x) FROM d",
              [3, Decimal("0.3")])


def catalog(sql):
    sql.table("tables", "--key id:i8 --columns day:date", [{"id": 1}])
    names = [[json.loads(line)["name"]] for line in sql.do("collection list s --json").splitlines()]
    for query in ("SHOW TABLES;", ".tables", "\\dt", "SELECT DISTINCT table_name FROM "
                  "information_schema.tables JOIN information_schema.columns USING (table_name)"):
        sql.gives(query, *names)
    for query in ("DESCRIBE Tables", 'show columns from "tables"', "\\d tables", ".schema tables"):
        sql.gives(query, ["id", "INTEGER", "NO", "PRI", "i8"], ["day", "TEXT", "YES", None, "date"])
    sql.gives("PRAGMA table_info(c)", [0, "key", "TEXT", 1, None, 1],
              [1, "value", "ANY", 0, None, 0])
    sql.gives("SELECT name FROM pragma_table_info('docs')", ["key"], ["n"], ["rare"])
    sql.fails("SELECT * FROM information_schema.tables i, tables t", "ambiguous")
    sql.gives("SELECT name FROM sqlite_master WHERE type='table' ORDER BY name;", *names)
    sql.fails("DESCRIBE absent", "no such table", 404)
    sql.fails("DELETE FROM information_schema.tables", "read-only")


def sums(sql):
    prices = [Decimal(p) for p in ("0.1", "0.2", "1000000000.07", "-1000000000", "19.99")]
    sql.table("sales", "--key id:i8 --columns price:decimal(38,18),large:decimal(38,2)",
              [{"id": i, "price": str(p), "large": "9999999999999.99"}
               for i, p in enumerate(prices)])
    sql.gives("SELECT sum(price), total(price), avg(price) FROM sales",
              [sum(prices), sum(prices), sum(prices) / 5])
    sql.gives("SELECT sum(price) OVER (ORDER BY id ROWS 1 PRECEDING) FROM sales",
              *([a + b] for a, b in zip([0, *prices], prices)))
    sql.gives("SELECT sum(price), total(price), avg(price) FROM sales WHERE 0", [None, 0, None])
    sql.gives("SELECT sum(1e999), sum(-1e308), sum(DISTINCT id / 2) FROM sales",
              ["Infinity", "-Infinity", 3])
    sql.fails(f"SELECT sum({2 ** 62}) FROM sales", "overflow")
    sql.judges("SELECT sum(price), max(CAST(price AS REAL) * 3) FROM sales", None)
    sql.gives("SELECT min(price * 3 = 0.3 OR id > 0), sum(price) - 1 FROM sales",
              [1, sum(prices) - 1])
    sql.gives("SELECT sum(large * 0.123 + id) AS s FROM sales GROUP BY id < 2 ORDER BY s DESC",
              [Decimal("3690000000008.99631")], [Decimal("2460000000000.99754")])


def formats(sql):
    sql.checks.equal(sql.do("sql s 'SELECT NULL AS a' --format csv"), 'a\r\n""\r\n',
                     "no row is a blank line")
    query = "SELECT '東京' AS a, 1.5 AS n, NULL AS z UNION ALL SELECT '=1' || char(10), 10, x'ff'"
    for options, wanted in (
            ("", "a       n  z\n----  ---  -----\n東京  1.5  NULL\n=1\\n   10  x'ff'\n(2 rows)\n"),
            ("--format csv", 'a,"n",z\r\n東京,1.5,\r\n"=1\n",10.0,b64:_w\r\n'),
            ("--format jsonl", '{"a":"東京","n":1.5,"z":null,'
                               '"meshsync.types":{"n":"decimal(38,1)"}}\n'
                               '{"a":"=1\\n","n":10,"z":{"b64":"_w"}}\n')):
        sql.checks.equal(sql.do(f"sql s - {options}", query), wanted, options)
    sql.checks.that("AS" in sql.node.run("sql", "s", "SELECT 1, 1", "--format", "jsonl").err,
                    "an object cannot repeat a name")
    sql.gives(json.dumps({"query": "SELECT $2, $1, $3, $4 ->> 1",
                          "params": ["'; --", 2 ** 63 - 1, {"b64": ""}, [1, 2]]}),
              [2 ** 63 - 1, "'; --", {"b64": ""}, 2])
    sql.fails("SELECT :site", ":site")
    sql.fails('{"query": "SELECT 1", "params": [1]}', "takes 0")
    sql.fails('{"query": "SELECT 1", "at": "k"}', "send {")
    sql.fails('{"query": "SELECT 1\\u0000 WHERE 0"}', "zero byte")


def read_only(sql):
    file = sql.place.path("copy.db")
    for query in (f"ATTACH '{file}' AS x", f"VACUUM INTO '{file}'", "PRAGMA temp_store = FILE",
                  "SELECT * FROM pragma_database_list", "DELETE FROM c", "CREATE TABLE x(a)", "",
                  "UPDATE c SET value = 1", "BEGIN", "SELECT 1; SELECT 2",
                  "SELECT 1; DROP TABLE c"):
        sql.fails(query, "one SELECT")
    sql.fails(f"SELECT load_extension('{file}')", "no such function")
    sql.fails("SELECT fts3_tokenizer('simple')", "no such function")
    sql.fails("SELECT * FROM sqlite_stmt", "no such table", 404)
    sql.fails("SELECT name FROM sqlite_master", "collection list")
    sql.gives("SELECT 1; -- a comment", [1])
    sql.checks.that(not os.path.exists(file), "no file is written")


def limits(sql):
    sql.fails(COUNT + "SELECT max(i) FROM n", "time limit", 504, "?timeout=50ms")
    sql.fails("SELECT 1", "at most", options="?timeout=1h")
    sql.fails("SELECT 1" + " " * 70000, "64 KiB", 413)
    sql.fails("SELECT zeroblob(1e8)", "16 MiB", 413)
    sql.fails(COUNT + "SELECT hex(zeroblob(5e5)) FROM n LIMIT 17", "result exceeds", 413)
    sql.fails("SELECT instr(hex(zeroblob(1e6)), hex(zeroblob(1e5)) || 1)", "too long")
    sql.gives("SELECT instr('abc', 'c'), replace('aa', 'a', 'b'), trim('xax', 'x'), trim(' a')",
              [3, "bb", "a", "a"])
    sql.fails("SELECT printf('%d%%%.*c', 1, 2e9, 'x')", "too long")
    sql.fails("SELECT length(format('%s%s', hex(zeroblob(5e6)), hex(zeroblob(5e6))))", "MiB", 413)
    sql.gives("SELECT printf('%.*f %d', 1, 2.25e9, 7), printf('%s', 1.50)",
              ["2250000000.0 7", "1.50"])
    for match, wild in (("LIKE", "%"), ("GLOB", "*")):
        sql.gives(f"SELECT hex(zeroblob(1e5)) {match} '0{wild}'", [1])
        sql.fails(f"SELECT hex(zeroblob(1e6)) {match} '{wild}{1:0200}'", "too long")
    sql.gives(COUNT.replace("n)", "n LIMIT 900)") +
              "SELECT i, 1 FROM n ORDER BY hex(zeroblob(5e3)) || (9999 - i)",
              *([i, 1] for i in range(900, 0, -1)))
    # A sort that spilled to a file would reach the time limit instead.
    for rest in ("", "ORDER BY -i"):
        answer = sql.node.run("sql", "s", f"{COUNT} SELECT hex(zeroblob(999)) FROM n {rest}",
                              "--memory", "20MB", "--format", "csv")
        sql.checks.that(answer.code == 2 and not answer.out and "memory limit" in answer.err,
                        "the memory limit", answer)
    query = "SELECT count(*) FROM days a JOIN days b USING (at), docs WHERE rare NOTNULL"
    outcomes = set()
    for size in range(1, 900, 30):
        answer = sql.node.run("sql", "s", query, "--memory", f"{size}kB", "--format", "csv")
        outcomes.add("limit" if "memory limit" in answer.err else answer.out + answer.err)
    sql.checks.equal(outcomes, {"limit", "count(*)\r\n30\r\n"}, "memory may run out anywhere")


def large(sql):
    """Quadratic plans would read 400 million rows each, and exceed the time limit."""
    count = 20000
    sql.table("big", "--key id:i8 --columns n:i8", [{"id": i, "n": -i} for i in range(count)])
    for rest in ("JOIN big b ON a.n = b.n", "WHERE EXISTS (SELECT 1 FROM big WHERE n = a.n)",
                 "WHERE n = (SELECT n FROM big WHERE id <= a.id ORDER BY id DESC LIMIT 1)"):
        sql.gives(f"SELECT count(*) FROM big a {rest}", [count])
    sql.put(C + "/c2?type=counter")
    both = [{"op": "incr", "collection": name, "key": "n", "delta": 1} for name in ("c", "c2")]
    sql.txn(200, *both)
    with ThreadPoolExecutor(6) as pool:
        replies = [pool.submit(sql.post, "SELECT (SELECT value FROM c WHERE key = 'n') + (SELECT "
                               "max(n) FROM big) - (SELECT value FROM c2)") for _ in range(6)]
        while not all(reply.done() for reply in replies):
            sql.txn(200, *both)
    sql.checks.equal([r.result().json().get("rows") for r in replies], [[[0]]] * 6, "one snapshot")


def tokens(sql):
    sql.do("space create other")
    sql.do("collection other hidden --columns salary:i8")
    token = sql.token("reader", "read", "--space", "s")
    sql.reload("audit_reads = yes")
    sql.checks.equal(sql.post("SELECT 'private' FROM c, e", token=token).status, 200, "a reader")
    sql.expect(403, "POST", "/v1/spaces/other/sql", "SELECT * FROM hidden", token=token)
    sql.checks.equal(sql.post("SELECT * FROM hidden", token=token).body,
                     sql.post("SELECT * FROM absent").body.replace(b"absent", b"hidden"),
                     "another space's table looks like a missing one")
    log = sql.do("audit log --kind read --json")
    sql.checks.that('"detail":"c e"' in log and "private" not in log, "tables are audited", log)
    with ThreadPoolExecutor() as pool:
        endless = pool.submit(sql.post, COUNT + "SELECT max(i) FROM n", "?timeout=300", token=token)
        sql.put(C + "/r/keys/meanwhile", "1")
        sql.do("token revoke reader")
        sql.checks.equal(endless.result().status, 401, "a revocation ends a query")


def hidden_rows(sql):
    sql.table("p", "--key id:i8 --columns n:i8", [{"id": i, "n": i} for i in range(5)])
    sql.do("tag s v1")
    lists = {query: sql.post(query).json()["rows"] for query in ("SHOW TABLES", ".schema")}
    other = Sql(sql.checks, sql.place, "b", sql.node.json("space", "invite", "s").one()["ticket"],
                [sql.node.address()])
    assert converged([sql.node, other.node], "s")
    other.node.stop()
    other.do("""put s p 0 '{"n": 10}'""")
    sql.do("""put s p 0 '{"n": 20}'""")
    other.do("""put s p 1 '{"n": -1}'""")
    sql.do("rules s p -", '{"properties": {"n": {"minimum": 0}}}')
    sql.do("""put s p 2 '{"n": 2}' --ttl 1s""")
    other.do("collection s clash --key id:i8 --columns n:i8")
    other.do("""put s clash 7 '{"n": 1}'""")
    sql.table("clash", "--key id:str --columns n:str", [{"id": "x", "n": "y"}])
    other.start(peers=[sql.node.address()])
    sql.do("erase s p 3")
    assert until(lambda: sql.node.run("get", "s", "p", "2").code == 1, 30)
    assert converged([sql.node, other.node], "s")
    winner = sql.get(C + "/p/keys/0").json()
    assert winner["conflict"]
    sql.judges("SELECT * FROM p", None)
    for site in (sql, other):
        for where in ("", "WHERE id IN (0, 1, 2, 3, 4)"):
            site.gives(f"SELECT * FROM p {where}", [0, winner["value"]["n"]], [4, 4])
        site.gives("SELECT * FROM clash WHERE id IN (7, 'x') ORDER BY CAST(id AS TEXT)", [7, 1],
                   ["x", "y"])
    other.node.stop()
    sql.checks.equal(other.node.json("sql", "s", "SELECT * FROM p").one(),
                     sql.post("SELECT * FROM p").json(), "without a running node")
    for name in ("p", "e", "m"):
        sql.do(f"collection s {name} --drop")
        sql.fails(f"SELECT * FROM {name}", "no such table", 404)
    for query, rows in lists.items():  # The library cannot list a dropped set.
        sql.gives(query, *(row for row in rows if row[0] != "e"), options="?at=v1")
    sql.gives("SELECT n FROM p", [0], [1], [2], [4], options="?at=v1")
    sql.gives("SELECT * FROM e JOIN m USING (key)", ["k", "x", "a.b", 1], options="?at=v1")
    sql.gives("SELECT * FROM clash", *sql.get(C + "/clash/keys?at=v1").lines(), options="?at=v1")


def abandoned(sql):
    def occupy():
        query = COUNT + "SELECT max(i) FROM n"
        clients = [sql.send(f"POST {S}/sql?timeout=300",
                            f"Content-Length: {len(query)}\r\n\r\n{query}") for _ in range(4)]
        assert until(lambda: sql.post("SELECT 1", "?timeout=50ms").status == 503, 60)
        return clients

    for client in occupy():
        client.close()
    sql.gives("SELECT 'a disconnect frees a turn'", ["a disconnect frees a turn"])
    clients = occupy()
    sql.checks.equal(sql.node.stop(), 0, "the node stops during queries")
    for client in clients:
        client.close()


def literals(sql):
    """SQLite alone reads 32.345167 and a few of the others as a neighbour."""
    numbers = [32.345167, *(round(n * 0.002311 + 0.000001, 6) for n in range(1, 19_800)),
               *(n / 7e300 for n in range(1, 201))]
    sql.table("places", "--key id:i8 --columns lat:f8",
              [{"id": at, "lat": number} for at, number in enumerate(numbers)])
    for first in range(0, len(numbers), 4000):
        listed = ",".join(map(repr, numbers[first:first + 4000]))
        sql.gives(f"SELECT count(*) FROM places WHERE lat IN ({listed})", [4000])
    sql.gives("SELECT /* ' */ -32.345167, '32.345167' AS \"it's\", 0x1e+1, .32345167E+2 -- '",
              [Decimal("-32.345167"), "32.345167", 31, Decimal("32.345167")])


def many_spaces(sql):
    def rows(query, **more):
        reply = sql.expect(200, "POST", "/v1/spaces/-/sql?spaces=d*", query, **more)
        return json.loads(reply.body).get("rows")

    checks = sql.checks
    for name, row in (("d0", ""), ("d1", '{"a": 1, "space": "d2"}'), ("d2", '{"b": 2, "a": 3}')):
        sql.do(f"space create {name}")
        sql.do(f"collection {name} c --type register")
        if row:
            sql.do(f"put {name} c k '{row}' --json-value")
    sql.do("collection d2 only --type counter")
    sql.reload("audit_reads = yes")
    checks.equal(rows("SELECT space, a, b FROM c"), [["d1", 1, None], ["d2", 3, 2]],
                 "columns match by name, and a row cannot claim another space")
    checks.equal(rows("SHOW TABLES"), [["c"], ["only"]], "each table once")
    checks.equal([row[0] for row in rows("DESCRIBE only")], ["key", "space", "value"], "columns")
    token = sql.token("one", "read", "--space", "d1")
    checks.equal(rows("SELECT space FROM c", token=token), [["d1"]], "a token's scope")
    checks.equal(rows("SHOW TABLES", token=token), [["c"]], "also in the catalog")
    for status, url in ((404, "-/sql?spaces=d2"), (403, "-/sql"), (403, "-/sql?after=AA"),
                        (403, "d2/sql?spaces=d*"), (400, "d1/sql?spaces=d*"),
                        (400, "-/sql?spaces=d*&at=v1")):
        sql.expect(status, "POST", "/v1/spaces/" + url, "SELECT 1", token=token)
    sql.do("sql --spaces d? 'SELECT 1 AS confidential FROM c'")
    until(lambda: "d?" in sql.do("audit log"), 30)
    log = sql.do("audit log")
    checks.that("d*" in log and "confidential" not in log, "the audit log has the pattern", log)
    for name, value in ("m1", "69.0"), ("m2", '"12.5"'):
        sql.do(f"space create {name}")
        sql.do(f"collection {name} c --type register")
        sql.do(f"put {name} c k '{value}' --json-value")
    for query in "SELECT max(value) FROM c", "SELECT * FROM c ORDER BY value":
        for pattern, fails in ("m?", True), ("m1", False):
            answer = sql.node.run("sql", "--spaces", pattern, query)
            checks.equal((answer.code, "text with a number" in answer.err), (2 * fails, fails),
                         f"{query} in {pattern}")
    sql.do("space create d3")
    sql.do("collection d3 c --key id:i8 --columns a:i8")
    checks.that("in the space 'd3'" in sql.node.run("sql", "--spaces", "d*", "SELECT * FROM c").err,
                "keys that differ are an error")


def test(checks):
    with Place("sql") as place:
        run_guide(checks, place, "queries.md", "SQL")
        sql = Sql(checks, place)
        for step in (collections, types, literals, mistaken_types, partial_values, dialect,
                     read_differently, catalog, sums, formats, read_only, limits, tokens,
                     many_spaces, hidden_rows, large):
            step(sql)
        abandoned(sql)


if __name__ == "__main__":
    main(test)
