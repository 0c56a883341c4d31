#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Random queries give the same rows as a plain SQLite copy, now and at a tag, with both readers,
unless they mix types and fail. Damaged requests give a result or a refusal.
MESHSYNC_RANDOM=1 picks a new seed, and MESHSYNC_SEED repeats one."""

import base64
import json
import os
import random
import re
import sqlite3

from http_support import Api, S
from support import Place, main
from test_sql import outcome

SOAK = bool(os.environ.get("MESHSYNC_RANDOM"))
SEED = int(os.environ.get("MESHSYNC_SEED", random.randrange(2 ** 32) if SOAK else 1))
QUERIES = int(os.environ.get("MESHSYNC_QUERIES", 10000 if SOAK else 1500))
VALUES = {
    "i8": [*range(-3, 12), 255, 256, -300, 2 ** 53 + 1, 2 ** 63 - 1, -2 ** 63 + 1],
    "u1": [0, 1, 2, 7, 10, 255],
    "f8": [-1.5, 0.0, 0.1, 0.1 + 0.2, 1.0, 2.5, 7.0, 2.0 ** 53, 1e19],
    "f4": [-1.5, 0.1, 0.3, 1.0, 2.5, 7.0],
    "decimal(9,2)": [-1.5, 0.1, 0.3, 2.0, 2.5, 10.25],
    "str": ["a", "A", "ab", "a b", "a/b", "b", "é", "7", "07", "7.0", " 7", "10", "0.3", "2.5",
            "a ", "z" * 300],
}
AFFINITY = {"i": "INTEGER", "u": "INTEGER", "f": "REAL", "d": "REAL", "s": "TEXT"}
PAGE = " LIMIT 9 OFFSET 1"
SCALARS = [value for values in VALUES.values() for value in values]
NUMBERS = [value for value in SCALARS if not isinstance(value, str)]
MIXED = re.compile("compares (text|bytes|an? )|as a number|numbers as text|only its case|"
                   "whether to round")
# The types of the key, and further options. The first columns of a, b, c and d form the key.
TABLES = {"t0": (["i8"], []), "t1": (["str", "i8"], []), "t2": (["u1", "str", "f8"], []),
          "t3": (["decimal(9,2)", "f4"], ["--type", "map"]), "t4": (["f4", "u1"], [])}
OTHERS = {"docs": ("register", "put", ["key", "a", "b"]), "counts": ("counter", "incr", []),
          "sets": ("set", "add", []), "maps": ("map", "mset", ["key", "field", "value"])}


class World:
    def __init__(self, api):
        self.api, self.random = api, random.Random(SEED)
        self.pick = self.random.choice
        self.copy = sqlite3.connect(":memory:", isolation_level=None)
        self.columns, self.types, self.params, self.affinities = {}, {}, {}, {}
        for name, (key, options) in TABLES.items():
            types = self.types[name] = [*key, *self.random.sample(list(VALUES), 4 - len(key))]
            specs = [f"{column}:{kind}" for column, kind in zip("abcd", types, strict=True)]
            assert api.node.run("collection", "s", name, "--key", ",".join(specs[:len(key)]),
                                "--columns", ",".join(specs[len(key):]), *options).code == 0
            self.create(name, "abcd", [AFFINITY[kind[0]] for kind in types])
        for name, (kind, _, columns) in OTHERS.items():
            api.put(f"{S}/collections/{name}?type={kind}")
            columns = columns or ["key", "value"]
            self.create(name, columns, ["TEXT" * (c in ("key", "field")) for c in columns])

    def create(self, name, columns, affinities):
        """The copy has no index, so that it shares no query plan with meshnode."""
        self.columns[name] = list(columns)
        self.affinities[name] = dict(zip(columns, affinities, strict=True))
        self.copy.execute(
            f"CREATE TABLE {name}({', '.join(map('{} {}'.format, columns, affinities))})")

    def store(self, name, row, key_count):
        where = " AND ".join(f"{column} = ?" for column in self.columns[name][:key_count])
        self.copy.execute(f"DELETE FROM {name} WHERE {where}", row[:key_count])
        self.copy.execute(f"INSERT INTO {name} VALUES ({','.join('?' * len(row))})", row)

    def write(self):
        for name, (key, _) in TABLES.items():
            rows = [[None if i >= len(key) and self.random.random() < 0.15
                     else self.pick(VALUES[kind]) for i, kind in enumerate(self.types[name])]
                    for _ in range(20)]
            for row in rows:
                self.store(name, row, len(key))
            done = self.api.node.run(
                "import", "s", name, "-", "--format", "jsonl", "--duplicates", "last",
                data="".join(json.dumps(dict(zip("abcd", r, strict=True))) + "\n" for r in rows))
            assert done.code == 0, done
        for _ in range(12):
            key, word = self.pick(VALUES["str"]), self.pick(["a", "b", "7"])
            a, b = self.pick(NUMBERS), self.pick(SCALARS)
            count, = self.copy.execute("SELECT total(value) FROM counts WHERE key = ?", [key])
            self.store("docs", [key, a, b], 1)
            self.store("counts", [key, int(count[0]) + 1], 1)
            self.store("sets", [key, word], 2)
            self.store("maps", [key, word, a], 2)
            members = ({"value": {"a": a, "b": b}}, {"delta": 1}, {"value": word},
                       {"field": [word], "value": a})
            self.api.txn(200, *({"op": OTHERS[name][1], "collection": name, "key": key, **more}
                                for name, more in zip(OTHERS, members, strict=True)))

    def is_text(self, scope, column):
        alias, name = column.split(".")
        return self.affinities[scope[alias]][name] == "TEXT"

    def value(self, text):
        """Text equals no number here, because SQLite alone finds '07' unequal to 7."""
        value = self.pick([*VALUES["str"] * 3, None, "", b"a"] if text
                          else [*NUMBERS * 2, None, "7", "2.5", "a", b"a"])
        if self.random.random() < 0.5:
            return self.copy.execute("SELECT quote(?)", [value]).fetchone()[0]
        self.params[f"p{len(self.params)}"] = value
        return f":p{len(self.params) - 1}"

    def column(self, scope):
        alias = self.pick(list(scope))
        columns = self.columns[scope[alias]]
        return f"{alias}.{self.pick(columns + columns[:2])}"

    def like(self, scope, text):
        """Returns a column, or else a value, that is text or is not."""
        drawn = [self.column(scope) for _ in range(9)]
        found = [column for column in drawn if self.is_text(scope, column) == text]
        return found[0] if found else self.value(text)

    def link(self, left, right):
        one, collation = self.column(left), self.pick([""] * 6 + [" COLLATE NOCASE"])
        if self.random.random() < 0.3:
            return f"{one} {self.pick(['=', '=', 'IS'])} {self.column(right)}{collation}"
        return (f"{self.pick(['', '', '', '+'])}{one} {self.pick('= = = IS < >='.split())} "
                f"{self.like(right, self.is_text(left, one))}{collation}")

    def condition(self, scope, depth=2):
        column, other, table = self.column(scope), self.column(scope), self.pick(list(self.columns))
        inner, source = {"s": table}, f"FROM {table} s"
        text, second = self.is_text(scope, column), self.is_text(scope, other)
        return self.pick([
            *[lambda: (f"{column} {self.pick('= = < <= > >= <> IS'.split())} "
                       f"{self.value(text)}")] * 5,
            lambda: f"{column} BETWEEN {self.value(text)} AND {self.value(text)}",
            lambda: f"{column} IN ({self.value(text)}, {self.value(text)}, {self.value(text)})",
            lambda: (f"{self.like(scope, True)} {self.pick(['LIKE', 'GLOB'])} "
                     f"'{self.pick('aA7')}{self.pick('%*')}'"),
            lambda: f"({column}, {other}) > ({self.value(text)}, {self.value(second)})",
            lambda: f"{column} {self.pick(['', 'NOT'])} IN (SELECT {self.column(inner)} {source})",
            lambda: (f"({column}, {other}) IN "
                     f"(SELECT {self.column(inner)}, {self.column(inner)} {source})"),
            lambda: f"EXISTS (SELECT 1 {source} WHERE {self.link(scope, inner)})",
            *[lambda: (f"({self.condition(scope, depth - 1)} {self.pick(['AND', 'OR'])} "
                       f"{self.condition(scope, depth - 1)})")] * 3 * depth])()

    def expression(self, depth=3):
        if depth == 0 or self.random.random() < 0.15:
            return self.pick(["end", "t.by", '"a""b"', "`offset`", "2", ".5e+1", "0x1e", "NULL"])
        form = self.pick([
            *(f"@ {op} @" for op in "+ - * / & | >> < AND IS".split()), "- @", "+@", "~@", "(@)",
            "(NOT @)", "@/* ( */*@", "round(@)", "nullif(@, @)", "CAST(@ AS INT)",
            "(CAST(@ AS INT) % 4)", "CAST(CAST(@ AS INT) || 1 AS INT)", "+CAST(@ AS REAL)",
            "CASE @ WHEN @ THEN CAST(@ AS REAL) ELSE CAST(@ AS REAL) END", "(@ NOT IN (@, @))",
            "(@ NOT NULL)", "@ COLLATE NOCASE", "EXISTS (SELECT @)", "(@ BETWEEN @ AND @)",
            "(SELECT DISTINCT @ x FROM t WHERE @ ORDER BY -by LIMIT 1 OFFSET 1 - 1)",
            "(SELECT max(@) FILTER (WHERE @) OVER (PARTITION BY -end) * 2 FROM t)"])
        first, *rest = form.split("@")
        return first + "".join(self.expression(depth - 1) + part for part in rest)

    def query(self):
        """Returns a query, and whether it determines the order of its rows."""
        self.params = {}
        scope = {"x": self.pick(list(self.columns))}
        source = f"FROM {scope['x']} x"
        for alias in "yz"[:self.pick([0, 0, 1, 1, 2])]:
            new = {alias: self.pick(list(self.columns))}
            links = " AND ".join(self.link(scope, new) for _ in range(self.pick([1, 1, 2])))
            kind = self.pick(["", "", "LEFT", "LEFT", "CROSS", "RIGHT", "FULL"])
            source += f" {kind} JOIN {new[alias]} {alias} ON {links}"
            scope |= new
        if self.random.random() < 0.8:
            source += f" WHERE {self.condition(scope)}"
        first = self.pick([0, 0, 1])
        keys = [f"x.{name}" for name in self.columns[scope["x"]][first:first + self.pick([1, 2])]]
        order = ", ".join(key + self.pick([" ASC", " DESC"]) for key in keys)
        one, other = self.column(scope), self.column(scope)
        return self.pick([
            (f"SELECT x.*, {one} {source}", False),
            (f"SELECT DISTINCT {one}, {other} {source}", False),
            (f"SELECT {one}, count(*), max({other}) {source} GROUP BY 1", False),
            (f"SELECT {self.pick(['min', 'max', 'count'])}({one}) {source}", False),
            (f"SELECT {one}, rank() OVER (ORDER BY {order}) {source}", False),
            *[(f"SELECT {', '.join(keys)} {source} ORDER BY {order}{PAGE}", True)] * 3])


def in_order(rows):
    return sorted(rows, key=lambda row: [(v is None, isinstance(v, str), v) for v in row])


def arithmetic(checks, api, world):
    """The translation keeps SQLite's precedence and names, or says why it does not."""
    answered = 0
    for _ in range(QUERIES // 4):
        text = ("""WITH t(end, by, "a""b", offset) AS (VALUES (7, 25e-1, 3, -1)) SELECT """
                f"1 + abs({world.pick(['1', '+(SELECT 9e999)'])}) > 0, {world.expression()} FROM t")
        wanted = world.copy.execute(text)
        reply = api.ask("POST", S + "/sql", text.encode())
        answered += reply.status == 200
        checks.that([reply.json().get(member) for member in ("columns", "rows")] ==
                    [[c[0] for c in wanted.description], [list(row) for row in wanted]] or
                    re.search(b"parentheses|as an integer|by zero|overflow", reply.body),
                    text, reply)
    checks.that(answered > QUERIES / 8, "most expressions have a value", answered)


def test(checks):
    print("seed", SEED)
    with Place("sql-random") as place:
        api = Api(checks, place)
        world = World(api)
        world.write()
        api.put(S + "/tags/v1")
        copies = {"": world.copy, "?at=v1": sqlite3.connect(":memory:")}
        world.copy.backup(copies["?at=v1"])
        world.write()
        for copy in copies.values():
            copy.execute("PRAGMA automatic_index = OFF")
        filled = 0
        for number in range(QUERIES):
            (text, ordered), at = world.query(), world.pick(list(copies))
            body = json.dumps({"query": text, "params": world.params}, default=lambda data: {
                "b64": base64.urlsafe_b64encode(data).decode().rstrip("=")})
            # With a limit, SQLite 3.40 loses rows of plain tables that join text to numbers.
            found = copies[at].execute(text.removesuffix(PAGE).replace(" ASC", " NULLS LAST"),
                                       world.params).fetchall()
            wanted = [list(row) for row in (found[1:10] if ordered else found)]
            reply = api.ask("POST", f"{S}/sql{at}", body)
            arrange = list if ordered else in_order
            checks.that(arrange(reply.json()["rows"]) == arrange(wanted) if reply.status == 200
                        else MIXED.search(reply.json()["error"]["message"]),
                        body + at, f"{reply}, not {str(wanted)[:300]}")
            oracle = api.ask("POST", f"{S}/sql{at}{'&' if at else '?'}row-by-row", body)
            checks.equal(outcome(oracle), outcome(reply), f"row by row: {body}{at}")
            filled += reply.status == 200 and bool(wanted)
            if number % 10 == 0:
                damaged = bytearray(body.encode())
                damaged[world.random.randrange(len(damaged))] = world.pick(b"\0\xff\"'(;.:{[ 1")
                reply = api.ask("POST", S + "/sql", bytes(damaged))
                checks.that(reply.status in (200, 400, 404, 413), repr(damaged), reply)
        checks.that(filled > QUERIES / 2, "most queries find rows", filled)
        arithmetic(checks, api, world)
        checks.equal(api.node.stop(), 0, "the node stops")


if __name__ == "__main__":
    main(test)
