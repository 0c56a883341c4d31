# SPDX-License-Identifier: Apache-2.0
"""Benchmarks reading a vector of 384 floats against py-lmdb with numpy.frombuffer().

The benchmark measures CPU time in interleaved rounds, and prints the fastest round of each case.
py-lmdb reads in one open transaction, which is its fastest way.

usage: PYTHONPATH=build/python python bindings/python/bench/vectors.py [ROWS [ROUNDS]]
"""

import random
import sys
import tempfile
import time

import lmdb
import numpy as np

import meshsync as ms

ROWS = int(sys.argv[1]) if len(sys.argv) > 1 else 20_000
ROUNDS = int(sys.argv[2]) if len(sys.argv) > 2 else 30
LENGTH = 384
BASELINE = "py-lmdb, frombuffer"


def cases(folder, node):
    """Fill the stores, and return {name: function}. Each function returns its last vector."""
    keys = [f"key {i:012}" for i in range(ROWS)]
    vectors = np.random.default_rng(0).random((ROWS, LENGTH), "f4")
    space = node.space("bench")
    space.table("values").update(zip(keys, vectors))
    space.table("rows", {"vector": f"f4[{LENGTH}]"}).update(zip(keys, zip(vectors)))
    environment = lmdb.open(f"{folder}/lmdb", map_size=1 << 33)
    with environment.begin(write=True) as txn:
        for key, vector in zip(keys, vectors):
            txn.put(key.encode(), vector.tobytes())
    some = random.Random(0).sample(keys, min(ROWS, 5000))
    encoded = [key.encode() for key in some]
    reader, snapshot = environment.begin(), space.snapshot()

    def baseline(get=reader.get, frombuffer=np.frombuffer, dtype=vectors.dtype):
        for key in encoded:
            vector = frombuffer(get(key), dtype)
        return vector

    def values(table):
        for key in some:
            vector = table[key]
        return vector

    def rows(table):
        for key in some:
            vector = table[key]["vector"]
        return vector

    def bound(read, table):
        return lambda: read(table)

    return len(some), {BASELINE: baseline,
                       "array value, live": bound(values, space.table("values")),
                       "array value, snapshot": bound(values, snapshot["values"]),
                       "vector column, live": bound(rows, space.table("rows")),
                       "vector column, snapshot": bound(rows, snapshot["rows"])}


def main():
    with (tempfile.TemporaryDirectory() as folder,
          ms.open(f"{folder}/mesh", network=False, snapshot_ms_max=3_600_000) as node):
        count, functions = cases(folder, node)
        expected = functions[BASELINE]()
        best = dict.fromkeys(functions, float("inf"))
        for _ in range(ROUNDS):
            for name, function in functions.items():
                start = time.thread_time()
                vector = function()
                best[name] = min(best[name], time.thread_time() - start)
                assert np.array_equal(vector, expected)
    for name, seconds in best.items():
        print(f"{name:26}{seconds / count * 1e9:7.0f} ns{seconds / best[BASELINE]:6.2f}x")


if __name__ == "__main__":
    main()
