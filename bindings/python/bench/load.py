# SPDX-License-Identifier: Apache-2.0
"""Benchmarks Table.load() against DataFrame.to_sql() into SQLite, and measures its memory.

Memory is the largest growth of the process's anonymous pages, which leaves out the mapped store.

usage: PYTHONPATH=build/python python bindings/python/bench/load.py [ROWS]
"""

import sqlite3
import sys
import tempfile
import threading
import time
from contextlib import closing

import numpy as np
import pandas as pd

import meshsync as ms

ROWS = int(sys.argv[1]) if len(sys.argv) > 1 else 1_000_000


def anonymous_mb():
    with open("/proc/self/status", encoding="ascii") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("RssAnon")) / 1000


def measure(call):
    """Return the elapsed seconds, the CPU seconds and the added megabytes of a call."""
    samples, done = [anonymous_mb()], threading.Event()

    def sample():
        while not done.wait(0.02):
            samples.append(anonymous_mb())
    sampler = threading.Thread(target=sample)
    sampler.start()
    start, cpu = time.perf_counter(), time.process_time()
    try:
        call()
        return time.perf_counter() - start, time.process_time() - cpu, max(samples) - samples[0]
    finally:
        done.set()
        sampler.join()


def main():
    random = np.random.default_rng(0)
    frame = pd.DataFrame({
        "id": [f"row{i:08}" for i in range(ROWS)], "x": random.random(ROWS),
        "n": random.integers(0, 1000, ROWS), "city": random.choice(["Oslo", "Lima", "Pune"], ROWS),
        "at": pd.to_datetime(random.integers(0, 2**31, ROWS), unit="s")})
    with (tempfile.TemporaryDirectory() as folder, ms.open(f"{folder}/n", network=False) as node,
          closing(sqlite3.connect(f"{folder}/rows.db")) as database):
        space = node.space("bench")
        frame.to_csv(f"{folder}/rows.csv", index=False)
        results = {
            "load, frame": measure(lambda: space.table("frame").load(frame, key="id")),
            "load, CSV": measure(lambda: space.table("csv").load(f"{folder}/rows.csv", key="id")),
            "to_sql": measure(lambda: frame.to_sql("rows", database, index=False))}
    for name, (seconds, cpu, megabytes) in results.items():
        print(f"{name:12} {seconds:6.2f} s {seconds / results['to_sql'][0]:5.2f}x to_sql "
              f"{cpu:6.2f} CPU s {megabytes:5.0f} MB")


if __name__ == "__main__":
    main()
