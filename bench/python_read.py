#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures reads from a snapshot in Python against py-lmdb in one open transaction.

Both stores hold the same rows and take turns in each round. Keys are prepared before the clock
starts: str for meshsync, and bytes for py-lmdb. py-lmdb verifies no checksums. The output has the
format of the C benchmarks.

usage: PYTHONPATH=build/python python bench/python_read.py [--dir FOLDER] [--rounds N]
"""

import argparse
import json
import os
import platform
import random
import statistics
import sys
import tempfile
import time

import lmdb

import meshsync as ms

KEYS = [f"key {i:012}" for i in range(50_000)]
VALUE = b"v" * 100


def gets(get, keys):
    for key in keys:
        get(key)
    return len(keys)


def report(what, rounds, bare, own):
    """Time two functions, each of which returns its number of reads."""
    rates = {"bare": [], "meshsync": []}
    for _ in range(rounds):
        for who, run in (("bare", bare), ("meshsync", own)):
            start = time.perf_counter()
            count = run()
            rates[who].append(count / (time.perf_counter() - start))
    figures = {who: {"rounds": rounds, "min": round(min(found)),
                     "median": round(statistics.median(found)), "max": round(max(found))}
               for who, found in rates.items()}
    print(json.dumps({
        "schema": "meshsync.bench/1", "bench": "python", "what": what, "unit": "reads/s",
        "n": len(KEYS), "against": f"py-lmdb {lmdb.__version__}", **figures,
        "ratio": round(figures["meshsync"]["median"] / figures["bare"]["median"], 3),
        "library": ms.__version__, "kernel": platform.release(), "cpus": os.cpu_count()}),
        flush=True)


def measure(table, txn, rounds):
    present = random.Random(0).sample(KEYS, len(KEYS) // 4)
    for what, some, expected in (("get from a snapshot", present, VALUE),
                                 ("get of an absent key", [key + "x" for key in present], None)):
        # Both lists get new objects, so that both lie in memory in the order of use.
        encoded = [key.encode() for key in some]
        keys = [key.decode() for key in encoded]
        if {*map(table.get, keys), *map(txn.get, encoded)} != {expected}:
            sys.exit(f"{what}: a store returned a wrong value")
        report(what, rounds, lambda keys=encoded: gets(txn.get, keys),
               lambda keys=keys: gets(table.get, keys))
    report("ordered scan", rounds, lambda: sum(1 for _ in txn.cursor()),
           lambda: sum(1 for _ in table.items()))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--dir", help="the folder in which to create the stores")
    parser.add_argument("--rounds", type=int, default=40)
    options = parser.parse_args()
    with (tempfile.TemporaryDirectory(dir=options.dir) as folder,
          ms.open(f"{folder}/mesh", network=False) as node,
          lmdb.open(f"{folder}/lmdb", map_size=1 << 30) as environment):
        space = node.space("bench")
        space.table("rows").update((key, VALUE) for key in KEYS)
        with environment.begin(write=True) as txn:
            for key in KEYS:
                txn.put(key.encode(), VALUE)
        with space.snapshot() as snapshot, environment.begin() as txn:
            measure(snapshot["rows"], txn, options.rounds)


if __name__ == "__main__":
    main()
