#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what merging by cell costs: space version 4 against version 3, and edited rows against
unedited ones. It needs pyarrow. Exits with 1 if a ratio misses its limit.
usage: PYTHONPATH=build/python bench/cells.py [--rows N] [--rounds N]"""

import argparse
import statistics
import sys
import tempfile
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path

import pyarrow as pa

import meshsync as ms

SCHEMA = {"name": str, "city": str, "note": str, "price": float, "stock": int, "sold": int}
BATCH = 1000
PATCHES = 200
SCANS = 9  # For each round. A scan is short, so it is repeated.
SAME = 1.05  # The limit for "no larger" and "no slower", which allows for noise.
# The title, the figure, its baseline, and the limit of their ratio.
RATIOS = [
    ("Store of unedited rows", "4 bytes", "3 bytes", SAME),
    ("Load", "4 load", "3 load", SAME),
    ("Scan of unedited rows", "4 rows", "3 rows", SAME),
    ("`to_arrow()` of unedited rows", "4 arrow", "3 arrow", SAME),
    ("Patch, one per commit", "4 patch", "3 patch", 1.3),
    ("Patch, in batches", "4 batch", "3 batch", 1.3),
    ("Scan of edited rows, against unedited", "4 edited rows", "4 rows", 1.2),
    ("`to_arrow()` of edited rows, against unedited", "4 edited arrow", "4 arrow", 1.2),
    ("Scan of edited rows", "4 edited rows", "3 edited rows", 1.2),
    ("`to_arrow()` of edited rows", "4 edited arrow", "3 edited arrow", 1.2),
]


def cpu(work: Callable[..., object], *arguments: object) -> float:
    before = time.process_time()
    work(*arguments)
    return time.process_time() - before


def source(rows: int) -> pa.Table:
    numbers = range(rows)
    return pa.table({"key": [f"k{n:015}" for n in numbers],
                     "name": [f"product {n}" for n in numbers],
                     "city": [f"city {n % 100}" for n in numbers],
                     "note": [f"{n * 7919:060}" for n in numbers],
                     "price": [n / 4 for n in numbers], "stock": numbers, "sold": numbers})


def patch(table: ms.Table, keys: list[str], column: str) -> None:
    for key in keys:
        table.patch(key, {column: -1})


def patch_batch(table: ms.Table, keys: list[str]) -> None:
    with table.space.txn():
        patch(table, keys, "stock")


def scan(table: ms.Table) -> None:
    deque(table.items(), 0)


def measure(root: Path, data: pa.Table, versions: list[int]) -> dict[str, float]:
    """Run one round. The figures of a ratio are taken in turns, so that they share any noise."""
    figures = {}
    keys = data["key"].to_pylist()
    for version in versions:
        with ms.open(root / str(version), network=False) as node:
            table = node.space("lab", version=version).table("plain", SCHEMA)
            figures[f"{version} load"] = cpu(table.load, data)
        ms.shrink(root / str(version))
        figures[f"{version} bytes"] = sum(
            one.stat().st_size for one in (root / str(version)).rglob("*") if one.is_file())

    def open_node(version: int) -> ms.Node:
        return ms.open(root / str(version), network=False)

    with open_node(3) as old, open_node(4) as new:
        spaces = {3: old.space("lab"), 4: new.space("lab")}
        edited = {version: spaces[version].table("edited", SCHEMA) for version in versions}
        for version, table in edited.items():
            table.load(data)
            figures[f"{version} batch"] = 0
        for start in range(0, len(keys), BATCH):
            for version, table in edited.items():
                figures[f"{version} batch"] += cpu(patch_batch, table, keys[start:start + BATCH])
        for version, table in edited.items():
            figures[f"{version} patch"] = cpu(patch, table, keys[:PATCHES], "sold")

    with open_node(3) as old, open_node(4) as new:  # No writes are left to flush.
        spaces = {3: old.space("lab"), 4: new.space("lab")}
        tables = {f"{version}{label}": spaces[version].table(name) for version in versions
                  for label, name in (("", "plain"), (" edited", "edited"))}
        for route, read in ("rows", scan), ("arrow", ms.Table.to_arrow):
            turns = [[cpu(read, table) for table in tables.values()] for _ in range(SCANS)]
            figures.update({f"{name} {route}": min(times)
                            for name, times in zip(tables, zip(*turns))})
    return figures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=20000)
    parser.add_argument("--rounds", type=int, default=11)
    options = parser.parse_args()
    data = source(options.rows)
    rounds = []
    for number in range(options.rounds):
        with tempfile.TemporaryDirectory() as folder:
            rounds.append(measure(Path(folder), data, [4, 3] if number % 2 else [3, 4]))
    missed = False
    print("| Measurement | Ratio | Limit |\n| --- | --- | --- |")
    for title, figure, baseline, limit in RATIOS:
        ratios = [one[figure] / one[baseline] for one in rounds]
        median = statistics.median(ratios)
        missed = missed or median > limit
        print(f"| {title} | {median:.2f} ({min(ratios):.2f} to {max(ratios):.2f}) | {limit} |")
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
