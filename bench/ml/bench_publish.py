# SPDX-License-Identifier: Apache-2.0
"""Measures the memory and time of publishing a large table, each in a new process.

Give a number of rows to try another size, and store nothing.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import harness

sys.path.append(str(harness.ROOT / "tests" / "support"))

ROWS = 10_000_000
LOAD_ROWS = 500_000
HEAP_MIB_MAX = 256
SAMPLE_SECONDS = 0.005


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

    with ms.open(folder, network=False) as node, node.space("lab").at("v1") as snapshot:
        if format != "baseline":
            print(snapshot["trips"].publish(url, format).rows)
            return
        import pyarrow.parquet

        whole = snapshot["trips"].to_arrow()
        pyarrow.parquet.write_table(whole, url)
        print(len(whole))


def measure(rows, *arguments, variables=None):
    """Returns the largest anonymous resident memory in MiB, and the CPU time in seconds."""
    child = subprocess.Popen([sys.executable, __file__, "--work", *arguments],
                             stdout=subprocess.PIPE, env={**os.environ, **(variables or {})})
    peak_kib = 0
    while (ended := os.wait4(child.pid, os.WNOHANG))[0] == 0:
        status = Path(f"/proc/{child.pid}/status").read_text()
        peak_kib = max(peak_kib, int((status.partition("RssAnon:")[2] or "0").split()[0]))
        time.sleep(SAMPLE_SECONDS)
    child.returncode = os.waitstatus_to_exitcode(ended[1])
    assert child.returncode == 0 and json.load(child.stdout) == rows
    return peak_kib / 1024, ended[2].ru_utime + ended[2].ru_stime


def main(rows):
    from s3_servers import Minio

    heaps, times = [], []
    with tempfile.TemporaryDirectory() as scratch, Minio() as server:
        folder = f"{scratch}/node"
        fill(folder, rows)
        base_mib, base_seconds = measure(rows, folder, f"{scratch}/whole.parquet", "baseline")
        for format in ("parquet", "delta"):
            for where, url in (("a directory", f"{scratch}/{format}"),
                               ("MinIO", server.url(format))):
                mib, seconds = measure(rows, folder, url, format, variables=server.environment())
                title = f"{format.capitalize()} to {where}"
                heaps.append(harness.result(f"{title}: heap", "MiB", mib, "the limit",
                                            HEAP_MIB_MAX, at_most=1))
                times.append(harness.result(f"{title}: CPU time", "s", seconds,
                                            "whole table in memory", base_seconds))
    heaps.append(harness.result("The largest of these heaps", "MiB",
                                max(one["meshsync"] for one in heaps), "whole table in memory",
                                base_mib))
    if rows == ROWS:
        harness.record("publish", heaps + times)
    else:
        print("\n".join(harness.table(heaps + times)))


if __name__ == "__main__":
    if sys.argv[1:2] == ["--work"]:
        work(*sys.argv[2:])
    else:
        main(int(sys.argv[1]) if sys.argv[1:] else ROWS)
