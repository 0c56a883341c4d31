#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rewrites mk/hot-functions.txt, the library's functions that run for each replicated commit.

usage: bench/hot_functions.py, after `make benches`. Requires valgrind."""

import collections
import pathlib
import random
import re
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent
PUTS = 300
ENTRY_BYTES = 116  # A key and a value of bench_writes.


def count_calls(puts: int) -> collections.Counter[str]:
    with tempfile.TemporaryDirectory() as name:
        entries, report = pathlib.Path(name, "entries"), pathlib.Path(name, "report")
        entries.write_bytes(random.Random(1).randbytes(puts * ENTRY_BYTES))
        subprocess.run(
            ["valgrind", "-q", "--tool=callgrind", "--compress-strings=no", "--separate-recs=1",
             f"--callgrind-out-file={report}", ROOT / "build/bench/bench_writes", "latency",
             entries], check=True, stdout=subprocess.DEVNULL)
        calls: collections.Counter[str] = collections.Counter()
        for function, count in re.findall(r"^cfn=(.+)\ncalls=(\d+)", report.read_text(), re.M):
            calls[function] += int(count)
    return calls


def main() -> None:
    symbols = subprocess.check_output(["nm", ROOT / "build/libmeshsync.a"], text=True)
    calls = count_calls(2 * PUTS) - count_calls(PUTS)  # Cancels opening and closing.
    names = {name for name in re.findall(r" [tT] (\S+)$", symbols, re.M) if calls[name] > PUTS / 2}
    (ROOT / "mk/hot-functions.txt").write_text("".join(f"{name}\n" for name in sorted(names)))


if __name__ == "__main__":
    main()
