# SPDX-License-Identifier: Apache-2.0
"""Compares the disk space for 300,000 rows of nycflights13 with SQLite's, accounts for each byte,
and measures what the smaller store format costs in time."""

import contextlib
import functools
import importlib.metadata
import random
import sqlite3
import tempfile
from pathlib import Path
from typing import Any

import harness
import pandas
import pyarrow
import store_bytes

import meshsync as ms

ROWS, GETS = 300_000, 30_000
RELEASES, OLD = ("0.4", "0.3"), "format of 0.3"


def sqlite_bytes(flights: pandas.DataFrame, **how: Any) -> int:
    with tempfile.TemporaryDirectory() as folder:
        with contextlib.closing(sqlite3.connect(Path(folder, "flights.db"))) as database:
            flights.to_sql("flights", database, **how)
        return store_bytes.disk_bytes(Path(folder))


def load(place: str, rows: pyarrow.Table, folders: dict[str, Path], release: str) -> None:
    folders[release] = folder = Path(tempfile.mkdtemp(dir=place))
    if release != RELEASES[0]:
        ms.open(folder, network=False).close()
        ms.migrate(folder, release)
    with ms.open(folder, network=False) as node:
        node.space("lab").table("flights", key={"id": "i8"}).load(rows, key="id")


def read_seconds(folders: dict[str, Path]) -> dict[str, list[float]]:
    keys = random.Random(1).sample(range(ROWS), GETS)
    reads = {"`to_arrow()`": lambda table: table.to_arrow(),
             "`to_arrow()` of one column": lambda table: table.to_arrow(columns=["distance"]),
             f"{GETS:,} random rows": lambda table: sum(table[key]["distance"] for key in keys)}
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(ms.open(folders[one], network=False)) for one in RELEASES]
        tables = [node.space("lab").table("flights") for node in nodes]
        assert tables[0].to_arrow().equals(tables[1].to_arrow())
        return {title: harness.cpu_seconds(*(functools.partial(read, one) for one in tables),
                                           rounds=7) for title, read in reads.items()}


def main() -> None:
    package = importlib.metadata.distribution("nycflights13")
    flights = pandas.read_csv(package.locate_file("nycflights13/data/flights.csv.zip"), nrows=ROWS)
    numbered = flights.reset_index(names="id")
    indexed = sqlite_bytes(flights)
    clustered = sqlite_bytes(numbered, index=False, dtype={"id": "INTEGER PRIMARY KEY"})
    rows = pyarrow.Table.from_pandas(numbered)
    folders: dict[str, Path] = {}
    with tempfile.TemporaryDirectory() as place:
        loads = harness.cpu_seconds(*(functools.partial(load, place, rows, folders, one)
                                      for one in RELEASES))
        new, old = (store_bytes.account(folders[one]) for one in RELEASES)
        lengths = sum(path.stat().st_size for path in folders["0.4"].rglob("*"))
        times = {"`load()`": loads, **read_seconds(folders)}
    total = sum(new.values()) / 1e6
    harness.record("disk", [
        harness.result("Disk for a table", "MB", total, "SQLite", indexed / 1e6, at_most=2),
        harness.result("Disk for a table", "MB", total, "SQLite by rowid", clustered / 1e6),
        harness.result("Disk for a table", "MB", total, OLD, sum(old.values()) / 1e6),
        harness.result("Without preallocation", "MB", lengths / 1e6, "SQLite", indexed / 1e6),
        *(harness.result(title, "ms", own * 1e3, OLD, theirs * 1e3)
          for title, (own, theirs) in times.items())])
    harness.record("row", [harness.result(part, "bytes per row", round(new[part] / ROWS, 1), OLD,
                                          round(old[part] / ROWS, 1)) for part in new])


if __name__ == "__main__":
    main()
