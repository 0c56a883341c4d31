#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Random queries give the same rows, warnings and errors in batches as row by row, on tables that
are large enough for full batches and indexes, and that have every kind of irregular row.
MESHSYNC_RANDOM=1 picks a new seed, and MESHSYNC_SEED repeats one."""

import json
import random

from http_support import S
from support import Place, converged, main, until
from test_sql import Sql, outcome
from test_sql_random import SEED, SOAK
from test_sql_results import VALUES as EDGES

QUERIES = 5000 if SOAK else 300
ROWS = 1300
NAMES = [*(f"n{i}" for i in range(60)), "N1", "7", "07", "7.0", "é", "a\0b", "NaN", "2024-02-29"]
DAYS = ["0000-01-01", "1900-02-28", "1969-12-31", "2024-02-29", "2024-03-01", "2024-12-31"]
VALUES = {
    **EDGES,
    "i4": [*range(-5, 60)], "i8": [*EDGES["i8"], *range(-9, 300, 3)], "u1": [0, 1, 7, 255],
    "f8": [*EDGES["f8"], 1.0, 7.0, 2.5], "str": NAMES, "date": [*EDGES["date"], *DAYS],
    "time": [*EDGES["time"], *(f"{day}T{clock}Z" for day in DAYS for clock in (
        "00:00:00", "12:30:59", "00:00:00.12", "23:59:59.00045"))],
    "time_ns": ["1677-09-22T00:00:00.5Z", "1969-12-31T23:59:59.000001Z", *EDGES["time_ns"]],
    "duration": ["-PT1.5S", "PT7S"], "json": [{"a": 1}, 7, "7"],
    "decimal(15,2)": ["0", "-0.07", "0.1", "7", "2.5", "9999999999999.99"],
    "decimal(19,0)": ["7", "-1", str(2 ** 63 - 1), str(-2 ** 63)],
    "decimal(30,24)": ["0.000000000000000000000001", "0.1", "7"],
    "decimal(20,2)": ["0.35", "10000000000000.01", "-7", "90071992547409.93"]}
COMMON = ["i4", "i8", "f8", "str", "date", "time", "decimal(15,2)"]
LITERALS = ["7", "7.0", "'7'", "0.1", "-1", "2.5", "30", "'n1'", "'N2'", "'NaN'", "NULL", "x'61'",
            "'2024-02-29'", "'2023-02-29'", "'2024-13-01'", "'2024-03-01 00:00:00'",
            "'2024-02-29 12:30:59'", "'2024-02-29 24:00:00'", "'2024-02-29T13:30:59+01:00'"]
# The types of the key, and those of the other columns. SQLite's mask of used columns has 64 bits.
TABLES = {"facts": (["i4"], [*COMMON, *COMMON]), "every": (["i8"], [*VALUES, *COMMON * 6]),
          "names": (["str"], COMMON), "pairs": (["date", "u1", "decimal(15,2)"], COMMON),
          "mixed": ([], COMMON), "clean": (["i8"], COMMON)}


class World:
    def __init__(self, sql):
        self.sql, self.random = sql, random.Random(SEED)
        self.pick = self.random.choice
        self.keys, self.columns = {}, {}

    def create(self, name, space="s"):
        key, others = TABLES[name]
        self.keys[name] = {f"k{i}": kind for i, kind in enumerate(key)} or {"key": "str"}
        self.columns[name] = {f"c{i}": kind for i, kind in enumerate(others)}
        keys, columns = (",".join(map(":".join, part[name].items()))
                         for part in (self.keys, self.columns))
        self.sql.do(f"collection {space} {name} --columns '{columns}'" +
                    f" --key '{keys}'" * bool(key))

    def write(self, name, count, site=None, space="s", **fixed):
        def cell(kind):
            return None if self.random.random() < 0.1 else self.pick(VALUES[kind])

        rows = [{**{column: self.random.randrange(-9, ROWS) if kind[0] == "i"
                    else self.pick(VALUES[kind]) for column, kind in self.keys[name].items()},
                 **{column: cell(kind) for column, kind in self.columns[name].items()}, **fixed}
                for _ in range(count)]
        (site or self.sql).do(f"import {space} {name} - --format jsonl --duplicates last",
                              "".join(json.dumps(row) + "\n" for row in rows))

    def alter(self, name, options, remove=None, **add):
        self.sql.do(f"collection s {name} {options}")
        self.columns[name].pop(remove, None)
        self.columns[name] |= add
        self.write(name, 40)

    def fill(self):
        sql = self.sql
        sql.do("collection s mixed --type register")
        sql.txn(200, *({"op": "put", "collection": "mixed", "key": key, "value": value}
                       for key, value in (("n10x", {"c0": 7}), ("n11x", {"c3": "n1", "rare": 1}),
                                          ("n3x", 7), ({"b64": "bjX_"}, {"c1": 3}))))
        for name, count in zip(TABLES, (2 * ROWS, 150, 70, 150, 60, 200), strict=True):
            self.create(name)
            self.write(name, count)
        for size in (5000, 16_330, 16_400, 70_000):
            self.write("facts", 3, c3="x" * size)
        self.write("names", 1, c3="x" * 20_000)
        sql.do("tag s v1")
        self.alter("facts", "--add-column added:str", added="str")
        self.alter("facts", "--drop-column c8", "c8")
        self.alter("facts", "--rename-column c9=renamed", "c9", renamed="f8")
        self.alter("facts", "--add-column c8:date", c8="date")
        self.alter("names", "--columns c0:i8 --widen", c0="i8")
        self.alter("pairs", "--columns c0:f8 --widen", c0="f8")
        self.add_hidden_rows()
        for space in ("d1", "d2"):
            sql.do(f"space create {space}")
            for name in ("names", "clean"):
                columns = self.columns[name]
                self.create(name, space)
                self.write(name, 60, space=space)
                self.columns[name] = columns
        sql.do("collection d2 names --columns c0:i8 --widen")
        sql.do("collection d1 clean --rename-column c1=other")

    def add_hidden_rows(self):
        sql = self.sql
        other = Sql(sql.checks, sql.place, "b",
                    sql.node.json("space", "invite", "s").one()["ticket"], [sql.node.address()])
        assert converged([sql.node, other.node], "s")
        other.node.stop()
        for site in (sql, other):
            self.write("facts", 60, site)
            self.write("names", 1, site, k0="n55")
        other.do("collection s every --add-column clash:str")
        other.do("del s every 5")
        other.do("""put s every 5 '{"clash": "7"}'""")
        self.alter("every", "--add-column clash:i8", clash="i8")
        sql.do("rules s facts - --force", '{"properties": {"c7": {"not": {"const": 3}}}}')
        other.start(peers=[sql.node.address()])
        sql.do("del s facts 12")
        sql.do("""put s facts 12 '{"c0": 1}'""")
        sql.do("erase s facts 12")
        assert converged([sql.node, other.node], "s")
        other.node.stop()
        # Only now, because a concurrent random row with this key would outlive the value.
        sql.do("del s facts 11")
        sql.do("""put s facts 11 '{"c0": 1}' --ttl 1s""")
        assert until(lambda: sql.node.run("get", "s", "facts", "11").code == 1, 30)

    def column(self, alias, name, kind=None):
        """Prefers the given type, so that joins find rows."""
        columns = self.keys[name] | self.columns[name]
        alike = [column for column in columns if columns[column] == kind]
        column = self.pick(alike or [*columns, *[*self.keys[name]] * 2])
        suffix = ":text" * (columns[column][:3] in ("dec", "u8") and self.random.random() < 0.3)
        return f'{alias}."{column}{suffix}"'

    def link(self, left, right):
        if self.random.random() < 0.5:
            return " AND ".join(f"{self.column('x', left, kind)} = y.{column}"
                                for column, kind in self.keys[right].items())
        kinds = [self.pick(COMMON)] * 2 if self.random.random() < 0.7 else [None, None]
        return (f"{self.column('x', left, kinds[0])} {self.pick(['=', '=', 'IS'])} "
                f"{self.column('y', right, kinds[1])}{self.pick([''] * 5 + [' COLLATE NOCASE'])}")

    def query(self, names):
        left, right = self.pick(names), self.pick(names)
        a, b, c = (self.column("x", left) for _ in range(3))
        y, link = self.column("y", right), self.link(left, right)
        key, order = f"x.{next(iter(self.keys[left]))}", self.pick(["", " DESC"])
        where = (f"{self.pick([c, key, self.column('x', left, self.pick(['date', 'time']))])} "
                 f"{self.pick('= < > >= <> <>'.split())} {self.pick(LITERALS)}")
        join = f"FROM {left} x {self.pick(['', 'LEFT', 'CROSS'])} JOIN {right} y ON {link}"
        return self.pick([
            f"SELECT * FROM {left} x ORDER BY {key}{order} LIMIT {self.pick([1, 5, 40])}",
            f"SELECT {a}, {b} FROM {left} x", f"SELECT {a}, typeof({b}) FROM {left} x",
            f"SELECT {a} FROM {left} x WHERE {where} ORDER BY {key}{order} LIMIT 70",
            f"SELECT count(*), sum({a}), min({b}) FROM {left} x WHERE {where}",
            f"SELECT {a}, count(*), max({b}) FROM {left} x GROUP BY 1",
            f"SELECT {a} FROM {left} x WHERE {key} < 7 OR {key} > 900",
            f"SELECT {a}, {y} {join} LIMIT 1500", f"SELECT {key}, {y} {join} LIMIT 1500",
            f"SELECT count(*), max({y}), total(length({b})) {join} WHERE {where}",
            f"SELECT (SELECT {y} FROM {right} y WHERE {link}) FROM {left} x LIMIT 400"])


def compare(sql, query, url=S + "/sql?"):
    """Returns the reply."""
    own, oracle = (sql.ask("POST", url + more, query.encode()) for more in ("", "&row-by-row"))
    sql.checks.that(outcome(own) == outcome(oracle), f"{query} at {url}",
                    f"{str(outcome(own))[:500]}, not {str(outcome(oracle))[:500]}")
    return own


def conversions(sql, world):
    """One value that SQL cannot hold fails a query, so each decimal needs a query of its own."""
    for column, kind in list(world.columns["every"].items())[:len(VALUES)]:
        compare(sql, f"SELECT {column} FROM every")
        for value in VALUES[kind] if kind.startswith("decimal") else ():
            compare(sql, f"""SELECT {column} * 1 FROM every WHERE "{column}:text" = '{value}'""")
    for literal in LITERALS:
        for column in ("c4", "c5"):  # Other lengths take no shortcut, and would report any error.
            compare(sql, f"SELECT sum({column} < {literal}), sum({column} = {literal}) FROM clean "
                         f"WHERE length({column}) IN (10, 19)")


def lookups(sql):
    """Enough lookups hold a table, also at a tag, whose size is unknown. Only the larger
    range of names has a conflict."""
    for at in ("", "at=v1"):
        for name in ("'n' || (i % 50)", "'n' || (i % 70)"):
            reply = compare(sql, "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n "
                                 "LIMIT 14000) SELECT count(*), total(c0), max(c4) "
                                 f"FROM n CROSS JOIN names ON k0 = {name}", f"{S}/sql?{at}")
            sql.checks.equal((reply.status, outcome(reply)[2]), (200, ""), name)


def memory(sql):
    """A limit that is enough for the row reader is enough, whatever share of the rows is held."""
    for query in ("SELECT sum(length(y.c3)), sum(y.c0) FROM facts x JOIN facts y ON x.k0 = y.c1",
                  "SELECT y.c3 FROM facts x CROSS JOIN facts y ON y.k0 = x.k0 + 1 ORDER BY 1"):
        codes = set()
        for size in (int(150 * 1.15 ** step) for step in range(20)):
            own, oracle = (sql.node.run("sql", "s", query, "--memory", f"{size}kB", *more)
                           for more in ((), ("--row-by-row",)))
            codes.add(oracle.code)
            sql.checks.that((own.code, own.out, own.err) == (oracle.code, oracle.out, oracle.err),
                            f"{query} in {size} kB", own.err)
        sql.checks.equal(codes, {0, 2}, "some limits are enough, and some are not")


def test(checks):
    print("seed", SEED)
    with Place("sql-readers") as place:
        sql = Sql(checks, place)
        world = World(sql)
        world.fill()
        answered = 0
        for _ in range(QUERIES):
            url, names = world.pick([*[(S + "/sql?", list(TABLES))] * 4,
                                     (S + "/sql?at=v1", list(TABLES)),
                                     ("/v1/spaces/-/sql?spaces=d*", ["names", "clean"])])
            reply = compare(sql, world.query(names), url)
            answered += reply.status == 200 and bool(reply.json()["rows"])
        checks.that(answered > QUERIES / 2, "most queries find rows", answered)
        compare(sql, "SELECT x.space, y.space, y.other FROM clean x JOIN clean y USING (c0)",
                "/v1/spaces/-/sql?spaces=d*")
        compare(sql, "SELECT key, value, rare, c0 FROM mixed")
        conversions(sql, world)
        lookups(sql)
        memory(sql)
        checks.equal(sql.node.stop(), 0, "the node stops")


if __name__ == "__main__":
    main(test)
