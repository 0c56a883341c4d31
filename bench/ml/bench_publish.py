# SPDX-License-Identifier: Apache-2.0
"""Measures the memory of publishing a large table, in a new process for each format.

Give a number of rows to try another size, and store nothing.
"""

import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness

sys.path.append(str(harness.ROOT / "tests" / "support"))

ROWS = 10_000_000
LOAD_ROWS = 500_000
HEAP_MIB_MAX = 256
SAMPLE_SECONDS = 0.02


def fill(folder, rows):
    import numpy
    import pyarrow

    import meshsync as ms

    random = numpy.random.default_rng(1)
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        table = space.table("trips", {"site": "str", "at": "time", "km": "f8", "seats": "u1",
                                      "position": "f4[4]"}, key={"id": "i8"})
        for start in range(0, rows, LOAD_ROWS):
            count = min(LOAD_ROWS, rows - start)
            table.load(pyarrow.table({
                "id": numpy.arange(start, start + count),
                "site": pyarrow.array(random.integers(10**5, 10**6, count)).cast("string"),
                "at": random.integers(0, 2**50, count).astype("M8[us]"),
                "km": random.random(count), "seats": random.integers(0, 256, count, "u1"),
                "position": pyarrow.FixedSizeListArray.from_arrays(
                    random.random(4 * count, "f4"), 4)}))
        space.tag("v1")


def work(folder, url, format):
    """Runs in the measured process, and prints the number of rows that it wrote."""
    import meshsync as ms

    with ms.open(folder, client=True) as node:
        print(node.space("lab").table("trips").publish(url, format, tag="v1").rows)


def heap_mib(rows, variables, *arguments):
    """Returns the largest anonymous resident memory of a publisher."""
    with subprocess.Popen([sys.executable, __file__, "--work", *arguments], stdout=subprocess.PIPE,
                          env={**os.environ, **variables}) as child:
        peak_kib = 0
        while child.poll() is None:
            status = Path(f"/proc/{child.pid}/status").read_text()
            peak_kib = max(peak_kib, int((status.partition("RssAnon:")[2] or "0").split()[0]))
            time.sleep(SAMPLE_SECONDS)
        assert child.returncode == 0 and int(child.stdout.read()) == rows
    return peak_kib / 1024


def measure(scratch, rows):
    from s3_servers import Minio

    import meshsync as ms

    with (ms.open(f"{scratch}/node", network=False) as node, Minio() as server,
          ThreadPoolExecutor() as pool):
        cases = {"Parquet to a directory": (f"{scratch}/parquet", "parquet"),
                 "Delta to MinIO": (server.url("delta"), "delta")}
        heaps = {title: pool.submit(heap_mib, rows, server.environment(), node.path, *case)
                 for title, case in cases.items()}
        return [harness.result(f"Heap, {title}", "MiB", heap.result(), "the limit", HEAP_MIB_MAX,
                               at_most=1) for title, heap in heaps.items()]


def main(rows):
    with tempfile.TemporaryDirectory() as scratch:
        fill(f"{scratch}/node", rows)
        results = measure(scratch, rows)
    if rows == ROWS:
        harness.record("publish", results)
    else:
        print("\n".join(harness.table(results)))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--work"]:
        work(*sys.argv[2:])
    else:
        main(int(sys.argv[1]) if sys.argv[1:] else ROWS)
