# SPDX-License-Identifier: Apache-2.0
"""Measures SQL through the HTTP API on 300,000 synthetic rows of 20 columns. The baseline is a
plain SQLite table in memory, with the same key. Each figure is the least CPU time of three runs."""

import ctypes
import os
import random
import sqlite3
import sys
import time

import harness

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../tests/e2e"))
import http_support  # noqa: E402
from support import Checks, Place  # noqa: E402

ROWS = 300_000
NAMES = ["id", "ref", "site", *(f"n{i}" for i in range(17))]
QUERIES = {
    "one key": "SELECT * FROM t WHERE id = 7777",
    "last five": "SELECT * FROM t ORDER BY id DESC LIMIT 5",
    "filter": "SELECT count(*) FROM t WHERE n9 = 5",
    "group": "SELECT site, sum(n3) FROM t GROUP BY site ORDER BY site",
    "join on the key": "SELECT sum(b.n1) FROM t a JOIN t b ON a.ref = b.id",
    "join on a column": "SELECT sum(b.n1) FROM t a JOIN t b ON a.ref = b.ref"}


def least(clock, run, query):
    times = []
    for _ in range(3):
        begin = time.clock_gettime(clock)
        rows = run(query)
        times.append(time.clock_gettime(clock) - begin)
    return min(times) * 1000, [list(row) for row in rows]


def measure(api):
    draw = random.Random(1)
    rows = [(i, draw.randrange(ROWS), f"s{i % 100}", *draw.randbytes(17)) for i in range(ROWS)]
    plain = sqlite3.connect(":memory:")
    plain.execute(f"CREATE TABLE t(id INTEGER PRIMARY KEY, {','.join(NAMES[1:])})")
    plain.executemany(f"INSERT INTO t VALUES ({','.join('?' * len(NAMES))})", rows)
    file = api.place.write("t.csv", "\n".join(",".join(map(str, row)) for row in [NAMES, *rows]))
    assert not api.node.run("import", "s", "t", file, "--key=id", "--infer-types", seconds=600).code
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(api.node.process.pid, ctypes.byref(clock)) == 0
    for name, query in QUERIES.items():
        own, got = least(clock.value, lambda text: api.ask(
            "POST", "/v1/spaces/s/sql?timeout=300", text).json()["rows"], query)
        base, wanted = least(time.CLOCK_PROCESS_CPUTIME_ID,
                             lambda text: plain.execute(text).fetchall(), query)
        assert got == wanted, name
        yield harness.result(name.capitalize(), "ms", own, "SQLite", base)


if __name__ == "__main__":
    http_support.COMMAND_SECONDS = 300
    with Place("sql") as place:
        harness.record("sql", list(measure(http_support.Api(Checks(), place))))
