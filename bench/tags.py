#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Print the CPU time, in milliseconds, of work in spaces with few and with many tags."""

import argparse
import os
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import meshsync as ms


def cpu(work: Callable[[int], object], times: int = 1) -> float:
    before = time.process_time()
    for n in range(times):
        work(n)
    return round(1000 * (time.process_time() - before) / times, 3)


def table(root: Path, rows: int, tags: int) -> dict[str, float]:
    """Change one row before each tag."""
    with ms.open(root / "hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")
        data = space.table("rows")
        data.update({f"k{n}": n for n in range(rows)})
        for n in range(tags):
            data[f"k{n}"] = -1
            space.tag(f"t{n}")
        costs = {"compact": cpu(lambda _: space.compact()),
                 "put": cpu(lambda n: data.update({f"k{n}": -2}), 200),
                 "get": cpu(lambda n: data[f"k{n}"], 200),
                 "tag": cpu(lambda n: space.tag(f"new{n}"), 30)}
        ticket = space.invite()

        def connect(joins: bool) -> None:
            data["k0"] = time.time_ns()
            with ms.open(root / "edge") as edge:
                there = edge.join(ticket, wait=600) if joins else edge.space("lab")
                there.wait(space.version, timeout=600)

        costs["join"] = cpu(lambda _: connect(True))
        costs["reconnect"] = cpu(lambda _: connect(False), 10)
    return costs


def files(root: Path, count: int, tags: int) -> dict[int, float]:
    """Change ten files before each tag. The cost includes the work in the background."""
    (root / "data").mkdir()
    for n in range(count):
        (root / "data" / str(n)).write_bytes(os.urandom(5000))
    with ms.open(root / "node", network=False) as node:
        space = node.space("lab")
        data = space.files("data")
        data.add(root / "data")
        costs = []
        for n in range(tags):
            for k in range(10):
                data.write(str((10 * n + k) % count), os.urandom(5000))
            space.contents.wait()
            costs.append(cpu(lambda _: (space.tag(f"t{os.urandom(8).hex()}", version=space.version),
                                        space.contents.wait())))
    return {1: costs[0], 5: sorted(costs[2:7])[2], tags: sorted(costs[-5:])[2]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=["table", "files"])
    parser.add_argument("size", type=int, help="rows or files")
    parser.add_argument("tags", type=int, nargs="+")
    args = parser.parse_args()
    for tags in args.tags:
        with tempfile.TemporaryDirectory() as root:
            measure = table if args.kind == "table" else files
            print(tags, "tags:", measure(Path(root), args.size, tags), flush=True)


if __name__ == "__main__":
    main()
