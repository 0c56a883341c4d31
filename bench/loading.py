#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the CPU time of loading a CSV file with DuckDB's, which infers the types and builds a
primary key too. It needs duckdb. Each result is checked by a sum.
usage: PYTHONPATH=build/python bench/loading.py [--rows N] [--rounds N]"""

import argparse
import csv
import json
import statistics
import subprocess
import sys
import tempfile
from functools import partial
from pathlib import Path

import duckdb
from sql import TABLES, make_rows, timed

import meshsync as ms

HEADER = [spec.partition(":")[0] for spec in TABLES["flights"].split()]
TOTAL = "SELECT sum(distance) FROM t"


def write(path: Path, rows: list[tuple[object, ...]]) -> None:
    with path.open("w", newline="") as out:
        csv.writer(out).writerows([HEADER, *rows])


def by_python(folder: Path, file: Path) -> None:
    with ms.open(folder / "python", network=False) as node:
        node.space("s").table("t").load(file, key="id")


def by_duckdb(folder: Path, file: Path) -> None:
    with duckdb.connect(str(folder / "duck.db"), config={"threads": 1}) as db:
        if db.execute("SHOW TABLES").fetchall():
            db.execute("INSERT OR REPLACE INTO t FROM read_csv(?)", [str(file)])
        else:
            db.execute("CREATE TABLE t AS FROM read_csv(?)", [str(file)])
            db.execute("ALTER TABLE t ADD PRIMARY KEY (id)")


def one_round(program: Path, files: dict[str, Path], folder: Path) -> dict[tuple[str, str], float]:
    def meshnode(node: str, *words: str) -> str:
        return subprocess.run([program, "-d", folder / node, *words], check=True, text=True,
                              capture_output=True).stdout

    meshnode("import", "space", "create", "s")
    times = {}
    for case, file in files.items():
        ways = {"import": partial(meshnode, "import", "import", "s", "t", str(file), "--key", "id"),
                "load()": partial(by_python, folder, file),
                "DuckDB": partial(by_duckdb, folder, file)}
        times |= {(case, name): timed(way)[0] for name, way in ways.items()}
    with duckdb.connect(str(folder / "duck.db")) as db:
        wanted = [list(row) for row in db.execute(TOTAL).fetchall()]
    for node in ("import", "python"):
        if json.loads(meshnode(node, "sql", "s", TOTAL, "--json"))["rows"] != wanted:
            sys.exit(f"the table from {node} differs from DuckDB's")
    return times


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=Path(__file__).parents[1] / "build")
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3)
    given = parser.parse_args()
    rows, distance = make_rows(given.rows)["flights"], HEADER.index("distance")
    with tempfile.TemporaryDirectory() as root:
        files = {"new table": Path(root, "a.csv"), "1% changed": Path(root, "b.csv")}
        write(files["new table"], rows)
        write(files["1% changed"], [(*row[:distance], 1, *row[distance + 1:]) if i % 100 == 0
                                    else row for i, row in enumerate(rows)])
        rounds = [one_round(given.build / "meshnode", files, Path(tempfile.mkdtemp(dir=root)))
                  for _ in range(given.rounds)]
    medians = {key: statistics.median(times[key] for times in rounds) for key in rounds[0]}
    for (case, name), median in medians.items():
        ratio = median / medians[case, "DuckDB"]
        print(f"{case}, {name}: {median:.0f} ms, {ratio:.2f} times DuckDB's")


if __name__ == "__main__":
    main()
