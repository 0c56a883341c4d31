# SPDX-License-Identifier: Apache-2.0
"""Measures how many processors are busy."""

import math
import os
from pathlib import Path

STAT = Path("/proc/stat")
TICKS_MIN = 20  # Per processor. A tick is 10 ms, so a shorter sample would be mostly rounding.


def read_ticks() -> tuple[int, int]:
    """The idle and total ticks of the processors that this process may use."""
    names = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    lines = STAT.read_text().splitlines() if STAT.exists() else []
    rows = [[int(word) for word in words[1:9]] for words in map(str.split, lines)
            if words and words[0] in names]
    return sum(row[3] + row[4] for row in rows), sum(map(sum, rows))  # Idle, and idle for I/O.


class Load:
    def __init__(self) -> None:
        self.idle, self.total = read_ticks()

    def take_sample(self) -> float:
        """The mean number of busy processors since the last sample. It is infinite while too
        little time has passed, and if the kernel does not count."""
        count = len(os.sched_getaffinity(0))
        idle, total = read_ticks()
        if total - self.total < TICKS_MIN * count:
            return math.inf
        busy = count * (1 - (idle - self.idle) / (total - self.total))
        self.idle, self.total = idle, total
        return busy
