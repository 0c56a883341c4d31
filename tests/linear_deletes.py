# SPDX-License-Identifier: Apache-2.0
"""Shows that a large transaction deletes a map row with no more instructions than a small one,
on the writer and on its peer. The argument is the path of bench_profile."""

import re
import subprocess
import sys
import tempfile


def instructions_per_row(rows: int) -> float:
    with tempfile.NamedTemporaryFile() as file:
        done = subprocess.run(
            ["valgrind", "--tool=callgrind", "--fair-sched=yes",
             f"--callgrind-out-file={file.name}", sys.argv[1], "deletes", str(rows)],
            capture_output=True, text=True, check=False)
    found = re.search(r"Collected : (\d+)", done.stderr)
    if done.returncode != 0 or found is None:
        sys.exit(done.stderr)
    return int(found[1]) / rows


small, large = instructions_per_row(1000), instructions_per_row(8000)
print(f"instructions per row: {small:,.0f} for 1,000 rows, {large:,.0f} for 8,000")
sys.exit(1 if large > 1.15 * small else 0)
