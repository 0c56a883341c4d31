# SPDX-License-Identifier: Apache-2.0
"""Loads one frame three times: first, unchanged, and with rewrite=True.

Prints the CPU time of each load relative to the first, and by how much it grows a bundle of all
changes, which is what peers receive and store.

usage: PYTHONPATH=build/python python bindings/python/bench/reload.py [ROWS]
"""

import os
import sys
import tempfile
import time

from to_sql import KEYS, frame_of

import meshsync as ms


def main(rows: str = "300000") -> None:
    frame = frame_of(int(rows), KEYS[1])
    with tempfile.TemporaryDirectory() as folder, ms.open(f"{folder}/n", network=False) as node:
        space = node.space("bench")
        seconds, sizes = [], [0]
        for name in ("first", "unchanged", "rewrite"):
            start = time.process_time()
            space.table("rows").load(frame, key="id", rewrite=name == "rewrite")
            seconds.append(time.process_time() - start)
            space.create_bundle(f"{folder}/{name}", encrypt=False)
            sizes.append(os.path.getsize(f"{folder}/{name}"))
            print(f"{name}: {seconds[-1] / seconds[0]:.2f} times the CPU time, "
                  f"adds {sizes[-1] - sizes[-2]:,} bytes")


if __name__ == "__main__":
    main(*sys.argv[1:])
