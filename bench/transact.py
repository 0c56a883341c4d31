#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures read-then-write increments under contention.
usage: PYTHONPATH=build/python bench/transact.py"""

import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import meshsync as ms

INCREMENTS = 800


def measure(space: ms.Space, threads: int, keys: int) -> str:
    table = space.table(f"t{threads}-{keys}")
    calls = []

    def work(thread: int) -> None:
        key = str(thread % keys)

        def add() -> None:
            calls.append(key)
            table[key] = table.get(key, 0) + 1

        for _ in range(INCREMENTS // threads):
            space.transact(add)

    start, cpu = time.monotonic(), time.process_time()
    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(work, range(threads)))
    return (f"{INCREMENTS / (time.monotonic() - start):.0f}/s, "
            f"{(time.process_time() - cpu) / INCREMENTS * 1e6:.0f} us of CPU and "
            f"{len(calls) / INCREMENTS:.1f} attempts each, {INCREMENTS - sum(table.values())} lost")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, ms.open(folder, network=False) as node:
        for case in ((1, 1), (8, 8), (8, 1), (32, 1)):
            print(f"threads and keys {case}:", measure(node.space("lab"), *case))
