# SPDX-License-Identifier: Apache-2.0
"""Compares the disk space for 300,000 rows of nycflights13 with SQLite's, and accounts for each
byte."""

import contextlib
import importlib.metadata
import sqlite3
import tempfile
from pathlib import Path
from typing import Any

import harness
import pandas
import pyarrow
import store_bytes

import meshsync as ms

ROWS = 300_000


def sqlite_bytes(flights: pandas.DataFrame, **how: Any) -> int:
    with tempfile.TemporaryDirectory() as folder:
        with contextlib.closing(sqlite3.connect(Path(folder, "flights.db"))) as database:
            flights.to_sql("flights", database, **how)
        return store_bytes.disk_bytes(Path(folder))


def main() -> None:
    package = importlib.metadata.distribution("nycflights13")
    flights = pandas.read_csv(package.locate_file("nycflights13/data/flights.csv.zip"), nrows=ROWS)
    numbered = flights.reset_index(names="id")
    indexed = sqlite_bytes(flights)
    clustered = sqlite_bytes(numbered, index=False, dtype={"id": "INTEGER PRIMARY KEY"})
    rows = pyarrow.Table.from_pandas(numbered)
    with tempfile.TemporaryDirectory() as place:
        with ms.open(place, network=False) as node:
            node.space("lab").table("flights", key={"id": "i8"}).load(rows, key="id")
        parts = store_bytes.account(Path(place))
        lengths = sum(path.stat().st_size for path in Path(place).rglob("*"))
    total = sum(parts.values()) / 1e6
    harness.record("disk", [
        harness.result("Disk for a table", "MB", total, "SQLite", indexed / 1e6, at_most=2),
        harness.result("Disk for a table", "MB", total, "SQLite by rowid", clustered / 1e6),
        harness.result("Without preallocation", "MB", lengths / 1e6, "SQLite", indexed / 1e6)])
    harness.record("row", [harness.result(part, "bytes per row", round(size / ROWS, 1), "all parts",
                                          round(total * 1e6 / ROWS, 1))
                           for part, size in parts.items()])


if __name__ == "__main__":
    main()
