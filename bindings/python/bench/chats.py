# SPDX-License-Identifier: Apache-2.0
"""Compares the CPU time of loading and reading chat conversations with DuckDB's own table.

Both load one Arrow table into a new file, and read it back into Arrow after reopening the file.
Each figure is the best of three runs.

usage: PYTHONPATH=build/python python bindings/python/bench/chats.py [CONVERSATIONS]
"""

import random
import string
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import duckdb
import pyarrow as pa

import meshsync as ms


def chats_of(count: int) -> Any:
    """Return conversations of 2 to 8 messages, each of 5 to 60 words."""
    rng = random.Random(1)
    words = ["".join(rng.choices(string.ascii_lowercase, k=rng.randint(2, 9))) for _ in range(5000)]
    return pa.table({"id": range(count), "messages": [
        [{"role": role, "content": " ".join(rng.choices(words, k=rng.randint(5, 60)))}
         for role in ("user", "assistant") * rng.randint(1, 4)] for _ in range(count)]})


def seconds(call: Callable[[], object]) -> float:
    start = time.process_time()
    call()
    return time.process_time() - start


def measure(chats: Any, folder: str) -> tuple[float, ...]:
    with ms.open(f"{folder}/node", network=False) as node:
        load = seconds(lambda: node.space("bench").create_table("chats", chats, key="id"))
    with ms.open(f"{folder}/node", network=False) as node:
        table = node.space("bench").table("chats")
        read = seconds(table.to_arrow)
        assert table.to_arrow().equals(chats)
    with duckdb.connect(f"{folder}/duck") as duck:
        duck.register("source", chats)
        duck_load = seconds(lambda: duck.sql("CREATE TABLE t AS FROM source; CHECKPOINT"))
    with duckdb.connect(f"{folder}/duck") as duck:
        return load, duck_load, read, seconds(lambda: pa.table(duck.sql("FROM t")))


def main(count: str = "100000") -> None:
    chats, runs = chats_of(int(count)), []
    for _ in range(3):
        with tempfile.TemporaryDirectory() as folder:
            runs.append(measure(chats, folder))
    best = list(map(min, zip(*runs)))
    for name, (own, duck) in ("load", best[:2]), ("read", best[2:]):
        print(f"{name}: {own:.2f} s, DuckDB {duck:.2f} s: {own / duck:.2f} times its CPU time")


if __name__ == "__main__":
    main(*sys.argv[1:])
