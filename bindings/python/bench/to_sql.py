# SPDX-License-Identifier: Apache-2.0
"""Compares Table.load() with DataFrame.to_sql() into SQLite, in time and in added memory.

Each measurement runs in a new process. The SQLite table has no index, although a meshsync table is
always indexed by its key. Added memory is the peak of the resident set during the call, minus its
size before. It is given with and without file-backed pages, which are mostly those of the store.

usage: PYTHONPATH=build/python python bindings/python/bench/to_sql.py [ROWS [ROUNDS]]
"""

import json
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time

import numpy as np
import pandas as pd

import meshsync as ms

KEYS = ("ascending integers", "shuffled strings")


def frame_of(rows, keys):
    random = np.random.default_rng(1)
    ids = np.arange(rows) if keys == KEYS[0] else [f"user-{i}" for i in random.permutation(rows)]
    return pd.DataFrame({
        "id": ids, "age": random.integers(0, 100, rows), "score": random.random(rows),
        "weight": random.random(rows), "city": random.choice(["Oslo", "Lima", "Kyoto"], rows)})


def resident():
    """Return the megabytes of the resident set without and with file-backed pages."""
    with open("/proc/self/status", encoding="ascii") as status:
        sizes = dict(line.split(":", 1) for line in status)
    return np.array([int(sizes[name].split()[0]) * 1024 / 1e6 for name in ("RssAnon", "VmRSS")])


def measure(call):
    before = resident()
    peak, done = before.copy(), threading.Event()

    def sample():
        while not done.wait(0.01):
            np.maximum(peak, resident(), out=peak)
    sampler = threading.Thread(target=sample)
    sampler.start()
    start, cpu = time.perf_counter(), time.process_time()
    call()
    times = [time.perf_counter() - start, time.process_time() - cpu]
    done.set()
    sampler.join()
    return [*times, *(peak - before)]


def run_one(who, keys, rows):
    frame = frame_of(rows, keys)
    with tempfile.TemporaryDirectory() as folder:
        if who == "to_sql":
            connection = sqlite3.connect(f"{folder}/rows.db")
            figures = measure(lambda: frame.to_sql("rows", connection, index=False))
            connection.close()
            return figures
        with ms.open(folder, network=False) as node:
            table = node.space("bench").table("rows")
            figures = measure(lambda: table.load(frame, key="id"))
            assert len(table) == rows
            return figures


def main(rows="1000000", rounds="7"):
    for keys in KEYS:
        runs = {"to_sql": [], "load": []}
        for _ in range(int(rounds)):
            for who, figures in runs.items():
                figures.append(json.loads(subprocess.check_output(
                    [sys.executable, __file__, "--one", who, keys, rows])))
        medians = {who: np.median(figures, axis=0) for who, figures in runs.items()}
        print(f"{rows} rows, {keys}: load takes "
              f"{medians['load'][0] / medians['to_sql'][0]:.2f} times as long as to_sql")
        for who, (wall, cpu, heap, total) in medians.items():
            print(f"  {who:7}{wall:6.2f} s,{cpu:6.2f} s of CPU, adds {heap:.0f} MB, "
                  f"or {total:.0f} MB with file-backed pages")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--one"]:
        print(json.dumps(run_one(sys.argv[2], sys.argv[3], int(sys.argv[4]))))
    else:
        main(*sys.argv[1:])
